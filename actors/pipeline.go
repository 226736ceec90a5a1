package actors

import (
	"math"
	"runtime"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"footfall/actors/audiences/expression"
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
// once, with its newest state. After the end of a day, or when the serving versions change, a sweep
// scores all customers.
//
// All shards of a node submit their customers in the same rounds, so that the models run on large
// batches. Imports and sweeps are bulk work: the node bounds its rows at the scorer, so that live
// changes never wait behind many of them. An overloaded node makes its rounds small.
type pipeline struct {
	shard *shard

	// live and bulk have the customers with the flag Unscored, except those that are being scored.
	live, bulk scoringQueue
	// joined is set while the shard waits for a round, permitting while it waits for bulk rows.
	joined, permitting bool
	// jobs are the requests without a reply. The last unsent of them did not fit into the scorer's
	// queue.
	jobs    []*scoringJob
	unsent  int
	retryAt time.Time
	sweep   sweep
	// recovered are customers that the checkpoint lists as unscored.
	recovered []string

	models  fold.ModelTable
	serving fold.ServingVersions
	// changedAt is when serving last changed. sweepDue is set until the sweep for that has started,
	// which modelSweeps may delay.
	changedAt   time.Time
	sweepDue    bool
	modelSweeps *rate.Limiter

	// traced has the traced records whose customers are still queued.
	traced []tracedRecord
	// cancelled has the slots whose customer was removed while it was being scored.
	cancelled map[uint32]bool
	snapshot  behavior.Snapshot // reused for each customer
	facts     expression.Facts  // likewise
}

// scoringQueue has customers to score. Entries whose flags do not match the queue are skipped.
type scoringQueue struct {
	residents.Queue
	// until is the value of Pushed at the last round. Later entries wait for the next one.
	until uint64
	// swept is the value of Pushed when the sweep last found a customer to score.
	swept uint64
	// jobs counts the queue's requests without a reply.
	jobs int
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
	// missed is set if an unscored customer was evicted, so that another sweep must find it.
	// searching is set for that sweep.
	missed, searching bool
}

// scoringJob is a request to the scorer with the customers of its rows.
type scoringJob struct {
	term      *term
	queue     *scoringQueue
	first     uint64 // queue.Popped before the job
	customers []residents.Queued
	times     []int64
	sweep     int    // sweep.run when the job was built
	began     uint32 // as shard.termMillis
	permitted int64  // the rows that the job holds of Host.bulkRows
	position  messages.Position
	request   messages.ScoreRequest
	spans     []trace.Span
}

const (
	// scoringPeriod is the time between two rounds of a busy node.
	scoringPeriod = 500 * time.Millisecond
	// overloadRows bounds a round of an overloaded node, per core: about a tenth of its CPU.
	overloadRows = 2048
	// maxInFlight bounds the requests of each queue of a shard at the scorer.
	maxInFlight = 2
	// maxUnscoredIDs bounds the list of unscored customers in a checkpoint; beyond it recovery
	// sweeps all customers.
	maxUnscoredIDs = 4096
	// The devices of a cluster switch versions one by one, within switchTimeout, and meanwhile replies
	// alternate. So after sweepBurst sweeps for changed versions, one starts per minSweepInterval.
	switchTimeout    = time.Minute
	minSweepInterval = 10 * time.Second
	sweepBurst       = 10

	featureCount  = len(behavior.FeatureTable)
	sequenceCount = 50
)

func (p *pipeline) reset(s *shard) {
	for _, job := range p.jobs[len(p.jobs)-p.unsent:] {
		s.host.bulkRows.Release(job.permitted)
	}
	*p = pipeline{shard: s, modelSweeps: rate.NewLimiter(rate.Every(minSweepInterval), sweepBurst)}
}

func (p *pipeline) enabled() bool { return p.shard != nil && p.shard.host.scorer != nil }

// markChanged queues a customer whose state has changed.
func (p *pipeline) markChanged(slot uint32, c residents.Cell, live bool) {
	fold.SetOutdated(c.Scores(), true)
	if p.enabled() {
		p.enqueue(slot, c, live)
	}
}

// enqueue queues a customer, or moves it from the bulk queue to the live one.
func (p *pipeline) enqueue(slot uint32, c residents.Cell, live bool) {
	if c.Has(residents.Unscored) && (!live || c.LiveChange()) {
		return
	}
	c.Set(residents.Unscored)
	c.SetLiveChange(live)
	switch {
	case c.Has(residents.Scoring): // a customer is in one request at a time: see finishScoring
	case live:
		p.live.Push(slot, p.shard.termMillis(p.shard.host.cfg.Now()))
	default:
		p.bulk.Push(slot, 0)
	}
}

// cancel cancels the queued and running scoring of a customer whose record was removed, so that a
// new customer in the slot does not get its scores.
func (p *pipeline) cancel(slot uint32) {
	c := p.shard.residents.At(slot)
	c.Unset(residents.Unscored)
	c.SetLiveChange(false)
	if c.Has(residents.Scoring) {
		if p.cancelled == nil {
			p.cancelled = map[uint32]bool{}
		}
		p.cancelled[slot] = true
	}
}

// finishScoring clears a customer's flag Scoring, and queues it if it has changed meanwhile. It
// reports whether the scoring was cancelled.
func (p *pipeline) finishScoring(slot uint32, job *scoringJob) (cancelled bool) {
	c := p.shard.residents.At(slot)
	c.Unset(residents.Scoring)
	if c.LiveChange() {
		p.live.Push(slot, job.began)
	} else if c.Has(residents.Unscored) {
		p.bulk.Push(slot, 0)
	}
	cancelled = p.cancelled[slot]
	delete(p.cancelled, slot)
	return cancelled
}

// queueLen returns how many customers are queued; the rest of a sweep is not counted.
func (p *pipeline) queueLen() int {
	n := p.live.Len() + p.bulk.Len()
	for _, job := range p.jobs[len(p.jobs)-p.unsent:] {
		n += len(job.customers)
	}
	return n
}

// idle reports whether the newest state of every customer is scored.
func (p *pipeline) idle() bool {
	return !p.enabled() || p.live.Len()+p.live.jobs == 0 && p.bulkIdle()
}

// bulkIdle reports whether imports and sweeps have left no customer to score.
func (p *pipeline) bulkIdle() bool {
	return p.bulk.Len()+p.bulk.jobs+len(p.recovered) == 0 && !p.sweep.running && !p.sweep.missed && !p.sweepDue
}

func (p *pipeline) startSweep() {
	p.sweep = sweep{running: true, run: p.sweep.run + 1, searching: p.sweep.searching || p.sweep.missed}
}

// sweepCustomer queues a customer if a score is missing, outdated, older than the end of the last day
// or from a version that does not serve the customer. It also removes expired guests.
func (p *pipeline) sweepCustomer(slot uint32) {
	cell := p.shard.residents.At(slot)
	id := bytesString(cell.ID())
	if p.shard.fold.Expired(id, cell.Record()) {
		p.shard.Update(strings.Clone(id), fold.Clear)
		return
	}
	if !p.enabled() || !fold.IsPerson(id, cell.Record()) {
		return
	}
	fresh := !fold.Outdated(cell.Scores()) && p.serving.Scored(p.models, cell.ID(), cell.Scores())
	for score := range fold.EachScore(cell.Scores()) {
		fresh = fresh && score.Time >= p.shard.fold.DayEnd
	}
	if !fresh {
		if !cell.Has(residents.Scoring) { // else onScored sees to it
			p.enqueue(slot, cell, false)
		}
		p.live.swept, p.bulk.swept = p.live.Pushed(), p.bulk.Pushed()
	}
}

// sweptAreScored reports whether the customers that the sweep has found so far are scored.
func (p *pipeline) sweptAreScored() bool {
	return p.live.Popped() >= p.live.swept && p.bulk.Popped() >= p.bulk.swept &&
		!slices.ContainsFunc(p.jobs, func(job *scoringJob) bool { return job.first < job.queue.swept })
}

// queueRecovered queues the customers of the checkpoint's list once they are resident.
func (p *pipeline) queueRecovered() {
	r := p.shard.residents
	for _, id := range p.recovered {
		if slot, ok := r.Find(id); ok {
			p.enqueue(slot, r.At(slot), false)
		}
	}
	p.recovered = nil
}

// needsScan reports whether the sweep waits for passivated customers. They are loaded in small
// chunks, each after the previous one is scored, and may be evicted right away.
func (p *pipeline) needsScan() bool {
	s := p.shard
	return p.sweep.running && !s.residents.Complete && !p.sweep.scanned && p.sweep.next >= s.residents.Slots() &&
		p.bulk.Len() == 0 && !s.loader.overBudget()
}

// submit sends the customers whose round has come to the scorer, as long as it accepts them.
func (p *pipeline) submit() {
	s, t := p.shard, p.shard.term
	if s.state != messages.ShardActive {
		return
	}
	p.advanceSweep()
	if !p.enabled() || !p.retryAt.IsZero() && s.host.cfg.Now().Before(p.retryAt) {
		return
	}
	if s.isAwaited() {
		p.startRound()
	}
	for p.sendJobs() && p.live.jobs < maxInFlight && p.live.Popped() < p.live.until {
		p.addJob(&p.live, int(min(ScoreRows, p.live.until-p.live.Popped())))
	}
	// A full request and a sweep gain nothing by waiting for a round.
	due := p.bulk.Len() >= ScoreRows || p.sweep.running || p.bulk.Popped() < p.bulk.until
	if rows := min(p.bulk.Len(), ScoreRows); due && rows > 0 && !p.permitting && p.unsent == 0 && p.bulk.jobs < maxInFlight {
		p.permitting = true
		s.background.Go(func() {
			if s.host.bulkRows.Acquire(t.owned, int64(rows)) == nil {
				s.send(bulkPermitted{term: t, rows: rows})
			}
		})
	}
	if !p.joined && (p.live.Pushed() > p.live.until || !due && p.bulk.Len() > 0) {
		p.joined = true
		s.host.rounds.Join(func() { s.send(roundStarted{inTerm{t}}) })
	}
}

// startRound lets the queued customers be scored.
func (p *pipeline) startRound() {
	p.live.until, p.bulk.until = p.live.Popped()+uint64(min(p.live.Len(), p.roundRows())), p.bulk.Pushed()
}

// roundRows bounds the live changes of a round. A customer who waits longer is scored once for more
// events. A shard that is short of memory does not wait, because it evicts only scored customers.
func (p *pipeline) roundRows() int {
	if s := p.shard; s.host.overload.Active() && !s.loader.evicted {
		return 1 + overloadRows*runtime.GOMAXPROCS(0)/int(max(1, s.host.owned.Load()))
	}
	return math.MaxInt
}

// onPermitted builds a request of the bulk queue.
func (p *pipeline) onPermitted(s *shard, t *term, rows int) {
	if t == s.term {
		p.permitting = false
	}
	if t != s.term || s.state != messages.ShardActive {
		s.host.bulkRows.Release(int64(rows))
		return
	}
	p.addJob(&p.bulk, rows)
}

// sendJobs offers the unsent requests to the scorer, and reports whether it has accepted all.
func (p *pipeline) sendJobs() bool {
	for p.unsent > 0 && p.shard.host.scorer.Score(&p.jobs[len(p.jobs)-p.unsent].request) {
		p.unsent--
	}
	return p.unsent == 0
}

// addJob builds a request with the features of the next customers of a queue, if there are any.
func (p *pipeline) addJob(q *scoringQueue, maxRows int) {
	s, now := p.shard, p.shard.host.cfg.Now()
	job := &scoringJob{
		term: s.term, queue: q, first: q.Popped(), sweep: p.sweep.run, customers: s.residents.TakeUnscored(&q.Queue, maxRows, q == &p.live), began: s.termMillis(now),
		position: messages.Position{Offset: max(s.fold.Next, 1) - 1}, // the whole record before the next one
	}
	if q == &p.bulk {
		job.permitted = int64(maxRows)
	}
	n := len(job.customers)
	if n == 0 {
		s.host.bulkRows.Release(job.permitted)
		return
	}
	p.jobs = append(p.jobs, job)
	p.unsent++
	q.jobs++
	job.times = make([]int64, n)
	features := s.host.cfg.Features()
	width := featureCount + len(features.List())
	job.request = messages.ScoreRequest{
		Rows:        n,
		Features:    make([]float32, n*width),
		Expressions: features.List(),
		Sequences:   make([]float32, n*sequenceCount),
		Customers:   make([]uint64, n),
		Reply: func(r messages.ScoreReply) {
			s.host.bulkRows.Release(job.permitted)
			s.send(scoresComputed{job: job, reply: &r})
		},
	}
	if len(p.traced) > 0 {
		p.startSpans(job)
	}
	defer p.snapshot.Close()
	for i, next := range job.customers {
		cell := s.residents.At(next.Slot)
		job.request.Customers[i] = messages.CustomerHash(cell.ID())
		rec := cell.Record()
		job.times[i] = s.fold.AsOf(rec.LastEvent(), now.UnixMilli())
		p.snapshot.Load(rec, job.times[i], s.fold.Calendar)
		p.snapshot.Row(job.request.Features[i*width:], job.request.Sequences[i*sequenceCount:])
	}
	if features != nil {
		p.evaluateFeatures(job, features)
	}
}

// evaluateFeatures fills in the expression features of a request.
func (p *pipeline) evaluateFeatures(job *scoringJob, features *expression.Features) {
	s, width := p.shard, featureCount+len(features.List())
	defer func() { s.readPages.Scanned = nil }()
	for i, fetched := 0, 0; i < len(job.customers); i++ {
		if i == fetched && features.ReadsOrders() {
			fetched += s.fetchPages(job.customers[i:])
		}
		cell := s.residents.At(job.customers[i].Slot)
		source := expression.Source{History: s.history(bytesString(cell.ID()), cell.Record()), Calendar: s.fold.Calendar, At: job.times[i], Catalogue: s.host.Catalogue()}
		features.Evaluate(job.request.Features[i*width+featureCount:], &p.facts, &source)
	}
}

// lacksFeatures reports whether a model has begun to read an expression feature since a request was
// built, and so may not have scored it.
func (p *pipeline) lacksFeatures(job *scoringJob) bool {
	return slices.ContainsFunc(p.shard.host.cfg.Features().List(), func(e messages.FeatureExpression) bool {
		return !slices.Contains(job.request.Expressions, e)
	})
}

// requeue queues the customers of a request again.
func (p *pipeline) requeue(job *scoringJob) {
	for _, one := range job.customers {
		if !p.finishScoring(one.Slot, job) {
			p.enqueue(one.Slot, p.shard.residents.At(one.Slot), job.queue == &p.live)
		}
	}
	job.queue.swept = job.queue.Pushed()
}

// advanceSweep queues customers of the sweep until the bulk queue fills a request.
func (p *pipeline) advanceSweep() {
	if p.sweepDue && p.modelSweeps.AllowN(p.shard.host.cfg.Now(), 1) || p.sweep.missed && !p.sweep.running {
		p.sweepDue = false
		p.startSweep()
	}
	if !p.sweep.running {
		return
	}
	r := p.shard.residents
	for ; p.bulk.Len() < ScoreRows && p.sweep.next < r.Slots(); p.sweep.next++ {
		if r.PrefetchAfter(p.sweep.next); r.InUse(p.sweep.next) {
			p.sweepCustomer(p.sweep.next)
		}
	}
	if p.sweep.next >= r.Slots() && (r.Complete || p.sweep.scanned) && p.sweptAreScored() {
		p.sweep.running, p.sweep.searching = false, false
	}
}

// onScored stores the scores of a request.
func (p *pipeline) onScored(job *scoringJob, reply *messages.ScoreReply) {
	defer endSpans(job, reply)
	s := p.shard
	if s == nil || job.term != s.term {
		return
	}
	p.jobs = slices.DeleteFunc(p.jobs, func(other *scoringJob) bool { return other == job })
	job.queue.jobs--
	if p.lacksFeatures(job) {
		p.requeue(job)
		return
	}
	now, live := s.host.cfg.Now(), job.queue == &p.live
	s.report("customers cannot be scored", reply.Err)
	if reply.Err != nil {
		s.logger.Warn("scoring failed; retrying", "rows", job.request.Rows, "error", reply.Err)
		p.retryAt = now.Add(time.Second)
		p.requeue(job)
		return
	}
	p.retryAt = time.Time{}
	s.host.scoredAt.Store(s.host.cfg.Now().UnixMilli())
	if live {
		s.host.overload.NoteScoreDelay(time.Duration(s.termMillis(now)-job.customers[0].Since) * time.Millisecond)
	}
	if reply.Whole {
		p.setServing(p.serving.With(fold.ServingOf(reply.Models)))
	}
	if now.Sub(p.changedAt) < switchTimeout && !p.serving.AllIn(reply.Models) {
		p.sweepDue = true // the device has not loaded a new model yet
	}
	var scores []byte
	numbers := make([]uint16, len(reply.Models))
	for j, model := range reply.Models {
		numbers[j] = p.models.Number(model.Model, model.Version)
	}
	for i, one := range job.customers {
		slot := one.Slot
		if p.finishScoring(slot, job) {
			continue
		}
		if len(reply.Models) == 0 {
			s.decisions.onScored(slot)
			continue
		}
		scores = p.models.MergeRow(scores[:0], s.residents.At(slot).Scores(), reply.Models, numbers, i, fold.PackedScore{Epoch: uint32(s.epoch), Position: job.position, Time: job.times[i]})
		fold.SetOutdated(scores, s.residents.At(slot).Has(residents.Unscored))
		s.residents.SetScores(slot, scores)
		if live {
			s.host.cfg.Metrics.observeScoreDelay(s.termMillis(now) - one.Since)
		}
		s.checkpoints.add(slot, s.residents.At(slot))
		if job.sweep != p.sweep.run { // the scores may be older than the reason for the sweep
			p.sweepCustomer(slot)
		}
		s.decisions.onScored(slot)
	}
}

// setServing records the serving versions. If customers need other scores now, a sweep is due.
func (p *pipeline) setServing(serving fold.ServingVersions) {
	if p.serving.ChangedBy(serving) {
		p.changedAt, p.sweepDue = p.shard.host.cfg.Now(), true
	}
	p.serving = serving
}

// followHost adopts the versions of the last [Host.SetServing].
func (p *pipeline) followHost() {
	if p.enabled() && p.shard.state == messages.ShardActive && p.shard.host.serving.Load() != nil {
		p.setServing(*p.shard.host.serving.Load())
	}
}

// save stores the model versions and the unscored customers in a checkpoint. If there are too many,
// or a sweep is running, the next owner sweeps instead, and scores the outdated ones.
func (p *pipeline) save(m *footfallv1.CheckpointMeta) {
	m.Models, m.Serving = slices.Clone(p.models.Refs), p.serving.Refs()
	if !p.enabled() {
		return
	}
	lists := [][]residents.Queued{p.live.Entries(), p.bulk.Entries()}
	n := p.live.Len() + p.bulk.Len() + len(p.recovered)
	for _, job := range p.jobs {
		lists, n = append(lists, job.customers), n+len(job.customers)
	}
	if m.Sweeping = p.sweep.running || p.sweep.missed || p.sweepDue || n > maxUnscoredIDs; m.Sweeping {
		return
	}
	m.Unscored = slices.Clone(p.recovered)
	for _, one := range slices.Concat(lists...) {
		if r := p.shard.residents; r.InUse(one.Slot) && r.At(one.Slot).Has(residents.Unscored|residents.Scoring) {
			m.Unscored = append(m.Unscored, string(r.At(one.Slot).ID()))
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
	p.shard.loader.afterRead = append(p.shard.loader.afterRead, p.queueRecovered)
	if m.GetSweeping() {
		p.sweep.missed = true
		p.startSweep()
	}
}

// SetServing tells the shards which models and versions serve. The scorer's replies do the same, but
// a shard without changes gets no replies.
func (h *Host) SetServing(models []messages.ModelScores) {
	if len(models) == 0 { // as while a device restarts
		return
	}
	h.serving.Store(new(fold.ServingOf(models)))
	for _, s := range h.shards {
		s.send(servingReported{})
	}
}
