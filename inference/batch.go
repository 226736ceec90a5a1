package inference

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"footfall/messages"
)

// batch holds requests that run together. The actor owns it except while a worker runs it; during
// the run they share only the atomic fields.
type batch struct {
	device   *Device
	set      *versionSet
	requests []*messages.ScoreRequest
	rows     int
	// input is the current part, and picked holds its features in the model's order. scores,
	// failed, broken and seconds are indexed by version. All buffers are reused except the scores,
	// which the replies retain.
	input  Batch
	picked []float32
	scores [][]float32
	failed []error
	// broken marks the versions that fail on any rows.
	broken  []bool
	seconds []float64
	// challenged is indexed by challenger.
	challenged []challengedRows

	// weight is the sampling weight of the rows in the input metrics, or 0 if the batch is not
	// sampled.
	weight int

	// since is the start of the current run in Unix nanoseconds, 0 between runs. trial is set while
	// a challenger runs.
	since atomic.Int64
	trial atomic.Pointer[trial]
	// claimed is set by whichever of worker and actor answers the requests.
	claimed atomic.Bool
}

func (b *batch) add(r *messages.ScoreRequest) {
	b.requests = append(b.requests, r)
	b.rows += r.Rows
}

func (b *batch) reset() {
	clear(b.requests)
	clear(b.scores)
	clear(b.failed)
	clear(b.broken)
	clear(b.challenged)
	b.requests, b.rows, b.set = b.requests[:0], 0, nil
	b.claimed.Store(false)
}

// claim reports whether the caller must answer the requests.
func (b *batch) claim() bool { return b.claimed.CompareAndSwap(false, true) }

func (b *batch) replyAll(reply messages.ScoreReply) {
	for _, r := range b.requests {
		r.Reply(reply)
	}
}

// run scores the batch with every version and answers its requests. The number of allocations
// depends on versions and requests, not on rows.
func (b *batch) run() {
	b.scores, b.failed, b.broken, b.seconds = b.scores[:0], b.failed[:0], b.broken[:0], b.seconds[:0]
	for i, v := range b.set.versions {
		scored := func(r *messages.ScoreRequest) bool { return b.set.isRequested(r, v) && v.missingInput(r) == nil }
		rows := 0
		for _, r := range b.requests {
			if scored(r) {
				rows += r.Rows
			}
		}
		b.scores, b.failed, b.broken = append(b.scores, make([]float32, rows)), append(b.failed, nil), append(b.broken, false)
		began := time.Now()
		b.eachPart(scored, v.features, func(in Batch, first int) {
			if b.failed[i] == nil && !b.claimed.Load() {
				b.failed[i] = b.timed(func() error { return v.score(in, b.scores[i][first:first+in.Rows]) })
			}
		})
		b.seconds = append(b.seconds, time.Since(began).Seconds())
	}
	b.chooseRows()
	b.runChallengers(false)
	deviceErr := b.diagnoseFailure()
	if !b.claim() {
		return // it took too long: the actor has answered
	}
	b.countInputs()
	b.answer(deviceErr)
	b.runChallengers(true)
	for i, v := range b.set.versions {
		v.logRun(b.failed[i])
	}
}

// timed runs a model and lets the actor see how long it takes.
func (b *batch) timed(run func() error) error {
	b.since.Store(time.Now().UnixNano())
	defer b.since.Store(0)
	return run()
}

// diagnoseFailure distinguishes a device failure from invalid rows: a session that can still run
// the warm-up rows is healthy. If a session cannot, the versions without rows in this batch are
// tested too, to distinguish a broken model from a broken device.
func (b *batch) diagnoseFailure() *messages.DeviceError {
	var errs []error
	works := func(v *loadedVersion) bool {
		return b.timed(func() error { return v.warmUp(1) }) == nil
	}
	whole := true
	for i, v := range b.set.versions {
		switch {
		case b.failed[i] == nil:
			whole = whole && len(b.scores[i]) == 0
		case b.claimed.Load():
		case works(v):
			whole = false
		default:
			b.broken[i] = true
			errs = append(errs, fmt.Errorf("%s %s: %w", v.contract.Name, v.version, b.failed[i]))
		}
	}
	if len(errs) == 0 {
		return nil
	}
	for i, v := range b.set.versions {
		if whole && b.failed[i] == nil && !b.claimed.Load() {
			whole = !works(v)
		}
	}
	return &messages.DeviceError{Device: b.device.Device, Reason: messages.DeviceRunFailed, Whole: whole, Err: errors.Join(errs...)}
}

// countInputs adds the rows to the metrics of model inputs. Rows for all models are read once.
func (b *batch) countInputs() {
	if b.weight == 0 {
		return
	}
	for _, r := range b.requests {
		isScored := func(v *loadedVersion) bool { return b.set.isRequested(r, v) && v.missingInput(r) == nil }
		if r.Synthetic || r.Model != "" && !slices.ContainsFunc(b.set.versions, isScored) {
			continue
		}
		for i := range b.set.inputs {
			b.set.inputs[i].count(r, b.weight)
		}
	}
}

// answer replies to each request with its scores, or the reason why there are none.
func (b *batch) answer(deviceErr *messages.DeviceError) {
	versions := b.set.versions
	// The lists of all replies share one allocation.
	models := make([]messages.ModelScores, 0, len(b.requests)*len(versions))
	for i, r := range b.requests {
		reply := messages.ScoreReply{Models: models[len(models) : len(models) : len(models)+len(versions)], Whole: r.Model == ""}
		models = models[:len(models)+len(versions)]
		for j, v := range versions {
			if !b.set.isRequested(r, v) {
				continue
			}
			if err := v.missingInput(r); err != nil {
				reply.Err = errors.Join(reply.Err, err)
				continue
			}
			own := b.scores[j][:r.Rows:r.Rows]
			b.scores[j] = b.scores[j][r.Rows:]
			if b.broken[j] {
				reply.DeviceErr = deviceErr
			}
			if err := v.check(own, b.failed[j]); err != nil {
				reply.Err = errors.Join(reply.Err, err)
				if b.failed[j] == nil && !v.unusable.Swap(true) {
					v.log().Error("model gave an unusable score: further ones are only counted", "error", err)
				}
				continue
			}
			v.rows.Add(uint64(r.Rows))
			v.series.rows.Add(float64(r.Rows))
			reply.Models = append(reply.Models, messages.ModelScores{Model: v.contract.Name, Version: v.version, Values: own})
			if r.AllowsChallenger() {
				reply.Models = b.appendCanary(reply.Models, v, i)
			}
		}
		switch {
		case r.Model == "" && !slices.ContainsFunc(versions, (*loadedVersion).scoresCustomers):
			reply.Models = nil
		case len(reply.Models) > 0:
			reply.Err = nil
		case reply.Err == nil:
			reply = messages.ScoreReply{Err: &NotServingError{r.Model, r.Version}}
		default:
			reply.Models = nil
		}
		r.Reply(reply)
	}
}

// eachPart calls f with the rows of the selected requests in order, at most MaxRows at a time: one
// part, unless a single request is larger. first is the number of rows in earlier parts. The rows
// have the features that a model reads; without a picker they have none.
func (b *batch) eachPart(selected func(*messages.ScoreRequest) bool, features *Picker, f func(in Batch, first int)) {
	p := parts{batch: b, features: features, f: f}
	for _, r := range b.requests {
		if !selected(r) {
			continue
		}
		for from := 0; from < r.Rows; {
			to := min(r.Rows, from+p.room())
			p.add(r, from, to)
			from = to
		}
	}
	p.flush()
}

// parts collects rows of requests in the input of a batch, and calls f at every MaxRows rows and at
// the end.
type parts struct {
	batch    *batch
	features *Picker
	f        func(in Batch, first int)
	first    int
}

// room returns how many rows fit into the current part: at least one.
func (p *parts) room() int { return p.batch.device.MaxRows - p.batch.input.Rows }

// add adds rows that fit.
func (p *parts) add(r *messages.ScoreRequest, from, to int) {
	in := &p.batch.input
	if len(r.Features) > 0 && p.features != nil {
		picked := p.features.Pick(p.batch.picked, r, from, to)
		in.Features, p.batch.picked = append(in.Features, picked[len(p.batch.picked):]), picked
	}
	if len(r.Sequences) > 0 {
		n := Width(Sequence)
		in.Sequences = append(in.Sequences, r.Sequences[from*n:to*n])
	}
	if len(r.Candidates) > 0 {
		n := Width(Candidates)
		in.Candidates = append(in.Candidates, r.Candidates[from*n:to*n])
	}
	if in.Rows += to - from; p.room() == 0 {
		p.flush()
	}
}

func (p *parts) flush() {
	in := &p.batch.input
	if in.Rows == 0 {
		return
	}
	p.f(*in, p.first)
	p.first += in.Rows
	clear(in.Features)
	clear(in.Sequences)
	clear(in.Candidates)
	p.batch.picked = p.batch.picked[:0]
	*in = Batch{Features: in.Features[:0], Sequences: in.Sequences[:0], Candidates: in.Candidates[:0]}
}
