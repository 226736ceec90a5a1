package api

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// maxFeeds bounds the live feeds of a node.
	maxFeeds = 1000
	// slowReader ends the feed of a client that does not read for so long. It can continue at its last position.
	slowReader = 10 * time.Second
	// heartbeat is the time after which a feed without transitions sends its position, so that proxies keep the connection.
	heartbeat = 15 * time.Second
)

// feed merges the transitions of all shards for one client, while the shards may move between the nodes.
//
//	located ──► read from the owner, one call for all shards of a node ──► emit ──┐
//	   ▲                                                                          │
//	   └────────────── again; after a pause if the owner did not answer ◄─────────┘
type feed struct {
	s *Audiences
	// at has the position in each shard.
	at []*footfallv1.TransitionPosition
	// emit gets transitions, and the position after them. It gets none when the positions of all shards are known, and as a heartbeat.
	emit func(found []*footfallv1.Transition, position string) error
	// only has the audiences of the feed; empty means all.
	only []string
	// recent is the number of past transitions of each shard with which a new feed begins.
	recent uint64

	results chan *feedRead
	// reading has the call to each owner.
	reading map[target]context.CancelFunc
}

// feedRead is a call to the owner of shards.
type feedRead struct {
	from     target
	shards   []int
	response *footfallv1.ReadTransitionsResponse
	// replaced: it was cancelled, so that one call reads all shards of the owner.
	replaced bool
}

// maxRecent bounds the past transitions of each shard with which a feed may begin.
const maxRecent = 100

// feedQuery holds the parameters of a feed: its position, and the fields of [feed] with these names.
type feedQuery struct {
	after  string
	only   []string
	recent uint64
}

// watch sends transitions after a position until ctx ends; without a position those from now on.
func (s *Audiences) watch(ctx context.Context, q feedQuery, emit func([]*footfallv1.Transition, string) error) error {
	at, err := s.parsePosition(q.after)
	if err != nil {
		return err
	}
	select {
	case s.feeds <- struct{}{}:
		defer func() { <-s.feeds }()
	default:
		return status.Error(codes.ResourceExhausted, "the node has too many live feeds: use another one")
	}
	f := &feed{s: s, at: at, emit: emit, only: q.only, recent: q.recent, results: make(chan *feedRead), reading: map[target]context.CancelFunc{}}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return f.run(ctx)
}

func (f *feed) run(ctx context.Context) error {
	idle := make([]int, len(f.at))
	for shard := range idle {
		idle[shard] = shard
	}
	var (
		resting []int // shards whose owner did not answer
		began   bool
		first   = time.NewTimer(time.Second) // a shard without an owner must not keep the client waiting
		again   = time.NewTicker(pauseMost)
		beat    = time.NewTicker(heartbeat)
	)
	defer first.Stop()
	defer again.Stop()
	defer beat.Stop()
	for {
		resting = append(resting, f.read(ctx, idle)...)
		idle = nil
		var retry <-chan time.Time
		if len(resting) > 0 {
			retry = again.C
		}
		select {
		case r := <-f.results:
			delete(f.reading, r.from)
			answered, err := f.take(r)
			if err != nil {
				return err
			}
			if r.replaced { // for the shards that came to this owner
				idle, resting = append(idle, resting...), nil
			}
			for _, shard := range r.shards {
				if answered[shard] || r.replaced {
					idle = append(idle, shard)
				} else {
					resting = append(resting, shard)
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
			idle, resting = resting, nil
		case <-beat.C:
			if err := f.emit(nil, f.position()); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// read calls the owners of shards. It returns the shards without a known owner.
func (f *feed) read(ctx context.Context, shards []int) (unowned []int) {
	byTarget := map[target][]int{}
	for _, shard := range shards {
		t := f.s.locate(shard)
		byTarget[t] = append(byTarget[t], shard)
	}
	for t, shards := range byTarget {
		if t == (target{}) {
			unowned = append(unowned, shards...)
			continue
		}
		if cancel := f.reading[t]; cancel != nil {
			cancel() // its shards come back at once
			unowned = append(unowned, shards...)
			continue
		}
		r := &feedRead{from: t, shards: shards}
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

// take emits the transitions of a response. It returns the shards that the node owned.
func (f *feed) take(r *feedRead) (answered map[int]bool, err error) {
	answered = map[int]bool{}
	found := r.response.GetTransitions()
	for _, next := range r.response.GetNext() {
		if shard := int(next.GetShard()); slices.Contains(r.shards, shard) {
			if f.recent > 0 && f.at[shard].GetEnd() { // the shard's end is known now: rewind
				next.Sequence -= min(f.recent, next.GetSequence())
				found = slices.DeleteFunc(found, func(t *footfallv1.Transition) bool { return t.GetShard() == next.GetShard() })
			}
			f.at[shard], answered[shard] = next, true
		}
	}
	if len(f.only) > 0 {
		found = slices.DeleteFunc(found, func(t *footfallv1.Transition) bool { return !slices.Contains(f.only, t.GetAudience()) })
	}
	if len(found) == 0 {
		return answered, nil
	}
	return answered, f.emit(found, f.position())
}

// locate returns the node that probably owns a shard.
func (s *Audiences) locate(shard int) target {
	if s.nodes == nil {
		return target{local: true}
	}
	switch l := s.nodes.Locate(shard); {
	case l.Here:
		return target{local: true}
	case l.Leaving || l.Coming || l.Owner == s.nodes.name:
		return target{}
	default:
		return target{address: l.Address}
	}
}

// readFrom reads transitions from the owner of their shards; nil if it does not answer.
func (s *Audiences) readFrom(ctx context.Context, t target, r *footfallv1.ReadTransitionsRequest) *footfallv1.ReadTransitionsResponse {
	if t.local {
		response, err := s.delivery.Read(ctx, r)
		if err != nil {
			return nil
		}
		return response
	}
	conn, err := s.nodes.Conn(t.address)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.nodes.forward(ctx), 2*slowReader)
	defer cancel()
	response, err := footfallv1.NewNodeServiceClient(conn).ReadTransitions(ctx, r)
	if err != nil {
		return nil
	}
	return response
}

// positionVersion begins an encoded position.
const positionVersion = 1

// position encodes the positions of all shards. A shard whose end is not known yet has 0, the others their sequence plus 1.
func (f *feed) position() string {
	b := make([]byte, 1, 1+3*len(f.at))
	b[0] = positionVersion
	for _, at := range f.at {
		next := at.GetSequence() + 1
		if at.GetEnd() {
			next = 0
		}
		b = binary.AppendUvarint(b, next)
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

func (s *Audiences) parsePosition(text string) ([]*footfallv1.TransitionPosition, error) {
	at := make([]*footfallv1.TransitionPosition, s.id.Shards)
	for shard := range at {
		at[shard] = &footfallv1.TransitionPosition{Shard: uint32(shard), End: true}
	}
	if text == "" {
		return at, nil
	}
	fault := &messages.FieldError{Field: "after", Reason: "is not a position of this cluster's transitions: use one from an earlier response, or none"}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) == 0 || b[0] != positionVersion {
		return nil, fault
	}
	b = b[1:]
	for _, p := range at {
		next, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, fault
		}
		if b = b[n:]; next > 0 {
			p.Sequence, p.End = next-1, false
		}
	}
	if len(b) > 0 {
		return nil, fault
	}
	return at, nil
}

// WatchTransitions implements the gRPC service.
func (s *Audiences) WatchTransitions(r *footfallv1.WatchTransitionsRequest, stream footfallv1.AudienceService_WatchTransitionsServer) error {
	return s.watch(stream.Context(), feedQuery{after: r.GetAfter(), only: r.GetAudiences()}, func(found []*footfallv1.Transition, position string) error {
		sent := make(chan error, 1)
		go func() {
			var err error
			for i, t := range found {
				response := &footfallv1.WatchTransitionsResponse{Transition: t}
				if i == len(found)-1 {
					response.Position = position
				}
				if err = stream.Send(response); err != nil {
					break
				}
			}
			if len(found) == 0 {
				err = stream.Send(&footfallv1.WatchTransitionsResponse{Position: position})
			}
			sent <- err
		}()
		limit := time.NewTimer(slowReader)
		defer limit.Stop()
		select {
		case err := <-sent:
			return err
		case <-limit.C:
			return status.Error(codes.ResourceExhausted, "the client reads too slowly: continue after the last position")
		}
	})
}

// serveTransitions serves the transitions as server-sent events.
func (s *Audiences) serveTransitions(i *interceptor, w http.ResponseWriter, r *http.Request) {
	q, err := feedParameters(r)
	if err != nil {
		writeError(w, statusOf(err))
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	go func() {
		select {
		case <-i.stopping:
			cancel()
		case <-ctx.Done():
		}
	}()
	control := http.NewResponseController(w)
	begun := false
	err = s.watch(ctx, q, func(found []*footfallv1.Transition, position string) error {
		// The server's limits are for short requests.
		if err := errors.Join(control.SetReadDeadline(time.Time{}), control.SetWriteDeadline(time.Now().Add(slowReader))); err != nil {
			return err
		}
		if !begun {
			begun = true
			w.Header().Set("Content-Type", "text/event-stream")
			w.Header().Set("Cache-Control", "no-store")
			w.Header().Set("X-Accel-Buffering", "no") // nginx would hold events back
		}
		var b []byte
		for i, t := range found {
			if i == len(found)-1 {
				b = append(append(append(b, "id: "...), position...), '\n')
			}
			b = append(marshaler.Append(append(b, "data: "...), t), "\n\n"...)
		}
		if len(found) == 0 { // an event without data only sets the position
			b = append(append(append(b, ":\nid: "...), position...), "\n\n"...)
		}
		if _, err := w.Write(b); err != nil {
			return err
		}
		return control.Flush()
	})
	switch {
	case r.Context().Err() != nil:
	case !begun:
		writeError(w, statusOf(err))
	default: // the node stops, or the client reads too slowly
		_, _ = w.Write([]byte("retry: 1000\n\n")) // the client may be gone
	}
}

// feedParameters returns the parameters of a request for server-sent events.
func feedParameters(r *http.Request) (q feedQuery, err error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return q, &messages.FieldError{Reason: "the query is malformed"}
	}
	q.after = r.Header.Get("Last-Event-ID")
	for name, values := range query {
		switch name {
		case "after":
			if q.after == "" { // a client that connects again sends both
				q.after = values[0]
			}
		case "audiences":
			for _, v := range values {
				q.only = append(q.only, strings.Split(v, ",")...)
			}
		case "recent":
			if q.recent, err = strconv.ParseUint(values[0], 10, 64); err != nil || q.recent > maxRecent {
				return q, &messages.FieldError{Field: name, Reason: fmt.Sprintf("%q is not a number from 0 to %d", values[0], maxRecent)}
			}
		default:
			return q, &messages.FieldError{Field: name, Reason: "no such parameter: the call takes after, audiences, recent"}
		}
	}
	return q, nil
}
