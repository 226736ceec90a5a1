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
// The comparison ends only once the value is stored. Otherwise a new owner whose checkpoint is older
// would take the rule for changed, and give the entries of replayed events the cause rule, which
// most destinations skip.
const settledValue = "audiences/settled"

// settling tracks the writes of settledValue.
type settling struct {
	writing bool
	retryAt time.Time
	// run is the comparison whose result is stored.
	run int
	// sequence is the last transition at the time of the restored digests.
	sequence uint64
}

// settleRules reports whether the store knows that no rule counts as changed after the running
// comparison. If not, it starts the write.
func (d *decisions) settleRules() bool {
	s, w := d.shard, &d.settling
	m, changed := &footfallv1.CheckpointMeta{Transitions: d.lastApplied}, false
	for _, a := range d.set.Audiences() {
		if a.Err == nil {
			m.Evaluated = append(m.Evaluated, &footfallv1.EvaluatedAudience{Name: a.Name, Settled: a.Digest})
			changed = changed || d.membersOf(a.Key, a.Name).settled != a.Digest
		}
	}
	if !changed || w.run == d.comparison.run {
		return true
	}
	if w.writing || s.host.cfg.Now().Before(w.retryAt) {
		return false
	}
	w.writing = true
	t, epoch, run := s.term, s.epoch, d.comparison.run
	s.background.Go(func() {
		body, err := m.MarshalVT()
		if err == nil {
			err = s.host.store.PutValues(s.host.ctx, s.id, epoch, []messages.ShardValue{{Name: settledValue, Body: body}})
		}
		s.send(rulesSettled{inTerm{t}, run, err})
	})
	return false
}

// onSettled handles the result of the write for a comparison.
func (d *decisions) onSettled(run int, err error) {
	switch d.settling.writing = false; {
	case err == nil:
		d.settling.run = run
	case messages.IsFenced(err):
		d.shard.fail(err)
	default:
		d.shard.logger.Warn("the result of a comparison could not be written; retrying", "error", err)
		d.settling.retryAt = d.shard.host.cfg.Now().Add(retryBackoff)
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
