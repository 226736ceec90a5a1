package actors

import (
	"context"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/behavior/catalogue"
	"footfall/messages"
)

// SetAudiences replaces the rules of the audiences, and the shards compare all customers with the
// rules that changed. Nobody enters or leaves an audience before the first call. Call it before
// acquiring shards, to save them a comparison of all customers.
func (h *Host) SetAudiences(set *audiences.Set) { h.audiences.SetRules(set) }

func (h *Host) sendAudiences(set *audiences.Set) {
	for _, s := range h.shards {
		s.send(setAudiences{set: set})
	}
}

// SetCatalogue replaces the product catalogue. Lists use it at once, and audiences once the changes
// pause: see [audiences.Binder]. Call it before the first SetAudiences.
func (h *Host) SetCatalogue(c *catalogue.Catalogue) { h.audiences.SetCatalogue(c, h.cfg.Now()) }

// FlushCatalogue declares the catalogue loaded: audiences use it at once.
func (h *Host) FlushCatalogue() { h.audiences.Flush() }

// Catalogue returns the product catalogue; nil before the first SetCatalogue.
func (h *Host) Catalogue() *catalogue.Catalogue { return h.audiences.Catalogue() }

// AudienceSizes returns the numbers of members of a shard by audience, and whether its customers
// are still being compared with changed rules. The error is *NotActiveError if this node does not
// serve the shard.
func (h *Host) AudienceSizes(shard int) (sizes map[string]uint64, evaluating bool, err error) {
	s := h.shards[shard]
	pending, set, now := h.audiences.Pending(), h.audiences.Set(), s.sizes.Load()
	if st := s.loadStatus(); st.State != messages.ShardActive || now == nil {
		return nil, true, &NotActiveError{Shard: shard, State: st.State, Err: st.Err}
	}
	sizes = make(map[string]uint64, len(now.customers))
	for name, customers := range now.customers {
		sizes[name] = customers.Load()
	}
	return sizes, now.evaluating || pending || now.set != set, nil
}

// Committed returns a channel that receives a value after transitions of a shard were committed. It
// buffers one value and is meant for one reader.
func (h *Host) Committed(shard int) <-chan struct{} { return h.shards[shard].committed }

// Transitions returns at most limit transitions of a shard of this node with sequences above after,
// in order.
func (h *Host) Transitions(ctx context.Context, shard int, after uint64, limit int) ([]messages.TransitionRow, error) {
	st := h.shards[shard].loadStatus()
	if st.State != messages.ShardActive {
		return nil, &NotActiveError{Shard: shard, State: st.State, Err: st.Err}
	}
	return h.store.Transitions(ctx, shard, st.Epoch, after, limit)
}

func (h *Host) writeTransitions(ctx context.Context, batches []messages.ShardTransitions) []error {
	began := h.cfg.Now()
	defer func() { h.cfg.Metrics.observeCommit(h.cfg.Now().Sub(began)) }()
	return h.store.AppendTransitions(ctx, batches)
}

// allowPromptDecision reports whether one more customer may be decided without delay.
func (h *Host) allowPromptDecision() bool { return h.promptDecisions.Add(1) <= maxPromptDecisions }

// AudiencesAt returns the audiences to which a customer would belong under the current rules at a
// time, in Unix milliseconds.
func (h *Host) AudiencesAt(a *Answer, at int64) (out []audiences.Member) {
	set := h.audiences.Set()
	if set == nil {
		return nil
	}
	source := expression.Source{ID: a.CustomerID, History: a.History(), Calendar: a.Calendar, At: at, Shop: set.Shop(), Catalogue: set.Catalogue()}
	for _, s := range a.Scores {
		source.AddScore(s.Model, s.Value, s.Time, h.meaning(s.Model, s.Version))
	}
	var facts expression.Facts
	facts.Load(set.Needs(), &source)
	changes, _ := set.Decide(nil, &facts, a.Calendar, nil)
	for _, c := range changes {
		out = append(out, audiences.Member{Name: c.Audience.Name, Key: c.Audience.Key, Since: at, Cause: audiences.Rule, Values: c.Values})
	}
	return out
}
