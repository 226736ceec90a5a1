package delivery

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// receiveBatches starts a receiver of batches. answer returns the status for the IDs of a call.
// sizes returns the sizes of the accepted calls.
func receiveBatches(t *testing.T, answer func(ids []string) int) (r *receiver, sizes func() []int) {
	t.Helper()
	signer, err := standardwebhooks.NewWebhook(testSecret)
	require.NoError(t, err)
	var accepted []int
	r = &receiver{}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		body, err := io.ReadAll(request.Body)
		if err != nil {
			return
		}
		var batch struct {
			Type string
			Data []struct {
				ID         string
				CustomerID string `json:"customer_id"`
			}
		}
		assert.NoError(t, signer.Verify(body, request.Header))
		assert.NoError(t, json.Unmarshal(body, &batch))
		assert.Equal(t, "batch", batch.Type)
		var ids, customers []string
		for _, d := range batch.Data {
			assert.NotContains(t, customers, d.CustomerID, "a receiver may process a batch in any order")
			ids, customers = append(ids, d.ID), append(customers, d.CustomerID)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		status := answer(ids)
		if w.WriteHeader(status); status == http.StatusOK {
			accepted = append(accepted, len(ids))
			for i := range ids {
				r.accepted = append(r.accepted, call{ID: ids[i], CustomerID: customers[i]})
			}
		}
	}))
	t.Cleanup(r.Close)
	return r, func() []int {
		r.mu.Lock()
		defer r.mu.Unlock()
		return slices.Clone(accepted)
	}
}

func customerNames(prefix string, n int) (out []string) {
	for i := range n {
		out = append(out, fmt.Sprint(prefix, i))
	}
	return out
}

// Batches fill up from all shards, and keep each customer's order through failures.
func TestBatches(t *testing.T) {
	calls := 0
	r, sizes := receiveBatches(t, func([]string) int {
		calls++
		return []int{http.StatusOK, http.StatusTooManyRequests, http.StatusOK, http.StatusServiceUnavailable}[calls%4]
	})
	d := r.destination("crm")
	d.Batch = 150
	o := own(t, openStore(t), 2, func(o *Options) { o.BatchWait = time.Hour }, d) // only full batches leave
	first, second := customerNames("a", 75), customerNames("b", 75)
	commitRounds(o, 0, 0, 0, 4, first...)
	commitRounds(o, 1, 0, 0, 4, second...)
	r.awaitAll(t, 4, append(first, second...)...)
	require.Equal(t, []int{150, 150, 150, 150}, sizes())
}

// A customer whom the receiver refuses, or who makes it fail, is set aside alone.
func TestBatchWithBadCustomer(t *testing.T) {
	for _, status := range []int{http.StatusBadRequest, http.StatusInternalServerError}[:local.Size(1, 2)] {
		r, _ := receiveBatches(t, func(ids []string) int {
			if slices.Contains(ids, "bad-0000") {
				return status
			}
			return http.StatusOK
		})
		d := r.destination("crm")
		d.Batch = 8
		o := own(t, openStore(t), 1, func(o *Options) { o.BatchWait, o.Backoff = time.Millisecond, time.Microsecond }, d)
		good := customerNames("a", 7)
		after := commitRounds(o, 0, 0, 0, 1, append([]string{"bad"}, good...)...)
		r.awaitAll(t, 1, good...)
		for i := 0; o.service.Destinations()[0].GetFailed() == 0; i++ { // failures count while others succeed
			after = commitRounds(o, 0, after, i, 1, "cid")
			r.awaitAll(t, i+1, "cid")
		}
		failed, _, err := o.service.Failed(t.Context(), "crm", 10)
		require.NoError(t, err)
		require.Len(t, failed, 1)
		require.Equal(t, "bad-0000", failed[0].GetTransition().GetId())
	}
}

// erasedLate reports the customer bob as erased from the second question on.
type erasedLate struct {
	neverErased
	asked *atomic.Int64
}

func (c erasedLate) Erasures(_ int, ids []string) ([]uint64, error) {
	marks := make([]uint64, len(ids))
	if i := slices.Index(ids, "bob"); i >= 0 && c.asked.Add(1) > 1 {
		marks[i] = 1
	}
	return marks, nil
}

// A customer who is erased while the batch is prepared is not sent.
func TestEraseDuringBatch(t *testing.T) {
	r, _ := receiveBatches(t, func([]string) int { return http.StatusOK })
	d := r.destination("crm")
	d.Batch = 2
	o := own(t, openStore(t), 1, func(o *Options) { o.Customers, o.BatchWait = erasedLate{asked: new(atomic.Int64)}, time.Hour }, d)
	commitRounds(o, 0, 0, 0, 1, "ann", "bob")
	r.awaitAll(t, 1, "ann")
	require.Empty(t, r.got("bob"))
}

// A wrong key is an outage: the customers wait, and none is set aside.
func TestBatchWithWrongKey(t *testing.T) {
	var repaired atomic.Bool
	r, _ := receiveBatches(t, func([]string) int {
		if repaired.Load() {
			return http.StatusOK
		}
		return http.StatusUnauthorized
	})
	d := r.destination("crm")
	d.Batch = 2
	o := own(t, openStore(t), 1, nil, d)
	commitRounds(o, 0, 0, 0, 1, "ann", "bob")
	require.Eventually(t, func() bool { return o.service.Destinations()[0].GetState() == stateFailing }, within, time.Millisecond)
	repaired.Store(true)
	r.awaitAll(t, 1, "ann", "bob")
}

// A call that is throttled again and again, while others are accepted, is not set aside.
func TestThrottlingSetsNothingAside(t *testing.T) {
	var throttled atomic.Int64
	r := receive(t, func(w http.ResponseWriter, _ *http.Request, c call) bool {
		if c.CustomerID == "ann" && throttled.Add(1) <= maxFailures+2 {
			http.Error(w, "<html>Access denied</html>", http.StatusForbidden)
			return false
		}
		return true
	})
	o := own(t, openStore(t), 1, func(o *Options) { o.Backoff = 50 * time.Microsecond }, r.destination("crm"))
	after := commitRounds(o, 0, 0, 0, 1, "ann")
	require.Eventually(t, func() bool {
		require.Zero(t, o.service.Destinations()[0].GetFailed())
		after = commitRounds(o, 0, after, int(after), 1, "bob")
		return len(r.got("ann")) == 1
	}, within, time.Millisecond)
}

// A node keeps to the limit on connections.
func TestConnections(t *testing.T) {
	var (
		mu            sync.Mutex
		running, peak int
	)
	r := receive(t, func(http.ResponseWriter, *http.Request, call) bool {
		mu.Lock()
		running++
		peak = max(peak, running)
		mu.Unlock()
		time.Sleep(time.Millisecond) //nolint:forbidigo // a slow receiver, so that calls overlap
		mu.Lock()
		defer mu.Unlock()
		running--
		return true
	})
	d := r.destination("crm")
	d.Connections = 2
	o := own(t, openStore(t), 1, nil, d)
	customers := customerNames("a", 30)
	commitRounds(o, 0, 0, 0, 1, customers...)
	r.awaitAll(t, 1, customers...)
	mu.Lock()
	defer mu.Unlock()
	require.LessOrEqual(t, peak, 2)
}

// Reading the fields of a batch takes time. A delay that the receiver requests meanwhile holds for it.
func TestPreparedCallHonoursDelay(t *testing.T) {
	r, sizes := receiveBatches(t, func([]string) int { return http.StatusOK })
	config := r.destination("crm")
	config.Batch = 2
	o := own(t, openStore(t), 1, func(*Options) {}, config)
	d := o.service.destinations[0]
	a := &attempt{ctx: t.Context(), worker: o.service.workers(d)[0], stored: transition("ann", 0)}
	d.call(t.Context(), func() []*attempt {
		d.gate.report(&notReceivedError{throttling: true}, time.Hour, false)
		return []*attempt{a}
	})
	require.ErrorIs(t, a.err, errNoResult)
	require.Empty(t, sizes())
}
