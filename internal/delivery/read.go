package delivery

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

const (
	// readTimeout bounds how long Read waits for transitions.
	readTimeout = 5 * time.Second
	// maxRead bounds the transitions of one response.
	maxRead = 1000
)

// Read returns the transitions after the given positions in this node's shards, without the entries
// and values of erased customers. If there are none, it waits for up to five seconds.
func (s *Service) Read(ctx context.Context, r *footfallv1.ReadTransitionsRequest) (*footfallv1.ReadTransitionsResponse, error) {
	waiting, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	limit := max(1, maxRead/max(1, len(r.GetAfter()))) // for each shard, so that a busy one does not delay the others
	for {
		s.mu.Lock()
		grown := s.grown
		s.mu.Unlock()
		out := &footfallv1.ReadTransitionsResponse{}
		moved, began := false, false
		for _, at := range r.GetAfter() {
			s.mu.Lock()
			t := s.terms[int(at.GetShard())]
			s.mu.Unlock()
			if t == nil {
				moved = true
				continue
			}
			end, err := t.log.lastSequence(ctx)
			if err != nil {
				return nil, err
			}
			next := &footfallv1.TransitionPosition{Shard: at.GetShard(), Sequence: max(at.GetSequence(), t.log.beforeResync())}
			if at.GetEnd() || at.GetSequence() > end { // the position may come from other data
				next.Sequence, began = end, true
			}
			found, err := t.log.read(ctx, next.GetSequence(), limit)
			if err != nil {
				return nil, err
			}
			if len(found) > 0 {
				next.Sequence = found[len(found)-1].GetSequence()
			}
			moved = moved || len(found) > 0 // the position has moved, even if none of them is shown
			if found, err = screenFeed(s.o.Customers, t.shard, found); err != nil {
				moved = true // the shard is leaving: the client reads it from the next owner
				continue
			}
			out.Transitions, out.Next = append(out.Transitions, found...), append(out.Next, next)
		}
		if len(out.GetTransitions()) > 0 || moved || began {
			return out, nil
		}
		select {
		case <-grown:
		case <-waiting.Done():
			return out, ctx.Err()
		}
	}
}

// Shards returns the owned shards in which every destination has a stored position.
func (s *Service) Shards() (out []uint32) {
	for _, t := range s.ownedTerms() {
		workers := t.all()
		if len(workers) == len(s.destinations) && !slices.ContainsFunc(workers, func(w *worker) bool { return !w.isLocated() }) {
			out = append(out, uint32(t.shard))
		}
	}
	slices.Sort(out)
	return out
}

// Destinations returns the status of all destinations, summed over this node's shards.
func (s *Service) Destinations() []*footfallv1.Destination {
	out := make([]*footfallv1.Destination, len(s.destinations))
	for i, d := range s.destinations {
		out[i] = &footfallv1.Destination{
			Name: d.Name, Kind: d.kind(), Url: d.shownURL(), Audiences: d.Audiences, Changes: d.Changes, Causes: d.Causes,
			Purpose: d.Purpose, Fields: d.Fields, Batch: uint32(d.Batch), Rate: d.Rate, Connections: uint32(d.Connections),
		}
		p := s.progress(d)
		out[i].Waiting, out[i].Delivered, out[i].Failed, out[i].Lost = p.waiting, p.delivered, p.setAside, p.lost
		out[i].OldestSeconds, out[i].Suppressed = s.age(p), p.suppressed
		var failedAt time.Time
		if out[i].State, out[i].LastError, failedAt = d.gate.status(); !failedAt.IsZero() {
			out[i].LastErrorTime = timestamppb.New(failedAt)
		}
		if d.currentState().GetPaused() {
			out[i].State = statePaused
		}
	}
	return out
}

// progress sums up the workers of a destination.
func (s *Service) progress(d *destination) (sum progress) {
	sum.suppressed = map[string]uint64{}
	for _, w := range s.workers(d) {
		p := w.progress()
		sum.waiting += p.waiting
		sum.delivered += p.delivered
		sum.setAside += p.setAside
		sum.lost += p.lost
		for reason, n := range p.suppressed {
			sum.suppressed[reason] += n
		}
		if !p.oldest.IsZero() && (sum.oldest.IsZero() || p.oldest.Before(sum.oldest)) {
			sum.oldest = p.oldest
		}
	}
	return sum
}

// age returns the age of the oldest waiting transition, in seconds.
func (s *Service) age(p progress) float64 {
	if p.oldest.IsZero() {
		return 0
	}
	return max(0, s.o.Now().Sub(p.oldest).Seconds())
}

// Failed returns calls to a destination that are set aside, oldest first.
func (s *Service) Failed(ctx context.Context, name string, limit int) (calls []*footfallv1.FailedCall, more bool, err error) {
	d, err := s.find(name)
	if err != nil {
		return nil, false, err
	}
	type refused struct {
		log *shardLog
		*footfallv1.SetAside
	}
	var all []refused
	for _, w := range s.workers(d) {
		for _, aside := range w.setAsideCalls() {
			all = append(all, refused{w.log, aside})
		}
	}
	slices.SortFunc(all, func(a, b refused) int {
		return cmp.Or(cmp.Compare(a.GetTimeMs(), b.GetTimeMs()), cmp.Compare(a.GetId(), b.GetId()))
	})
	more = len(all) > limit
	for _, r := range all[:min(limit, len(all))] {
		call := &footfallv1.FailedCall{
			Transition: &footfallv1.Transition{Id: r.GetId(), CustomerId: r.GetRecordId(), RecordId: r.GetRecordId(), Shard: uint32(r.log.shard), Sequence: r.GetSequence()},
			Reason:     r.GetReason(), Attempts: r.GetAttempts(), Time: timestamppb.New(time.UnixMilli(r.GetTimeMs())),
		}
		found, err := r.log.read(ctx, r.GetSequence()-1, 1)
		if err != nil {
			return nil, false, err
		}
		if len(found) == 1 && found[0].GetId() == r.GetId() {
			isErased, err := findErased(s.o.Customers, r.log.shard, found[0])
			if err != nil {
				continue // the shard is leaving
			}
			if call.Transition = publicForm(found[0], isErased[0]); isErased[0] {
				call.Reason = "the customer was erased" // the receiver's response may quote personal values
			}
		}
		calls = append(calls, call)
	}
	return calls, more, nil
}

// Retry queues the set-aside calls with the given transition IDs again, or all without IDs. It
// returns their number.
func (s *Service) Retry(name string, ids []string) (uint64, error) {
	d, err := s.find(name)
	if err != nil {
		return 0, err
	}
	count := 0
	for _, w := range s.workers(d) {
		count += w.retrySetAside(ids)
	}
	return uint64(count), nil
}
