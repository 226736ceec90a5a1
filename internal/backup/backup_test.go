package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"footfall/actors/fold"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/storage"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

func identity(shards int) messages.Identity { return storage.Identity(shards, time.UTC, "USD") }

func open(t testing.TB, dir string, shards int) *storage.Storage {
	t.Helper()
	s, err := storage.Open(storage.Options{LogDir: filepath.Join(dir, "log"), StoreDir: filepath.Join(dir, "store"), Identity: identity(shards)})
	require.NoError(t, err)
	return s
}

// value returns the stored value of customer i: a score, and a record with one event.
func value(i int) []byte {
	cal := behavior.NewCalendar(time.UTC)
	rec, _ := behavior.Apply(nil, &behavior.Event{ID: uint64(i) + 1, Time: 1_483_272_000_000 + int64(i)}, cal)
	score := make([]byte, 32)
	score[3], score[7], score[8], score[16] = 1, 0x3f, 7, 0xa0
	return slices.Concat([]byte{3, 4}, score, rec)
}

// fill writes customers and dead letters to an empty storage, like a node does. With several
// shards, the last one was never owned.
func fill(t testing.TB, s *storage.Storage, shards, customers int) {
	t.Helper()
	fillWith(t, s, shards, customers, value)
}

func fillWith(t testing.TB, s *storage.Storage, shards, customers int, value func(int) []byte) {
	t.Helper()
	ctx := context.Background() //nolint:usetesting // benchmarks use it, too
	of := make([][]messages.CustomerRecord, shards)
	for i := range customers {
		id := fmt.Sprintf("customer-%d", i)
		shard := messages.ShardOf(id, shards)
		if shards > 1 && shard == shards-1 {
			continue
		}
		of[shard] = append(of[shard], messages.CustomerRecord{ID: id, Value: value(i)})
	}
	for shard := range shards {
		if shards > 1 && shard == shards-1 {
			continue
		}
		first, err := firstRecord(nil)
		require.NoError(t, err)
		require.NoError(t, s.Log.Append(ctx, shard, []messages.Record{first, first, first}))
		epoch, err := s.Store.Acquire(ctx, shard, "old")
		require.NoError(t, err)
		m := &footfallv1.CheckpointMeta{
			NextOffset: 3, Sum: messages.RecordSum(first.Type, first.Body), LastTick: "2017-01-31", Clock: footfallv1.ClockMode_CLOCK_MODE_DRIVEN,
			Customers: uint64(len(of[shard])), Events: 1000, Repeated: 3, EpochRead: epoch, Sweeping: true,
			Producers: []*footfallv1.ProducerMark{{Producer: "till-1", Sequence: 9, Seen: bytes.Repeat([]byte{0xff}, 128)}},
			Models:    []*footfallv1.ModelRef{{Model: "churn_risk", Version: "1"}},
		}
		for _, c := range of[shard][:min(3, len(of[shard]))] {
			m.Unscored = append(m.Unscored, c.ID)
		}
		dead := []messages.DeadLetter{
			{Position: messages.Position{Offset: 1}, Reason: "is not a message", Body: []byte("x")},
			{Position: messages.Position{Offset: 2, Index: 4}, Field: "time", Reason: "is missing", CustomerID: "customer-1", EventID: "e", Type: messages.EventRecord, Body: []byte{10, 1, 'e'}},
		}
		for chunk := range slices.Chunk(of[shard], 10_000) {
			require.NoError(t, s.Store.Checkpoint(ctx, &messages.Checkpoint{Shard: shard, Epoch: epoch, Meta: m, Customers: chunk}))
		}
		require.NoError(t, s.Store.Checkpoint(ctx, &messages.Checkpoint{Shard: shard, Epoch: epoch, Meta: m, Dead: dead}))
		require.NoError(t, s.Store.Release(ctx, shard, epoch))
	}
}

// addWalkIn writes the customer "till" with so many orders that it has pages, a guest, and another
// ID of a customer. It returns the number of pages.
func addWalkIn(t *testing.T, s *storage.Storage, shards int) int {
	t.Helper()
	cal := behavior.NewCalendar(time.UTC)
	var rec behavior.Record
	paged := behavior.PageMap{}
	env := behavior.Env{Calendar: cal, Pages: paged}
	for i := range 12_000 {
		rec, _, _ = env.Apply(rec, &behavior.Event{
			ID: uint64(i+1) * 0x9e3779b97f4a7c15, Time: 1_483_272_000_000 + int64(i)*3_600_000, Kind: behavior.Purchase, Spend: 10_000,
		})
	}
	require.True(t, rec.Paged())
	stored := func(rec behavior.Record) []byte { return slices.Concat([]byte{3, 0}, rec) }
	records := []messages.CustomerRecord{
		{ID: "till", Value: stored(rec)},
		{ID: "guest:2", Value: value(1)},
		{ID: "other", Value: stored(behavior.RedirectTo("customer-1", 1_483_272_000_000, cal))},
	}
	for n, page := range paged {
		records = append(records, messages.CustomerRecord{ID: behavior.PageID("till", n), Value: stored(page)})
	}
	for _, c := range records {
		shard := messages.ShardOf(behavior.PageOwner(c.ID), shards)
		epoch, err := s.Store.Acquire(t.Context(), shard, "old")
		require.NoError(t, err)
		meta, err := s.Store.Load(t.Context(), shard, epoch)
		require.NoError(t, err)
		require.NotNil(t, meta)
		if c.ID == "till" {
			meta.Customers++
		}
		require.NoError(t, s.Store.Checkpoint(t.Context(), &messages.Checkpoint{Shard: shard, Epoch: epoch, Meta: meta, Customers: []messages.CustomerRecord{c}}))
		require.NoError(t, s.Store.Release(t.Context(), shard, epoch))
	}
	return len(paged)
}

// addTransitions writes two transitions of each of some customers, a destination that has had all
// but the last, and a document of each kind.
func addTransitions(t *testing.T, s *storage.Storage, shards, customers int) {
	t.Helper()
	next := make([]uint64, shards)
	for i := range 2 * customers {
		id := fmt.Sprintf("customer-%d", i%customers)
		shard := messages.ShardOf(id, shards)
		_, epoch, err := s.Store.Owner(t.Context(), shard)
		require.NoError(t, err)
		if epoch == 0 {
			continue
		}
		next[shard]++
		row, err := (&footfallv1.Transition{Id: fmt.Sprint(i), RecordId: id, Sequence: next[shard]}).MarshalVT()
		require.NoError(t, err)
		delivery, err := (&footfallv1.Delivery{Through: next[shard], Waiting: []uint64{next[shard]}, Delivered: next[shard] - 1}).MarshalVT()
		require.NoError(t, err)
		require.NoError(t, s.Store.AppendTransitions(t.Context(), []messages.ShardTransitions{{
			Shard: shard, Epoch: epoch, Rows: []messages.TransitionRow{{Seq: next[shard], Body: row}}, Deliveries: []messages.DeliveryRow{{Destination: "crm", Body: delivery}},
		}})[0])
	}
	for _, kind := range messages.DocumentKinds() {
		require.NoError(t, s.Store.PutDocument(t.Context(), kind, "d", 0, []byte(kind)))
	}
}

// requireTransitions requires that each transition is in the shard of its customer, once and in
// order, and that the destination waits for as many as before. It returns the numbers of both.
func requireTransitions(t *testing.T, s *storage.Storage, shards int, restored bool) (all, waiting int) {
	t.Helper()
	seen := map[string]bool{}
	for shard := range shards {
		_, epoch, err := s.Store.Owner(t.Context(), shard)
		require.NoError(t, err)
		if epoch == 0 {
			continue
		}
		rows, err := s.Store.Transitions(t.Context(), shard, epoch, 0, 1<<20)
		require.NoError(t, err)
		last := uint64(0)
		for _, row := range rows {
			var m footfallv1.Transition
			require.NoError(t, m.UnmarshalVT(row.Body))
			require.Equal(t, shard, messages.ShardOf(m.GetRecordId(), shards))
			require.False(t, seen[m.GetId()])
			seen[m.GetId()], last = true, row.Seq
		}
		deliveries, err := s.Store.Deliveries(t.Context(), shard, epoch)
		require.NoError(t, err)
		for _, row := range deliveries {
			var d footfallv1.Delivery
			require.NoError(t, d.UnmarshalVT(row.Body))
			require.LessOrEqual(t, d.GetThrough(), last, "the next transition would be taken for a delivered one")
			waiting += len(d.GetWaiting())
		}
	}
	for _, kind := range messages.DocumentKinds() {
		got, err := s.Store.Documents(t.Context(), kind)
		require.NoError(t, err)
		if restored && kind == messages.ClusterDocument {
			require.Empty(t, got, "drained members belong to the old cluster")
			continue
		}
		require.Equal(t, []messages.Document{{Kind: kind, Name: "d", Generation: 1, Changed: got[0].Changed, Body: []byte(kind)}}, got)
	}
	return len(seen), waiting
}

func stored(s *storage.Storage, shards int) *StoreSource {
	return &StoreSource{Log: s.Log, Store: s.Store, ID: identity(shards)}
}

// noProgress is a Progress that reports nothing.
func noProgress(int, uint64) {}

// verifyAll requires that each shard equals the fold of its log, and returns the number of
// customers.
func verifyAll(t *testing.T, s *storage.Storage, shards int) (customers uint64) {
	t.Helper()
	for shard := range shards {
		_, epoch, err := s.Store.Owner(t.Context(), shard)
		require.NoError(t, err)
		v, err := logscan.Verify(t.Context(), fold.Config{Shards: shards, Location: time.UTC, Currency: "USD"}, shard, epoch, s.Log, s.Store)
		require.NoError(t, err)
		require.Empty(t, v.Differences)
		customers += v.Customers
	}
	return customers
}

// All shards are copied through a file, and into twice as many shards.
func TestArchiveAndSplit(t *testing.T) {
	dir := t.TempDir()
	old := open(t, filepath.Join(dir, "old"), 4)
	defer old.Close()
	fill(t, old, 4, 500)
	pages := addWalkIn(t, old, 4)
	addTransitions(t, old, 4, 700)
	transitions, waiting := requireTransitions(t, old, 4, false)
	require.Positive(t, waiting)
	source := stored(old, 4)

	path := filepath.Join(dir, "backup")
	require.NoError(t, WriteArchive(t.Context(), source, path, Header{Created: "2026-01-01T00:00:00Z", By: "test"}, noProgress))
	require.ErrorContains(t, WriteArchive(t.Context(), source, path, Header{}, noProgress), "already exists")

	archive, err := OpenArchive(path)
	require.NoError(t, err)
	defer archive.Close()
	require.Equal(t, identity(4), archive.Identity())
	restored := open(t, filepath.Join(dir, "restored"), 4)
	defer restored.Close()
	require.NoError(t, Write(t.Context(), archive, restored, noProgress))
	n, err := Compare(t.Context(), source, restored, noProgress)
	require.NoError(t, err)
	require.Equal(t, n, verifyAll(t, restored, 4))
	again, left := requireTransitions(t, restored, 4, true)
	require.Equal(t, [2]int{transitions, waiting}, [2]int{again, left})

	doubled := open(t, filepath.Join(dir, "doubled"), 8)
	defer doubled.Close()
	split := Split{From: source}
	require.NoError(t, Write(t.Context(), split, doubled, noProgress))
	same, err := Compare(t.Context(), split, doubled, noProgress)
	require.NoError(t, err)
	require.Equal(t, n, same)
	again, left = requireTransitions(t, doubled, 8, false)
	require.Equal(t, [2]int{transitions, waiting}, [2]int{again, left})
	require.Equal(t, n, verifyAll(t, doubled, 8))
	events, deadLetters, others := uint64(0), 0, 0
	for shard := range 8 {
		_, epoch, err := doubled.Store.Owner(t.Context(), shard)
		require.NoError(t, err)
		chunk, err := doubled.Store.Scan(t.Context(), shard, epoch, "", 1<<30)
		require.NoError(t, err)
		for _, c := range chunk {
			require.Equal(t, shard, messages.ShardOf(behavior.PageOwner(c.ID), 8))
		}
		meta, err := doubled.Store.Load(t.Context(), shard, epoch)
		require.NoError(t, err)
		others += len(chunk) - int(meta.GetCustomers())
		for _, id := range meta.GetUnscored() {
			require.Equal(t, shard, messages.ShardOf(id, 8))
		}
		events += meta.GetEvents()
		dead, err := doubled.Store.DeadLetters(t.Context(), shard, messages.Position{}, 100)
		require.NoError(t, err)
		deadLetters += len(dead)
	}
	require.Equal(t, pages+2, others, "pages, a guest and another ID of a customer are copied, but are no customers")
	require.EqualValues(t, 3*1000, events, "no event is counted twice")
	require.Equal(t, 3*2, deadLetters)
}

// A Write that fails at any point leaves shards that no node can serve. The next Write completes
// them.
func TestInterruptedWrite(t *testing.T) {
	dir := t.TempDir()
	old := open(t, filepath.Join(dir, "old"), 2)
	defer old.Close()
	fill(t, old, 2, 60)
	split := smallChunks{Split{From: stored(old, 2)}}
	for writes := 1; ; writes += 3 {
		target := filepath.Join(dir, fmt.Sprint(writes))
		s := open(t, target, 4)
		backing := s.Store
		s.Store = &limitedWrites{CheckpointStore: backing, left: writes}
		err := Write(t.Context(), split, s, noProgress)
		s.Store = backing
		if err == nil {
			require.Greater(t, writes, 4*5, "no Write was interrupted")
			require.NoError(t, s.Close())
			return
		}
		require.ErrorIs(t, err, errWrite)
		require.NoError(t, s.Close())

		s = open(t, target, 4)
		for shard := range 4 {
			_, base, err := s.Store.Base(t.Context(), shard)
			require.NoError(t, err)
			_, epoch, err := s.Store.Owner(t.Context(), shard)
			require.NoError(t, err)
			if base != nil || epoch == 0 {
				continue
			}
			meta, err := s.Store.Load(t.Context(), shard, epoch)
			require.NoError(t, err)
			if meta.GetNextOffset() <= 1 {
				continue // everything but the base snapshot, or nothing
			}
			_, err = s.Log.Open(t.Context(), shard, messages.LogPosition{Next: meta.GetNextOffset(), Sum: meta.GetSum()})
			require.Error(t, err, "shard %d could be served", shard)
		}
		require.NoError(t, Write(t.Context(), split, s, noProgress))
		_, err = Compare(t.Context(), split, s, noProgress)
		require.NoError(t, err, "interrupted after %d writes", writes)
		verifyAll(t, s, 4)
		require.NoError(t, s.Close())
	}
}

// smallChunks is a Source with chunks of 4 customers, so that several are written at the same time.
type smallChunks struct{ Source }

func (c smallChunks) Read(ctx context.Context, shard int, into Sink) error {
	all := into.Customers
	into.Customers = func(chunk []messages.CustomerRecord) error {
		for few := range slices.Chunk(chunk, 4) {
			if err := all(few); err != nil {
				return err
			}
		}
		return nil
	}
	return c.Source.Read(ctx, shard, into)
}

var errWrite = errors.New("the write fails")

// limitedWrites is a store in which only a limited number of writes succeed.
type limitedWrites struct {
	store.CheckpointStore
	mu   sync.Mutex // guards left
	left int
}

// count fails once the limit is reached.
func (c *limitedWrites) count() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.left--; c.left < 0 {
		return errWrite
	}
	return nil
}

func (c *limitedWrites) Acquire(ctx context.Context, shard int, owner string) (uint64, error) {
	if err := c.count(); err != nil {
		return 0, err
	}
	return c.CheckpointStore.Acquire(ctx, shard, owner)
}

func (c *limitedWrites) Checkpoint(ctx context.Context, cp *messages.Checkpoint) error {
	if err := c.count(); err != nil {
		return err
	}
	return c.CheckpointStore.Checkpoint(ctx, cp)
}

func (c *limitedWrites) SnapshotBase(ctx context.Context, shard int, epoch uint64) error {
	if err := c.count(); err != nil {
		return err
	}
	return c.CheckpointStore.SnapshotBase(ctx, shard, epoch)
}

func (c *limitedWrites) Release(ctx context.Context, shard int, epoch uint64) error {
	if err := c.count(); err != nil {
		return err
	}
	return c.CheckpointStore.Release(ctx, shard, epoch)
}

// A shard is incomplete if one of its chunks fails, even after the next shard has begun.
func TestFailedChunk(t *testing.T) {
	dir := t.TempDir()
	old := open(t, filepath.Join(dir, "old"), 3)
	defer old.Close()
	fill(t, old, 3, 60)
	s := open(t, filepath.Join(dir, "new"), 3)
	defer s.Close()
	backing := s.Store
	f := &failingChunk{CheckpointStore: backing, nextShard: make(chan struct{})}
	s.Store = f
	err := Write(t.Context(), signalNextShard{smallChunks{stored(old, 3)}, f.nextShard}, s, noProgress)
	require.ErrorIs(t, err, errWrite)
	require.ErrorContains(t, err, "shard 0: ")
	require.False(t, f.early.Load(), "the shard was completed before its chunks")
	_, base, err := s.Store.Base(t.Context(), 0)
	require.NoError(t, err)
	require.Nil(t, base)

	s.Store = backing
	require.NoError(t, Write(t.Context(), stored(old, 3), s, noProgress))
	_, err = Compare(t.Context(), stored(old, 3), s, noProgress)
	require.NoError(t, err)
}

// signalNextShard closes a channel when the second shard is read. It has no dead letters, because
// Write would wait for all chunks before them.
type signalNextShard struct {
	Source
	begun chan struct{}
}

func (f signalNextShard) Read(ctx context.Context, shard int, into Sink) error {
	if shard == 1 {
		for range 1000 {
			runtime.Gosched() // gives a premature completion of the first shard the chance to run
		}
		close(f.begun)
	}
	into.DeadLetters = func([]messages.DeadLetter) error { return nil }
	return f.Source.Read(ctx, shard, into)
}

// failingChunk is a store that fails to write the first chunk of shard 0, once nextShard is closed.
type failingChunk struct {
	store.CheckpointStore
	nextShard chan struct{}
	begun     atomic.Bool
	early     atomic.Bool // the shard was completed nevertheless, or before
}

func (f *failingChunk) Checkpoint(ctx context.Context, c *messages.Checkpoint) error {
	switch {
	case c.Shard != 0:
	case len(c.Customers) > 0 && f.begun.CompareAndSwap(false, true):
		<-f.nextShard
		return errWrite
	case c.Meta.GetNextOffset() != incomplete().GetNextOffset():
		f.early.Store(true)
	}
	return f.CheckpointStore.Checkpoint(ctx, c)
}

// Compare finds missing, additional and different customers.
func TestCompareDifferences(t *testing.T) {
	dir := t.TempDir()
	old := open(t, filepath.Join(dir, "old"), 1)
	defer old.Close()
	fill(t, old, 1, 20)
	source := stored(old, 1)
	for name, c := range map[string]struct {
		change messages.CustomerRecord
		want   string
	}{
		"missing":          {messages.CustomerRecord{ID: "customer-7"}, `customer "customer-7": is missing in the target`},
		"additional":       {messages.CustomerRecord{ID: "customer-77", Value: value(1)}, `customer "customer-77": is only in the target`},
		"additional, last": {messages.CustomerRecord{ID: "z", Value: value(1)}, `customer "z": is only in the target`},
		"different":        {messages.CustomerRecord{ID: "customer-7", Value: value(8)}, `customer "customer-7": is different`},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t, filepath.Join(dir, name), 1)
			defer s.Close()
			require.NoError(t, Write(t.Context(), source, s, noProgress))
			epoch, err := s.Store.Acquire(t.Context(), 0, "x")
			require.NoError(t, err)
			meta, err := s.Store.Load(t.Context(), 0, epoch)
			require.NoError(t, err)
			require.NoError(t, s.Store.Checkpoint(t.Context(), &messages.Checkpoint{Epoch: epoch, Meta: meta, Customers: []messages.CustomerRecord{c.change}}))
			_, err = Compare(t.Context(), source, s, noProgress)
			var different *DifferentError
			require.ErrorAs(t, err, &different)
			require.ErrorContains(t, err, c.want)
		})
	}
}

// Write refuses a target with data. A backup needs checkpoints that cover the whole log.
func TestRefuses(t *testing.T) {
	dir := t.TempDir()
	old := open(t, filepath.Join(dir, "old"), 1)
	defer old.Close()
	fill(t, old, 1, 20)
	other := open(t, filepath.Join(dir, "other"), 1)
	defer other.Close()
	fill(t, other, 1, 3)
	require.ErrorContains(t, Write(t.Context(), stored(old, 1), other, noProgress), "the target already has data")

	first, err := firstRecord(nil)
	require.NoError(t, err)
	require.NoError(t, old.Log.Append(t.Context(), 0, []messages.Record{first, first}))
	var behind *BehindError
	require.ErrorAs(t, WriteArchive(t.Context(), stored(old, 1), filepath.Join(dir, "b"), Header{}, noProgress), &behind)
	require.Equal(t, BehindError{Shard: 0, Messages: 2}, *behind)
	require.NoFileExists(t, filepath.Join(dir, "b"))
	temporary, globErr := filepath.Glob(filepath.Join(dir, ".b*"))
	require.NoError(t, globErr)
	require.Empty(t, temporary)

	// Without the log, the backup has the last checkpoints.
	alone := &StoreSource{Store: old.Store, ID: identity(1)}
	require.NoError(t, WriteArchive(t.Context(), alone, filepath.Join(dir, "b"), Header{}, noProgress))
}

// OpenFolder continues a partial directory with the same source, and replaces one with another
// source.
func TestFolder(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new")
	marker := filepath.Join(path+".partial", "marker")
	begin := func(source string) *Folder {
		f, err := OpenFolder(path, source, identity(1))
		require.NoError(t, err)
		return f
	}
	f := begin("a")
	require.NoError(t, os.WriteFile(marker, nil, 0o600))
	require.NoError(t, f.Close())
	f = begin("a")
	require.FileExists(t, marker)
	require.NoError(t, f.Close())
	f = begin("b")
	require.NoFileExists(t, marker)
	require.NoDirExists(t, path)
	require.NoError(t, f.Finish())
	require.DirExists(t, filepath.Join(path, "log"))
	require.NoDirExists(t, path+".partial")
	_, err := OpenFolder(path, "b", identity(1))
	require.ErrorContains(t, err, "already exists")
}

// An archive of another version is refused.
func TestOtherArchiveVersion(t *testing.T) {
	for _, version := range []int{archiveVersion - 1, archiveVersion + 1} {
		header := fmt.Sprintf(`{"format":%q,"version":%d,"by":"0.0.9"}`, archiveFormat, version)
		z, err := zstd.NewWriter(nil)
		require.NoError(t, err)
		_, err = readArchive(bytes.NewReader(z.EncodeAll(append([]byte{frameHeader, byte(len(header))}, header...), nil)))
		require.ErrorContains(t, err, fmt.Sprintf("it has version %d, and this program reads only version 2", version))
		require.ErrorContains(t, err, "0.0.9")
		require.NoError(t, z.Close())
	}
}

// A truncated archive, or one with a changed byte, is refused.
func TestDamagedArchive(t *testing.T) {
	s := open(t, t.TempDir(), 2)
	defer s.Close()
	fill(t, s, 2, 40)
	var whole bytes.Buffer
	require.NoError(t, writeFrames(t.Context(), stored(s, 2), &whole, Header{}, noProgress))
	require.NoError(t, readAll(bytes.NewReader(whole.Bytes())))
	for cut := range whole.Len() {
		require.Error(t, readAll(bytes.NewReader(whole.Bytes()[:cut])), cut)
	}
	rapid.Check(t, func(t *rapid.T) {
		b := bytes.Clone(whole.Bytes())
		at := rapid.IntRange(0, len(b)-1).Draw(t, "at")
		b[at] ^= byte(rapid.IntRange(1, 255).Draw(t, "by"))
		if err := readAll(bytes.NewReader(b)); err == nil {
			// The decoder ignores some bits. Then the content must be the same.
			require.Equal(t, content(bytes.NewReader(whole.Bytes())), content(bytes.NewReader(b)))
		}
	})
}

func readAll(r io.Reader) error {
	a, err := readArchive(r)
	if err != nil {
		return err
	}
	defer a.Close()
	for shard := range a.Identity().Shards {
		err := a.Read(context.Background(), shard, Sink{
			Meta:        func(*footfallv1.CheckpointMeta) error { return nil },
			Customers:   func([]messages.CustomerRecord) error { return nil },
			DeadLetters: func([]messages.DeadLetter) error { return nil },
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// content returns everything in an archive.
func content(r io.Reader) (all []string) {
	a, err := readArchive(r)
	if err != nil {
		return nil
	}
	defer a.Close()
	for shard := range a.Identity().Shards {
		_ = a.Read(context.Background(), shard, Sink{
			Meta: func(m *footfallv1.CheckpointMeta) error {
				b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
				all = append(all, string(b))
				return err
			},
			Customers: func(chunk []messages.CustomerRecord) error {
				for _, c := range chunk {
					all = append(all, c.ID, string(c.Value))
				}
				return nil
			},
			DeadLetters: func(chunk []messages.DeadLetter) error {
				all = append(all, fmt.Sprint(chunk))
				return nil
			},
		})
	}
	return all
}

// Reading arbitrary bytes neither panics nor hangs.
func FuzzArchive(f *testing.F) {
	s := open(f, f.TempDir(), 1)
	fill(f, s, 1, 3)
	var whole bytes.Buffer
	require.NoError(f, writeFrames(f.Context(), stored(s, 1), &whole, Header{}, noProgress))
	require.NoError(f, s.Close())
	f.Add(whole.Bytes())
	f.Fuzz(func(_ *testing.T, b []byte) { _ = readAll(bytes.NewReader(b)) })
}

// shopper returns the value of a customer with 20 purchases in two months.
func shopper(i int) []byte {
	cal := behavior.NewCalendar(time.UTC)
	var rec behavior.Record
	for day := range 20 {
		rec, _ = behavior.Apply(rec, &behavior.Event{
			ID: uint64(i*20+day) + 1, Time: 1_483_272_000_000 + int64(day)*3*86_400_000, Kind: behavior.Purchase, Spend: int64(i%90+1) * 10_000,
			Lines: []behavior.Line{{ProductID: fmt.Sprint("p-", day%7), Department: "DELI", Amount: int64(i%90+1) * 10_000}},
		}, cal)
	}
	return slices.Concat([]byte{3, 9}, make([]byte, 9*8), rec)
}

// BenchmarkRestore copies a million customers from an archive and compares them.
func BenchmarkRestore(b *testing.B) {
	const customers, shards = 1_000_000, 16
	dir := b.TempDir()
	old := open(b, filepath.Join(dir, "old"), shards)
	fillWith(b, old, shards, customers, shopper)
	path := filepath.Join(dir, "backup")
	require.NoError(b, WriteArchive(b.Context(), stored(old, shards), path, Header{}, noProgress))
	require.NoError(b, old.Close())
	b.ReportMetric(float64(len(shopper(1))), "bytes/customer")
	n := 0
	for b.Loop() {
		n++
		target := open(b, filepath.Join(dir, fmt.Sprint(n)), shards)
		for _, pass := range []func(Source) error{
			func(s Source) error { return Write(b.Context(), s, target, noProgress) },
			func(s Source) error { _, err := Compare(b.Context(), s, target, noProgress); return err },
		} {
			archive, err := OpenArchive(path)
			require.NoError(b, err)
			require.NoError(b, pass(archive))
			require.NoError(b, archive.Close())
		}
		require.NoError(b, target.Close())
	}
}
