package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// recovery measures how fast shards replay their logs, and how soon a node with a million customers
// on disk answers.
func (s *Suite) recovery(ctx context.Context) error {
	if err := s.replay(ctx); err != nil {
		return err
	}
	return s.restart(ctx)
}

// replay removes all checkpoints, so that the shards replay their logs from the beginning.
func (s *Suite) replay(ctx context.Context) error {
	n := s.size(3_000_000)
	dir, remove, err := s.dir("replay")
	if err != nil {
		return err
	}
	defer remove()
	msgs, err := batched(newEventGenerator(s.size(100_000), n, 365), n)
	if err != nil {
		return err
	}
	r, err := s.open(ctx, dir, nil)
	if err != nil {
		return err
	}
	if err := publish(ctx, r.storage.Log, slices.Values(msgs)); err != nil {
		return err
	}
	if err := r.close(ctx); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(dir, "store")); err != nil {
		return err
	}
	u := measure()
	if r, err = s.open(ctx, dir, nil); err != nil { // returns once every shard has replayed its log
		return err
	}
	wall, _ := u.since()
	if got := applied(r.host); got != uint64(n) {
		return fmt.Errorf("the shards applied %d events, not %d", got, n)
	}
	s.add(Row{Group: "recovery", Name: "replay of the log without a checkpoint", Value: perSecond(n, wall), Unit: "events/s"}.atLeast(1e6, "1M"))
	return r.close(ctx)
}

// restart measures the start of shards that have a million customers on disk.
func (s *Suite) restart(ctx context.Context) error {
	customers, n := s.size(1_000_000), s.size(3_000_000)
	dir, remove, err := s.dir("restart")
	if err != nil {
		return err
	}
	defer remove()
	m := newEventGenerator(customers, n, 365)
	r, err := s.open(ctx, dir, nil)
	if err != nil {
		return err
	}
	for done := 0; done < n; done += s.size(500_000) {
		msgs, err := batched(m, s.size(500_000))
		if err != nil {
			return err
		}
		if err := publish(ctx, r.storage.Log, slices.Values(msgs)); err != nil {
			return err
		}
	}
	if err := r.host.WaitIdle(ctx, false); err != nil {
		return err
	}
	if err := r.close(ctx); err != nil {
		return err
	}
	began := time.Now()
	if r, err = s.open(ctx, dir, nil); err != nil {
		return err
	}
	ready := time.Since(began)
	if _, err := r.host.AskMany(ctx, []string{m.next().GetCustomerId()}); err != nil {
		return err
	}
	answered := time.Since(began)
	s.add(Row{Group: "recovery", Name: fmt.Sprintf("start with %s customers on disk, every shard active", count(customers)), Value: ready.Seconds(), Unit: "s"}.atMost(2, "2 s"))
	s.add(Row{Group: "recovery", Name: "  until the first query is answered", Value: answered.Seconds(), Unit: "s"})
	return r.close(ctx)
}
