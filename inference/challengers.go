package inference

import (
	"math"
	"slices"
	"time"

	"footfall/inference/rollout"
	"footfall/messages"
)

// challengedRows are the rows of a batch that a challenger scores. The champion scores them like
// all other rows, so every row has a score even if the challenger fails.
//
// A canary runs before the batch is answered, a shadow afterwards.
type challengedRows struct {
	// rows is indexed by request; total is the number of rows.
	rows  [][]uint32
	total int
	// scores and championScores are in the order of rows. ok is set once the challenger has run.
	scores, championScores []float32
	championSeconds        float64
	ok                     bool
}

// chooseRows selects each challenger's rows by customer hash.
func (b *batch) chooseRows() {
	if n := len(b.set.challengers); cap(b.challenged) < n {
		b.challenged = make([]challengedRows, n)
	} else {
		b.challenged = b.challenged[:n]
	}
	for i, c := range b.set.challengers {
		champion := slices.Index(b.set.versions, c.champion)
		chosen := challengedRows{rows: make([][]uint32, len(b.requests)), championSeconds: b.seconds[champion]}
		offset := 0 // in the champion's scores
		for j, r := range b.requests {
			if !b.set.isRequested(r, c.champion) || c.champion.missingInput(r) != nil {
				continue
			}
			if r.AllowsChallenger() && !r.Synthetic && b.failed[champion] == nil && c.missingInput(r) == nil {
				for row, customer := range r.Customers {
					if messages.InShare(customer, c.model, c.share) {
						chosen.rows[j] = append(chosen.rows[j], uint32(row))
						chosen.championScores = append(chosen.championScores, b.scores[champion][offset+row])
					}
				}
				chosen.total += len(chosen.rows[j])
			}
			offset += r.Rows
		}
		b.challenged[i] = chosen
	}
}

// runChallengers runs either the canaries or the shadows, and compares their scores with the
// champion's.
func (b *batch) runChallengers(shadows bool) {
	for i, c := range b.set.challengers {
		chosen := &b.challenged[i]
		if c.shadow != shadows || chosen.total == 0 {
			continue
		}
		chosen.scores = make([]float32, chosen.total)
		var failed error
		b.trial.Store(c.trial)
		began := time.Now()
		b.eachChallengedPart(chosen, c.features, func(in Batch, first int) {
			if failed == nil && (shadows || !b.claimed.Load()) {
				failed = b.timed(func() error { return c.score(in, chosen.scores[first:first+in.Rows]) })
			}
		})
		seconds := time.Since(began).Seconds()
		b.trial.Store(nil)
		c.logRun(failed)
		if failed != nil {
			c.series.errors[reasonRun].Inc()
			c.trial.Update(func(f *rollout.Figures) { f.Errors += uint64(chosen.total) })
			continue
		}
		chosen.ok = true
		c.compare(chosen, seconds)
		c.rows.Add(uint64(chosen.total))
		c.series.rows.Add(float64(chosen.total))
	}
}

// eachChallengedPart calls f with the chosen rows in order, at most MaxRows at a time.
func (b *batch) eachChallengedPart(chosen *challengedRows, features *Picker, f func(in Batch, first int)) {
	p := parts{batch: b, features: features, f: f}
	for i, rows := range chosen.rows {
		for len(rows) > 0 {
			// Consecutive rows are one piece.
			n := 1
			for n < len(rows) && n < p.room() && rows[n] == rows[n-1]+1 {
				n++
			}
			p.add(b.requests[i], int(rows[0]), int(rows[0])+n)
			rows = rows[n:]
		}
	}
	p.flush()
}

// compare adds a run to the figures. Rows without a valid score of the champion do not count.
func (c *challenger) compare(chosen *challengedRows, seconds float64) {
	c.trial.Update(func(f *rollout.Figures) {
		f.Runs++
		f.Seconds += seconds
		f.ChampionSeconds += chosen.championSeconds
		for i, score := range chosen.scores {
			championScore := chosen.championScores[i]
			if !c.champion.valid(championScore) {
				continue
			}
			if !c.valid(score) {
				f.Errors++
				continue
			}
			f.Rows++
			f.Bins[c.scoreBin(score)]++
			f.ChampionBins[c.champion.scoreBin(championScore)]++
			if c.segments != nil {
				if score != championScore {
					f.Absolute++
				}
				continue
			}
			difference := float64(score) - float64(championScore)
			f.Difference += difference
			f.Absolute += math.Abs(difference)
		}
	})
}

// appendCanary appends a canary's scores for request i. They may be empty, but the version must be
// in the reply: shards learn from it which versions customers see.
func (b *batch) appendCanary(models []messages.ModelScores, champion *loadedVersion, i int) []messages.ModelScores {
	for j, c := range b.set.challengers {
		if c.champion != champion || c.shadow {
			continue
		}
		chosen := &b.challenged[j]
		s := messages.ModelScores{Model: c.contract.Name, Version: c.version, Share: c.share, Values: []float32{}, Rows: []uint32{}} // nil Rows would mean all
		n := len(chosen.rows[i])
		if chosen.ok && n > 0 {
			own := chosen.scores[:n:n]
			chosen.scores = chosen.scores[n:]
			if c.firstInvalid(own) < 0 {
				s.Values, s.Rows = own, chosen.rows[i][:n:n]
			} else {
				c.series.errors[reasonValue].Inc()
				for k, score := range own {
					if c.valid(score) {
						s.Values, s.Rows = append(s.Values, score), append(s.Rows, chosen.rows[i][k])
					}
				}
			}
		}
		models = append(models, s)
	}
	return models
}
