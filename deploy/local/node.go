package local

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"footfall/client"
)

// NodeOptions configure a node of Footfall.
type NodeOptions struct {
	// Name is the node's name in the cluster.
	Name string
	// Dir holds the node's configuration file, NAME.yaml, and its log, NAME.log.
	Dir string
	// Command returns the command that runs a node with a configuration file. Tests use
	// [ThisBinary].
	Command func(configFile string) Command
	// Settings are the node's configuration by key, such as "checkpoint.interval". They override
	// node.name and the addresses that the package chooses.
	Settings map[string]string
	// Started, if not nil, is called with the ID of each new process, before that process connects
	// to anything.
	Started func(pid int)
	// Dial are the options of the node's client; by default it connects without TLS.
	Dial []grpc.DialOption
}

// Node is a node of Footfall: a child process with a configuration file, at addresses that stay the
// same over restarts.
//
// The embedded client calls the node, also after a restart. Methods may be called by several
// goroutines; Settings may change only while none of them starts the node.
type Node struct {
	*client.Client
	Name string
	// HTTP, GRPC and Gossip are the addresses that the node listens on.
	HTTP, GRPC, Gossip string
	// Settings are the configuration by key. Start writes them into the configuration file.
	Settings map[string]string

	dir     string
	command func(configFile string) Command
	started func(pid int)
	ports   *Ports

	mu sync.Mutex // guards the fields below
	// process is the last one that was started; running says that it was neither killed nor stopped
	// since.
	process *Process
	running bool
	frozen  bool
}

// NewNode chooses the addresses of a node and writes its configuration file. It does not start the
// node.
func NewNode(o NodeOptions) (*Node, error) {
	ports, err := ReservePorts(3)
	if err != nil {
		return nil, err
	}
	n := &Node{Name: o.Name, dir: o.Dir, command: o.Command, started: o.Started, ports: ports, Settings: map[string]string{
		"node.name":      o.Name,
		"http.listen":    Address(ports.Next()),
		"grpc.listen":    Address(ports.Next()),
		"cluster.listen": Address(ports.Next()),
	}}
	maps.Copy(n.Settings, o.Settings)
	n.HTTP, n.GRPC, n.Gossip = n.Settings["http.listen"], n.Settings["grpc.listen"], n.Settings["cluster.listen"]
	if n.Client, err = Dial(n.GRPC, o.Dial...); err == nil {
		err = n.WriteConfig()
	}
	if err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// JoinNodes configures each node to join all others.
func JoinNodes(nodes ...*Node) error {
	for _, n := range nodes {
		var others []string
		for _, other := range nodes {
			if other != n {
				others = append(others, other.Gossip)
			}
		}
		n.Settings["cluster.join"] = strings.Join(others, ",")
		if err := n.WriteConfig(); err != nil {
			return err
		}
	}
	return nil
}

// CloseNodes closes all nodes.
func CloseNodes(nodes []*Node) error {
	var errs []error
	for _, n := range nodes {
		errs = append(errs, n.Close())
	}
	return errors.Join(errs...)
}

// ConfigFile is the path of the node's configuration file.
func (n *Node) ConfigFile() string { return filepath.Join(n.dir, n.Name+".yaml") }

// Log is the path of the file that the node logs to. All its runs append to it.
func (n *Node) Log() string { return filepath.Join(n.dir, n.Name+".log") }

// WriteConfig writes the settings into the configuration file.
func (n *Node) WriteConfig() error {
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(n.Settings)) {
		fmt.Fprintf(&b, "%s: %q\n", key, n.Settings[key])
	}
	return os.WriteFile(n.ConfigFile(), []byte(b.String()), 0o600)
}

// nodeStartTimeout bounds how long a node takes until it accepts calls, on a busy machine.
const nodeStartTimeout = 2 * time.Minute

// Start starts the node and returns once it accepts calls, which may be before it is ready: see
// [Node.AwaitReady]. A node that ends before that, such as one that does not reach its broker, is
// an error, and may be started again.
func (n *Node) Start(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.running {
		return fmt.Errorf("%s runs already", n.Name)
	}
	if err := n.WriteConfig(); err != nil {
		return err
	}
	// The client may not have noticed yet that the previous process has ended.
	n.Conn.WaitForStateChange(ctx, connectivity.Ready)
	c := n.command(n.ConfigFile())
	c.Title, c.Log = n.Name, n.Log()
	p, err := StartProcess(c)
	if err != nil {
		return err
	}
	if n.started != nil {
		n.started(p.Pid())
	}
	ctx, cancel := context.WithTimeoutCause(ctx, nodeStartTimeout, fmt.Errorf("%s accepts no calls after %v", n.Name, nodeStartTimeout))
	defer cancel()
	ctx, stop := p.Watch(ctx)
	defer stop(nil)
	if err := awaitConnection(ctx, n.Conn); err != nil {
		return errors.Join(err, p.Kill())
	}
	n.process, n.running = p, true
	return nil
}

// AwaitReady returns once the node reports that it is ready, or with an error if the node ends
// before that.
func (n *Node) AwaitReady(ctx context.Context) error {
	ctx, stop := n.Process().Watch(ctx)
	defer stop(nil)
	if err := n.Client.AwaitReady(ctx); err != nil {
		return fmt.Errorf("%s does not get ready: %w", n.Name, errors.Join(n.Crashed(), err))
	}
	return nil
}

// Running reports whether the node was started, and neither killed nor stopped since. It is true
// for a node that crashed.
func (n *Node) Running() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.running
}

// Frozen reports whether the node runs and Freeze has paused it.
func (n *Node) Frozen() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.running && n.frozen
}

// Process is the node's last process.
func (n *Node) Process() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

// Crashed returns an error, with the end of the node's log, if the node has ended though nothing
// stopped it.
func (n *Node) Crashed() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running {
		return nil
	}
	return n.process.Ended()
}

// Kill ends the node with SIGKILL. It does nothing to a node that does not run.
func (n *Node) Kill() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running {
		return nil
	}
	n.running, n.frozen = false, false
	return n.process.Kill()
}

// Stop makes the node hand over its shards and exit, and waits for that. It kills a node that still
// runs when ctx ends, which is an error. [Process.ExitCode] says whether the node could hand over.
// It does nothing to a node that does not run.
func (n *Node) Stop(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running {
		return nil
	}
	n.running, n.frozen = false, false
	return n.process.Stop(ctx, syscall.SIGTERM)
}

// Wait returns once the node has ended by itself, as a drained one does.
func (n *Node) Wait(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running {
		return nil
	}
	select {
	case <-n.process.Done():
		n.running = false
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s still runs: %w", n.Name, context.Cause(ctx))
	}
}

// Freeze pauses the node with SIGSTOP, and returns once it has stopped.
func (n *Node) Freeze(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running {
		return fmt.Errorf("%s does not run", n.Name)
	}
	n.frozen = true
	return n.process.Freeze(ctx)
}

// Thaw resumes a frozen node.
func (n *Node) Thaw() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.frozen = false
	return n.process.Thaw()
}

// Close kills the node if it runs, and gives up its connection and its ports.
func (n *Node) Close() error {
	err := n.Kill()
	if n.Client != nil {
		err = errors.Join(err, n.Conn.Close())
	}
	n.ports.Release()
	return err
}

// nodeEnv names the configuration file of a test binary that is to be a node.
const nodeEnv = "FOOTFALL_TEST_NODE"

// ThisBinary returns the command that runs this test binary as a node: its TestMain must call
// [NodeMain].
func ThisBinary(configFile string) Command {
	self, err := os.Executable()
	if err != nil {
		self = os.Args[0]
	}
	return Command{Path: self, Env: append(os.Environ(), nodeEnv+"="+configFile)}
}

// NodeMain runs serve and exits if [ThisBinary] has started this process; otherwise it does
// nothing. TestMain calls it first. serve runs a node with a configuration file until ctx ends,
// which SIGTERM triggers.
func NodeMain(serve func(ctx context.Context, configFile string) error) {
	file := os.Getenv(nodeEnv)
	if file == "" {
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := serve(ctx, file)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "the node failed:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// TestNode makes a node for a test, which ends it. By default the node is this binary, in a
// temporary folder. If the test fails, it shows the end of the node's log.
func TestNode(tb TB, o NodeOptions) *Node {
	tb.Helper()
	if o.Dir == "" {
		o.Dir = tb.TempDir()
	}
	if o.Command == nil {
		o.Command = ThisBinary
	}
	n, err := NewNode(o)
	if err != nil {
		tb.Fatalf("%v", err)
	}
	tb.Cleanup(func() {
		tb.Helper()
		if tb.Failed() {
			tb.Logf("the log of %s ends with:\n%s", n.Name, Tail(n.Log()))
		}
		if err := n.Close(); err != nil {
			tb.Errorf("%v", err)
		}
	})
	return n
}
