package config

import (
	"strings"

	"footfall/behavior/cycle"
)

// Key is one setting of a node.
type Key struct {
	Name  string
	Usage string
	value func(*Config) value
}

// Env returns the key's environment variable: FOOTFALL_HTTP_LISTEN.
func (k Key) Env() string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(k.Name, ".", "_"))
}

// Flag returns the key's flag without dashes: http-listen.
func (k Key) Flag() string { return flagName(k.Name) }

// Keys returns all keys, in the order of the help text.
func Keys() []Key { return keys }

var keys = []Key{
	{"node.name", "name of this node; keep it across restarts, because shards are assigned by name", func(c *Config) value { return text(&c.Name, parseName) }},
	{"node.roles", "roles of this node: shards, inference. Without inference, other members score its customers", func(c *Config) value { return list(&c.Roles, parseRole) }},
	{"node.zone", "location of the node; informational", func(c *Config) value { return text(&c.Zone, anyText) }},

	{"http.listen", "address of REST, metrics and health", func(c *Config) value { return text(&c.HTTPListen, parseListen) }},
	{"http.advertise", "HOST:PORT at which clients and other nodes reach http.listen; empty: http.listen", func(c *Config) value { return text(&c.HTTPAdvertise, optional(parseAddress)) }},
	{"grpc.listen", "address of gRPC", func(c *Config) value { return text(&c.GRPCListen, parseListen) }},
	{"grpc.advertise", "HOST:PORT at which other nodes reach grpc.listen; empty: grpc.listen", func(c *Config) value { return text(&c.GRPCAdvertise, optional(parseAddress)) }},
	{"debug.listen", "address of pprof; empty: off", func(c *Config) value { return text(&c.DebugListen, optional(parseListen)) }},
	{"debug.customer_memory", "caps the memory of resident customers, to test a node with more customers than memory; 0: no cap", func(c *Config) value { return sizeOrZero(&c.CustomerMemory) }},
	{"insecure", "listen beyond loopback without TLS, tokens or gossip keys", func(c *Config) value { return boolean(&c.Insecure) }},
	{"trusted_proxies", "addresses or networks (CIDR) of proxies whose X-Forwarded-For names the client, for limits and logs", func(c *Config) value { return networks(&c.TrustedProxies) }},

	{"tls.cert_file", "certificate of http.listen and grpc.listen, in PEM; empty: no TLS", func(c *Config) value { return text(&c.TLS.Cert, parsePath) }},
	{"tls.key_file", "private key of tls.cert_file", func(c *Config) value { return text(&c.TLS.Key, parsePath) }},
	{"tls.ca_file", "CAs that sign the nodes of the cluster, and nothing else", func(c *Config) value { return text(&c.TLS.CA, parsePath) }},
	{"tls.trust_domain", "domain in the certificates of nodes: footfall://TRUST-DOMAIN/node/NAME", func(c *Config) value { return text(&c.TrustDomain, parseName) }},
	{"auth.tokens_file", "file with the tokens of callers and their roles; empty: no token is needed", func(c *Config) value { return text(&c.TokensFile, parsePath) }},

	{"cluster.name", "name of the cluster, the same on all its nodes; the label cluster of all metrics", func(c *Config) value { return text(&c.ClusterName, parseClusterName) }},
	{"cluster.listen", "address of gossip (TCP and UDP); used if the store is shared", func(c *Config) value { return text(&c.ClusterListen, parseListen) }},
	{"cluster.advertise", "HOST:PORT at which other nodes reach cluster.listen; empty: cluster.listen", func(c *Config) value { return text(&c.ClusterAdvertise, optional(parseAddress)) }},
	{"cluster.join", "members to join: HOST:PORT, a list of them, or a DNS name with several addresses", func(c *Config) value { return optionalList(&c.ClusterJoin, parseAddress) }},
	{"cluster.keys_file", "file with the keys that encrypt gossip; empty: no encryption", func(c *Config) value { return text(&c.ClusterKeysFile, parsePath) }},

	{"log.url", "location of the log: pebble:DIR, or RabbitMQ as amqp:// or amqps://USER:PASSWORD@HOST:PORT/VHOST; separate several brokers by commas, as hosts or as whole URLs", func(c *Config) value { return &logValue{&c.LogDir, &c.LogBroker} }},
	{"log.tls.ca", "CA of an amqps broker; empty: the CAs of the system", func(c *Config) value { return text(&c.LogTLS.CA, parsePath) }},
	{"log.tls.cert", "client certificate for an amqps broker", func(c *Config) value { return text(&c.LogTLS.Cert, parsePath) }},
	{"log.tls.key", "private key of log.tls.cert", func(c *Config) value { return text(&c.LogTLS.Key, parsePath) }},
	{"log.retention.age", "how long the log keeps events; 0: no limit", func(c *Config) value { return durationOrZero(&c.LogAge) }},
	{"log.retention.size", "maximum size of each shard's log; 0: no limit", func(c *Config) value { return sizeOrZero(&c.LogSize) }},
	{"store.url", "location of checkpoints: pebble:DIR, or postgres://USER:PASSWORD@HOST:PORT/DATABASE, with HOST:PORT,HOST:PORT for a primary and its standbys; a list of such URLs spreads the shards over several databases", func(c *Config) value { return &storeValue{&c.StoreDir, &c.StoreDatabases} }},
	{"disk.reserve", "free disk space below which writes are refused", func(c *Config) value { return sizeOrZero(&c.DiskReserve) }},

	{"clock", "how days end: wall (at midnight) or driven (by ticks of a replay); used only when the log is created", func(c *Config) value { return clock(&c.Clock) }},
	{"timezone", "the retailer's time zone, such as Europe/Berlin; fixed at creation", func(c *Config) value { return timezone(&c.Location) }},
	{"currency", "currency of all amounts (ISO 4217); fixed at creation", func(c *Config) value { return text(&c.Currency, parseCurrency) }},
	{"shards", "number of shards; only footfall rebuild changes it", func(c *Config) value { return shardCount(&c.Shards) }},

	{"models.url", "location of the models: file:DIR, or an object store (s3:, gs:, azblob:)", func(c *Config) value { return &modelsValue{&c.ModelsDir, &c.ModelsURL} }},
	{"models.watch", "how often to check for new versions and rollout decisions; 0: never", func(c *Config) value { return durationOrZero(&c.ModelsWatch) }},
	{"models.canary", "share of the customers that a new version scores automatically; 0: none", func(c *Config) value { return share(&c.ModelsCanary, false) }},
	{"models.promote", "promote a canary once the outcomes of its scores are known and not worse, and a version for a new horizon at once; false: an operator decides", func(c *Config) value { return boolean(&c.ModelsPromote) }},
	{"models.cache", "directory for cached models from an object store, and for the list of versions that crashed the process", func(c *Config) value { return text(&c.ModelsCache, anyText) }},
	{"models.cache_size", "maximum size of models.cache; the least recently used versions are evicted", func(c *Config) value { return size(&c.ModelsCacheSize) }},
	{"inference.devices", "devices that run models: auto (every GPU, else CPU:0), or a list like GPU:0,GPU:1", func(c *Config) value { return devices(&c.InferenceDevices) }},
	{"inference.max_rows", "maximum rows per batch", func(c *Config) value { return number(&c.InferenceRows, 1, 1<<16) }},
	{"inference.max_delay", "how long a batch waits for more rows", func(c *Config) value { return durationOrZero(&c.InferenceDelay) }},
	{"inference.threads", "threads that share one operation of a model; 0: all cores but one", func(c *Config) value { return number(&c.InferenceThreads, 0, 1024) }},
	{"inference.run_timeout", "timeout of a model run; a device that exceeds it is taken out of service", func(c *Config) value { return duration(&c.InferenceTimeout) }},
	{"inference.servers", "servers of the Open Inference Protocol (gRPC) that score rows if no device of this node can: HOST:PORT, or a list", func(c *Config) value { return optionalList(&c.InferenceServers, parseAddress) }},
	{"inference.gpu_memory", "share of each GPU's memory that may be used", func(c *Config) value { return percent(&c.GPUMemory) }},
	{"inference.gpu_reserve", "allocate inference.gpu_memory at startup instead of on demand", func(c *Config) value { return boolean(&c.GPUReserve) }},
	{"inference.gpu_visible", "numbers of the GPUs to use, such as 0,2, which become GPU:0 and GPU:1; empty: all", func(c *Config) value { return text(&c.GPUVisible, optional(parseNumbers)) }},

	{"forecasts.cycle_days", "the shop's purchase cycle in days, the same on all nodes; 0: derived from the gaps between orders, as footfall shop shows", func(c *Config) value { return number(&c.Forecasts.Cycle, 0, cycle.MaxCycle) }},
	{"forecasts.horizon_days", "period of the chance to come back in days, the same on all nodes; 0: derived from the gaps, or four times forecasts.cycle_days if that is set", func(c *Config) value { return number(&c.Forecasts.Horizon, 0, cycle.MaxHorizon) }},

	{"audiences.file", "YAML file with further audiences, the same on all nodes; reloaded when it changes; empty: none", func(c *Config) value { return text(&c.AudiencesFile, anyText) }},
	{"audiences.retention", "how long transitions are kept for replays and for unreachable destinations", func(c *Config) value { return duration(&c.TransitionsAge) }},
	{"destinations", "receivers of transitions: a list with the name, url and secret of each; JSON in the environment", func(c *Config) value { return &destinationsValue{&c.Destinations} }},

	{"warehouse.url", "location of the history: file:DIR, an object store (s3:, gs:, azblob:), or auto: the folder warehouse beside store.url, and none in a cluster; empty: no history", func(c *Config) value { return warehouse(&c.WarehouseURL) }},
	{"warehouse.interval", "maximum time until events are in the warehouse; large batches, imports and the events that a report needs are written sooner", func(c *Config) value { return duration(&c.WarehouseInterval) }},
	{"warehouse.cache", "disk space in reports.dir for the files of an object store; it must hold all files that a report reads on this node", func(c *Config) value { return size(&c.WarehouseCache) }},
	{"warehouse.retention", "how long the warehouse keeps a month after its end; 0: forever", func(c *Config) value { return durationOrZero(&c.WarehouseAge) }},

	{"reports.threads", "threads of a report's query over the node's shards; one runs at a time; 0: half of the cores", func(c *Config) value { return number(&c.ReportsThreads, 0, 1024) }},
	{"reports.dir", "folder for the temporary files of reports and uploads; empty: beside the folder of store.url, or else the system's", func(c *Config) value { return text(&c.ReportsDir, optional(parsePath)) }},

	{"memory.limit", "maximum resident memory of the node, with reports and uploads; customers that do not fit stay in the store until needed; 0: 90% of the container's limit, or else half of the machine's memory", func(c *Config) value { return sizeOrZero(&c.MemoryLimit) }},
	{"checkpoint.interval", "time between two checkpoints of a shard; a busy shard with little to replay waits up to 18 intervals or 3 minutes", func(c *Config) value { return duration(&c.CheckpointInterval) }},

	{"limits.max_message", "maximum size of a request", func(c *Config) value { return size(&c.MaxMessage) }},
	{"limits.max_upload", "maximum size of the files of an import in the console; they may unpack to four times as much; 0: no uploads", func(c *Config) value { return sizeOrZero(&c.MaxUpload) }},
	{"limits.requests_per_second", "maximum calls per second per token or, without tokens, per non-local address; 0: no limit", func(c *Config) value { return number(&c.RequestsPerSecond, 0, 1<<30) }},
	{"limits.request_burst", "maximum burst of calls per caller", func(c *Config) value { return number(&c.RequestBurst, 1, 1<<30) }},
	{"limits.connections", "maximum open connections per listener, 20 to 40 KiB of memory each; 0: no limit", func(c *Config) value { return number(&c.Connections, 0, 1<<30) }},
	{"limits.connections_per_address", "maximum open connections from one address, except trusted_proxies; 0: no limit", func(c *Config) value { return number(&c.ConnectionsPerAddress, 0, 1<<30) }},
	{"limits.streams", "maximum concurrent calls on one gRPC connection", func(c *Config) value { return number(&c.Streams, 1, 1<<20) }},
	{"limits.header_timeout", "timeout for a TLS handshake and for request headers", func(c *Config) value { return duration(&c.HeaderTimeout) }},
	{"ingest.budget", "maximum total size of publish requests in flight; trackers may use half; 0: 1/32 of memory.limit, from 32 to 256 MiB", func(c *Config) value { return sizeOrZero(&c.IngestBudget) }},
	{"query.timeout", "timeout of queries without a deadline; histories and lists get six times as long, and reports thirty times", func(c *Config) value { return duration(&c.QueryTimeout) }},
	{"drain.delay", "how long a member keeps accepting connections during shutdown; longer than load balancers need to notice that it is not ready", func(c *Config) value { return durationOrZero(&c.DrainDelay) }},
	{"drain.timeout", "timeout of a graceful shutdown; running calls get half of it", func(c *Config) value { return duration(&c.DrainTimeout) }},

	{"logging.level", "debug, info, warn or error", func(c *Config) value { return text(&c.LogLevel, oneOf("debug", "info", "warn", "error")) }},
	{"logging.format", "text or json", func(c *Config) value { return text(&c.LogFormat, oneOf("text", "json")) }},
	{"trace.endpoint", "destination of traces: OTLP over http://, https://, grpc:// or grpcs://HOST:PORT, or file:PATH; empty: off", func(c *Config) value {
		return field[string]{&c.TraceEndpoint, optional(parseTraceEndpoint), formatTraceEndpoint}
	}},
	{"trace.sample", "share of calls that start a trace, if the caller has not started one", func(c *Config) value { return share(&c.TraceSample, true) }},
}

var keyByName = func() map[string]Key {
	m := make(map[string]Key, len(keys))
	for _, k := range keys {
		m[k.Name] = k
	}
	return m
}()
