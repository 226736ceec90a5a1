package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"footfall/actors"
	"footfall/inference"
	"footfall/messages"
	"footfall/node/config"
)

const (
	// requestRows is the number of rows in a shard's request.
	requestRows = actors.ScoreRows
	// maxRequests is the number of such requests that fit into the queue. Further shards wait, like
	// a node's shards, which retry refused requests.
	maxRequests = 32
	// rounds is how often a value and its limit are measured, interleaved.
	rounds = 7
)

// inferenceActors compares the throughput of 64 shards through the inference actors with a raw
// session and the same batch size, and measures the latency of single requests on a device that is
// not busy.
func (s *Suite) inferenceActors(ctx context.Context) error {
	for _, m := range []struct{ name, about string }{
		{"purchase_prediction", "Dense"},
		{"purchase_sequence", "LSTM"},
	} {
		if err := s.inferenceModel(ctx, m.name, m.about); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		if err := s.reloading(ctx, m.name, m.about); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	return nil
}

func (s *Suite) inferenceModel(ctx context.Context, model, about string) (err error) {
	session, contract, err := s.openSession(ctx, model)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, session.Close()) }()
	scorer, stop, err := s.startScorer(ctx, model)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()

	rows, delay := config.Default().InferenceRows, config.Default().InferenceDelay
	limit := 800 * time.Millisecond
	if s.Quick {
		limit /= 10
	}
	t, err := Compare(session, contract, scorer, limit)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%s (%s), 64 shards through the inference actor", about, model)
	against := fmt.Sprintf("raw session, %d rows a run", rows)
	s.add(Row{Group: "inference", Name: name, Value: t.Scored, Unit: "rows/s", Limit: t.Raw, Against: against}.ratioAtLeast(.9))
	s.add(Row{Group: "inference", Name: "  per core", Value: t.scoredCPU, Unit: "rows/s", Limit: t.rawCPU, Against: against + ", per core"})

	run := t.run
	all, err := singles(scorer, newMatrix(rows), .3*t.Scored, s.size(4000))
	if err != nil {
		return err
	}
	if len(all) < 100 {
		return fmt.Errorf("the queue accepted only %d single rows", len(all))
	}
	slices.Sort(all)
	s.add(Row{
		Group: "inference", Name: "  a single row at 30% load, p50", Value: all[len(all)/2].Seconds() * 1e3, Unit: "ms",
	})
	s.add(Row{
		Group: "inference", Name: "  a single row at 30% load, p99", Value: all[len(all)*99/100].Seconds() * 1e3, Unit: "ms",
		Limit:   (delay + run*3/2).Seconds() * 1e3,
		Against: fmt.Sprintf("max delay + 1.5 runs of %d rows (%.2f ms)", rows, run.Seconds()*1e3),
	}.ratioAtMost(1))
	return nil
}

// Throughput has rows per second through the inference actors, and through a raw session with
// batches of the same size.
type Throughput struct {
	Scored, Raw float64
	// The same per second of CPU time, and the time of a raw run.
	scoredCPU, rawCPU float64
	run               time.Duration
}

// Compare measures the throughput of a model in several rounds, each with the actors and the raw
// session for about this time, and returns the medians.
func Compare(session inference.Session, contract *inference.Contract, scorer actors.Scorer, limit time.Duration) (Throughput, error) {
	matrix := newMatrix(config.Default().InferenceRows)
	matrix.pick(contract)
	var raws, ours, rawCPU, ourCPU, runs []float64
	for range rounds {
		// The limit is the better result of one caller and two.
		var best, bestCPU float64
		for callers := 1; callers <= 2; callers++ {
			rate, cpu, took, err := rawRate(session, matrix, callers, limit/2)
			if err != nil {
				return Throughput{}, err
			}
			best, bestCPU = max(best, rate), max(bestCPU, cpu)
			if callers == 1 {
				runs = append(runs, took.Seconds())
			}
		}
		rate, cpu, err := scoredRate(scorer, matrix, limit)
		if err != nil {
			return Throughput{}, err
		}
		raws, rawCPU = append(raws, best), append(rawCPU, bestCPU)
		ours, ourCPU = append(ours, rate), append(ourCPU, cpu)
	}
	return Throughput{
		Scored: medianOf(ours), Raw: medianOf(raws), scoredCPU: medianOf(ourCPU), rawCPU: medianOf(rawCPU),
		run: time.Duration(medianOf(runs) * float64(time.Second)),
	}, nil
}

func medianOf(all []float64) float64 {
	slices.Sort(all)
	return all[len(all)/2]
}

// matrix holds random rows with about the distribution of real ones: too many to stay in the
// processor's caches.
type matrix struct {
	features, sequences []float32
	// picked has the features that a model reads, for runs without the inference service: width of
	// each row.
	picked []float32
	width  int
	// run is the number of rows in a run.
	run  int
	next atomic.Int64
}

// matrixRows is the number of rows in a matrix.
const matrixRows = shards * requestRows

var features = inference.Width(inference.Features)

func newMatrix(run int) *matrix {
	rnd := rand.New(rand.NewPCG(1, 1))
	m := &matrix{run: run, features: make([]float32, matrixRows*features), sequences: make([]float32, matrixRows*50)}
	for _, values := range [][]float32{m.features, m.sequences} {
		for i := range values {
			values[i] = float32(rnd.ExpFloat64() * 8)
		}
	}
	return m
}

// pick prepares runs of a model.
func (m *matrix) pick(c *inference.Contract) {
	for _, in := range c.Inputs {
		if in.Name == inference.Features {
			p, err := inference.NewPicker(in.Features)
			if err != nil {
				panic(err) // the contract was checked when it was read
			}
			m.picked, m.width = p.Pick(nil, m.features), len(p)
		}
	}
}

// batch returns the rows of the next run.
func (m *matrix) batch() inference.Batch {
	at := int(m.next.Add(1)) % (matrixRows / m.run) * m.run
	return inference.Batch{
		Rows:      m.run,
		Features:  [][]float32{m.picked[at*m.width : (at+m.run)*m.width]},
		Sequences: [][]float32{m.sequences[at*50 : (at+m.run)*50]},
	}
}

// request makes a request for the n rows from at on.
func (m *matrix) request(at, n int, reply func(messages.ScoreReply)) *messages.ScoreRequest {
	return &messages.ScoreRequest{Rows: n, Features: m.features[at*features : (at+n)*features], Sequences: m.sequences[at*50 : (at+n)*50], Reply: reply}
}

// rawRate repeats runs of a session for a given duration. It returns rows per second, rows per
// second of CPU time, and the mean time of a run.
func rawRate(session inference.Session, m *matrix, callers int, limit time.Duration) (rate, cpuRate float64, run time.Duration, err error) {
	var (
		wg     sync.WaitGroup
		n      atomic.Int64
		failed atomic.Pointer[error]
	)
	u := measure()
	for range callers {
		wg.Go(func() {
			out := make([]float32, m.run)
			for time.Since(u.wall) < limit {
				if err := session.Run(m.batch(), out); err != nil {
					failed.Store(&err)
					return
				}
				n.Add(1)
			}
		})
	}
	wg.Wait()
	wall, cpu := u.since()
	if err := failed.Load(); err != nil {
		return 0, 0, 0, *err
	}
	rows := int(n.Load()) * m.run
	return perSecond(rows, wall), perSecond(rows, cpu), wall * time.Duration(callers) / time.Duration(max(n.Load(), 1)), nil
}

// scoredRate scores rows of 64 shards for a given duration, with one request at a time for each. It
// returns rows per second, and per second of CPU time.
func scoredRate(scorer actors.Scorer, m *matrix, limit time.Duration) (rate, cpuRate float64, err error) {
	u := measure()
	n, err := keepScoring(scorer, m, func() bool { return time.Since(u.wall) < limit })
	wall, cpu := u.since()
	return perSecond(n, wall), perSecond(n, cpu), err
}

// keepScoring scores rows of 64 shards while on returns true, and returns their number.
func keepScoring(scorer actors.Scorer, m *matrix, on func() bool) (int, error) {
	var (
		wg     sync.WaitGroup
		rows   atomic.Int64
		failed atomic.Pointer[error]
		slots  = make(chan struct{}, maxRequests)
	)
	for shard := range shards {
		wg.Go(func() {
			replies := make(chan messages.ScoreReply, 1)
			r := m.request(shard*requestRows, requestRows, func(r messages.ScoreReply) { replies <- r })
			for on() && failed.Load() == nil {
				slots <- struct{}{}
				if !scorer.Score(r) {
					<-slots
					err := errors.New("the queue refused a request that fits into it")
					failed.Store(&err)
					return
				}
				reply := <-replies
				<-slots
				if reply.Err != nil {
					failed.Store(&reply.Err)
					return
				}
				rows.Add(requestRows)
			}
		})
	}
	wg.Wait()
	if err := failed.Load(); err != nil {
		return 0, *err
	}
	return int(rows.Load()), nil
}

// singles sends want requests of one row beside a load of requests of 64 rows, and returns the
// latency of each that the queue accepted. Neither waits for answers.
func singles(scorer actors.Scorer, m *matrix, rate float64, want int) ([]time.Duration, error) {
	const chunk = 64
	var (
		mu     sync.Mutex
		all    []time.Duration
		failed error
		open   sync.WaitGroup
	)
	fail := func(err error) {
		mu.Lock()
		defer mu.Unlock()
		failed = errors.Join(failed, err)
	}
	pace := time.NewTicker(500 * time.Microsecond)
	defer pace.Stop()
	rnd := rand.New(rand.NewPCG(3, 3))
	began := time.Now()
	sent, asked := 0., 0
	next := began
	for asked < want {
		<-pace.C
		now := time.Now()
		for due := rate * now.Sub(began).Seconds(); sent < due; sent += chunk {
			open.Add(1)
			if !scorer.Score(m.request(int(sent)%(matrixRows-chunk), chunk, func(r messages.ScoreReply) {
				defer open.Done()
				if r.Err != nil {
					fail(r.Err)
				}
			})) {
				open.Done() // refused: the machine paused for a moment, and the load is catching up
			}
		}
		if now.Before(next) {
			continue
		}
		next = now.Add(time.Duration(rnd.ExpFloat64() * float64(2*time.Millisecond)))
		open.Add(1)
		asked++
		at := time.Now()
		if !scorer.Score(m.request(asked, 1, func(r messages.ScoreReply) {
			defer open.Done()
			took := time.Since(at)
			if r.Err != nil {
				fail(r.Err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, took)
		})) {
			open.Done()
		}
	}
	open.Wait()
	return all, failed
}
