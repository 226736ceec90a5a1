package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"footfall/actors"
	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
	"footfall/messages/footfallv1"
)

// lists measures counts and lists of customers by expression, with a million customers in memory
// and then on disk.
func (s *Suite) lists(ctx context.Context) (err error) {
	customers, n := s.size(1_000_000), s.size(3_000_000)
	dir, remove, err := s.dir("lists")
	if err != nil {
		return err
	}
	defer remove()
	r, err := s.open(ctx, dir, nil)
	if err != nil {
		return err
	}
	for m, done := newEventGenerator(customers, n, 365), 0; done < n; done += s.size(500_000) {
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
	err = s.listResident(ctx, r.host)
	if err := errors.Join(err, r.close(ctx)); err != nil {
		return err
	}
	cfg := s.hostConfig()
	cfg.MemoryBudget = 1 // each shard gets its minimum budget
	if r, err = s.openWith(ctx, dir, cfg, nil); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.close(ctx)) }()
	u, listed := measure(), 0
	err = eachShard(ctx, func(ctx context.Context, shard int) (int, error) {
		sel, total := listing.Request{Limit: 2000}, 0
		for {
			page, err := r.host.Select(ctx, shard, &sel)
			if err != nil || !page.More {
				return total + len(page.Customers), err
			}
			total += len(page.Customers)
			sel.After = &page.Customers[len(page.Customers)-1].Place
		}
	}, &listed)
	if err != nil {
		return err
	}
	wall, cpu := u.since()
	s.add(Row{Group: "lists", Name: "all customers who are on disk only, page by page", Value: perSecond(listed, wall), Unit: "customers/s"}.atLeast(200_000, "200k"))
	s.add(Row{Group: "lists", Name: "  the same per core", Value: perSecond(listed, cpu), Unit: "customers/s"})
	return s.countCustomers(ctx, r.host, "on disk", byProduct, 5)
}

// eachShard calls do for all shards at once, and adds up its results.
func eachShard(ctx context.Context, do func(ctx context.Context, shard int) (int, error), sum *int) error {
	g, ctx := errgroup.WithContext(ctx)
	results := make([]int, shards)
	for shard := range shards {
		g.Go(func() (err error) {
			results[shard], err = do(ctx, shard)
			return err
		})
	}
	err := g.Wait()
	for _, n := range results {
		*sum += n
	}
	return err
}

// byProduct is a condition that reads every order line.
const byProduct = `orders.product("1000001").count() > 0 && orders.product("1000002").count() == 0`

// countCustomers measures a count by expression, which should take at most limit seconds.
func (s *Suite) countCustomers(ctx context.Context, h *actors.Host, place, where string, limit float64) error {
	rule, err := expression.Condition(where, nil)
	if err != nil {
		return err
	}
	const counts = 3
	found, u := 0, measure()
	seconds, err := median(counts, func() (float64, error) {
		began := time.Now()
		found = 0
		err := eachShard(ctx, func(ctx context.Context, shard int) (int, error) {
			got, err := h.Select(ctx, shard, &listing.Request{Where: rule, Limit: 1, Count: true})
			if err != nil {
				return 0, err
			}
			return int(got.Total), nil
		}, &found)
		return time.Since(began).Seconds(), err
	})
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%s customers %s: count of the %s with %s", count(s.size(1_000_000)), place, count(found), where)
	s.add(Row{Group: "lists", Name: name, Value: seconds, Unit: "s"}.atMost(limit, fmt.Sprint(limit, " s")))
	_, cpu := u.since()
	s.add(Row{Group: "lists", Name: "  CPU time of that", Value: cpu.Seconds() / counts, Unit: "s"})
	return nil
}

func (s *Suite) listResident(ctx context.Context, h *actors.Host) error {
	const where = "spend_84 > 20 && since(purchase) < days(60)"
	if err := errors.Join(s.countCustomers(ctx, h, "in memory", where, 1), s.countCustomers(ctx, h, "in memory", byProduct, 5)); err != nil {
		return err
	}
	for _, name := range []string{"sales of 84 days", "  the same again: only today is new"} {
		began := time.Now()
		var days int
		err := eachShard(ctx, func(ctx context.Context, shard int) (int, error) {
			got, _, err := h.Sales(ctx, shard)
			return len(got), err
		}, &days)
		if err != nil {
			return err
		}
		s.add(Row{Group: "lists", Name: name, Value: time.Since(began).Seconds(), Unit: "s"})
		<-time.After(time.Second)
	}
	return s.listMembers(ctx, h, where)
}

// listMembers measures the size of an audience, and its first members.
func (s *Suite) listMembers(ctx context.Context, h *actors.Host, where string) error {
	set, errs := audiences.Compile([]*footfallv1.Audience{{Name: "active", Where: where}})
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	h.SetAudiences(set)
	for evaluating := true; evaluating; {
		evaluating = false
		for shard := range shards {
			_, more, err := h.AudienceSizes(shard)
			evaluating = evaluating || more || err != nil // the shard may not have the rules yet
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	began, size := time.Now(), uint64(0)
	for shard := range shards {
		sizes, _, err := h.AudienceSizes(shard)
		if err != nil {
			return err
		}
		size += sizes["active"]
	}
	s.add(Row{
		Group: "lists", Name: fmt.Sprintf("size of an audience with %s members", count(int(size))), Value: time.Since(began).Seconds() * 1000, Unit: "ms",
	}.atMost(5, "5 ms"))
	seconds, err := median(5, func() (float64, error) {
		began, left := time.Now(), 1000
		for shard := 0; shard < shards && left > 0; shard++ {
			got, err := h.Select(ctx, shard, &listing.Request{Audience: "active", Limit: left})
			if err != nil {
				return 0, err
			}
			left -= len(got.Customers)
		}
		return time.Since(began).Seconds(), nil
	})
	if err != nil {
		return err
	}
	s.add(Row{Group: "lists", Name: "first 1,000 members of an audience", Value: 1000 * seconds, Unit: "ms"}.atMost(50, "50 ms"))
	return nil
}
