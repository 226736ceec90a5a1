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
// It runs behind the fold and never delays it. A customer that changes while it waits is scored once, with its newest state. After the end
// of a day, or when a model version is replaced, a sweep scores all customers.
type pipeline struct {
	shard *shard

	// queue holds slots from head on. Those without flagUnscored have been handled meanwhile.
	queue []uint32
	head  int
	// inFlight counts requests at the scorer; refused is one for which it had no room.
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

	// queued and taken count the customers that entered and left the queue, traced are traced records whose customers are in it.
	queued, taken uint64
	traced        []tracedRecord
	// forgotten are slots whose customer was removed while it was at the scorer.
	forgotten map[uint32]bool
	snapshot  behavior.Snapshot // its memory is used again
}

// sweep visits every customer once: first the slots, then the customers that only the store has.
type sweep struct {
	running bool
	// run tells a sweep from those before it: a scan for one of them says nothing about customers that were evicted meanwhile.
	run     int
	next    uint32 // slot
	after   string // customer ID in the store
	scanned bool   // the store has been read to its end
	// all: scores count as outdated, whatever their time.
	all bool
	// missed: a customer was evicted unscored, so that another sweep of all must follow.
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
	// maxUnscoredIDs bounds the list of unscored customers in a checkpoint; beyond it recovery sweeps all customers.
	maxUnscoredIDs = 4096
	// sweepEvery is the least time between two sweeps because of replaced versions. While the devices of a cluster switch one after the
	// other, replies name old and new versions in turn.
	sweepEvery = 10 * time.Second

	featureCount  = len(behavior.FeatureTable)
	sequenceCount = 50
)

func (p *pipeline) reset(s *shard) { *p = pipeline{shard: s} }

func (p *pipeline) enabled() bool { return p.shard != nil && p.shard.host.scorer != nil }

// changed queues a customer whose newest state is not scored.
func (p *pipeline) changed(slot uint32, c residents.Cell) {
	if !p.enabled() || c.Has(residents.Unscored) {
		return
	}
	c.Set(residents.Unscored)
	p.queue = append(p.queue, slot)
	p.queued++
}

// forget drops the queued and running scoring of a customer whose record was removed. A later customer in the same slot is scored anew.
func (p *pipeline) forget(slot uint32) {
	c := p.shard.residents.At(slot)
	c.Unset(residents.Unscored)
	if c.Has(residents.Scoring) {
		if p.forgotten == nil {
			p.forgotten = map[uint32]bool{}
		}
		p.forgotten[slot] = true
	}
}

// returned notes that a customer is not at the scorer any more, and reports whether it was forgotten meanwhile.
func (p *pipeline) returned(slot uint32) (forgotten bool) {
	p.shard.residents.At(slot).Unset(residents.Scoring)
	forgotten = p.forgotten[slot]
	delete(p.forgotten, slot)
	return forgotten
}

// waiting returns how many customers are queued; the rest of a sweep is not counted.
func (p *pipeline) waiting() int {
	n := len(p.queue) - p.head
	if p.refused != nil {
		n += len(p.refused.slots)
	}
	return n
}

// idle reports whether the newest state of every customer is scored.
func (p *pipeline) idle() bool {
	return !p.enabled() || p.waiting() == 0 && p.inFlight == 0 && !p.sweep.running && !p.sweep.missed && len(p.recovered) == 0
}

func (p *pipeline) startSweep() {
	p.sweep = sweep{running: true, run: p.sweep.run + 1, all: p.sweep.all || p.sweep.missed}
}

// sweepCustomer queues a customer unless all its scores are from after the end of the last day and of versions that serve. It removes
// guests that are forgotten by now.
func (p *pipeline) sweepCustomer(slot uint32) {
	cell := p.shard.residents.At(slot)
	id := string(cell.ID())
	if p.shard.fold.Expired(id, cell.Record()) {
		p.shard.Update(id, fold.Clear)
		return
	}
	if !p.enabled() || !fold.IsCustomer(id, cell.Record()) {
		return
	}
	scores := cell.Scores()
	fresh := len(scores) > 0 && !p.sweep.all
	for at := 0; at < len(scores); at += fold.ScoreBytes {
		score := fold.ReadScore(scores[at:])
		fresh = fresh && score.Time >= p.shard.fold.DayEnd && !p.serving.Replaced(p.models, score.Model)
	}
	if !fresh {
		p.changed(slot, cell)
	}
}

// queueRecovered queues the customers of the checkpoint's list once they are resident.
func (p *pipeline) queueRecovered() {
	r := p.shard.residents
	for _, id := range p.recovered {
		if slot, ok := r.Find(id); ok {
			p.changed(slot, r.At(slot))
		}
	}
	p.recovered = nil
}

// needsScan reports whether the sweep waits for customers that are not resident. They are loaded in small portions, when the ones before
// are scored, and may be evicted at once.
func (p *pipeline) needsScan() bool {
	s := p.shard
	return p.sweep.running && !s.residents.Complete && !p.sweep.scanned && p.sweep.next >= s.residents.Slots() &&
		p.waiting() == 0 && s.residents.Size() <= s.loader.budget()
}

// score sends customers to the scorer while it takes them.
func (p *pipeline) score() {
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

// nextJob computes the features of the customers that have waited longest, and then of those of the sweep.
func (p *pipeline) nextJob() *scoringJob {
	s := p.shard
	if p.sweep.missed && !p.sweep.running {
		p.startSweep()
	}
	p.advanceSweep()
	slots := p.take()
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

// take removes up to ScoreRows customers from the queue. One that is at the scorer moves to the end: a customer is in one request at a
// time.
func (p *pipeline) take() []uint32 {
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
	// The queue moves to the beginning of its memory once half of that is behind its head.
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
	if p.sweep.next >= r.Slots() && (r.Complete || p.sweep.scanned) && p.waiting() == 0 {
		p.sweep.running, p.sweep.all = false, false
	}
}

// scored stores the scores of a request.
func (p *pipeline) scored(job *scoringJob, reply *messages.ScoreReply) {
	defer endSpans(job, reply)
	s := p.shard
	if s == nil || job.term != s.term {
		return
	}
	p.inFlight--
	if reply.Err != nil {
		s.logger.Warn("scoring failed; trying again", "rows", job.request.Rows, "error", reply.Err)
		p.retryAt = s.host.cfg.Now().Add(time.Second)
		for _, slot := range job.slots {
			if !p.returned(slot) {
				p.changed(slot, s.residents.At(slot))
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
		if p.returned(slot) {
			continue
		}
		if len(reply.Models) == 0 {
			s.decisions.scored(slot)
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
		s.decisions.scored(slot)
	}
}

// setServing records which versions serve the models that are named. If one of the former versions does not serve any more, a sweep
// replaces its scores.
func (p *pipeline) setServing(models []messages.ModelScores) {
	now := fold.ServingOf(models)
	gone := p.serving.AnyReplacedBy(now)
	if gone && p.shard.host.cfg.Now().Before(p.sweptAt.Add(sweepEvery)) {
		return // the old versions stay, so that the next reply starts the sweep
	}
	p.serving = p.serving.With(now)
	if gone {
		p.sweptAt = p.shard.host.cfg.Now()
		p.startSweep()
	}
}

// meta stores the state of the pipeline in a checkpoint: model versions and the customers that wait for scores. If these are too many, or
// a sweep is under way, recovery sweeps all customers.
func (p *pipeline) meta(m *footfallv1.CheckpointMeta) {
	m.Models, m.Serving = slices.Clone(p.models.Refs), p.serving.Refs()
	if !p.enabled() {
		return
	}
	n := p.waiting() + p.inFlight*ScoreRows + len(p.recovered)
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

// Serving reports to the shards which versions serve the models that are named. Replies of the scorer do the same, but a shard whose
// customers do not change gets none.
func (h *Host) Serving(models []messages.ModelScores) {
	for _, s := range h.shards {
		s.send(setServing{models: models})
	}
}
