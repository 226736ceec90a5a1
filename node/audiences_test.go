package node

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

// memberOf waits until a customer is in exactly these audiences, and returns the memberships.
func (n *testNode) memberOf(t *testing.T, id string, want ...string) []*footfallv1.Membership {
	t.Helper()
	var c *footfallv1.Customer
	require.Eventually(t, func() bool {
		var err error
		if c, err = n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id}); err != nil {
			return false // the shard has not folded the first event yet
		}
		var have []string
		for _, m := range c.GetAudiences() {
			have = append(have, m.GetAudience())
		}
		return slices.Equal(have, want)
	}, 20*time.Second, 10*time.Millisecond, "customer %s is not in %v", id, want)
	return c.GetAudiences()
}

// TestAudiences follows customers through shipped, saved and deleted audiences. Profile, list and
// size must agree.
func TestAudiences(t *testing.T) {
	c := testConfig(t.TempDir())
	c.AudiencesFile = filepath.Join(t.TempDir(), "audiences.yaml")
	require.NoError(t, os.WriteFile(c.AudiencesFile, []byte("audiences: [{name: spenders, where: spend > 100, title: Spenders}]"), 0o600))
	n := startNode(t, c)
	audience := footfallv1.NewAudienceServiceClient(n.conn)
	at := time.Date(2017, 1, 2, 12, 0, 0, 0, time.UTC)
	n.publish(t, purchase("ann", "1", at, "20"), purchase("bob", "2", at, "200"))

	why := n.memberOf(t, "ann", "first_order")[0]
	require.Equal(t, "event", why.GetCause())
	require.True(t, why.GetSince().AsTime().Equal(at), "%s", why)
	require.EqualValues(t, 1, why.GetValues()["purchases"])
	n.memberOf(t, "bob", "first_order", "spenders")

	found, err := audience.TestAudience(t.Context(), &footfallv1.TestAudienceRequest{Where: "spend < 100"})
	require.NoError(t, err)
	require.EqualValues(t, 1, found.GetCustomers())
	require.EqualValues(t, 2, found.GetTotal())
	require.Equal(t, "ann", found.GetExamples()[0].GetCustomerId())
	_, err = audience.SaveAudience(t.Context(), &footfallv1.SaveAudienceRequest{Name: "thrifty", Where: "spend < 100"})
	require.NoError(t, err)
	require.Equal(t, "rule", n.memberOf(t, "ann", "first_order", "thrifty")[1].GetCause())
	list, err := audience.ListAudienceCustomers(t.Context(), &footfallv1.ListAudienceCustomersRequest{Name: "thrifty"})
	require.NoError(t, err)
	require.Len(t, list.GetCustomers(), 1)
	one, err := audience.GetAudience(t.Context(), &footfallv1.GetAudienceRequest{Name: "thrifty"})
	require.NoError(t, err)
	require.EqualValues(t, 1, one.GetCustomers())

	require.Equal(t, http.StatusOK, n.do(t, http.MethodDelete, "/v1/audiences/thrifty", nil))
	require.Equal(t, http.StatusNotFound, n.do(t, http.MethodDelete, "/v1/audiences/thrifty", nil))
	n.memberOf(t, "ann", "first_order")

	n.stop(t)
	n = startNode(t, c)
	n.memberOf(t, "bob", "first_order", "spenders")
	require.NoError(t, os.WriteFile(c.AudiencesFile, nil, 0o600))
	n.memberOf(t, "bob", "first_order")
}
