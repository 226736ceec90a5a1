package residents

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"footfall/actors/fold"
	"footfall/behavior"
)

// TestResidentsAgainstMap compares residents with a map. A weak hash makes collisions common.
func TestResidentsAgainstMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := New()
		if rapid.Bool().Draw(t, "weak hash") {
			r.hash = func(id string) uint64 { return uint64(id[len(id)-1]) % 3 << 62 }
		}
		type customer struct{ rec, scores, state []byte }
		want := map[string]customer{}
		slots := map[string]uint32{}
		id := rapid.Custom(func(t *rapid.T) string { return fmt.Sprintf("c%d", rapid.IntRange(0, 40).Draw(t, "customer")) })
		bytes := func(name string, unit, maxSegments int) []byte {
			b := make([]byte, unit*rapid.IntRange(0, maxSegments).Draw(t, name))
			for i := range b {
				b[i] = byte(i*7 + len(b))
			}
			return b
		}
		check := func(id string) {
			slot, ok := r.Find(id)
			c, known := want[id]
			require.Equal(t, known, ok)
			if ok {
				require.Equal(t, slots[id], slot, "a slot is stable")
				require.Equal(t, id, string(r.At(slot).ID()))
				require.Equal(t, string(c.rec), string(r.At(slot).Record()))
				require.Equal(t, string(c.scores), string(r.At(slot).Scores()))
				require.Equal(t, string(c.state), string(r.At(slot).Memberships()))
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"put": func(t *rapid.T) {
				id := id.Draw(t, "id")
				rec := bytes("record", 1, 30000)
				slot, ok := r.Find(id)
				c := want[id]
				if ok {
					r.SetRecord(slot, r.At(slot), behavior.Record(rec))
				} else {
					c.scores, c.state = bytes("scores", fold.ScoreBytes, 4), bytes("memberships", 1, 300)
					slots[id] = r.Add(id, fold.Value{Scores: c.scores, Memberships: c.state, Record: rec})
				}
				c.rec = rec
				want[id] = c
				check(id)
			},
			"update in place": func(t *rapid.T) {
				id := id.Draw(t, "id")
				slot, ok := r.Find(id)
				if !ok {
					t.Skip("not resident")
				}
				rec := r.At(slot).Record()
				rec = rec[:rapid.IntRange(0, cap(rec)).Draw(t, "length")]
				for i := range rec {
					rec[i] = byte(i)
				}
				r.SetRecord(slot, r.At(slot), rec)
				c := want[id]
				c.rec = append([]byte(nil), rec...)
				want[id] = c
				check(id)
			},
			"score": func(t *rapid.T) {
				id := id.Draw(t, "id")
				slot, ok := r.Find(id)
				if !ok {
					t.Skip("not resident")
				}
				c := want[id]
				c.scores = bytes("scores", fold.ScoreBytes, 4)
				want[id] = c
				r.SetScores(slot, c.scores)
				check(id)
			},
			"decide": func(t *rapid.T) {
				id := id.Draw(t, "id")
				slot, ok := r.Find(id)
				if !ok {
					t.Skip("not resident")
				}
				c := want[id]
				c.state = bytes("memberships", 1, 300)
				want[id] = c
				r.SetMemberships(slot, c.state)
				check(id)
			},
			"evict": func(t *rapid.T) {
				id := id.Draw(t, "id")
				if slot, ok := r.Find(id); ok {
					r.Evict(slot)
					delete(want, id)
					delete(slots, id)
				}
				check(id)
			},
			"compact idle": func(*rapid.T) { r.compact(wasteIdle, spareIdle, 3) },
			"compact busy": func(*rapid.T) { r.compact(wasteBusy, spareBusy, 3) },
			"": func(t *rapid.T) {
				require.Equal(t, len(want), r.Len())
				for id := range want {
					check(id)
				}
				var used, live int64
				for _, s := range r.segments {
					used += int64(s.used)
					live += int64(s.live)
				}
				var need int64
				for slot := range r.slots {
					if r.InUse(uint32(slot)) {
						need += int64(r.At(uint32(slot)).need())
					}
				}
				require.Equal(t, need, r.live)
				require.Equal(t, used, r.used)
				require.Equal(t, live, r.live)
			},
		})
	})
}

// Customers with one order are smaller than their spare bytes. Compaction must not move them again
// and again.
func TestCompactionEnds(t *testing.T) {
	for name, compact := range map[string]func(*Table){"busy": (*Table).Compact, "idle": (*Table).CompactIdle} {
		r := New()
		for i := range 3000 {
			r.Add(fmt.Sprint(i), fold.Value{Record: make(behavior.Record, 100+i%50)})
		}
		compact(r)
		before := slices.Clone(r.slots)
		compact(r)
		require.True(t, slices.Equal(before, r.slots), "a second %s compaction has moved customers", name)
		require.LessOrEqual(t, r.Allocated(), r.Size()*3/2+3*segmentBytes, name)
	}
}

// Growing customers leave holes, which periodic steps keep small. The steps end.
func TestSteadyCompaction(t *testing.T) {
	const customers = 15_000
	r := New()
	for i := range customers {
		r.Add(fmt.Sprint(i), fold.Value{Record: make(behavior.Record, 1000)})
	}
	for range 10 {
		r.CompactIdle()
	}
	for i := range uint32(customers) {
		slot := i * 7919 % customers
		c := r.Reserve(slot)
		r.SetRecord(slot, c, c.Record()[:c.RecordLen()+100])
		if r.Compact(); i%100 == 0 {
			r.CompactSteady()
		}
	}
	r.CompactSteady()
	require.Less(t, r.Allocated(), r.Size()*9/8)
	before := slices.Clone(r.slots)
	r.CompactSteady()
	require.True(t, slices.Equal(before, r.slots), "a second compaction has moved customers")
}
