package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/client"
	"footfall/internal/delivery"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

const (
	// deliveryRate is the load, in events per second, and entryRate the number of customers who
	// enter the audience per second.
	deliveryRate = 10_000
	entryRate    = 200
)

// delivery measures the time from publishing an event until a webhook has received the transition
// that the event causes, while the node ingests other events.
func (s *Suite) delivery(ctx context.Context) (err error) {
	dir, remove, err := s.dir("audiences")
	if err != nil {
		return err
	}
	defer remove()
	file := filepath.Join(dir, "audiences.yaml")
	if err := os.WriteFile(file, []byte("audiences:\n  - {name: measured, where: 'attributes.measured == \"yes\"'}\n"), 0o600); err != nil {
		return err
	}
	r, err := newReceiver()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.server.Close()) }()
	destinations, err := delivery.ParseDestinations(`[{name: bench, audiences: [measured], url: "` + r.url + `", secret: whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw}]`)
	if err != nil {
		return err
	}
	n, end, err := s.serve(ctx, "delivery", func(c *config.Config) { c.AudiencesFile, c.Destinations = file, destinations })
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, end()) }()
	c, err := client.Dial(n.GRPCAddr(), client.Options{})
	if err != nil {
		return err
	}
	defer c.Conn.Close()
	load := &load{client: c, customers: s.size(100_000)}
	if err := load.make(s.size(400_000)); err != nil {
		return err
	}
	if err := c.AwaitReady(ctx); err != nil {
		return err
	}
	if err := load.once(ctx); err != nil {
		return err
	}
	if _, err := c.WaitIdle(ctx, &footfallv1.WaitIdleRequest{}); err != nil {
		return err
	}
	during, cancel := context.WithCancel(ctx)
	loaded := make(chan error, 1)
	var rate float64
	go func() {
		var err error
		rate, err = load.run(during, deliveryRate, time.Hour)
		loaded <- err
	}()
	took, err := r.measure(ctx, c, s.size(4000))
	cancel()
	if err := errors.Join(err, <-loaded); err != nil {
		return err
	}
	name := fmt.Sprintf("from publishing an event until a webhook has its transition, at %.0f events/s", rate)
	s.add(Row{Group: "delivery", Name: name + ", p50", Value: quantile(took, .5), Unit: "ms"})
	s.add(Row{Group: "delivery", Name: name + ", p99", Value: quantile(took, .99), Unit: "ms"}.atMost(200, "200 ms"))
	return nil
}

// receiver is a webhook that notes when it received the transition of each customer.
type receiver struct {
	url    string
	server *http.Server
	mu     sync.Mutex
	at     map[string]time.Time
	all    chan struct{} // closed when want customers have been received
	want   int
}

func newReceiver() (*receiver, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	r := &receiver{url: "http://" + l.Addr().String(), at: map[string]time.Time{}, all: make(chan struct{})}
	r.server = &http.Server{ReadHeaderTimeout: 10 * time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		now := time.Now()
		var body struct {
			Data struct {
				CustomerID string `json:"customer_id"`
			}
		}
		if err := json.NewDecoder(request.Body).Decode(&body); err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if _, again := r.at[body.Data.CustomerID]; !again {
			r.at[body.Data.CustomerID] = now
			if len(r.at) == r.want {
				close(r.all)
			}
		}
	})}
	go func() { _ = r.server.Serve(l) }() // until Close
	return r, nil
}

// measure makes n customers enter the audience, and returns how long each transition took, sorted.
func (r *receiver) measure(ctx context.Context, client footfallv1.IngestServiceClient, n int) ([]time.Duration, error) {
	r.mu.Lock()
	r.want = n
	r.mu.Unlock()
	published := map[string]time.Time{}
	pace := time.NewTicker(time.Second / entryRate)
	defer pace.Stop()
	for i := range n {
		<-pace.C
		id := "measured-" + strconv.Itoa(i)
		published[id] = time.Now()
		if _, err := client.Publish(ctx, &footfallv1.EventBatch{Events: []*footfallv1.Event{{
			EventId: id, CustomerId: id, Time: &timestamppb.Timestamp{Seconds: begin},
			Kind: &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{"measured": "yes"}}},
		}}}); err != nil {
			return nil, err
		}
	}
	select {
	case <-r.all:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var took []time.Duration
	for id, at := range r.at {
		took = append(took, at.Sub(published[id]))
	}
	slices.Sort(took)
	return took, nil
}
