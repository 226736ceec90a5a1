package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// importProbeRate is the number of live orders, and of queries, per second during an import.
	importProbeRate = 5
	// freshnessProbeRate is the number of probes per second of scores, and of webhooks.
	freshnessProbeRate = 10
	// scorePollInterval is the resolution of the time until a score.
	scorePollInterval = 50 * time.Millisecond
	// probeTimeout bounds one probe.
	probeTimeout = 10 * time.Minute
)

// probe calls do at a rate per second, at least once, until end is closed, and returns the durations
// of the calls. A slow call does not delay the next ones, which would hide a pause of the node.
func probe(ctx context.Context, end <-chan struct{}, rate int, do func(context.Context) error) ([]time.Duration, error) {
	var (
		mu    sync.Mutex
		times []time.Duration
	)
	group, ctx := errgroup.WithContext(ctx)
	ticker := time.NewTicker(time.Second / time.Duration(rate))
	defer ticker.Stop()
	for {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			began := time.Now()
			err := do(ctx)
			mu.Lock()
			defer mu.Unlock()
			times = append(times, time.Since(began))
			return err
		})
		select {
		case <-ticker.C:
			continue
		case <-end:
		case <-ctx.Done():
		}
		err := group.Wait()
		return times, err
	}
}

// probeFor is probe for a duration.
func probeFor(ctx context.Context, d time.Duration, rate int, do func(context.Context) error) ([]time.Duration, error) {
	running, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return probe(ctx, running.Done(), rate, do)
}

// queryCustomer queries a random customer of the shop. A few IDs never got an order.
func (r *shopRun) queryCustomer(ctx context.Context) error {
	_, err := r.callWithRetry(ctx, http.MethodGet, "/v1/customers/c"+strconv.Itoa(randomCustomer(r.customers)), "")
	if hasStatus(err, http.StatusNotFound) {
		return nil
	}
	return err
}

func (r *shopRun) newProbeID() string { return "probe-" + strconv.FormatInt(r.probes.Add(1), 10) }

// publishProbe publishes an event of a new customer. Both have the same ID.
func (r *shopRun) publishProbe(ctx context.Context, id string, at time.Time, kind string) error {
	return r.publish(ctx, fmt.Sprintf(`{"event_id":%q,"customer_id":%[1]q,"time":%q,%s}`, id, at.UTC().Format(time.RFC3339), kind), 1)
}

// publishFirstOrder publishes the first order of a new customer, and returns the customer's ID.
func (r *shopRun) publishFirstOrder(ctx context.Context) (string, error) {
	id := r.newProbeID()
	r.lines.Add(1)
	return id, r.publishProbe(ctx, id, time.Now(), `"purchase":{"lines":[{"product_id":"p1","department":"d1","quantity":1,"amount":"9.50"}]}`)
}

// orderUntilVisible publishes an order and waits until a query shows it.
func (r *shopRun) orderUntilVisible(ctx context.Context) error {
	id, err := r.publishFirstOrder(ctx)
	if err == nil {
		_, err = r.callWithRetry(ctx, http.MethodGet, "/v1/customers/"+id+"?wait_for="+id, "")
	}
	return err
}

// orderUntilScored publishes an order and polls until every model has scored its customer.
func (r *shopRun) orderUntilScored(ctx context.Context) error {
	id, err := r.publishFirstOrder(ctx)
	if err != nil {
		return err
	}
	for {
		if err := sleep(ctx, scorePollInterval); err != nil {
			return fmt.Errorf("the scores of %s: %w", id, err)
		}
		if err := r.checkScores(ctx, id); !errors.Is(err, errUnscored) && !hasStatus(err, http.StatusNotFound) {
			return err
		}
	}
}

// webhook receives transitions, and closes the channel that waits for the customer of each.
type webhook struct {
	waiting sync.Map // customer ID → chan struct{}
}

// ServeHTTP implements http.Handler.
func (h *webhook) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var body struct {
		Data struct {
			CustomerID string `json:"customer_id"`
		}
	}
	if err := json.NewDecoder(request.Body).Decode(&body); err != nil {
		w.WriteHeader(http.StatusBadRequest)
	} else if received, ok := h.waiting.LoadAndDelete(body.Data.CustomerID); ok {
		close(received.(chan struct{}))
	}
}

// cartUntilDelivered makes a new customer enter the audience cart_abandoned, whose rule has no
// score, and waits for the call of the webhook.
func (r *shopRun) cartUntilDelivered(ctx context.Context, h *webhook) error {
	id, received := r.newProbeID(), make(chan struct{})
	h.waiting.Store(id, received)
	if err := r.publishProbe(ctx, id, time.Now().Add(-3*time.Hour), `"cart_add":{"product_id":"p1","quantity":1}`); err != nil {
		return err
	}
	select {
	case <-received:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the transition of %s: %w", id, context.Cause(ctx))
	}
}

// measureFreshness measures the time from publishing an event until its scores and its transition,
// under two loads. It is a phase of its own, so that the probes and the destination do not count as
// the cost of orders. It ends within a minute after a restart, before the dashboards' reports.
func measureFreshness(ctx context.Context, r *shopRun) error {
	h := &webhook{}
	server := httptest.NewServer(h)
	defer server.Close()
	destination := `[{name: bench, audiences: [cart_abandoned], url: "` + server.URL + `", secret: whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw}]`
	if err := r.restartWith(ctx, "destinations", destination); err != nil {
		return err
	}
	for _, n := range r.nodes {
		delete(n.Settings, "destinations") // from the next restart on
	}
	if _, err := r.awaitIdle(ctx, sample{}, restartQuiet, false); err != nil {
		return err
	}
	r.beginGroup("freshness, p99")
	for _, load := range []liveLoad{singleOrders, batchedOrders} {
		var scores, calls []time.Duration
		_, err := r.whileSending(ctx, load, func(ctx context.Context) error {
			group, ctx := errgroup.WithContext(ctx)
			group.Go(func() (err error) {
				scores, err = probeFor(ctx, r.liveDuration()/2, freshnessProbeRate, r.orderUntilScored)
				return err
			})
			group.Go(func() (err error) {
				calls, err = probeFor(ctx, r.liveDuration()/2, freshnessProbeRate, func(ctx context.Context) error { return r.cartUntilDelivered(ctx, h) })
				return err
			})
			return group.Wait()
		})
		if err != nil {
			return err
		}
		r.add("from event to scores at "+load.name, quantile(scores, .99), "ms", goal{max: 1000})
		r.add("from event to webhook at "+load.name, quantile(calls, .99), "ms", goal{max: 200})
	}
	return nil
}
