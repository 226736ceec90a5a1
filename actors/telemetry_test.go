package actors

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/fold"
	"footfall/actors/telemetry"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// samples returns the value of each series by name{label="value",…}; of a histogram, its number of
// samples.
func samples(t *testing.T, reg prometheus.Gatherer) map[string]float64 {
	families, err := reg.Gather()
	require.NoError(t, err)
	out := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			var labels []string
			for _, l := range m.GetLabel() {
				labels = append(labels, fmt.Sprintf("%s=%q", l.GetName(), l.GetValue()))
			}
			name := f.GetName() + "{" + strings.Join(labels, ",") + "}"
			switch {
			case m.GetHistogram() != nil:
				out[name] = float64(m.GetHistogram().GetSampleCount())
			case m.GetCounter() != nil:
				out[name] = m.GetCounter().GetValue()
			default:
				out[name] = m.GetGauge().GetValue()
			}
		}
	}
	return out
}

// shardsIn returns the shards that have series.
func shardsIn(series map[string]float64) []int {
	found := map[int]bool{}
	for name := range series {
		if _, rest, ok := strings.Cut(name, `shard="`); ok {
			number, _, _ := strings.Cut(rest, `"`)
			if n, err := strconv.Atoi(number); err == nil {
				found[n] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func TestEventMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reg := prometheus.NewPedanticRegistry()
		n := newTestNode(t, &echoScorer{})
		n.cfg.Metrics = NewMetrics(reg)
		n.cfg.Meaning = func(model, _ string) telemetry.Meaning {
			if model == "churn_risk" {
				return telemetry.Meaning{Segments: map[int]string{1: "loyal", 2: "new"}}
			}
			return telemetry.Meaning{}
		}
		n.start()
		defer n.stop()

		n.publish(
			basket("900", "b-1", day1, line("GROCERY", "2.50"), line("PASTRY", "0.50"), line("GROCERY", "1.00"), line("", "9.00")),
			basket("901", "b-2", day1, line("", "0.25")),
			&footfallv1.Event{EventId: "v", CustomerId: "901", Time: timestamppb.New(day1), Kind: &footfallv1.Event_PageView{PageView: &footfallv1.PageView{}}},
			&footfallv1.Event{EventId: "v", CustomerId: "901", Time: timestamppb.New(day1), Kind: &footfallv1.Event_Void{Void: &footfallv1.Void{Kind: "page_view"}}},
			&footfallv1.Event{EventId: "c", CustomerId: "901", Time: timestamppb.New(day1), Kind: &footfallv1.Event_Consent{Consent: &footfallv1.Consent{Purpose: "email", Granted: new(bool)}}},
		)
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		_, err := n.host.Tick(t.Context(), "2017-01-31")
		require.NoError(t, err)
		n.publish(
			basket("900", "b-1", day1, line("GROCERY", "2.50")),                         // a duplicate
			basket("902", "b-3", day1.AddDate(0, 0, 30), line("GROCERY", "1.00")),       // 1 day late
			basket("902", "b-4", day1.AddDate(0, 0, 29), line("PASTRY", "1.00")),        // 2 days late
			basket("902", "b-5", day1.AddDate(0, 0, 1), line("PASTRY", "1.00")),         // 30 days late
			basket("902", "b-6", day1.AddDate(0, 0, 31), line("FLORAL", "100000.0001")), // in time
		)
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		_, err = n.host.Ask(t.Context(), "900")
		require.NoError(t, err)
		<-time.After(2 * telemetry.ScanInterval)
		synctest.Wait()

		got := samples(t, reg)
		for name, want := range map[string]float64{
			`footfall_events_applied_total{kind="purchase"}`:            6,
			`footfall_events_applied_total{kind="page_view"}`:           1,
			`footfall_events_applied_total{kind="void"}`:                1,
			`footfall_events_applied_total{kind="consent"}`:             1,
			`footfall_events_applied_total{kind="erase"}`:               0,
			`footfall_late_events_total{days="1"}`:                      1,
			`footfall_late_events_total{days="2-7"}`:                    1,
			`footfall_late_events_total{days="8-28"}`:                   0,
			`footfall_late_events_total{days="29-"}`:                    1,
			`footfall_sales_total{department="GROCERY"}`:                4.5,
			`footfall_sales_total{department="PASTRY"}`:                 2.5,
			`footfall_sales_total{department="FLORAL"}`:                 100000.0001,
			`footfall_sales_total{department="none"}`:                   9.25,
			`footfall_sales_total{department="other"}`:                  0,
			`footfall_recency_customers{days="1"}`:                      1,
			`footfall_recency_customers{days="29-84"}`:                  2,
			`footfall_events_newest_timestamp_seconds{kind="purchase"}`: float64(day1.AddDate(0, 0, 31).Unix()),
		} {
			require.Contains(t, got, name)
			require.InDelta(t, want, got[name], 1e-9, name)
		}
		require.NotContains(t, got, `footfall_events_last_applied_timestamp_seconds{kind="erase"}`)
		shard := messages.ShardOf("900", n.cfg.Shards)
		require.EqualValues(t, 1, got[fmt.Sprintf(`footfall_shard_queries_total{shard="%d"}`, shard)])
		require.Positive(t, got[fmt.Sprintf(`footfall_shard_bytes_total{shard="%d"}`, shard)])
		segments := got[`footfall_segment_customers{segment="loyal"}`] + got[`footfall_segment_customers{segment="new"}`]
		require.LessOrEqual(t, segments, 3.)
	})
}

// TestSeriesDisappearWithTheirShards moves all shards back and forth between two hosts. Each host
// has series only for the shards that it owns.
func TestSeriesDisappearWithTheirShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards, customers, moves = 64, 10_000, 5
		log, store := newMemLog(), newMemStore()
		var (
			hosts [2]*Host
			regs  [2]*prometheus.Registry
		)
		for i := range hosts {
			regs[i] = prometheus.NewRegistry()
			n := newTestNode(t, nil)
			n.cfg.Shards, n.cfg.Metrics, n.cfg.Node = shards, NewMetrics(regs[i]), fmt.Sprintf("n%d", i)
			var err error
			hosts[i], err = NewHost(n.cfg, log, store, nil)
			require.NoError(t, err)
			hosts[i].StartMaintenance()
			defer func() { require.NoError(t, hosts[i].Stop(context.WithoutCancel(t.Context()))) }()
		}
		n := newTestNode(t, nil)
		n.cfg.Shards, n.host = shards, hosts[0]
		ignore := func(messages.ShardChange) {}
		owner := 0
		for s := range shards {
			hosts[owner].Acquire(s, ignore)
		}
		synctest.Wait()
		for move := range moves {
			for i := range customers {
				if i%moves == move {
					n.publish(purchase(strconv.Itoa(i), fmt.Sprintf("b-%d", i), day1, "1.00"))
				}
			}
			synctest.Wait()
			<-time.After(2 * telemetry.ScanInterval)
			synctest.Wait()
			had := samples(t, regs[owner])
			require.Len(t, shardsIn(had), shards)
			require.LessOrEqual(t, len(had), 20*shards)
			require.Empty(t, shardsIn(samples(t, regs[1-owner])))

			for s := range shards {
				epoch := hosts[owner].Status()[s].Epoch
				hosts[owner].Drain(s, epoch, ignore)
				synctest.Wait()
				hosts[1-owner].Acquire(s, ignore)
			}
			synctest.Wait()
			left := samples(t, regs[owner])
			require.Empty(t, shardsIn(left), "series of released shards")
			for name, v := range left {
				if strings.Contains(name, "customers{") {
					require.Zero(t, v, "%s counts customers of released shards", name)
				}
			}
			owner = 1 - owner
		}
		var all uint64
		for _, st := range hosts[owner].Status() {
			all += st.Customers
		}
		require.EqualValues(t, customers, all)
		// Together the hosts have counted each event once.
		applied := samples(t, regs[0])[`footfall_events_applied_total{kind="purchase"}`] + samples(t, regs[1])[`footfall_events_applied_total{kind="purchase"}`]
		require.EqualValues(t, customers, applied)
	})
}

// TestShardCountersNeverDecrease checks that the metrics count what the process has done. The
// shard's own counters come from its checkpoint, and fall after a panic.
func TestShardCountersNeverDecrease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.cfg.Shards = 1
		process := func() *prometheus.Registry {
			reg := prometheus.NewRegistry()
			n.cfg.Metrics = NewMetrics(reg)
			n.start()
			return reg
		}
		events := func(reg *prometheus.Registry) (exported float64, own uint64) {
			t.Helper()
			require.NoError(t, n.host.WaitIdle(t.Context(), false))
			return samples(t, reg)[`footfall_shard_events_total{shard="0"}`], n.host.Status()[0].Events
		}
		check := func(reg *prometheus.Registry, exported float64, own uint64) {
			t.Helper()
			gotExported, gotOwn := events(reg)
			require.Equal(t, exported, gotExported)
			require.Equal(t, own, gotOwn)
		}
		first := process()
		n.publish(purchase("900", "b-1", day1, "10.00"))
		check(first, 1, 1)
		require.NoError(t, n.host.Checkpoint(t.Context()))
		n.publish(purchase("900", "b-2", day1, "10.00"))
		check(first, 2, 2)

		// No checkpoint has the second event: after a panic the shard folds it again.
		n.panicIn(0)
		require.Equal(t, 2.0, samples(t, first)[`footfall_shard_events_total{shard="0"}`])
		<-time.After(2 * retryBackoff)
		check(first, 3, 2)
		n.crash()

		second := process()
		exported, own := events(second)
		require.LessOrEqual(t, exported, 1.0, "events of the checkpoint are not counted")
		require.EqualValues(t, 2, own)
		n.publish(purchase("900", "b-3", day1, "10.00"))
		check(second, exported+1, 3)
		n.stop()
		require.NotContains(t, samples(t, second), `footfall_shard_events_total{shard="0"}`)
	})
}

func TestHeavyHitters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.cfg.Metrics = NewMetrics(prometheus.NewRegistry())
		n.start()
		defer n.stop()
		shard := messages.ShardOf("900", n.cfg.Shards)
		for i := range 4000 {
			n.publish(purchase("900", fmt.Sprintf("b-%d", i), day1, "1.00"))
		}
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		<-time.After(10 * time.Second)
		hot, err := n.host.HeavyHitters(t.Context(), shard, 10)
		require.NoError(t, err)
		require.Len(t, hot.Customers, 1)
		require.Equal(t, "900", hot.Customers[0].CustomerID)
		require.InDelta(t, 4000, hot.Customers[0].Events, 400) // the observer samples one event in eight
		require.InDelta(t, 10, hot.Window.Seconds(), 1)

		// The count halves every minute. An erased customer is removed.
		<-time.After(time.Minute)
		later, err := n.host.HeavyHitters(t.Context(), shard, 10)
		require.NoError(t, err)
		require.InDelta(t, float64(hot.Customers[0].Events)/2, later.Customers[0].Events, 8)
		require.InDelta(t, 40, later.Window.Seconds(), 2)
		n.publish(&footfallv1.Event{EventId: "e", CustomerId: "900", Time: timestamppb.New(day1), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}})
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		hot, err = n.host.HeavyHitters(t.Context(), shard, 10)
		require.NoError(t, err)
		require.Empty(t, hot.Customers)
	})
}

// TestTraceFromCallToScore follows an event from the call to its scores, through a log that can
// store traces and one that cannot.
func TestTraceFromCallToScore(t *testing.T) {
	for _, carries := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			spans := tracetest.NewSpanRecorder()
			tracers := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
			n := newTestNode(t, &echoScorer{})
			n.log.dropsTraces = !carries
			n.cfg.Tracer = tracers.Tracer("test")
			reg := prometheus.NewRegistry()
			n.cfg.Metrics = NewMetrics(reg)
			n.start()
			defer n.stop()

			ctx, call := n.cfg.Tracer.Start(t.Context(), "call")
			shard := messages.ShardOf("900", n.cfg.Shards)
			require.NoError(t, n.host.Append(ctx, shard, []*footfallv1.Event{purchase("900", "b-1", day1, "1.00")}))
			call.End()
			// An event without a trace has no spans.
			n.publish(purchase("900", "b-2", day1, "1.00"))
			require.NoError(t, n.host.WaitIdle(t.Context(), true))
			_, err := n.host.Ask(ctx, "900")
			require.NoError(t, err)

			byName := map[string]sdktrace.ReadOnlySpan{}
			for _, s := range spans.Ended() {
				require.NotContains(t, byName, s.Name())
				require.Equal(t, call.SpanContext().TraceID(), s.SpanContext().TraceID())
				byName[s.Name()] = s
			}
			parents := map[string]string{}
			for name, s := range byName {
				for parent, p := range byName {
					if p.SpanContext().SpanID() == s.Parent().SpanID() {
						parents[name] = parent
					}
				}
			}
			require.Equal(t, map[string]string{"append": "call", "fold": "append", "score": "fold", "query": "call"}, parents)
			attributes := map[string]string{}
			for _, a := range byName["fold"].Attributes() {
				attributes[string(a.Key)] = a.Value.String()
			}
			require.Equal(t, map[string]string{"shard": strconv.Itoa(shard), "epoch": "1", "offset": "1", "events": "1"}, attributes)

			families, err := reg.Gather()
			require.NoError(t, err)
			examples := map[string]string{}
			for _, f := range families {
				for _, m := range f.GetMetric() {
					for _, bucket := range m.GetHistogram().GetBucket() {
						for _, l := range bucket.GetExemplar().GetLabel() {
							examples[f.GetName()] = l.GetValue()
						}
					}
				}
			}
			id := call.SpanContext().TraceID().String()
			require.Equal(t, map[string]string{"footfall_append_seconds": id, "footfall_apply_seconds": id}, examples)
		})
	}
}

// noCustomers accepts every event and keeps nothing.
type noCustomers struct{ fold.Customers }

func (noCustomers) Prefetch(int, []string)                   {}
func (noCustomers) EventFolded(string, string, *fold.Result) {}
func (noCustomers) Apply(string, *behavior.Event, int) behavior.Outcome {
	return behavior.Applied
}

// TestTelemetryDoesNotAllocate checks that neither an observer nor a tracer adds allocations to the
// fold.
func TestTelemetryDoesNotAllocate(t *testing.T) {
	n := newTestNode(t, nil)
	cfg := n.cfg.withDefaults()
	cfg.Shards = 1
	var batch footfallv1.EventBatch
	for i := range 100 {
		batch.Events = append(batch.Events, basket(fmt.Sprintf("household-%d", i), fmt.Sprintf("b-%d", i), day1, line("GROCERY", "1.00"), line("PASTRY", "2.00")))
	}
	body, err := batch.MarshalVT()
	require.NoError(t, err)
	allocations := func(o *telemetry.Observer, tracer trace.Tracer) float64 {
		cfg := cfg
		cfg.Tracer = tracer
		s := &shard{host: &Host{cfg: cfg}, fold: fold.New(0, cfg.foldConfig(), behavior.NewCalendar(time.UTC))}
		require.NoError(t, s.fold.SetRules(fold.DefaultRules(time.UTC)))
		s.fold.Observer = o
		rec := messages.Record{Type: messages.BatchRecord, FromNode: true, Body: body, Sum: 1}
		to := noCustomers{}
		return testing.AllocsPerRun(200, func() {
			rec.Offset = s.fold.Next
			require.Empty(t, s.host.traces.Take(0, rec.Sum))
			require.NoError(t, s.fold.Apply(&rec, to))
		})
	}
	plain := allocations(nil, nil)
	observer := new(telemetry.Metrics).Observe(day1)
	require.Equal(t, plain, allocations(observer, nil))
	require.Equal(t, plain, allocations(observer, sdktrace.NewTracerProvider().Tracer("test")))
}

// An idle shard checks the clock about once per second.
func TestIdleShardsAreRarelyWoken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, &echoScorer{})
		var reads atomic.Int64
		n.cfg.Shards, n.cfg.CheckpointInterval = 64, 10*time.Second
		n.cfg.Now = func() time.Time {
			reads.Add(1)
			return time.Now()
		}
		n.start()
		defer n.stop()
		n.publish(purchase("900", "b-1", day1, "1.00"))
		<-time.After(time.Minute)
		reads.Store(0)
		const seconds, readsPerMessage = 10, 10
		<-time.After(seconds * time.Second)
		require.Less(t, reads.Load(), int64(seconds*n.cfg.Shards*readsPerMessage))
	})
}
