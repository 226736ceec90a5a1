package node

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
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
	"google.golang.org/protobuf/encoding/protojson"

	"footfall/deploy/local"
	"footfall/internal/delivery"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

// listReceiver is a webhook that keeps a list of the audience vips, as
// docs/guides/send-to-destinations.md says.
type listReceiver struct {
	mu sync.Mutex
	// rows has the sequence of each member's entry, mails the number of its new entries.
	rows  map[string]uint64
	mails map[string]int
	seen  map[string]bool
	ends  int
}

func newListReceiver(t *testing.T, c *config.Config) *listReceiver {
	t.Helper()
	k := &listReceiver{rows: map[string]uint64{}, mails: map[string]int{}, seen: map[string]bool{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Data json.RawMessage }
		tr := &footfallv1.Transition{}
		if json.NewDecoder(r.Body).Decode(&body) != nil || protojson.Unmarshal(body.Data, tr) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		k.receive(tr)
	}))
	t.Cleanup(server.Close)
	var err error
	c.Destinations, err = delivery.ParseDestinations(fmt.Sprintf("[{name: crm, url: %q, secret: %s, audiences: [vips]}]", server.URL, testSecret))
	require.NoError(t, err)
	return k
}

func (k *listReceiver) receive(t *footfallv1.Transition) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.seen[t.GetId()] {
		return
	}
	switch k.seen[t.GetId()] = true; t.GetChange() {
	case "entered":
		if k.rows[t.GetRecordId()] = t.GetSequence(); t.GetCause() != "resync" {
			k.mails[t.GetRecordId()]++
		}
	case "left":
		delete(k.rows, t.GetRecordId())
	case "resynced":
		k.ends++
		maps.DeleteFunc(k.rows, func(id string, sequence uint64) bool {
			return crc32.ChecksumIEEE([]byte(id))%t.GetResync().GetShards() == t.GetShard() && sequence < t.GetResync().GetFirstSequence()
		})
	}
}

// await waits for a list, and for a number of ended resynchronisations.
func (k *listReceiver) await(t *testing.T, ends int, members ...string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		k.mu.Lock()
		defer k.mu.Unlock()
		require.ElementsMatch(c, members, slices.Collect(maps.Keys(k.rows)))
		require.Equal(c, ends, k.ends)
	}, time.Minute, 10*time.Millisecond)
}

// testResync lets a shard's store lose transitions, of which the warehouse has some. snapshot is
// called at the state to which goBack takes the store of the stopped node.
func testResync(t *testing.T, c *config.Config, snapshot, goBack func()) {
	t.Helper()
	c.Shards, c.WarehouseInterval, c.DrainDelay = 1, time.Hour, 0
	receiver := newListReceiver(t, c)
	n := startWithVIPs(t, c)
	membership := func(id string) string {
		customer, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id})
		require.NoError(t, err)
		i := slices.IndexFunc(customer.GetAudiences(), func(m *footfallv1.Membership) bool { return m.GetAudience() == "vips" })
		require.GreaterOrEqual(t, i, 0, id)
		return fmt.Sprint(customer.GetAudiences()[i].GetCause(), customer.GetAudiences()[i].GetSince().AsTime())
	}
	n.members(t, "yes", "old", "leaves")
	receiver.await(t, 0, "old", "leaves")
	snapshot()

	n.members(t, "yes", "written")
	n.members(t, "no", "leaves")
	receiver.await(t, 0, "old", "written")
	_, err := n.FlushWarehouse(t.Context(), &footfallv1.FlushWarehouseRequest{Wait: true})
	require.NoError(t, err)
	feed := n.watch(t, "?audiences=vips", "")
	require.True(t, feed.lines.Scan()) // the feed has begun
	n.members(t, "yes", "unwritten")
	feed.next(t)
	receiver.await(t, 0, "old", "written", "unwritten")
	receiver.receive(&footfallv1.Transition{Id: "lost", RecordId: "unknown", Change: "entered", Sequence: 99})
	before, profiles := []string{membership("old"), membership("written")}, n.profiles
	n.stop(t)
	goBack()

	n = startWithVIPs(t, c)
	n.profiles = profiles
	receiver.await(t, 1, "old", "written", "unwritten")
	after := []string{membership("old"), membership("written")}
	require.Equal(t, before, after)
	feed = n.watch(t, "?audiences=vips", feed.id)
	var fed []string
	for tr, ok := feed.next(t); ok && tr.Change != "resynced"; tr, ok = feed.next(t) {
		fed = append(fed, tr.Change+" "+tr.CustomerID)
	}
	require.ElementsMatch(t, []string{"entered old", "entered written", "entered unwritten", "left leaves"}, fed)
	n.members(t, "yes", "new")
	receiver.await(t, 1, "old", "written", "unwritten", "new")
	require.Equal(t, map[string]int{"old": 1, "leaves": 1, "written": 1, "unwritten": 1, "unknown": 1, "new": 1}, receiver.mails)
}

func TestResyncOfEmptyStore(t *testing.T) {
	local.SkipUnlessHeavy(t)
	dir := t.TempDir()
	testResync(t, testConfig(dir), func() {}, func() { require.NoError(t, os.RemoveAll(filepath.Join(dir, "store"))) })
}

// The replica lacks the end of the same term, and no node has seen the fail-over.
func TestResyncOfOldDatabase(t *testing.T) {
	local.SkipUnlessHeavy(t)
	servers := local.TestCluster(t, local.BrokerOptions{}, local.PostgresOptions{Unsynced: true})
	replica, err := servers.Postgres.StartReplica(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, replica.Stop(context.WithoutCancel(t.Context()))) })
	c := brokerConfig(t.TempDir(), servers.Broker.URL())
	c.StoreDir, c.StoreDatabases, c.ClusterListen, c.WarehouseURL = "", []string{servers.Postgres.URL("")}, "127.0.0.1:0", t.TempDir()
	testResync(t, c, func() { require.NoError(t, replica.Disconnect(t.Context())) }, func() { require.NoError(t, replica.FailOver(t.Context())) })
}

// A resynchronisation names members by their visible IDs. It does not name customers without consent
// whom the receiver never had, and sends nothing but the notice to forget about erased ones.
func TestResyncRespectsConsentAndErasure(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s, dir := &shop{t: t, mailer: newMailer(t)}, t.TempDir()
	destinations := s.destination("mail", "purpose: email") + s.destination("welcome", "changes: [entered]")
	n := s.start(dir, destinations)
	for _, id := range []string{"ann", "dan", "erased", "leaves", "withdraws"} {
		s.publish(consent(id, true), enter(id))
	}
	s.publish(enter("refuses"), leave("stranger"), merge("dan", "zed"))
	_, err := n.EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: "erased"})
	require.NoError(t, err)
	_, err = n.FlushWarehouse(t.Context(), &footfallv1.FlushWarehouseRequest{Wait: true})
	require.NoError(t, err)
	s.publish(leave("leaves"), consent("withdraws", false))
	n.stop(t)
	s.mailer.take()
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "store")))

	n = s.start(dir, destinations)
	var got []string
	ends := 0
	s.await(func(*footfallv1.Destination) bool {
		for _, c := range s.mailer.take() {
			if c.Data.Change == "resynced" {
				ends++
			} else if c.Data.Cause != "erase" || c.Data.Change != "left" {
				got = append(got, fmt.Sprint(c.destination, ": ", c.Data.CustomerID, " ", c.Data.Change, " ", c.Data.Cause))
			}
		}
		return ends == len(n.host.Status())
	})
	require.ElementsMatch(t, []string{"mail: ann entered resync", "mail: zed entered resync", "mail: leaves left resync", "mail: withdraws left resync"}, got)
}
