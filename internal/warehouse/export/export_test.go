package export

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/behavior/label"
	"footfall/behavior/value"
	"footfall/internal/datasets"
	"footfall/internal/datasets/datasetstest"
	"footfall/messages/footfallv1"
)

var newYork = func() *time.Location {
	loc, err := time.LoadLocation("America/New_York")
	if err != nil {
		panic(err)
	}
	return loc
}()

// weekly has the columns of a shop whose customers buy every week.
var weekly = Columns{Labels: label.ForHorizons(7, 28)}

func bought(customer, at, amount string) *footfallv1.Event {
	t, err := time.ParseInLocation("2006-01-02 15:04:05.000", at, newYork)
	if err != nil {
		panic(err)
	}
	return &footfallv1.Event{
		EventId: customer + " " + at, CustomerId: customer, Time: timestamppb.New(t),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{Amount: amount, Department: "GROCERY"}}}},
	}
}

func viewed(customer, at string) *footfallv1.Event {
	ev := bought(customer, at, "0")
	ev.Kind = &footfallv1.Event_PageView{PageView: &footfallv1.PageView{}}
	return ev
}

func history(events ...*footfallv1.Event) History {
	return History{Name: "test", Location: newYork, Currency: "USD", Events: func(yield func(*footfallv1.Event, error) bool) {
		for _, ev := range events {
			if !yield(ev, nil) {
				return
			}
		}
	}}
}

// rowRecorder is a Writer that keeps all rows.
type rowRecorder struct{ rows []Row }

func (k *rowRecorder) Write(rows []Row) error {
	k.rows = append(k.rows, rows...)
	return nil
}

func (k *rowRecorder) Close() error { return nil }

func day(t *testing.T, date string) int32 {
	t.Helper()
	d, err := behavior.ParseDate(date)
	require.NoError(t, err)
	return d
}

// The rows of a Sunday include all of that day and nothing of Monday, in local time.
func TestRowsEndWithTheLocalSunday(t *testing.T) {
	var out rowRecorder
	n, err := Features(t.Context(), history(
		bought("a", "2017-01-02 00:00:00.000", "1"), // the first millisecond of that Monday
		bought("a", "2017-01-02 09:00:00.000", "1"),
		viewed("looker", "2017-01-03 09:00:00.000"),
		bought("b", "2017-01-08 23:59:59.999", "7"),
		bought("a", "2017-01-09 00:00:00.000", "3"),
		bought("a", "2017-01-15 12:00:00.000", "3"),
	), Days{}, nil, &out, nil)
	require.NoError(t, err)
	require.Equal(t, 4, n)

	type short struct {
		id, date        string
		day             int32
		visits7, newest float64
	}
	var have []short
	for _, r := range out.rows {
		have = append(have, short{r.CustomerID, r.Date, r.Day, r.Features[behavior.VisitDays7], r.Sequence[9][0]})
	}
	require.Equal(t, []short{
		{"a", "2017-01-08", 7, 1, 6},
		{"b", "2017-01-08", 7, 1, 0},
		{"a", "2017-01-15", 14, 2, 0},
		{"b", "2017-01-15", 14, 0, 7},
	}, have)
	// The purchase is in the last millisecond of the day.
	require.InDelta(t, 0, out.rows[1].Features[behavior.RecencyDays], 1e-12)
	require.InDelta(t, 6+(15*3600-.001)/86400, out.rows[0].Features[behavior.RecencyDays], 1e-12)
}

func TestDays(t *testing.T) {
	src := history(bought("a", "2017-03-10 12:00:00.000", "1"), bought("a", "2017-03-14 12:00:00.000", "1"))
	for name, tt := range map[string]struct {
		days Days
		want string
	}{
		"Sundays":           {Days{}, "2017-03-12"},
		"all days":          {Days{Every: Daily}, "2017-03-10 2017-03-11 2017-03-12 2017-03-13 2017-03-14"},
		"from":              {Days{Every: Daily, From: day(t, "2017-03-13")}, "2017-03-13 2017-03-14"},
		"to":                {Days{Every: Daily, To: day(t, "2017-03-11")}, "2017-03-10 2017-03-11"},
		"one day":           {Days{Every: Daily, From: day(t, "2017-03-12"), To: day(t, "2017-03-12")}, "2017-03-12"},
		"after the history": {Days{Every: Daily, From: day(t, "2017-04-01")}, ""},
		"no Sunday":         {Days{From: day(t, "2017-03-13")}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			var out rowRecorder
			_, err := Features(t.Context(), src, tt.days, nil, &out, nil)
			require.NoError(t, err)
			var dates []string
			for _, r := range out.rows {
				dates = append(dates, r.Date)
			}
			require.Equal(t, tt.want, strings.Join(dates, " "))
		})
	}
}

func TestFeaturesRejectsInvalidHistories(t *testing.T) {
	torn := history()
	torn.Events = func(yield func(*footfallv1.Event, error) bool) { yield(nil, errors.New("torn")) }
	wrong := bought("a", "2017-01-03 12:00:00.000", "x")
	for name, tt := range map[string]struct {
		src  History
		want string
	}{
		"no events":     {history(), "test contains no events"},
		"stream error":  {torn, "torn"},
		"invalid event": {history(wrong), "event 1 (a 2017-01-03 12:00:00.000 of customer a): purchase.lines[0].amount: "},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Features(t.Context(), tt.src, Days{}, nil, &rowRecorder{}, nil)
			require.ErrorContains(t, err, tt.want)
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := Features(ctx, history(bought("a", "2017-01-03 12:00:00.000", "1")), Days{}, nil, &rowRecorder{}, nil)
	require.ErrorIs(t, err, context.Canceled)
}

// A late event counts from its own time on, and a voided order never.
func TestLateEventsAndVoids(t *testing.T) {
	first, second, voided := bought("a", "2017-01-02 23:59:59.999", "1"), bought("a", "2017-01-04 00:00:00.000", "2"), bought("a", "2017-01-03 00:00:00.000", "3")
	void := &footfallv1.Event{EventId: voided.EventId, CustomerId: "a", Time: second.Time, Kind: &footfallv1.Event_Void{Void: &footfallv1.Void{}}}
	var want, have rowRecorder
	_, err := Features(t.Context(), history(first, second), Days{Every: Daily}, nil, &want, nil)
	require.NoError(t, err)
	_, err = Features(t.Context(), history(voided, second, void, first), Days{Every: Daily}, nil, &have, nil)
	require.NoError(t, err)
	require.Len(t, want.rows, 3)
	require.Equal(t, want.rows, have.rows)
}

func exampleRows(t *testing.T) []Row {
	t.Helper()
	var out rowRecorder
	yes, no := true, false
	paid := 12.5
	labels := func(id string, d int32) Labels {
		if d > day(t, "2017-01-08") {
			return Labels{}
		}
		return Labels{Purchase: &yes, Churn: &no, NextOrder: &paid}
	}
	_, err := Features(t.Context(), history(
		bought("a", "2017-01-08 09:00:00.000", "2.5"), bought("b", "2017-01-15 10:00:00.000", "1"),
	), Days{}, func(*datasets.Folded) LabelFunc { return labels }, &out, nil)
	require.NoError(t, err)
	require.Len(t, out.rows, 3)
	return out.rows
}

func TestParquet(t *testing.T) {
	rows := exampleRows(t)
	var buf bytes.Buffer
	w := NewParquet(&buf, weekly, Metadata{"footfall.source", "test"})
	require.NoError(t, w.Write(rows[:1]))
	require.NoError(t, w.Write(rows[1:]))
	require.NoError(t, w.Close())

	f, err := parquet.OpenFile(bytes.NewReader(buf.Bytes()), int64(buf.Len()))
	require.NoError(t, err)
	value, ok := f.Lookup("footfall.source")
	require.True(t, ok)
	require.Equal(t, "test", value)
	names, ok := f.Lookup("footfall.features")
	require.True(t, ok)
	groups, ok := f.Lookup("footfall.groups")
	require.True(t, ok)
	require.Len(t, strings.Split(groups, ","), len(behavior.FeatureTable))
	type read struct {
		CustomerID   string    `parquet:"customer_id"`
		Day          int32     `parquet:"day"`
		Date         string    `parquet:"date"`
		Sequence     []float32 `parquet:"sequence,list"`
		Purchase7d   *bool     `parquet:"purchase_7d,optional"`
		Churn28d     *bool     `parquet:"churn_28d,optional"`
		Redeem28d    *bool     `parquet:"redeem_28d,optional"`
		NextOrder28d *float64  `parquet:"next_order_28d,optional"`
	}
	back, err := parquet.Read[read](bytes.NewReader(buf.Bytes()), int64(buf.Len()))
	require.NoError(t, err)
	require.Len(t, back, len(rows))
	for i, r := range rows {
		b := back[i]
		have := Labels{b.Purchase7d, b.Churn28d, b.Redeem28d, b.NextOrder28d}
		require.Equal(t, r.Labels, have)
		require.Equal(t, r.CustomerID+r.Date, b.CustomerID+b.Date)
		require.Equal(t, r.Day, b.Day)
		require.Len(t, b.Sequence, 50)
		for k, v := range r.Sequence[9] {
			require.Equal(t, float32(v), b.Sequence[45+k])
		}
	}
	for i, name := range strings.Split(names, ",") {
		require.Equal(t, behavior.FeatureTable[i].Name, name)
		leaf, ok := f.Schema().Lookup(name)
		require.True(t, ok, name)
		pages := f.RowGroups()[0].ColumnChunks()[leaf.ColumnIndex].Pages()
		page, err := pages.ReadPage()
		require.NoError(t, err)
		values := make([]parquet.Value, len(rows))
		n, _ := page.Values().ReadValues(values)
		require.Equal(t, len(rows), n)
		for k := range rows {
			require.Equal(t, float32(rows[k].Features[i]), values[k].Float(), name)
		}
		require.NoError(t, pages.Close())
	}
}

func TestCSV(t *testing.T) {
	rows := exampleRows(t)
	var buf bytes.Buffer
	w := NewCSV(&buf, weekly)
	require.NoError(t, w.Write(rows))
	require.NoError(t, w.Close())
	all, err := csv.NewReader(&buf).ReadAll()
	require.NoError(t, err)
	require.Len(t, all, 4)
	sequence := 3 + len(behavior.FeatureTable)
	require.Equal(t, []string{"customer_id", "day", "date", "recency_days"}, all[0][:4])
	require.Equal(t, "s0_age_days", all[0][sequence])
	require.Equal(t, []string{"s9_discount_share", "purchase_7d", "churn_28d", "redeem_28d", "next_order_28d"}, all[0][sequence+49:])
	require.Equal(t, []string{"a", "1", "2017-01-08"}, all[1][:3])
	require.Equal(t, []string{"1", "0", "", "12.5"}, all[1][sequence+50:])
	require.Equal(t, []string{"", "", "", ""}, all[2][sequence+50:])
	require.Equal(t, fmt.Sprint(float32(rows[0].Features[behavior.LogSpend28])), all[1][7])
}

// The summaries equal those published with CDNOW, apart from rounding.
func TestLifetimesOfCDNOW(t *testing.T) {
	data := datasetstest.Open(t, "cdnow-sample")
	summary, err := datasets.ReadCDNOWSummary(t.Context(), datasetstest.Options(t))
	require.NoError(t, err)
	until := day(t, "1997-09-30")
	src := History{Name: data.Name, Location: data.Location, Currency: data.Currency, Events: data.Events(t.Context())}
	fold, err := FoldHistory(t.Context(), src, Days{To: until}, nil)
	require.NoError(t, err)
	have := map[string]Summary{}
	for _, s := range Summaries(fold, until, 7) {
		have[s.CustomerID] = s
	}
	require.Len(t, summary, 2357)
	require.Len(t, have, 2357)
	for _, want := range summary {
		s := have[want.ID]
		require.EqualValues(t, want.Frequency, s.Frequency, want.ID)
		require.InDelta(t, want.Recency, s.Recency, .00501, want.ID)
		require.InDelta(t, want.T, s.T, .00501, want.ID)
		require.InDelta(t, want.Monetary, s.MonetaryValue, .00501, want.ID)
	}
}

// The forecasts are learned from the first 39 weeks and compared with the next 39. The parameters
// match the literature: Fader and Hardie, "A Note on Deriving the Pareto/NBD Model and Related
// Expressions" and "The Gamma-Gamma Model of Monetary Value", on the same customers.
func TestValueOfCDNOW(t *testing.T) {
	data := datasetstest.Open(t, "cdnow-sample")
	src := History{Name: data.Name, Location: data.Location, Currency: data.Currency, Events: data.Events(t.Context())}
	learned, err := FoldHistory(t.Context(), src, Days{To: day(t, "1997-09-30")}, nil)
	require.NoError(t, err)
	whole, err := FoldHistory(t.Context(), src, Days{}, nil)
	require.NoError(t, err)

	before := map[string]value.Buyer{}
	for id, rec := range learned.Customers() {
		l := rec.Lifetime()
		before[id], _ = value.BuyerOf(&l, day(t, "1997-09-30"))
	}
	m, err := value.Fit(slices.Collect(maps.Values(before)))
	require.NoError(t, err)
	for _, p := range []struct{ published, got float64 }{{.243, m.R}, {4.414, m.Alpha}, {.793, m.A}, {2.426, m.B}, {6.25, m.P}, {3.74, m.Q}, {15.44, m.V}} {
		require.InEpsilon(t, p.published, p.got, .005, "%+v", m)
	}

	var days, likely, money, foretold, orders, revenue float64
	for id, rec := range whole.Customers() {
		l := rec.Lifetime()
		after, _ := value.BuyerOf(&l, data.LastDay)
		b := before[id]
		f := m.Forecast(b, int(data.LastDay-day(t, "1997-09-30")))
		more, spent := int(after.Repeats-b.Repeats), float64(after.Spend-b.Spend)/10_000
		days += float64(more)
		money += spent
		likely += f.Orders
		foretold += f.Revenue
		if f.LowOrders <= more && more <= f.HighOrders {
			orders++
		}
		if f.LowRevenue <= spent && spent <= f.HighRevenue {
			revenue++
		}
	}
	t.Logf("39 weeks: %.0f shopping days, %.0f expected; %.0f USD, %.0f expected; in the range: %.1f%% and %.1f%%",
		days, likely, money, foretold, orders/float64(len(before))*100, revenue/float64(len(before))*100)
	require.InEpsilon(t, days, likely, .15) // the spring was better than the autumn before
	require.InEpsilon(t, money, foretold, .2)
	require.Greater(t, orders/float64(len(before)), .8)
	require.Greater(t, revenue/float64(len(before)), .8)
}

func TestSummaries(t *testing.T) {
	fold, err := FoldHistory(t.Context(), history(
		bought("a", "2017-01-01 09:00:00.000", "5"),
		bought("a", "2017-01-01 19:00:00.000", "7"), // still the first day
		bought("b", "2017-01-04 09:00:00.000", "1"),
		viewed("c", "2017-01-05 09:00:00.000"),
		bought("a", "2017-01-08 09:00:00.000", "2"),
		bought("a", "2017-01-08 09:30:00.000", "2"),
		bought("a", "2017-01-15 09:00:00.000", "8"),
	), Days{}, nil)
	require.NoError(t, err)
	at := day(t, "2017-01-22")
	require.Equal(t, []Summary{
		{CustomerID: "a", Frequency: 2, Recency: 2, T: 3, MonetaryValue: 6},
		{CustomerID: "b", T: 18. / 7},
	}, Summaries(fold, at, 7))
	require.Equal(t, Summary{CustomerID: "b", T: 18}, Summaries(fold, at, 1)[1])

	var buf bytes.Buffer
	require.NoError(t, WriteSummaries(&buf, Summaries(fold, at, 1)))
	require.Equal(t, "customer_id,frequency,recency,T,monetary_value\na,2,14,21,6\nb,0,0,18,0\n", buf.String())
}

// renameio v2 renames its file over whatever has the name. For root, that includes /dev/null.
func TestWriteFileReplacesOnlyFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "stdout")
	require.NoError(t, os.Symlink("elsewhere", path))
	require.ErrorContains(t, WriteFile(path, func(io.Writer) error { return nil }), "name a regular file")
}

func TestWriteFileIsAtomic(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "rows.csv")
	require.NoError(t, WriteFile(path, func(w io.Writer) error {
		_, err := io.WriteString(w, "first")
		return err
	}))
	broken := errors.New("broken")
	require.ErrorIs(t, WriteFile(path, func(w io.Writer) error {
		_, _ = io.WriteString(w, "second")
		return broken
	}), broken)
	body, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "first", string(body))
	entries, err := os.ReadDir(filepath.Dir(path))
	require.NoError(t, err)
	require.Len(t, entries, 1, "the temporary file is removed")
}

// The labels of customers who buy twice a year look half a year and a year ahead.
func TestLabelsFollowTheGaps(t *testing.T) {
	var events []*footfallv1.Event
	for order := range 6 {
		for customer := range 40 {
			if customer > 0 || order < 2 { // the first customer leaves
				at := time.Date(2017, 1, 1+182*order+customer, 12, 0, 0, 0, newYork)
				events = append(events, bought(fmt.Sprint(customer), at.Format("2006-01-02 15:04:05.000"), "9"))
			}
		}
	}
	src := history(events...)
	horizons, err := src.Horizons(t.Context())
	require.NoError(t, err)
	require.Equal(t, cycle.Horizons{Cycle: 182, Long: 364}, horizons)
	labels := LabelsOf(&datasets.Dataset{Location: newYork, LastDay: day(t, "2019-08-08")}, label.ForHorizons(182, 364))
	var out rowRecorder
	_, err = Features(t.Context(), src, Days{}, labels, &out, nil)
	require.NoError(t, err)
	have := map[string]Labels{}
	for _, r := range out.rows {
		have[r.CustomerID+" "+r.Date] = r.Labels
	}
	require.Equal(t, Labels{Purchase: new(true), Churn: new(false), NextOrder: new(9.)}, have["0 2017-01-01"])
	require.Equal(t, Labels{Purchase: new(false), Churn: new(true)}, have["0 2017-07-02"])
	require.Equal(t, Labels{Purchase: new(true)}, have["1 2018-08-12"], "less than a year is left")
}

// An export with horizons and labels reads the events once.
func TestLabelsNeedNoSecondReading(t *testing.T) {
	src, readings := history(bought("a", "2017-01-08 09:00:00.000", "1"), bought("a", "2017-01-15 10:00:00.000", "1")), 0
	events := src.Events
	data := datasets.Of(datasets.Dataset{Producer: "test", Location: src.Location, Currency: src.Currency, LastDay: day(t, "2017-03-01")}, func(context.Context) iter.Seq2[*footfallv1.Event, error] {
		readings++
		return events
	})
	src.Events = data.Events(t.Context())
	_, err := src.Horizons(t.Context())
	require.NoError(t, err)
	var out rowRecorder
	_, err = Features(t.Context(), src, Days{}, LabelsOf(data, weekly.Labels), &out, nil)
	require.NoError(t, err)
	require.Equal(t, new(true), out.rows[0].Purchase)
	require.Equal(t, 1, readings)
}
