package actors

import (
	"context"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// SetRules appends rules to the log of every shard. They apply to the events after them.
func (h *Host) SetRules(ctx context.Context, rules *footfallv1.Rules) error {
	if _, err := behavior.CalendarOf(rules); err != nil {
		return err
	}
	return h.each(func(s *shard) error {
		return s.appendControl(ctx, &footfallv1.Control{Node: h.cfg.Node, Kind: &footfallv1.Control_Rules{Rules: rules}})
	})
}

// Rules returns the rules that a shard of this node has folded last. Errors: *NotActiveError, or that
// of ctx.
func (h *Host) Rules(ctx context.Context, shard int) (*footfallv1.LogRules, error) {
	reply := make(chan response[*footfallv1.LogRules], 1)
	h.shards[shard].send(getRules{reply: reply})
	return awaitResponse(ctx, reply)
}

func (s *shard) rules() *footfallv1.LogRules {
	var meta footfallv1.CheckpointMeta
	s.fold.Save(&meta)
	return &footfallv1.LogRules{Rules: meta.GetRules(), LastTick: meta.GetLastTick()}
}

// EventRules returns the rules by which endpoints refuse events: the rules that a shard of this node has
// folded last. On a node without active shards they are [messages.NoRules]: the owner of the event's
// shard decides.
func (h *Host) EventRules() *messages.Rules {
	if r := h.rules.Load(); r != nil {
		return r
	}
	return messages.NoRules
}

// refreshRules forgets the rules after the last shard has left.
func (h *Host) refreshRules() {
	for _, s := range h.shards {
		if r := s.read().rules; r != nil {
			h.rules.Store(r)
			return
		}
	}
	h.rules.Store(nil)
}
