package postgresstore

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"footfall/deploy/local"
	"footfall/store"
	"footfall/store/storetest"
)

// server is shared by all tests that do not stop it.
var server *local.Postgres

func TestMain(m *testing.M) {
	if os.Getenv(crashURLKey) != "" {
		checkpointUntilKilled()
		return
	}
	var err error
	if server, err = local.StartPostgres(context.Background(), local.PostgresOptions{Unsynced: os.Getenv("FOOTFALL_BENCH_SYNC") == ""}); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	if err := server.Stop(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	if code == 0 {
		if err := goleak.Find(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

var databases atomic.Int64

// newDatabase returns the URL of an empty schema, which is faster to create than a database.
func newDatabase(tb testing.TB) string {
	tb.Helper()
	name := fmt.Sprintf("test%d", databases.Add(1))
	statement(tb, server.URL(""), "CREATE SCHEMA "+name)
	return server.URL("") + "&search_path=" + name
}

func open(tb testing.TB, o Options, urls ...string) *Store {
	tb.Helper()
	s, err := Open(tb.Context(), urls, o)
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, s.Close()) })
	return s
}

// statement runs a statement on a connection of its own.
func statement(tb testing.TB, url, sql string, args ...any) {
	tb.Helper()
	conn, err := pgx.Connect(tb.Context(), url)
	require.NoError(tb, err)
	defer func() { _ = conn.Close(tb.Context()) }()
	_, err = conn.Exec(tb.Context(), sql, args...)
	require.NoError(tb, err)
}

// snapshot copies the tables of shards, and returns a function that puts the copies back.
func snapshot(t *testing.T, urls ...string) (restore func()) {
	t.Helper()
	var save, load string
	for _, table := range []string{"shards", "writes", "checkpoints", "customers", "transitions", "deliveries", "values", "due", "dead_letters"} {
		save += fmt.Sprintf("DROP TABLE IF EXISTS saved_%[1]s; CREATE TABLE saved_%[1]s AS TABLE footfall_%[1]s;", table)
		load += fmt.Sprintf("DELETE FROM footfall_%[1]s; INSERT INTO footfall_%[1]s TABLE saved_%[1]s;", table)
	}
	for _, url := range urls {
		statement(t, url, save)
	}
	return func() {
		for _, url := range urls {
			statement(t, url, load)
		}
	}
}

// conformance runs the tests of all stores. through returns the URL that the store gets for a database.
func conformance(t *testing.T, databases int, through func(addr string) string) {
	storetest.Run(t, func(t *testing.T) storetest.Harness {
		var urls, reached []string
		for i := range databases {
			urls = append(urls, newDatabase(t))
			reached = append(reached, through(urls[i]))
		}
		o := Options{deadLetters: 20}
		s := open(t, o, reached...)
		return storetest.Harness{
			Store:       s,
			DeadLetters: 20,
			Reopen: func(t *testing.T) store.CheckpointStore {
				require.NoError(t, s.Close())
				s = open(t, o, reached...)
				return s
			},
			Another:  func(t *testing.T) store.CheckpointStore { return open(t, o, reached...) },
			Snapshot: func(t *testing.T) func() { return snapshot(t, urls...) },
			Corrupt: func(t *testing.T, shard int, id string) {
				statement(t, urls[shard%databases], `
					UPDATE footfall_customers SET value = set_byte(value, octet_length(value) - 1, get_byte(value, octet_length(value) - 1) # 1)
					WHERE shard = $1 AND id = $2`, shard, []byte(id))
			},
		}
	})
}

func TestConformance(t *testing.T) { conformance(t, 1, direct) }

func TestConformanceOfSeveralDatabases(t *testing.T) {
	local.SkipUnlessHeavy(t)
	conformance(t, 3, direct)
}
