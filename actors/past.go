package actors

import (
	"context"
	"errors"
	"math"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// ErrDropped reports that another reader does not need a part of the log any more: it has got further.
var ErrDropped = errors.New("the outcomes of the events were dropped")

// ReadKept calls each with the events of some customers that a shard has folded from a log position on. The shard may be on another node: then the
// events since its last checkpoint are missing. The error is [ErrDropped] if DropFolded has dropped a part of them.
func (h *Host) ReadKept(ctx context.Context, shard int, from messages.LogPosition, customers map[string]bool, each func(*LogEvent) error) error {
	if h.ShardStatus(shard).State == messages.ShardActive {
		if err := h.CheckpointShard(ctx, shard); err != nil {
			return err
		}
	}
	_, epoch, err := h.store.Owner(ctx, shard)
	if err != nil || epoch == 0 {
		return err
	}
	meta, err := h.store.Load(ctx, shard, epoch)
	if err != nil {
		return err
	}
	for from.Next < meta.GetNextOffset() {
		parts, err := h.outcomesAfter(ctx, shard, epoch, from.Next)
		if err != nil {
			return err
		}
		if len(parts) == 0 || parts[0].GetFirst() > from.Next {
			if from.Next > 0 || len(parts) == 0 || h.ShardStatus(shard).State != messages.ShardActive {
				return ErrDropped
			}
			// The log begins with messages from before KeepOutcomes, or from a restore.
			if from, err = h.recoverOutcomes(ctx, shard, epoch, from, parts[0].begin()); err != nil {
				return err
			}
			continue
		}
		if from, err = h.readParts(ctx, shard, from, parts, math.MaxInt, func(ev *LogEvent) error {
			if !customers[ev.CustomerID] {
				return nil
			}
			return each(ev)
		}); err != nil {
			return err
		}
	}
	return nil
}

// FoldCustomer returns the state of a customer after events, whatever IDs they name.
func FoldCustomer(id string, cal *behavior.Calendar, events []*footfallv1.Event) (behavior.Record, error) {
	re := replay{fold: &fold{calendar: cal}, customers: map[string]*behavior.Record{}}
	for _, ev := range events {
		if err := behavior.Flatten(ev, &re.fold.event); err != nil {
			return nil, err
		}
		re.apply(id, &re.fold.event, 0)
	}
	return re.record(id), nil
}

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
