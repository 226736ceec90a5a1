package telemetry

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
)

// countedResidents are empty slots that count their visits.
type countedResidents struct {
	slots  uint32
	visits int
}

func (r *countedResidents) Slots() uint32          { return r.slots }
func (r *countedResidents) Now() int64             { return 0 }
func (r *countedResidents) Models() []ModelVersion { return nil }

func (r *countedResidents) Visit(uint32, func(uint16, float32)) behavior.Record {
	r.visits++
	return nil
}

// The scan is fast until it has seen all customers, and then costs the same for any number of them.
func TestScanSlowsDown(t *testing.T) {
	var (
		scan      histogramScan
		residents countedResidents
		now       = time.Unix(1e9, 0)
	)
	step := func() {
		now = now.Add(time.Second)
		scan.step(now, &residents)
		scan.step(now.Add(100*time.Millisecond), &residents) // too early
	}
	stepsOfRound := func() (steps int) {
		for previous := scan.latest; scan.latest == previous; steps++ {
			step()
		}
		return steps
	}
	for _, slots := range []int{6400, 64_000} { // a start, and an import
		residents.slots = uint32(slots)
		require.Equal(t, slots/slotsPerFastStep, stepsOfRound())
		residents.visits = 0
		for range 1000 {
			step()
		}
		require.Equal(t, 1000*slotsPerStep, residents.visits)
		stepsOfRound()
	}
}
