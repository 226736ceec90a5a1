package local

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// PgBouncer is a connection pooler in front of a [Postgres] server.
type PgBouncer struct {
	server *Postgres
	port   int
}

// URL is the address of a database through the pooler; see [Postgres.URL].
func (b *PgBouncer) URL(database string) string { return b.server.urlAt(b.port, database) }

// TestPgBouncer starts PgBouncer for all databases of a server, and ends it with the test. It runs
// in transaction mode, and otherwise with its defaults and the given settings of pgbouncer.ini.
func TestPgBouncer(tb TB, server *Postgres, settings map[string]string) *PgBouncer {
	tb.Helper()
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		// Debian's folder is on root's PATH only.
		if program, err = exec.LookPath("/usr/sbin/pgbouncer"); err != nil {
			SkipMissing(tb, "PgBouncer is missing: run tools/scripts/servers.sh pgbouncer")
		}
	}
	ports, err := ReservePorts(1)
	if err != nil {
		tb.Fatalf("%v", err)
	}
	tb.Cleanup(ports.Release)
	b := &PgBouncer{server: server, port: ports.Next()}
	config, err := b.writeFiles(settings)
	if err != nil {
		tb.Fatalf("PgBouncer: %v", err)
	}
	log := filepath.Join(filepath.Dir(config), "pgbouncer.log")
	// Like PostgreSQL, it refuses to run as root.
	process, err := StartProcess(Command{Title: "PgBouncer", Path: program, Args: []string{config}, Log: log, User: server.account})
	if err != nil {
		tb.Fatalf("%v", err)
	}
	tb.Cleanup(func() {
		if tb.Failed() {
			tb.Logf("PgBouncer's log ends with:\n%s", Tail(log))
		}
		if err := process.Kill(); err != nil {
			tb.Errorf("%v", err)
		}
	})
	ctx, cancel := context.WithTimeout(tb.Context(), time.Minute)
	defer cancel()
	ctx, stop := process.Watch(ctx)
	defer stop(nil)
	if err := Await(ctx, func(ctx context.Context) error { return connect(ctx, b.URL("")) }); err != nil {
		tb.Fatalf("PgBouncer does not answer: %v", err)
	}
	return b
}

// writeFiles writes the configuration into a new folder below the server's, and returns the path
// of pgbouncer.ini.
func (b *PgBouncer) writeFiles(settings map[string]string) (string, error) {
	dir, err := b.server.makeFolder("pgbouncer-")
	if err != nil {
		return "", err
	}
	config, users := filepath.Join(dir, "pgbouncer.ini"), filepath.Join(dir, "users.txt")
	all := map[string]string{
		"listen_addr": "127.0.0.1", "listen_port": strconv.Itoa(b.port), "unix_socket_dir": "",
		"auth_type": "scram-sha-256", "auth_file": users, "pool_mode": "transaction",
	}
	maps.Copy(all, settings)
	var ini strings.Builder
	fmt.Fprintf(&ini, "[databases]\n* = host=127.0.0.1 port=%d\n[pgbouncer]\n", b.server.port)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintf(&ini, "%s = %s\n", key, all[key])
	}
	for path, text := range map[string]string{config: ini.String(), users: fmt.Sprintf("%q %q\n", postgresUser, b.server.password)} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			return "", err
		}
		if err := b.server.own(path); err != nil {
			return "", err
		}
	}
	return config, nil
}
