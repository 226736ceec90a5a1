package export

import (
	"context"
	"errors"
	"iter"

	"footfall/actors"
	"footfall/behavior"
	"footfall/store"
)

// StoppedNode is the data of a stopped node: its log, and the store with the base snapshots of the log.
type StoppedNode struct {
	// Config needs Shards, Location, Currency and Now.
	Config actors.Config
	Log    store.Log
	Store  store.CheckpointStore
}

// Features replays the logs of all shards in parallel and writes rows like the function [Features], without labels,
// for each selected day that has ended in the log. Day 1 is the first day that ends in the log. If a shard has not
// ended a day, its customers have no rows for it.
func (n StoppedNode) Features(ctx context.Context, days Days, w Writer, progress ProgressFunc) (int, error) {
	out := rowWriter{w: w, progress: progress}
	shards := make([]*shardDays, n.Config.Shards)
	for i := range shards {
		shards[i] = n.replay(ctx, i)
		defer shards[i].stop()
	}
	// The days of each shard increase, so the next day is the earliest one among the shards.
	var first int32
	for begun := false; ; begun = true {
		var (
			day int32
			cal *behavior.Calendar
		)
		open := false
		for _, s := range shards {
			if err := s.err; err != nil {
				return out.total, err
			}
			if s.open && (!open || s.day < day) {
				day, cal, open = s.day, s.calendar, true
			}
		}
		if !open || days.To != 0 && day > days.To {
			return out.total, nil
		}
		if !begun {
			first = day
		}
		if days.includes(day) {
			if err := out.write(customersAt(shards, day), first, day, cal); err != nil {
				return out.total, err
			}
		}
		for _, s := range shards {
			if s.open && s.day == day {
				s.next()
			}
		}
	}
}

// customersAt yields the customers of all shards that have reached the end of a day, in order of ID.
func customersAt(shards []*shardDays, day int32) iter.Seq2[string, behavior.Record] {
	return sorted(func(yield func(string, behavior.Record) bool) {
		for _, s := range shards {
			if !s.open || s.day != day {
				continue
			}
			for id, rec := range s.customers {
				if !yield(id, rec) {
					return
				}
			}
		}
	})
}

// shardDays steps through the log of a shard, from the end of one day to the next. While open is set, customers has
// the state at the end of day.
type shardDays struct {
	open      bool
	day       int32
	calendar  *behavior.Calendar
	customers iter.Seq2[string, behavior.Record]
	err       error // why the replay ended before the end of the log

	pull func() (struct{}, bool)
	stop func()
}

// replay starts to replay the log of a shard and steps to the end of its first day.
func (n StoppedNode) replay(ctx context.Context, shard int) *shardDays {
	s := &shardDays{}
	stopped := errors.New("stopped")
	s.pull, s.stop = iter.Pull(func(yield func(struct{}) bool) {
		s.err = actors.Replay(ctx, n.Config, shard, n.Log, n.Store, func(day int32, cal *behavior.Calendar, each iter.Seq2[string, behavior.Record]) error {
			s.day, s.calendar, s.customers = day, cal, each
			if !yield(struct{}{}) {
				return stopped
			}
			return nil
		})
	})
	s.next()
	return s
}

func (s *shardDays) next() { _, s.open = s.pull() }
