package actors

import (
	"context"
	"time"

	"footfall/actors/audiences"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// settledValue is the shard value with the rules of the last comparison that had a changed rule,
// and the sequence of the last transition at its end. It is a CheckpointMeta with only these fields.
//
// Audiences count as evaluating until the value is stored. Without it, a new owner whose checkpoint
// is older would take the rule for changed, and give the entries of replayed events the cause rule,
// which most destinations skip.
const settledValue = "audiences/settled"

// settling tracks the writes of settledValue.
type settling struct {
	// unsaved is the value to write, writing the one in flight; both may be nil.
	unsaved, writing *footfallv1.CheckpointMeta
	retryAt          time.Time
	// sequence is the last transition at the time of the restored digests.
	sequence uint64
}

// settleRules records that every customer was compared with the current rules.
func (d *decisions) settleRules() {
	value := &footfallv1.CheckpointMeta{Transitions: d.lastApplied}
	for _, a := range d.set.Audiences() {
		if a.Err != nil {
			continue
		}
		m := d.membersOf(a.Key, a.Name)
		if m.settled != a.Digest {
			d.settling.unsaved = value
		}
		m.digest, m.settled = a.Digest, a.Digest
		value.Evaluated = append(value.Evaluated, &footfallv1.EvaluatedAudience{Name: a.Name, Settled: a.Digest})
	}
}

// saveSettled starts a write of settledValue if one is due.
func (d *decisions) saveSettled(now time.Time) {
	s, w := d.shard, &d.settling
	if w.unsaved == nil || w.writing != nil || now.Before(w.retryAt) || s.state != messages.ShardActive {
		return
	}
	w.writing = w.unsaved
	t, epoch, value := s.term, s.epoch, w.unsaved
	s.background.Go(func() {
		body, err := value.MarshalVT()
		if err == nil {
			err = s.host.store.PutValues(s.host.ctx, s.id, epoch, []messages.ShardValue{{Name: settledValue, Body: body}})
		}
		s.send(rulesSettled{inTerm{t}, err})
	})
}

// onSettled handles the result of saveSettled.
func (d *decisions) onSettled(err error) {
	s, w := d.shard, &d.settling
	current := w.writing == w.unsaved
	s.report("the results of comparisons cannot be written", err)
	switch w.writing = nil; {
	case s.state != messages.ShardActive: // its last checkpoint has the digests
	case messages.IsFenced(err):
		s.fail(err)
	case err != nil:
		s.logger.Warn("the result of a comparison could not be written; retrying", "error", err)
		w.retryAt = s.host.cfg.Now().Add(retryBackoff)
	case current:
		w.unsaved = nil
		d.publishSizes()
	}
}

// loadSettled returns settledValue, which is empty if it was never written.
func loadSettled(ctx context.Context, from store.ValueStore, shard int, epoch uint64) (*footfallv1.CheckpointMeta, error) {
	m := &footfallv1.CheckpointMeta{}
	values, err := from.Values(ctx, shard, epoch, settledValue, "", 1)
	if err != nil || len(values) == 0 {
		return m, err
	}
	return m, m.UnmarshalVT(values[0].Body)
}

// restoreSettled continues from settledValue, unless the checkpoint has later transitions. The
// comparison is repeated nevertheless, for its due times.
func (d *decisions) restoreSettled(m *footfallv1.CheckpointMeta) {
	if m.GetTransitions() < d.lastApplied {
		return
	}
	d.settling.sequence = m.GetTransitions()
	for _, e := range m.GetEvaluated() {
		if a := d.membersOf(audiences.KeyOf(e.GetName()), e.GetName()); a.settled != e.GetSettled() {
			a.digest, a.settled = 0, e.GetSettled()
		}
	}
}

// unsettle lets a rule count as changed again if a stored transition shows a later change.
func (d *decisions) unsettle(t *footfallv1.Transition) {
	if t.GetCause() != audiences.Rule.String() || t.GetSequence() <= d.settling.sequence {
		return
	}
	if a := d.membersOf(audiences.KeyOf(t.GetAudience()), t.GetAudience()); a.digest == 0 {
		a.settled = 0
	}
}
