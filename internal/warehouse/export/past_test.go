package export

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/datasets"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/warehousetest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// logs writes rows of four shards into a warehouse.
type logs struct {
	t       *testing.T
	files   *warehouse.Warehouse
	written int64
	next    [4]uint64
	rows    [4]warehouse.Rows
	number  int
}

func newLogs(t *testing.T) *logs {
	w, err := warehouse.Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.Close()) })
	return &logs{t: t, files: w, written: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()}
}

// add adds an event with what became of it, and the relay that brought it.
func (l *logs) add(ev *footfallv1.Event, outcome string, relay *footfallv1.Relay) {
	id, kind := ev.CustomerId, messages.EventRecord
	raw, err := ev.MarshalVT()
	require.NoError(l.t, err)
	var control *footfallv1.Control
	if relay != nil {
		id, kind, control = relay.CustomerId, messages.ControlRecord, &footfallv1.Control{Kind: &footfallv1.Control_Relay{Relay: relay}}
		raw, err = control.MarshalVT()
		require.NoError(l.t, err)
	}
	shard := messages.ShardOf(id, len(l.rows))
	l.written += 1000
	l.rows[shard].Add(shard, &warehouse.LogEvent{
		CustomerID: id, Type: kind, Position: messages.Position{Offset: l.next[shard]}, Event: ev, Control: control, Raw: raw, Outcome: outcome,
		Record: &messages.Record{Offset: l.next[shard], Type: kind, Time: l.written, Body: raw},
	})
	l.next[shard]++
}

// write writes the rows into new files.
func (l *logs) write() {
	for shard := range l.rows {
		l.number++
		of := warehouse.File{Log: "test", Shard: shard, Epoch: 1, Number: l.number, Next: l.next[shard]}
		_, err := warehouse.Events.Write(l.t.Context(), l.files, of, l.rows[shard].Events)
		require.NoError(l.t, err)
		_, err = warehouse.OrderLines.Write(l.t.Context(), l.files, of, l.rows[shard].Lines)
		require.NoError(l.t, err)
		l.rows[shard] = warehouse.Rows{}
	}
}

func (l *logs) open(part, parts int) *Past {
	p, err := OpenPast(l.t.Context(), l.files, time.UTC, part, parts)
	require.NoError(l.t, err)
	return p
}

// TestPastHasWhatCounts reports a history with all that can go wrong, and reads it from the
// warehouse as it was.
func TestPastHasWhatCounts(t *testing.T) {
	data, err := datasets.Open(t.Context(), "synthetic?customers=50&events=3000&days=120&seed=7", datasets.Options{})
	require.NoError(t, err)
	var want []*footfallv1.Event
	l, rnd := newLogs(t), rand.New(rand.NewPCG(1, 2))
	guests := map[string]*footfallv1.Event{} // the last event of each customer as a guest
	for ev, err := range data.Events(t.Context()) {
		require.NoError(t, err)
		ev.Producer, ev.Sequence = "", 0
		ev.Time.Nanos = int32(len(want)%1000) * 1000 // no two at the same time
		if ev.GetPurchase() != nil || ev.GetRefund() != nil || ev.GetCampaignReceived() != nil || ev.GetCouponRedeemed() != nil {
			want = append(want, ev)
		}
		reported := proto.CloneOf(ev)
		if id := ev.CustomerId; len(want) < 500 && messages.ShardOf(id, 5) == 0 {
			reported.CustomerId = "guest:" + id
			guests[id] = reported
		}
		switch p := reported.GetPurchase(); {
		case p == nil || rnd.IntN(4) > 0:
			l.add(reported, "applied", nil)
		case rnd.IntN(2) == 0: // a wrong amount at a wrong time, corrected later, then sent again
			wrong := proto.CloneOf(reported)
			wrong.Time = timestamppb.New(ev.Time.AsTime().AddDate(0, 0, rnd.IntN(30)))
			wrong.GetPurchase().Lines[0].Amount = "77"
			l.add(wrong, "applied", nil)
			l.add(reported, "corrected", nil)
			l.add(wrong, "repeated", nil)
		default: // an order that was withdrawn
			l.add(reported, "applied", nil)
			withdrawn := proto.CloneOf(reported)
			withdrawn.EventId += "-withdrawn"
			l.add(withdrawn, "applied", nil)
			l.add(&footfallv1.Event{EventId: withdrawn.EventId, CustomerId: withdrawn.CustomerId, Time: ev.Time, Kind: &footfallv1.Event_Void{Void: &footfallv1.Void{}}}, "applied", nil)
		}
		if rnd.IntN(300) == 0 {
			l.write()
		}
	}
	require.Greater(t, len(guests), 3)
	rec, _ := behavior.Apply(nil, &behavior.Event{Kind: behavior.Purchase, ID: 1, Time: 1}, behavior.NewCalendar(time.UTC))
	for id, last := range guests {
		identify := &footfallv1.Event{EventId: "i", CustomerId: last.CustomerId, Time: last.Time, Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: id}}}
		l.add(identify, "redirected", nil)
		l.add(identify, "joined", &footfallv1.Relay{CustomerId: id, From: last.CustomerId, Event: identify, MergeState: rec})
	}
	l.write()
	for _, parts := range []int{1, 3} {
		var got []*footfallv1.Event
		for part := range parts {
			p := l.open(part, parts)
			require.Equal(t, data.FirstDay, p.FirstDay)
			for ev, err := range p.Events(t.Context()) {
				require.NoError(t, err)
				require.Equal(t, part, messages.ShardOf(ev.CustomerId, parts))
				got = append(got, ev)
			}
		}
		slices.SortStableFunc(got, func(a, b *footfallv1.Event) int { return a.Time.AsTime().Compare(b.Time.AsTime()) })
		require.Len(t, got, len(want))
		for i := range want {
			require.Equal(t, content(want[i]), content(got[i]), "%v\n%v", want[i], got[i])
		}
	}
}

// content describes an event. Amounts may be written in another way. TestPastOfMergedFiles replaces
// all files by others with the same rows after the past was opened, as nodes do when they merge
// files.
func TestPastOfMergedFiles(t *testing.T) {
	l := newLogs(t)
	data, err := datasets.Open(t.Context(), "synthetic?customers=5&events=200&days=70&seed=7", datasets.Options{})
	require.NoError(t, err)
	for ev, err := range data.Events(t.Context()) {
		require.NoError(t, err)
		l.add(ev, "applied", nil)
	}
	l.write()
	read := func(p *Past) (ids []string) {
		for ev, err := range p.Events(t.Context()) {
			require.NoError(t, err)
			ids = append(ids, ev.EventId)
		}
		return ids
	}
	want := read(l.open(0, 1))
	require.NotEmpty(t, want)
	p := l.open(0, 1)
	files, err := filepath.Glob(filepath.Join(l.files.Location(), "*", "*", "test-*"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, f := range files {
		require.NoError(t, os.Rename(f, filepath.Join(filepath.Dir(f), "merged-"+strings.TrimPrefix(filepath.Base(f), "test-"))))
	}
	require.Equal(t, want, read(p))
}

func content(ev *footfallv1.Event) string {
	var flat behavior.Event
	if err := behavior.Flatten(ev, &flat); err != nil {
		return err.Error()
	}
	return fmt.Sprint(ev.CustomerId, ev.EventId, ev.Time.AsTime(), flat.Digest)
}

// TestPartsHaveTheRowsOfTheWhole exports features in parts, which have the rows that an export of
// the data set has.
func TestPartsHaveTheRowsOfTheWhole(t *testing.T) {
	data, err := datasets.Open(t.Context(), "synthetic?customers=40&events=2000&days=90&seed=7", datasets.Options{})
	require.NoError(t, err)
	l := newLogs(t)
	for ev, err := range data.Events(t.Context()) {
		require.NoError(t, err)
		l.add(ev, "applied", nil)
	}
	l.write()
	csvOf := func(h History) []string {
		h.Name, h.Location, h.Currency = "test", data.Location, data.Currency
		var out bytes.Buffer
		w := NewCSV(&out)
		_, err := Features(t.Context(), h, Days{}, nil, w, nil)
		require.NoError(t, err)
		require.NoError(t, w.Close())
		lines := slices.Collect(func(yield func(string) bool) {
			for line := range bytes.Lines(out.Bytes()) {
				if !yield(string(line)) {
					return
				}
			}
		})
		return lines[1:]
	}
	want := csvOf(History{Events: data.Events(t.Context())})
	require.Greater(t, len(want), 300)
	var got []string
	for part := range 3 {
		p := l.open(part, 3)
		rows := csvOf(History{Events: p.Events(t.Context()), FirstDay: p.FirstDay, LastDay: p.LastDay})
		require.NotEmpty(t, rows)
		got = append(got, rows...)
	}
	require.ElementsMatch(t, want, got)
}

// TestSparkGivesTheSameFiles exports features with a Spark job, and compares its files with the
// command's.
func TestSparkGivesTheSameFiles(t *testing.T) {
	local.SkipUnlessHeavy(t)
	data, err := datasets.Open(t.Context(), "synthetic?customers=40&events=2000&days=90&seed=7", datasets.Options{})
	require.NoError(t, err)
	l := newLogs(t)
	for ev, err := range data.Events(t.Context()) {
		require.NoError(t, err)
		l.add(ev, "applied", nil)
	}
	l.write()
	binary, out := local.Binary(t, "footfall"), t.TempDir()
	run := func(name string, args ...string) {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = "../../.."
		output, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", output)
	}
	dir, options := l.files.Location(), []string{"--every", "day", "--to", "2024-02-20"}
	run(warehousetest.Spark(t), append([]string{"training/spark_features.py", dir, out, "--parts", "3", "--footfall", binary}, options...)...)
	for part := range 3 {
		one := filepath.Join(t.TempDir(), "one.parquet")
		run(binary, append([]string{"features", dir, "--part", fmt.Sprint(part, "/3"), "--out", one}, options...)...)
		want, err := os.ReadFile(one)
		require.NoError(t, err)
		got, err := os.ReadFile(filepath.Join(out, fmt.Sprintf("part-%05d.parquet", part)))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}
