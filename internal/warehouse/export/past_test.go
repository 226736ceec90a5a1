package export

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"maps"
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
	"footfall/behavior/behaviortest"
	"footfall/deploy/local"
	"footfall/internal/datasets"
	"footfall/internal/warehouse/warehousetest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// logs is a cluster of four shards.
type logs struct {
	*warehousetest.Cluster
	t *testing.T
}

func newLogs(t *testing.T) *logs { return &logs{warehousetest.NewCluster(t, 4, time.UTC), t} }

func (l *logs) open(part, parts int) *Past {
	p, err := OpenPast(l.t.Context(), l.Warehouse, part, parts)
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
		ev.Time.Nanos = int32(len(want)%1000) * 1e6 // no two at the same time
		if ev.GetPurchase() != nil || ev.GetRefund() != nil || ev.GetCampaignReceived() != nil || ev.GetCouponRedeemed() != nil {
			want = append(want, ev)
		}
		reported := proto.CloneOf(ev)
		if r := ev.GetRefund(); r != nil {
			r.Reason = "" // only the table events has it
		}
		if id := ev.CustomerId; len(want) < 500 && messages.ShardOf(id, 5) == 0 {
			reported.CustomerId = "guest:" + id
			guests[id] = reported
		}
		switch p := reported.GetPurchase(); {
		case p == nil || rnd.IntN(4) > 0:
			l.Publish(reported)
		case rnd.IntN(2) == 0: // a wrong amount at a wrong time, corrected later, then sent again
			wrong := proto.CloneOf(reported)
			wrong.Time = timestamppb.New(ev.Time.AsTime().AddDate(0, 0, rnd.IntN(30)))
			wrong.GetPurchase().Lines[0].Amount = "77"
			l.Publish(wrong)
			l.Publish(reported)
			l.Publish(wrong)
		default: // an order that was withdrawn
			l.Publish(reported)
			withdrawn := proto.CloneOf(reported)
			withdrawn.EventId += "-withdrawn"
			l.Publish(withdrawn)
			l.Publish(&footfallv1.Event{EventId: withdrawn.EventId, CustomerId: withdrawn.CustomerId, Time: ev.Time, Kind: &footfallv1.Event_Void{Void: &footfallv1.Void{}}})
		}
		if rnd.IntN(300) == 0 {
			l.Flush()
		}
	}
	require.Greater(t, len(guests), 3)
	for id, last := range guests {
		identify := &footfallv1.Event{EventId: "i", CustomerId: last.CustomerId, Time: last.Time, Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: id}}}
		l.Publish(identify)
	}
	l.Flush()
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

// TestPastOfMergedFiles replaces all files by others with the same rows after the past was opened, as
// nodes do when they merge files.
func TestPastOfMergedFiles(t *testing.T) {
	l := newLogs(t)
	data, err := datasets.Open(t.Context(), "synthetic?customers=5&events=200&days=70&seed=7", datasets.Options{})
	require.NoError(t, err)
	for ev, err := range data.Events(t.Context()) {
		require.NoError(t, err)
		l.Publish(ev)
	}
	l.Flush()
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
	files, err := filepath.Glob(filepath.Join(l.Warehouse.Location(), "*", "*", "test-*"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, f := range files {
		require.NoError(t, os.Rename(f, filepath.Join(filepath.Dir(f), "merged-"+strings.TrimPrefix(filepath.Base(f), "test-"))))
	}
	l.Commit()
	require.Equal(t, want, read(p))
}

// TestPastOfRandomHistories compares the customers that an export ends with to the nodes' customers.
// Events that arrive after the past was opened change nothing.
func TestPastOfRandomHistories(t *testing.T) {
	l, rnd := newLogs(t), rand.New(rand.NewPCG(3, 4))
	var later []*footfallv1.Event
	for i := range 200 {
		g := behaviortest.Generator{
			Rand: rnd, Zone: time.UTC, Shape: behaviortest.Shape(i % 2), Imports: true, OnNode: true,
			Customers: []string{fmt.Sprint("kim-", i), fmt.Sprint("lee-", i), fmt.Sprint("guest:", i)}[:1+i%3],
		}
		events := g.Shuffle(g.Events(80))
		first, people := events[:len(events)*3/4], behaviortest.NewPeople(time.UTC)
		for _, ev := range first {
			people.Apply(ev)
		}
		if people.Unclear {
			continue
		}
		for _, ev := range first {
			l.Publish(ev)
		}
		later = append(later, events[len(first):]...)
	}
	l.Flush()
	cal := behavior.NewCalendar(time.UTC)
	rowsOf := func(customers iter.Seq2[string, behavior.History]) map[string]Row {
		var rows rowRecorder
		require.NoError(t, (&rowWriter{w: &rows}).write(customers, 0, day(t, "2018-06-01"), cal))
		byID := map[string]Row{}
		for _, r := range rows.rows {
			byID[r.CustomerID] = r
		}
		return byID
	}
	live := map[string]behavior.History{}
	for id, h := range l.Histories() {
		if !strings.HasPrefix(id, messages.GuestPrefix) {
			live[cmp.Or(h.Record.KnownAs(), id)] = h
		}
	}
	want, parts := rowsOf(maps.All(live)), []*Past{l.open(0, 2), l.open(1, 2)}
	for _, ev := range later {
		l.Publish(ev)
	}
	l.Flush()
	have := map[string]Row{}
	for _, p := range parts {
		f, err := FoldHistory(t.Context(), History{Location: time.UTC, Currency: "USD", Events: p.Events(t.Context())}, Days{}, nil)
		require.NoError(t, err)
		maps.Copy(have, rowsOf(f.histories()))
	}
	require.Greater(t, len(want), 80)
	for id := range want {
		require.Equal(t, want[id], have[id], id)
	}
	require.Len(t, have, len(want))
}

// content describes an event. Amounts may be written in another way.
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
		l.Publish(ev)
	}
	l.Flush()
	csvOf := func(h History) []string {
		h.Name, h.Location, h.Currency = "test", data.Location, data.Currency
		var out bytes.Buffer
		w := NewCSV(&out, weekly)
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
	whole := History{Location: data.Location, Currency: data.Currency, Events: data.Events(t.Context())}
	wantHorizons, err := whole.Horizons(t.Context())
	require.NoError(t, err)
	var got []string
	for part := range 3 {
		p := l.open(part, 3)
		horizons, err := p.Horizons(t.Context())
		require.NoError(t, err)
		require.Equal(t, wantHorizons, horizons)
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
		l.Publish(ev)
	}
	l.Flush()
	binary, out := local.Binary(t, "footfall"), t.TempDir()
	run := func(name string, args ...string) {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = "../../.."
		output, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", output)
	}
	dir, options := l.Warehouse.Location(), []string{"--every", "day", "--to", "2024-02-20"}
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
