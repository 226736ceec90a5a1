package postgresstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// plannerSettings are switched off to make PostgreSQL read through indexes. All statements read a
// few rows in the order of their keys, from shards that may be large. With the defaults, PostgreSQL
// may read and sort a whole shard as long as it has no statistics of a new table.
//
// jit is off because PostgreSQL would otherwise compile scans of small tables, whose estimated cost
// these settings raise. That takes half a second on each new connection, too long for the renewal
// of a lease.
const plannerSettings = "enable_seqscan,enable_bitmapscan,enable_sort,enable_hashjoin,enable_mergejoin,jit"

// takeSettings returns the store's settings of the server, by name. It takes those that the URL
// overrides out of its startup parameters, which poolers refuse.
func takeSettings(startup map[string]string, timeout time.Duration) map[string]string {
	milliseconds := strconv.FormatInt(timeout.Milliseconds(), 10)
	settings := map[string]string{
		// As a startup parameter, PgBouncer would pass the name on to clients that have none.
		"application_name":  "footfall",
		"statement_timeout": milliseconds,
		"lock_timeout":      milliseconds,
		// The server ends the transactions of a dead node after 2 s, which frees the rows of its
		// shards.
		"idle_in_transaction_session_timeout": "2000",
	}
	for _, name := range append(slices.Collect(maps.Keys(settings)), "search_path") {
		if value, ok := startup[name]; ok {
			settings[name] = value
			delete(startup, name)
		}
	}
	return settings
}

// errPoolerFound rejects the first connection to a pooler, which would prepare statements.
var errPoolerFound = errors.New("the connection leads to a pooler")

// connectionKey is the key of the *connection in the custom data of a pgx connection.
const connectionKey = "connection"

// configure prepares a new connection: see "Poolers" in the package comment.
func (db *database) configure(ctx context.Context, conn *pgx.Conn) error {
	var pid int64
	var planner []string // other servers may not know these settings
	err := conn.QueryRow(ctx, `
		SELECT pg_backend_pid(), array(
			SELECT name FROM unnest('{`+plannerSettings+`}'::text[]) AS u(name) WHERE current_setting(name, true) IS NOT NULL)`,
		pgx.QueryExecModeSimpleProtocol).Scan(&pid, &planner)
	if err != nil {
		return err
	}
	settings := maps.Clone(db.settings)
	for _, name := range planner {
		settings[name] = "off"
	}
	c := &connection{conn: conn}
	conn.PgConn().CustomData()[connectionKey] = c
	if pid == int64(conn.PgConn().PID()) {
		_, err := conn.Exec(ctx, applySettings(settings, false))
		return err
	}
	if !db.pooled.Swap(true) {
		db.store.options.Logger.Info("the database is behind a pooler: each transaction carries its settings", "database", db.name)
	}
	if conn.Config().DefaultQueryExecMode != pooledMode {
		return errPoolerFound
	}
	// Another client of the pool, such as pg_dump, may have left its search path behind.
	c.localSettings = "SET LOCAL search_path TO DEFAULT; " + applySettings(settings, true)
	return nil
}

// pooledMode sends statements without names, so that the server keeps none.
const pooledMode = pgx.QueryExecModeCacheDescribe

// applySettings returns a statement that applies settings and makes commits durable, for the
// session or, if local is true, for the transaction.
func applySettings(settings map[string]string, local bool) string {
	var sql strings.Builder
	fmt.Fprintf(&sql, `SELECT CASE current_setting('synchronous_commit', true) WHEN 'off' THEN set_config('synchronous_commit', 'on', %t) END`, local)
	escape := strings.NewReplacer(`'`, `''`, `\`, `\\`)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&sql, `, set_config('%s', E'%s', %t)`, name, escape.Replace(settings[name]), local)
	}
	return sql.String()
}

// beforeConnect adapts the configuration of a new connection to what earlier ones have found.
func (db *database) beforeConnect(_ context.Context, c *pgx.ConnConfig) error {
	if db.pooled.Load() {
		c.DefaultQueryExecMode = pooledMode
	}
	db.preferPrimary(&c.Config)
	return nil
}

// preferPrimary makes a connection try the host that accepted the last one first. Otherwise each
// connection would wait for a dead host, or return to a previous primary that was started again. If
// another host accepts it, the connections to the previous one are closed.
func (db *database) preferPrimary(c *pgconn.Config) {
	var first, rest []*pgconn.FallbackConfig
	for _, h := range hostsOf(c) {
		if primary := db.primary.Load(); primary != nil && *primary == address(h) {
			first = append(first, h)
		} else {
			rest = append(rest, h)
		}
	}
	hosts := append(first, rest...)
	c.Host, c.Port, c.TLSConfig, c.Fallbacks = hosts[0].Host, hosts[0].Port, hosts[0].TLSConfig, hosts[1:]

	// A connection knows its IP address, but not its host.
	lookup, ips := c.LookupFunc, map[string][]string{}
	c.LookupFunc = func(ctx context.Context, host string) (_ []string, err error) {
		ips[host], err = lookup(ctx, host)
		return ips[host], err
	}
	c.AfterConnect = func(_ context.Context, conn *pgconn.PgConn) error {
		remote, ok := conn.Conn().RemoteAddr().(*net.TCPAddr)
		i := slices.IndexFunc(hosts, func(h *pgconn.FallbackConfig) bool {
			return ok && int(h.Port) == remote.Port && slices.Contains(ips[h.Host], remote.IP.String())
		})
		if i < 0 {
			return nil // a Unix socket
		}
		host := address(hosts[i])
		if previous := db.primary.Swap(&host); previous != nil && *previous != host {
			db.store.options.Logger.Warn("the database has another primary", "database", db.name, "host", host, "previous", *previous)
			db.pool.Reset()
			db.lease.Reset()
		}
		return nil
	}
}

// hostsOf returns the hosts of a URL. A host occurs twice if TLS is optional.
func hostsOf(c *pgconn.Config) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: c.Host, Port: c.Port, TLSConfig: c.TLSConfig}}, c.Fallbacks...)
}

func address(h *pgconn.FallbackConfig) string {
	return net.JoinHostPort(h.Host, strconv.Itoa(int(h.Port)))
}

// connection runs statements under the store's settings. Behind a pooler, each statement outside of
// inTx gets a transaction of its own, which carries them.
type connection struct {
	conn *pgx.Conn
	// localSettings begins each transaction behind a pooler; it is empty for a direct connection.
	localSettings string
}

func (c *connection) isPooled() bool { return c.localSettings != "" }

func (c *connection) txOptions(level pgx.TxIsoLevel) pgx.TxOptions {
	if !c.isPooled() {
		return pgx.TxOptions{IsoLevel: level}
	}
	return pgx.TxOptions{BeginQuery: "BEGIN ISOLATION LEVEL " + string(level) + "; " + c.localSettings}
}

// inTx runs do in a transaction, and commits it unless do fails.
func (c *connection) inTx(ctx context.Context, level pgx.TxIsoLevel, do func(pgx.Tx) error) error {
	return pgx.BeginTxFunc(ctx, c.conn, c.txOptions(level), do)
}

// Exec runs a statement.
func (c *connection) Exec(ctx context.Context, sql string, args ...any) (tag pgconn.CommandTag, err error) {
	if !c.isPooled() {
		return c.conn.Exec(ctx, sql, args...)
	}
	err = c.inTx(ctx, pgx.ReadCommitted, func(tx pgx.Tx) error {
		tag, err = tx.Exec(ctx, sql, args...)
		return err
	})
	return tag, err
}

// QueryRow returns the first row of a query. The caller must scan it.
func (c *connection) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	if !c.isPooled() {
		return c.conn.QueryRow(ctx, sql, args...)
	}
	return rowFunc(func(into ...any) error {
		return c.inTx(ctx, pgx.ReadCommitted, func(tx pgx.Tx) error { return tx.QueryRow(ctx, sql, args...).Scan(into...) })
	})
}

type rowFunc func(into ...any) error

// Scan implements pgx.Row.
func (f rowFunc) Scan(into ...any) error { return f(into...) }

// Query returns the rows of a query, which must not write. The caller must close them.
func (c *connection) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	if !c.isPooled() {
		return c.conn.Query(ctx, sql, args...)
	}
	tx, err := c.conn.BeginTx(ctx, c.txOptions(pgx.ReadCommitted))
	if err != nil {
		return nil, err
	}
	// If the rollback fails, pgx closes the connection. The rows are valid nevertheless.
	end := func() { _ = tx.Rollback(ctx) }
	rows, err := tx.Query(ctx, sql, args...)
	if err != nil {
		end()
		return nil, err
	}
	return txRows{rows, end}, nil
}

// txRows are rows that end their transaction when they are closed.
type txRows struct {
	pgx.Rows
	end func()
}

// Close implements pgx.Rows.
func (r txRows) Close() {
	r.Rows.Close()
	r.end()
}
