package fold

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/telemetry"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// BenchmarkObserver folds records of many shards alternately, with and without an observer. It
// keeps no customers, so it measures decoding.
func BenchmarkObserver(b *testing.B) {
	const shards, events = 64, 100
	departments := []string{"GROCERY", "PRODUCE", "MEAT", "PASTRY", "DAIRY", "DELI", "FLORAL", "NUTRITION", "COSMETICS", "DRUG GM", "SEAFOOD", "FROZEN"}
	cfg := Config{Shards: 1, Currency: "USD"}
	rnd := rand.New(rand.NewPCG(1, 2))
	var bodies [shards][]byte
	for i := range bodies {
		var batch footfallv1.EventBatch
		for range events {
			var lines []*footfallv1.Line
			for range 3 {
				lines = append(lines, line(departments[rnd.IntN(len(departments))], fmt.Sprintf("%d.%02d", rnd.IntN(20), rnd.IntN(100))))
			}
			batch.Events = append(batch.Events, basket(fmt.Sprintf("household-%d", 10_000_000+rnd.IntN(1500)*shards+i), fmt.Sprint(rnd.Uint64()), day1, lines...))
		}
		var err error
		bodies[i], err = batch.MarshalVT()
		require.NoError(b, err)
	}
	for _, with := range []bool{false, true} {
		b.Run(fmt.Sprintf("observer=%v", with), func(b *testing.B) {
			cal := behavior.NewCalendar(time.UTC)
			var folds [shards]*Fold
			for i := range folds {
				folds[i] = New(0, cfg, cal)
				require.NoError(b, folds[i].SetRules(DefaultRules(time.UTC)))
				if with {
					folds[i].Observer = new(telemetry.Metrics).Observe(day1)
				}
			}
			i := 0
			for b.Loop() {
				f := folds[i%shards]
				rec := messages.Record{Type: messages.BatchRecord, FromNode: true, Offset: f.Next, Body: bodies[i%shards]}
				if err := f.Apply(&rec, noCustomers{}); err != nil {
					b.Fatal(err)
				}
				i++
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(i*events), "ns/event")
		})
	}
}

// noCustomers accepts every event and keeps nothing.
type noCustomers struct{ Customers }

func (noCustomers) Prefetch(int, []string)              {}
func (noCustomers) EventFolded(string, string, *Result) {}
func (noCustomers) Apply(string, *behavior.Event, int) behavior.Outcome {
	return behavior.Applied
}
