package local

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// postgresUser is the server's only user.
const postgresUser = "footfall"

// PostgresOptions configure a PostgreSQL server. The zero value is a durable server in a temporary
// folder.
type PostgresOptions struct {
	// Prefix is a conda environment with PostgreSQL, such as [CurrentPostgres]. By default the
	// server is the machine's newest.
	Prefix string
	// Dir holds the server's data, which the next server with the same folder finds again. By
	// default it is a temporary folder, which Stop removes. If this process is root, the user
	// postgres must have access to it.
	Dir string
	// Unsynced skips fsync: a commit survives kill -9 of the server, but not a power failure.
	Unsynced bool
	// Settings are parameters of PostgreSQL by name. They override the package's own.
	Settings map[string]string
}

// Postgres is a PostgreSQL server that runs as a child process.
type Postgres struct {
	dir       string
	temporary bool
	bin       string
	account   *syscall.Credential
	settings  map[string]string
	ports     *Ports
	port      int
	password  string
	process   *Process
}

// StartPostgres starts a server and returns once it accepts connections. It initializes the
// server's data if the folder has none.
//
// PostgreSQL refuses to run as root. If this process is root, the server runs as the user postgres,
// or else as nobody.
func StartPostgres(ctx context.Context, o PostgresOptions) (_ *Postgres, err error) {
	bin, err := postgresBin(o.Prefix)
	if err != nil {
		return nil, err
	}
	p := &Postgres{dir: o.Dir, bin: bin, password: rand.Text()}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.Stop(ctx))
		}
	}()
	if os.Geteuid() == 0 {
		if p.account, err = account("postgres", "nobody"); err != nil {
			return nil, err
		}
	}
	if p.dir == "" {
		p.temporary = true
		if p.dir, err = os.MkdirTemp("", "footfall-postgres-"); err != nil {
			return nil, err
		}
	} else if p.dir, err = filepath.Abs(p.dir); err != nil {
		return nil, err
	}
	if p.ports, err = ReservePorts(1); err != nil {
		return nil, err
	}
	p.port = p.ports.Next()
	if err := p.init(ctx, o); err != nil {
		return nil, err
	}
	p.configure(o)
	return p, p.Restart(ctx)
}

// postgresBin returns the folder with the programs of a conda environment, or without one of the
// newest installed server.
func postgresBin(prefix string) (string, error) {
	if prefix != "" {
		return filepath.Join(prefix, "bin"), nil
	}
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if err != nil {
		return "", err
	}
	version := func(path string) int {
		n, _ := strconv.Atoi(filepath.Base(filepath.Dir(filepath.Dir(path)))) // 0 for other names
		return n
	}
	if len(found) > 0 {
		return filepath.Dir(slices.MaxFunc(found, func(a, b string) int { return version(a) - version(b) })), nil
	}
	path, err := exec.LookPath("initdb")
	if err != nil {
		return "", errors.New("PostgreSQL is missing: run make postgres-install")
	}
	// The other programs are beside the file that the link leads to.
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return "", err
	}
	return filepath.Dir(path), nil
}

// account returns the first of these users that exists.
func account(names ...string) (*syscall.Credential, error) {
	for _, name := range names {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, err1 := strconv.ParseUint(u.Uid, 10, 32)
		gid, err2 := strconv.ParseUint(u.Gid, 10, 32)
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, nil
	}
	return nil, fmt.Errorf("PostgreSQL refuses to run as root, and none of the users %s exists: add one", strings.Join(names, ", "))
}

func (p *Postgres) data() string { return filepath.Join(p.dir, "data") }

func (p *Postgres) passwordFile() string { return filepath.Join(p.dir, "password") }

// init initializes the data, or reads the password of the last run.
func (p *Postgres) init(ctx context.Context, o PostgresOptions) error {
	made := filepath.Join(p.dir, "made")
	if _, err := os.Stat(made); err == nil {
		password, err := os.ReadFile(p.passwordFile())
		p.password = strings.TrimSpace(string(password))
		return err
	}
	// An interrupted run may have left incomplete data.
	if err := os.RemoveAll(p.data()); err != nil {
		return err
	}
	if err := os.MkdirAll(p.data(), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(p.passwordFile(), []byte(p.password+"\n"), 0o600); err != nil {
		return err
	}
	if err := errors.Join(p.own(p.dir), p.own(p.data()), p.own(p.passwordFile())); err != nil {
		return err
	}
	args := []string{
		"--pgdata", p.data(), "--username", postgresUser, "--pwfile", p.passwordFile(),
		"--auth", "scram-sha-256", "--encoding", "UTF8", "--locale", "C",
	}
	if o.Unsynced {
		args = append(args, "--no-sync")
	}
	if err := p.run(ctx, "initdb", args...); err != nil {
		return err
	}
	return os.WriteFile(made, nil, 0o600)
}

// own gives a file to the user that the server runs as.
func (p *Postgres) own(path string) error {
	if p.account == nil {
		return nil
	}
	return os.Chown(path, int(p.account.Uid), int(p.account.Gid))
}

// makeFolder creates a folder below the server's, for a program that runs as the same user.
func (p *Postgres) makeFolder(pattern string) (string, error) {
	dir, err := os.MkdirTemp(p.dir, pattern)
	if err != nil {
		return "", err
	}
	return dir, p.own(dir)
}

// run runs a program of PostgreSQL to its end.
func (p *Postgres) run(ctx context.Context, name string, args ...string) error {
	process, err := p.start(name, args, syscall.SIGKILL)
	if err != nil {
		return err
	}
	select {
	case <-process.Done():
	case <-ctx.Done():
		return errors.Join(context.Cause(ctx), process.Kill())
	}
	if process.err != nil {
		return process.Ended()
	}
	return nil
}

// configure sets the server's parameters.
func (p *Postgres) configure(o PostgresOptions) {
	p.settings = map[string]string{
		"listen_addresses":        "127.0.0.1",
		"port":                    strconv.Itoa(p.port),
		"unix_socket_directories": p.dir,
		"max_connections":         "200",
		// Files in the data folder: a killed server leaves nothing in /dev/shm.
		"dynamic_shared_memory_type": "mmap",
		// Fewer checkpoints write fewer full pages to the write-ahead log.
		"max_wal_size":       "4GB",
		"checkpoint_timeout": "15min",
	}
	if len(p.dir) > 80 { // the path of a Unix socket has 107 bytes at most
		p.settings["unix_socket_directories"] = ""
	}
	if o.Unsynced {
		p.settings["fsync"] = "off"
		p.settings["full_page_writes"] = "off"
	}
	maps.Copy(p.settings, o.Settings)
}

// start starts a program of PostgreSQL.
func (p *Postgres) start(name string, args []string, orphan syscall.Signal) (*Process, error) {
	return StartProcess(Command{
		Title:        "PostgreSQL's " + name,
		Path:         filepath.Join(p.bin, name),
		Args:         args,
		Env:          []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C", "TZ=UTC", "HOME=" + p.dir},
		Dir:          p.dir,
		Log:          p.Log(),
		OrphanSignal: orphan,
		User:         p.account,
	})
}

// errOrphans is the error of a start while processes of the killed server still run.
var errOrphans = errors.New("processes of the killed server still run")

// Restart starts the server again after Kill or Halt, and returns once it accepts connections.
func (p *Postgres) Restart(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, time.Minute, errors.New("PostgreSQL did not start within a minute"))
	defer cancel()
	var failed error
	err := Await(ctx, func(ctx context.Context) error {
		if failed = p.restart(ctx); errors.Is(failed, errOrphans) {
			return failed
		}
		return nil
	})
	return errors.Join(err, failed)
}

func (p *Postgres) restart(ctx context.Context) error {
	size := logSize(p.Log())
	args := []string{"-D", p.data()}
	for _, name := range slices.Sorted(maps.Keys(p.settings)) {
		args = append(args, "-c", name+"="+p.settings[name])
	}
	process, err := p.start("postgres", args, syscall.SIGQUIT)
	if err != nil {
		return err
	}
	p.process = process
	ctx, cancel := process.Watch(ctx)
	defer cancel(nil)
	err = Await(ctx, func(ctx context.Context) error { return connect(ctx, p.URL("")) })
	if err != nil && process.Ended() != nil && strings.Contains(logFrom(p.Log(), size), "pre-existing shared memory block") {
		return errOrphans
	}
	return err
}

// connect returns an error unless a database accepts a connection.
func connect(ctx context.Context, url string) error {
	conn, err := pgconn.Connect(ctx, url)
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}

func logSize(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

func logFrom(path string, at int64) string {
	b, err := os.ReadFile(path)
	if err != nil || int64(len(b)) < at {
		return ""
	}
	return string(b[at:])
}

// Log is the path of the server's log.
func (p *Postgres) Log() string { return filepath.Join(p.dir, "postgres.log") }

// Process is the server's main process of the last start.
func (p *Postgres) Process() *Process { return p.process }

// Bin is the folder with the server's programs, such as pg_dump and psql.
func (p *Postgres) Bin() string { return p.bin }

// Address is the server's host and port.
func (p *Postgres) Address() string { return Address(p.port) }

// URL is the address of a database, with the password; "" stands for the database that every server
// has.
func (p *Postgres) URL(database string) string { return p.urlAt(p.port, database) }

func (p *Postgres) urlAt(port int, database string) string {
	if database == "" {
		database = "postgres"
	}
	u := url.URL{
		Scheme:   "postgres",
		User:     url.UserPassword(postgresUser, p.password),
		Host:     Address(port),
		Path:     "/" + database,
		RawQuery: "sslmode=disable",
	}
	return u.String()
}

// CreateDatabase makes an empty database and returns its address.
func (p *Postgres) CreateDatabase(ctx context.Context, name string) (string, error) {
	conn, err := pgx.Connect(ctx, p.URL(""))
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close(ctx) }()
	_, err = conn.Exec(ctx, "CREATE DATABASE "+pgx.Identifier{name}.Sanitize())
	return p.URL(name), err
}

// Kill ends the server's main process with SIGKILL. The other processes notice that within moments
// and end by themselves. After Restart the server has everything that was committed.
func (p *Postgres) Kill() error { return p.process.Kill() }

// Halt closes all connections and shuts the server down gracefully. Restart starts it again.
func (p *Postgres) Halt(ctx context.Context) error { return p.process.Stop(ctx, syscall.SIGINT) }

// Stop stops the server, running or not, and removes its temporary folder.
func (p *Postgres) Stop(ctx context.Context) error {
	var err error
	if p.process != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
		defer cancel()
		err = p.Halt(ctx)
		removeInterlock(p.data())
	}
	if p.ports != nil {
		p.ports.Release()
	}
	if p.temporary {
		err = errors.Join(err, os.RemoveAll(p.dir))
	}
	return err
}

// TestPostgres starts a server for a test, which stops it. The test fails if PostgreSQL is not
// installed.
func TestPostgres(t TB, o PostgresOptions) *Postgres {
	t.Helper()
	p, err := StartPostgres(t.Context(), o)
	if err != nil {
		t.Fatalf("PostgreSQL: %v", err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("PostgreSQL's log ends with:\n%s", Tail(p.Log()))
		}
		if err := p.Stop(context.WithoutCancel(t.Context())); err != nil {
			t.Errorf("PostgreSQL: %v", err)
		}
	})
	return p
}
