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
	// purchasesOnly leaves out the memberships, and the pages of a shared ID.
	purchasesOnly bool
	answers       []*Answer
	reply         chan error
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
	q.run()
	return true
}

func (s *shard) notResident(id string) bool {
	_, ok := s.residents.Find(id)
	return !ok
}

// run answers for each customer as soon as it is resident or known to be absent.
func (q *query) run() {
	s := q.shard
	if s.state != messages.ShardActive {
		q.reply <- s.notActiveError()
		return
	}
	s.work.Queries++
	q.answers = make([]*Answer, len(q.ids))
	missing, t := 0, s.term
	for i, id := range q.ids {
		if s.residents.Complete || !s.notResident(id) {
			q.answers[i] = q.answer(id)
			continue
		}
		missing++
		s.loader.want(id, func() {
			if t == s.term {
				q.answers[i] = q.answer(id)
			}
			if missing--; missing > 0 {
				return
			}
			if t == s.term && s.state == messages.ShardActive {
				q.reply <- nil
			} else { // a later term has to read the customers itself
				q.run()
			}
		})
	}
	if missing == 0 {
		q.reply <- nil
	}
}

// answer returns the state of a resident customer, or nil.
func (q *query) answer(id string) *Answer {
	s, now := q.shard, q.shard.host.cfg.Now().UnixMilli()
	slot, ok := s.residents.Find(id)
	if !ok {
		return nil
	}
	cell := s.residents.At(slot)
	cell.Set(residents.Used)
	if s.fold.Expired(id, cell.Record()) {
		return nil
	}
	if other := cell.Record().Redirect(); other != "" {
		return &Answer{CustomerID: id, Shard: s.id, Epoch: s.epoch, Redirect: other}
	}
	if !cell.Record().Exists() {
		return nil
	}
	scores := s.pipeline.models.Decode(cell.Scores())
	slices.SortFunc(scores, func(a, b fold.Score) int { return strings.Compare(a.Model, b.Model) })
	rec := behavior.Record(slices.Clone(cell.Record()))
	a := &Answer{
		CustomerID: id, Shard: s.id, Epoch: s.epoch, Record: rec, Scores: scores, Calendar: s.fold.Calendar,
		AsOf: s.fold.AsOf(rec.LastEvent(), now), Next: s.fold.Next,
	}
	if q.withPages && (!q.purchasesOnly || !rec.Shared()) {
		a.Pages = s.copyResidentPages(id, rec)
	}
	if d := &s.decisions; !d.disabled() && !q.purchasesOnly {
		a.Audiences = d.set.Members(cell.Memberships())
		_, a.Due = d.evaluate(d.set, id, cell.Value(), 0)
	}
	return a
}
