package reports

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/value"
	"footfall/deploy/local"
	"footfall/internal/datasets/datasetstest"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/warehousetest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// journey is a warehouse of some households of Complete Journey, with their records.
type journey struct {
	*Reports
	timezone string
	calendar *behavior.Calendar
	records  map[string]behavior.History
	last     int64
}

func openJourney(t *testing.T) *journey {
	d := datasetstest.Open(t, "completejourney")
	j := &journey{timezone: d.Location.String(), calendar: behavior.NewCalendar(d.Location)}
	cluster := warehousetest.NewCluster(t, 1, d.Location)
	o := Options{Warehouse: cluster.Warehouse, Calendar: j.calendar, Currency: d.Currency}
	for ev, err := range d.Events(t.Context()) {
		require.NoError(t, err)
		if behavior.EventID(ev.GetCustomerId())%4 > 0 {
			continue
		}
		cluster.Publish(ev)
		j.last = ev.GetTime().AsTime().UnixMilli()
	}
	cluster.Flush()
	j.records = cluster.Histories()
	files, err := o.Warehouse.List(t.Context(), "")
	require.NoError(t, err)
	o.Files = func(_ context.Context, _ []int, table string) (out []warehouse.File, _ error) {
		for _, f := range files {
			if f.Table == table {
				out = append(out, f)
			}
		}
		return out, nil
	}
	o.Today = func(context.Context, int) (int32, error) { return j.calendar.Day(j.last), nil }
	o.Value = func() *value.Model { return nil }
	j.Reports = New(o)
	return j
}

// table makes a report.
func (j *journey) table(t *testing.T, r *Report, p Parameters) (*Table, Parameters) {
	t.Helper()
	q := &Query{Today: j.calendar.Day(j.last), Parameters: p}
	q.Cube = func(ctx context.Context, name string, more Parameters) (Cube, error) {
		asked := maps.Clone(p)
		maps.Copy(asked, more)
		part, err := j.Cube(ctx, &footfallv1.GetReportCubeRequest{Report: r.Name, Cube: name, Parameters: asked, Shards: []uint32{0}})
		out := Cube{}
		for i, key := range part.GetKeys() {
			width := len(part.GetSums()) / len(part.GetKeys())
			out[key] = part.GetSums()[i*width : (i+1)*width]
		}
		return out, err
	}
	out, err := r.Table(t.Context(), q)
	require.NoError(t, err)
	return out, p
}

// customers counts the customers for whom an expression is true after the last event.
func (j *journey) customers(t *testing.T, where string) (n int64) {
	rule, err := expression.Condition(where, nil)
	require.NoError(t, err)
	for id, h := range j.records {
		var f expression.Facts
		if f.Load(rule.Needs(), &expression.Source{ID: id, History: h, Calendar: j.calendar, At: j.last}); rule.True(&f) {
			n++
		}
	}
	return n
}

// TestAgainstSQL compares the reports about real customers with plain SQL.
func TestAgainstSQL(t *testing.T) {
	local.SkipUnlessHeavy(t)
	j := openJourney(t)
	t.Run("products", j.testProducts)
	t.Run("customers", j.testCustomers)
}

// testProducts compares the reports trends and together with plain SQL, and the customers of their
// rows with the expressions.
func (j *journey) testProducts(t *testing.T) {
	sql := func(text string, p Parameters) warehousetest.Table {
		pairs := []string{"$name", map[string]string{"department": "department", "product": "product_id"}[p["by"]]}
		for name, value := range p {
			pairs = append(pairs, "$"+name, value)
		}
		return warehousetest.DuckDB(t, j.o.Warehouse.Location(), j.timezone, strings.NewReplacer(pairs...).Replace(text))[0][1:]
	}
	for _, by := range []string{"department", "product"} {
		table, p := j.table(t, trends, Parameters{"by": by, "rows": "200", "year_ago": "2017-08-31"})
		want := map[string][]string{}
		for _, row := range sql(`
			WITH sold AS (
				SELECT coalesce($name, '') AS name, amount, customer_id, event_id,
					CASE WHEN day > DATE '$date' - 28 AND day <= DATE '$date' THEN 'now' WHEN day > DATE '$date' - 56 AND day <= DATE '$date' - 28 THEN 'before'
						WHEN day > DATE '$year_ago' - 28 AND day <= DATE '$year_ago' THEN 'year' END AS period
				FROM valid_order_lines
			)
			SELECT name, coalesce(sum(amount) FILTER (period = 'now'), 0) AS spend, coalesce(sum(amount) FILTER (period = 'before'), 0),
				coalesce(sum(amount) FILTER (period = 'year'), 0),
				count(DISTINCT event_id) FILTER (period = 'now'), count(DISTINCT event_id) FILTER (period = 'before'),
				count(DISTINCT customer_id) FILTER (period = 'now'), count(DISTINCT customer_id) FILTER (period = 'before')
			FROM sold WHERE period IS NOT NULL GROUP BY name`, p) {
			want[row[0]] = row[1:]
		}
		number := func(s string) int64 {
			v, err := messages.ParseMoney(s)
			require.NoError(t, err)
			return v
		}
		require.Greater(t, len(table.Rows), 15)
		largest := Money(1 << 60)
		for _, row := range table.Rows[1:] {
			name, cells := row[0].(string), row[1:]
			if by == "product" {
				cells = row[2:]
			}
			if strings.HasPrefix(name, "no ") {
				name = ""
			}
			w := want[name]
			require.NotNil(t, w, name)
			count := func(i int) int64 { return number(w[i]) / 10_000 }
			require.Equal(t, []any{
				Money(number(w[0])), Money(number(w[0]) - number(w[1])), Money(number(w[0]) - number(w[2])),
				count(3), count(3) - count(4), count(5), count(5) - count(6),
			}, cells[:7], name)
			change := cells[1].(Money)
			require.LessOrEqual(t, max(change, -change), largest)
			largest = max(change, -change)
			if where, ok := cells[10].(string); ok {
				require.EqualValues(t, cells[8], j.customers(t, where), where)
			}
		}

		table, p = j.table(t, together, Parameters{"by": by, "weeks": "12"})
		require.NotEmpty(t, table.Rows)
		pairs, shown := map[string][]string{}, []string{}
		for _, row := range table.Rows {
			shown = append(shown, "'"+row[0].(string)+"'", "'"+row[1].(string)+"'")
		}
		p["shown"] = strings.Join(shown, ", ")
		for _, row := range sql(`
			WITH bought AS (
				SELECT DISTINCT event_id, $name AS name FROM valid_order_lines
				WHERE amount >= 0 AND $name IN ($shown) AND day > DATE '$date' - 84 AND day <= DATE '$date'
			),
			sizes AS (
				SELECT event_id, floor(log2(count(DISTINCT product_id))) AS size FROM valid_order_lines
				WHERE amount >= 0 AND day > DATE '$date' - 84 AND day <= DATE '$date' GROUP BY event_id
			),
			sized AS (SELECT name, size, count(*) AS orders FROM bought JOIN sizes USING (event_id) GROUP BY ALL),
			alone AS (SELECT name, sum(orders) AS orders FROM sized GROUP BY name),
			every AS (SELECT size, count(*) AS orders FROM sizes GROUP BY size),
			pairs AS (
				SELECT a.name AS first, b.name AS second, count(*) AS orders FROM bought a JOIN bought b USING (event_id) WHERE a.name < b.name GROUP BY ALL
			),
			likely AS (
				SELECT a.name AS first, b.name AS second, sum(a.orders * b.orders / e.orders) AS orders
				FROM sized a JOIN sized b USING (size) JOIN every e USING (size) WHERE a.name < b.name GROUP BY ALL
			)
			SELECT first, second, p.orders, round(p.orders / (SELECT sum(orders) FROM every), 6), round(p.orders / least(a.orders, b.orders), 6),
				round(p.orders / greatest(l.orders, a.orders * b.orders / (SELECT sum(orders) FROM every)), 6)
			FROM pairs p JOIN likely l USING (first, second) JOIN alone a ON a.name = first JOIN alone b ON b.name = second`, p) {
			pairs[row[0]+"+"+row[1]] = row[2:]
		}
		for _, row := range table.Rows {
			names := []string{row[0].(string), row[1].(string)}
			if names[0] > names[1] {
				names[0], names[1] = names[1], names[0]
			}
			want := pairs[strings.Join(names, "+")]
			require.NotNil(t, want, names)
			require.Equal(t, want[0], fmt.Sprint(row[2]), names)
			for i, cell := range row[3:6] {
				v, err := strconv.ParseFloat(want[i+1], 64)
				require.NoError(t, err)
				require.InDelta(t, v, cell, 1e-5, "%s %d", names, i)
			}
			if by == "department" {
				require.EqualValues(t, row[6], j.customers(t, row[7].(string)))
			}
			t.Log(row[:7]...)
		}
	}
}
