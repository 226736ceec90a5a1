package clustertest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// received has the transitions of each customer, without repeated ones.
type received struct {
	mu   sync.Mutex
	seen map[string]bool
	by   map[string][]string
}

func (r *received) add(id, customer, change string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seen == nil {
		r.seen, r.by = map[string]bool{}, map[string][]string{}
	}
	if !r.seen[id] {
		r.seen[id] = true
		r.by[customer] = append(r.by[customer], change+" "+id)
	}
}

// snapshot returns the transitions so far, and their number.
func (r *received) snapshot() (map[string][]string, int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.by), len(r.seen)
}

// TestTransitionsOfMovingShards has customers enter and leave an audience while nodes join and
// leave. A webhook and a live feed through one node get the same transitions of all shards, in
// order for each customer.
func TestTransitionsOfMovingShards(t *testing.T) {
	c := newCluster(t)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	var hook, feed received
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			Data struct {
				ID, Change string
				CustomerID string `json:"customer_id"`
			}
		}
		if b, err := io.ReadAll(r.Body); err != nil || json.Unmarshal(b, &body) != nil { // the node has ended the call
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		hook.add(body.Data.ID, body.Data.CustomerID, body.Data.Change)
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "audiences.yaml")
	require.NoError(t, os.WriteFile(file, []byte("audiences:\n  - {name: vips, where: 'attributes.vip == \"yes\"'}\n"), 0o600))
	member := func(name string, join ...*member) *member {
		return c.memberWith(t, local.NodeOptions{Name: name, Settings: map[string]string{
			"audiences.file": file, "destinations": `[{"name": "crm", "url": "` + server.URL + `", "secret": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"}]`,
		}}, join...).run(t)
	}
	n1 := member("n1")
	n2 := member("n2", n1)
	awaitBalance(t, n1, n2)
	client := footfallv1.NewAudienceServiceClient(n1.Conn)
	require.NoError(t, local.Await(t.Context(), func(ctx context.Context) error {
		list, err := client.ListDestinations(ctx, &footfallv1.ListDestinationsRequest{})
		if err == nil && len(list.GetDestinations()[0].GetMissing()) > 0 {
			err = fmt.Errorf("missing: %v", list.GetDestinations()[0].GetMissing())
		}
		return err
	}))

	watching, stop := context.WithCancel(t.Context())
	defer stop()
	stream, err := client.WatchTransitions(watching, &footfallv1.WatchTransitionsRequest{})
	require.NoError(t, err)
	_, err = stream.Recv() // the feed has begun
	require.NoError(t, err)
	var reading sync.WaitGroup
	reading.Go(func() {
		for {
			r, err := stream.Recv()
			if err != nil {
				return
			}
			if tr := r.GetTransition(); tr != nil {
				feed.add(tr.GetId(), tr.GetCustomerId(), tr.GetChange())
			}
		}
	})

	sending, enough := context.WithCancel(t.Context())
	var sender sync.WaitGroup
	sender.Go(func() {
		pace := time.NewTicker(20 * time.Millisecond) // so that decisions lie between
		defer pace.Stop()
		for n := 0; sending.Err() == nil; n++ {
			<-pace.C
			batch := &footfallv1.EventBatch{}
			for i := range customers {
				batch.Events = append(batch.Events, &footfallv1.Event{
					EventId: fmt.Sprintf("p-%d-%d", n, i), CustomerId: customer(i), Time: timestamppb.New(monday.Add(time.Duration(n) * time.Second)),
					Kind: &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{"vip": []string{"yes", "no"}[n%2]}}},
				})
			}
			if _, err := n1.Publish(t.Context(), batch, grpc.WaitForReady(true)); err != nil {
				t.Error(err)
				return
			}
		}
	})
	n3 := member("n3", n1)
	awaitBalance(t, n1, n2, n3)
	n2.halt(t)
	awaitBalance(t, n1, n3)
	enough()
	sender.Wait()

	_, err = n1.WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{})
	require.NoError(t, err)
	// The last decisions may still follow, so the test compares snapshots.
	var (
		delivered map[string][]string
		count     int
	)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		list, err := client.ListDestinations(t.Context(), &footfallv1.ListDestinationsRequest{})
		require.NoError(c, err)
		require.Zero(c, list.GetDestinations()[0].GetWaiting())
		require.Empty(c, list.GetDestinations()[0].GetMissing())
		delivered, count = hook.snapshot()
		watched, _ := feed.snapshot()
		require.Equal(c, delivered, watched)
	}, 3*time.Minute, 200*time.Millisecond)
	stop()
	reading.Wait()
	require.Greater(t, count, customers)
	for customer, all := range delivered {
		for i, change := range all {
			require.Equal(t, []string{"entered", "left"}[i%2], change[:slices.Index([]byte(change), ' ')], "%s: %v", customer, all)
		}
	}
	t.Logf("%d transitions", count)
}
