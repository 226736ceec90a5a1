package oip

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"
	"google.golang.org/grpc"

	"footfall/inference"
	"footfall/messages"
	pb "footfall/messages/inferencev2"
)

// Endpoint is an inference server.
type Endpoint struct {
	// Name is its name in logs and metrics.
	Name string
	// Address is its host:port.
	Address string
	// Models returns the models to request from it.
	Models func(ctx context.Context, conn grpc.ClientConnInterface) ([]Model, error)
}

// Model is a model of an inference server.
type Model struct {
	Name string
	// Canary, if set, is the version whose scores a share of the customers gets: see
	// [messages.InShare].
	Canary string
	Share  float64
}

// RemotesConfig configures [Remotes].
type RemotesConfig struct {
	// Dial returns the connection to an address without waiting for it. It is called before each
	// probe. The caller of NewRemotes closes the connections.
	Dial func(address string) (grpc.ClientConnInterface, error)
	// Changed gets the servers in service, by name, after every change. It must not block.
	Changed func([]inference.Target)
	// Timeout limits a request: 10 s by default.
	Timeout time.Duration
	// MaxCalls limits the active requests of each server: 16 by default.
	MaxCalls int
	// MaxFailures is the number of consecutive failed requests that take a server out of service: 3
	// by default. One failed connection is enough.
	MaxFailures int
	// ProbeInterval is the time between probes of a server in service: 5 s by default.
	ProbeInterval time.Duration
	// Backoff is the initial delay after a failed probe: 250 ms by default. It doubles up to
	// maxBackoff.
	Backoff time.Duration
	// Metrics are unregistered by default.
	Metrics *inference.Metrics
	Log     *slog.Logger
}

const (
	probeTimeout = 2 * time.Second
	maxBackoff   = 10 * time.Second
)

// Remotes supervises inference servers and reports the servers in service, for
// [inference.Pool.SetRemote]. Each server has a supervisor:
//
//	loading ──ready, and has models──► serving ──fails, or not ready──► out
//	  ▲                                   │ probed every ProbeInterval    │ backoff
//	  └───────────────────────────────────┴───────────────────────────────┘
//
// Invariants:
//
//  1. Calls of Changed have the order of the changes.
//  2. A removed server, or one whose address has changed, gets no new requests; active ones end
//     normally.
//  3. After Close no goroutine is left, and every request is answered.
type Remotes struct {
	RemotesConfig
	ctx         context.Context //nolint:containedctx // ends supervisors and calls, which outlive Set
	cancel      context.CancelFunc
	supervisors sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	closed  bool
	running sync.WaitGroup // requests; none is added once closed is set
	servers map[string]*server
}

// server is a supervised server with its status.
type server struct {
	remote *remote
	stop   context.CancelFunc
	status inference.DeviceStatus
}

// NewRemotes returns Remotes without servers: see Set.
func NewRemotes(c RemotesConfig) (*Remotes, error) {
	if c.Dial == nil || c.Changed == nil {
		return nil, errors.New("oip: remotes need the functions Dial and Changed")
	}
	c.Timeout = cmp.Or(c.Timeout, 10*time.Second)
	c.MaxCalls = cmp.Or(c.MaxCalls, 16)
	c.MaxFailures = cmp.Or(c.MaxFailures, 3)
	c.ProbeInterval = cmp.Or(c.ProbeInterval, 5*time.Second)
	c.Backoff = cmp.Or(c.Backoff, 250*time.Millisecond)
	if c.Metrics == nil {
		c.Metrics = inference.NewMetrics(nil)
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	r := &Remotes{RemotesConfig: c, servers: map[string]*server{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r, nil
}

// Set replaces the servers. It does not wait for them.
func (r *Remotes) Set(endpoints []Endpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return
	}
	byName := make(map[string]Endpoint, len(endpoints))
	for _, e := range endpoints {
		byName[e.Name] = e
	}
	for name, s := range r.servers {
		if e, stays := byName[name]; !stays || e.Address != s.remote.endpoint.Address {
			r.Log.Info("inference server is removed", "server", name, "address", s.remote.endpoint.Address)
			r.remove(s)
		}
	}
	for name, e := range byName {
		if r.servers[name] == nil {
			ctx, stop := context.WithCancel(r.ctx)
			s := &server{
				stop: stop, status: inference.DeviceStatus{Name: name, State: inference.DeviceLoading, Since: time.Now()},
				remote: &remote{remotes: r, endpoint: e, series: r.Metrics.Remote(name), probes: make(chan probeRequest, 1)},
			}
			r.servers[name] = s
			r.supervisors.Go(func() { r.supervise(ctx, s) })
		}
	}
	r.reportChange()
}

// remove stops supervising a server. The caller must hold the lock.
func (r *Remotes) remove(s *server) {
	s.remote.up.Store(false)
	s.stop()
	delete(r.servers, s.remote.endpoint.Name)
	s.remote.series.Drop()
}

// reportChange passes the servers in service to Changed. The caller must hold the lock.
func (r *Remotes) reportChange() {
	var up []inference.Target
	for _, name := range slices.Sorted(maps.Keys(r.servers)) {
		if s := r.servers[name]; s.remote.up.Load() {
			up = append(up, s.remote)
		}
	}
	r.Changed(up)
}

// setStatus changes the status of a server, unless it was removed.
func (r *Remotes) setStatus(s *server, status inference.DeviceStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.servers[s.remote.endpoint.Name] != s {
		return
	}
	status.Name, status.Since = s.remote.endpoint.Name, time.Now()
	s.status = status
	up := status.State == inference.DeviceServing
	s.remote.up.Store(up)
	s.remote.series.SetUp(up)
	r.reportChange()
}

// supervise probes a server until ctx ends.
func (r *Remotes) supervise(ctx context.Context, s *server) {
	log := r.Log.With("server", s.remote.endpoint.Name, "address", s.remote.endpoint.Address)
	retry := backoff.ExponentialBackOff{InitialInterval: r.Backoff, Multiplier: 2, MaxInterval: maxBackoff}
	logged := ""
	for ctx.Err() == nil {
		err := s.remote.probe(ctx)
		for err == nil && ctx.Err() == nil {
			if !s.remote.up.Load() {
				log.Info("inference server is in service", "models", *s.remote.models.Load())
				r.setStatus(s, inference.DeviceStatus{State: inference.DeviceServing})
				logged = ""
			}
			if err = r.waitForProbe(ctx, s.remote); err == nil {
				retry.Reset()
				err = s.remote.probe(ctx)
			}
		}
		if ctx.Err() != nil {
			return
		}
		if s.status.State == inference.DeviceServing {
			s.remote.series.Failed(failureReason(err))
		}
		if err.Error() != logged {
			logged = err.Error()
			log.Warn("inference server is out of service: it is probed again", "error", err)
		}
		delay := retry.NextBackOff()
		r.setStatus(s, inference.DeviceStatus{State: inference.DeviceOut, Err: err, Retry: time.Now().Add(delay)})
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
}

func failureReason(err error) messages.DeviceFailure {
	if deviceErr, ok := errors.AsType[*messages.DeviceError](err); ok {
		return deviceErr.Reason
	}
	return messages.DeviceRunFailed
}

// waitForProbe returns when the next probe is due, with the error if the server has failed.
func (r *Remotes) waitForProbe(ctx context.Context, m *remote) error {
	select {
	case p := <-m.probes:
		return p.failure
	case <-time.After(r.ProbeInterval):
	case <-ctx.Done():
	}
	return nil
}

// beginCall adds an active request, unless the remotes are closed.
func (r *Remotes) beginCall() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return false
	}
	r.running.Add(1)
	return true
}

// Expressions returns the expression features that the servers' models read, with repeats. It learns
// a version's features with the first request for it.
func (r *Remotes) Expressions() (all []messages.FeatureExpression) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.servers {
		models, client := s.remote.models.Load(), s.remote.client.Load()
		if models == nil {
			continue
		}
		for _, m := range *models {
			all = slices.Concat(all, client.expressions(m.Name, ""), client.expressions(m.Name, m.Canary))
		}
	}
	return all
}

// Status returns the status of each server, by name.
func (r *Remotes) Status() []inference.DeviceStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []inference.DeviceStatus
	for _, name := range slices.Sorted(maps.Keys(r.servers)) {
		status := r.servers[name].status
		status.Load = r.servers[name].remote.Load()
		all = append(all, status)
	}
	return all
}

// Close ends active requests with [inference.ErrClosed] and stops the supervisors. It is
// idempotent.
func (r *Remotes) Close() {
	r.mu.Lock()
	r.closed = true
	for _, s := range r.servers {
		r.remove(s)
	}
	r.Changed(nil)
	r.mu.Unlock()
	r.cancel()
	r.supervisors.Wait()
	r.running.Wait()
}

// ReadyModels returns [Endpoint.Models] for a server that cannot list its models. It checks each
// name for readiness.
func ReadyModels(names func() []string) func(context.Context, grpc.ClientConnInterface) ([]Model, error) {
	return func(ctx context.Context, conn grpc.ClientConnInterface) (ready []Model, err error) {
		stub := pb.NewGRPCInferenceServiceClient(conn)
		for _, name := range names() {
			r, err := stub.ModelReady(ctx, &pb.ModelReadyRequest{Name: name})
			if err != nil && !isNotServing(fromStatus(err, name, "")) {
				return nil, err
			}
			if r.GetReady() {
				ready = append(ready, Model{Name: name})
			}
		}
		return ready, nil
	}
}
