package rollout

import (
	"math"
	"sync"
)

// ScoreBins is the number of bins in [Figures]: equally wide bins of probabilities, one for each
// segment ID modulo their number, or amounts of which each is about 1.6 times the one before.
const ScoreBins = 20

// Figures compare the scores that challenger and champion gave to the same rows.
type Figures struct {
	// Rows have scores of both. Errors are rows that only the champion scored.
	Rows, Errors uint64
	// Runs counts the challenger's successful runs. Seconds is their total duration,
	// ChampionSeconds the duration of the champion's runs in the same batches, which had at least
	// as many rows.
	Runs                     uint64
	Seconds, ChampionSeconds float64
	// Hangs counts runs of the challenger that exceeded the run timeout.
	Hangs uint64
	// Difference is the sum of challenger minus champion, Absolute the sum of the absolute
	// differences. For segments Absolute counts the rows whose segments differ.
	Difference, Absolute float64
	// Bins and ChampionBins count the scores by value.
	Bins, ChampionBins [ScoreBins]uint64
}

// Shift returns the population stability index of the challenger's scores against the champion's: 0
// means equal distributions, and 0.25 is a large shift. Half a row is added to each bin so that
// empty bins stay finite.
func (f *Figures) Shift() float64 {
	if f.Rows == 0 {
		return 0
	}
	psi, n := 0., float64(f.Rows)+ScoreBins/2
	for i := range f.Bins {
		p, q := (float64(f.Bins[i])+.5)/n, (float64(f.ChampionBins[i])+.5)/n
		psi += (p - q) * math.Log(p/q)
	}
	return psi
}

// ErrorShare returns the share of rows that the challenger failed to score.
func (f *Figures) ErrorShare() float64 {
	if f.Errors == 0 {
		return 0
	}
	return float64(f.Errors) / float64(f.Rows+f.Errors)
}

// MeanSeconds returns the mean duration of a run.
func (f *Figures) MeanSeconds() (challenger, champion float64) {
	if f.Runs == 0 {
		return 0, 0
	}
	return f.Seconds / float64(f.Runs), f.ChampionSeconds / float64(f.Runs)
}

// Comparison collects [Figures] from several devices. It is safe for concurrent use.
type Comparison struct {
	mu sync.Mutex
	f  Figures
}

// Figures returns the figures so far.
func (c *Comparison) Figures() Figures {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.f
}

// Update changes the figures.
func (c *Comparison) Update(change func(*Figures)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.f)
}
