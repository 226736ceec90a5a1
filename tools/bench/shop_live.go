package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"footfall/messages/footfallv1"
)

// liveLoad is one pattern of live orders.
type liveLoad struct {
	name string
	// rate is in orders per second; 0 means as fast as possible.
	rate float64
	// batch is the number of orders per request; senders is the maximum of concurrent requests.
	batch, senders int
	// rateGoal and cpuGoal are the targets of a single node.
	rateGoal, cpuGoal goal
}

var (
	singleOrders  = liveLoad{name: "1,000 orders/s, one per request", rate: 1000, batch: 1, senders: 64, cpuGoal: goal{maxRatio: .25, maxGrowth: 1.5}}
	batchedOrders = liveLoad{name: "5,000 orders/s, 100 per request", rate: 5000, batch: 100, senders: 16, cpuGoal: goal{maxRatio: .25, maxGrowth: 1.5}}
	maxOrders     = liveLoad{name: "as many orders as possible", batch: 500, senders: 4, rateGoal: goal{minRatio: 2}}
)

const (
	// liveLines is the number of lines of a live order.
	liveLines = 3
	// liveQueryRate is the number of customer queries per second during a load.
	liveQueryRate = 50
)

// liveDuration returns how long each load runs.
func (r *shopRun) liveDuration() time.Duration {
	return time.Duration(r.suite.size(int(r.suite.Shop.Duration)))
}

// measure sends orders and queries by HTTP, then measures until the nodes are idle. The sender
// shares the machine with the nodes, but its CPU time is not counted.
func (l liveLoad) measure(ctx context.Context, r *shopRun) error {
	r.beginGroup(l.name)
	// A node flushes its warehouse once a minute. Waiting for that later would count as work.
	if err := sleep(ctx, time.Until(r.flushed.Add(flushInterval-r.liveDuration()))); err != nil {
		return err
	}
	before, err := r.beginWork(ctx)
	if err != nil {
		return err
	}
	var queries []time.Duration
	sent, err := r.whileSending(ctx, l, func(ctx context.Context) (err error) {
		queries, err = probeFor(ctx, r.liveDuration(), liveQueryRate, r.queryCustomer)
		return err
	})
	if err != nil {
		return err
	}
	accepted := time.Since(before.at)
	// Accepted orders may pile up in the log, so the rate includes folding them.
	if _, err := r.nodes[0].WaitIdle(ctx, &footfallv1.WaitIdleRequest{}); err != nil {
		return err
	}
	folded := time.Since(before.at)
	customers, err := r.residents(ctx)
	if err != nil {
		return err
	}
	r.residentBytes = customers.bytes / customers.resident
	cost, err := r.finishWork(ctx, before, liveQuiet)
	if err != nil {
		return err
	}
	if l.rate == 0 {
		r.add("accepted", sent/accepted.Seconds(), "orders/s", r.alone(l.rateGoal))
	}
	r.add("accepted and folded", sent/folded.Seconds(), "orders/s", r.alone(l.rateGoal))
	r.add("CPU per order, until idle", cost.totalCPU()*1e6/sent, "µs", r.alone(l.cpuGoal))
	if r.servers == nil {
		r.add("written per order, until idle", cost.counters[nodeWritten]/1e3/sent, "kB", goal{})
	}
	r.addServerRows(&cost, sent)
	r.addPeakMemory(&cost)
	r.add("resident customers", 100*customers.resident/customers.all, "%", goal{})
	r.add("query p50", quantile(queries, .5), "ms", goal{})
	r.add(queryP99Row, quantile(queries, .99), "ms", goal{})
	return nil
}

const queryP99Row = "query p99"

// whileSending sends orders until do returns, and returns their number.
func (r *shopRun) whileSending(ctx context.Context, l liveLoad, do func(context.Context) error) (float64, error) {
	limiter := rate.NewLimiter(rate.Inf, 0)
	if l.rate > 0 {
		limiter = rate.NewLimiter(rate.Limit(l.rate/float64(l.batch)), l.senders)
	}
	var orders atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	sending, stop := context.WithCancel(ctx)
	defer stop()
	for range l.senders {
		group.Go(func() error {
			for limiter.Wait(sending) == nil {
				// A cancelled request would have an unknown outcome.
				if err := r.publish(ctx, randomOrders(r.customers, l.batch), l.batch); err != nil {
					return err
				}
				orders.Add(int64(l.batch))
				r.lines.Add(liveLines * int64(l.batch))
			}
			return nil
		})
	}
	group.Go(func() error {
		defer stop()
		return do(ctx)
	})
	err := group.Wait()
	return float64(orders.Load()), err
}

// measureQuarterResident restarts the nodes with memory for a quarter of the customers, fills that
// memory, and repeats the load of batches.
func measureQuarterResident(ctx context.Context, r *shopRun) error {
	// A shard evicts customers before its memory is full, and the ones that stay are larger than the
	// average. The row "resident customers" shows the result.
	const headroom = 1.53
	key, size := "debug.customer_memory", headroom*r.residentBytes*float64(r.customers)/4/float64(len(r.nodes))
	if r.legacy {
		key = "memory.budget"
	}
	if err := r.restartWith(ctx, key, strconv.Itoa(int(size))); err != nil {
		return err
	}
	restarted := time.Now()
	// Frequent customers have low numbers, and come last.
	for end := r.customers / 3; end > 0; end -= 500 {
		request := &footfallv1.BatchGetCustomersRequest{}
		for i := max(0, end-500); i < end; i++ {
			request.CustomerIds = append(request.CustomerIds, "c"+strconv.Itoa(i))
		}
		if _, err := r.nodes[0].BatchGetCustomers(ctx, request); err != nil {
			return err
		}
	}
	// A minute after its start, a node computes the reports for its dashboards.
	if err := sleep(ctx, time.Until(restarted.Add(r.minuteQuiet()-liveQuiet))); err != nil {
		return err
	}
	if _, err := r.awaitIdle(ctx, sample{}, liveQuiet, false); err != nil {
		return err
	}
	load := batchedOrders
	load.name, load.cpuGoal = "5,000 orders/s, memory for a quarter of the customers", goal{}
	if err := load.measure(ctx, r); err != nil {
		return err
	}
	if all := r.value(batchedOrders.name, queryP99Row); all > 0 {
		r.add("against query p99 with all resident", r.value(load.name, queryP99Row)/all, "times", goal{max: 3})
	}
	return nil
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

// publish sends count events, and requires that all are accepted.
func (r *shopRun) publish(ctx context.Context, ndjson string, count int) error {
	body, err := r.callWithRetry(ctx, http.MethodPost, "/v1/events", ndjson)
	if err != nil {
		return err
	}
	var response struct{ Accepted int }
	if err := json.Unmarshal(body, &response); err != nil || response.Accepted != count {
		return fmt.Errorf("the node did not accept all %d events: %s", count, body)
	}
	return nil
}
