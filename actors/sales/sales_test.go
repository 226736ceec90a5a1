package sales

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// An import changes past days, which only a scan of all customers finds.
func TestScansFollowTheirCost(t *testing.T) {
	for _, tt := range []struct {
		scanTime, wait time.Duration
		scans          int
	}{
		{0, 2 * time.Second, 1},
		{0, 6 * time.Second, 2},
		{time.Second, time.Minute, 1},
		{10 * time.Second, 5 * time.Minute, 2},
		{time.Minute, 10 * time.Minute, 1},
	} {
		cache, now, scans := NewCache(), time.Unix(1e9, 0), 0
		shard := Shard{Term: 1, Now: func() time.Time { return now }, Walk: func(residentsOnly bool, _ Visit) error {
			if !residentsOnly {
				scans++
				now = now.Add(tt.scanTime)
			}
			return nil
		}}
		for range 2 {
			_, _, err := cache.Get(t.Context(), func() (Shard, error) { return shard, nil })
			require.NoError(t, err)
			now = now.Add(tt.wait)
		}
		require.Equal(t, tt.scans, scans, "%+v", tt)
	}
}
