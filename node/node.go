package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/oklog/run"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"footfall/actors"
	"footfall/actors/audiences/registry"
	"footfall/cluster"
	"footfall/inference"
	"footfall/inference/service"
	"footfall/internal/api"
	"footfall/internal/api/access"
	"footfall/internal/campaigns"
	"footfall/internal/delivery"
	"footfall/internal/learning/assortment"
	"footfall/internal/learning/forecast"
	"footfall/internal/learning/monitor"
	"footfall/internal/learning/ranking"
	"footfall/internal/products"
	"footfall/internal/rabbitmq/broker"
	"footfall/internal/trackers/usage"
	"footfall/internal/uploads"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/copies"
	"footfall/internal/warehouse/reports"
	"footfall/messages"
	"footfall/messages/health"
	"footfall/node/config"
	"footfall/node/memory"
	"footfall/node/tracing"
	"footfall/store"
	"footfall/store/storage"
)

// Options configure a node.
type Options struct {
	Config  *config.Config
	Version string
	// Runner runs models; without one the node runs none, whatever its roles.
	Runner inference.Runner
	// SQL runs the queries of reports; without it the node makes none.
	SQL reports.Engine
	// TrimMalloc returns the free memory of the C allocator to the system. A program sets it if the
	// node has the process to itself; only then is memory.limit enforced by measuring.
	TrimMalloc func()
	Logger     *slog.Logger
	// Registry receives the metrics of the node, which /metrics serves.
	Registry *prometheus.Registry
	// Now is the clock (time.Now).
	Now func() time.Time
}

// Node is one process of a cluster.
//
//	New ──► starting ──shards recovered, models loaded──► active ──ctx done, or a part failed──► draining ──► Run returns
//
// Invariants:
//  1. The state never goes back.
//  2. Run or Close releases the resources that New opened, once.
type Node struct {
	cfg    *config.Config
	logger *slog.Logger
	now    func() time.Time
	state  atomic.Int32

	split  memory.Split
	memory *memory.Governor

	// assortment has the statistics of products.
	assortment *assortment.Service
	// ranking measures the ranker.
	ranking *ranking.Service

	broker    *broker.Broker // nil if the log is a directory
	storage   *storage.Storage
	scoring   *service.Service // nil if customers are not scored
	host      *actors.Host
	delivery  *delivery.Service
	products  *products.Service
	forecasts *forecast.Service
	audiences *registry.Registry
	warehouse *warehouse.Writer // nil without one
	scratch   *scratch          // nil without reports and uploads
	uploads   *uploads.Service
	monitor   *monitor.Service
	trackers  *usage.Service
	tracing   *tracing.Tracing // nil without traces
	members   *cluster.Members // nil for a single node
	access    *access.Access
	api       *api.API
	metrics   *metrics
	health    health.Monitor

	campaigns *campaigns.Service
	// documents is the store for all who read or change documents.
	documents store.CheckpointStore
	// files is the warehouse. It and the copies in it are nil without one.
	files            *warehouse.Warehouse
	copies           *copies.Store
	deadLetterCopies *copies.DeadLetters

	httpListener, grpcListener, debugListener net.Listener

	// started is closed when the node becomes active. activeSince is that time in Unix
	// milliseconds, or 0 before.
	started     chan struct{}
	activeSince atomic.Int64
	// loaded is set once the node has had all of its shards.
	loaded atomic.Bool
	// trimPermit lets one shard at a time trim its log.
	trimPermit chan struct{}
}

// The states of a node.
const (
	starting int32 = iota
	active
	draining
)

var stateNames = [...]string{"joining", "active", "draining"}

// New opens the node's listeners, log, store and other parts. The caller must call Run or Close.
func New(o Options) (_ *Node, err error) {
	n := &Node{cfg: o.Config, logger: o.Logger, now: o.Now, started: make(chan struct{}), trimPermit: make(chan struct{}, 1)}
	if n.now == nil {
		n.now = time.Now
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.Close())
		}
	}()

	if n.split, err = memory.ThisMachine().Split(n.cfg.MemoryLimit, n.cfg.MemoryParts()); err != nil {
		return nil, fmt.Errorf("memory.limit: %w", err)
	}

	// Open the ports first, so that starting a node twice fails immediately with a clear error.
	for _, l := range []struct {
		key, addr string
		into      *net.Listener
	}{
		{"http.listen", n.cfg.HTTPListen, &n.httpListener},
		{"grpc.listen", n.cfg.GRPCListen, &n.grpcListener},
		{"debug.listen", n.cfg.DebugListen, &n.debugListener},
	} {
		if l.addr == "" {
			continue
		}
		if *l.into, err = listen(l.key, l.addr); err != nil {
			return nil, err
		}
	}

	// One Prometheus may watch several clusters, whose shards and nodes have the same names.
	reg := prometheus.WrapRegistererWith(prometheus.Labels{"cluster": n.cfg.ClusterName}, o.Registry)
	if n.access, err = openAccess(n.cfg, n.now, n.logger, reg, &n.health); err != nil {
		return nil, err
	}
	if n.tracing, err = tracing.Open(context.Background(), tracing.Options{
		Endpoint: n.cfg.TraceEndpoint, Sample: n.cfg.TraceSample, Node: n.cfg.Name, Version: o.Version,
		Logger: n.logger, Registry: reg, Now: n.now, Health: &n.health,
	}); err != nil {
		return nil, err
	}
	apiMetrics := api.NewMetrics(reg, o.Version)
	shardMetrics := actors.NewMetrics(reg)
	n.metrics = newMetrics(reg, apiMetrics)
	n.metrics.setState(starting)

	if err := n.openStorage(reg); err != nil {
		return nil, err
	}
	if err := n.openCopies(); err != nil {
		return nil, err
	}
	if err := n.openScoring(o.Runner, reg); err != nil {
		return nil, err
	}
	var scorer actors.Scorer
	if n.scoring != nil { // otherwise the interface must be nil
		scorer = n.scoring
	}
	n.host, err = actors.NewHost(actors.Config{
		Node:               n.cfg.Name,
		Shards:             n.cfg.Shards,
		Location:           n.cfg.Location,
		Currency:           n.cfg.Currency,
		Clock:              n.cfg.Clock,
		CheckpointInterval: n.cfg.CheckpointInterval,
		Databases:          len(n.cfg.StoreDatabases),
		KeepOutcomes:       n.cfg.Warehouse() != "",
		Now:                n.now,
		Logger:             n.logger,
		Metrics:            shardMetrics,
		Health:             &n.health,
		Meaning:            n.meaning,
		Features:           n.scoring.Features, // only called with a scorer
		ReadErr:            n.readErr,
		Tracer:             n.tracing.Tracer(),
	}, n.storage.Log, n.storage.Store, scorer)
	if err != nil {
		return nil, err
	}
	n.memory = memory.NewGovernor(memory.Options{
		Split: n.split, Customers: n.host, MaxCustomerBytes: n.cfg.CustomerMemory, TrimMalloc: o.TrimMalloc, Logger: n.logger, Registry: reg,
	})
	n.host.WhileOwned(n.runRetention)
	n.openDeadLetters()
	if err := n.openDelivery(reg); err != nil {
		return nil, err
	}
	n.products = products.New(n.documents, n.host.SetCatalogue, n.logger)
	n.forecasts = forecast.New(forecast.Config{Host: n.host, Store: n.documents, Settings: n.cfg.Forecasts, Logger: n.logger, Now: n.now, Health: &n.health})
	n.openAudiences(reg)
	n.openCampaigns(reg)
	n.openWarehouse(reg)
	n.configureResync()
	n.openAssortment()
	n.openRanking()
	tables, err := n.openReports(o.SQL, reg)
	if err != nil {
		return nil, err
	}
	trainings := n.openRetraining(reg)
	if err := n.join(o.Version, reg, apiMetrics); err != nil {
		return nil, err
	}
	n.trackers = usage.New(n.cfg.Name, n.storage.Store, n.logger, n.now, reg)
	if err := n.openUploads(); err != nil {
		return nil, err
	}
	if err := n.openAPI(o, tables, trainings); err != nil {
		return nil, err
	}
	reg.MustRegister(readinessCollector{n}, healthCollector{n})
	return n, nil
}

// spanFlushTimeout bounds how long a stopping node sends its remaining spans.
const spanFlushTimeout = 2 * time.Second

// HTTPAddr returns the address of the HTTP listener, with the actual port.
func (n *Node) HTTPAddr() string { return n.httpListener.Addr().String() }

// GRPCAddr returns the address of the gRPC listener.
func (n *Node) GRPCAddr() string { return n.grpcListener.Addr().String() }

// ClusterAddr returns the address of the gossip; it is empty for a single node.
func (n *Node) ClusterAddr() string {
	if n.members == nil {
		return ""
	}
	return n.members.Address()
}

func listen(key, addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	switch {
	case err == nil:
		return l, nil
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("%s: %s is in use: stop the process that listens there (another node?), or choose another port: %w", key, addr, err)
	case errors.Is(err, syscall.EACCES):
		return nil, fmt.Errorf("%s: this user may not listen on %s: choose one above 1023: %w", key, addr, err)
	default:
		return nil, fmt.Errorf("%s: %w", key, err)
	}
}

// Close releases the resources that New opened. Run calls it.
func (n *Node) Close() error {
	var errs []error
	for _, l := range []net.Listener{n.httpListener, n.grpcListener, n.debugListener} {
		if l != nil {
			// A server that has run has closed its listener.
			if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
				errs = append(errs, err)
			}
		}
	}
	if n.host != nil {
		ctx, cancel := context.WithTimeout(context.Background(), n.cfg.DrainTimeout)
		defer cancel()
		errs = append(errs, n.host.Stop(ctx))
	}
	if n.scoring != nil {
		n.scoring.CloseRemote()
	}
	if n.members != nil {
		errs = append(errs, n.members.Close())
	}
	if n.scoring != nil {
		errs = append(errs, n.scoring.Close())
	}
	if n.broker != nil {
		errs = append(errs, n.broker.Close())
	}
	if n.files != nil {
		errs = append(errs, n.files.Close())
	}
	if n.scratch != nil {
		errs = append(errs, n.scratch.Close())
	}
	if n.storage != nil {
		errs = append(errs, n.storage.Close())
	}
	ctx, cancel := context.WithTimeout(context.Background(), spanFlushTimeout)
	defer cancel()
	if err := n.tracing.Close(ctx); err != nil {
		n.logger.Warn("the last spans were not sent", "error", err)
	}
	return errors.Join(errs...)
}

// Run serves until ctx is done, then drains the node. It returns nil after a graceful shutdown.
//
// All parts start at once, so that calls are answered while shards recover. They stop in this
// order:
//
//  1. the node reports that it is not ready, cancels uploads, and asks connected clients to
//     reconnect elsewhere
//  2. in a cluster, it hands over the shards, and keeps serving until load balancers have noticed
//  3. HTTP and gRPC: calls in progress end, new ones are refused
//  4. work in the background, such as the bridge for unsharded events
//  5. the shards: their owner's work ends, then each writes a checkpoint and is released
//  6. in a cluster, lease and gossip
//  7. models, broker, store and log (Close)
func (n *Node) Run(ctx context.Context) error {
	var (
		g    run.Group
		last = &shutdownDeadlines{} // set when the stop begins
	)
	defer func() { last.cancel() }()

	stop := make(chan struct{})
	g.Add(func() error {
		select {
		case <-ctx.Done():
			n.logger.Info("stopping", "within", n.cfg.DrainTimeout)
		case <-stop:
		}
		return nil
	}, func(error) {
		last = newShutdownDeadlines(n.cfg.DrainTimeout, n.members != nil)
		n.setState(draining)
		close(stop)
	})

	uploading, stopUploads := context.WithCancel(context.Background())
	g.Add(func() error { return n.uploads.Run(uploading) }, func(error) { stopUploads() })
	g.Add(func() error { return serverError("local gRPC", n.api.LocalGRPC.Serve(n.uploads.Listener())) }, func(error) { n.api.LocalGRPC.Stop() })

	if n.members != nil {
		g.Add(n.members.Run, func(failure error) {
			noticed := time.After(n.cfg.DrainDelay)
			n.moveClients()
			n.drain(last.shards)
			if failure == nil && n.activeSince.Load() > 0 {
				n.awaitDrainDelay(noticed)
			}
		})
	}
	g.Add(func() error { return serverError("HTTP", n.serveHTTP()) }, func(error) { n.stopHTTP(last.calls) })
	g.Add(func() error { return serverError("gRPC", n.api.GRPC.Serve(n.access.Listen("grpc", n.grpcListener))) }, func(error) { n.stopGRPC(last.calls) })
	if n.debugListener != nil {
		debug := &http.Server{Handler: debugHandler(), ReadHeaderTimeout: 10 * time.Second}
		g.Add(func() error { return serverError("debug", debug.Serve(n.debugListener)) }, func(error) { _ = debug.Close() })
	}

	background, stopBackground := context.WithCancel(context.Background())
	g.Add(func() error { return n.memory.Run(background, n.started) }, func(error) { stopBackground() })
	g.Add(func() error { return n.access.Run(background) }, func(error) { stopBackground() })
	g.Add(func() error { return n.delivery.Run(background) }, func(error) { stopBackground() })
	g.Add(func() error { return n.products.Run(background) }, func(error) { stopBackground() })
	g.Add(func() error { return n.assortment.Run(background) }, func(error) { stopBackground() })
	g.Add(func() error { return n.campaigns.Run(background) }, func(error) { stopBackground() })
	g.Add(func() error { return n.audiences.Run(background) }, func(error) { stopBackground() })
	g.Add(func() error { return n.trackers.Run(background) }, func(error) { stopBackground() })
	g.Add(func() error { return n.forecasts.Run(background) }, func(error) { stopBackground() })
	if n.copies != nil {
		g.Add(func() error { return n.copies.Run(background) }, func(error) { stopBackground() })
	}
	if n.broker != nil {
		g.Add(func() error { return n.broker.RunBridge(background) }, func(error) { stopBackground() })
		g.Add(func() error { return n.broker.WatchReplicas(background) }, func(error) { stopBackground() })
	}

	recovery, stopRecovery := context.WithCancel(context.Background())
	shardsStarted := make(chan struct{})
	g.Add(func() error { return n.start(recovery, shardsStarted) }, func(error) {
		stopRecovery()
		<-shardsStarted // a shard that starts after Stop would stay
		if err := n.host.Stop(last.all); err != nil {
			n.logger.Error("shards did not shut down gracefully", "error", err)
		}
		if n.scoring != nil {
			n.scoring.CloseRemote()
		}
		if n.members != nil {
			n.members.Leave()
		}
	})

	n.logger.Info("listening", "name", n.cfg.Name, "http", n.HTTPAddr(), "grpc", n.GRPCAddr())
	if n.members != nil {
		n.logger.Info("listening for gossip", "address", n.members.Address(), "join", n.cfg.ClusterJoin)
	}
	if n.debugListener != nil {
		n.logger.Info("listening for debuggers", "address", n.debugListener.Addr().String())
	}
	n.logger.Info("memory is split", "memory", n.split)
	n.warnExposed()
	for _, name := range n.cfg.Unknown {
		n.logger.Warn("an environment variable names no key and is ignored", "name", name)
	}
	err := g.Run()
	if closed := n.Close(); closed != nil {
		err = errors.Join(err, closed)
	}
	n.logger.Info("stopped")
	return err
}

// start recovers the shards and loads the models, then waits until ctx ends. It closes
// shardsStarted once it will start no more shards.
func (n *Node) start(ctx context.Context, shardsStarted chan<- struct{}) error {
	began := n.now()
	listed, models := make(chan struct{}), make(chan error, 1)
	go func() {
		n.listModels(ctx)
		close(listed)
		models <- n.loadModels(ctx)
	}()
	n.readCatalogue(ctx)
	n.readAudiences(ctx) // first, or the shards would re-evaluate all customers
	<-listed
	err := n.startShards(ctx)
	close(shardsStarted)
	loaded := <-models
	if ctx.Err() != nil {
		return nil
	}
	if loaded != nil {
		return loaded
	}
	if err != nil {
		if n.countShards(messages.ShardActive) == 0 && !isTransient(err) {
			return fmt.Errorf("no shard could be started: %w", err)
		}
		n.logger.Error("some shards could not be started", "error", err)
	}
	n.activeSince.Store(n.now().UnixMilli())
	n.setState(active)
	close(n.started)
	n.logger.Info("started", "shards", n.countShards(messages.ShardActive), "seconds", n.now().Sub(began).Seconds())
	<-ctx.Done()
	return nil
}

// isTransient reports whether shards that failed with err will start by themselves once the log
// accepts messages again.
func isTransient(err error) bool {
	_, blocked := errors.AsType[*messages.BlockedError](err)
	_, unavailable := errors.AsType[*messages.UnavailableError](err)
	return blocked || unavailable
}

func (n *Node) countShards(s messages.ShardState) int {
	count := 0
	for _, st := range n.host.Status() {
		if st.State == s {
			count++
		}
	}
	return count
}

func (n *Node) setState(s int32) {
	for {
		old := n.state.Load()
		if s <= old {
			return
		}
		if n.state.CompareAndSwap(old, s) {
			break
		}
	}
	n.metrics.setState(s)
}

// serverError adds the name of a server to its error. It returns nil after a graceful shutdown.
func serverError(name string, err error) error {
	if err == nil || errors.Is(err, http.ErrServerClosed) || errors.Is(err, grpc.ErrServerStopped) {
		return nil
	}
	return fmt.Errorf("%s server: %w", name, err)
}

func debugHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}
