// Cluster runs several nodes as one cluster until Ctrl-C, with their own RabbitMQ broker and
// PostgreSQL server, and with Prometheus if it is installed: `make cluster`.
//
// It is the place for practising outages. Commands in other terminals kill, stop, start, freeze and
// thaw each part, or put load on the cluster and report the effect on its users. The running
// cluster carries them out, on the processes that it has started.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"footfall/deploy/local"
)

func main() {
	// SIGHUP says that the terminal is closed.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	// A closed pipe, as in `make cluster | tee log` at Ctrl-C, must not end this process before it
	// has stopped the cluster.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	err := commands().ExecuteContext(ctx)
	stop()
	if err != nil {
		fmt.Fprintf(os.Stderr, "footfall: %v\n", err)
		os.Exit(1)
	}
}

func commands() *cobra.Command {
	root := &cobra.Command{
		Use:   "build/cluster",
		Short: "Practise outages",
		Long: `Practise outages on the cluster that 'make cluster' runs in another terminal.

Parts are n1, n2, … (or nodes, for all that run), rabbitmq, postgres and prometheus.`,
		Example: `  build/cluster status
  build/cluster kill n2
  build/cluster freeze postgres
  build/cluster alerts`,
		SilenceErrors: true, SilenceUsage: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	dir := root.PersistentFlags().String("dir", "", "folder of the cluster; needed only if several run")
	call := func(cmd *cobra.Command, method string, parts []string) error {
		c, err := findCluster(cmd.Context(), *dir)
		if err != nil {
			return err
		}
		text, err := c.call(cmd.Context(), method, cmd.Name(), parts)
		if err == nil {
			_, err = io.WriteString(cmd.OutOrStdout(), text)
		}
		return err
	}
	for _, a := range actions {
		root.AddCommand(&cobra.Command{
			Use: a.name + " PART…", Short: strings.ToUpper(a.about[:1]) + a.about[1:],
			RunE: func(cmd *cobra.Command, parts []string) error {
				if len(parts) == 0 {
					return fmt.Errorf("name the parts to %s, such as n2: build/cluster status lists them", a.name)
				}
				return call(cmd, http.MethodPost, parts)
			},
		})
	}
	for _, look := range [][2]string{
		{"status", "List the parts with their states, logs and addresses"},
		{"alerts", "List the alerts that fire, or will if their cause lasts"},
	} {
		root.AddCommand(&cobra.Command{
			Use: look[0], Short: look[1], Args: cobra.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error { return call(cmd, http.MethodGet, nil) },
		})
	}
	var limit time.Duration
	load := &cobra.Command{
		Use: "load", Short: "Send orders and queries until Ctrl-C, report what users notice, and check that nothing is lost", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := findCluster(cmd.Context(), *dir)
			if err != nil {
				return err
			}
			ctx := cmd.Context()
			if limit > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, limit)
				defer cancel()
			}
			return c.load(ctx, cmd.OutOrStdout())
		},
	}
	load.Flags().DurationVar(&limit, "for", 0, "end after this time, such as 30s")
	root.AddCommand(load, runCommand(dir))
	return root
}

func runCommand(dir *string) *cobra.Command {
	var o options
	run := &cobra.Command{
		Use: "run", Short: "Run a cluster until Ctrl-C; 'make cluster' builds everything and calls this", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.dir = *dir
			return run(cmd.Context(), o, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	f := run.Flags()
	f.IntVar(&o.nodes, "nodes", 3, "number of nodes to start")
	f.StringVar(&o.binary, "node", "bin/footfall-node", "program of the node")
	f.StringVar(&o.models, "models", "", "folder with models for the nodes (default: none)")
	f.StringVar(&o.rules, "prometheus", "./deploy/prometheus", "folder with the configuration and rules of Prometheus")
	f.StringVar(&o.roles, "roles", "shards,inference", "roles of the nodes")
	f.BoolVar(&o.secure, "secure", false, "use TLS, tokens and gossip keys, which are created at the start")
	f.StringVar(&o.cli, "footfall", "bin/footfall", "program of the command line, which creates these secrets")
	f.IntVar(&o.port, "port", defaultPort, "HTTP port of the first node; each further node is two ports higher; 0: any free ports")
	return run
}

type options struct {
	nodes, port                            int
	binary, dir, models, roles, rules, cli string
	secure                                 bool
}

const (
	// spareNodes get a configuration file but are not started, so that you can add them later.
	spareNodes = 2
	// minNodes is the minimum number of configuration files: docs/operate/scale.md grows a cluster
	// from one node to five.
	minNodes = 5
	// defaultPort and gossipPort are the first node's, and the defaults of a node.
	defaultPort = 8080
	gossipPort  = 7946
	// stopTimeout is longer than drain.timeout.
	stopTimeout = 45 * time.Second
)

// cluster holds the processes that run has started.
type cluster struct {
	options
	out, log io.Writer

	servers    *local.Cluster
	prometheus *prometheus
	nodes      []*local.Node // the first options.nodes of them are started
	parts      []*part       // nodes, then servers
	lock       *os.File      // of the folder
	temporary  bool
	secrets    *secrets // nil without --secure
}

func run(ctx context.Context, o options, out, log io.Writer) (err error) {
	c := &cluster{options: o, out: out, log: log}
	defer func() { err = c.stop(context.WithoutCancel(ctx), err) }()
	if err := c.start(ctx); err != nil {
		if ctx.Err() != nil { // Ctrl-C during the start
			return nil
		}
		return err
	}
	stop, err := c.control(ctx)
	if err != nil {
		return err
	}
	c.printHelp()
	c.watch(ctx)
	return stop()
}

func (c *cluster) say(format string, args ...any) {
	fmt.Fprintf(c.log, "footfall: "+format+"\n", args...)
}

// started returns the nodes that run started, whether they still run or not.
func (c *cluster) started() []*local.Node { return c.nodes[:min(c.options.nodes, len(c.nodes))] }

// start starts the servers, then the nodes, and returns once every node is ready.
func (c *cluster) start(ctx context.Context) (err error) {
	if err := c.prepareFolders(); err != nil {
		return err
	}
	c.choosePorts(ctx)
	c.say("starting RabbitMQ and PostgreSQL")
	c.servers, err = local.StartCluster(ctx,
		local.BrokerOptions{Dir: filepath.Join(c.dir, "rabbitmq"), Plugins: []string{"rabbitmq_management", "rabbitmq_prometheus"}},
		local.PostgresOptions{Dir: filepath.Join(c.dir, "postgres")},
	)
	if err != nil {
		return err
	}
	if err := c.configureNodes(ctx); err != nil {
		return err
	}
	if path, err := exec.LookPath("prometheus"); err == nil {
		if c.prometheus, err = c.startPrometheus(ctx, path); err != nil {
			return err
		}
	}
	c.listParts()
	c.say("starting the nodes")
	errs := make([]error, len(c.parts))
	var wg sync.WaitGroup
	for i, p := range c.parts {
		if !p.node || i < c.options.nodes {
			wg.Go(func() { _, errs[i] = p.run(ctx) })
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}

// listParts makes the parts. The servers run already.
func (c *cluster) listParts() {
	add := func(p *part) {
		p.report = c.say
		p.set("not started")
		c.parts = append(c.parts, p)
	}
	for _, n := range c.nodes {
		add(&part{
			name: n.Name, node: true, about: fmt.Sprintf("%s%s  gRPC %s", c.scheme(), n.HTTP, n.GRPC), log: n.Log(),
			start: func(ctx context.Context) error {
				if err := errors.Join(n.Kill(), n.Start(ctx)); err != nil { // Kill notes that the last process has ended
					return err
				}
				return n.AwaitReady(ctx)
			},
			stop: n.Stop, process: n.Process,
		})
	}
	// again starts a server, except for the first time.
	again := func(start func(context.Context) error) func(context.Context) error {
		runs := true
		return func(ctx context.Context) error {
			if runs {
				runs = false
				return nil
			}
			return start(ctx)
		}
	}
	add(&part{
		name: "rabbitmq", about: c.servers.Broker.URL() + "  pages " + c.servers.Broker.ManagementURL(), log: c.servers.Broker.Log(),
		start: again(c.servers.Broker.Restart), stop: c.servers.Broker.Halt, process: c.servers.Broker.Process,
		setFull: func(ctx context.Context, full bool) error {
			minFree := "50MB" // RabbitMQ's default
			if full {
				minFree = "1000000GB"
			}
			_, err := c.servers.Broker.Control(ctx, "set_disk_free_limit", minFree)
			return err
		},
	})
	add(&part{
		name: "postgres", about: c.servers.Postgres.URL(""), log: c.servers.Postgres.Log(),
		start: again(c.servers.Postgres.Restart), stop: c.servers.Postgres.Halt, process: c.servers.Postgres.Process,
	})
	if p := c.prometheus; p != nil {
		add(&part{
			name: "prometheus", about: p.url, log: p.command.Log, start: again(p.start), process: func() *local.Process { return p.process },
			stop: func(ctx context.Context) error { return p.process.Stop(ctx, syscall.SIGTERM) },
		})
	}
}

// choosePorts takes any free ports if another program, such as a second cluster, has the usual
// ones.
func (c *cluster) choosePorts(ctx context.Context) {
	for dir := range runningClusters(ctx) {
		c.say("another cluster runs in %s", dir)
	}
	if c.port == 0 {
		return
	}
	for i := range c.configured() {
		for _, port := range []int{c.port + 2*i, c.port + 2*i + 1, gossipPort + i} {
			l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", local.Address(port))
			if err != nil {
				c.say("port %d is in use, so this cluster takes other ports", port)
				c.port = 0
				return
			}
			_ = l.Close() // the node listens next
		}
	}
}

// prepareFolders creates the folder and makes all paths absolute.
func (c *cluster) prepareFolders() (err error) {
	if c.dir == "" {
		c.mentionLeftovers()
		c.temporary = true
		if c.dir, err = os.MkdirTemp("", temporaryFolder); err != nil {
			return err
		}
		// If this process is root, PostgreSQL runs as another user, who needs access.
		if err := os.Chmod(c.dir, 0o711); err != nil { //nolint:gosec // the files in it have their own permissions
			return err
		}
	}
	if c.models == "" {
		c.models = filepath.Join(c.dir, "models")
	}
	for _, path := range []*string{&c.dir, &c.models, &c.binary, &c.rules, &c.cli} {
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(c.dir, 0o711); err != nil { //nolint:gosec // as above
		return err
	}
	c.lock, err = local.LockFolder(c.dir)
	return err
}

// temporaryFolder is the pattern of the folders that clusters create by themselves.
const temporaryFolder = "footfall-cluster-"

// mentionLeftovers names the folders of clusters that have failed or were killed.
func (c *cluster) mentionLeftovers() {
	found, _ := filepath.Glob(filepath.Join(os.TempDir(), temporaryFolder+"*", "lock")) // the pattern is valid
	for _, path := range found {
		dir := filepath.Dir(path)
		if lock, err := local.LockFolder(dir); err == nil {
			_ = lock.Close() // it was only to see whether a cluster uses it
			c.say("%s is left of an earlier cluster: delete it, or continue with make cluster CLUSTER_DIR=%[1]s", dir)
		}
	}
}

// configured returns the number of nodes that get a configuration file.
func (c *cluster) configured() int { return max(c.options.nodes+spareNodes, minNodes) }

// configureNodes writes the configuration files of all nodes, also of nodes that you may add later.
func (c *cluster) configureNodes(ctx context.Context) (err error) {
	count := c.configured()
	if c.secure {
		if c.secrets, err = createSecrets(ctx, c.cli, filepath.Join(c.dir, "secrets"), count); err != nil {
			return err
		}
	}
	for i := range count {
		o := local.NodeOptions{
			Name: "n" + strconv.Itoa(i+1), Dir: c.dir,
			Command: func(configFile string) local.Command {
				return local.Command{Path: c.binary, Args: []string{"--config", configFile}, Env: os.Environ()}
			},
			Settings: c.servers.Settings(map[string]string{
				"node.roles": c.roles, "clock": "driven",
				"drain.delay":   "2s", // load balancers on this machine notice soon
				"models.url":    "file:" + c.models,
				"warehouse.url": "file:" + filepath.Join(c.dir, "warehouse"),
			}),
		}
		if c.port != 0 {
			o.Settings["http.listen"], o.Settings["grpc.listen"] = local.Address(c.port+2*i), local.Address(c.port+2*i+1)
			o.Settings["cluster.listen"] = local.Address(gossipPort + i)
		}
		if c.secrets != nil {
			maps.Copy(o.Settings, c.secrets.settings(o.Name))
			if o.Dial, err = c.secrets.dialOptions(); err != nil {
				return err
			}
		}
		n, err := local.NewNode(o)
		if err != nil {
			return err
		}
		c.nodes = append(c.nodes, n)
	}
	return local.JoinNodes(c.nodes...)
}

func (c *cluster) scheme() string {
	if c.secrets != nil {
		return "https://"
	}
	return "http://"
}

// printHelp prints all addresses, and commands to try.
func (c *cluster) printHelp() {
	fmt.Fprintf(c.out, "The cluster runs until Ctrl-C, in %s\n\n", c.dir)
	for _, p := range c.parts {
		if p.alive() {
			fmt.Fprintf(c.out, "%-11s %s\n", p.name, p.about)
		}
	}
	fmt.Fprint(c.out, "\nIn other terminals:\n")
	if c.secrets != nil {
		fmt.Fprintf(c.out, "export FOOTFALL_CA=%s FOOTFALL_TOKEN=@%s\n", c.secrets.ca(), c.secrets.token())
	}
	if c.port != defaultPort {
		fmt.Fprintf(c.out, "export FOOTFALL_NODE=%s\n", c.nodes[0].GRPC)
	}
	last, next := c.nodes[c.options.nodes-1].Name, c.nodes[c.options.nodes].Name
	fmt.Fprintf(c.out, `
See it:       bin/footfall cluster; build/cluster status; build/cluster alerts
Feed it:      bin/footfall replay synthetic
Use it:       build/cluster load            until Ctrl-C; reports what users notice, and whether anything is lost
Break it:     build/cluster kill %[1]s         or stop, start, restart, freeze, thaw; also rabbitmq, postgres, nodes
Add a node:   build/cluster start %[2]s
Remove one:   bin/footfall cluster drain %[1]s

docs/operate/game-day.md has ten outages to practise.
`, last, next)
}

// watch returns at Ctrl-C. Until then Prometheus scrapes further nodes once they run.
func (c *cluster) watch(ctx context.Context) {
	var wg sync.WaitGroup
	if c.prometheus != nil {
		for _, n := range c.nodes[c.options.nodes:] {
			wg.Go(func() { c.prometheus.scrapeOnceUp(ctx, n) })
		}
	}
	<-ctx.Done()
	wg.Wait()
}

// stop stops the nodes one after the other, so that each hands over its shards, and then the
// servers. It keeps the folder if a part has failed.
func (c *cluster) stop(ctx context.Context, failed error) error {
	if c.lock == nil { // nothing was started
		return failed
	}
	c.say("stopping the cluster")
	errs := []error{failed}
	for _, p := range c.parts {
		p.leave()
		if p.alive() {
			_ = p.running.Load().Thaw() // a frozen process would not see the signal
		}
		if p.crashed.Load() {
			c.say("%s has ended by itself; its log is %s", p.name, p.log)
		}
	}
	for _, n := range c.nodes {
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		errs = append(errs, n.Stop(ctx), n.Close())
		cancel()
	}
	if c.prometheus != nil {
		errs = append(errs, c.prometheus.process.Kill())
	}
	if c.servers != nil {
		errs = append(errs, c.servers.Stop(ctx))
	}
	err := errors.Join(errs...)
	keep := err != nil || slices.ContainsFunc(c.parts, func(p *part) bool { return p.crashed.Load() })
	switch {
	case c.temporary && keep:
		c.say("all logs and data are kept in %s: delete it, or continue with make cluster CLUSTER_DIR=%[1]s", c.dir)
	case c.temporary:
		err = os.RemoveAll(c.dir)
	}
	_ = c.lock.Close() // which unlocks the folder
	return err
}
