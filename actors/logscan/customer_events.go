package logscan

import (
	"context"
	"errors"
	"math"

	"footfall/messages"
)

// ErrDropped reports that the requested outcomes were deleted, because their reader has moved past
// them.
var ErrDropped = errors.New("the outcomes of the events were dropped")

// ReadCustomerEvents calls each with the events of some customers, from a log position up to the
// shard's last checkpoint. It returns [ErrDropped] if some of their outcomes were deleted. owned
// says whether this node owns the shard, and so may recover missing outcomes.
func (s *Scanner) ReadCustomerEvents(ctx context.Context, shard int, owned bool, from messages.LogPosition, customers map[string]bool, each func(*Event) error) error {
	_, epoch, err := s.store.Owner(ctx, shard)
	if err != nil || epoch == 0 {
		return err
	}
	meta, err := s.store.Load(ctx, shard, epoch)
	if err != nil {
		return err
	}
	for from.Next < meta.GetNextOffset() {
		parts, err := s.outcomesAfter(ctx, shard, epoch, from.Next)
		if err != nil {
			return err
		}
		if len(parts) == 0 || parts[0].GetFirst() > from.Next {
			if from.Next > 0 || len(parts) == 0 || !owned {
				return ErrDropped
			}
			// The log begins with messages from before KeepOutcomes, or from a restore.
			if from, err = s.recoverOutcomes(ctx, shard, epoch, from, parts[0].Start()); err != nil && !errors.Is(err, ErrSkipped) {
				return err
			}
			continue
		}
		if from, err = s.readParts(ctx, shard, from, parts, &eventReader{limit: math.MaxInt, each: func(ev *Event) error {
			if !customers[ev.CustomerID] {
				return nil
			}
			return each(ev)
		}}); err != nil {
			return err
		}
	}
	return nil
}
