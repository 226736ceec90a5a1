package clustertest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// TestLimitsOfDestinations has three nodes share one connection and 20 calls a second. Deliveries
// continue when the node that enforces the limits leaves.
func TestLimitsOfDestinations(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := newCluster(t)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	var (
		mu            sync.Mutex
		running, peak int
		times         []time.Time
		addresses     = map[string]bool{}
	)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			Data struct{ Customer struct{ Email string } }
		}
		if json.NewDecoder(r.Body).Decode(&body) != nil { // the node has ended the call
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		mu.Lock()
		running++
		peak, times = max(peak, running), append(times, time.Now())
		mu.Unlock()
		time.Sleep(10 * time.Millisecond) //nolint:forbidigo // a slow receiver, so that calls overlap
		mu.Lock()
		defer mu.Unlock()
		running--
		addresses[body.Data.Customer.Email] = true
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "audiences.yaml")
	require.NoError(t, os.WriteFile(file, []byte("audiences:\n  - {name: vips, where: 'attributes.vip == \"yes\"'}\n"), 0o600))
	start := func(name string, join ...*member) *member {
		return c.memberWith(t, local.NodeOptions{Name: name, Settings: map[string]string{
			"audiences.file": file,
			"destinations":   `[{name: crm, url: "` + server.URL + `", secret: whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw, audiences: [vips], fields: [email], rate: 20/s, connections: 1}]`,
		}}, join...).run(t)
	}
	n1 := start("n1")
	members := map[string]*member{"n1": n1, "n2": start("n2", n1), "n3": start("n3", n1)}
	owners := awaitBalance(t, members["n1"], members["n2"], members["n3"])
	enforcing := members[owners[0]]
	delete(members, owners[0])
	var through *member
	for _, through = range members {
		break
	}

	const each = 60
	send := func(round int) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			list, err := footfallv1.NewAudienceServiceClient(through.Conn).ListDestinations(t.Context(), &footfallv1.ListDestinationsRequest{})
			require.NoError(c, err)
			require.Empty(c, list.GetDestinations()[0].GetMissing())
		}, time.Minute, 50*time.Millisecond)
		batch := &footfallv1.EventBatch{}
		for i := range each {
			batch.Events = append(batch.Events, &footfallv1.Event{
				EventId: "p", CustomerId: fmt.Sprintf("c%d-%d@example.com", round, i), Time: timestamppb.New(monday),
				Kind: &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{"vip": "yes"}}},
			})
		}
		_, err := through.Publish(t.Context(), batch)
		require.NoError(t, err)
	}
	await := func(n int) {
		require.Eventually(t, func() bool {
			mu.Lock()
			defer mu.Unlock()
			return len(addresses) >= n
		}, 2*time.Minute, 10*time.Millisecond)
	}
	send(0)
	await(each)
	mu.Lock()
	assert.Equal(t, 1, peak)
	for i := range times[20:] { // a lower bound, which a slow machine cannot break
		assert.GreaterOrEqual(t, times[i+20].Sub(times[i]), time.Second)
	}
	mu.Unlock()

	send(1)
	await(each + 5)
	enforcing.halt(t)
	await(2 * each)
}
