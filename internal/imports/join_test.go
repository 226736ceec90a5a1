package imports

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/spill"
)

// differences are the ways in which the cluster's records may differ from an order of the files.
var differences = []func(r record) []record{
	func(record) []record { return nil },
	func(r record) []record { r.amount++; return []record{r} },
	func(r record) []record { r.at += 2 * timeTolerance; return []record{r} },
	func(r record) []record { r.store = "other"; return []record{r} },
	func(r record) []record { r.customer = "other"; return []record{r} },
	func(r record) []record { r.id += "-other"; return []record{r} },
	func(r record) []record { r.state = cancelled; return []record{r} },
	func(r record) []record { r.origin, r.eventID = live, "event"; return []record{r} },
	func(r record) []record { r.origin, r.version = otherImport, r.version+1; return []record{r} },
	func(r record) []record {
		twice := r
		twice.origin, twice.eventID = live, "event"
		return []record{r, twice}
	},
	func(r record) []record {
		return []record{r, {origin: live, refund: true, id: "refund", order: r.id, customer: r.customer, at: r.at, amount: 5, applied: 5}}
	},
}

// The join decides as if it had grouped all records, but groups only about those that differ.
func TestJoinGroupsOnlyBucketsThatDiffer(t *testing.T) {
	const count = 5000
	for _, tt := range []struct {
		name                 string
		inCluster, different int
		maxJoined            int64
	}{
		{"empty cluster", 0, 0, 0},
		{"equal", count, 0, 0},
		{"few differ", count, 110, 1000},
		{"few known", 100, 11, 300},
		{"all differ", count, count, 3 * count},
	} {
		t.Run(tt.name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 1))
			first := time.Date(2026, 1, 1, 0, 0, 1, 0, time.UTC)
			i := &Import{history: &orders.History{Location: time.UTC}, settled: &orders.Mapping{}, files: newFileSide(t.TempDir()), asOf: first.AddDate(1, 0, 0)}
			cluster := i.files.store.NewList(spill.BlockSize)
			for n := range count {
				o := orders.Order{
					Number: fmt.Sprint(n), Customer: fmt.Sprint("c", random.IntN(500)), Time: first.Add(time.Duration(n) * time.Hour), Store: "s",
					Total: 10 + random.Int64N(1000), State: orders.SaleRow,
				}
				records := []record{{origin: thisImport, id: o.Number, customer: o.Customer, store: o.Store, at: o.Time.UnixMilli(), amount: o.Total, version: i.asOf.UnixMilli()}}
				if n >= tt.inCluster {
					records = nil
				} else if n < tt.different {
					records = differences[n%len(differences)](records[0])
					o.State, o.Refunded = []orders.RowKind{orders.SaleRow, orders.SaleRow, orders.UnpaidRow, orders.CancelledRow}[n%4], int64(n%3)
				}
				require.NoError(t, i.files.add(o))
				for _, r := range records {
					cluster.Add(nil, r.encode(nil))
				}
			}
			got, want := i.newComparison(map[string]string{}), i.newComparison(map[string]string{})
			require.NoError(t, got.join(t.Context(), cluster))
			require.LessOrEqual(t, got.joined, tt.maxJoined)

			groups := map[string][]*record{}
			for _, side := range []*spill.List{i.files.records, cluster} {
				require.NoError(t, want.eachRecord(t.Context(), side, func(number string, r *record) error {
					copied := *r
					groups[number] = append(groups[number], &copied)
					return nil
				}))
			}
			for _, records := range groups {
				want.reconcileRecords(records...)
			}
			outcome := func(c *comparison) []any {
				closing, unexplained := c.closing()
				return []any{c.summary(), closing, unexplained, slices.Sorted(slices.Values(c.omit)), c.wanted, c.renamed, c.voids.Len(), c.copies.Len()}
			}
			require.Equal(t, outcome(want), outcome(got))
		})
	}
}
