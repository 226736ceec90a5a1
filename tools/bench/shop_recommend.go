package main

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"footfall/messages/footfallv1"
)

// recommendCalls is the number of calls of each kind whose median is compared.
const recommendCalls = 2000

// measureRecommendations compares the latency of recommendations and of customer queries, and
// lists the likely buyers of a product.
func measureRecommendations(ctx context.Context, r *shopRun) error {
	if _, err := r.callWithRetry(ctx, http.MethodGet, "/v1/customers/c0/recommendations", ""); hasStatus(err, http.StatusNotFound) {
		return nil // a baseline without recommendations
	}
	r.beginGroup("recommendations")
	suffixes := []string{"", "/recommendations", "/recommendations?new=true"}
	times := make([][]time.Duration, len(suffixes))
	for round := range r.suite.size(recommendCalls) * len(suffixes) {
		// Each call has its own customer, whom no previous call has loaded into a cache.
		kind, began := round%len(suffixes), time.Now()
		_, err := r.callWithRetry(ctx, http.MethodGet, "/v1/customers/c"+strconv.Itoa(randomCustomer(r.customers))+suffixes[kind], "")
		if err != nil && !hasStatus(err, http.StatusNotFound) { // a few IDs never got an order
			return err
		}
		times[kind] = append(times[kind], time.Since(began))
	}
	query := quantile(times[0], .5)
	r.add("query p50", query, "ms", goal{})
	r.add("products to buy again, p50 against it", quantile(times[1], .5)/query, "times", goal{max: 3})
	r.add("new products, p50 against it", quantile(times[2], .5)/query, "times", goal{max: 3})

	began := time.Now()
	if _, err := r.nodes[0].ListCustomers(ctx, &footfallv1.ListCustomersRequest{LikelyToBuy: "p1"}); err != nil {
		return err
	}
	r.add("the 100 most likely buyers of a product", time.Since(began).Seconds(), "s", goal{max: 5 * max(1, float64(r.customers)/1e6)})
	return nil
}
