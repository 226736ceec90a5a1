package local

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strconv"
	"syscall"

	"github.com/jackc/pgx/v5"
)

// Replica is an asynchronous streaming replica of a [Postgres] server.
type Replica struct {
	primary, server *Postgres
}

// StartReplica copies the server, and returns once the copy accepts connections. The caller must
// call Stop.
func (p *Postgres) StartReplica(ctx context.Context) (_ *Replica, err error) {
	s := &Postgres{temporary: true, bin: p.bin, account: p.account, password: p.password, settings: maps.Clone(p.settings)}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Stop(ctx))
		}
	}()
	if s.dir, err = p.makeFolder("replica-"); err != nil {
		return nil, err
	}
	if s.ports, err = ReservePorts(1); err != nil {
		return nil, err
	}
	s.port = s.ports.Next()
	s.settings["port"], s.settings["unix_socket_directories"] = strconv.Itoa(s.port), ""
	err = s.run(ctx, "pg_basebackup", "--dbname", p.URL(""), "--pgdata", s.data(), "--write-recovery-conf", "--checkpoint", "fast", "--no-sync")
	if err != nil {
		return nil, err
	}
	return &Replica{primary: p, server: s}, s.Restart(ctx)
}

// Disconnect waits until the replica has all commits of the primary, then stops the replication.
// The replica lacks all later commits.
func (r *Replica) Disconnect(ctx context.Context) error {
	var position string
	if err := r.primary.query(ctx, `SELECT pg_current_wal_flush_lsn()::text`, &position); err != nil {
		return err
	}
	if err := r.server.awaitTrue(ctx, `SELECT pg_last_wal_replay_lsn() >= '`+position+`'`); err != nil {
		return err
	}
	for _, sql := range []string{`ALTER SYSTEM SET primary_conninfo = ''`, `SELECT pg_reload_conf()`} {
		if err := r.server.query(ctx, sql); err != nil {
			return err
		}
	}
	return r.server.awaitTrue(ctx, `SELECT count(*) = 0 FROM pg_stat_wal_receiver`)
}

// Address is the replica's own host and port.
func (r *Replica) Address() string { return r.server.Address() }

// Promote crashes the primary and promotes the replica, which serves at its own address.
func (r *Replica) Promote(ctx context.Context) error {
	if err := r.primary.process.Stop(ctx, syscall.SIGQUIT); err != nil {
		return err
	}
	return r.server.query(ctx, `SELECT pg_promote()`)
}

// FailOver crashes the primary and promotes the replica, which then serves at the primary's
// address. From then on the methods of the primary control the promoted server.
func (r *Replica) FailOver(ctx context.Context) error {
	if err := r.Promote(ctx); err != nil {
		return err
	}
	if err := r.server.Halt(ctx); err != nil {
		return err
	}
	if err := os.RemoveAll(r.primary.data()); err != nil {
		return err
	}
	if err := os.Rename(r.server.data(), r.primary.data()); err != nil {
		return err
	}
	return r.primary.Restart(ctx)
}

// Stop stops the replica unless it has replaced the primary, and removes its folder.
func (r *Replica) Stop(ctx context.Context) error { return r.server.Stop(ctx) }

// query runs a statement on a new connection. With targets, it scans the first row into them.
func (p *Postgres) query(ctx context.Context, sql string, targets ...any) error {
	conn, err := pgx.Connect(ctx, p.URL(""))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()
	if len(targets) > 0 {
		return conn.QueryRow(ctx, sql).Scan(targets...)
	}
	_, err = conn.Exec(ctx, sql)
	return err
}

// awaitTrue repeats a query until it returns true.
func (p *Postgres) awaitTrue(ctx context.Context, sql string) error {
	return Await(ctx, func(ctx context.Context) error {
		var ok bool
		if err := p.query(ctx, sql, &ok); err != nil || ok {
			return err
		}
		return fmt.Errorf("still false: %s", sql)
	})
}
