package limiter

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSchedule(t *testing.T) {
	for _, tc := range []struct {
		name    string
		backlog Backlog
		// The shard has perSecond events for a number of seconds.
		perSecond uint64
		seconds   int
		want      []int // the seconds of the checkpoints
	}{
		{"quiet", Backlog{}, 1, 32, []int{37}},
		{"steady", Backlog{}, 1, 200, []int{181, 205}},
		{"much to replay", Backlog{}, MaxReplay / 16, 40, []int{16, 32, 45}},
		{"at most one per interval", Backlog{}, MaxReplay, 25, []int{10, 20, 30}},
		{"standalone", Backlog{Standalone: true}, MaxStandaloneReplay / 64, 100, []int{64, 105}},
		{"awaited", Backlog{Awaited: true, Importing: true, Standalone: true}, 1, 25, []int{10, 20, 30}},
		{"import", Backlog{Importing: true, Standalone: true}, MaxStandaloneReplay, 100, []int{181}},
		{"overload", Backlog{Overloaded: true, Standalone: true}, MaxStandaloneReplay, 70, []int{31, 62, 93}},
		{"overload in a cluster", Backlog{Overloaded: true}, MaxStandaloneReplay, 25, []int{10, 20, 30}},
		{"import in a cluster", Backlog{Importing: true}, MaxStandaloneReplay, 25, []int{10, 20, 30}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			start, b := time.Unix(1e9, 0), tc.backlog
			s := NewSchedule(start, 10*time.Second, 0, 1, 0)
			var got []int
			for second, changed := 1, false; second < 400; second++ {
				if second <= tc.seconds {
					b.Work, changed = b.Work+tc.perSecond, true
				}
				if now := start.Add(time.Duration(second) * time.Second); changed && s.IsDue(now, b) {
					s.Restart(now, b.Work)
					got, changed = append(got, second), false
				}
			}
			require.Equal(t, tc.want, got)
		})
	}
}
