package actors

import (
	"context"
	"slices"
	"strings"

	"footfall/actors/fold"
	"footfall/actors/residents"
	"footfall/actors/telemetry"
	"footfall/behavior"
	"footfall/messages"
)

// ask answers a query for one customer.
func (s *shard) ask(ctx context.Context, q *query) (*Answer, error) {
	found, err := s.query(ctx, q)
	if err != nil {
		return nil, err
	}
	if found[0] == nil {
		return nil, &NotFoundError{q.ids[0]}
	}
	return found[0], nil
}

// query returns the states of customers of the shard, nil for an unknown or erased one. Any
// goroutine may call it.
func (s *shard) query(ctx context.Context, q *query) ([]*Answer, error) {
	if s.queries.Add(1) > maxQueries {
		s.queries.Add(-1)
		return nil, &BusyError{s.id}
	}
	defer s.queries.Add(-1)
	span := s.startQuerySpan(ctx, len(q.ids))
	q.shard, q.reply = s, make(chan error, 1)
	if !q.tryInline() {
		s.send(queryCustomers{query: q})
	}
	err := await(ctx, q.reply)
	telemetry.EndSpan(span, err)
	if err != nil {
		return nil, err
	}
	return q.answers, nil
}

// query is a request for the state of customers. Until reply has a value, its fields belong to the
// goroutine that holds shard.stateMu.
type query struct {
	shard *shard
	ids   []string
	// withPages adds the resident pages of the order history to the answers.
	withPages bool
	absent    map[string]bool // customers that the store does not have
	answers   []*Answer
	reply     chan error
}

// tryInline answers in the caller's goroutine, between two messages of the shard, which saves two
// goroutine switches. It reports false if the shard is busy or a customer may have to be loaded;
// then the query goes through the mailbox.
func (q *query) tryInline() (answered bool) {
	s := q.shard
	if !s.stateMu.TryLock() {
		return false
	}
	defer s.stateMu.Unlock()
	defer s.recoverPanic()
	if s.state != messages.ShardActive || !s.residents.Complete && slices.ContainsFunc(q.ids, s.notResident) {
		return false
	}
	q.answer()
	return true
}

func (s *shard) notResident(id string) bool {
	_, ok := s.residents.Find(id)
	return !ok
}

// run answers if every customer is resident or known to be absent. Otherwise it loads the missing
// customers and starts over, because others may have been evicted meanwhile.
func (q *query) run() {
	s := q.shard
	if s.state != messages.ShardActive {
		q.reply <- s.notActiveError()
		return
	}
	missing, t := 0, s.term
	for _, id := range q.ids {
		if _, ok := s.residents.Find(id); ok || s.residents.Complete || q.absent[id] {
			continue
		}
		missing++
		s.loader.want(id, func() {
			if _, ok := s.residents.Find(id); !ok && t == s.term { // a later term has to read it itself
				if q.absent == nil {
					q.absent = map[string]bool{}
				}
				q.absent[id] = true
			}
			if missing--; missing == 0 {
				q.run()
			}
		})
	}
	if missing == 0 {
		q.answer()
	}
}

func (q *query) answer() {
	s := q.shard
	s.work.Queries++
	now := s.host.cfg.Now().UnixMilli()
	q.answers = make([]*Answer, len(q.ids))
	for i, id := range q.ids {
		slot, ok := s.residents.Find(id)
		if !ok {
			continue
		}
		cell := s.residents.At(slot)
		cell.Set(residents.Used)
		if s.fold.Expired(id, cell.Record()) {
			continue
		}
		if other := cell.Record().Redirect(); other != "" {
			q.answers[i] = &Answer{CustomerID: id, Shard: s.id, Epoch: s.epoch, Redirect: other}
			continue
		}
		if !cell.Record().Exists() {
			continue
		}
		scores := s.pipeline.models.Decode(cell.Scores())
		slices.SortFunc(scores, func(a, b fold.Score) int { return strings.Compare(a.Model, b.Model) })
		rec := behavior.Record(slices.Clone(cell.Record()))
		q.answers[i] = &Answer{
			CustomerID: id, Shard: s.id, Epoch: s.epoch, Record: rec, Scores: scores, Calendar: s.fold.Calendar,
			AsOf: s.fold.AsOf(rec.LastEvent(), now), Next: s.fold.Next,
		}
		if q.withPages {
			q.answers[i].Pages = s.copyResidentPages(id, rec)
		}
		if d := &s.decisions; !d.disabled() {
			q.answers[i].Audiences = d.set.Members(cell.Memberships())
			_, q.answers[i].Due = d.evaluate(d.set, id, cell.Value(), 0)
		}
	}
	q.reply <- nil
}
