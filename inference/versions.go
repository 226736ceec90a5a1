package inference

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"footfall/inference/rollout"
	"footfall/messages"
)

// versionSet holds the versions that a batch runs. It is immutable except for users, the actor's
// count of the batches that use it.
type versionSet struct {
	// champions are in order of name. They answer requests that name no version.
	champions   []*loadedVersion
	challengers []*challenger
	// versions has all of them in order of name, each champion before its challenger.
	versions []*loadedVersion
	inputs   []inputCounter
	users    int
}

// challenger is a version that scores a share of the customers beside its champion.
type challenger struct {
	*loadedVersion
	champion *loadedVersion
	shadow   bool
	share    float64
	model    uint64 // messages.ModelHash of the model
	trial    *trial
}

func newVersionSet(champions []*loadedVersion, challengers []*challenger, m *Metrics) *versionSet {
	set := &versionSet{champions: champions, challengers: challengers, inputs: newInputCounters(champions, m)}
	for _, v := range champions {
		set.versions = append(set.versions, v)
		for _, c := range challengers {
			if c.champion == v {
				set.versions = append(set.versions, c.loadedVersion)
			}
		}
	}
	return set
}

func (s *versionSet) has(v *loadedVersion) bool { return slices.Contains(s.versions, v) }

func (s *versionSet) isChallenger(v *loadedVersion) bool {
	return slices.ContainsFunc(s.challengers, func(c *challenger) bool { return c.loadedVersion == v })
}

// champion returns the champion of a model; nil if none serves. The set may be nil.
func (s *versionSet) champion(model string) *loadedVersion {
	if s == nil {
		return nil
	}
	for _, v := range s.champions {
		if v.contract.Name == model {
			return v
		}
	}
	return nil
}

// isRequested reports whether a request asks for a version. A request that names no version asks
// for the champion only: the challenger gets its rows by their customers.
func (s *versionSet) isRequested(r *messages.ScoreRequest, v *loadedVersion) bool {
	if r.Version == "" && s.isChallenger(v) {
		return false
	}
	if r.Model == "" {
		return v.scoresCustomers()
	}
	return r.Model == v.contract.Name && (r.Version == "" || r.Version == v.version)
}

// compare orders sets by number of models, then by the version of the first model that differs,
// then by number of challengers.
func (s *versionSet) compare(t *versionSet) int {
	if c := cmp.Compare(len(s.champions), len(t.champions)); c != 0 {
		return c
	}
	c := slices.CompareFunc(s.champions, t.champions, func(a, b *loadedVersion) int {
		return cmp.Or(cmp.Compare(b.contract.Name, a.contract.Name), cmp.Compare(a.contract.Version, b.contract.Version))
	})
	return cmp.Or(c, cmp.Compare(len(s.challengers), len(t.challengers)))
}

// loadedVersion is a model version with its session on a device.
type loadedVersion struct {
	contract *Contract
	version  string
	session  Session
	// features picks the features that the model reads; nil if it reads none.
	features *Picker
	// setServing tells the runner whether the version serves: see [BackgroundLoader].
	setServing func(bool)
	device     *Device
	series     modelSeries
	rows       *atomic.Uint64
	// failing is set from a failed run to the next successful one, so that the log has each of
	// these changes once.
	failing atomic.Bool
	// unusable is set by the first unusable score.
	unusable atomic.Bool
	// segments are the valid scores; nil for other outputs.
	segments map[float32]bool
	// sets is the actor's count of the live sets that contain this version.
	sets int
}

func newLoadedVersion(c *Contract, session Session, d *Device) *loadedVersion {
	v := &loadedVersion{contract: c, version: c.VersionString(), session: session, device: d, rows: d.stats.rows(c)}
	for _, in := range c.Inputs {
		if in.Name == Features {
			v.features, _ = NewPicker(in.Features, c.Expressions) // Check has found all of them
		}
	}
	if c.Outputs[0].Kind == SegmentID {
		v.segments = make(map[float32]bool, len(c.Segments))
		for _, segment := range c.Segments {
			v.segments[float32(segment.ID)] = true
		}
	}
	return v
}

// scoresCustomers reports whether the version gives every customer a score.
func (v *loadedVersion) scoresCustomers() bool { return v.contract.Name != messages.Ranker }

// score runs the model once.
func (v *loadedVersion) score(in Batch, scores []float32) error {
	start := time.Now()
	if err := v.session.Run(in, scores); err != nil {
		return err
	}
	v.series.seconds.Observe(time.Since(start).Seconds())
	v.series.batchRows.Observe(float64(in.Rows))
	return nil
}

// warmUp runs the model over rows of zeros. The library optimizes a model in its first run.
func (v *loadedVersion) warmUp(rows int) error { return v.runTestRows(v.emptyBatch(rows)) }

func (v *loadedVersion) emptyBatch(rows int) Batch {
	b := Batch{Rows: rows}
	for _, in := range v.contract.Inputs {
		b.SetInput(in.Name, make([]float32, rows*in.Width()))
	}
	return b
}

// probeRows is the number of rows of a probe.
const probeRows = 64

// probe runs the model over rows that visit the bins of the training data, feature by feature: a
// model that scores zeros correctly may still fail on real customers.
func (v *loadedVersion) probe() error {
	b := v.emptyBatch(min(probeRows, v.device.MaxRows))
	for _, in := range v.contract.Inputs {
		values, columns := b.Input(in.Name)[0], len(in.Features)
		for i := range values {
			row, column := i/in.Width(), i%columns
			j := slices.IndexFunc(v.contract.Bins, func(bins Bins) bool { return bins.Feature == in.Features[column] })
			if j < 0 || len(v.contract.Bins[j].Edges) == 0 {
				continue
			}
			edges := v.contract.Bins[j].Edges
			// Each column has its own stride, so that rows mix low and high values.
			values[i] = edges[(row*(2*column+1)+column)%len(edges)]
		}
	}
	return v.runTestRows(b)
}

// runTestRows runs the model on synthetic rows and validates the scores.
func (v *loadedVersion) runTestRows(b Batch) error {
	scores := make([]float32, b.Rows)
	if err := v.session.Run(b, scores); err != nil {
		return err
	}
	if row := v.firstInvalid(scores); row >= 0 {
		return v.scoreError(row, scores[row])
	}
	return nil
}

// firstInvalid returns the first row with an invalid score, -1 if there is none.
func (v *loadedVersion) firstInvalid(scores []float32) int {
	return slices.IndexFunc(scores, func(score float32) bool { return !v.valid(score) })
}

// valid reports whether a score is of the contract's kind.
func (v *loadedVersion) valid(score float32) bool {
	switch v.contract.Outputs[0].Kind {
	case SegmentID:
		return v.segments[score]
	case Amount:
		return score >= 0 && score <= math.MaxFloat32
	default:
		return score >= 0 && score <= 1
	}
}

func (v *loadedVersion) scoreError(row int, score float32) error {
	reason := "is not a probability"
	switch {
	case math.IsNaN(float64(score)) || math.IsInf(float64(score), 0):
		reason = "is not finite"
	case !v.scoresCustomers():
		reason = "is not from 0 to 1"
	case v.segments != nil:
		reason = "is not the id of a segment"
	case v.contract.Outputs[0].Kind == Amount:
		reason = "is negative, which an amount can't be"
	}
	return &ScoreError{
		Model: v.contract.Name, Version: v.version, Device: v.device.Device, Row: row, Reason: reasonValue,
		Err: fmt.Errorf("output %s: %v %s", v.contract.Outputs[0].Name, score, reason),
	}
}

// check returns why a request's scores can't be used, and counts it.
func (v *loadedVersion) check(scores []float32, runErr error) error {
	if runErr != nil {
		v.series.errors[reasonRun].Inc()
		return &ScoreError{Model: v.contract.Name, Version: v.version, Device: v.device.Device, Row: -1, Reason: reasonRun, Err: runErr}
	}
	if row := v.firstInvalid(scores); row >= 0 {
		v.series.errors[reasonValue].Inc()
		return v.scoreError(row, scores[row])
	}
	return nil
}

// checkComparable returns an error if the scores of two versions cannot be compared.
func (v *loadedVersion) checkComparable(other *loadedVersion) error {
	own, others := v.contract.Outputs[0], other.contract.Outputs[0]
	if own.Kind != others.Kind {
		return fmt.Errorf("its output is a %s, but the output of version %s is a %s", own.Kind, other.version, others.Kind)
	}
	return nil
}

// missingInput reports a matrix or a feature that the version reads and the request does not have.
func (v *loadedVersion) missingInput(r *messages.ScoreRequest) error {
	for _, in := range v.contract.Inputs {
		if field, have := MatrixOf(r, in.Name); len(have) == 0 {
			return &RequestError{Field: field, Reason: fmt.Sprintf("is empty, but %s %s reads it", v.contract.Name, v.version)}
		}
	}
	if v.features != nil {
		return v.features.Check(r)
	}
	return nil
}

// logRun logs when a model begins to fail, and when it recovers.
func (v *loadedVersion) logRun(err error) {
	switch {
	case err != nil && !v.failing.Swap(true):
		v.log().Error("model fails", "error", err)
	case err == nil && v.failing.Load() && v.failing.Swap(false):
		v.log().Info("model has recovered")
	}
}

func (v *loadedVersion) log() *slog.Logger {
	return v.device.Log.With("model", v.contract.Name, "version", v.version, "device", v.device.Device)
}

// scoreBin returns the bin of a score in [rollout.Figures].
func (v *loadedVersion) scoreBin(score float32) int {
	if v.segments != nil {
		return int(uint32(int32(score)) % rollout.ScoreBins)
	}
	if v.contract.Outputs[0].Kind == Amount {
		return min(int(2*math.Log1p(float64(score))), rollout.ScoreBins-1)
	}
	return min(int(score*rollout.ScoreBins), rollout.ScoreBins-1)
}
