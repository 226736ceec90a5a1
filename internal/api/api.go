package api

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"

	"footfall/behavior/productstats"
	"footfall/inference/oip"
	"footfall/internal/api/access"
	"footfall/internal/api/deadletters"
	"footfall/internal/api/erasure"
	"footfall/internal/api/feed"
	"footfall/internal/api/imports"
	"footfall/internal/api/lists"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/inferencev2"
)

// Options are the parts of a node that its API serves. All are required unless noted.
type Options struct {
	Identity Identity
	Limits   Limits
	// The hosts run the shards of this node.
	Ingest        IngestHost
	Queries       QueryHost
	AudienceSizes AudienceHost
	Admin         AdminHost
	Erasure       erasure.Host
	Scans         imports.Host
	Purchases     PurchaseHost

	Delivery Delivery
	// Audiences has the definitions of the audiences.
	Audiences Definitions
	Campaigns CampaignRunner
	Catalogue Catalogue
	// ProductStats returns the shop's product statistics, or nil until they are computed. It may be
	// nil.
	ProductStats func() *productstats.Stats
	// Imports keeps the list of imports.
	Imports imports.Store
	// Cluster reaches the other nodes; nil for a single node.
	Cluster Cluster
	// Access authenticates callers; nil accepts every call.
	Access *access.Access
	// Reports is nil if the node keeps no history.
	Reports Reports
	// Past is nil if the node keeps no history.
	Past Past
	// Models and DeadLetters may be nil.
	Models      Models
	DeadLetters deadletters.Store
	// LogErr returns why the log accepts no events; nil while it does.
	LogErr func(context.Context) error
	// LogProblems, if set, describes the log's missing brokers and replicas.
	LogProblems func() []string
	// RefreshShop, if set, brings this node's horizons and fitted models up to date at once.
	RefreshShop func(context.Context) error
	// Unsharded is nil if the log is not on RabbitMQ.
	Unsharded Unsharded
	// Warehouse is nil without one.
	Warehouse Warehouse
	Backups   Backups
	Trainings Trainings
	Trackers  Trackers
	Retention erasure.Retention
	// Uploads serves the paths under /v1/uploads; it may be nil.
	Uploads http.Handler
	// TempDir is the folder in which files of customers are sorted; empty means os.TempDir.
	TempDir string
	// Ready returns the response of /readyz. State returns the node's state: joining, active or
	// draining.
	Ready func() Readiness
	State func() string
	// Now is the clock.
	Now func() time.Time

	// Tracing creates a span for each call; nil turns tracing off.
	Tracing trace.TracerProvider

	Metrics  *Metrics
	Gatherer prometheus.Gatherer
	Logger   *slog.Logger
}

// API holds the gRPC and HTTP servers of a node. The caller starts and stops them.
//
// While the node is draining, each HTTP response closes its connection, so that the client
// reconnects for its next call. gRPC has no such response, so the caller stops GRPC early and
// serves new connections with DrainingGRPC until the node has left its cluster.
type API struct {
	GRPC, DrainingGRPC *grpc.Server
	// LocalGRPC serves the node's child processes. It checks tokens like GRPC, but has no TLS.
	LocalGRPC *grpc.Server
	// Shutting down HTTP ends all streams, including the gRPC streams.
	HTTP *http.Server
	// CancelCalls makes HTTP answer the calls in progress with an error.
	CancelCalls func()
	// Report computes a report over the whole cluster. With flush it is like the GetReport call;
	// without, it uses the rows that the warehouse already has.
	Report func(ctx context.Context, r *footfallv1.GetReportRequest, flush bool) (*footfallv1.Report, error)
	// CheckRule validates the expression where as ListCustomers does, and returns its warnings.
	CheckRule func(ctx context.Context, where string) (warnings []string, err error)
	// Profile returns a customer as GetCustomer does, but nil for an unknown ID.
	Profile func(ctx context.Context, customerID string) (*footfallv1.Customer, error)
	// Recommend is the Recommend call.
	Recommend func(context.Context, *footfallv1.RecommendRequest) (*footfallv1.Recommendations, error)
	// PermitCall calls Delivery.Permit at the owner of a shard.
	PermitCall func(ctx context.Context, shard int, destination string) (context.Context, func(time.Duration), error)
	// WaitIdle waits until all shards of the cluster have folded their logs, like the WaitIdle call.
	WaitIdle func(context.Context) error
	// SamplePurchases adds the purchases of any shard of the cluster to a sample. After an error the
	// sample may have a part of them.
	SamplePurchases func(ctx context.Context, shard int, into *productstats.Sample) error

	health   *health.Server
	patterns []string
}

// New builds the servers.
func New(o Options) (*API, error) {
	i := &interceptor{metrics: o.Metrics, logger: o.Logger, queryTimeout: o.Limits.Query, stopping: make(chan struct{})}
	var router *routing.Router // nil for a single node
	if o.Cluster != nil {
		router = routing.New(o.Cluster, o.Identity.Name)
	}
	ingest := newIngest(o.Ingest, o.Identity, o.Limits, o.Metrics, o.Now)
	customers := &Customers{
		metrics: o.Metrics,
		host:    o.Queries, id: o.Identity, models: o.Models, reports: o.Reports, past: o.Past, router: router,
		validator: messages.Validator{Shards: o.Identity.Shards, Currency: o.Identity.Currency, Rules: messages.NoRules},
		names:     &lists.NameChecker{Host: o.Queries, Router: router, Shards: o.Identity.Shards, Now: o.Now},
	}
	customers.exporter = &lists.Exporter{Shards: o.Identity.Shards, TempDir: o.TempDir, ReadShard: customers.exportShard}
	customers.audienceSizes, customers.scanTimeout = o.AudienceSizes, i.timeout("ListCustomers")
	if customers.productStats = o.ProductStats; o.ProductStats == nil {
		customers.productStats = func() *productstats.Stats { return nil }
	}
	var inferenceServer *oip.Server // nil without models
	if o.Models != nil {
		inferenceServer = &oip.Server{
			Backend: o.Models, Version: o.Identity.Version, Timeout: o.Limits.Query, Metrics: o.Metrics.oip,
			Ready: func() bool { return o.State() != stateDraining },
		}
	}
	admin := &Admin{
		host: o.Admin, cluster: o.Cluster, id: o.Identity, models: o.Models, router: router, state: o.State, now: o.Now, logger: o.Logger,
		deadLetters: deadletters.New(o.DeadLetters, ingest.republish, o.Logger),
		unsharded:   o.Unsharded, warehouse: o.Warehouse, backups: o.Backups, trainings: o.Trainings, trackers: o.Trackers, logErr: o.LogErr, logProblems: o.LogProblems,
		refreshShop: o.RefreshShop,
	}
	customers.admin, customers.definitions, customers.catalogue = admin, o.Audiences, o.Catalogue
	customers.eraser = &erasure.Eraser{
		Host: o.Erasure, DeadLetters: admin.deadLetters, Retention: o.Retention,
		Validator: customers.validator, Calendar: o.Identity.Calendar, Now: o.Now,
		Find: customers.find, LogRules: admin.logRules,
		WaitIdle: func(ctx context.Context, shards []uint32) error { return admin.waitIdle(ctx, shards, false) },
	}
	if o.Warehouse != nil {
		customers.eraser.Warehouse = erasedInWarehouse{admin}
	}
	audiences := &Audiences{
		host: o.AudienceSizes, id: o.Identity, router: router, now: o.Now, definitions: o.Audiences, customers: customers,
		campaigns: o.Campaigns, delivery: o.Delivery, feeds: feed.New(o.Identity.Shards, router, o.Delivery),
	}
	campaigns := &Campaigns{runner: o.Campaigns, router: router, shards: o.Identity.Shards}
	products := &Products{catalogue: o.Catalogue}
	importService := &imports.Service{Host: o.Scans, Store: o.Imports, Admin: admin, Router: router, Shards: o.Identity.Shards, Now: o.Now}

	gateway, err := newGateway(newInProcess(i, ingest, customers, audiences, campaigns, products, importService, admin))
	if err != nil {
		return nil, err
	}
	s := &server{
		id: o.Identity, limits: o.Limits, interceptor: i, ingest: ingest, audiences: audiences, trackers: o.Trackers, logger: o.Logger,
		ready: o.Ready, gatherer: o.Gatherer, gateway: gateway,
		inference: inferenceHandler(inferenceServer, ingest, o.Limits, o.Logger),
		access:    o.Access, uploads: o.Uploads,
	}
	handler, err := s.handler()
	if err != nil {
		return nil, err
	}
	calls, cancel := context.WithCancelCause(context.Background())
	a := &API{
		GRPC:         newGRPC(i, o.Limits, o.Access, o.Tracing, maxConnectionAge),
		DrainingGRPC: newGRPC(i, o.Limits, o.Access, o.Tracing, drainingConnectionAge),
		LocalGRPC:    newGRPC(i, o.Limits, o.Access, o.Tracing, maxConnectionAge, grpc.Creds(insecure.NewCredentials())),
		HTTP:         newHTTP(tracedHTTP(o.Tracing, closeWhileDraining(o.State, handler)), o.Limits, o.Access, o.Logger),
		CancelCalls:  func() { cancel(errStopping) },
		Report:       customers.makeReport,
		CheckRule:    customers.checkRule,
		Profile:      customers.profile,
		Recommend:    customers.Recommend,
		PermitCall:   audiences.permitCall,
		health:       health.NewServer(),
		patterns:     s.patterns,
	}
	a.WaitIdle = func(ctx context.Context) error {
		_, err := admin.WaitIdle(routing.NewCall(ctx), &footfallv1.WaitIdleRequest{})
		return err
	}
	purchases := &purchaseSampler{host: o.Purchases, router: router}
	a.SamplePurchases = func(ctx context.Context, shard int, into *productstats.Sample) error {
		return purchases.sample(routing.NewCall(ctx), shard, into)
	}
	a.HTTP.BaseContext = func(net.Listener) context.Context { return calls }
	a.HTTP.RegisterOnShutdown(sync.OnceFunc(func() { close(i.stopping) }))
	ingest.router = router
	for _, server := range []*grpc.Server{a.GRPC, a.DrainingGRPC, a.LocalGRPC} {
		footfallv1.RegisterIngestServiceServer(server, ingest)
		footfallv1.RegisterCustomerServiceServer(server, customers)
		footfallv1.RegisterAudienceServiceServer(server, audiences)
		footfallv1.RegisterCampaignServiceServer(server, campaigns)
		footfallv1.RegisterProductServiceServer(server, products)
		footfallv1.RegisterImportServiceServer(server, importService)
		footfallv1.RegisterAdminServiceServer(server, admin)
		healthpb.RegisterHealthServer(server, &healthServer{a.health, o.Ready})
		if router != nil {
			footfallv1.RegisterNodeServiceServer(server, &peerService{cluster: o.Cluster, admin: admin, ingest: ingest, customers: customers, campaigns: campaigns, purchases: purchases, delivery: o.Delivery})
		}
		if inferenceServer != nil {
			inferencev2.RegisterGRPCInferenceServiceServer(server, inferenceServer)
		}
		reflection.Register(server)
	}
	return a, nil
}

// SetNotServing tells clients that watch the node's health that it is no longer ready.
func (a *API) SetNotServing() { a.health.Shutdown() }
