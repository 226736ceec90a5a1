package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"
)

// liveLoad is one pattern of live orders.
type liveLoad struct {
	name string
	// rate is in orders per second; 0 means as fast as possible.
	rate float64
	// batch is the number of orders per request; senders is the maximum of concurrent requests.
	batch, senders int
	// budget, if not 0, restarts the node with this debug.customer_memory in bytes per customer.
	budget int
}

var liveLoads = []liveLoad{
	{name: "1,000/s, one per request", rate: 1000, batch: 1, senders: 64},
	{name: "5,000/s, 100 per request", rate: 5000, batch: 100, senders: 16},
	{name: "as fast as possible", batch: 500, senders: 4},
	{name: "5,000/s, more customers than memory", rate: 5000, batch: 100, senders: 16, budget: 134}, // 128 MiB for a million
}

const (
	// liveDuration is how long each load runs.
	liveDuration = 30 * time.Second
	// liveLines is the number of lines of a live order.
	liveLines = 3
	// liveQueryRate is the number of customer queries per second during a load.
	liveQueryRate = 50
)

// sendLiveOrders sends orders and queries by HTTP, then measures until the node is idle. The sender
// shares the machine with the node, but its CPU time is not counted.
func (s *Suite) sendLiveOrders(ctx context.Context, n *shopNode, load liveLoad) ([]Row, error) {
	customers := s.size(s.Shop.Customers)
	if load.budget > 0 {
		n.Settings["debug.customer_memory"] = strconv.Itoa(load.budget * customers)
		if err := n.restart(ctx); err != nil {
			return nil, err
		}
		if _, err := n.awaitIdle(ctx, processSample{at: time.Now()}, liveQuiet); err != nil {
			return nil, err
		}
	}
	before, err := n.sample()
	if err != nil {
		return nil, err
	}
	end := before.at.Add(time.Duration(s.size(int(liveDuration))))
	var (
		orders    atomic.Int64
		latencies []time.Duration
	)
	limiter := rate.NewLimiter(rate.Inf, 0)
	if load.rate > 0 {
		limiter = rate.NewLimiter(rate.Limit(load.rate/float64(load.batch)), load.senders)
	}
	group, groupCtx := errgroup.WithContext(ctx)
	for range load.senders {
		group.Go(func() error {
			for limiter.Wait(groupCtx) == nil && time.Now().Before(end) {
				if err := n.publish(groupCtx, randomOrders(customers, load.batch), load.batch); err != nil {
					return err
				}
				orders.Add(int64(load.batch))
			}
			return groupCtx.Err()
		})
	}
	group.Go(func() (err error) {
		latencies, err = n.timeQueries(groupCtx, customers, end)
		return err
	})
	if err := group.Wait(); err != nil {
		return nil, err
	}
	sent, took := float64(orders.Load()), time.Since(before.at)
	n.lines += liveLines * orders.Load()
	cost, err := n.finishWork(ctx, before, liveQuiet)
	if err != nil {
		return nil, err
	}
	slices.Sort(latencies)
	row := func(name string, value float64, unit string) Row {
		return Row{Group: "shop: " + load.name, Name: name, Value: value, Unit: unit}
	}
	return []Row{
		row("live orders, "+load.name+": accepted", sent/took.Seconds(), "orders/s"),
		row("  CPU per order, until idle", cost.cpu.Seconds()*1e6/sent, "µs"),
		row("  written per order, until idle", cost.written/1e3/sent, "kB"),
		row("  query p50", latencies[len(latencies)/2].Seconds()*1e3, "ms"),
		row("  query p99", latencies[len(latencies)*99/100].Seconds()*1e3, "ms"),
		row("  peak resident memory since the node's start", cost.peakMemory/(1<<20), "MiB"),
	}, nil
}

// skewed returns a random number below n that favours low numbers, as shop.sql does.
func skewed(n int, exponent float64) int { return int(float64(n) * math.Pow(rand.Float64(), exponent)) }

func randomCustomer(customers int) int { return skewed(customers, 1.7) }

// randomOrders returns new orders of the shop's customers as NDJSON.
func randomOrders(customers, count int) string {
	var b strings.Builder
	now := time.Now().UTC().Format(time.RFC3339)
	for range count {
		customer := randomCustomer(customers)
		fmt.Fprintf(&b, `{"event_id":"live-%x","customer_id":"c%d","time":%q,"purchase":{"store_id":"s%d","lines":[`,
			rand.Uint64(), customer, now, customer%200)
		for i := range liveLines {
			if i > 0 {
				b.WriteByte(',')
			}
			product := skewed(50_000, 3)
			fmt.Fprintf(&b, `{"product_id":"p%d","department":"d%d","quantity":1,"amount":"%d.50"}`, product, product%30, product%29)
		}
		b.WriteString("]}}\n")
	}
	return b.String()
}

// publish sends count events, retries under back-pressure, and requires that all are accepted.
func (n *shopNode) publish(ctx context.Context, ndjson string, count int) error {
	body, err := backoff.Retry(ctx, func() ([]byte, error) {
		body, err := n.call(ctx, http.MethodPost, "/v1/events", ndjson)
		if status, ok := errors.AsType[*statusError](err); ok && (status.code == http.StatusTooManyRequests || status.code == http.StatusServiceUnavailable) {
			return nil, err
		}
		return body, backoff.Permanent(err)
	})
	if err != nil {
		return err
	}
	var response struct{ Accepted int }
	if err := json.Unmarshal(body, &response); err != nil || response.Accepted != count {
		return fmt.Errorf("the node did not accept all %d orders: %s", count, body)
	}
	return nil
}

// timeQueries queries random customers until end, at least once, and returns the latencies.
func (n *shopNode) timeQueries(ctx context.Context, customers int, end time.Time) (latencies []time.Duration, err error) {
	limiter := rate.NewLimiter(liveQueryRate, 1)
	for len(latencies) == 0 || time.Now().Before(end) {
		if err := limiter.Wait(ctx); err != nil {
			return nil, err
		}
		start := time.Now()
		_, err := n.call(ctx, http.MethodGet, "/v1/customers/c"+strconv.Itoa(randomCustomer(customers)), "")
		// A few IDs never got an order.
		if status, ok := errors.AsType[*statusError](err); err != nil && (!ok || status.code != http.StatusNotFound) {
			return nil, err
		}
		latencies = append(latencies, time.Since(start))
	}
	return latencies, nil
}
