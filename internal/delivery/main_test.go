package delivery

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/pebblestore"
)

const (
	testSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	// within bounds waits for something that must happen.
	within = 20 * time.Second
)

// owner is a node that owns shards. Its service delivers what the test commits.
type owner struct {
	t         *testing.T
	service   *Service
	store     store.CheckpointStore
	committed map[int]chan struct{}
	epochs    map[int]uint64
	stop      context.CancelFunc
	running   sync.WaitGroup
}

func openStore(t *testing.T) store.CheckpointStore {
	t.Helper()
	s, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// own makes a new owner of shards begin.
func own(t *testing.T, s store.CheckpointStore, shards int, change func(*Options), destinations ...Destination) *owner {
	t.Helper()
	o := &owner{t: t, store: s, committed: map[int]chan struct{}{}, epochs: map[int]uint64{}}
	for i := range destinations {
		require.NoError(t, destinations[i].validate())
	}
	options := Options{
		Destinations: destinations, Store: s, Committed: func(shard int) <-chan struct{} { return o.committed[shard] }, Encode: encode,
		Retention: time.Hour, Now: time.Now, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(), Backoff: time.Millisecond,
		Customers: neverErased{}, Shards: shards, BatchWait: 20 * time.Millisecond,
	}
	if change != nil {
		change(&options)
	}
	var err error
	o.service, err = New(options)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	o.stop = func() { cancel(); o.running.Wait() }
	t.Cleanup(o.stop)
	for shard := range shards {
		o.committed[shard] = make(chan struct{}, 1)
		o.epochs[shard], err = s.Acquire(ctx, shard, "test")
		require.NoError(t, err)
	}
	o.running.Go(func() { _ = o.service.Run(ctx) })
	for shard := range shards {
		o.running.Go(func() { o.service.Deliver(ctx, shard, o.epochs[shard]) })
	}
	require.Eventually(t, func() bool { return len(o.service.Shards()) == shards }, within, time.Millisecond) // new destinations begin at the end of the log
	return o
}

// neverErased stands in for the shards. Package node tests erasure and consent with real ones.
type neverErased struct {
	Customers
	resync *footfallv1.Resync
}

func (neverErased) Erasures(_ int, ids []string) ([]uint64, error) {
	return make([]uint64, len(ids)), nil
}

func (c neverErased) AwaitResync(context.Context, int) (*footfallv1.Resync, error) {
	return c.resync, nil
}

func encode(t *footfallv1.Transition) ([]byte, error) {
	return protojson.MarshalOptions{UseProtoNames: true}.Marshal(t)
}

// transition returns the nth transition of a customer.
func transition(customer string, n int) *footfallv1.Transition {
	return &footfallv1.Transition{
		Id: fmt.Sprintf("%s-%04d", customer, n), CustomerId: customer, RecordId: customer, Audience: "about_to_leave", Change: "entered", Cause: "event", Time: timestamppb.Now(),
	}
}

// commit commits transitions of a shard as its actor does.
func (o *owner) commit(shard int, after uint64, transitions ...*footfallv1.Transition) uint64 {
	o.t.Helper()
	batch := messages.ShardTransitions{Shard: shard, Epoch: o.epochs[shard]}
	for _, t := range transitions {
		after++
		body, err := t.MarshalVT()
		require.NoError(o.t, err)
		batch.Rows = append(batch.Rows, messages.TransitionRow{Seq: after, Body: body})
	}
	require.NoError(o.t, o.store.AppendTransitions(o.t.Context(), []messages.ShardTransitions{batch})[0])
	select {
	case o.committed[shard] <- struct{}{}:
	default:
	}
	return after
}

// call is a call that a receiver got.
type call struct {
	ID         string
	Type       string
	CustomerID string
	Missed     []string
}

// receiver is a webhook. It checks every signature.
type receiver struct {
	*httptest.Server
	mu       sync.Mutex
	calls    []call
	accepted []call
	answer   func(http.ResponseWriter, *http.Request, call) (accept bool)
}

// receive starts a receiver. answer may refuse a call; nil accepts all.
func receive(t *testing.T, answer func(http.ResponseWriter, *http.Request, call) (accept bool)) *receiver {
	t.Helper()
	r := &receiver{answer: answer}
	signer, err := standardwebhooks.NewWebhook(testSecret)
	require.NoError(t, err)
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		body, err := io.ReadAll(request.Body)
		if err != nil {
			return
		}
		if err := signer.Verify(body, request.Header); err != nil {
			t.Errorf("a call has a wrong signature: %v", err)
		}
		var message struct {
			Type      string
			Timestamp time.Time
			Data      struct {
				ID         string
				CustomerID string `json:"customer_id"`
				Missed     []string
			}
		}
		if err := json.Unmarshal(body, &message); err != nil || message.Timestamp.IsZero() || message.Data.ID != request.Header.Get("webhook-id") {
			t.Errorf("a call has a wrong body: %s", body)
		}
		c := call{message.Data.ID, message.Type, message.Data.CustomerID, message.Data.Missed}
		r.mu.Lock()
		r.calls = append(r.calls, c)
		answer := r.answer
		r.mu.Unlock()
		if answer == nil || answer(w, request, c) {
			r.mu.Lock()
			r.accepted = append(r.accepted, c)
			r.mu.Unlock()
		}
	}))
	t.Cleanup(r.Close)
	return r
}

func (r *receiver) destination(name string) Destination {
	return Destination{Name: name, URL: r.URL, Secret: testSecret}
}

func (r *receiver) change(answer func(http.ResponseWriter, *http.Request, call) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answer = answer
}

// got returns the IDs that a receiver accepted for a customer, without repeated ones.
func (r *receiver) got(customer string) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.accepted {
		if c.CustomerID == customer && !slices.Contains(ids, c.ID) {
			ids = append(ids, c.ID)
		}
	}
	return ids
}

// awaitAll waits until a receiver has accepted n transitions of each customer, and checks their
// order.
func (r *receiver) awaitAll(t *testing.T, n int, customers ...string) {
	t.Helper()
	for _, customer := range customers {
		require.Eventually(t, func() bool { return len(r.got(customer)) >= n }, within, time.Millisecond, customer)
		want := make([]string, n)
		for i := range want {
			want[i] = transition(customer, i).GetId()
		}
		require.Equal(t, want, r.got(customer))
	}
}
