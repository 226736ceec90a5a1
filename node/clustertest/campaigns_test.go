package clustertest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// Two nodes start a campaign each, and the third one is killed while they run. Every customer is in
// one of them, as the cap demands, and exactly the treated are sent.
func TestCampaignsOfThreeNodes(t *testing.T) {
	local.SkipUnlessHeavy(t)
	const viewers = 1500
	c := newCluster(t)
	var (
		mu   sync.Mutex
		sent = map[string]string{} // the campaign and the ID of the call, by customer
	)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			Data struct {
				ID, Campaign string
				CustomerID   string `json:"customer_id"`
			}
		}
		if json.NewDecoder(r.Body).Decode(&body) != nil { // the node was killed
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		id, call := body.Data.CustomerID, body.Data.Campaign+" "+body.Data.ID
		if sent[id] != "" && sent[id] != call {
			t.Errorf("%s was sent as %s and as %s", id, sent[id], call)
		}
		sent[id] = call
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "audiences.yaml")
	require.NoError(t, os.WriteFile(file, []byte("audiences:\n  - {name: viewers, where: 'page_views > 0'}\n"), 0o600))
	member := func(name string, join ...*member) *member {
		return c.memberWith(t, local.NodeOptions{Name: name, Settings: map[string]string{
			"audiences.file": file,
			"destinations":   `[{name: mail, url: "` + server.URL + `", secret: whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw, causes: [campaign]}]`,
		}}, join...).start(t)
	}
	n1 := member("n1")
	n2, n3 := member("n2", n1), member("n3", n1)
	awaitBalance(t, n1, n2, n3)
	batch := &footfallv1.EventBatch{}
	for i := range viewers {
		batch.Events = append(batch.Events, view(fmt.Sprint("v", i), "e", time.Now()))
	}
	_, err := n1.Publish(t.Context(), batch)
	require.NoError(t, err)
	_, err = n1.WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{})
	require.NoError(t, err)

	first, second := footfallv1.NewCampaignServiceClient(n1.Conn), footfallv1.NewCampaignServiceClient(n2.Conn)
	_, err = first.SetFrequencyCap(t.Context(), &footfallv1.FrequencyCap{Campaigns: 1, Days: 7})
	require.NoError(t, err)
	for name, client := range map[string]footfallv1.CampaignServiceClient{"a": first, "b": second} {
		_, err = client.StartCampaign(t.Context(), &footfallv1.Campaign{Name: name, Audience: "viewers", Destination: "mail", Holdout: new(0.5)})
		require.NoError(t, err)
	}
	require.NoError(t, n3.Kill())

	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	var treated, heldOut, capped uint64
	require.NoError(t, local.Await(ctx, func(ctx context.Context) error {
		list, err := second.ListCampaigns(ctx, &footfallv1.ListCampaignsRequest{})
		treated, heldOut, capped = 0, 0, 0
		for _, campaign := range list.GetCampaigns() {
			n := campaign.GetCounts()
			if n.GetAssigning() || len(n.GetMissingShards()) > 0 || n.GetReceived() < n.GetTreated() {
				return fmt.Errorf("%s: %v", campaign.GetName(), n)
			}
			treated, heldOut, capped = treated+n.GetTreated(), heldOut+n.GetHeldOut(), capped+n.GetSuppressed()["frequency_cap"]
		}
		return err
	}))
	require.Equal(t, []uint64{viewers, viewers}, []uint64{treated + heldOut, capped})
	mu.Lock()
	defer mu.Unlock()
	require.Len(t, sent, int(treated))
	list, err := n1.ListCustomers(t.Context(), &footfallv1.ListCustomersRequest{Where: `held_out("a") || held_out("b")`, Limit: 1000})
	require.NoError(t, err)
	require.Len(t, list.GetCustomers(), int(heldOut))
	for _, one := range list.GetCustomers() {
		require.NotContains(t, sent, one.GetCustomerId())
	}
}
