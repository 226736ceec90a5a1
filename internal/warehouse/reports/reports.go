package reports

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/types/known/structpb"

	"footfall/behavior"
	"footfall/behavior/value"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// closedDays is how many days without orders are usual.
const closedDays = 2

// Options are what reports need of a node.
type Options struct {
	Warehouse *warehouse.Warehouse
	Calendar  *behavior.Calendar
	Currency  string
	// Today returns the current day of a shard that this node owns.
	Today func(ctx context.Context, shard int) (int32, error)
	// Files lists the valid files of a table with rows of some shards that this node owns.
	Files func(ctx context.Context, shards []int, table string) ([]warehouse.File, error)
	// Incomplete reports whether the warehouse lacks so many events that the numbers mislead.
	Incomplete func() bool
	// Value returns the parameters of forecasts, nil as long as there are none.
	Value func() *value.Model
}

// Reports computes reports. It is safe for concurrent use.
type Reports struct {
	o     Options
	cache historyCache
}

// New returns the reports of a node.
func New(o Options) *Reports {
	r := &Reports{o: o}
	r.cache.init(&r.o)
	return r
}

// List describes all reports.
func (*Reports) List() *footfallv1.ListReportsResponse {
	out := &footfallv1.ListReportsResponse{}
	for _, r := range All {
		info := &footfallv1.ReportInfo{Name: r.Name, Title: r.Title, Description: r.Description}
		for _, p := range r.Parameters {
			info.Parameters = append(info.Parameters, &footfallv1.ReportParameter{Name: p.Name, Description: p.Description, Default: p.Otherwise, Values: p.Values})
		}
		out.Reports = append(out.Reports, info)
	}
	return out
}

// Cube computes a cube over some shards. The answer names the shards that this node owns.
func (r *Reports) Cube(ctx context.Context, request *footfallv1.GetReportCubeRequest) (*footfallv1.ReportCube, error) {
	report, err := find(request.GetReport())
	if err != nil {
		return nil, err
	}
	compute := report.Cubes[request.GetCube()]
	if compute == nil && request.GetCube() != "" {
		return nil, &messages.FieldError{Field: "cube", Reason: fmt.Sprintf("report %s has no cube %q: all nodes need the same version", report.Name, request.GetCube())}
	}
	out := &footfallv1.ReportCube{Incomplete: r.o.Incomplete != nil && r.o.Incomplete()}
	h := &History{Calendar: r.o.Calendar, Warehouse: r.o.Warehouse, files: r.o.Files}
	for _, shard := range request.GetShards() {
		today, err := r.o.Today(ctx, int(shard))
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil: // the shard is with another node, or has not started yet
			continue
		}
		out.Shards, out.Today = append(out.Shards, shard), max(out.Today, today)
		h.Shards = append(h.Shards, int(shard))
	}
	if compute == nil || len(h.Shards) == 0 {
		return out, nil
	}
	h.Today, h.Value = out.GetToday(), r.o.Value()
	if !report.Tables {
		if err := r.cache.recall(ctx, h); err != nil {
			return nil, err
		}
	}
	var sum Cube
	if err := warehouse.Retry(func() error {
		sum, err = compute(ctx, h, maps.Clone(request.GetParameters()))
		return err
	}); err != nil {
		return nil, err
	}
	out.LastOrder = h.LastOrder
	for key, sums := range sum {
		out.Keys, out.Sums = append(out.Keys, key), append(out.Sums, sums...)
	}
	return out, nil
}

// Make makes a report. gather calls [Reports.Cube] on the owners of all shards.
func (r *Reports) Make(ctx context.Context, request *footfallv1.GetReportRequest, gather func(context.Context, *footfallv1.GetReportCubeRequest) ([]*footfallv1.ReportCube, error)) (*footfallv1.Report, error) {
	report, err := find(request.GetName())
	if err != nil {
		return nil, err
	}
	q := &Query{Currency: r.o.Currency, Parameters: Parameters{}}
	maps.Copy(q.Parameters, request.GetParameters())
	if err := report.check(q.Parameters); err != nil {
		return nil, err
	}
	incomplete, lastOrder := false, int32(0)
	q.Cube = func(ctx context.Context, name string, more Parameters) (Cube, error) {
		all := maps.Clone(q.Parameters)
		maps.Copy(all, more)
		parts, err := gather(ctx, &footfallv1.GetReportCubeRequest{Report: report.Name, Cube: name, Parameters: all})
		if err != nil {
			return nil, err
		}
		out := Cube{}
		for _, part := range parts {
			q.Today, incomplete, lastOrder = max(q.Today, part.GetToday()), incomplete || part.GetIncomplete(), max(lastOrder, part.GetLastOrder())
			for i, key := range part.GetKeys() {
				width := len(part.GetSums()) / len(part.GetKeys())
				out.Add(key, part.GetSums()[i*width:(i+1)*width]...)
			}
		}
		return out, nil
	}
	if _, err := q.Cube(ctx, "", nil); err != nil { // for Today
		return nil, err
	}
	table, err := report.Table(ctx, q)
	if err != nil {
		return nil, err
	}
	if incomplete {
		table.Notes = append(table.Notes, incompleteNote)
	}
	last, dated := behavior.FormatDate(q.Today), false
	for _, name := range [...]string{"date", "to"} {
		if q.Parameters[name] != "" {
			last, dated = q.Parameters[name], true
		}
	}
	// Shops are closed on some days, but not for longer: then orders are missing, and all customers
	// seem to have stayed away.
	if until := behavior.FormatDate(lastOrder); lastOrder > 0 && behavior.FormatDate(lastOrder+closedDays) < last {
		note := "The latest order is from " + until + ". The days since count as days without sales"
		if dated {
			note += ": choose " + until + " as the last day"
		}
		table.Notes = append(table.Notes, note+".")
	}
	out := &footfallv1.Report{
		Name: report.Name, Title: report.Title, AsOf: last, Currency: r.o.Currency,
		Parameters: q.Parameters, Notes: table.Notes,
	}
	return out, table.into(out)
}

// into adds columns and rows to the answer.
func (t *Table) into(out *footfallv1.Report) error {
	if g := t.Grid; g != nil {
		out.Grid = &footfallv1.ReportGrid{Rows: g.Rows, Columns: g.Columns, Cells: g.Cells}
	}
	for _, c := range t.Columns {
		out.Columns = append(out.Columns, &footfallv1.ReportColumn{Name: c.Name, Title: c.Title, Type: string(c.Type)})
	}
	for _, cells := range t.Rows {
		if len(cells) != len(t.Columns) {
			return fmt.Errorf("report %s: a row has %d cells for %d columns", out.GetName(), len(cells), len(t.Columns))
		}
		row := &structpb.Struct{Fields: make(map[string]*structpb.Value, len(cells))}
		for i, cell := range cells {
			switch v := cell.(type) {
			case Money:
				cell = messages.FormatMoney(int64(v))
			case Day:
				cell = behavior.FormatDate(int32(v))
			}
			value, err := structpb.NewValue(cell)
			if err != nil {
				return fmt.Errorf("report %s: column %s: %w", out.GetName(), t.Columns[i].Name, err)
			}
			row.Fields[t.Columns[i].Name] = value
		}
		out.Rows = append(out.Rows, row)
	}
	return nil
}

const incompleteNote = "The warehouse is still catching up, as after the end of a day or an import: the numbers will still change."

// Partial reports whether a report lacks shards, or many events of a shard on any node.
func Partial(r *footfallv1.Report) bool {
	return len(r.GetMissing()) > 0 || slices.Contains(r.GetNotes(), incompleteNote)
}
