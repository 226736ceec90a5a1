package reports

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/types/known/structpb"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/recommend"
	"footfall/behavior/value"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Options are what reports need of a node.
type Options struct {
	Reports   []*Report
	Engine    Engine
	Warehouse *warehouse.Warehouse
	// Dir is an existing folder for temporary files.
	Dir string
	// Memory limits the bytes of a query over the node's shards, and Threads its threads. One such
	// query runs at a time. The calls that the node adds up share a further quarter of Memory.
	Memory int64
	// Borrow, if set, makes room for so many bytes until release is called.
	Borrow             func(ctx context.Context, bytes int64) (release func())
	Threads            int
	Timezone, Currency string
	// Shards returns the requested shards for which this node can answer, and their latest current day.
	Shards func(ctx context.Context, requested []uint32) (shards []int, today int32)
	// Files lists the valid files with rows of some shards. It fails with [ErrShardMoved] unless the
	// node owns all of them.
	Files func(shards []int) ([]warehouse.File, error)
	// Freshen returns the time before which all events of some shards are in the files, and whether
	// that is too long ago. It first writes the pending rows that flush names.
	Freshen func(ctx context.Context, shards []int, flush warehouse.Flush) (completeUntil time.Time, stale bool)
	// Partial, which may be nil, reports whether the files lack earlier events of some shards.
	Partial   func(shards []int) bool
	Catalogue func() *catalogue.Catalogue
	// Shop returns the fitted models of forecasts.
	Shop func() *value.Shop
	// RankerQuality, which may be nil, returns the latest measurements of the ranker.
	RankerQuality func(context.Context) ([]recommend.RankerQuality, error)
	// Campaigns, which may be nil, returns the definitions of all campaigns.
	Campaigns func(context.Context) ([]*footfallv1.Campaign, error)
	// CheckRule validates an expression as lists do, and returns its warnings.
	CheckRule func(ctx context.Context, where string) (warnings []string, err error)
	// Select calls each with the customers of a shard that a list would have; where may be nil. It
	// fails with [ErrShardMoved] unless the node owns the shard.
	Select func(ctx context.Context, shard int, where *expression.Expression, each func(*expression.Source)) error
}

// ErrShardMoved reports that a node has lost a shard during a query.
var ErrShardMoved = errors.New("a shard has moved to another node")

// Reports computes reports. It is safe for concurrent use.
type Reports struct {
	o Options
	// parts admits queries over the node's shards, and calls admits the reports that it adds up.
	parts, calls *semaphore.Weighted
	cache        *partCache
	products     productFile
}

// maxCalls is the number of reports that a node adds up at once. Further calls wait.
const maxCalls = 2

const (
	// minCallMemory is the minimum memory for adding up a report, in bytes.
	minCallMemory = 56 << 20
	// usualMemory is the memory with which a query over the node's shards runs first. DuckDB uses
	// all that it is allowed, although most queries need far less.
	usualMemory = 384 << 20
)

// New returns the reports of a node.
func New(o Options) *Reports {
	return &Reports{
		o: o, parts: semaphore.NewWeighted(1), calls: semaphore.NewWeighted(maxCalls), cache: newPartCache(),
		products: productFile{path: filepath.Join(o.Dir, "products.parquet")},
	}
}

// List describes all reports.
func (r *Reports) List() *footfallv1.ListReportsResponse {
	out := &footfallv1.ListReportsResponse{}
	for _, report := range r.o.Reports {
		info := &footfallv1.ReportInfo{Name: report.Name, Title: report.Title, Description: report.Description}
		for _, p := range report.Parameters {
			info.Parameters = append(info.Parameters, &footfallv1.ReportParameter{
				Name: p.Name, Description: p.Description, Default: p.DefaultText(), Values: p.Values, Type: p.Type, Required: p.Required,
			})
		}
		out.Reports = append(out.Reports, info)
	}
	return out
}

// Gather calls [Reports.Part] on the owners of all shards.
type Gather = func(context.Context, *footfallv1.GetReportPartRequest) ([]*footfallv1.ReportPart, error)

// Make makes a report. With flush, the nodes first write their pending rows. Wrong parameters give a
// *messages.FieldError.
func (r *Reports) Make(ctx context.Context, request *footfallv1.GetReportRequest, flush bool, gather Gather) (*footfallv1.Report, error) {
	report, err := find(r.o.Reports, request.GetName())
	if err != nil {
		return nil, err
	}
	values, err := report.normalize(request.GetParameters())
	if err != nil {
		return nil, err
	}
	c := &call{Reports: r, report: report, gather: gather, flush: flush, defined: map[string]bool{}}
	c.out = &footfallv1.Report{Name: report.Name, Currency: r.o.Currency, Parameters: values}
	if err := c.checkSelection(ctx, values); err != nil {
		return nil, err
	}
	parts, err := gather(ctx, &footfallv1.GetReportPartRequest{Report: report.Name, Flush: flush})
	if err != nil {
		return nil, err
	}
	for _, part := range parts {
		c.today = max(c.today, part.GetToday())
		c.flush = c.flush && !part.GetStale() // waiting again would leave no time for the queries
	}
	if err := r.calls.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer r.calls.Release(1)
	if c.session, err = r.openSession(ctx, max(r.o.Memory/4/maxCalls, minCallMemory), c.today, nil); err != nil {
		return nil, err
	}
	defer c.close()
	if err := c.setVariable(ctx, "stale_since", "TIMESTAMPTZ", staleSince(parts)); err != nil {
		return nil, err
	}
	c.plan = &plan{script: report.shared}
	if err := c.setParameters(ctx, report.Parameters, values, c.evaluateDefault); err != nil {
		return nil, err
	}
	if c.plan, err = report.render(values); err != nil {
		return nil, fmt.Errorf("report %s: %w", report.Name, err)
	}
	c.out.AsOf = cmp.Or(values["to"], values["date"], behavior.FormatDate(c.today))
	c.describe()
	if slices.ContainsFunc(parts, (*footfallv1.ReportPart).GetPartial) {
		c.out.Notes = append(c.out.Notes, "The warehouse lacks a part of the history, so orders and customers may be missing.")
	}
	return c.out, c.run(ctx)
}

// staleSince returns the earliest time from which a stale part lacks events, in RFC 3339; "" if no
// part is stale. A part that does not know the time lacks them since 1970.
func staleSince(parts []*footfallv1.ReportPart) (since string) {
	for _, part := range parts {
		until := part.GetCompleteUntil().AsTime().Format(time.RFC3339)
		if part.GetStale() && (since == "" || until < since) {
			since = until
		}
	}
	return since
}

// call makes one report on the node that was called.
type call struct {
	*Reports
	*session
	*plan
	report *Report
	gather Gather
	flush  bool
	today  int32
	// defined has the names that the session knows.
	defined map[string]bool
	// unknownAge is set if a node did not know until when its rows are complete.
	unknownAge bool
	out        *footfallv1.Report
}

// evaluateDefault returns the value of a parameter's default, which may read shared tables.
func (c *call) evaluateDefault(ctx context.Context, expression string) (string, error) {
	for _, used := range c.script.needs(&definition{uses: namesIn(expression)}) {
		if err := c.define(ctx, used); err != nil {
			return "", err
		}
	}
	return c.evaluate(ctx, expression)
}

// describe copies the header into the answer.
func (c *call) describe() {
	c.out.Title = c.Title
	if g := c.Grid; g != nil {
		c.out.Grid = &footfallv1.ReportGrid{Rows: g.Rows, Columns: g.Columns, Cells: g.Cells}
	}
	if g := c.Chart; g != nil {
		c.out.Chart = &footfallv1.ReportChart{Kind: g.Kind, Labels: g.Labels, Series: g.Series, Values: g.Values}
	}
}

// run computes the errors, rows and notes.
func (c *call) run(ctx context.Context) error {
	_, refusals, err := c.read(ctx, errorsTable, "field, reason")
	if err != nil {
		return err
	}
	if len(refusals) > 0 {
		return &messages.FieldError{Field: refusals[0][0].String, Reason: refusals[0][1].String}
	}
	names, rows, err := c.read(ctx, rowsTable, "*")
	if err != nil {
		return err
	}
	if err := c.addRows(names, rows); err != nil {
		return fmt.Errorf("report %s: %w", c.out.GetName(), err)
	}
	_, notes, err := c.read(ctx, notesTable, "note")
	for _, note := range notes {
		if note[0].Valid {
			c.out.Notes = append(c.out.Notes, note[0].String)
		}
	}
	return err
}

// read returns some columns of a table; no rows if the report does not have the table.
func (c *call) read(ctx context.Context, table, columns string) ([]string, [][]sql.NullString, error) {
	if c.script[table] == nil {
		return nil, nil, nil
	}
	if err := c.define(ctx, c.script[table]); err != nil {
		return nil, nil, err
	}
	return c.query(ctx, "SELECT "+columns+" FROM "+table)
}

// define makes a definition known to the session, once.
func (c *call) define(ctx context.Context, d *definition) (err error) {
	if c.defined[d.name] {
		return nil
	}
	c.defined[d.name] = true
	switch d.kind {
	case stored, selected: // only the owners have these rows; a subquery may have the same name
		return nil
	case provided:
		switch d.name {
		case rankerTable:
			return c.defineRanker(ctx)
		case campaignsTable:
			return c.defineCampaigns(ctx)
		default:
			return c.products.define(ctx, c.session, c.o.Catalogue())
		}
	case gathered:
		return c.gatherTable(ctx, d)
	case inline:
		err = c.exec(ctx, d.sql)
	case computed:
		for _, used := range c.script.needs(d) {
			if err := c.define(ctx, used); err != nil {
				return err
			}
		}
		err = c.exec(ctx, "CREATE TABLE "+d.name+" AS "+d.sql)
	}
	if err != nil {
		return fmt.Errorf("report %s, %s: %w", c.out.GetName(), d.name, err)
	}
	return nil
}

// gatherTable has the owners compute a table, and concatenates their rows.
func (c *call) gatherTable(ctx context.Context, d *definition) (err error) {
	request := &footfallv1.GetReportPartRequest{
		Report: c.out.GetName(), Table: d.name, Parameters: c.out.GetParameters(), Today: c.today, Inputs: map[string][]byte{},
	}
	for _, used := range c.script.needs(d) {
		if used.kind != computed && used.kind != gathered {
			continue
		}
		if err := c.define(ctx, used); err != nil {
			return err
		}
		if request.Inputs[used.name], err = c.export(ctx, "FROM "+used.name); err != nil {
			return err
		}
	}
	request.Flush = c.flush // a shard may have moved to a node that has not flushed it
	parts, err := c.gather(ctx, request)
	if err != nil {
		return err
	}
	files := make([][]byte, len(parts))
	for i, part := range parts {
		files[i] = part.GetRows()
		c.noteAge(part)
	}
	if len(files) == 0 { // no owner has answered, but the table needs its columns
		empty, err := c.computePart(ctx, c.report, request, nil)
		if err != nil {
			return err
		}
		files = append(files, empty)
	}
	return c.load(ctx, d.name, files...)
}

// noteAge makes the report as old as its oldest part.
func (c *call) noteAge(part *footfallv1.ReportPart) {
	c.out.Stale = c.out.GetStale() || part.GetStale()
	until := part.GetCompleteUntil()
	switch c.unknownAge = c.unknownAge || until == nil; {
	case c.unknownAge:
		c.out.CompleteUntil = nil
	case c.out.GetCompleteUntil() == nil || until.AsTime().Before(c.out.GetCompleteUntil().AsTime()):
		c.out.CompleteUntil = until
	}
}

// addRows adds columns and rows to the answer.
func (c *call) addRows(names []string, rows [][]sql.NullString) error {
	var shown []int // the position in a row of each column of the answer
	for at, name := range names {
		i := slices.IndexFunc(c.Columns, func(column Column) bool { return column.Name == name })
		if i < 0 {
			return fmt.Errorf("the header does not describe the column %s", name)
		}
		column := c.Columns[i]
		if column.Optional && !slices.ContainsFunc(rows, func(cells []sql.NullString) bool { return cells[at].Valid }) {
			continue
		}
		shown = append(shown, at)
		c.out.Columns = append(c.out.Columns, &footfallv1.ReportColumn{
			Name: name, Title: column.Title, Type: string(column.Type), Main: column.Main, Compares: column.Compares, Identifies: column.Identifies,
		})
	}
	for _, cells := range rows {
		row := &structpb.Struct{Fields: make(map[string]*structpb.Value, len(cells))}
		for i, column := range c.out.GetColumns() {
			value, err := cellValue(Type(column.GetType()), cells[shown[i]])
			if err != nil {
				return fmt.Errorf("column %s: %w", column.GetName(), err)
			}
			row.Fields[column.GetName()] = value
		}
		c.out.Rows = append(c.out.Rows, row)
	}
	return nil
}

// cellValue converts a cell from DuckDB's text. Infinity and NaN, as from a division by zero, are
// missing values.
func cellValue(t Type, cell sql.NullString) (*structpb.Value, error) {
	switch {
	case !cell.Valid:
		return structpb.NewNullValue(), nil
	case t == Text || t == Date || t == Where:
		return structpb.NewStringValue(cell.String), nil
	case t == Amount:
		return moneyValue(cell.String)
	}
	n, err := strconv.ParseFloat(strings.Replace(cell.String, "-nan", "nan", 1), 64) // 0 / 0 has a sign
	if math.IsNaN(n) || math.IsInf(n, 0) {
		return structpb.NewNullValue(), nil
	}
	return structpb.NewNumberValue(n), err
}

// moneyValue writes a decimal as messages.FormatMoney does. Sums may exceed the limit of
// messages.ParseMoney.
func moneyValue(decimal string) (*structpb.Value, error) {
	whole, fraction, _ := strings.Cut(decimal, ".")
	amount, err := strconv.ParseInt(whole+(fraction + "0000")[:4], 10, 64)
	if err != nil || strings.Trim(fraction[min(4, len(fraction)):], "0") != "" {
		return nil, fmt.Errorf("%s is not an amount with up to four decimals: round it with cents()", decimal)
	}
	return structpb.NewStringValue(messages.FormatMoney(amount)), nil
}
