package warehouse_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/behavior/behaviortest"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// logOf returns events as a log has them, in batches.
func logOf(t *testing.T, events []*footfallv1.Event) (out []logscan.Event) {
	t.Helper()
	for offset := uint64(0); len(events) > 0; offset++ {
		batch := events[:min(len(events), 10)]
		events = events[len(batch):]
		body, err := (&footfallv1.EventBatch{Events: batch}).MarshalVT()
		require.NoError(t, err)
		rec := &messages.Record{Offset: offset, Type: messages.BatchRecord, FromNode: true, Time: 1_700_000_000_000, Body: body}
		for i, ev := range batch {
			raw, err := ev.MarshalVT()
			require.NoError(t, err)
			out = append(out, logscan.Event{
				Position: messages.Position{Offset: offset, Index: uint32(i)}, Record: rec, CustomerID: ev.GetCustomerId(), Event: ev, Raw: raw, Type: messages.EventRecord, Outcome: "applied",
			})
		}
	}
	return out
}

// TestRowsKeepEvents checks that the events of a log can be made again from the rows of the tables
// events and order_lines in files.
func TestRowsKeepEvents(t *testing.T) {
	g := behaviortest.Generator{Rand: rand.New(rand.NewPCG(1, 2)), Zone: time.UTC, Customers: []string{"kim", "lee", "guest:1"}, Imports: true}
	events := g.Events(3000)
	at := timestamppb.New(time.Date(2026, 3, 1, 0, 0, 0, 123_456_789, time.UTC))
	events = append(
		events,
		&footfallv1.Event{EventId: "r", CustomerId: "kim", Time: at, Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{Amount: "1.00", Reason: "late"}}},
		&footfallv1.Event{EventId: "c", CustomerId: "kim", Time: timestamppb.New(at.AsTime().Truncate(time.Second)), Kind: &footfallv1.Event_Custom{
			Custom: &footfallv1.Custom{Name: "Rated", Value: 4.5, Properties: map[string]string{"product": "p1"}},
		}},
		&footfallv1.Event{EventId: "i", CustomerId: "kim", Time: at, Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: "lee", Merge: true}}},
		&footfallv1.Event{EventId: "e", CustomerId: "kim", Time: at, Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{Reason: "asked"}}},
		&footfallv1.Event{EventId: "p", CustomerId: "kim", Time: at, Kind: &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{"city": "Ulm"}}}},
	)
	rows := warehouse.Rows{Calendar: behavior.NewCalendar(time.UTC)}
	log := logOf(t, events)
	log[5].Outcome = "refused"
	for i := range log {
		require.NoError(t, rows.Add(7, &log[i]))
	}

	w := open(t)
	of := warehouse.File{Log: "a1", Shard: 7, Epoch: 3, Next: log[len(log)-1].Position.Offset + 1}
	require.NoError(t, rows.Write(t.Context(), w, of))

	type position struct {
		offset int64
		index  int32
	}
	lines := map[position][]warehouse.OrderLine{}
	for _, l := range readAll[warehouse.OrderLine](t, w, "order_lines") {
		at := position{l.LogOffset, l.LogIndex}
		lines[at] = append(lines[at], l)
	}
	got := readAll[warehouse.Event](t, w, "events")
	require.Len(t, got, len(events))
	for i := range got {
		row := &got[i]
		want := events[row.LogOffset*10+int64(row.LogIndex)]
		have, err := row.Message(lines[position{row.LogOffset, row.LogIndex}])
		require.NoError(t, err)
		require.Empty(t, difference(want, have), "%v", want)
		require.EqualValues(t, 1_700_000_000_000, row.Written.UnixMilli())
	}
}

// TestScannedPurchases checks that a purchase has the same rows whether it is scanned or decoded.
func TestScannedPurchases(t *testing.T) {
	g := behaviortest.Generator{Rand: rand.New(rand.NewPCG(1, 2)), Zone: time.UTC, Customers: []string{"kim", "lee"}, Imports: true}
	events := g.Events(1000)
	for i, ev := range events {
		switch p := ev.GetPurchase(); {
		case p == nil:
		case i%5 == 0:
			p.Currency, p.Shipping = "usd", "0"
		case i%5 == 1:
			ev.Producer, ev.Sequence, p.Tax = "till", uint64(i), "0.19"
		case i%5 == 2:
			ev.Time.Nanos++
		}
	}
	var houses [2]*warehouse.Warehouse
	log, validator, scanned := logOf(t, events), messages.Validator{Shards: 1, Currency: "USD"}, 0
	for i := range houses {
		rows := warehouse.Rows{Calendar: behavior.NewCalendar(time.UTC)}
		for _, e := range log {
			if p := new(messages.ScannedPurchase); i == 1 && validator.ScanPurchase(0, e.Raw, p) {
				e.Event, e.Purchase, scanned = nil, p, scanned+1
			}
			require.NoError(t, rows.Add(0, &e))
		}
		houses[i] = open(t)
		require.NoError(t, rows.Write(t.Context(), houses[i], warehouse.File{Log: "a1"}))
	}
	require.Greater(t, scanned, 200)
	require.Equal(t, readAll[warehouse.Event](t, houses[0], "events"), readAll[warehouse.Event](t, houses[1], "events"))
	require.Equal(t, readAll[warehouse.Order](t, houses[0], "orders"), readAll[warehouse.Order](t, houses[1], "orders"))
	require.Equal(t, readAll[warehouse.OrderLine](t, houses[0], "order_lines"), readAll[warehouse.OrderLine](t, houses[1], "order_lines"))
}

// difference compares events by their meaning: amounts are numbers.
func difference(want, have *footfallv1.Event) string {
	normal := func(ev *footfallv1.Event) *footfallv1.Event {
		ev = proto.CloneOf(ev)
		number := func(s *string) {
			v, _ := messages.ParseMoney(*s)
			*s = messages.FormatMoney(v)
		}
		if p := ev.GetPurchase(); p != nil {
			for _, l := range p.GetLines() {
				number(&l.Amount)
				number(&l.Discount)
			}
			number(&p.Shipping)
			number(&p.Tax)
			if p.GetBasketId() == ev.GetEventId() {
				p.BasketId = ""
			}
		}
		if r := ev.GetRefund(); r != nil {
			number(&r.Amount)
		}
		return ev
	}
	if a, b := normal(want), normal(have); !proto.Equal(a, b) {
		return fmt.Sprintf("%v\n%v", a, b)
	}
	return ""
}

func open(t *testing.T) *warehouse.Warehouse {
	t.Helper()
	w, err := warehouse.Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.Close()) })
	return w
}

func readAll[R any](t *testing.T, w *warehouse.Warehouse, table string) (out []R) {
	t.Helper()
	files, err := w.List(t.Context(), table)
	require.NoError(t, err)
	for _, f := range files {
		require.NoError(t, warehouse.Read(t.Context(), w, f, nil, func(rows []R) error {
			out = append(out, rows...)
			clear(rows) // or the next rows would reuse their memory
			return nil
		}))
	}
	return out
}

// TestReadCustomers reads a few columns of single customers from a file with several groups of
// rows.
func TestReadCustomers(t *testing.T) {
	var rows []warehouse.OrderLine
	at := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	for i := range 100_000 {
		rows = append(rows, warehouse.OrderLine{CustomerID: fmt.Sprint("c", i%5000), Time: at, Line: int32(i), Amount: int64(i)})
	}
	w := open(t)
	files, err := warehouse.OrderLines.Write(t.Context(), w, warehouse.File{Log: "a1", Next: 1}, rows)
	require.NoError(t, err)
	require.Len(t, files, 1)
	require.Equal(t, "order_lines/month=2026-12/a1-shard-0000-epoch-00000000-0000-000000000000-000000000001.parquet", files[0].Path())
	listed, err := w.List(t.Context(), "order_lines")
	require.NoError(t, err)
	require.Equal(t, files, listed)

	type line struct {
		CustomerID string `parquet:"customer_id"`
		Amount     int64  `parquet:"amount,decimal(4:18)"`
	}
	for _, id := range []string{"c0", "c1", "c2500", "c4999", "c999", "c5000", "", "x"} {
		var want, have []int64
		for _, r := range rows {
			if r.CustomerID == id {
				want = append(want, r.Amount)
			}
		}
		require.NoError(t, warehouse.Read(t.Context(), w, files[0], []string{id}, func(rows []line) error {
			for _, r := range rows {
				require.Equal(t, id, r.CustomerID)
				have = append(have, r.Amount)
			}
			return nil
		}))
		slices.Sort(have)
		require.Equal(t, want, have, id)
	}
}
