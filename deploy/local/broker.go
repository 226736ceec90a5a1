package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// BrokerOptions configure a RabbitMQ broker. The zero value is a broker with the user footfall in a
// temporary folder.
type BrokerOptions struct {
	// Prefix is a conda environment with RabbitMQ, such as [CurrentRabbitMQ]. By default the broker
	// is the machine's.
	Prefix string
	// Dir holds everything that the broker writes; StartBroker creates it if it is missing. A
	// broker that is started with the same folder again has the same data. By default it is a
	// temporary folder, which Stop removes.
	Dir string
	// Plugins are enabled in addition to RabbitMQ's defaults. ManagementURL, PrometheusURL and
	// StreamAddr return their addresses.
	Plugins []string
	// Port is the port of AMQP; 0 takes a free one.
	Port int
	// Config holds further settings of rabbitmq.conf, by key.
	Config map[string]string
	// Users are created, or reset to these values, at each start. URL uses the first; by default
	// that is footfall, an administrator.
	Users []User
	// VHosts are further virtual hosts. The users have the same permissions in each as in "/".
	VHosts []string
	// TLS, if not nil, adds a listener with TLS.
	TLS *TLS
}

// User is a user of a broker. The permissions are regular expressions of names, as rabbitmqctl
// set_permissions takes them.
type User struct {
	Name, Password string
	// Tags such as administrator, management.
	Tags []string
	// Configure, Write and Read are the permissions in every virtual host; if all are empty, the
	// user has access to none.
	Configure, Write, Read string
}

// TLS holds the paths of the files for a broker's TLS listener, in PEM.
type TLS struct {
	CA, Cert, Key string
	// VerifyPeer refuses clients without a certificate of the CA.
	VerifyPeer bool
}

const (
	// vhost is the virtual host that every broker has.
	vhost = "/"
	// startTimeout and stopTimeout leave time for a busy machine: usually both take seconds.
	startTimeout = 3 * time.Minute
	stopTimeout  = time.Minute
)

// Broker is a RabbitMQ broker: a child process, and a second one for its port mapper epmd, through
// which rabbitmqctl finds it.
//
//	           Kill, crash              Restart
//	running ───────────────▶ down ──────────────────▶ running
//	   │                      │
//	   └────────── Stop ──────┴──▶ stopped: no process, no reserved port, and no temporary folder is left
//
// Only one goroutine at a time may kill, restart or stop it; the other methods (URL, Control, Eval,
// …) may run concurrently.
type Broker struct {
	options BrokerOptions
	found   rabbitmq
	files   brokerFiles
	ports   *Ports
	port    brokerPorts
	// temporary says that Stop removes the folder. lock keeps other brokers from using it until
	// then.
	temporary bool
	lock      *os.File

	// seed is the broker whose cluster this one has joined, or nil.
	seed   *Broker
	epmd   *Process
	server *Process
}

// brokerPorts holds a broker's ports; 0 stands for a listener that it does not have.
type brokerPorts struct {
	amqp, tls, dist, epmd, management, prometheus, stream int
}

// StartBroker starts a broker and waits until it answers.
func StartBroker(ctx context.Context, o BrokerOptions) (*Broker, error) {
	return startBroker(ctx, o, nil)
}

func startBroker(ctx context.Context, o BrokerOptions, seed *Broker) (*Broker, error) {
	found, err := findRabbitMQ(o.Prefix)
	if err != nil {
		return nil, err
	}
	if len(o.Users) == 0 {
		o.Users = []User{{Name: "footfall", Password: "footfall", Tags: []string{"administrator"}, Configure: ".*", Write: ".*", Read: ".*"}}
	}
	b := &Broker{options: o, found: found, seed: seed}
	if err := b.prepare(); err != nil {
		return nil, errors.Join(err, b.cleanUp())
	}
	if err := b.start(ctx); err != nil {
		return nil, errors.Join(err, b.discard())
	}
	return b, nil
}

// prepare reserves the ports and writes the files.
func (b *Broker) prepare() error {
	o := &b.options
	if o.Dir == "" {
		dir, err := os.MkdirTemp("", "footfall-rabbitmq-")
		if err != nil {
			return err
		}
		o.Dir, b.temporary = dir, true
	}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return err
	}
	const maxPorts = 7
	if b.ports, err = ReservePorts(maxPorts); err != nil {
		return err
	}
	b.port = brokerPorts{amqp: o.Port, dist: b.ports.Next(), epmd: b.ports.Next()}
	if b.seed != nil {
		b.port.epmd = b.seed.port.epmd
	}
	if o.Port == 0 {
		b.port.amqp = b.ports.Next()
	}
	if o.TLS != nil {
		b.port.tls = b.ports.Next()
	}
	if slices.Contains(o.Plugins, "rabbitmq_management") {
		b.port.management = b.ports.Next()
	}
	if slices.Contains(o.Plugins, "rabbitmq_prometheus") {
		b.port.prometheus = b.ports.Next()
	}
	if slices.Contains(o.Plugins, "rabbitmq_stream") {
		b.port.stream = b.ports.Next()
	}
	b.files = brokerFiles{dir: dir}
	if b.lock, err = LockFolder(dir); err != nil {
		return err
	}
	return b.files.write(*o, b.port, b.joinSettings())
}

// start starts the broker, and its port mapper if that does not run: it survives crashes of the
// broker.
func (b *Broker) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if b.seed == nil && (b.epmd == nil || b.epmd.Ended() != nil) {
		if err := b.startEpmd(ctx); err != nil {
			return err
		}
	}
	before := b.files.logged()
	server, err := StartProcess(Command{
		Title: "RabbitMQ",
		Path:  b.found.script("rabbitmq-server"),
		Env:   b.env(),
		Dir:   b.files.dir,
		Log:   b.files.log(),
	})
	if err != nil {
		return err
	}
	b.server = server
	ctx, stop := server.Watch(ctx)
	defer stop(nil)
	if err := Await(ctx, b.answers); err != nil {
		if server.Ended() == nil {
			return fmt.Errorf("RabbitMQ does not answer: %w; its log %s ends with:\n%s", err, b.files.log(), Tail(b.files.log()))
		}
		if faults := b.files.firstErrors(before); faults != "" {
			return fmt.Errorf("RabbitMQ has not started; its log %s says:\n%s", b.files.log(), faults)
		}
		return server.Ended()
	}
	return nil
}

func (b *Broker) startEpmd(ctx context.Context) error {
	epmd, err := StartProcess(Command{
		Title: "epmd",
		Path:  b.found.epmd,
		Env:   b.env(),
		Dir:   b.files.dir,
		Log:   b.files.log(),
	})
	if err != nil {
		return err
	}
	b.epmd = epmd
	ctx, stop := epmd.Watch(ctx)
	defer stop(nil)
	return Await(ctx, func(ctx context.Context) error { return dial(ctx, b.port.epmd) })
}

// answers returns an error unless every listener answers. RabbitMQ opens its AMQP port last.
func (b *Broker) answers(ctx context.Context) error {
	if err := speaksAMQP(ctx, b.port.amqp); err != nil {
		return err
	}
	for _, port := range []int{b.port.tls, b.port.stream} {
		if port != 0 {
			if err := dial(ctx, port); err != nil {
				return err
			}
		}
	}
	for _, u := range []string{b.ManagementURL(), b.PrometheusURL()} {
		if u != "" {
			if err := servesHTTP(ctx, u); err != nil {
				return err
			}
		}
	}
	return nil
}

// URL is the AMQP URL of the first user.
func (b *Broker) URL() string { return b.URLOf(b.options.Users[0].Name) }

// URLOf is the AMQP URL of a user of the options. It panics if there is no user of that name.
func (b *Broker) URLOf(user string) string { return b.URLIn(vhost, user) }

// URLIn is the AMQP URL of a user of the options, for a virtual host.
func (b *Broker) URLIn(host, user string) string { return b.amqpURL("amqp", user, b.port.amqp, host) }

// TLSURL is URL for the TLS listener; "" without one.
func (b *Broker) TLSURL() string {
	if b.port.tls == 0 {
		return ""
	}
	return b.amqpURL("amqps", b.options.Users[0].Name, b.port.tls, vhost)
}

// Address is host and port of the AMQP listener without TLS.
func (b *Broker) Address() string { return Address(b.port.amqp) }

// ManagementURL is the address of the management pages; "" without the plugin rabbitmq_management.
func (b *Broker) ManagementURL() string { return httpURL(b.port.management, "/") }

// PrometheusURL is the address of the broker's metrics; "" without the plugin rabbitmq_prometheus.
func (b *Broker) PrometheusURL() string { return httpURL(b.port.prometheus, "/metrics") }

// StreamAddr is host and port of the stream protocol; "" without the plugin rabbitmq_stream.
func (b *Broker) StreamAddr() string {
	if b.port.stream == 0 {
		return ""
	}
	return Address(b.port.stream)
}

// Dir is the folder with everything that the broker writes.
func (b *Broker) Dir() string { return b.files.dir }

// Log is the path of the broker's log.
func (b *Broker) Log() string { return b.files.log() }

// Version is the version of RabbitMQ.
func (b *Broker) Version() string { return b.found.version }

// Process is the broker's process of the last start.
func (b *Broker) Process() *Process { return b.server }

// Kill ends the broker with SIGKILL and waits for its end. Queues that were declared in the last
// half second are damaged by that: see Settle.
func (b *Broker) Kill() error { return b.server.Kill() }

// Restart starts the broker again with the same data and ports, and waits until it answers. It
// gracefully shuts down a running broker first.
func (b *Broker) Restart(ctx context.Context) error {
	if err := b.Halt(ctx); err != nil {
		return err
	}
	return b.start(ctx)
}

// Stop shuts the broker down gracefully and removes its temporary folder. Further calls do nothing.
func (b *Broker) Stop(ctx context.Context) error {
	return errors.Join(b.Halt(ctx), b.cleanUp())
}

// discard ends a broker whose data is not needed any more, without the seconds that a graceful
// shutdown takes.
func (b *Broker) discard() error {
	var err error
	if b.server != nil {
		err = b.server.Kill()
	}
	return errors.Join(err, b.cleanUp())
}

// Halt shuts the broker down gracefully. Restart starts it again.
func (b *Broker) Halt(ctx context.Context) error {
	if b.server == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	return b.server.Stop(ctx, syscall.SIGTERM)
}

// cleanUp ends the port mapper and releases ports and folder.
func (b *Broker) cleanUp() error {
	var err error
	if b.epmd != nil {
		err = b.epmd.Kill() // it has no data
	}
	if b.ports != nil {
		b.ports.Release()
	}
	if b.lock != nil {
		_ = b.lock.Close() // which unlocks it
	}
	if b.temporary {
		err = errors.Join(err, os.RemoveAll(b.options.Dir))
	}
	return err
}

func (b *Broker) amqpURL(scheme, name string, port int, host string) string {
	i := slices.IndexFunc(b.options.Users, func(u User) bool { return u.Name == name })
	u := url.URL{Scheme: scheme, User: url.UserPassword(name, b.options.Users[i].Password), Host: Address(port)}
	if host != vhost { // without a path clients use "/"; with the path "/" some use an empty name
		u.Path = "/" + host
	}
	return u.String()
}

func httpURL(port int, path string) string {
	if port == 0 {
		return ""
	}
	return (&url.URL{Scheme: "http", Host: Address(port), Path: path}).String()
}

// speaksAMQP sends the header of AMQP 0-9-1 to a port and expects a method frame.
func speaksAMQP(ctx context.Context, port int) error {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", Address(port))
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := io.WriteString(conn, "AMQP\x00\x00\x09\x01"); err != nil {
		return err
	}
	var first [1]byte
	if _, err := io.ReadFull(conn, first[:]); err != nil {
		return err
	}
	if first[0] != 1 {
		return fmt.Errorf("port %d answers the header of AMQP with byte %#x, not with a method frame", port, first[0])
	}
	return nil
}

func dial(ctx context.Context, port int) error {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", Address(port))
	if err != nil {
		return err
	}
	return conn.Close()
}

// servesHTTP returns an error unless an HTTP server answers; any status is fine.
func servesHTTP(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// TestBroker starts a broker for a test, which ends it and removes its data. The test fails if
// RabbitMQ is not installed.
func TestBroker(tb TB, o BrokerOptions) *Broker {
	tb.Helper()
	return testBroker(tb, o, nil)
}

func testBroker(tb TB, o BrokerOptions, seed *Broker) *Broker {
	tb.Helper()
	if o.Dir == "" {
		o.Dir = filepath.Join(tb.TempDir(), "rabbitmq")
	}
	b, err := startBroker(tb.Context(), o, seed)
	if err != nil {
		tb.Fatalf("%v", err)
	}
	tb.Cleanup(func() {
		tb.Helper()
		if tb.Failed() {
			tb.Logf("the broker's log ends with:\n%s", Tail(b.Log()))
		}
		if err := b.discard(); err != nil {
			tb.Errorf("%v", err)
		}
	})
	return b
}
