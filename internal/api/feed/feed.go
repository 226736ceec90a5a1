// Package feed merges the transitions of all shards into one resumable stream per client.
package feed

import (
	"context"
	"errors"
	"slices"
	"time"

	"footfall/internal/api/routing"
	"footfall/messages/footfallv1"
)

const (
	// maxFeeds bounds the live feeds of a node.
	maxFeeds = 1000
	// heartbeatInterval is how often a feed sends its position, so that proxies keep the connection
	// open.
	heartbeatInterval = 15 * time.Second
	// retryInterval is how often a feed retries shards whose owner did not answer.
	retryInterval = 50 * time.Millisecond
	// readTimeout bounds one long poll of another node.
	readTimeout = 20 * time.Second
)

// ErrTooMany reports that the node serves the maximum number of feeds.
var ErrTooMany = errors.New("the node has too many live feeds: use another one")

// Reader reads the transitions of this node's shards. *delivery.Service implements it.
type Reader interface {
	// Read returns the transitions after some positions. If there are none, it waits briefly.
	Read(ctx context.Context, r *footfallv1.ReadTransitionsRequest) (*footfallv1.ReadTransitionsResponse, error)
}

// EmitFunc sends transitions and the position after them to the client. It is called without
// transitions once the positions of all shards are known, and as a heartbeat.
type EmitFunc func(found []*footfallv1.Transition, position string) error

// Service runs the live feeds of a node.
type Service struct {
	shards int
	router *routing.Router
	local  Reader
	// permits limits the number of feeds.
	permits chan struct{}
}

// New returns the feeds of a node in a cluster with a number of shards.
func New(shards int, router *routing.Router, local Reader) *Service {
	return &Service{shards: shards, router: router, local: local, permits: make(chan struct{}, maxFeeds)}
}

// MaxRecent is the maximum of [Query.Recent].
const MaxRecent = 100

// Query selects the transitions of a feed.
type Query struct {
	// After is the position to resume at; empty means from now on.
	After string
	// Audiences filters the transitions; empty means all.
	Audiences []string
	// Recent is the number of past transitions of each shard that a new feed begins with.
	Recent uint64
}

// Watch emits the transitions of a query until ctx ends.
func (s *Service) Watch(ctx context.Context, q Query, emit EmitFunc) error {
	at, err := parsePosition(q.After, s.shards)
	if err != nil {
		return err
	}
	select {
	case s.permits <- struct{}{}:
		defer func() { <-s.permits }()
	default:
		return ErrTooMany
	}
	f := &feed{s: s, at: at, emit: emit, query: q, results: make(chan *pendingRead), reading: map[routing.Target]context.CancelFunc{}}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return f.run(ctx)
}

// feed merges the transitions of all shards for one client, while the shards may move between the
// nodes.
//
//	located ──► read from the owner, one call for all shards of a node ──► emit ──┐
//	   ▲                                                                          │
//	   └────────────── again; after a backoff if the owner did not answer ◄───────┘
type feed struct {
	s *Service
	// at has the position in each shard.
	at    []*footfallv1.TransitionPosition
	emit  EmitFunc
	query Query

	results chan *pendingRead
	// reading cancels the pending read of each owner.
	reading map[routing.Target]context.CancelFunc
}

// pendingRead is one long poll of an owner for some of its shards.
type pendingRead struct {
	from     routing.Target
	shards   []int
	response *footfallv1.ReadTransitionsResponse
	// replaced is set if the read was cancelled, so that one new read covers all shards of the
	// owner.
	replaced bool
}

func (f *feed) run(ctx context.Context) error {
	idle := make([]int, len(f.at))
	for shard := range idle {
		idle[shard] = shard
	}
	var (
		unserved    []int // shards whose owner did not answer
		began       bool
		first       = time.NewTimer(time.Second) // a shard without an owner must not keep the client waiting
		retryTicker = time.NewTicker(retryInterval)
		heartbeat   = time.NewTicker(heartbeatInterval)
	)
	defer first.Stop()
	defer retryTicker.Stop()
	defer heartbeat.Stop()
	for {
		unserved = append(unserved, f.startReads(ctx, idle)...)
		idle = nil
		var retry <-chan time.Time
		if len(unserved) > 0 {
			retry = retryTicker.C
		}
		select {
		case r := <-f.results:
			delete(f.reading, r.from)
			answered, err := f.handleResponse(r)
			if err != nil {
				return err
			}
			if r.replaced { // for the shards that came to this owner
				idle, unserved = append(idle, unserved...), nil
			}
			for _, shard := range r.shards {
				if answered[shard] || r.replaced {
					idle = append(idle, shard)
				} else {
					unserved = append(unserved, shard)
				}
			}
			if !began && !slices.ContainsFunc(f.at, (*footfallv1.TransitionPosition).GetEnd) {
				began = true
				if err := f.emit(nil, f.position()); err != nil {
					return err
				}
			}
		case <-first.C:
			if !began {
				if err := f.emit(nil, f.position()); err != nil {
					return err
				}
			}
		case <-retry:
			idle, unserved = unserved, nil
		case <-heartbeat.C:
			if err := f.emit(nil, f.position()); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// startReads starts one read per owner. It returns the shards that it could not start a read for.
func (f *feed) startReads(ctx context.Context, shards []int) (unowned []int) {
	byTarget := map[routing.Target][]int{}
	for _, shard := range shards {
		t := f.s.router.SettledOwner(shard)
		byTarget[t] = append(byTarget[t], shard)
	}
	for t, shards := range byTarget {
		if t == (routing.Target{}) {
			unowned = append(unowned, shards...)
			continue
		}
		if cancel := f.reading[t]; cancel != nil {
			cancel() // its shards come back at once
			unowned = append(unowned, shards...)
			continue
		}
		r := &pendingRead{from: t, shards: shards}
		request := &footfallv1.ReadTransitionsRequest{}
		for _, shard := range shards {
			request.After = append(request.After, f.at[shard])
		}
		reading, cancel := context.WithCancel(ctx)
		f.reading[t] = cancel
		go func() {
			defer cancel()
			r.response = f.s.readFrom(reading, t, request)
			r.replaced = reading.Err() != nil
			select {
			case f.results <- r:
			case <-ctx.Done():
			}
		}()
	}
	return unowned
}

// handleResponse emits the transitions of a response. It returns the shards that the node owned.
func (f *feed) handleResponse(r *pendingRead) (answered map[int]bool, err error) {
	answered = map[int]bool{}
	found := r.response.GetTransitions()
	for _, next := range r.response.GetNext() {
		if shard := int(next.GetShard()); slices.Contains(r.shards, shard) {
			if f.query.Recent > 0 && f.at[shard].GetEnd() { // the shard's end is known now: rewind
				next.Sequence -= min(f.query.Recent, next.GetSequence())
				found = slices.DeleteFunc(found, func(t *footfallv1.Transition) bool { return t.GetShard() == next.GetShard() })
			}
			f.at[shard], answered[shard] = next, true
		}
	}
	if len(f.query.Audiences) > 0 {
		found = slices.DeleteFunc(found, func(t *footfallv1.Transition) bool {
			return t.GetResync() == nil && !slices.Contains(f.query.Audiences, t.GetAudience())
		})
	}
	if len(found) == 0 {
		return answered, nil
	}
	return answered, f.emit(found, f.position())
}

// readFrom reads transitions from the owner of their shards. It returns nil if the owner does not
// answer.
func (s *Service) readFrom(ctx context.Context, t routing.Target, r *footfallv1.ReadTransitionsRequest) *footfallv1.ReadTransitionsResponse {
	if t.Local {
		response, err := s.local.Read(ctx, r)
		if err != nil {
			return nil
		}
		return response
	}
	ctx, conn, err := s.router.Connect(ctx, t.Address)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	response, err := footfallv1.NewNodeServiceClient(conn).ReadTransitions(ctx, r)
	if err != nil {
		return nil
	}
	return response
}
