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
	return h.forEachShard(func(s *shard) error {
		return s.appendControl(ctx, &footfallv1.Control{Node: h.cfg.Node, Kind: &footfallv1.Control_Rules{Rules: rules}})
	})
}

// Rules returns the current rules of a shard of this node. The error is a *NotActiveError or the
// error of ctx.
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

// EventRules returns the rules by which the API validates events: the latest rules that a shard of
// this node has folded. A node without active shards returns [messages.NoRules] and leaves the
// validation to the owner of the event's shard.
func (h *Host) EventRules() *messages.Rules {
	if r := h.rules.Load(); r != nil {
		return r
	}
	return messages.NoRules
}

// refreshRules copies the rules of any active shard, or clears them if there is none.
func (h *Host) refreshRules() {
	for _, s := range h.shards {
		if r := s.loadStatus().rules; r != nil {
			h.rules.Store(r)
			return
		}
	}
	h.rules.Store(nil)
}
