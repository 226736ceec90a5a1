package behavior

import (
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
)

var update = flag.Bool("rewrite", false, "write the golden files again")

// goldens returns short histories. Within a fold version, the bytes of their records must never
// change.
func goldens() map[string][]Event {
	at := func(day, h int64) int64 {
		return time.Date(2017, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli() + day*dayMillis + h*hour
	}
	event := func(id string, kind Kind, ms int64) Event {
		return Event{ID: EventID(id), EventID: id, Digest: Department(id), Revision: 1, Kind: kind, Time: ms}
	}
	buy := func(id string, ms, spend int64, departments ...string) Event {
		ev := event(id, Purchase, ms)
		ev.Spend, ev.Discount = spend, spend/10
		for _, d := range departments {
			ev.Lines = append(ev.Lines, Line{ProductID: "p", Department: d, Quantity: 1, Amount: spend / int64(len(departments))})
		}
		return ev
	}
	campaign, profile, consent, identify := event("c", CampaignReceived, at(2, 0)), event("p", Profile, at(4, 0)), event("n", Consent, at(4, 1)), event("i", Identify, at(6, 0))
	campaign.Until, campaign.Name = at(30, 5), "A"
	profile.Attributes = []Attribute{{"age", "35-44"}, {"city", "Köln"}}
	consent.Name, consent.Granted = "email", true
	identify.Name = "anna"
	refund, corrected, void := event("r", Refund, at(4, 0)), buy("b", at(6, 20), 2_000_000, "FUEL"), event("x", Void, at(7, 0))
	refund.Spend, refund.Order = 20_000, EventID("a")
	corrected.Digest, corrected.Order = 7, EventID("order b")
	void.Voids = Purchase
	histories := map[string][]Event{
		"one_purchase": {buy("a", at(0, 12), 5_000, "PASTRY")},
		"all_kinds": {
			buy("a", at(0, 12), 50_000, "PASTRY", "DELI"), event("v", PageView, at(1, 9)), event("v", CartAdd, at(1, 10)), event("v", CartRemove, at(1, 11)),
			campaign, event("k", CouponRedeemed, at(3, 0)), refund, profile, consent, identify,
			buy("b", at(6, 20), 1_000_001, "DELI", "FUEL"), corrected, void,
		},
	}
	var long []Event
	for i := range int64(60) {
		long = append(long, buy(fmt.Sprint("o", i), at(i*i/8, i%24), 10_000+i, fmt.Sprint("d", i%70), fmt.Sprint("d", (i+3)%90)))
	}
	histories["long"] = append(long, buy("late", at(400, 1), 9, "late"), buy("first", at(-10, 1), 7), buy("old", at(200, 1), 7))
	return histories
}

// TestGolden compares the bytes of records with the stored ones, which must still load.
func TestGolden(t *testing.T) {
	cal := NewCalendar(zone(t, "America/New_York"))
	for name, events := range goldens() {
		t.Run(name, func(t *testing.T) {
			var rec Record
			for i := range events {
				rec, _ = Apply(rec, &events[i], cal)
			}
			var lines strings.Builder
			for line := range slices.Chunk(rec, 32) {
				fmt.Fprintf(&lines, "%x\n", []byte(line))
			}
			path := filepath.Join("testdata", "v3_"+name+".golden")
			if *update {
				require.NoError(t, os.WriteFile(path, []byte(lines.String()), 0o644))
			}
			text, err := os.ReadFile(path)
			require.NoError(t, err)
			require.Equal(t, string(text), lines.String())
			stored := golden(t, "v3_"+name)
			loaded, err := Load(stored)
			require.NoError(t, err)
			require.Equal(t, rec, loaded)
			for _, layout := range []byte{recordVersion - 1, recordVersion + 1} {
				stored[0] = layout
				_, err = Load(stored)
				require.ErrorContains(t, err, fmt.Sprintf("has layout %d, this program reads only layout 4", layout))
			}
		})
	}
}

// golden returns the bytes of a golden file.
func golden(t *testing.T, name string) []byte {
	text, err := os.ReadFile(filepath.Join("testdata", name+".golden"))
	require.NoError(t, err)
	b, err := hex.DecodeString(strings.ReplaceAll(string(text), "\n", ""))
	require.NoError(t, err)
	return b
}

// FuzzLoad damages records. Load refuses them, or returns records that can be read and changed.
func FuzzLoad(f *testing.F) {
	cal := NewCalendar(zone(f, "America/New_York"))
	for _, events := range goldens() {
		var rec Record
		for i := range events {
			rec, _ = Apply(rec, &events[i], cal)
		}
		for i := 0; i < len(rec); i += 11 {
			damaged := slices.Clone(rec)
			damaged[i] ^= 1 << (i % 8)
			f.Add([]byte(damaged))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		rec, err := Load(slices.Clone(b))
		if err != nil {
			var corrupt *messages.CorruptError
			require.ErrorAs(t, err, &corrupt)
			return
		}
		require.Equal(t, b, []byte(rec))
		if rec.Paged() || rec.IsPage() {
			return
		}
		History{Record: rec}.Past().Advance(maxMillis, cal)
		var features Features
		var sequence [10][5]float64
		for i, kind := range []Kind{Purchase, Refund, Void, PageView, Profile, Purchase, Consent} {
			rec.Features(rec.LastEvent(), cal, &features)
			rec.Sequence(rec.LastEvent(), cal, &sequence)
			rec.Lifetime()
			rec.Attributes()
			rec, _ = Apply(rec, &Event{ID: uint64(i) << 30, Revision: 1, Kind: kind, Voids: Purchase, Time: rec.LastEvent() + int64(i)*20*dayMillis, Spend: 1, Lines: linesOf(1, 2)}, cal)
		}
	})
}
