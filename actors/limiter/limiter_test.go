package limiter

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// simpleQueue is a simple implementation of permitQueue to compare with.
type simpleQueue struct {
	granted        int
	requested, due []int
}

func (m *simpleQueue) grant() (granted []int) {
	for {
		switch {
		case len(m.requested) > 0 && m.granted < MaxWrites:
			granted, m.requested = append(granted, m.requested[0]), m.requested[1:]
		case len(m.due) > 0 && m.granted < MaxDue:
			granted, m.due = append(granted, m.due[0]), m.due[1:]
		default:
			return granted
		}
		m.granted++
	}
}

// TestLimiterAgainstModel compares the permits that a Limiter grants with the permits of
// simpleQueue.
func TestLimiterAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		databases := rapid.IntRange(1, 2).Draw(t, "databases")
		limiter, models := New(databases), make([]simpleQueue, databases)
		var (
			all     []*Permit
			queued  = map[int]bool{}
			granted []int // in the current step
		)
		for range rapid.IntRange(1, 120).Draw(t, "steps") {
			granted = nil
			var (
				d    int
				want []int
			)
			pick := func(of func(i int) bool) (i int, ok bool) {
				var can []int
				for i := range all {
					if of(i) {
						can = append(can, i)
					}
				}
				if len(can) == 0 {
					return 0, false
				}
				return rapid.SampledFrom(can).Draw(t, "permit"), true
			}
			atOnce := func(i int, ok bool) {
				if ok {
					granted = append(granted, i)
				}
			}
			switch rapid.SampledFrom([]string{"acquire", "acquire", "release", "expedite", "withdraw"}).Draw(t, "step") {
			case "acquire":
				i := len(all)
				d = rapid.IntRange(0, databases-1).Draw(t, "database")
				p := &Permit{Shard: d, Requested: rapid.Bool().Draw(t, "requested"), Notify: func() { granted = append(granted, i) }}
				all = append(all, p)
				queued[i] = true
				m := &models[d]
				if p.Requested {
					m.requested = append(m.requested, i)
				} else {
					m.due = append(m.due, i)
				}
				want = m.grant()
				atOnce(i, limiter.Acquire(p))
			case "release":
				i, ok := pick(func(i int) bool { return all[i] != nil && !queued[i] })
				if !ok {
					continue
				}
				d = all[i].Shard
				models[d].granted--
				want = models[d].grant()
				limiter.Release(all[i])
				all[i] = nil
			case "expedite":
				i, ok := pick(func(i int) bool { return queued[i] })
				if !ok {
					continue
				}
				d = all[i].Shard
				m := &models[d]
				if at := slices.Index(m.due, i); at >= 0 {
					m.due = slices.Delete(m.due, at, at+1)
					m.requested = append(m.requested, i)
				}
				want = m.grant()
				atOnce(i, limiter.Expedite(all[i]))
			case "withdraw":
				i, ok := pick(func(i int) bool { return queued[i] })
				if !ok {
					continue
				}
				d = all[i].Shard
				m := &models[d]
				of := func(j int) bool { return j == i }
				m.requested, m.due = slices.DeleteFunc(m.requested, of), slices.DeleteFunc(m.due, of)
				limiter.Release(all[i])
				all[i] = nil
				delete(queued, i)
			}
			slices.Sort(want)
			slices.Sort(granted)
			require.Equal(t, want, granted)
			for _, i := range granted {
				delete(queued, i)
			}
			require.LessOrEqual(t, limiter.queues[d].granted, MaxWrites)
			require.Equal(t, models[d].granted, limiter.queues[d].granted)
		}
	})
}

func TestLargeCheckpointsWaitForMemory(t *testing.T) {
	limiter, notified := New(1), 0
	permit := func(bytes int64) *Permit {
		return &Permit{Requested: true, Bytes: bytes, Notify: func() { notified++ }}
	}
	first, second := permit(MaxBytes/2), permit(2*MaxBytes)
	require.True(t, limiter.Acquire(first))
	require.True(t, limiter.Acquire(second), "no checkpoint is too large")
	require.False(t, limiter.Acquire(permit(1)))
	limiter.Release(first)
	require.Zero(t, notified)
	limiter.Release(second)
	require.Equal(t, 1, notified)
}
