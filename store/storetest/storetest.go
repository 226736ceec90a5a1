package storetest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// Harness is a store under test, with functions that the tests need. Tests that need a nil function
// are skipped.
type Harness struct {
	Store store.CheckpointStore
	// Reopen closes the store and opens it again over the same data.
	Reopen func(t *testing.T) store.CheckpointStore
	// Another opens the same data a second time, like another process. t.Cleanup closes it.
	Another func(t *testing.T) store.CheckpointStore
	// Corrupt changes the stored value of a customer.
	Corrupt func(t *testing.T, shard int, id string)
	// Snapshot copies the store's data, and returns a function that puts the copy back while the
	// store is open. It is nil if only a closed store can be restored.
	Snapshot func(t *testing.T) (restore func())
	// DeadLetters is the maximum number of dead letters per shard, at most 200.
	DeadLetters int
}

// Run runs the suite. open returns a new, empty store, which t.Cleanup closes.
func Run(t *testing.T, open func(t *testing.T) Harness) {
	for _, c := range []struct {
		name string
		test func(t *testing.T, h Harness)
	}{
		{"a new store is empty", testEmpty},
		{"epochs only grow", testEpochs},
		{"concurrent owners get different epochs", testConcurrentAcquire},
		{"every call refuses another epoch", testFence},
		{"only the last of competing owners writes", testFenceRace},
		{"a lost write fails every call until the shard is acquired again", testLostWrite},
		{"a lost acquisition is detected, and its epoch is not used again", testLostAcquisition},
		{"a release restores lost writes for the next owner", testLostHandOver},
		{"a store that has lost nothing passes the fence", testNothingLost},
		{"a checkpoint is read as it was written", testCheckpoint},
		{"a later checkpoint changes only its customers", testOverwrite},
		{"an empty value deletes the customer", testRemove},
		{"get accepts missing and repeated IDs in any order", testGet},
		{"scans return customers in order", testScan},
		{"shards are independent", testShards},
		{"everything survives a restart", testReopen},
		{"an invalid checkpoint writes nothing", testAtomic},
		{"transitions are a log", testTransitions},
		{"a stale epoch fails its own transitions only", testManyTransitions},
		{"transitions are written during checkpoints and by many at once", testTransitionRace},
		{"the delivery of each destination is kept", testDeliveries},
		{"due moments come in order until a checkpoint deletes them", testDue},
		{"values come in order of name and change whole", testValues},
		{"values are written during checkpoints", testValuesRace},
		{"a dead letter is stored once", testDead},
		{"dead letters are bounded", testDeadBound},
		{"repeated dead letters stay dropped", testDeadAgain},
		{"single dead letters are removed", testDeadRemove},
		{"a removed dead letter does not come back", testDeadGone},
		{"removed dead letters do not count for the bound", testDeadRemoveBound},
		{"dead letters are removed during checkpoints", testDeadRemoveRace},
		{"later checkpoints do not change a base snapshot", testBase},
		{"a base snapshot is replaced as a whole", testBaseReplaced},
		{"a base snapshot during checkpoints equals one of them", testBaseConcurrent},
		{"the log is needed from the base snapshot on", testNeededFrom},
		{"another identity is refused", testIdentity},
		{"another log is refused", testLog},
		{"a changed value is an error", testCorrupt},
		{"a call ends with its context", testCancel},
		{"shards out of range are errors", testRange},
		{"a shard is held while its owner's lease lasts", testHeld},
		{"a member keeps its remaining shards after a lapse of its lease", testLapse},
		{"another incarnation waits until the lease has lapsed", testIncarnations},
		{"a lease needs names and a duration", testLeaseArguments},
		{"a document is replaced only at its generation", testDocuments},
		{"one of competing changes of a document succeeds", testDocumentRace},
		{"documents are read singly and deleted by range", testLargeDocuments},
		{"a document is restored unless the stored one is newer", testRestoreDocuments},
		{"random operations match a map", testOracle},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, open(t)) })
	}
}

func acquire(t *testing.T, s store.CheckpointStore, shard int) uint64 {
	t.Helper()
	epoch, err := s.Acquire(t.Context(), shard, "node-a")
	require.NoError(t, err)
	return epoch
}

// Meta returns a meta with a value in every field.
func Meta(next uint64) *footfallv1.CheckpointMeta {
	return &footfallv1.CheckpointMeta{
		NextOffset: next,
		Sum:        uint32(next * 7),
		LastTick:   "2017-01-31",
		Clock:      footfallv1.ClockMode_CLOCK_MODE_DRIVEN,
		Producers:  []*footfallv1.ProducerMark{{Producer: "till", Sequence: next}},
		Unscored:   []string{"a", "ü"},
		Customers:  next * 2,
		Events:     next * 3,
		Models:     []*footfallv1.ModelRef{{Model: "m", Version: "1"}},
		Sweeping:   next%2 == 1,
		EpochRead:  next,
	}
}

func requireMeta(t *testing.T, want, have *footfallv1.CheckpointMeta) {
	t.Helper()
	require.True(t, proto.Equal(want, have), "meta is %v instead of %v", have, want)
}

func customer(n int) messages.CustomerRecord {
	return messages.CustomerRecord{
		ID:    fmt.Sprintf("c%05d", n),
		Value: fmt.Appendf(nil, "state of %d %s", n, strings.Repeat("z", n%50)),
	}
}

func customers(from, to int) []messages.CustomerRecord {
	var out []messages.CustomerRecord
	for n := from; n < to; n++ {
		out = append(out, customer(n))
	}
	return out
}

func checkpoint(t *testing.T, s store.CheckpointStore, c messages.Checkpoint) {
	t.Helper()
	require.NoError(t, s.Checkpoint(t.Context(), &c))
}

// scanAll returns all customers of a shard. A small limit causes many scans.
func scanAll(t *testing.T, s store.CheckpointStore, shard int, epoch uint64, limit int) []messages.CustomerRecord {
	t.Helper()
	return collect(t, limit, func(after string) ([]messages.CustomerRecord, error) {
		return s.Scan(t.Context(), shard, epoch, after, limit)
	})
}

func scanBase(t *testing.T, s store.CheckpointStore, shard int, generation uint64, limit int) []messages.CustomerRecord {
	t.Helper()
	return collect(t, limit, func(after string) ([]messages.CustomerRecord, error) {
		return s.ScanBase(t.Context(), shard, generation, after, limit)
	})
}

func collect(t *testing.T, limit int, scan func(after string) ([]messages.CustomerRecord, error)) []messages.CustomerRecord {
	t.Helper()
	var out []messages.CustomerRecord
	after := ""
	for {
		got, err := scan(after)
		require.NoError(t, err)
		if len(got) == 0 {
			return out
		}
		size := 0
		for i, r := range got {
			require.Greater(t, r.ID, after, "customers are out of order")
			after = r.ID
			if size += len(r.Value); size > limit {
				require.Equal(t, len(got)-1, i, "the scan continued past its limit")
			}
		}
		out = append(out, got...)
	}
}

func requireStale(t *testing.T, err error, shard int, epoch, stored uint64) {
	t.Helper()
	var stale *messages.StaleEpochError
	require.ErrorAs(t, err, &stale)
	require.Equal(t, messages.StaleEpochError{Shard: shard, Epoch: epoch, Stored: stored}, *stale)
}

func testEmpty(t *testing.T, h Harness) {
	owner, epoch, err := h.Store.Owner(t.Context(), 1)
	require.NoError(t, err)
	require.Empty(t, owner)
	require.Zero(t, epoch)
	e := acquire(t, h.Store, 1)
	m, err := h.Store.Load(t.Context(), 1, e)
	require.NoError(t, err)
	require.Nil(t, m)
	got, err := h.Store.Get(t.Context(), 1, e, []string{"a", "b"})
	require.NoError(t, err)
	require.Equal(t, [][]byte{nil, nil}, got)
	require.Empty(t, scanAll(t, h.Store, 1, e, 100))
	require.Empty(t, transitions(t, h.Store, 1, e, 0, 10))
	require.Empty(t, deliveries(t, h.Store, 1, e))
	require.Empty(t, due(t, h.Store, 1, e, math.MaxInt64))
	dead, err := h.Store.DeadLetters(t.Context(), 1, messages.Position{}, 10)
	require.NoError(t, err)
	require.Empty(t, dead)
	_, base, err := h.Store.Base(t.Context(), 1)
	require.NoError(t, err)
	require.Nil(t, base)
	require.Error(t, h.Store.SnapshotBase(t.Context(), 1, e), "there is no checkpoint yet")
}

func testEpochs(t *testing.T, h Harness) {
	last := uint64(0)
	for n := range 5 {
		owner := fmt.Sprintf("node-%d", n)
		e, err := h.Store.Acquire(t.Context(), 3, owner)
		require.NoError(t, err)
		require.Greater(t, e, last)
		last = e
		who, stored, err := h.Store.Owner(t.Context(), 3)
		require.NoError(t, err)
		require.Equal(t, owner, who)
		require.Equal(t, e, stored)
		if n%2 == 0 {
			if n == 0 {
				require.NoError(t, h.Store.Release(t.Context(), 3, e))
			} else {
				require.NoError(t, h.Store.Checkpoint(t.Context(), &messages.Checkpoint{Shard: 3, Epoch: e, Meta: Meta(uint64(n)), Release: true}))
			}
			who, stored, err = h.Store.Owner(t.Context(), 3)
			require.NoError(t, err)
			require.Empty(t, who)
			require.Equal(t, e, stored, "a release must not change the epoch")
		}
	}
	if h.Reopen != nil {
		s := h.Reopen(t)
		who, stored, err := s.Owner(t.Context(), 3)
		require.NoError(t, err)
		require.Empty(t, who)
		require.Equal(t, last, stored)
		require.Greater(t, acquire(t, s, 3), last)
	}
}

func testConcurrentAcquire(t *testing.T, h Harness) {
	var (
		wg   sync.WaitGroup
		mu   sync.Mutex
		seen = map[uint64]bool{}
	)
	for range 8 {
		wg.Go(func() {
			for range 5 {
				e, err := h.Store.Acquire(t.Context(), 1, "node")
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				if seen[e] {
					t.Errorf("epoch %d was returned twice", e)
				}
				seen[e] = true
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	_, epoch, err := h.Store.Owner(t.Context(), 1)
	require.NoError(t, err)
	for e := range seen {
		require.LessOrEqual(t, e, epoch)
	}
}

// fenced makes every call that takes an epoch, and returns the errors.
func fenced(t *testing.T, s store.CheckpointStore, shard int, epoch uint64) map[string]error {
	out := readAndWrite(t, s, shard, epoch)
	out["release"] = s.Release(t.Context(), shard, epoch)
	return out
}

// readAndWrite is fenced without Release.
func readAndWrite(t *testing.T, s store.CheckpointStore, shard int, epoch uint64) map[string]error {
	ctx := t.Context()
	out := map[string]error{}
	out["check fence"] = s.CheckFence(ctx, shard, epoch)
	_, out["load"] = s.Load(ctx, shard, epoch)
	_, out["get"] = s.Get(ctx, shard, epoch, []string{"c00001"})
	_, out["scan"] = s.Scan(ctx, shard, epoch, "", 100)
	out["checkpoint"] = s.Checkpoint(ctx, &messages.Checkpoint{
		Shard: shard, Epoch: epoch, Meta: Meta(99), Customers: customers(90, 95),
		Dead:       []messages.DeadLetter{{Position: messages.Position{Offset: 98}, Reason: "stale"}},
		Due:        []messages.DueCustomer{{At: 2000, ID: "stale"}},
		DueThrough: 1000,
		Values:     []messages.ShardValue{{Name: "a", Body: []byte("stale")}},
	})
	out["put values"] = s.PutValues(ctx, shard, epoch, []messages.ShardValue{{Name: "a", Body: []byte("stale")}})
	_, out["values"] = s.Values(ctx, shard, epoch, "", "", 10)
	out["append transitions"] = s.AppendTransitions(ctx, []messages.ShardTransitions{{Shard: shard, Epoch: epoch, Rows: rows(98, 99)}})[0]
	_, out["transitions"] = s.Transitions(ctx, shard, epoch, 0, 10)
	out["delete transitions"] = s.DeleteTransitions(ctx, shard, epoch, 1000)
	_, out["deliveries"] = s.Deliveries(ctx, shard, epoch)
	_, out["due"] = s.Due(ctx, shard, epoch, 1000, messages.DueCustomer{}, 10)
	out["snapshot base"] = s.SnapshotBase(ctx, shard, epoch)
	return out
}

func testFence(t *testing.T, h Harness) {
	s := h.Store
	for name, err := range fenced(t, s, 1, 0) {
		t.Log(name)
		requireStale(t, err, 1, 0, 0)
	}
	old := acquire(t, s, 1)
	checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: old, Meta: Meta(5), Customers: customers(0, 10), Due: []messages.DueCustomer{{At: 7, ID: "d"}}})
	appendTransitions(t, s, messages.ShardTransitions{Shard: 1, Epoch: old, Rows: rows(1, 2), Deliveries: []messages.DeliveryRow{{Destination: "crm", Body: []byte("1")}}})
	e := acquire(t, s, 1)
	for _, wrong := range []uint64{0, old, e + 1, math.MaxUint64 >> 1} {
		for name, err := range fenced(t, s, 1, wrong) {
			t.Log(name)
			requireStale(t, err, 1, wrong, e)
		}
	}
	m, err := s.Load(t.Context(), 1, e)
	require.NoError(t, err)
	requireMeta(t, Meta(5), m)
	require.Equal(t, customers(0, 10), scanAll(t, s, 1, e, 1000))
	require.Equal(t, rows(1, 2), transitions(t, s, 1, e, 0, 10))
	require.Equal(t, []messages.DeliveryRow{{Destination: "crm", Body: []byte("1")}}, deliveries(t, s, 1, e))
	require.Equal(t, []messages.DueCustomer{{At: 7, ID: "d"}}, due(t, s, 1, e, math.MaxInt64))
	require.Empty(t, values(t, s, 1, e, ""))
	dead, err := s.DeadLetters(t.Context(), 1, messages.Position{}, 10)
	require.NoError(t, err)
	require.Empty(t, dead)
	_, base, err := s.Base(t.Context(), 1)
	require.NoError(t, err)
	require.Nil(t, base)
	owner, stored, err := s.Owner(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, "node-a", owner)
	require.Equal(t, e, stored)
}

// testFenceRace lets owners acquire the shard from each other while they write. The data that an
// owner reads must not change until the store refuses its epoch.
func testFenceRace(t *testing.T, h Harness) {
	var wg sync.WaitGroup
	for w := range 6 {
		wg.Go(func() {
			for range 15 {
				e, err := h.Store.Acquire(t.Context(), 1, fmt.Sprint(w))
				if err != nil {
					t.Error(err)
					return
				}
				seen, err := h.Store.Load(t.Context(), 1, e)
				for n := range 4 {
					if err != nil {
						break
					}
					if n > 0 && (seen.GetEpochRead() != e || seen.GetNextOffset() != uint64(n)) {
						t.Errorf("epoch %d wrote over a checkpoint of epoch %d", seen.GetEpochRead(), e)
						return
					}
					err = h.Store.Checkpoint(t.Context(), &messages.Checkpoint{
						Shard: 1, Epoch: e,
						Meta:      &footfallv1.CheckpointMeta{NextOffset: uint64(n + 1), EpochRead: e},
						Customers: []messages.CustomerRecord{{ID: "c", Value: fmt.Append(nil, e)}},
					})
					if err == nil {
						seen, err = h.Store.Load(t.Context(), 1, e)
					}
				}
				var stale *messages.StaleEpochError
				if err != nil && !errors.As(err, &stale) {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

func testCheckpoint(t *testing.T, h Harness) {
	e := acquire(t, h.Store, 1)
	checkpoint(t, h.Store, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(7), Customers: customers(0, 100)})
	m, err := h.Store.Load(t.Context(), 1, e)
	require.NoError(t, err)
	requireMeta(t, Meta(7), m)
	require.Equal(t, customers(0, 100), scanAll(t, h.Store, 1, e, 1<<20))
	// A checkpoint may have no customers, and its meta may be zero.
	checkpoint(t, h.Store, messages.Checkpoint{Shard: 1, Epoch: e, Meta: &footfallv1.CheckpointMeta{}})
	m, err = h.Store.Load(t.Context(), 1, e)
	require.NoError(t, err)
	require.NotNil(t, m)
	require.Zero(t, m.GetNextOffset())
	require.Len(t, scanAll(t, h.Store, 1, e, 1<<20), 100)
}

func testOverwrite(t *testing.T, h Harness) {
	e := acquire(t, h.Store, 1)
	checkpoint(t, h.Store, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Customers: customers(0, 10)})
	changed := messages.CustomerRecord{ID: customer(4).ID, Value: []byte("new")}
	checkpoint(t, h.Store, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(2), Customers: []messages.CustomerRecord{changed, customer(10)}})
	want := customers(0, 11)
	want[4] = changed
	require.Equal(t, want, scanAll(t, h.Store, 1, e, 1<<20))
	m, err := h.Store.Load(t.Context(), 1, e)
	require.NoError(t, err)
	requireMeta(t, Meta(2), m)
}

func testRemove(t *testing.T, h Harness) {
	e := acquire(t, h.Store, 1)
	checkpoint(t, h.Store, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Customers: customers(0, 3)})
	checkpoint(t, h.Store, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(2), Customers: []messages.CustomerRecord{
		{ID: customer(1).ID}, {ID: "never there", Value: []byte{}},
	}})
	require.Equal(t, []messages.CustomerRecord{customer(0), customer(2)}, scanAll(t, h.Store, 1, e, 1<<20))
	got, err := h.Store.Get(t.Context(), 1, e, []string{customer(1).ID})
	require.NoError(t, err)
	require.Equal(t, [][]byte{nil}, got)
}

func testGet(t *testing.T, h Harness) {
	e := acquire(t, h.Store, 1)
	checkpoint(t, h.Store, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Customers: customers(0, 100)})
	ids := []string{customer(50).ID, "zz", customer(3).ID, "", customer(99).ID, customer(3).ID, "c0000", "c000000"}
	got, err := h.Store.Get(t.Context(), 1, e, ids)
	require.NoError(t, err)
	require.Equal(t, [][]byte{customer(50).Value, nil, customer(3).Value, nil, customer(99).Value, customer(3).Value, nil, nil}, got)
	got, err = h.Store.Get(t.Context(), 1, e, nil)
	require.NoError(t, err)
	require.Empty(t, got)
	// The values belong to the caller: later checkpoints do not change them.
	keep, err := h.Store.Get(t.Context(), 1, e, []string{customer(1).ID, customer(2).ID})
	require.NoError(t, err)
	checkpoint(t, h.Store, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(2), Customers: []messages.CustomerRecord{{ID: customer(1).ID, Value: []byte("other")}}})
	_ = append(keep[0], "appended"...)
	require.Equal(t, [][]byte{customer(1).Value, customer(2).Value}, keep)
}

func testScan(t *testing.T, h Harness) {
	e := acquire(t, h.Store, 1)
	ids := []string{"a", "a b", "aa", "b", "ü", "日本", "\x7f", "~", strings.Repeat("l", 128), "0", "10", "9", "A"}
	var want []messages.CustomerRecord
	for i, id := range ids {
		want = append(want, messages.CustomerRecord{ID: id, Value: fmt.Appendf(nil, "value %d", i)})
	}
	checkpoint(t, h.Store, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Customers: want})
	slices.SortFunc(want, func(a, b messages.CustomerRecord) int { return strings.Compare(a.ID, b.ID) })
	for _, limit := range []int{0, 1, 8, 20, 1 << 20} {
		require.Equal(t, want, scanAll(t, h.Store, 1, e, limit), "limit %d", limit)
	}
	// The ID after which a scan begins need not exist.
	got, err := h.Store.Scan(t.Context(), 1, e, "aaa", 1<<20)
	require.NoError(t, err)
	i, _ := slices.BinarySearchFunc(want, "aaa", func(r messages.CustomerRecord, id string) int { return strings.Compare(r.ID, id) })
	require.Equal(t, want[i:], got)
}

func testShards(t *testing.T, h Harness) {
	shards := []int{0, 1, 2, 255, 256, messages.MaxShards - 1}
	epochs := map[int]uint64{}
	for i, s := range shards {
		epochs[s] = acquire(t, h.Store, s)
		checkpoint(t, h.Store, messages.Checkpoint{
			Shard: s, Epoch: epochs[s], Meta: Meta(uint64(i)), Customers: customers(i, i+5),
			Dead:   []messages.DeadLetter{{Position: messages.Position{Offset: uint64(i)}, Reason: fmt.Sprint(i)}},
			Due:    []messages.DueCustomer{{At: int64(i + 1), ID: "d"}},
			Values: []messages.ShardValue{{Name: "v", Body: fmt.Append(nil, i)}},
		})
		appendTransitions(t, h.Store, messages.ShardTransitions{
			Shard: s, Epoch: epochs[s], Rows: rows(uint64(i+1), uint64(i+2)), Deliveries: []messages.DeliveryRow{{Destination: "crm", Body: fmt.Append(nil, i)}},
		})
		require.NoError(t, h.Store.SnapshotBase(t.Context(), s, epochs[s]))
	}
	for i, s := range shards {
		m, err := h.Store.Load(t.Context(), s, epochs[s])
		require.NoError(t, err)
		requireMeta(t, Meta(uint64(i)), m)
		require.Equal(t, customers(i, i+5), scanAll(t, h.Store, s, epochs[s], 10))
		require.Equal(t, rows(uint64(i+1), uint64(i+2)), transitions(t, h.Store, s, epochs[s], 0, 10))
		require.Equal(t, []messages.DeliveryRow{{Destination: "crm", Body: fmt.Append(nil, i)}}, deliveries(t, h.Store, s, epochs[s]))
		require.Equal(t, []messages.DueCustomer{{At: int64(i + 1), ID: "d"}}, due(t, h.Store, s, epochs[s], math.MaxInt64))
		require.Equal(t, []messages.ShardValue{{Name: "v", Body: fmt.Append(nil, i)}}, values(t, h.Store, s, epochs[s], ""))
		dead, err := h.Store.DeadLetters(t.Context(), s, messages.Position{}, 10)
		require.NoError(t, err)
		require.Len(t, dead, 1)
		g, base, err := h.Store.Base(t.Context(), s)
		require.NoError(t, err)
		requireMeta(t, Meta(uint64(i)), base)
		require.Equal(t, customers(i, i+5), scanBase(t, h.Store, s, g, 10))
	}
}

func testReopen(t *testing.T, h Harness) {
	if h.Reopen == nil {
		t.Skip("this store has no Reopen")
	}
	e := acquire(t, h.Store, 1)
	saved := messages.DeadLetter{Position: messages.Position{Offset: 3, Index: 4}, Field: "time", Reason: "late", EventID: "e", CustomerID: "c", Type: messages.JSONRecord, Body: []byte{1, 0, 2}}
	checkpoint(t, h.Store, messages.Checkpoint{
		Shard: 1, Epoch: e, Meta: Meta(7), Customers: customers(0, 100), Dead: []messages.DeadLetter{saved}, Due: []messages.DueCustomer{{At: 3, ID: "d"}},
		Values: []messages.ShardValue{{Name: "v", Body: []byte("a")}},
	})
	appendTransitions(t, h.Store, messages.ShardTransitions{Shard: 1, Epoch: e, Rows: rows(1, 2), Deliveries: []messages.DeliveryRow{{Destination: "crm", Body: []byte("a")}}})
	require.NoError(t, h.Store.SnapshotBase(t.Context(), 1, e))
	s := h.Reopen(t)
	// The owner's epoch is still valid.
	m, err := s.Load(t.Context(), 1, e)
	require.NoError(t, err)
	requireMeta(t, Meta(7), m)
	require.Equal(t, customers(0, 100), scanAll(t, s, 1, e, 500))
	dead, err := s.DeadLetters(t.Context(), 1, messages.Position{}, 10)
	require.NoError(t, err)
	require.Equal(t, []messages.DeadLetter{saved}, dead)
	kept, dropped, err := s.DeadLetterCounts(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, [2]uint64{1, 0}, [2]uint64{kept, dropped})
	require.Equal(t, rows(1, 2), transitions(t, s, 1, e, 0, 10))
	require.Equal(t, []messages.DeliveryRow{{Destination: "crm", Body: []byte("a")}}, deliveries(t, s, 1, e))
	require.Equal(t, []messages.DueCustomer{{At: 3, ID: "d"}}, due(t, s, 1, e, 3))
	require.Equal(t, []messages.ShardValue{{Name: "v", Body: []byte("a")}}, values(t, s, 1, e, ""))
	g, base, err := s.Base(t.Context(), 1)
	require.NoError(t, err)
	requireMeta(t, Meta(7), base)
	require.Equal(t, customers(0, 100), scanBase(t, s, 1, g, 500))
}

func testAtomic(t *testing.T, h Harness) {
	e := acquire(t, h.Store, 1)
	checkpoint(t, h.Store, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Customers: customers(0, 5)})
	for name, c := range map[string]messages.Checkpoint{
		"no meta":        {Customers: customers(5, 9)},
		"no customer ID": {Meta: Meta(2), Customers: append(customers(5, 9), messages.CustomerRecord{Value: []byte("x")})},
		"no due moment":  {Meta: Meta(2), Customers: customers(5, 9), Due: []messages.DueCustomer{{ID: "x"}}},
		"no value name":  {Meta: Meta(2), Customers: customers(5, 9), Values: []messages.ShardValue{{Body: []byte("x")}}},
	} {
		c.Shard, c.Epoch = 1, e
		require.Error(t, h.Store.Checkpoint(t.Context(), &c), name)
		m, err := h.Store.Load(t.Context(), 1, e)
		require.NoError(t, err)
		requireMeta(t, Meta(1), m)
		require.Equal(t, customers(0, 5), scanAll(t, h.Store, 1, e, 1<<20), name)
	}
}

func testIdentity(t *testing.T, h Harness) {
	id := messages.Identity{FoldVersion: 1, Shards: 64, Timezone: "UTC", Currency: "USD"}
	require.NoError(t, h.Store.CheckIdentity(id))
	s := h.Store
	if h.Reopen != nil {
		s = h.Reopen(t)
	}
	require.NoError(t, s.CheckIdentity(id))
	id.Currency = "EUR"
	var wrong *messages.IdentityError
	require.ErrorAs(t, s.CheckIdentity(id), &wrong)
	require.Equal(t, messages.IdentityError{Field: "currency", Have: "USD", Want: "EUR"}, *wrong)
}

func testLog(t *testing.T, h Harness) {
	require.NoError(t, h.Store.CheckLog("one"))
	require.NoError(t, h.Store.CheckLog("one"))
	var wrong *messages.IdentityError
	require.ErrorAs(t, h.Store.CheckLog("two"), &wrong)
	require.Equal(t, "log", wrong.Field)
}

func testCorrupt(t *testing.T, h Harness) {
	if h.Corrupt == nil {
		t.Skip("this store has no Corrupt")
	}
	e := acquire(t, h.Store, 1)
	checkpoint(t, h.Store, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Customers: customers(0, 10)})
	h.Corrupt(t, 1, customer(4).ID)
	var corrupt *messages.CorruptError
	_, err := h.Store.Get(t.Context(), 1, e, []string{customer(3).ID, customer(4).ID})
	require.ErrorAs(t, err, &corrupt)
	require.Contains(t, corrupt.What, customer(4).ID)
	_, err = h.Store.Scan(t.Context(), 1, e, "", 1<<20)
	require.ErrorAs(t, err, &corrupt)
	got, err := h.Store.Get(t.Context(), 1, e, []string{customer(3).ID})
	require.NoError(t, err, "the others are readable")
	require.Equal(t, [][]byte{customer(3).Value}, got)
}

func testCancel(t *testing.T, h Harness) {
	e := acquire(t, h.Store, 1)
	checkpoint(t, h.Store, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Customers: customers(0, 5)})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := h.Store.Acquire(ctx, 1, "late")
	require.ErrorIs(t, err, context.Canceled)
	err = h.Store.Checkpoint(ctx, &messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(2)})
	require.ErrorIs(t, err, context.Canceled)
	_, err = h.Store.Scan(ctx, 1, e, "", 10)
	require.ErrorIs(t, err, context.Canceled)
	m, err := h.Store.Load(t.Context(), 1, e)
	require.NoError(t, err)
	requireMeta(t, Meta(1), m)
}

func testRange(t *testing.T, h Harness) {
	for _, s := range []int{-1, messages.MaxShards} {
		_, err := h.Store.Acquire(t.Context(), s, "node")
		require.Error(t, err)
		for name, err := range fenced(t, h.Store, s, 1) {
			require.Error(t, err, name)
		}
	}
}
