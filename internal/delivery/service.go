package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/prometheus/client_golang/prometheus"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
	"footfall/store"
)

// Store is the part of the checkpoint store that delivery uses.
type Store interface {
	store.CheckpointReader
	store.TransitionStore
	store.DocumentStore
}

const (
	// syncInterval is how often positions are written and destination states are read.
	syncInterval = time.Second
	// expireInterval is how often expired transitions are deleted.
	expireInterval = time.Minute
	// finalWriteTimeout bounds the last write of a shard's positions, which delays its release.
	finalWriteTimeout = 2 * time.Second
	// defaultBackoff is the first backoff before a failed call is retried.
	defaultBackoff = 500 * time.Millisecond
	// defaultBatchWait is how long a transition waits for a batch to fill up.
	defaultBatchWait = time.Second
	// pendingBatches is the number of batches that the workers of all shards may have read ahead.
	pendingBatches = 4
	// maxFailures is the number of failed attempts after which a call is set aside.
	maxFailures = 10
	// webhookCalls and brokerCalls bound the concurrent calls of a node to one destination
	// without a limit on connections.
	webhookCalls, brokerCalls = 32, 256
)

// Options configure a [Service]. All fields but Permit, Broker, Health, Backoff and BatchWait are
// required.
type Options struct {
	Destinations []Destination
	Store        Store
	Shards       int
	Customers    Customers
	// Profile returns a customer as the API shows it; nil if there is none. It and Recommend follow
	// merged IDs to other nodes.
	Profile   func(ctx context.Context, customerID string) (*footfallv1.Customer, error)
	Recommend func(context.Context, *footfallv1.RecommendRequest) (*footfallv1.Recommendations, error)
	// Permit calls [Service.Permit] at the owner of [LimitsShard]; nil for a single node.
	Permit PermitFunc
	// Committed returns a channel that receives a value after a shard has committed transitions. It
	// has one reader: this service.
	Committed func(shard int) <-chan struct{}
	// Broker is the log's RabbitMQ; nil if the log is on disk.
	Broker Broker
	// Encode encodes a transition as JSON.
	Encode func(*footfallv1.Transition) ([]byte, error)
	// Retention is how long transitions are kept.
	Retention time.Duration
	Now       func() time.Time
	Logger    *slog.Logger
	Registry  prometheus.Registerer
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
	// Backoff is the first backoff before a failed call is retried; 0 is 500 ms.
	Backoff time.Duration
	// BatchWait is how long a transition waits for a batch to fill up; 0 is one second.
	BatchWait time.Duration
}

// Service delivers the transitions of the shards that this node owns.
type Service struct {
	o            Options
	destinations []*destination
	metrics      *metrics
	campaigns    Campaigns

	mu    sync.Mutex
	terms map[int]*term
	// grown is closed when any shard commits transitions, and then replaced.
	grown chan struct{}
	// statesRead is closed once the states of the destinations have been read.
	statesRead chan struct{}
	// writing is held while positions are written, so that an older one never replaces a newer one.
	writing chan struct{}
}

// term is one period in which this node owns a shard.
type term struct {
	// ctx ends with the term.
	ctx   context.Context
	shard int
	epoch uint64
	log   *shardLog
	// workers has one worker per destination; nil until their positions are loaded.
	workers atomic.Pointer[[]*worker]
}

func (t *term) all() []*worker {
	if p := t.workers.Load(); p != nil {
		return *p
	}
	return nil
}

// New returns a service. It fails if the configuration of a destination cannot work.
func New(o Options) (*Service, error) {
	o.Backoff, o.BatchWait = cmp.Or(o.Backoff, defaultBackoff), cmp.Or(o.BatchWait, defaultBatchWait)
	s := &Service{o: o, terms: map[int]*term{}, grown: make(chan struct{}), statesRead: make(chan struct{}), writing: make(chan struct{}, 1)}
	s.metrics = newMetrics(s, o.Registry)
	for i := range o.Destinations {
		d, err := s.open(&o.Destinations[i])
		if err != nil {
			return nil, fmt.Errorf("destinations: %s: %w", o.Destinations[i].Name, err)
		}
		s.destinations = append(s.destinations, d)
	}
	o.Registry.MustRegister(s.metrics)
	return s, nil
}

func (s *Service) open(c *Destination) (*destination, error) {
	d := &destination{
		Destination: c, customers: s.o.Customers, metrics: s.metrics, state: &footfallv1.DestinationState{},
		limiter: newLimiter(c), requestPermit: s.o.Permit, profile: s.o.Profile, recommend: s.o.Recommend,
		maxPending: max(defaultPending, pendingBatches*c.Batch/s.o.Shards),
	}
	if s.o.Permit == nil {
		d.requestPermit = s.Permit
	}
	if c.Batch > 1 {
		d.batcher = newBatcher(d, s.o.BatchWait)
	}
	s.metrics.init(c.Name)
	if c.URL == RabbitMQ {
		if s.o.Broker == nil {
			return nil, errors.New("url: rabbitmq needs a log.url on RabbitMQ")
		}
		d.gate, d.target = newGate(brokerCalls, s.o.Backoff, s.o.Now), &queue{s.o.Broker, s.o.Encode}
		return d, nil
	}
	// The idle connections of several nodes would exceed the cluster's limit.
	calls, keepAlive := cmp.Or(c.Connections, webhookCalls), c.Connections == 0 || s.o.Permit == nil
	hook, err := newWebhook(c, calls, keepAlive, s.o.Encode, s.o.Now)
	d.gate, d.target = newGate(calls, s.o.Backoff, s.o.Now), hook
	return d, err
}

// Deliver delivers the transitions of a shard until ctx ends. The owner of the shard calls it while
// the shard is active.
func (s *Service) Deliver(ctx context.Context, shard int, epoch uint64) {
	resync, err := s.o.Customers.AwaitResync(ctx, shard)
	if err != nil {
		return // the term has ended
	}
	t := &term{ctx: ctx, shard: shard, epoch: epoch, log: newShardLog(s.o.Store, shard, epoch, resync)}
	s.mu.Lock()
	s.terms[shard] = t
	s.mu.Unlock()
	var work sync.WaitGroup
	work.Go(func() {
		for _, w := range s.start(ctx, t) {
			work.Go(func() { w.run(ctx) })
		}
	})
	s.follow(ctx, t)
	work.Wait()
	s.mu.Lock()
	delete(s.terms, shard)
	s.mu.Unlock()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalWriteTimeout)
	defer cancel()
	_ = s.writePositions(last, []*term{t})
}

// start creates the workers of a shard. It waits until the node knows which destinations are
// paused.
func (s *Service) start(ctx context.Context, t *term) []*worker {
	select {
	case <-s.statesRead:
	case <-ctx.Done():
		return nil
	}
	stored, err := s.loadPositions(ctx, t)
	if err != nil {
		return nil
	}
	workers := make([]*worker, len(s.destinations))
	for i, d := range s.destinations {
		workers[i] = newWorker(d, t.log, stored[d.Name], func(ctx context.Context) { _ = s.writePositions(ctx, []*term{t}) }, s.o.Logger)
	}
	t.workers.Store(&workers)
	return workers
}

// loadPositions returns the stored positions of all destinations. It retries until ctx ends.
func (s *Service) loadPositions(ctx context.Context, t *term) (map[string]*footfallv1.Delivery, error) {
	var rows []messages.DeliveryRow
	err := retry(ctx, backoff.NewConstantBackOff(storeBackoff), func() (err error) {
		rows, err = s.o.Store.Deliveries(ctx, t.shard, t.epoch)
		s.o.Health.Report(ctx, health.Destinations, "the positions of destinations cannot be read", err)
		return err
	})
	if err != nil {
		return nil, err
	}
	out := map[string]*footfallv1.Delivery{}
	for _, row := range rows {
		d := &footfallv1.Delivery{}
		if err := d.UnmarshalVT(row.Body); err != nil {
			s.o.Logger.Error("a position is damaged: the destination begins at the end of the log", "shard", t.shard, "destination", row.Destination, "error", err)
			continue
		}
		out[row.Destination] = d
	}
	return out, nil
}

// follow notifies the readers of a shard of new transitions, and deletes old ones, until ctx ends.
func (s *Service) follow(ctx context.Context, t *term) {
	expire := time.NewTicker(expireInterval)
	defer expire.Stop()
	committed := s.o.Committed(t.shard)
	for {
		select {
		case <-committed:
			t.log.markCommitted()
			s.mu.Lock()
			close(s.grown)
			s.grown = make(chan struct{})
			s.mu.Unlock()
		case <-expire.C:
			err := s.expire(ctx, t)
			s.o.Health.Report(ctx, health.Transitions, "old transitions cannot be deleted", err)
			if err != nil && ctx.Err() == nil {
				s.o.Logger.Warn("old transitions could not be deleted: the node retries in a minute", "shard", t.shard, "error", err)
			}
		case <-ctx.Done():
			return
		}
	}
}

// expire deletes a shard's transitions that are past their retention and contained in the last
// checkpoint.
func (s *Service) expire(ctx context.Context, t *term) error {
	if t.workers.Load() == nil && len(s.destinations) > 0 {
		return nil // the destinations' positions are not loaded yet
	}
	old := s.o.Now().Add(-s.o.Retention)
	after, checkpointed := uint64(0), uint64(0)
	for limit := 1; ; limit = pageSize { // usually not even the oldest has expired
		found, err := t.log.load(ctx, after, limit)
		if err != nil {
			return err
		}
		n := 0
		for n < len(found) && found[n].GetTime().AsTime().Before(old) {
			n++
		}
		if n > 0 && checkpointed == 0 {
			meta, err := s.o.Store.Load(ctx, t.shard, t.epoch)
			if err != nil {
				return err
			}
			checkpointed = meta.GetTransitions()
		}
		for n > 0 && found[n-1].GetSequence() > checkpointed {
			n--
		}
		if n == 0 {
			return nil
		}
		after = found[n-1].GetSequence()
		for _, w := range t.all() {
			s.metrics.lost.WithLabelValues(w.d.Name).Add(float64(w.expire(found[:n])))
		}
		_ = s.writePositions(ctx, []*term{t}) // first, so that a crash does not hide the loss
		if err := s.o.Store.DeleteTransitions(ctx, t.shard, t.epoch, after); err != nil {
			return err
		}
		if n < len(found) {
			return nil
		}
	}
}

// Run writes the positions of all shards and reads the destinations' states until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	if len(s.destinations) == 0 {
		<-ctx.Done()
		return nil
	}
	t := time.NewTicker(syncInterval)
	defer t.Stop()
	markRead := sync.OnceFunc(func() { close(s.statesRead) })
	for {
		err := errors.Join(s.readStates(ctx), s.loadCampaigns(ctx))
		s.o.Health.Report(ctx, health.Destinations, "the states of destinations cannot be read", err)
		if err == nil {
			markRead()
		} else if ctx.Err() == nil {
			s.o.Logger.Warn("the states of destinations could not be read: the node retries", "error", err)
		}
		terms := s.ownedTerms()
		s.o.Health.Report(ctx, health.Destinations, "the positions of destinations cannot be written", s.writePositions(ctx, terms))
		for _, d := range s.destinations {
			s.o.Health.Report(ctx, health.Destinations, "destination "+d.Name+" gets no transitions", d.deliveryError(terms))
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// deliveryError returns why the destination gets no transitions of these shards; nil if it gets
// them, is paused, or nothing waits for it.
func (d *destination) deliveryError(terms []*term) error {
	if d.currentState().GetPaused() {
		return nil
	}
	state, lastErr, _ := d.gate.status()
	failing, refusing := state == stateFailing, d.gate.refusing()
	for _, t := range terms {
		for _, w := range t.all() {
			if w.d != d {
				continue
			}
			w.mu.Lock()
			waiting, setAside, err := len(w.pending) > 0, len(w.position.GetSetAside()) > 0, w.readErr
			w.mu.Unlock()
			if err != nil {
				return err
			}
			if failing && waiting || refusing && setAside {
				return errors.New(lastErr)
			}
		}
	}
	return nil
}

// ownedTerms returns the terms of all owned shards.
func (s *Service) ownedTerms() []*term {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]*term, 0, len(s.terms))
	for _, t := range s.terms {
		out = append(out, t)
	}
	return out
}

// writePositions writes the changed positions, in one transaction per database. It logs its errors
// and returns one of them; the next call writes those positions again.
func (s *Service) writePositions(ctx context.Context, terms []*term) (failure error) {
	if !acquire(ctx, s.writing) {
		return nil
	}
	defer func() { <-s.writing }()
	var (
		batches []messages.ShardTransitions
		written [][]*worker
	)
	for _, t := range terms {
		batch := messages.ShardTransitions{Shard: t.shard, Epoch: t.epoch}
		var workers []*worker
		for _, w := range t.all() {
			row, err := w.takeRow()
			if err != nil {
				s.o.Logger.Error("a position could not be encoded", "shard", t.shard, "destination", w.d.Name, "error", err)
			}
			if row != nil {
				batch.Deliveries, workers = append(batch.Deliveries, *row), append(workers, w)
			}
		}
		if len(workers) > 0 {
			batches, written = append(batches, batch), append(written, workers)
		}
	}
	if len(batches) == 0 {
		return nil
	}
	for i, err := range s.o.Store.AppendTransitions(ctx, batches) {
		if err == nil {
			continue
		}
		for _, w := range written[i] {
			w.markUnwritten()
		}
		if !messages.IsFenced(err) && ctx.Err() == nil {
			s.o.Logger.Warn("the positions of destinations could not be written: the node retries", "shard", batches[i].Shard, "error", err)
			failure = err
		}
	}
	return failure
}
