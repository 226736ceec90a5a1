package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"time"

	"footfall/behavior"
	"footfall/behavior/value"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/reports"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// reports measures the reports about a million customers with eight orders of three lines each
// within thirteen months.
func (s *Suite) reports(ctx context.Context) (err error) {
	dir, remove, err := s.dir("reports")
	if err != nil {
		return err
	}
	defer remove()
	w, err := warehouse.Open(ctx, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	customers := s.size(1_000_000)
	today, err := writeOrders(ctx, w, customers)
	if err != nil {
		return err
	}
	files, err := w.List(ctx, "")
	if err != nil {
		return err
	}
	runtime.GC()
	all := reports.New(reports.Options{
		Warehouse: w, Calendar: behavior.NewCalendar(time.UTC), Currency: "EUR",
		Today: func(context.Context, int) (int32, error) { return today, nil },
		Value: func() *value.Model {
			return &value.Model{R: .243, Alpha: 4.414, A: .793, B: 2.426, P: 6.25, Q: 3.74, V: 15.44}
		}, // of CDNOW
		Files: func(_ context.Context, _ []int, table string) ([]warehouse.File, error) {
			return slices.DeleteFunc(slices.Clone(files), func(f warehouse.File) bool { return f.Table != table }), nil
		},
	})
	gather := func(ctx context.Context, r *footfallv1.GetReportCubeRequest) ([]*footfallv1.ReportCube, error) {
		for shard := range shards {
			r.Shards = append(r.Shards, uint32(shard))
		}
		cube, err := all.Cube(ctx, r)
		return []*footfallv1.ReportCube{cube}, err
	}
	for _, r := range reports.All {
		once := func() (float64, error) {
			began := time.Now()
			_, err := all.Make(ctx, &footfallv1.GetReportRequest{Name: r.Name}, gather)
			return time.Since(began).Seconds(), err
		}
		cold, err := once()
		if err != nil {
			return err
		}
		u := measure()
		const times = 3
		warm, err := median(times, once)
		if err != nil {
			return err
		}
		_, cpu := u.since()
		s.add(Row{Group: "reports", Name: fmt.Sprintf("%s for %s customers", r.Name, count(customers)), Value: warm, Unit: "s"}.atMost(1, "1 s"))
		s.add(Row{Group: "reports", Name: "  CPU time of that", Value: cpu.Seconds() / times, Unit: "s"})
		s.add(Row{Group: "reports", Name: "  the first time, with what it has to read", Value: cold, Unit: "s"})
	}
	return nil
}

// writeOrders writes a warehouse, and returns the current day.
func writeOrders(ctx context.Context, w *warehouse.Warehouse, customers int) (today int32, err error) {
	const (
		orders, lines      = 8, 3
		days               = 400
		products, sections = 20_000, 60
		atOnce             = 50_000
	)
	rnd := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // not for security
	end := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	names := [2][]string{}
	for i := range products {
		names[0] = append(names[0], fmt.Sprint("product-", i))
		names[1] = append(names[1], fmt.Sprint("department-", i%sections))
	}
	parts := (customers + atOnce - 1) / atOnce
	for part := range parts {
		var rows warehouse.Rows
		for c := part; c < customers; c += parts {
			id := fmt.Sprint("customer-", c)
			shard := int32(messages.ShardOf(id, shards))
			for o := range orders {
				at := end.Add(-time.Duration(rnd.IntN(days*86_400)) * time.Second)
				offset, sum := int64(c)*orders+int64(o), int64(0)
				for l := range lines {
					popular := rnd.Float64()
					p, amount := int(popular*popular*products), int64(1+rnd.IntN(3000))*100
					sum += amount
					rows.Lines = append(rows.Lines, warehouse.OrderLine{
						CustomerID: id, Time: at, Line: int32(l), ProductID: names[0][p], Department: names[1][p],
						Quantity: 1000, Amount: amount, Counts: true, Shard: shard, LogOffset: offset,
					})
				}
				rows.Orders = append(rows.Orders, warehouse.Order{
					CustomerID: id, Time: at, Day: int32(at.Unix() / 86_400), EventID: fmt.Sprint(offset), Amount: sum, NetSales: sum, Lines: lines, Counts: true, Shard: shard, LogOffset: offset,
				})
				if offset%50 == 0 {
					rows.Withdrawals = append(rows.Withdrawals, warehouse.Withdrawal{
						CustomerID: id, Kind: "purchase", EventID: fmt.Sprint(offset), Time: at, Shard: shard, LogOffset: offset + 1,
					})
				}
			}
		}
		if err := rows.Write(ctx, w, warehouse.File{Log: "bench", Epoch: 1, Number: part}); err != nil {
			return 0, err
		}
	}
	return int32(end.Unix() / 86_400), nil
}
