package warehouse

import (
	"context"

	"footfall/actors/audiences"
	"footfall/messages/footfallv1"
)

// readTransitions adds the transitions of a shard that are not written yet.
func (g *group) readTransitions(ctx context.Context, c *chunk, shard int, epoch uint64) error {
	at := g.positionAfter(c, shard)
	before := at.Transitions
	for {
		page, err := g.Store.Transitions(ctx, shard, epoch, at.Transitions, 1000)
		if g.lostShard(err, epoch, shard) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, row := range page {
			at.Transitions = row.Seq
			var t footfallv1.Transition
			if err := t.UnmarshalVT(row.Body); err != nil {
				return err
			}
			// An erase would keep the customer's ID, and a changed consent changes no membership.
			if t.GetCause() != audiences.Erase.String() && t.GetRouting().GetPurpose() == "" {
				c.transitions = append(c.transitions, transitionRow(&t))
			}
		}
		if len(page) == 0 {
			break
		}
	}
	if at.Transitions != before {
		c.positions[shard] = at
	}
	return nil
}

func transitionRow(t *footfallv1.Transition) Transition {
	return Transition{
		ID: t.GetId(), Audience: t.GetAudience(), CustomerID: t.GetRecordId(),
		Change: t.GetChange(), Cause: t.GetCause(), Time: t.GetTime().AsTime(), AsOf: t.GetAsOf().AsTime(),
		Numbers: t.GetValues(), Texts: t.GetTexts(),
		Shard: int32(t.GetShard()), LogOffset: t.GetOffset(), Sequence: int64(t.GetSequence()),
	}
}
