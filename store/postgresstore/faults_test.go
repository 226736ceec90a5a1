package postgresstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// numbered returns checkpoint n, which has n in every part.
func numbered(shard int, epoch, n uint64) *messages.Checkpoint {
	c := &messages.Checkpoint{
		Shard: shard, Epoch: epoch, Meta: &footfallv1.CheckpointMeta{NextOffset: n},
		Dead: []messages.DeadLetter{{Position: messages.Position{Offset: n}, Reason: "bad"}},
		Due:  []messages.DueCustomer{{At: int64(n), ID: "c"}}, DueThrough: int64(n) - 1,
	}
	for i := range 20 {
		c.Customers = append(c.Customers, messages.CustomerRecord{ID: fmt.Sprint(i), Value: fmt.Appendf(make([]byte, 800), " %d", n)})
	}
	return c
}

// requireNumbered requires that a shard has one whole checkpoint, and returns its number.
func requireNumbered(t *testing.T, s *Store, shard int, epoch uint64) uint64 {
	t.Helper()
	m, err := s.Load(t.Context(), shard, epoch)
	require.NoError(t, err)
	n := m.GetNextOffset()
	rs, err := s.Scan(t.Context(), shard, epoch, "", 1<<20)
	require.NoError(t, err)
	if n > 0 {
		require.Len(t, rs, 20)
	}
	for _, r := range rs {
		require.Equal(t, fmt.Sprintf(" %d", n), string(r.Value[800:]), "a mix of two checkpoints")
	}
	kept, _, err := s.DeadLetterCounts(t.Context(), shard)
	require.NoError(t, err)
	require.Equal(t, n, kept)
	due, err := s.Due(t.Context(), shard, epoch, int64(n)+1, messages.DueCustomer{}, 10)
	require.NoError(t, err)
	if n > 0 {
		require.Equal(t, []messages.DueCustomer{{At: int64(n), ID: "c"}}, due)
	}
	return n
}

// numberedTransition returns transition n of a shard, and a destination that has got there.
func numberedTransition(shard int, epoch, n uint64) messages.ShardTransitions {
	body := strconv.AppendUint(nil, n, 10)
	return messages.ShardTransitions{
		Shard: shard, Epoch: epoch,
		Rows: []messages.TransitionRow{{Seq: n, Body: body}}, Deliveries: []messages.DeliveryRow{{Destination: "crm", Body: body}},
	}
}

// requireTransitions requires that a shard has the transitions 1 to n.
func requireTransitions(t *testing.T, s *Store, shard int, epoch, n uint64) {
	t.Helper()
	rows, err := s.Transitions(t.Context(), shard, epoch, 0, 1_000_000)
	require.NoError(t, err)
	require.Len(t, rows, int(n))
	for i, r := range rows {
		require.Equal(t, numberedTransition(shard, epoch, uint64(i+1)).Rows[0], r)
	}
	got, err := s.Deliveries(t.Context(), shard, epoch)
	require.NoError(t, err)
	require.Equal(t, numberedTransition(shard, epoch, n).Deliveries, got, "written in another transaction than the transitions")
}

// isCommit reports whether a client sends a commit.
func isCommit(piece []byte) bool { return bytes.Contains(piece, []byte("commit\x00")) }

// Each checkpoint is written once and no transition is missing, although connections are lost at
// any point.
func TestLostConnections(t *testing.T) {
	addr := newDatabase(t)
	direct := open(t, Options{}, addr)
	rnd := rand.New(rand.NewPCG(1, uint64(time.Now().UnixNano())))
	var mu sync.Mutex
	var cuts, commits atomic.Int64
	paused := atomic.Bool{}
	_, through := newProxy(t, addr, func(fromClient bool, piece []byte) verdict {
		mu.Lock()
		defer mu.Unlock()
		commit := fromClient && isCommit(piece)
		chance := 50
		if commit {
			chance = 6
		}
		if paused.Load() || rnd.IntN(chance) > 0 {
			return pass
		}
		cuts.Add(1)
		if rnd.IntN(2) == 0 {
			return cutBefore
		}
		if commit {
			commits.Add(1)
		}
		return cutAfter
	})
	paused.Store(true)
	s := open(t, Options{}, through)
	paused.Store(false)
	epoch, err := s.Acquire(t.Context(), 1, "node-a")
	require.NoError(t, err)

	const n = 80
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := range uint64(n) {
			errs := s.AppendTransitions(t.Context(), []messages.ShardTransitions{numberedTransition(1, epoch, i+1), numberedTransition(2, 7, i+1)})
			if _, stale := errors.AsType[*messages.StaleEpochError](errs[1]); errs[0] != nil || !stale {
				t.Error(errs)
			}
		}
	})
	for i := range uint64(n) {
		require.NoError(t, s.Checkpoint(t.Context(), numbered(1, epoch, i+1)))
		if i%10 == 0 {
			m, err := s.Load(t.Context(), 1, epoch)
			require.NoError(t, err)
			require.Equal(t, i+1, m.GetNextOffset())
		}
	}
	wg.Wait()
	requireTransitions(t, direct, 1, epoch, n)
	m, err := direct.Load(t.Context(), 1, epoch)
	require.NoError(t, err)
	require.EqualValues(t, n, m.GetNextOffset())
	require.Positive(t, cuts.Load())
	t.Logf("%d cuts, %d of them after a commit, %d lost answers of commits", cuts.Load(), commits.Load(), s.Stats().Replayed)
	require.NoError(t, s.Err())
}

// When a connection is lost while its commit is on the way to the database, the next attempt waits
// until the database has committed or rolled back.
func TestCommitInFlight(t *testing.T) {
	for name, arrives := range map[string]bool{"the commit arrives late": true, "the commit never arrives": false} {
		t.Run(name, func(t *testing.T) {
			addr := newDatabase(t)
			var armed atomic.Bool
			p, through := newProxy(t, addr, func(fromClient bool, piece []byte) verdict {
				if fromClient && isCommit(piece) && armed.CompareAndSwap(true, false) {
					return hold
				}
				return pass
			})
			if !arrives {
				through += "&idle_in_transaction_session_timeout=300"
			}
			s, direct := open(t, Options{}, through), open(t, Options{}, addr)
			watch, err := pgx.Connect(t.Context(), addr)
			require.NoError(t, err)
			defer func() { _ = watch.Close(t.Context()) }()

			epoch, err := s.Acquire(t.Context(), 1, "node-a")
			require.NoError(t, err)
			interrupted := func(call func() error) error {
				t.Helper()
				armed.Store(true)
				got := make(chan error, 1)
				go func() { got <- call() }()
				if arrives {
					if err := awaitAnyLock(t, watch, "footfall_shards"); err != nil {
						return errors.Join(err, <-got)
					}
					p.deliver()
				}
				return <-got
			}
			require.NoError(t, interrupted(func() error { return s.Checkpoint(t.Context(), numbered(1, epoch, 1)) }))
			require.EqualValues(t, 1, requireNumbered(t, direct, 1, epoch))
			require.Equal(t, arrives, s.Stats().Replayed == 1)

			require.NoError(t, interrupted(func() error {
				return s.AppendTransitions(t.Context(), []messages.ShardTransitions{numberedTransition(1, epoch, 1)})[0]
			}))
			requireTransitions(t, direct, 1, epoch, 1)

			require.NoError(t, interrupted(func() error { return s.SnapshotBase(t.Context(), 1, epoch) }))
			g, meta, err := direct.Base(t.Context(), 1)
			require.NoError(t, err)
			require.EqualValues(t, 1, meta.GetNextOffset())
			got, err := direct.ScanBase(t.Context(), 1, g, "", 1<<20)
			require.NoError(t, err)
			require.Len(t, got, 20)

			var next uint64
			require.NoError(t, interrupted(func() error {
				next, err = s.Acquire(t.Context(), 1, "node-a")
				return err
			}))
			require.Greater(t, next, epoch)
			_, stored, err := direct.Owner(t.Context(), 1)
			require.NoError(t, err)
			require.Equal(t, next, stored)
			require.NoError(t, s.Checkpoint(t.Context(), numbered(1, next, 2)))

			require.NoError(t, interrupted(func() error { return s.Release(t.Context(), 1, next) }))
			owner, _, err := direct.Owner(t.Context(), 1)
			require.NoError(t, err)
			require.Empty(t, owner)
		})
	}
}

// awaitAnyLock waits until any process waits for a lock of a table.
func awaitAnyLock(t *testing.T, conn *pgx.Conn, table string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	return local.Await(ctx, func(ctx context.Context) error {
		var n int
		err := conn.QueryRow(ctx, `SELECT count(*) FROM pg_stat_activity WHERE cardinality(pg_blocking_pids(pid)) > 0 AND query LIKE '%' || $1 || '%'`, table).Scan(&n)
		if err == nil && n == 0 {
			err = errors.New("no process waits")
		}
		return err
	})
}

// A renewal of a lapsed lease waits for a running Acquire of one of its shards, so that the
// previous owner sees afterwards that it lost the shard.
func TestRenewDuringAcquire(t *testing.T) {
	addr := newDatabase(t)
	var armed atomic.Bool
	p, through := newProxy(t, addr, func(fromClient bool, piece []byte) verdict {
		if fromClient && isCommit(piece) && armed.CompareAndSwap(true, false) {
			return hold
		}
		return pass
	})
	a, b := open(t, Options{}, addr), open(t, Options{}, through)
	watch, err := pgx.Connect(t.Context(), addr)
	require.NoError(t, err)
	defer func() { _ = watch.Close(t.Context()) }()
	_, err = a.Renew(t.Context(), "a", "1", time.Millisecond)
	require.NoError(t, err)
	_, err = a.Acquire(t.Context(), 1, "a")
	require.NoError(t, err)
	owned, err := a.Owned(t.Context(), "a", "1")
	require.NoError(t, err)
	require.Len(t, owned, 1)
	require.NoError(t, local.Await(t.Context(), func(ctx context.Context) error {
		leases, err := a.Leases(ctx)
		if err == nil && leases[0].Left > 0 {
			err = errors.New("the lease has not lapsed")
		}
		return err
	}))

	armed.Store(true)
	acquired := make(chan error, 1)
	go func() {
		_, err := b.Acquire(t.Context(), 1, "b")
		acquired <- err
	}()
	require.NoError(t, awaitAnyLock(t, watch, "footfall_shards"))
	renewed := make(chan error, 1)
	go func() {
		_, err := a.Renew(t.Context(), "a", "1", time.Hour)
		renewed <- err
	}()
	require.NoError(t, awaitAnyLock(t, watch, "footfall_leases"))
	p.deliver()
	require.NoError(t, <-renewed)
	owned, err = a.Owned(t.Context(), "a", "1")
	require.NoError(t, err)
	require.Empty(t, owned)
	require.NoError(t, <-acquired)
}

// Checkpoints continue after a crash and after a shutdown of the server, and none is lost.
func TestServerRestarts(t *testing.T) {
	own := local.TestPostgres(t, local.PostgresOptions{})
	s := open(t, Options{}, own.URL(""))
	const shards = 3
	var epochs [shards]uint64
	var acked [shards]atomic.Uint64
	for i := range epochs {
		var err error
		epochs[i], err = s.Acquire(t.Context(), i, "node-a")
		require.NoError(t, err)
	}
	awaitMoreThan := func(n uint64) {
		t.Helper()
		require.NoError(t, local.Await(t.Context(), func(context.Context) error {
			for i := range shards {
				if acked[i].Load() <= n {
					return errors.New("too few checkpoints")
				}
			}
			return nil
		}))
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var wg sync.WaitGroup
	for i := range shards {
		wg.Go(func() {
			for n := uint64(1); ; n++ {
				if err := s.Checkpoint(ctx, numbered(i, epochs[i], n)); err != nil {
					if ctx.Err() == nil {
						t.Error(err)
					}
					return
				}
				acked[i].Store(n)
			}
		})
	}
	for round, end := range []func() error{own.Kill, func() error { return own.Halt(t.Context()) }} {
		awaitMoreThan(acked[0].Load() + uint64(round)*7 + 3)
		require.NoError(t, end())
		require.NoError(t, own.Restart(t.Context()))
	}
	awaitMoreThan(acked[0].Load() + 5)
	require.NoError(t, own.Kill())
	require.NoError(t, own.Restart(t.Context()))
	stop()
	wg.Wait()
	after := open(t, Options{}, own.URL(""))
	for i := range shards {
		n := requireNumbered(t, after, i, epochs[i])
		want := acked[i].Load()
		require.True(t, n == want || n == want+1, "checkpoint %d, acknowledged %d", n, want)
	}
	require.Positive(t, s.Stats().Retries[0])
}

// Calls fail once the server is down for longer than retryFor, and succeed again after its restart.
func TestServerDown(t *testing.T) {
	own := local.TestPostgres(t, local.PostgresOptions{Unsynced: true})
	open(t, Options{}, own.URL("")) // creating the tables may take longer than the short timeout below
	s := open(t, Options{retryFor: 200 * time.Millisecond}, own.URL(""))
	epoch, err := s.Acquire(t.Context(), 1, "node-a")
	require.NoError(t, err)
	require.NoError(t, own.Kill())
	// The server process of the connection may run on for a moment.
	n := uint64(1)
	for err = nil; err == nil; n++ {
		err = s.Checkpoint(t.Context(), numbered(1, epoch, n))
	}
	var unavailable *messages.UnavailableError
	require.ErrorAs(t, err, &unavailable)
	require.ErrorAs(t, s.Err(), &unavailable, "while the server is down")
	_, err = s.Load(t.Context(), 1, epoch)
	require.ErrorAs(t, err, &unavailable)
	renewing, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err = s.Renew(renewing, "node-a", "1", time.Second)
	require.ErrorAs(t, err, &unavailable)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err = s.Load(ctx, 1, epoch)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.NoError(t, own.Restart(t.Context()))
	require.NoError(t, local.Await(t.Context(), func(ctx context.Context) error {
		return s.Checkpoint(ctx, numbered(1, epoch, n))
	}))
	require.NoError(t, s.Err(), "the next successful call clears the error")
}

// After a failover that lost the last commits, two owners may have the same epoch. Only the one in
// the database can write.
func TestLostCommits(t *testing.T) {
	addr := newDatabase(t)
	a, b := open(t, Options{}, addr), open(t, Options{}, addr)
	epoch, err := a.Acquire(t.Context(), 1, "node-a")
	require.NoError(t, err)
	statement(t, addr, `UPDATE footfall_shards SET epoch = 0, token = 0, owner = ''`)
	again, err := b.Acquire(t.Context(), 1, "node-b")
	require.NoError(t, err)
	require.Equal(t, epoch, again)
	require.NoError(t, b.Checkpoint(t.Context(), numbered(1, again, 1)))
	var stale *messages.StaleEpochError
	require.ErrorAs(t, a.Checkpoint(t.Context(), numbered(1, epoch, 9)), &stale)
	_, err = a.Load(t.Context(), 1, epoch)
	require.ErrorAs(t, err, &stale)
	require.EqualValues(t, 1, requireNumbered(t, b, 1, again))
}

// A checkpoint that runs into a lock timeout is repeated.
func TestLockTimeout(t *testing.T) {
	addr := newDatabase(t)
	s := open(t, Options{timeout: 200 * time.Millisecond}, addr)
	epoch, err := s.Acquire(t.Context(), 1, "node-a")
	require.NoError(t, err)
	conn, err := pgx.Connect(t.Context(), addr)
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	_, err = conn.Exec(t.Context(), `BEGIN; SELECT 1 FROM footfall_shards FOR UPDATE`)
	require.NoError(t, err)
	got := make(chan error)
	go func() { got <- s.Checkpoint(t.Context(), numbered(1, epoch, 1)) }()
	require.NoError(t, local.Await(t.Context(), func(context.Context) error {
		if s.Stats().Retries[0] == 0 {
			return errors.New("no retry yet")
		}
		return nil
	}))
	_, err = conn.Exec(t.Context(), `ROLLBACK`)
	require.NoError(t, err)
	require.NoError(t, <-got)
	require.EqualValues(t, 1, requireNumbered(t, s, 1, epoch))
}
