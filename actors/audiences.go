package actors

import (
	"context"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/messages"
)

// SetAudiences replaces the rules of the audiences. The shards compare all customers with changed rules. Before the first call nobody enters or
// leaves an audience: call it before shards are acquired, or else they compare all customers afterwards.
func (h *Host) SetAudiences(set *audiences.Set) {
	h.audiences.Store(set)
	for _, s := range h.shards {
		s.send(setAudiences{set: set})
	}
}

// Audiences returns the present rules; nil before the first call of SetAudiences.
func (h *Host) Audiences() *audiences.Set { return h.audiences.Load() }

// AudienceSizes returns the numbers of members of a shard by audience, and whether its customers are still being compared with changed rules. The
// error is *NotActiveError if this node does not serve the shard.
func (h *Host) AudienceSizes(shard int) (sizes map[string]uint64, evaluating bool, err error) {
	s := h.shards[shard]
	now := s.sizes.Load()
	if st := s.read(); st.State != messages.ShardActive || now == nil {
		return nil, true, &NotActiveError{Shard: shard, State: st.State, Err: st.Err}
	}
	return now.customers, now.evaluating, nil
}

// Committed returns a channel that receives a value after transitions of a shard were committed. It has room for one value, and one reader.
func (h *Host) Committed(shard int) <-chan struct{} { return h.shards[shard].committed }

// Transitions returns at most limit transitions of a shard of this node with sequences above after, in order.
func (h *Host) Transitions(ctx context.Context, shard int, after uint64, limit int) ([]messages.TransitionRow, error) {
	st := h.shards[shard].read()
	if st.State != messages.ShardActive {
		return nil, &NotActiveError{Shard: shard, State: st.State, Err: st.Err}
	}
	return h.store.Transitions(ctx, shard, st.Epoch, after, limit)
}

// prompt reports whether one more customer may be decided right after a change.
func (h *Host) prompt() bool { return h.prompted.Add(1) <= promptDecisions }

// AudiencesAt returns the audiences to which a customer with a state and scores would belong at a time, Unix milliseconds, by the present rules.
func (h *Host) AudiencesAt(a *Answer, at int64) (out []audiences.Member) {
	set := h.audiences.Load()
	if set == nil {
		return nil
	}
	source := expression.Source{ID: a.CustomerID, Record: a.Record, Calendar: a.Calendar, At: at, Gaps: h.gaps.Load(), Value: h.value.Load()}
	for _, s := range a.Scores {
		source.AddScore(s.Model, s.Value, h.segmentNames(s.Model, s.Version))
	}
	var facts expression.Facts
	facts.Load(set.Needs(), &source)
	changes, _ := set.Decide(nil, &facts, a.Calendar, nil)
	for _, c := range changes {
		out = append(out, audiences.Member{Name: c.Audience.Name, Key: c.Audience.Key, Since: at, Cause: audiences.Rule, Values: c.Values})
	}
	return out
}
