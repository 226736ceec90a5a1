package export

import (
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"footfall/behavior"
)

// BenchmarkRows writes the rows of customers with a year of about sixty shopping days, as a
// training on the history of a large shop does.
func BenchmarkRows(b *testing.B) {
	cal := behavior.NewCalendar(newYork)
	const start, customers = int32(19_000), 4000
	rng := rand.New(rand.NewPCG(1, 2))
	ids, records := make([]string, customers), make([]behavior.Record, customers)
	for i := range records {
		ids[i] = fmt.Sprintf("customer-%07d", i)
		usual := 1 + rng.ExpFloat64()*8
		for day := rng.Float64() * 60; day < 364; day += max(.5, rng.ExpFloat64()*usual) {
			ev := behavior.Event{
				ID: rng.Uint64(), Revision: 1, Kind: behavior.Purchase, Time: cal.LastMilli(start) + int64(day*86_400_000),
				Spend: rng.Int64N(900_000), Discount: rng.Int64N(90_000),
				Lines: []behavior.Line{{Department: fmt.Sprint(rng.IntN(20))}, {Department: fmt.Sprint(20 + rng.IntN(5))}},
			}
			records[i], _ = behavior.Apply(records[i], &ev, cal)
		}
	}
	all := iter.Seq2[string, behavior.History](func(yield func(string, behavior.History) bool) {
		for i, id := range ids {
			if len(records[i]) > 0 && !yield(id, behavior.History{Record: records[i]}) {
				return
			}
		}
	})
	for name, w := range map[string]Writer{"features": discard{}, "Parquet": NewParquet(io.Discard, weekly)} {
		b.Run(name, func(b *testing.B) {
			out, began := rowWriter{w: w}, processorTime()
			for b.Loop() {
				if err := out.write(all, start, start+364, cal); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(out.total)/(processorTime()-began).Seconds(), "rows/s/core")
		})
	}
}

// processorTime returns the CPU time of this process.
func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it never fails for the own process
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

type discard struct{}

func (discard) Write([]Row) error { return nil }
func (discard) Close() error      { return nil }
