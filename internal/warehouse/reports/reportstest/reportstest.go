// Package reportstest makes reports over a warehousetest.Cluster, with the real DuckDB.
package reportstest

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/duckdb"
	"footfall/internal/warehouse/reports"
	"footfall/internal/warehouse/warehousetest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Shards is the number of shards of a Shop. Each has a node of its own.
const Shards = 2

// Shop is a cluster with reports. Publish events, call Flush, and make reports.
type Shop struct {
	*warehousetest.Cluster
	// Now is the current time, Catalogue has the products, and Value the parameters of forecasts.
	Now       time.Time
	Catalogue *catalogue.Catalogue
	Value     *value.Model
	// PastReturns is the model of return_probability as of a horizon ago.
	PastReturns *value.Returns
	// Segments has the segments of customers by the IDs of their records.
	Segments map[string]string

	t        testing.TB
	calendar *behavior.Calendar
	nodes    []*reports.Reports
}

// NewShop returns a shop without events, in the time zone of now. Each change adjusts the options
// of every node.
func NewShop(t testing.TB, now time.Time, changes ...func(*reports.Options)) *Shop {
	s := &Shop{Cluster: warehousetest.NewCluster(t, Shards, now.Location()), Now: now, t: t, calendar: behavior.NewCalendar(now.Location())}
	for shard := range Shards {
		o := reports.Options{
			Reports: reports.Shipped(), Engine: duckdb.Engine{}, Warehouse: s.Warehouse, Dir: t.TempDir(), Memory: 512 << 20, Threads: 1,
			Timezone: now.Location().String(), Currency: "USD",
			Shards: func(context.Context, []uint32) ([]int, int32) { return []int{shard}, s.calendar.Day(s.Now.UnixMilli()) },
			Files: func(shards []int) ([]warehouse.File, error) {
				files, err := s.Warehouse.List(t.Context(), "")
				return slices.DeleteFunc(files, func(f warehouse.File) bool { return !slices.Contains(shards, f.Shard) }), err
			},
			Freshen:   func(context.Context, []int, warehouse.Flush) (time.Time, bool) { return s.Now, false },
			Catalogue: func() *catalogue.Catalogue { return s.Catalogue },
			Shop:      func() *value.Shop { return &value.Shop{Value: s.Value, PastReturns: s.PastReturns} },
			CheckRule: func(_ context.Context, where string) ([]string, error) {
				_, err := expression.Condition(where, nil)
				return nil, err
			},
			Select: func(_ context.Context, _ int, where *expression.Expression, each func(*expression.Source)) error {
				s.list(where, func(c *expression.Source) {
					if messages.ShardOf(c.ID, Shards) == shard {
						each(c)
					}
				})
				return nil
			},
		}
		for _, change := range changes {
			change(&o)
		}
		s.nodes = append(s.nodes, reports.New(o))
	}
	return s
}

// Try makes a report. parameters are pairs of name and value.
func (s *Shop) Try(ctx context.Context, name string, parameters ...string) (*footfallv1.Report, error) {
	request := &footfallv1.GetReportRequest{Name: name, Parameters: map[string]string{}}
	for pair := range slices.Chunk(parameters, 2) {
		request.Parameters[pair[0]] = pair[1]
	}
	return s.nodes[0].Make(ctx, request, true, func(ctx context.Context, r *footfallv1.GetReportPartRequest) (parts []*footfallv1.ReportPart, _ error) {
		for _, node := range s.nodes {
			part, err := node.Part(ctx, r)
			if err != nil {
				return nil, err
			}
			if len(part.GetShards()) > 0 {
				parts = append(parts, part)
			}
		}
		return parts, nil
	})
}

// Report is Try for a report that must succeed.
func (s *Shop) Report(name string, parameters ...string) *footfallv1.Report {
	s.t.Helper()
	r, err := s.Try(s.t.Context(), name, parameters...)
	require.NoError(s.t, err)
	return r
}

// Rows returns the rows of a report. Money is a string, and other numbers are float64.
func Rows(r *footfallv1.Report) (rows []map[string]any) {
	for _, row := range r.GetRows() {
		rows = append(rows, row.AsMap())
	}
	return rows
}

// Count counts the customers that a list with an expression would have.
func (s *Shop) Count(where string) (n int) {
	s.t.Helper()
	rule, err := expression.Condition(where, nil)
	require.NoError(s.t, err, where)
	s.list(rule, func(*expression.Source) { n++ })
	return n
}

// list calls each with the customers that match a rule; with nil, all customers.
func (s *Shop) list(rule *expression.Expression, each func(*expression.Source)) {
	for id, h := range s.Histories() {
		c := &expression.Source{ID: id, History: h, Calendar: s.calendar, Shop: &value.Shop{Shop: cycle.Shop{Horizons: cycle.Default}, Value: s.Value}, At: s.Now.UnixMilli(), Catalogue: s.Catalogue, Segment: s.Segments[id]}
		if rule != nil {
			var f expression.Facts
			if f.Load(rule.Needs(), c); !rule.True(&f) {
				continue
			}
		}
		if !strings.HasPrefix(id, messages.GuestPrefix) {
			each(c)
		}
	}
}
