package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"footfall/actors"
	"footfall/actors/audiences"
	"footfall/messages/footfallv1"
)

// audiences measures the cost of evaluating the shipped audiences: ingest with and without them,
// interleaved, and how long a change waits for a decision meanwhile.
func (s *Suite) audiences(ctx context.Context) error {
	set, faults := audiences.Compile(audiences.Shipped())
	if len(faults) > 0 {
		return errors.Join(faults...)
	}
	customers, n := s.size(100_000), s.size(2_000_000)
	msgs, err := batched(newEventGenerator(customers, n, 1), n) // the events of a day: in a year of events, most decisions would be changes
	if err != nil {
		return err
	}
	rounds := 7
	if s.Quick {
		rounds = 3
	}
	var rates [2][]float64 // without, with
	var waits []float64
	for round := range rounds {
		s.say("  audiences: round %d of %d", round+1, rounds)
		for i := range rates {
			with := (round + i) % 2 // the order alternates, since a run may slow down the next one
			one := &audiences.Set{}
			if with == 1 {
				one = set
			}
			rate, wait, err := s.ingestWithAudiences(ctx, msgs, n, one)
			if err != nil {
				return err
			}
			rates[with] = append(rates[with], rate)
			if with == 1 {
				waits = append(waits, wait.Seconds()*1e3)
			}
		}
	}
	s.add(Row{
		Group: "audiences", Name: fmt.Sprintf("ingest with the %d shipped audiences, %s customers, per core", len(set.Audiences()), count(customers)),
		Value: medianOf(rates[1]), Unit: "events/s", Limit: medianOf(rates[0]), Against: "the same without",
	}.ratioAtLeast(.85))
	s.add(Row{Group: "audiences", Name: "longest wait of a change for its decision meanwhile", Value: medianOf(waits), Unit: "ms"}.atMost(1000, "1 s"))
	return nil
}

// ingestWithAudiences ingests messages and returns events per second of CPU time for the second
// half, and how long a change has waited for its decision at most.
func (s *Suite) ingestWithAudiences(ctx context.Context, msgs []shardMessage, n int, set *audiences.Set) (rate float64, wait time.Duration, err error) {
	dir, remove, err := s.dir("audiences")
	if err != nil {
		return 0, 0, err
	}
	defer remove()
	r, err := s.openWithAudiences(ctx, dir, set)
	if err != nil {
		return 0, 0, err
	}
	known := len(msgs) / 2 // the first order of each customer, which changes several audiences, is in the first half
	if err := errors.Join(publish(ctx, r.storage.Log, slices.Values(msgs[:known])), r.host.WaitIdle(ctx, true)); err != nil {
		return 0, 0, errors.Join(err, r.close(ctx))
	}
	runtime.GC()
	watched, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for t := time.NewTicker(20 * time.Millisecond); watched.Err() == nil; <-t.C {
			for _, st := range r.host.Status() {
				wait = max(wait, st.OldestUndecided)
			}
		}
	})
	u := measure()
	err = errors.Join(publish(ctx, r.storage.Log, slices.Values(msgs[known:])), r.host.WaitIdle(ctx, true))
	_, cpu := u.since()
	stop()
	watching.Wait()
	return perSecond(n/2, cpu), wait, errors.Join(err, r.close(ctx))
}

// openWithAudiences is open with audiences, which the host has before it acquires shards.
func (s *Suite) openWithAudiences(ctx context.Context, dir string, set *audiences.Set) (r *engine, err error) {
	r = &engine{}
	if r.storage, err = s.openStorage(dir); err != nil {
		return nil, err
	}
	if r.host, err = actors.NewHost(s.hostConfig(), r.storage.Log, r.storage.Store, nil); err != nil {
		return nil, errors.Join(err, r.storage.Close())
	}
	r.host.SetAudiences(set)
	return r, r.host.Start(ctx)
}

// newRule measures the time from a new rule until all customers are compared with it.
func (s *Suite) newRule(ctx context.Context) error {
	set, errs := audiences.Compile(audiences.Shipped())
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	customers := s.size(1_000_000)
	dir, remove, err := s.dir("rule")
	if err != nil {
		return err
	}
	defer remove()
	r, err := s.openWithAudiences(ctx, dir, set)
	if err != nil {
		return err
	}
	events := newEventGenerator(customers, 3*customers, 84)
	for range 10 {
		msgs, err := batched(events, 3*customers/10)
		if err != nil {
			return err
		}
		if err := publish(ctx, r.storage.Log, slices.Values(msgs)); err != nil {
			return err
		}
	}
	if err := errors.Join(r.host.WaitIdle(ctx, true), r.host.Checkpoint(ctx)); err != nil {
		return err
	}
	rules := slices.Clone(audiences.Shipped())
	for _, a := range []*footfallv1.Audience{{Name: "good", Where: "spend_84 > 60 && purchases >= 4"}, {Name: "by_product", Where: byProduct}} {
		rules = append(rules, a)
		if err := s.addRule(ctx, r.host, rules, customers); err != nil {
			return err
		}
	}
	return r.close(ctx)
}

// addRule measures how long the shards take to evaluate the last of the rules, which is new.
func (s *Suite) addRule(ctx context.Context, h *actors.Host, rules []*footfallv1.Audience, customers int) error {
	set, faults := audiences.Compile(rules)
	if len(faults) > 0 {
		return errors.Join(faults...)
	}
	added, u := rules[len(rules)-1], measure()
	h.SetAudiences(set)
	if err := h.WaitIdle(ctx, true); err != nil {
		return err
	}
	wall, cpu := u.since()
	members := uint64(0)
	for shard := range shards {
		sizes, _, err := h.AudienceSizes(shard)
		if err != nil {
			return err
		}
		members += sizes[added.GetName()]
	}
	s.add(Row{
		Group: "audiences", Name: fmt.Sprintf("a new rule for %s customers, of whom %s enter: %s", count(customers), count(int(members)), added.GetWhere()),
		Value: wall.Seconds(), Unit: "s",
	}.atMost(5, "5 s"))
	s.add(Row{Group: "audiences", Name: "  CPU time of that", Value: cpu.Seconds(), Unit: "s"})
	return nil
}
