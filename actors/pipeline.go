package actors

import (
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"

	"footfall/actors/fold"
	"footfall/actors/residents"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// pipeline computes the derived state of a shard's customers, from their folded state:
//
//	changed customers ─► features ─► model scores
//
// It runs behind the fold and never delays it. A customer that changes while it waits is scored
// once, with its newest state. After the end of a day, or when a model version is replaced, a sweep
// scores all customers.
type pipeline struct {
	shard *shard

	// queue[head:] has the slots to score. Slots without the flag Unscored are skipped.
	queue []uint32
	head  int
	// inFlight counts the requests at the scorer. refused is a request that did not fit into its
	// queue.
	inFlight int
	refused  *scoringJob
	retryAt  time.Time
	sweep    sweep
	// recovered are customers that the checkpoint lists as unscored.
	recovered []string

	models  fold.ModelTable
	serving fold.ServingVersions
	// sweptAt is when a replaced version last started a sweep.
	sweptAt time.Time

	// queued and taken count the customers that have entered and left the queue. traced has the
	// traced records whose customers are still in it.
	queued, taken uint64
	traced        []tracedRecord
	// cancelled has the slots whose customer was removed while it was being scored.
	cancelled map[uint32]bool
	snapshot  behavior.Snapshot // reused for each customer
}

// sweep visits every customer once: first the residents, then the passivated customers.
type sweep struct {
	running bool
	// run numbers the sweeps. A scan for a previous sweep says nothing about customers that were
	// evicted since.
	run     int
	next    uint32 // slot
	after   string // customer ID in the store
	scanned bool   // the store has been read to its end
	// all treats every score as outdated, whatever its time.
	all bool
	// missed is set if an unscored customer was evicted, so that a sweep with all must follow.
	missed bool
}

// scoringJob is a request to the scorer with the customers of its rows.
type scoringJob struct {
	term     *term
	slots    []uint32
	times    []int64
	position messages.Position
	request  messages.ScoreRequest
	spans    []trace.Span
}

const (
	// maxInFlight bounds the requests of a shard at the scorer.
	maxInFlight = 2
	// maxUnscoredIDs bounds the list of unscored customers in a checkpoint; beyond it recovery
	// sweeps all customers.
	maxUnscoredIDs = 4096
	// minSweepInterval is the minimum time between two sweeps for replaced versions. While the
	// devices of a cluster switch one by one, replies alternate between old and new versions.
	minSweepInterval = 10 * time.Second

	featureCount  = len(behavior.FeatureTable)
	sequenceCount = 50
)

func (p *pipeline) reset(s *shard) { *p = pipeline{shard: s} }

func (p *pipeline) enabled() bool { return p.shard != nil && p.shard.host.scorer != nil }

// markChanged queues a customer whose newest state is not scored.
func (p *pipeline) markChanged(slot uint32, c residents.Cell) {
	if !p.enabled() || c.Has(residents.Unscored) {
		return
	}
	c.Set(residents.Unscored)
	p.queue = append(p.queue, slot)
	p.queued++
}

// cancel cancels the queued and running scoring of a customer whose record was removed, so that a
// new customer in the slot does not get its scores.
func (p *pipeline) cancel(slot uint32) {
	c := p.shard.residents.At(slot)
	c.Unset(residents.Unscored)
	if c.Has(residents.Scoring) {
		if p.cancelled == nil {
			p.cancelled = map[uint32]bool{}
		}
		p.cancelled[slot] = true
	}
}

// finishScoring clears a customer's flag Scoring, and reports whether the scoring was cancelled.
func (p *pipeline) finishScoring(slot uint32) (forgotten bool) {
	p.shard.residents.At(slot).Unset(residents.Scoring)
	forgotten = p.cancelled[slot]
	delete(p.cancelled, slot)
	return forgotten
}

// queueLen returns how many customers are queued; the rest of a sweep is not counted.
func (p *pipeline) queueLen() int {
	n := len(p.queue) - p.head
	if p.refused != nil {
		n += len(p.refused.slots)
	}
	return n
}

// idle reports whether the newest state of every customer is scored.
func (p *pipeline) idle() bool {
	return !p.enabled() || p.queueLen() == 0 && p.inFlight == 0 && !p.sweep.running && !p.sweep.missed && len(p.recovered) == 0
}

func (p *pipeline) startSweep() {
	p.sweep = sweep{running: true, run: p.sweep.run + 1, all: p.sweep.all || p.sweep.missed}
}

// sweepCustomer queues a customer if a score is older than the end of the last day or comes from a
// replaced version. It also removes expired guests.
func (p *pipeline) sweepCustomer(slot uint32) {
	cell := p.shard.residents.At(slot)
	id := string(cell.ID())
	if p.shard.fold.Expired(id, cell.Record()) {
		p.shard.Update(id, fold.Clear)
		return
	}
	if !p.enabled() || !fold.IsPerson(id, cell.Record()) {
		return
	}
	scores := cell.Scores()
	fresh := len(scores) > 0 && !p.sweep.all
	for at := 0; at < len(scores); at += fold.ScoreBytes {
		score := fold.ReadScore(scores[at:])
		fresh = fresh && score.Time >= p.shard.fold.DayEnd && !p.serving.Replaced(p.models, score.Model)
	}
	if !fresh {
		p.markChanged(slot, cell)
	}
}

// queueRecovered queues the customers of the checkpoint's list once they are resident.
func (p *pipeline) queueRecovered() {
	r := p.shard.residents
	for _, id := range p.recovered {
		if slot, ok := r.Find(id); ok {
			p.markChanged(slot, r.At(slot))
		}
	}
	p.recovered = nil
}

// needsScan reports whether the sweep waits for passivated customers. They are loaded in small
// chunks, each after the previous one is scored, and may be evicted right away.
func (p *pipeline) needsScan() bool {
	s := p.shard
	return p.sweep.running && !s.residents.Complete && !p.sweep.scanned && p.sweep.next >= s.residents.Slots() &&
		p.queueLen() == 0 && s.residents.Size() <= s.loader.budget()
}

// submit sends requests to the scorer as long as it accepts them.
func (p *pipeline) submit() {
	s := p.shard
	if s.state == messages.ShardRecovering || p.inFlight >= maxInFlight {
		return
	}
	if !p.enabled() {
		p.advanceSweep()
		return
	}
	if !p.retryAt.IsZero() && s.host.cfg.Now().Before(p.retryAt) {
		return
	}
	for p.inFlight < maxInFlight {
		job := p.refused
		if job == nil {
			job = p.nextJob()
		}
		if job == nil {
			return
		}
		p.refused = nil
		if !s.host.scorer.Score(&job.request) {
			p.refused = job
			return
		}
		p.inFlight++
	}
}

// nextJob builds a request with the features of the next queued customers, or returns nil.
func (p *pipeline) nextJob() *scoringJob {
	s := p.shard
	if p.sweep.missed && !p.sweep.running {
		p.startSweep()
	}
	p.advanceSweep()
	slots := p.dequeue()
	n := len(slots)
	if n == 0 {
		return nil
	}
	job := &scoringJob{
		term: s.term, slots: slots, times: make([]int64, n),
		position: messages.Position{Offset: max(s.fold.Next, 1) - 1}, // the whole record before the next one
	}
	job.request = messages.ScoreRequest{
		Rows:      n,
		Features:  make([]float32, n*featureCount),
		Sequences: make([]float32, n*sequenceCount),
		Customers: make([]uint64, n),
		Reply:     func(r messages.ScoreReply) { s.send(scoresComputed{job: job, reply: &r}) },
	}
	if len(p.traced) > 0 {
		p.startSpans(job)
	}
	now := s.host.cfg.Now().UnixMilli()
	defer p.snapshot.Close()
	for i, slot := range slots {
		cell := s.residents.At(slot)
		cell.Set(residents.Scoring)
		job.request.Customers[i] = messages.CustomerHash(cell.ID())
		rec := cell.Record()
		job.times[i] = s.fold.AsOf(rec.LastEvent(), now)
		p.snapshot.Load(rec, job.times[i], s.fold.Calendar)
		p.snapshot.Row(job.request.Features[i*featureCount:], job.request.Sequences[i*sequenceCount:])
	}
	return job
}

// dequeue removes up to ScoreRows customers from the queue. A customer that is being scored moves
// to the end, so that it is in one request at a time.
func (p *pipeline) dequeue() []uint32 {
	r, waiting := p.shard.residents, p.queue[p.head:]
	slots := make([]uint32, 0, min(len(waiting), ScoreRows))
	n := 0
	for ; n < len(waiting) && len(slots) < ScoreRows; n++ {
		slot := waiting[n]
		if !r.InUse(slot) || !r.At(slot).Has(residents.Unscored) {
			continue
		}
		if r.At(slot).Has(residents.Scoring) {
			p.queue = append(p.queue, slot)
			p.queued++
			continue
		}
		r.At(slot).Unset(residents.Unscored)
		slots = append(slots, slot)
	}
	p.head += n
	p.taken += uint64(n)
	// Compact the queue once half of it is consumed.
	if p.head >= len(p.queue)/2 {
		p.queue, p.head = p.queue[:copy(p.queue, p.queue[p.head:])], 0
	}
	return slots
}

// advanceSweep queues customers of the sweep until the queue fills a request.
func (p *pipeline) advanceSweep() {
	if !p.sweep.running {
		return
	}
	r := p.shard.residents
	for len(p.queue)-p.head < ScoreRows && p.sweep.next < r.Slots() {
		if r.InUse(p.sweep.next) {
			p.sweepCustomer(p.sweep.next)
		}
		p.sweep.next++
	}
	if p.sweep.next >= r.Slots() && (r.Complete || p.sweep.scanned) && p.queueLen() == 0 {
		p.sweep.running, p.sweep.all = false, false
	}
}

// onScored stores the scores of a request.
func (p *pipeline) onScored(job *scoringJob, reply *messages.ScoreReply) {
	defer endSpans(job, reply)
	s := p.shard
	if s == nil || job.term != s.term {
		return
	}
	p.inFlight--
	if reply.Err != nil {
		s.logger.Warn("scoring failed; retrying", "rows", job.request.Rows, "error", reply.Err)
		p.retryAt = s.host.cfg.Now().Add(time.Second)
		for _, slot := range job.slots {
			if !p.finishScoring(slot) {
				p.markChanged(slot, s.residents.At(slot))
			}
		}
		return
	}
	p.retryAt = time.Time{}
	if reply.Whole {
		p.setServing(reply.Models)
	}
	var scratch [8 * fold.ScoreBytes]byte
	numbers := make([]uint16, len(reply.Models))
	for j, model := range reply.Models {
		numbers[j] = p.models.Number(model.Model, model.Version)
	}
	for i, slot := range job.slots {
		if p.finishScoring(slot) {
			continue
		}
		if len(reply.Models) == 0 {
			s.decisions.onScored(slot)
			continue
		}
		scores := append(scratch[:0], s.residents.At(slot).Scores()...)
		for j := range reply.Models {
			model := &reply.Models[j]
			value := i
			if model.Rows != nil {
				var chosen bool
				if value, chosen = slices.BinarySearch(model.Rows, uint32(i)); !chosen {
					continue
				}
			}
			scores = p.models.Merge(scores, fold.PackedScore{
				Model: numbers[j], Value: model.Values[value], Epoch: uint32(s.epoch),
				Position: job.position, Time: job.times[i],
			})
		}
		s.residents.SetScores(slot, scores)
		s.checkpoints.add(slot, s.residents.At(slot))
		s.decisions.onScored(slot)
	}
}

// setServing records the serving versions of the given models. If a previous version no longer
// serves, a sweep replaces its scores.
func (p *pipeline) setServing(models []messages.ModelScores) {
	now := fold.ServingOf(models)
	gone := p.serving.AnyReplacedBy(now)
	if gone && p.shard.host.cfg.Now().Before(p.sweptAt.Add(minSweepInterval)) {
		return // the old versions stay, so that the next reply starts the sweep
	}
	p.serving = p.serving.With(now)
	if gone {
		p.sweptAt = p.shard.host.cfg.Now()
		p.startSweep()
	}
}

// save stores the model versions and the unscored customers in a checkpoint. If there are too many,
// or a sweep is running, the next owner sweeps all customers instead.
func (p *pipeline) save(m *footfallv1.CheckpointMeta) {
	m.Models, m.Serving = slices.Clone(p.models.Refs), p.serving.Refs()
	if !p.enabled() {
		return
	}
	n := p.queueLen() + p.inFlight*ScoreRows + len(p.recovered)
	if p.sweep.running || p.sweep.missed || n > maxUnscoredIDs {
		m.Sweeping = true
		return
	}
	if n == 0 {
		return
	}
	m.Unscored = slices.Clone(p.recovered)
	for cell := range p.shard.residents.All {
		if cell.Has(residents.Unscored | residents.Scoring) {
			m.Unscored = append(m.Unscored, string(cell.ID()))
		}
	}
}

// restore continues from a checkpoint.
func (p *pipeline) restore(m *footfallv1.CheckpointMeta) {
	p.models.Refs = m.GetModels()
	p.serving = fold.ServingOfRefs(m.GetServing())
	if !p.enabled() {
		return
	}
	for _, id := range m.GetUnscored() {
		p.shard.loader.want(id, nil)
		p.recovered = append(p.recovered, id)
	}
	if m.GetSweeping() {
		p.sweep.missed = true
		p.startSweep()
	}
}

// SetServing tells the shards which versions serve the given models. The scorer's replies do the
// same, but a shard without changes gets no replies.
func (h *Host) SetServing(models []messages.ModelScores) {
	for _, s := range h.shards {
		s.send(setServing{models: models})
	}
}
