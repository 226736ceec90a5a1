package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/procfs"

	"footfall/messages"
)

// orderCost is the cost of one new order.
type orderCost struct{ micros, bytes float64 }

// longHistories compares the cost of a new order for customers with short and long histories. Each
// store has the same number of orders, all in one shard.
func (s *Suite) longHistories(ctx context.Context) error {
	total := s.size(1_000_000)
	var short orderCost
	for _, each := range []int{100, 10_000, total} {
		who := fmt.Sprintf("a customer with %s orders", count(each))
		if each == total {
			who = fmt.Sprintf("a shared ID with %s orders", count(each))
		}
		s.say("  orders: %s", who)
		cost, err := s.newOrderCost(ctx, total/each, total)
		if err != nil {
			return err
		}
		add := func(name string, value, limit float64, unit string) {
			row := Row{Group: "orders", Name: name, Value: value, Unit: unit}
			if limit > 0 {
				row.Limit, row.Against = limit, "a customer with 100 orders"
				row = row.ratioAtMost(3)
			}
			s.add(row)
		}
		add("CPU time of a new order for "+who, cost.micros, short.micros, "µs")
		add("  written to log and store for it", cost.bytes, short.bytes, "bytes")
		if each == 100 {
			short = cost
		}
	}
	return nil
}

// newOrderCost stores the orders of some customers, restarts the engine so that pages are read from
// the store, and measures further orders with random numbers. Each message has its own checkpoint.
func (s *Suite) newOrderCost(ctx context.Context, customers, stored int) (cost orderCost, err error) {
	added := s.size(200_000) // enough for several compactions of the store, and for new pages of every customer
	msgs, err := ordersInOneShard(customers, stored+added)
	if err != nil {
		return cost, err
	}
	dir, remove, err := s.dir("orders")
	if err != nil {
		return cost, err
	}
	defer remove()
	r, err := s.open(ctx, dir)
	if err != nil {
		return cost, err
	}
	ingest := func(some []shardMessage) error {
		return errors.Join(publish(ctx, r.storage.Log, slices.Values(some)), r.host.WaitShardIdle(ctx, 0, false), r.host.CheckpointShard(ctx, 0))
	}
	if err := errors.Join(ingest(msgs[:stored/batchEvents]), r.close(ctx)); err != nil {
		return cost, err
	}
	msgs = slices.Clone(msgs[stored/batchEvents:])
	if r, err = s.open(ctx, dir); err != nil {
		return cost, err
	}
	defer func() { err = errors.Join(err, r.close(ctx)) }()
	runtime.GC()
	before, err := awaitWrites()
	if err != nil {
		return cost, err
	}
	u := measure()
	for m := range slices.Chunk(msgs, 1) {
		if err := ingest(m); err != nil {
			return cost, err
		}
	}
	after, err := awaitWrites()
	_, cpu := u.since()
	if events := applied(r.host); err == nil && events != uint64(stored+added) {
		err = fmt.Errorf("the shard applied %d events, not %d", events, stored+added)
	}
	return orderCost{float64(cpu.Microseconds()) / float64(added), float64(after-before) / float64(added)}, err
}

// ordersInOneShard makes n orders within 500 days for customers of shard 0, who take turns.
func ordersInOneShard(customers, n int) ([]shardMessage, error) {
	var ids []string
	for i := 0; len(ids) < customers; i++ {
		if id := "household-" + strconv.Itoa(10_000_000+i); messages.ShardOf(id, shards) == 0 {
			ids = append(ids, id)
		}
	}
	events, msgs := newEventGenerator(customers, n, 500), make([]shardMessage, n/batchEvents)
	for i := range n {
		ev := events.next()
		ev.CustomerId = ids[i%customers]
		if err := msgs[i/batchEvents].add(ev); err != nil {
			return nil, err
		}
	}
	return msgs, nil
}

// awaitWrites waits until compactions have ended, and returns the bytes that this process has written.
func awaitWrites() (bytes uint64, err error) {
	self, err := procfs.Self()
	if err != nil {
		return 0, err
	}
	for {
		<-time.After(time.Second)
		counters, err := self.IO()
		if err != nil || counters.WChar < bytes+64<<10 {
			return counters.WChar, err
		}
		bytes = counters.WChar
	}
}
