package reports

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/internal/warehouse/warehousetest"
	"footfall/messages"
)

// testCustomers compares the reports rfm, flow and cohorts with plain SQL, and the customers of
// their rows with the expressions.
func (j *journey) testCustomers(t *testing.T) {
	const date, before = "2017-11-30", "2017-09-15"

	grid, _ := j.table(t, rfm, Parameters{"by": "cell", "date": date})
	var recency, frequency [bandsOfGrid]int
	for i := range bandsOfGrid - 1 {
		digits := func(text any) []string {
			return strings.FieldsFunc(fmt.Sprint(text), func(r rune) bool { return r < '0' || r > '9' })
		}
		last := digits(grid.Rows[i*bandsOfGrid][0])
		recency[i], _ = strconv.Atoi(last[len(last)-1])
		frequency[i+1], _ = strconv.Atoi(digits(grid.Rows[i+1][1])[0])
	}
	// The first limit of recency is just long enough for 55% of the time between shopping days, and
	// so on.
	rhythm := strings.NewReplacer("$date", date, "$0", strconv.Itoa(recency[0]), "$1", strconv.Itoa(recency[1]), "$2", strconv.Itoa(recency[2]), "$3", strconv.Itoa(recency[3])).Replace(`
		WITH days AS (SELECT DISTINCT customer_id, day FROM valid_orders WHERE day <= '$date'),
		gaps AS (SELECT customer_id, day - lag(day) OVER (PARTITION BY customer_id ORDER BY day) AS gap FROM days),
		weighted AS (SELECT gap, 1 / count(*) OVER (PARTITION BY customer_id) AS weight FROM gaps WHERE gap IS NOT NULL)
		SELECT sum(weight) FILTER (gap <= $0) / sum(weight) > .55, sum(weight) FILTER (gap <= $1) / sum(weight) > .75,
			sum(weight) FILTER (gap <= $2) / sum(weight) > .85, sum(weight) FILTER (gap <= $3) / sum(weight) > .95,
			sum(weight) FILTER (gap <= $0 / 2) / sum(weight) < .55
		FROM weighted`)

	// cells returns the cells of the customers on a day, with their money.
	cells := func(date string) string {
		return strings.NewReplacer("$date", date, "$recency", fmt.Sprintf("(recency > %d)::INT + (recency > %d)::INT + (recency > %d)::INT + (recency > %d)::INT", recency[0], recency[1], recency[2], recency[3]),
			"$frequency", fmt.Sprintf("(days >= %d)::INT + (days >= %d)::INT + (days >= %d)::INT + (days >= %d)::INT", frequency[1], frequency[2], frequency[3], frequency[4])).Replace(`(
			SELECT customer_id, $recency AS r, $frequency AS f, spend FROM (
				SELECT customer_id, DATE '$date' - max(day) AS recency, count(DISTINCT day) AS days, coalesce(sum(spend) FILTER (day > DATE '$date' - 365), 0) AS spend
				FROM valid_orders WHERE day <= '$date' GROUP BY customer_id
			)
		)`)
	}
	answers := warehousetest.DuckDB(t, j.o.Warehouse.Location(), j.timezone, rhythm,
		"SELECT r || ' ' || f, count(*), sum(spend) FROM "+cells(date)+" GROUP BY ALL",
		"SELECT a.r || ' ' || a.f, b.r || ' ' || b.f, count(*), coalesce(sum(a.spend), 0) FROM "+cells(date)+" b LEFT JOIN "+cells(before)+" a USING (customer_id) GROUP BY ALL",
		strings.ReplaceAll(`
			WITH first AS (SELECT customer_id, date_trunc('month', min(day)) AS cohort FROM valid_orders GROUP BY customer_id)
			SELECT strftime(cohort, '%Y-%m') || ' ' || date_diff('month', cohort, day), count(DISTINCT customer_id), sum(spend)
			FROM valid_orders JOIN first USING (customer_id) WHERE day <= '$date' GROUP BY ALL`, "$date", date))
	require.Equal(t, []string{"True", "True", "True", "True", "True"}, answers[0][1], recency)

	want := map[string][]string{}
	for _, row := range answers[1][1:] {
		want[row[0]] = row[1:]
	}
	found := 0
	for i, row := range grid.Rows {
		w := want[cellKey(i/bandsOfGrid, i%bandsOfGrid)]
		if w == nil {
			w = []string{"0", "0"}
		} else {
			found++
		}
		require.Equal(t, w[0], fmt.Sprint(row[3]), row)
		require.Equal(t, amount(t, w[1]), row[5], row)
		require.Equal(t, row[3], j.customers(t, row[7].(string)), row[7])
	}
	require.Equal(t, len(want), found)
	require.Greater(t, found, 15)

	moves, _ := j.table(t, flow, Parameters{"from": before, "to": date})
	// The limits come from the second day, as above.
	names := map[string]string{"": newcomer}
	for r := range bandsOfGrid {
		for f := range bandsOfGrid {
			names[cellKey(r, f)] = groups[groupOf(r, f)].name
		}
	}
	sums := map[string]*[2]int64{}
	for _, row := range answers[2][1:] {
		key := names[row[0]] + " → " + names[row[1]]
		if sums[key] == nil {
			sums[key] = new([2]int64)
		}
		n, err := strconv.ParseInt(row[2], 10, 64)
		require.NoError(t, err)
		sums[key][0] += n
		sums[key][1] += int64(amount(t, row[3]))
	}
	for _, row := range moves.Rows {
		w := sums[fmt.Sprint(row[0], " → ", row[1])]
		if w == nil {
			w = new([2]int64)
		}
		require.Equal(t, []any{w[0], Money(w[1])}, row[2:4], row)
		if w[0] > 0 {
			require.Equal(t, w[0], j.customers(t, row[4].(string)), row[4])
		}
	}

	retention, _ := j.table(t, cohorts, Parameters{"date": date})
	want = map[string][]string{}
	for _, row := range answers[3][1:] {
		want[row[0]] = row[1:]
	}
	require.Len(t, retention.Rows, 11*12/2)
	for _, row := range retention.Rows {
		w := want[fmt.Sprint(row[0], " ", row[1])]
		if w == nil {
			w = []string{"0", "0"}
		}
		require.Equal(t, w[0], fmt.Sprint(row[2]), row)
		require.Equal(t, amount(t, w[1]), row[4], row)
		require.Equal(t, row[2], j.customers(t, row[6].(string)), row[6])
	}
}

func amount(t *testing.T, text string) Money {
	t.Helper()
	v, err := messages.ParseMoney(text)
	require.NoError(t, err)
	return Money(v)
}
