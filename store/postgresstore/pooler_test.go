package postgresstore

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// startPooler starts PgBouncer in transaction mode. It returns a function that makes a URL of the
// shared server lead through it.
func startPooler(t *testing.T, settings map[string]string) (through func(addr string) string) {
	t.Helper()
	local.SkipUnlessHeavy(t)
	pooler, err := url.Parse(local.TestPgBouncer(t, server, settings).URL(""))
	require.NoError(t, err)
	return func(addr string) string { return strings.Replace(addr, server.Address(), pooler.Host, 1) }
}

func direct(addr string) string { return addr }

func TestConformanceBehindPooler(t *testing.T) { conformance(t, 1, startPooler(t, nil)) }

func TestAcquireFromFrozenOwnerBehindPooler(t *testing.T) {
	acquireFromFrozenOwner(t, startPooler(t, nil))
}

// requireSettings checks the settings under which single statements and transactions run.
func requireSettings(t *testing.T, s *Store) {
	t.Helper()
	const show = `SELECT concat_ws(' ', current_setting('statement_timeout'), current_setting('lock_timeout'),
		current_setting('idle_in_transaction_session_timeout'), current_setting('enable_seqscan'), current_setting('synchronous_commit'),
		current_setting('application_name'))`
	db := s.databases[0]
	require.NoError(t, db.retry(t.Context(), db.pool, func(ctx context.Context, conn *connection, _ int) error {
		var single, inTx string
		require.NoError(t, conn.QueryRow(ctx, show).Scan(&single))
		rows, err := conn.Query(ctx, show)
		require.NoError(t, err)
		listed, err := pgx.CollectOneRow(rows, pgx.RowTo[string])
		require.NoError(t, err)
		require.NoError(t, conn.inTx(ctx, pgx.RepeatableRead, func(tx pgx.Tx) error { return tx.QueryRow(ctx, show).Scan(&inTx) }))
		for _, got := range []string{single, listed, inTx} {
			require.Equal(t, "15s 15s 2s off on footfall", got)
		}
		return nil
	}))
}

// A direct connection gets its settings once, and prepares its statements.
func TestDirectConnections(t *testing.T) {
	s := open(t, Options{maxConns: 1}, newDatabase(t)+"&synchronous_commit=off")
	requireSettings(t, s)
	db := s.databases[0]
	require.NoError(t, db.retry(t.Context(), db.pool, func(ctx context.Context, conn *connection, _ int) error {
		require.False(t, conn.isPooled())
		var prepared int
		require.NoError(t, conn.QueryRow(ctx, `SELECT count(*) FROM pg_prepared_statements`).Scan(&prepared))
		require.Greater(t, prepared, 1)
		return nil
	}))
}

// The store shares the only server connection of a pool with another client. Neither sees the
// settings of the other, and the store leaves nothing in the session.
func TestPoolerSharesNoState(t *testing.T) {
	through := startPooler(t, map[string]string{"default_pool_size": "1"})
	addr, err := server.CreateDatabase(t.Context(), "shared")
	require.NoError(t, err)
	other, err := pgx.Connect(t.Context(), through(addr)+"&default_query_exec_mode=simple_protocol")
	require.NoError(t, err)
	defer func() { _ = other.Close(t.Context()) }()
	_, err = other.Exec(t.Context(), `SET search_path = ''; SET statement_timeout = '1h'; SET synchronous_commit = off`)
	require.NoError(t, err)
	session := func() (state []string) {
		require.NoError(t, other.QueryRow(t.Context(), `
			SELECT array(SELECT name || '=' || setting FROM pg_settings ORDER BY name)
				|| array(SELECT statement FROM pg_prepared_statements) || array(SELECT pg_listening_channels())
				|| array(SELECT mode FROM pg_locks WHERE locktype = 'advisory')
				|| ARRAY[pg_my_temp_schema()::text, pg_backend_pid()::text]`).Scan(&state))
		return state
	}
	before := session()

	s := open(t, Options{}, through(addr))
	require.Equal(t, before, session())
	_, err = s.Renew(t.Context(), "a", "1", time.Minute)
	require.NoError(t, err)
	epoch, err := s.Acquire(t.Context(), 1, "a")
	require.NoError(t, err)
	require.NoError(t, s.Checkpoint(t.Context(), numbered(1, epoch, 1)))
	require.NoError(t, s.SnapshotBase(t.Context(), 1, epoch))
	require.EqualValues(t, 1, requireNumbered(t, s, 1, epoch))
	require.Error(t, s.CheckFence(t.Context(), 1, epoch+1))
	requireSettings(t, s)
	require.Equal(t, before, session())
	require.Equal(t, []uint64{0}, s.Stats().Retries)
}

// The server ends a wait for a lock after the URL's timeout, long before the attempt's deadline.
func TestLockTimeoutBehindPooler(t *testing.T) {
	through, addr := startPooler(t, nil), newDatabase(t)
	s := open(t, Options{timeout: time.Hour, retryFor: time.Hour}, through(addr)+"&lock_timeout=50")
	epoch, err := s.Acquire(t.Context(), 1, "node-a")
	require.NoError(t, err)
	conn, err := pgx.Connect(t.Context(), addr)
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	_, err = conn.Exec(t.Context(), `BEGIN; LOCK footfall_shards`)
	require.NoError(t, err)
	for _, call := range []func() error{
		func() error { return s.Checkpoint(t.Context(), numbered(1, epoch, 1)) },
		func() error { return s.CheckFence(t.Context(), 1, epoch) },
	} {
		timeouts := &s.databases[0].errors[reasonTimeout]
		before, result := timeouts.Load(), make(chan error, 1)
		go func() { result <- call() }()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		require.NoError(t, local.Await(ctx, func(context.Context) error {
			if timeouts.Load() == before {
				return errors.New("no timeout yet")
			}
			return nil
		}))
		cancel()
		_, err = conn.Exec(t.Context(), `ROLLBACK`)
		require.NoError(t, err)
		require.NoError(t, <-result)
		_, err = conn.Exec(t.Context(), `BEGIN; LOCK footfall_shards`)
		require.NoError(t, err)
	}
}

// Mistakes in the URL are explained although PgBouncer gives all errors one code.
func TestErrorsOfPooler(t *testing.T) {
	addr := startPooler(t, nil)(server.URL(""))
	wrong, err := url.Parse(addr)
	require.NoError(t, err)
	wrong.User = url.UserPassword(wrong.User.Username(), "wrong")
	for addr, says := range map[string]string{
		wrong.String():         "refuses the user or the password",
		addr + "&work_mem=8MB": "refuses an option of store.url",
	} {
		_, err := Open(t.Context(), []string{addr}, Options{})
		require.ErrorContains(t, err, says)
	}
}
