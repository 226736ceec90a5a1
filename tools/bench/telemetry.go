package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"footfall/actors"
	"footfall/client"
	"footfall/messages/footfallv1"
)

// telemetry measures ingest with and without metrics, heavy hitters and a tracer, interleaved, and
// then a scrape of 64 shards.
func (s *Suite) telemetry(ctx context.Context) error {
	customers, n := s.size(50_000), s.size(600_000)
	msgs, err := batched(newEventGenerator(customers, n, 365), n)
	if err != nil {
		return err
	}
	rounds := 15
	if s.Quick {
		rounds = 1
	}
	var on, off, ratios []float64
	for round := range rounds {
		s.say("  telemetry: round %d of %d", round+1, rounds)
		var perCore [2]float64 // without, with
		for i := range perCore {
			with := (round + i) % 2 // the order alternates, since a run may slow down the next one
			if perCore[with], err = s.ingestWithTelemetry(ctx, msgs, n, with == 1); err != nil {
				return err
			}
		}
		off, on = append(off, perCore[0]), append(on, perCore[1])
		ratios = append(ratios, perCore[1]/perCore[0])
	}
	slices.Sort(ratios)
	s.add(Row{
		Group: "telemetry", Name: "ingest with metrics, heavy hitters and a tracer, per core", Value: medianOf(on), Unit: "events/s",
		Limit: medianOf(off), Against: fmt.Sprintf("the same without; half of the %d rounds gave ratios from %.2f to %.2f", rounds, ratios[rounds/4], ratios[rounds*3/4]),
	}.ratioAtLeast(.97))
	return s.scrape(ctx)
}

// ingestWithTelemetry ingests messages, with telemetry or without, and returns events per second of
// CPU time.
func (s *Suite) ingestWithTelemetry(ctx context.Context, msgs []shardMessage, n int, with bool) (perCore float64, err error) {
	dir, remove, err := s.dir("telemetry")
	if err != nil {
		return 0, err
	}
	defer remove()
	cfg := s.hostConfig()
	if with {
		cfg.Metrics = actors.NewMetrics(prometheus.NewRegistry())
		cfg.Tracer = sdktrace.NewTracerProvider().Tracer("bench")
	}
	r, err := s.openWith(ctx, dir, cfg, nil)
	if err != nil {
		return 0, err
	}
	runtime.GC()
	u := measure()
	err = publish(ctx, r.storage.Log, slices.Values(msgs))
	if err == nil {
		err = r.host.WaitIdle(ctx, false)
	}
	_, cpu := u.since()
	return perSecond(n, cpu), errors.Join(err, r.close(ctx))
}

// scrape measures a scrape by Prometheus.
func (s *Suite) scrape(ctx context.Context) (err error) {
	n, end, err := s.serve(ctx, "scrape")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, end()) }()
	conn, err := grpc.NewClient(n.GRPCAddr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	load := &load{client: footfallv1.NewIngestServiceClient(conn), customers: s.size(10_000)}
	if err := load.make(s.size(20_000)); err != nil {
		return err
	}
	if err := client.New(conn).AwaitReady(ctx); err != nil {
		return err
	}
	if err := load.once(ctx); err != nil {
		return err
	}
	var (
		all  []float64
		body []byte
	)
	for range 50 {
		began := time.Now()
		if body, err = get(ctx, "http://"+n.HTTPAddr()+"/metrics"); err != nil {
			return err
		}
		all = append(all, time.Since(began).Seconds()*1e3)
	}
	series := 0
	for line := range bytes.Lines(body) {
		if line[0] != '#' {
			series++
		}
	}
	s.add(Row{Group: "telemetry", Name: "a scrape of a node with 64 shards, p50 of 50", Value: medianOf(all), Unit: "ms"}.atMost(20, "20 ms"))
	s.add(Row{Group: "telemetry", Name: "series of a node without models", Value: float64(series), Unit: "series"}.atMost(3000, "3,000"))
	return nil
}

func get(ctx context.Context, url string) (body []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return io.ReadAll(resp.Body)
}
