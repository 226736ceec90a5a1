package postgresstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"footfall/messages"
	"footfall/messages/redact"
)

// leaseConns is the number of connections to each database that only leases use, so that a renewal
// never waits for a checkpoint.
const leaseConns = 2

// database is one database of the list, with its connections.
type database struct {
	store *Store
	index int
	// name is the address without user and password: "host:5432/name" or "a:5432,b:5432/name".
	name        string
	pool, lease *pgxpool.Pool
	// settings are the server's settings for the store's statements, by name.
	settings map[string]string
	// pooled is set once a connection has led to a pooler.
	pooled atomic.Bool
	// primary is the host and port that accepted the last connection; nil before the first.
	primary atomic.Pointer[string]

	// failed is the reason why the last call failed; nil after a successful one.
	failed            atomic.Pointer[messages.UnavailableError]
	retries, failures atomic.Uint64
	regressions       atomic.Uint64
	errors            [reasons]atomic.Uint64
	// seconds and leaseSeconds observe the duration of attempts, by pool.
	seconds, leaseSeconds prometheus.Observer
}

func openDatabase(s *Store, index int, addr string) (*database, error) {
	cfg, err := pgxpool.ParseConfig(addr)
	if err != nil {
		// The error of the driver may quote the password.
		return nil, fmt.Errorf("database %d: its URL must read postgres://user:password@host:port/database?sslmode=verify-full&...: %s", index, describeParseError(addr, err))
	}
	cc := cfg.ConnConfig
	var hosts []string
	for _, h := range hostsOf(&cc.Config) {
		hosts = append(hosts, address(h))
	}
	db := &database{
		store:    s,
		index:    index,
		name:     strings.Join(slices.Compact(hosts), ",") + "/" + cc.Database,
		settings: takeSettings(cc.RuntimeParams, s.options.timeout),

		seconds:      s.calls.WithLabelValues(strconv.Itoa(index), poolShards),
		leaseSeconds: s.calls.WithLabelValues(strconv.Itoa(index), poolLeases),
	}
	if !strings.Contains(addr, "pool_max_conns=") {
		cfg.MaxConns = int32(s.options.maxConns)
	}
	cfg.PingTimeout = 2 * time.Second
	if cc.ConnectTimeout == 0 {
		cc.ConnectTimeout = 5 * time.Second
	}
	if cc.ValidateConnect == nil { // the URL has no target_session_attrs
		cc.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	cfg.BeforeConnect, cfg.AfterConnect = db.beforeConnect, db.configure
	// The pool connects with the first call.
	if db.pool, err = pgxpool.NewWithConfig(s.ctx, cfg); err != nil {
		return nil, fmt.Errorf("database %d (%s): %w", index, db.name, err)
	}
	cfg = cfg.Copy()
	cfg.MaxConns, cfg.MinConns, cfg.MinIdleConns = leaseConns, 0, 0
	if db.lease, err = pgxpool.NewWithConfig(s.ctx, cfg); err != nil {
		db.pool.Close()
		return nil, fmt.Errorf("database %d (%s): %w", index, db.name, err)
	}
	return db, nil
}

// describeParseError returns the driver's error about a URL without the password. It quotes nothing
// of a URL that cannot be parsed.
func describeParseError(text string, err error) string {
	if CheckURL(text) != nil {
		return "this one does not; in a password, write % as %25, / as %2F and @ as %40"
	}
	if _, reason, ok := strings.Cut(err.Error(), "`: "); ok {
		err = errors.New(reason) // the text before it quotes the URL
	}
	return redact.Error(err, text).Error()
}

func (db *database) close() {
	db.lease.Close()
	db.pool.Close()
}

// newBackoff returns the backoff between the attempts of a call: from about 10 ms to at most 1 s.
func newBackoff() backoff.BackOff {
	return &backoff.ExponentialBackOff{
		InitialInterval: 7500 * time.Microsecond, MaxInterval: 750 * time.Millisecond, Multiplier: 2, RandomizationFactor: 1.0 / 3,
	}
}

// retry calls do with a connection until it succeeds, fails permanently, or options.retryFor or ctx
// ends. try counts attempts from 0. do must be idempotent: an earlier attempt may have succeeded,
// and if its connection was lost during a commit, that commit may still be running.
func (db *database) retry(ctx context.Context, pool *pgxpool.Pool, do func(ctx context.Context, conn *connection, try int) error) error {
	return db.retryWithin(ctx, pool, db.store.options.timeout, db.store.options.retryFor, do)
}

// retryWithin is retry with another timeout for each attempt and for all of them.
func (db *database) retryWithin(ctx context.Context, pool *pgxpool.Pool, timeout, retryFor time.Duration, do func(ctx context.Context, conn *connection, try int) error) error {
	switch {
	case db.store.ctx.Err() != nil:
		return errClosed
	case ctx.Err() != nil:
		return ctx.Err()
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(db.store.ctx, func() { stop(errClosed) })()
	retrying, done := context.WithTimeout(ctx, retryFor)
	defer done()

	var last error
	delays := newBackoff()
	for try := 0; ; try++ {
		err := db.attempt(retrying, pool, timeout, func(ctx context.Context, conn *connection) error { return do(ctx, conn, try) })
		failed := db.classify(err)
		if !failed.retry {
			return failed.err
		}
		// An error from before the deadline is more informative than the deadline error.
		if last == nil || retrying.Err() == nil {
			last = err
		}
		if db.store.ctx.Err() != nil {
			return errClosed
		}
		if retrying.Err() == nil {
			if lost, ok := errors.AsType[*lostError](err); failed.reset || ok && lost.used && try > 0 {
				// The other connections of the pool are as old and probably lost, too. Reset keeps
				// the connections that are still being opened, which may take longer than an
				// attempt on a busy machine.
				pool.Reset()
			}
			db.retries.Add(1)
			db.store.options.Logger.Debug("retrying a call to the database", "database", db.name, "try", try+1, "error", err)
			timer := time.NewTimer(delays.NextBackOff())
			select {
			case <-timer.C:
				continue
			case <-retrying.Done():
				timer.Stop()
			}
		}
		if db.store.ctx.Err() != nil {
			return errClosed
		}
		if try == 0 && errors.Is(ctx.Err(), context.Canceled) {
			return ctx.Err() // the caller cancelled it
		}
		if errors.Is(last, pgconn.ErrReadOnlyConnection) {
			return db.unavailable("no host accepts writes: promote a standby, or name all servers of the database in one URL, as in postgres://host1,host2/database", errors.Join(last, ctx.Err()))
		}
		return db.unavailable("it does not answer, or fails: check that it runs and is reachable", errors.Join(last, ctx.Err()))
	}
}

// attempt calls do once.
func (db *database) attempt(ctx context.Context, pool *pgxpool.Pool, timeout time.Duration, do func(context.Context, *connection) error) error {
	ctx, done := context.WithTimeout(ctx, timeout)
	defer done()
	seconds := db.seconds
	if pool == db.lease {
		seconds = db.leaseSeconds
	}
	began := time.Now()
	defer func() { seconds.Observe(time.Since(began).Seconds()) }()
	conn, err := pool.Acquire(ctx)
	if errors.Is(err, errPoolerFound) {
		conn, err = pool.Acquire(ctx)
	}
	if err != nil {
		return &lostError{err: err}
	}
	defer conn.Release()
	if err = do(ctx, conn.Conn().PgConn().CustomData()[connectionKey].(*connection)); err != nil && conn.Conn().IsClosed() {
		return &lostError{err: err, used: true}
	}
	return err
}

// lostError reports that no connection could be opened or, if used is true, that it was lost during
// the call.
type lostError struct {
	err  error
	used bool
}

func (e *lostError) Error() string { return e.err.Error() }
func (e *lostError) Unwrap() error { return e.err }

// failure is a classified error.
type failure struct {
	err error
	// retry is true if another attempt may succeed, reset if it needs a new connection.
	retry, reset bool
}

// classify decides whether to retry a call that returned err, and converts permanent errors.
func (db *database) classify(err error) failure {
	if err == nil {
		db.failed.Store(nil)
		return failure{}
	}
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		// The error is not from the server: the connection was lost, or do itself failed.
		_, lost := errors.AsType[*lostError](err)
		if lost {
			db.errors[reasonConnection].Add(1)
		} else {
			db.failed.Store(nil)
		}
		return failure{err: err, retry: lost}
	}
	code := errorCode(pg)
	switch code {
	case "57P01", "57P02", // the server is shutting down, or has crashed
		"25006": // it is a standby
		db.errors[reasonServer].Add(1)
		return failure{err: err, retry: true, reset: true}
	case "40001", "40003", "40P01": // a conflict between transactions, or a commit with unknown outcome
		db.errors[reasonConflict].Add(1)
		return failure{err: err, retry: true}
	case "53300", "57P03": // the server has too many clients, or is starting
		db.errors[reasonServer].Add(1)
		return failure{err: err, retry: true}
	case "55P03", "57014", "25P03", "25P04": // timeouts of a lock, a statement, a transaction
		db.errors[reasonTimeout].Add(1)
		return failure{err: err, retry: true}
	case "XX001", "XX002": // damaged data, or a damaged index
		return failure{err: &messages.CorruptError{What: "database " + db.name, Reason: pg.Message}}
	case "53100": // the disk is full
		return failure{err: db.unavailable("its disk is full: free space on the server; no accepted data is lost", err)}
	}
	if strings.HasPrefix(code, "08") { // connection errors
		db.errors[reasonConnection].Add(1)
		return failure{err: err, retry: true}
	}
	db.errors[reasonRefused].Add(1)
	switch code {
	case "42704":
		return failure{err: db.unavailable("it refuses an option of store.url: remove it", err)}
	case "28P01", "28000":
		return failure{err: db.unavailable("it refuses the user or the password of store.url", err)}
	case "3D000":
		return failure{err: db.unavailable("the database does not exist: create it (CREATE DATABASE), or correct store.url", err)}
	case "42501":
		return failure{err: db.unavailable("the user of store.url lacks a privilege: make it the owner of the schema of the tables", err)}
	}
	return failure{err: db.unavailable("it rejects a statement", err)}
}

// errorCode returns the SQLSTATE of an error. PgBouncer gives all of its errors the code of a
// protocol violation; those that a retry cannot fix get the code that PostgreSQL has for them.
func errorCode(err *pgconn.PgError) string {
	switch {
	case err.Code != "08P01":
	case strings.Contains(err.Message, "authentication failed"):
		return "28P01"
	case strings.HasPrefix(err.Message, "no such database"):
		return "3D000"
	case strings.HasPrefix(err.Message, "unsupported startup parameter"):
		return "42704"
	}
	return err.Code
}

func (db *database) unavailable(reason string, err error) error {
	u := &messages.UnavailableError{What: "store", Reason: "database " + db.name + ": " + reason, Err: err}
	db.failures.Add(1)
	if db.failed.Swap(u) == nil {
		db.store.options.Logger.Warn("the database is unavailable", "database", db.name, "error", u)
	}
	return u
}
