package config

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"footfall/behavior/cycle"
	"footfall/internal/delivery"
	"footfall/messages/footfallv1"
	"footfall/node/memory"
)

// Config is the configuration of one node.
type Config struct {
	// Name identifies the node. It must be stable over restarts, because shards are leased to it.
	Name  string
	Roles Roles
	// Zone is the location of the node; informational.
	Zone string

	HTTPListen string
	GRPCListen string
	// HTTPAdvertise and GRPCAdvertise are the addresses for other nodes, host:port; empty means the
	// address of the listener.
	HTTPAdvertise string
	GRPCAdvertise string
	// DebugListen serves pprof; empty turns it off.
	DebugListen string
	// Insecure allows listeners beyond loopback without protection: see Exposed.
	Insecure bool

	// TrustedProxies are the networks of the proxies that name the addresses of their clients.
	TrustedProxies []netip.Prefix

	// TLS are the node's certificate and the CAs that sign the nodes of the cluster. TrustDomain is
	// the domain in their certificates.
	TLS         TLSFiles
	TrustDomain string
	// TokensFile holds the tokens of callers; if it is empty, callers need none.
	TokensFile string

	// ClusterName is the label cluster of all metrics. It distinguishes the clusters that one
	// Prometheus watches.
	ClusterName string
	// ClusterListen is the address of gossip. It is used only if the store is shared: see
	// Clustered.
	ClusterListen string
	// ClusterAdvertise is the address of gossip for other nodes, host:port; empty means
	// ClusterListen.
	ClusterAdvertise string
	// ClusterJoin are the members to join, host:port. A host name may resolve to several.
	ClusterJoin []string
	// ClusterKeysFile holds the keys that encrypt gossip; if it is empty, gossip is not encrypted.
	ClusterKeysFile string

	// LogDir is the directory of a log on Pebble. If it is empty, LogBroker is the AMQP URL of a
	// log on RabbitMQ.
	LogDir    string
	LogBroker string
	// LogTLS are the CA and the client certificate for an amqps broker.
	LogTLS TLSFiles
	// StoreDir is the directory of a store on Pebble. If it is empty, StoreDatabases are the URLs
	// of a store on PostgreSQL.
	StoreDir       string
	StoreDatabases []string
	// LogAge and LogSize (bytes per shard) bound the log; 0 means no limit.
	LogAge  time.Duration
	LogSize int64
	// DiskReserve is the free space in bytes below which writes are refused.
	DiskReserve int64

	// Clock is the clock mode of a new log. Location, Currency and Shards are fixed when the data
	// are created, because the state of customers depends on them.
	Clock    footfallv1.ClockMode
	Location *time.Location
	Currency string
	Shards   int

	// ModelsDir has a directory for each model. If it is empty, ModelsURL is an object store.
	ModelsDir, ModelsURL string
	// ModelsCache holds copies of models of an object store, at most ModelsCacheSize bytes.
	ModelsCache     string
	ModelsCacheSize int64
	// ModelsWatch is how often the node checks for new versions and roll-out decisions; 0 means
	// never.
	ModelsWatch time.Duration
	// ModelsCanary is the share of customers that a new version scores automatically; 0 means none.
	ModelsCanary float64
	// ModelsPromote lets nodes promote a canary by the outcomes of its scores.
	ModelsPromote bool
	// InferenceDevices run models; empty means every GPU, or else one device of the CPU.
	InferenceDevices []string
	// InferenceRows and InferenceDelay bound a batch. InferenceThreads is the number of cores for
	// one operation; 0 means all but one. A device whose run takes longer than InferenceTimeout
	// counts as hanging.
	InferenceRows    int
	InferenceDelay   time.Duration
	InferenceThreads int
	InferenceTimeout time.Duration
	// InferenceServers are servers of the Open Inference Protocol outside of the cluster,
	// host:port. They score rows if no device of this node can.
	InferenceServers []string
	// GPUMemory is the percentage of each GPU's memory that may be used. GPUReserve allocates it at
	// the start. GPUVisible are the numbers of the GPUs that the process may use; empty means all.
	GPUMemory  int
	GPUReserve bool
	GPUVisible string

	// TransitionsAge is how long transitions are kept.
	TransitionsAge time.Duration
	// Destinations are where transitions are sent to.
	Destinations []delivery.Destination

	// WarehouseURL is the location of the history, WarehouseAuto, or empty for none: see Warehouse.
	// WarehouseInterval is how long a small batch of events may wait until they are there,
	// WarehouseAge how long months are kept; 0 means forever.
	WarehouseURL                    string
	WarehouseInterval, WarehouseAge time.Duration
	// WarehouseCache limits the bytes of an object store's files that reports keep on disk.
	WarehouseCache int64

	// ReportsThreads limits the threads of a report's query; 0 means half of the cores. ReportsDir is
	// for temporary files: see ReportsFolder.
	ReportsThreads int
	ReportsDir     string

	// MemoryLimit bounds the resident memory of the node in bytes; 0 follows the container or the
	// machine. CustomerMemory, if not 0, caps the customers' share of it.
	MemoryLimit, CustomerMemory int64
	CheckpointInterval          time.Duration
	// AudiencesFile has definitions of audiences, besides the shipped and the saved ones; empty:
	// none.
	AudiencesFile string
	// Forecasts overrides the purchase cycle and the horizon that follow from the orders.
	Forecasts cycle.Settings

	// MaxMessage bounds one request, and IngestBudget all requests in progress, in bytes; 0
	// means a share of MemoryLimit.
	MaxMessage   int64
	IngestBudget int64
	// MaxUpload bounds the files of an import in the console, in bytes; 0 refuses all files.
	MaxUpload int64
	// RequestsPerSecond and RequestBurst bound the calls of one caller, Connections and
	// ConnectionsPerAddress the connections to a listener, and Streams the concurrent calls on one
	// gRPC connection; 0 means no limit.
	RequestsPerSecond     int
	RequestBurst          int
	Connections           int
	ConnectionsPerAddress int
	Streams               int
	// HeaderTimeout bounds a handshake, and the headers of a request.
	HeaderTimeout time.Duration
	// QueryTimeout bounds a query without a deadline.
	QueryTimeout time.Duration
	// DrainDelay is how long a stopping member of a cluster accepts connections; DrainTimeout
	// bounds a graceful stop.
	DrainDelay, DrainTimeout time.Duration

	LogLevel  string
	LogFormat string

	// TraceEndpoint is the destination of traces, see [ParseTraceEndpoint]; empty turns tracing
	// off. TraceSample is the share of calls that get a trace, among the calls that have none.
	TraceEndpoint string
	TraceSample   float64

	// Unknown are environment variables that look like keys but name none.
	Unknown []string

	// sources says for each key that was set where its value comes from.
	sources map[string]string
}

// TLSFiles are the files of one side of a TLS connection, in PEM. Each may be empty.
type TLSFiles struct {
	// CA holds the CAs for the other side's certificate; empty means the system's CAs.
	CA string
	// Cert and Key are this side's certificate.
	Cert, Key string
}

// Default returns the configuration of a node without any settings.
func Default() *Config {
	name, err := os.Hostname()
	if err != nil || text(&name, parseName).Set(name) != nil {
		name = "node"
	}
	return &Config{
		Name:                  name,
		Roles:                 Roles{RoleShards, RoleInference},
		HTTPListen:            "127.0.0.1:8080",
		GRPCListen:            "127.0.0.1:8081",
		ClusterName:           "footfall",
		ClusterListen:         "127.0.0.1:7946",
		LogDir:                "./data/log",
		StoreDir:              "./data/store",
		LogAge:                35 * 24 * time.Hour,
		DiskReserve:           512 << 20,
		Clock:                 footfallv1.ClockMode_CLOCK_MODE_WALL,
		Location:              time.UTC,
		Currency:              "USD",
		Shards:                64,
		ModelsDir:             "./data/models",
		ModelsCache:           "./data/models-cache",
		ModelsCacheSize:       4 << 30,
		ModelsWatch:           5 * time.Second,
		ModelsCanary:          .1,
		ModelsPromote:         true,
		InferenceRows:         1024,
		InferenceDelay:        2 * time.Millisecond,
		InferenceTimeout:      10 * time.Second,
		GPUMemory:             100,
		TransitionsAge:        7 * 24 * time.Hour,
		WarehouseURL:          WarehouseAuto,
		WarehouseInterval:     time.Hour,
		WarehouseCache:        10 << 30,
		CheckpointInterval:    10 * time.Second,
		TrustDomain:           "footfall",
		RequestsPerSecond:     10_000,
		RequestBurst:          20_000,
		Connections:           20_000,
		ConnectionsPerAddress: 2_000,
		Streams:               1024,
		HeaderTimeout:         10 * time.Second,
		MaxMessage:            16 << 20,
		MaxUpload:             1 << 30,
		QueryTimeout:          10 * time.Second,
		DrainDelay:            5 * time.Second,
		DrainTimeout:          30 * time.Second,
		LogLevel:              "info",
		LogFormat:             "text",
		TraceSample:           .01,
		sources:               map[string]string{},
	}
}

// Validate checks combinations of keys. The error is [FieldErrors].
func (c *Config) Validate() error {
	var errs FieldErrors
	report := func(key, reason string) {
		errs = append(errs, FieldError{Key: key, Source: c.sources[key], Reason: reason})
	}
	if !c.Roles.Has(RoleShards) && !c.Clustered() {
		report("node.roles", "needs shards: without a cluster no other node owns them")
	}
	c.validateAccess(report)
	ls := c.listeners()
	for i, a := range ls {
		for _, b := range ls[:i] {
			if a.addr != "" && a.addr == b.addr && !portZero(a.addr) {
				if c.sources[a.key] == "" && c.sources[b.key] != "" {
					a, b = b, a // report the key that was set, not the default
				}
				report(a.key, "is also the address of "+b.key+": each listener needs its own")
			}
		}
	}
	if c.LogDir != "" && filepath.Clean(c.LogDir) == filepath.Clean(c.StoreDir) {
		report("store.url", "is also the directory of log.url: each needs its own")
	}
	if len(c.StoreDatabases) > 0 && c.LogBroker == "" {
		report("store.url", "is shared by several nodes, but log.url is local to this node: use RabbitMQ for the log")
	}
	if len(c.ClusterJoin) > 0 && !c.Clustered() {
		report("cluster.join", "needs a shared store, but store.url is local to this node: use PostgreSQL for the store and RabbitMQ for the log")
	}
	if (c.LogTLS.Cert == "") != (c.LogTLS.Key == "") {
		report("log.tls.cert", "log.tls.cert and log.tls.key must be set together")
	}
	if c.LogTLS != (TLSFiles{}) && !strings.HasPrefix(c.LogBroker, "amqps:") {
		report("log.tls.ca", "needs a log.url that begins with amqps:")
	}
	if c.LogBroker == "" && slices.ContainsFunc(c.Destinations, func(d delivery.Destination) bool { return d.URL == delivery.RabbitMQ }) {
		report("destinations", "a destination with the url rabbitmq needs a log.url that begins with amqp: or amqps:")
	}
	if f := c.Forecasts; f.Horizon > 0 && (f.Horizon < cycle.MinHorizon || f.Horizon <= f.Cycle) {
		report("forecasts.horizon_days", fmt.Sprintf("must be at least %d and longer than forecasts.cycle_days, or 0", cycle.MinHorizon))
	}
	if c.DrainDelay > c.DrainTimeout/2 {
		report("drain.delay", "is more than half of drain.timeout: too little time would be left for calls in progress")
	}
	if _, err := memory.NewSplit(c.MemoryLimit, c.MemoryParts()); c.MemoryLimit > 0 && err != nil {
		report("memory.limit", err.Error())
	}
	if c.IngestBudget > 0 && c.IngestBudget < c.MaxMessage {
		report("ingest.budget", "is below limits.max_message: no request of that size would be accepted")
	}
	if len(errs) > 0 {
		return errs
	}
	return nil
}

// MemoryParts returns the parts of the node that share MemoryLimit.
func (c *Config) MemoryParts() memory.Parts {
	return memory.Parts{Log: c.LogBroker == "", Store: !c.Clustered(), Reports: c.Warehouse() != "", Uploads: c.MaxUpload > 0}
}

// Clustered reports whether the node is part of a cluster: whether its store can be shared.
func (c *Config) Clustered() bool { return len(c.StoreDatabases) > 0 }

// WarehouseAuto is the warehouse of a node on its own, beside its store. A cluster has none until
// it gets a location that all nodes share.
const WarehouseAuto = "auto"

// Warehouse returns the location of the warehouse; empty if there is none.
func (c *Config) Warehouse() string {
	switch {
	case c.WarehouseURL != WarehouseAuto:
		return c.WarehouseURL
	case c.Clustered():
		return ""
	default:
		return filepath.Join(filepath.Dir(filepath.Clean(c.StoreDir)), "warehouse")
	}
}

// ReportsFolder returns the folder in which the node keeps the temporary files of reports and
// uploads.
func (c *Config) ReportsFolder() string {
	switch {
	case c.ReportsDir != "":
		return c.ReportsDir
	case c.StoreDir == "":
		return os.TempDir()
	default:
		return filepath.Dir(filepath.Clean(c.StoreDir))
	}
}

type listener struct{ key, addr string }

func (c *Config) listeners() []listener {
	ls := []listener{{"http.listen", c.HTTPListen}, {"grpc.listen", c.GRPCListen}, {"debug.listen", c.DebugListen}}
	if c.Clustered() {
		ls = append(ls, listener{"cluster.listen", c.ClusterListen})
	}
	return ls
}

// loopback reports whether only this machine can reach an address. Host names other than localhost
// may resolve to any address.
func loopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

func portZero(addr string) bool {
	_, port, err := net.SplitHostPort(addr)
	return err == nil && port == "0"
}

// The roles of a node. RoleShards owns shards, RoleInference runs models.
const (
	RoleShards    = "shards"
	RoleInference = "inference"
)

// Roles are the roles of a node, in the configured order.
type Roles []string

// Has reports whether a node has a role.
func (r Roles) Has(role string) bool {
	return slices.Contains(r, role)
}
