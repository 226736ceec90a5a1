package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"runtime/debug"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"footfall/internal/api/access"
	"footfall/internal/api/routing"
	"footfall/messages/footfallv1"
)

// interceptor wraps every call: it sets the deadline, recovers from panics, maps errors to codes
// and measures queries.
type interceptor struct {
	metrics *Metrics
	logger  *slog.Logger
	// queryTimeout applies to a query that has no deadline.
	queryTimeout time.Duration
	// stopping is closed to end all streams: clients that watch a node's health never end theirs.
	stopping chan struct{}
}

var queryService = footfallv1.CustomerService_ServiceDesc.ServiceName

func (i *interceptor) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (resp any, err error) {
	service, method := path.Split(info.FullMethod)
	if service == "/"+queryService+"/" {
		if _, ok := ctx.Deadline(); !ok {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, i.timeout(method))
			defer cancel()
		}
		start := time.Now()
		var remote *atomic.Bool
		ctx, remote = routing.TrackRemote(ctx)
		defer func() {
			where := whereOwner
			if remote.Load() {
				where = whereForwarded
			}
			observeWithExemplar(ctx, i.metrics.query.WithLabelValues(method, where), time.Since(start).Seconds())
		}()
	}
	err = i.call(ctx, info.FullMethod, func() (err error) {
		resp, err = handler(ctx, req)
		return err
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// timeout returns the timeout of a query without a deadline. Queries that read a shard's log or all
// customers get more time.
func (i *interceptor) timeout(method string) time.Duration {
	switch method {
	case "GetHistory", "ListOrders", "GetFavourites", "EraseCustomer", "ListCustomers", "GetSales", "TestAudience", "ListAudienceCustomers", "CompareAudience":
		return 6 * i.queryTimeout
	case "GetReport": // it may wait for the warehouse, and for other reports
		return 30 * i.queryTimeout
	}
	return i.queryTimeout
}

func (i *interceptor) stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	ctx, cancel := context.WithCancelCause(ss.Context())
	defer cancel(nil)
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		select {
		case <-i.stopping:
			cancel(errStopping)
		case <-ended:
		}
	}()
	return i.call(ctx, info.FullMethod, func() error { return handler(srv, &streamWithContext{ss, ctx}) })
}

var errStopping = status.Error(codes.Unavailable, "the node is stopping: call again, and another node will answer")

// streamWithContext replaces the context of a stream.
type streamWithContext struct {
	grpc.ServerStream
	ctx context.Context
}

func (s *streamWithContext) Context() context.Context { return s.ctx }

// call runs f and returns its error as a gRPC status. It logs errors that indicate a bug or damaged
// data.
func (i *interceptor) call(ctx context.Context, method string, f func() error) error {
	err := i.recovering(ctx, method, f)
	if err != nil && errors.Is(context.Cause(ctx), errStopping) {
		err = errStopping
	}
	s := statusOf(err)
	switch s.Code() {
	case codes.Internal, codes.DataLoss, codes.Unknown:
		i.logger.ErrorContext(ctx, "call failed", "method", method, "code", s.Code().String(), "error", err)
	default:
	}
	return s.Err()
}

// recovering runs f and turns a panic into an error, so that one call cannot crash the node.
func (i *interceptor) recovering(ctx context.Context, method string, f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			i.metrics.panics.Inc()
			i.logger.ErrorContext(ctx, "call panicked", "method", method, "panic", fmt.Sprint(r), "stack", string(debug.Stack()))
			err = status.Error(codes.Internal, "the node failed on this call; see its log")
		}
	}()
	return f()
}

const (
	// maxConnectionAge limits the lifetime of a gRPC connection, so that clients present their
	// certificates again.
	maxConnectionAge = 24 * time.Hour
	// drainingConnectionAge limits the lifetime of a connection opened during shutdown.
	drainingConnectionAge = time.Second
)

// newGRPC returns a server without services, whose connections last for maxAge. Calls in progress
// may take longer.
func newGRPC(i *interceptor, limits Limits, guard *access.Access, tracing trace.TracerProvider, maxAge time.Duration, overrides ...grpc.ServerOption) *grpc.Server {
	options := tracedGRPC(tracing)
	if guard != nil {
		options = append(options, grpc.Creds(guard.ServerCredentials()), grpc.InTapHandle(guard.Tap))
	}
	options = append(options, overrides...)
	return grpc.NewServer(append(options,
		grpc.ChainUnaryInterceptor(i.unary),
		grpc.ChainStreamInterceptor(i.stream),
		grpc.ForceServerCodecV2(codec{}),
		grpc.MaxRecvMsgSize(int(limits.Message)),
		grpc.MaxConcurrentStreams(limits.Streams),
		grpc.MaxHeaderListSize(maxHeaders),
		grpc.ConnectionTimeout(limits.Headers),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: time.Minute, Timeout: 10 * time.Second, MaxConnectionAge: maxAge}),
		// Clients may ping every ten seconds, also without a call in progress.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 10 * time.Second, PermitWithoutStream: true}),
		grpc.WaitForHandlers(true),
	)...)
}

// inProcess is a client connection to the services of this process. The REST gateway calls the
// services through it, so that its calls run through the interceptor, without a socket.
type inProcess struct {
	interceptor *interceptor
	services    map[string]service
}

type service struct {
	methods map[string]grpc.MethodDesc
	impl    any
}

func newInProcess(i *interceptor, ingest *Ingest, customers *Customers, audiences *Audiences, campaigns *Campaigns, products *Products, imports footfallv1.ImportServiceServer, admin *Admin) *inProcess {
	p := &inProcess{interceptor: i, services: map[string]service{}}
	for desc, impl := range map[*grpc.ServiceDesc]any{
		&footfallv1.IngestService_ServiceDesc:   ingest,
		&footfallv1.CustomerService_ServiceDesc: customers,
		&footfallv1.AudienceService_ServiceDesc: audiences,
		&footfallv1.CampaignService_ServiceDesc: campaigns,
		&footfallv1.ProductService_ServiceDesc:  products,
		&footfallv1.ImportService_ServiceDesc:   imports,
		&footfallv1.AdminService_ServiceDesc:    admin,
	} {
		s := service{methods: map[string]grpc.MethodDesc{}, impl: impl}
		for _, m := range desc.Methods {
			s.methods[m.MethodName] = m
		}
		p.services["/"+desc.ServiceName+"/"] = s
	}
	return p
}

// Invoke implements grpc.ClientConnInterface.
func (p *inProcess) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	serviceName, name := path.Split(method)
	s := p.services[serviceName]
	m, ok := s.methods[name]
	if !ok {
		return status.Error(codes.Unimplemented, "no method "+method)
	}
	decode := func(into any) error { return copyInto(into, args) }
	resp, err := m.Handler(s.impl, ctx, decode, p.interceptor.unary)
	if err != nil {
		return err
	}
	return copyInto(reply, resp)
}

// NewStream implements grpc.ClientConnInterface. No REST call needs a stream.
func (*inProcess) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}
