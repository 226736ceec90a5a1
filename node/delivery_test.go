package node

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/internal/delivery"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

const testSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

// hook is a webhook that notes the transitions of each customer, without repeated ones.
type hook struct {
	*httptest.Server
	mu   sync.Mutex
	got  map[string][]footfallTransition
	seen map[string]footfallTransition
	// repeated counts transitions that came again.
	repeated int
}

func newHook(t *testing.T) *hook {
	t.Helper()
	h := &hook{got: map[string][]footfallTransition{}, seen: map[string]footfallTransition{}}
	h.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Data footfallTransition }
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil { // the node was killed
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		d := body.Data
		if before, again := h.seen[d.ID]; again {
			if h.repeated++; before != d {
				t.Errorf("a repeated transition differs: %v, %v", before, d)
			}
			return
		}
		h.seen[d.ID] = d
		h.got[d.CustomerID] = append(h.got[d.CustomerID], d)
	}))
	t.Cleanup(h.Close)
	return h
}

// destinations returns the configuration of the webhook.
func (h *hook) destinations() string {
	return `[{"name": "crm", "url": "` + h.URL + `", "secret": "` + testSecret + `"}]`
}

// of returns what a customer did, in the order of the calls.
func (h *hook) of(customer string) (all []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, d := range h.got[customer] {
		all = append(all, d.Change)
	}
	return all
}

type footfallTransition struct {
	ID, Audience, Change string
	CustomerID           string `json:"customer_id"`
}

// members sets the attribute by which the test's audience is chosen: customers enter and leave it
// by events.
func (n *testNode) members(t *testing.T, vip string, customers ...string) {
	t.Helper()
	var batch []*footfallv1.Event
	for _, customer := range customers {
		n.profiles++
		batch = append(batch, profile(customer, n.profiles, vip))
	}
	n.publish(t, batch...)
}

func profile(customer string, number int, vip string) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: fmt.Sprint("profile-", number), CustomerId: customer, Time: timestamppb.New(monday.Add(time.Duration(number) * time.Second)),
		Kind: &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{"vip": vip}}},
	}
}

// vips writes a file with an audience that customers enter and leave by profile events.
func vips(t *testing.T) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "audiences.yaml")
	require.NoError(t, os.WriteFile(file, []byte("audiences:\n  - {name: vips, where: 'attributes.vip == \"yes\"'}\n"), 0o600))
	return file
}

// startWithVIPs starts a node with the audience vips.
func startWithVIPs(t *testing.T, c *config.Config) *testNode {
	t.Helper()
	c.AudiencesFile = vips(t)
	n := startNode(t, c)
	awaitDestinations(t, n.conn)
	return n
}

// awaitDestinations waits until all destinations have a position in all shards.
func awaitDestinations(t *testing.T, conn grpc.ClientConnInterface) {
	t.Helper()
	require.NoError(t, local.Await(t.Context(), func(ctx context.Context) error {
		list, err := footfallv1.NewAudienceServiceClient(conn).ListDestinations(ctx, &footfallv1.ListDestinationsRequest{}, grpc.WaitForReady(true))
		for _, d := range list.GetDestinations() {
			if n := len(d.GetMissing()); n > 0 {
				return fmt.Errorf("%d shards are missing", n)
			}
		}
		return err
	}))
}

// withHook makes a node send its transitions to a webhook.
func withHook(t *testing.T, c *config.Config, h *hook) *config.Config {
	t.Helper()
	var err error
	c.Destinations, err = delivery.ParseDestinations(h.destinations())
	require.NoError(t, err)
	return c
}

// events reads server-sent events.
type events struct {
	cancel context.CancelFunc
	lines  *bufio.Scanner
	id     string
}

func (n *testNode) watch(t *testing.T, query, after string) *events {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTPAddr()+"/v1/transitions"+query, nil)
	require.NoError(t, err)
	if after != "" {
		r.Header.Set("Last-Event-ID", after)
	}
	response, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	t.Cleanup(func() { _ = response.Body.Close() }) // the test ends it by its context
	require.Equal(t, http.StatusOK, response.StatusCode)
	require.Equal(t, "text/event-stream", response.Header.Get("Content-Type"))
	return &events{cancel: cancel, lines: bufio.NewScanner(response.Body)}
}

// next returns the next transition; false at the end of the feed.
func (e *events) next(t *testing.T) (tr footfallTransition, ok bool) {
	t.Helper()
	for e.lines.Scan() {
		line := e.lines.Text()
		if id, ok := strings.CutPrefix(line, "id: "); ok {
			e.id = id
		}
		if data, ok := strings.CutPrefix(line, "data: "); ok {
			require.NoError(t, json.Unmarshal([]byte(data), &tr))
			return tr, true
		}
	}
	return tr, false
}

// TestTransitionFeed reads the transitions of all shards over HTTP and gRPC, and continues after a
// break.
func TestTransitionFeed(t *testing.T) {
	n := startWithVIPs(t, testConfig(t.TempDir()))
	feed := n.watch(t, "", "")
	require.True(t, feed.lines.Scan()) // the feed has begun
	stream, err := footfallv1.NewAudienceServiceClient(n.conn).WatchTransitions(t.Context(), &footfallv1.WatchTransitionsRequest{Audiences: []string{"vips"}})
	require.NoError(t, err)
	begun, err := stream.Recv()
	require.NoError(t, err)
	require.Nil(t, begun.GetTransition())

	customers := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
	n.members(t, "yes", customers...)
	got := map[string]bool{}
	for range customers {
		tr, ok := feed.next(t)
		require.True(t, ok)
		require.Equal(t, "entered", tr.Change)
		got[tr.CustomerID] = true
		response, err := stream.Recv()
		require.NoError(t, err)
		require.Equal(t, "vips", response.GetTransition().GetAudience())
	}
	require.Len(t, got, len(customers))
	feed.cancel()

	n.members(t, "no", "a")
	feed = n.watch(t, "?audiences=vips", feed.id)
	tr, ok := feed.next(t)
	require.True(t, ok)
	require.Equal(t, "left a", tr.Change+" "+tr.CustomerID)

	// A new feed can begin with past transitions: the eight entries and the exit.
	recent, past := n.watch(t, "?audiences=vips&recent=100", ""), map[string]bool{}
	for range len(customers) + 1 {
		tr, ok = recent.next(t)
		require.True(t, ok)
		past[tr.Change+" "+tr.CustomerID] = true
	}
	require.Len(t, past, len(customers)+1)
	recent.cancel()

	var answer struct{ Error struct{ Field string } }
	require.Equal(t, http.StatusBadRequest, n.get(t, "/v1/transitions?after=x", &answer))
	require.Equal(t, "after", answer.Error.Field)
	n.stop(t) // ends the feed
	_, ok = feed.next(t)
	require.False(t, ok)
}

// TestDestinationCalls manages a destination through the API.
func TestDestinationCalls(t *testing.T) {
	h := newHook(t)
	c := withHook(t, testConfig(t.TempDir()), h)
	c.Destinations[0].Audiences = []string{"vips", "vipz"}
	n := startWithVIPs(t, c)
	client := footfallv1.NewAudienceServiceClient(n.conn)
	d, err := client.PauseDestination(t.Context(), &footfallv1.PauseDestinationRequest{Name: "crm"})
	require.NoError(t, err)
	require.Equal(t, "paused", d.GetState())
	require.Contains(t, d.GetLastError(), "there is no audience vipz")
	require.Empty(t, d.GetMissing())
	n.members(t, "yes", "a", "b")
	require.Eventually(t, func() bool {
		list, err := client.ListDestinations(t.Context(), &footfallv1.ListDestinationsRequest{})
		require.NoError(t, err)
		return list.GetDestinations()[0].GetWaiting() == 2
	}, time.Minute, time.Millisecond)
	require.Empty(t, h.of("a"))
	var list struct {
		Destinations []struct{ Name, State string }
	}
	require.Equal(t, http.StatusOK, n.get(t, "/v1/destinations", &list))
	require.Equal(t, "paused", list.Destinations[0].State)
	require.Equal(t, http.StatusOK, n.do(t, http.MethodPost, "/v1/destinations/crm:resume", nil))
	n.members(t, "no", "a")
	require.Eventually(t, func() bool { return len(h.of("a")) == 2 && len(h.of("b")) == 1 }, time.Minute, time.Millisecond)
	require.Equal(t, []string{"entered", "left"}, h.of("a"))
	require.Equal(t, http.StatusNotFound, n.do(t, http.MethodPost, "/v1/destinations/cmr:resume", nil))
	require.Equal(t, http.StatusOK, n.get(t, "/v1/destinations/crm/failed?limit=5", nil))
	_, err = client.ReplayDestination(t.Context(), &footfallv1.ReplayDestinationRequest{Name: "crm", Since: timestamppb.New(time.Now().Add(time.Hour))})
	require.ErrorContains(t, err, "future")
}

// TestDeliveryOfKilledNode kills a node at random moments while customers enter and leave an
// audience. The receiver gets every committed transition under one ID, in order for each customer.
func TestDeliveryOfKilledNode(t *testing.T) {
	rounds := local.Size(3, 20)
	h, dir, file := newHook(t), t.TempDir(), vips(t)
	sent := 0
	batch := func() *footfallv1.EventBatch { // the same until it is accepted
		b := &footfallv1.EventBatch{}
		for i := range 20 {
			b.Events = append(b.Events, profile(fmt.Sprint("c", i), sent*20+i, []string{"yes", "no"}[(sent+i)%2]))
		}
		return b
	}
	for round := range rounds {
		p := testProcess(t, dir, map[string]string{"audiences.file": file, "destinations": h.destinations()})
		require.NoError(t, p.Start(t.Context()))
		if round == 0 { // a new destination begins with the next transition
			awaitDestinations(t, p.Conn)
		}
		for range 20 + rand.IntN(100) {
			_, err := p.Publish(t.Context(), batch(), grpc.WaitForReady(true))
			require.NoError(t, err)
			sent++
			<-time.After(rand.N(10 * time.Millisecond)) // so that decisions lie between
		}
		require.NoError(t, p.Kill())
	}
	n := startWithVIPs(t, withHook(t, testConfig(dir), h))
	n.waitIdle(t)
	want := map[string][]footfallTransition{}
	count := 0
	for shard := range 4 {
		rows, err := n.storage.Store.Transitions(t.Context(), shard, n.host.ShardStatus(shard).Epoch, 0, 1_000_000)
		require.NoError(t, err)
		for _, row := range rows {
			tr := &footfallv1.Transition{}
			require.NoError(t, tr.UnmarshalVT(row.Body))
			id := tr.GetCustomerId()
			want[id] = append(want[id], footfallTransition{tr.GetId(), tr.GetAudience(), tr.GetChange(), id})
			require.Equal(t, []string{"left", "entered"}[len(want[id])%2], tr.GetChange(), "customer %s is decided twice", id)
			count++
		}
	}
	require.Greater(t, count, 20*rounds)
	require.Eventually(t, func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return len(h.seen) >= count
	}, time.Minute, time.Millisecond)
	h.mu.Lock()
	defer h.mu.Unlock()
	require.Equal(t, want, h.got)
	t.Logf("%d rounds, %d transitions, %d repeated", rounds, count, h.repeated)
}
