package storage

import (
	"context"
	"errors"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// deadLetterPage is how many dead letters are read at once. A crash can undo the removal of at most
// one page. Those dead letters are processed again, and the fold counts their events once.
const deadLetterPage = 16

// DeadLetters reads and removes the dead letters in a checkpoint store.
type DeadLetters struct {
	store  store.DeadLetterStore
	shards int
}

// DeadLetters returns the dead letters of all shards.
func (s *Storage) DeadLetters() *DeadLetters { return DeadLettersOf(s.Store, s.shards) }

// DeadLettersOf returns the dead letters of a store with a number of shards.
func DeadLettersOf(s store.DeadLetterStore, shards int) *DeadLetters {
	return &DeadLetters{store: s, shards: shards}
}

// Process calls do with every dead letter in order of shard and position, until do returns
// StopProcessing or an error. It removes the dead letters for which do returned RemoveDeadLetter,
// at the latest 16 dead letters later, also when an error follows.
func (d *DeadLetters) Process(ctx context.Context, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) error {
	for shard := range d.shards {
		more, err := d.processShard(ctx, shard, do)
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// ProcessShard is Process for the dead letters of one shard.
func (d *DeadLetters) ProcessShard(ctx context.Context, shard int, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) error {
	_, err := d.processShard(ctx, shard, do)
	return err
}

// processShard implements ProcessShard. more is false once do has returned StopProcessing.
func (d *DeadLetters) processShard(ctx context.Context, shard int, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) (more bool, err error) {
	var from messages.Position
	for {
		page, err := d.store.DeadLetters(ctx, shard, from, deadLetterPage)
		if err != nil || len(page) == 0 {
			return true, err
		}
		more, remove, err := processPage(shard, page, do)
		if len(remove) > 0 {
			// Even if the caller has cancelled ctx, the replacements are already published.
			err = errors.Join(err, d.store.RemoveDeadLetters(context.WithoutCancel(ctx), shard, remove))
		}
		if err != nil || !more {
			return false, err
		}
		from = page[len(page)-1].Position
		from.Index++
	}
}

// processPage calls do with each dead letter and returns the positions to remove, even if it also
// returns an error.
func processPage(shard int, page []messages.DeadLetter, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) (more bool, remove []messages.Position, err error) {
	for i := range page {
		action, err := do(page[i].Proto(shard))
		switch {
		case err != nil || action == messages.StopProcessing:
			return false, remove, err
		case action == messages.RemoveDeadLetter:
			remove = append(remove, page[i].Position)
		}
	}
	return true, remove, nil
}
