package actors

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/actors/pages"
	"footfall/actors/residents"
	"footfall/actors/resync"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// decisions decides which customers of a shard enter and leave audiences, and keeps their
// memberships:
//
//	changed customers ──────► queue ─┐
//	due customers (due.go) ──────────┼─► rules ─► transitions ─► committer ─► store
//	all, after a changed rule        │                                          │
//	or a day (comparison.go) ────────┘                memberships ◄─────────────┘
//
// Rules that read scores are decided for a changed customer when its new scores arrive, all others
// at once.
//
// A membership is a decision: the owner makes it once and stores it as a transition, and nobody
// recomputes it. The current memberships are therefore the last checkpoint plus the later
// transitions in the store.
//
// Invariants:
//  1. The memberships reflect exactly the transitions up to lastApplied.
//  2. At most one commit of the shard is in flight. A retry writes the same rows with the same IDs.
//  3. Only an active shard decides, so no decision is based on less of the log than an earlier one.
//  4. A customer whose transitions are being committed is neither decided nor evicted.
type decisions struct {
	shard *shard
	// set has the current rules. While it is nil, nobody is decided. given is the host's set from
	// which it was made, without removed audiences.
	set, given *audiences.Set
	// scored has the rules of set that read scores, unscored the others. Both are nil if none does.
	scored, unscored *audiences.Set
	// purposes are the purposes whose consents the memberships track, once no comparison is
	// pending.
	purposes []string
	// audiences has the audiences of set, and removed ones that still have members.
	audiences map[uint32]*audienceMembers

	// queue has the customers to decide. late has the customers that await scores; entries without
	// a cause are skipped. now is the time of the last step or fold, as shard.termMillis.
	queue, late residents.Queue
	now         uint32
	// missed is the weakest cause among the changed customers that were not queued. If it is set,
	// all customers have to be compared.
	missed audiences.Cause
	// rulesOnly is set if changed rules are the only reason for that comparison.
	rulesOnly bool
	// rewriteDue makes that comparison also write the due times of all customers, because the store
	// may lack the ones of missed customers.
	rewriteDue bool
	// recovered are undecided customers of a checkpoint or an import, until they are resident.
	recovered map[string]audiences.Cause
	// stored has the transitions that are newer than the checkpoint. See applyStored.
	stored storedTransitions

	// decided has the transitions for the next commit, committing the ones of the commit in flight.
	decided, committing []decidedTransition
	commitInFlight      bool
	retryAt             time.Time
	// lastDecided and lastApplied are the sequences of the last decided and the last committed
	// transition.
	lastDecided, lastApplied uint64
	// resuming is set while a resumeDeciding message is in the mailbox.
	resuming bool

	comparison comparison
	imports    audiences.Imports
	due        dueTimes
	settling   settling
	resync     resync.State
	// scoringSince is when the resynchronisation began to wait for scores, in Unix milliseconds.
	scoringSince int64

	// evaluations counts the customers whose rules were evaluated, also for queries.
	evaluations uint64

	// Buffers for the customer that is being decided.
	facts   expression.Facts
	source  expression.Source
	changes []audiences.Change
	// meanings caches the meanings of scores by model number, as of meaningsAt. churnServes is set if
	// one of these models gives return_probability.
	meanings    []expression.Meaning
	meaningsAt  uint32
	churnServes bool
}

type decidedTransition struct {
	slot       uint32
	transition *footfallv1.Transition
}

// noSlot is the slot of a transition without a customer.
const noSlot = math.MaxUint32

const (
	// maxDecisionDelay is how long a changed customer may wait for a decision under load. The delay
	// combines many events of a customer into one decision.
	maxDecisionDelay = 700 * time.Millisecond
	// maxScoreWait is how long rules wait for new scores before they use the previous ones, and
	// maxBacklogWait how long while the scorer works through a backlog, as after a crash.
	maxScoreWait   = 2 * time.Second
	maxBacklogWait = 30 * time.Second
	// maxPromptDecisions is how many customers the process decides without delay per
	// [maintainInterval]. Further ones wait for maxDecisionDelay.
	maxPromptDecisions = 2000
	// decideSlice is how long a shard decides before it handles other messages.
	decideSlice = 500 * time.Microsecond
	// maxDecided bounds the transitions that wait for a commit.
	maxDecided = 8192
	// maxUndecidedIDs bounds the list of undecided customers in a checkpoint; beyond it all
	// customers are compared after a restart.
	maxUndecidedIDs = 4096
)

func (d *decisions) reset(s *shard) {
	*d = decisions{shard: s, audiences: map[uint32]*audienceMembers{}, recovered: map[string]audiences.Cause{}}
}

// disabled reports whether there are no audiences. Changes need not be tracked then, because the
// first audience starts a comparison of all customers.
func (d *decisions) disabled() bool { return d.set == nil || len(d.audiences) == 0 }

// full reports whether decisions have to wait for commits.
func (d *decisions) full() bool { return len(d.decided)+len(d.committing) >= maxDecided }

// markChanged queues a customer for audience evaluation, or has it wait for the end of an import.
func (d *decisions) markChanged(slot uint32, c residents.Cell, t audiences.Trigger) {
	if d.set != nil && d.disabled() {
		return
	}
	if t&audiences.Imported != 0 {
		if d.imports.Add(bytesString(c.ID()), t, d.now, d.comparison.lastCustomers); c.Record().Exists() {
			return
		}
	}
	if d.set == nil {
		d.markMissed(t.Cause())
	} else {
		d.enqueue(slot, c, t.Cause())
	}
}

// enqueue queues a customer, unless it is already queued. The strongest cause wins.
func (d *decisions) enqueue(slot uint32, c residents.Cell, cause audiences.Cause) {
	if d.coveredByResync(cause) {
		return
	}
	had := c.Cause()
	c.SetCause(max(cause, had))
	if cause != audiences.NoCause && (had == audiences.NoCause || c.AwaitsScores()) {
		c.SetAwaitsScores(false)
		d.queue.Push(slot, d.now)
	}
}

// markMissed records that a changed customer was not queued. A comparison of all customers has to
// find it again and restore its due time.
func (d *decisions) markMissed(cause audiences.Cause) {
	d.rewriteDue = true
	d.requestComparison(cause)
}

// requestComparison requests a comparison of all customers. The weakest cause wins, because a
// transition that sends no message is better than a message to everybody whose history was
// imported.
func (d *decisions) requestComparison(cause audiences.Cause) {
	d.rulesOnly = false
	if d.missed == audiences.NoCause || cause < d.missed {
		d.missed = cause
	}
}

// onScored decides the rules that read scores for a customer whose scores have arrived.
func (d *decisions) onScored(slot uint32) {
	c := d.shard.residents.At(slot)
	if d.disabled() || c.Has(residents.Unscored) || !fold.IsPerson(bytesString(c.ID()), c.Record()) {
		return
	}
	d.refreshMeanings()
	cause := c.Cause()
	if !d.imports.Large { // else all are decided after the import
		cause = max(cause, c.PreviousCause(), d.imports.ScoreCause())
	}
	if !c.Has(residents.Deciding) {
		c.SetPreviousCause(audiences.NoCause)
	}
	switch queued := c.Cause() != audiences.NoCause && !c.AwaitsScores(); {
	case d.scored == nil || cause == audiences.NoCause:
	case queued || !d.canDecide() || !c.Has(residents.Compared):
		d.enqueue(slot, c, cause)
	default:
		d.decideRules(d.scored, slot, cause)
	}
}

// canDecide reports whether customers can be decided now.
func (d *decisions) canDecide() bool {
	return d.shard.state == messages.ShardActive && !d.disabled() && !d.full() && !d.held()
}

// step decides customers for one time slice, reads due customers and commits transitions.
func (d *decisions) step() {
	s := d.shard
	began := s.host.cfg.Now()
	d.now = s.termMillis(began)
	d.refreshMeanings()
	d.imports.NoteScoring(s.pipeline.sweep.missed || s.pipeline.sweep.searching, d.scored == nil || s.pipeline.bulkIdle())
	d.noteDecided(began)
	d.advanceResync(began)
	if !d.resuming && d.canDecide() {
		d.startComparisonIfNeeded()                                          // first, so that a changed rule is named as the cause
		if !d.comparison.running || d.comparison.cause != audiences.Import { // it decides them anyway
			for _, id := range d.imports.Release() {
				d.recoverCustomer(id, audiences.Time)
			}
		}
		scoreWait := maxScoreWait
		if began.Sub(time.UnixMilli(s.host.scoredAt.Load())) < maxScoreWait {
			scoreWait = maxBacklogWait
		}
		finished := d.decideQueue(&d.queue, maxDecisionDelay, began) && d.decideQueue(&d.late, scoreWait, began) && d.continueComparison(began)
		if !finished {
			d.resuming = true
			s.send(resumeDeciding{inTerm{s.term}})
		}
	}
	if s.state == messages.ShardActive && !d.disabled() && !d.held() {
		d.readDue(began)
	}
	d.saveSettled(began)
	d.commit(began)
}

// sliceEnded reports whether the time slice that started at began is over. It checks the clock only
// for every 16th customer n.
func (d *decisions) sliceEnded(began time.Time, n int) bool {
	return n%16 == 15 && d.shard.host.cfg.Now().Sub(began) > decideSlice
}

// decideQueue decides the customers of a queue that need not wait longer. It reports false if the
// time slice ended first.
func (d *decisions) decideQueue(q *residents.Queue, maxWait time.Duration, began time.Time) (finished bool) {
	r, late := d.shard.residents, q == &d.late
	for n := 0; q.Len() > 0 && !d.full() && !d.held(); n++ {
		slot := q.Entries()[0].Slot
		if !r.InUse(slot) || r.At(slot).Cause() == audiences.NoCause || r.At(slot).Has(residents.Deciding) || r.At(slot).AwaitsScores() != late {
			q.Pop()
			continue
		}
		if young := q.Age(d.now) < uint32(maxWait.Milliseconds()); young && (late || !d.shard.host.allowPromptDecision()) {
			break
		}
		if d.sliceEnded(began, n) {
			return false
		}
		q.Pop()
		if c := r.At(slot); late || d.scored == nil || !c.Has(residents.Unscored|residents.Scoring) || c.Cause() == audiences.Erase || !c.Record().Exists() {
			d.decide(slot, audiences.NoCause)
			continue
		}
		d.decideRules(d.unscored, slot, audiences.NoCause)
		c := r.At(slot)
		c.SetCause(max(c.PreviousCause(), audiences.Time))
		c.SetAwaitsScores(true)
		d.late.Push(slot, d.now)
	}
	return true
}

// decide evaluates the audiences for a resident customer. The stronger of cause and the customer's
// pending cause applies.
func (d *decisions) decide(slot uint32, cause audiences.Cause) { d.decideRules(d.set, slot, cause) }

// decideRules is decide for some of the rules. In the end, all must decide a changed customer.
func (d *decisions) decideRules(set *audiences.Set, slot uint32, cause audiences.Cause) {
	s := d.shard
	c := s.residents.At(slot)
	if cause = max(cause, c.Cause()); c.Has(residents.Deciding) { // it is decided after the commit
		d.enqueue(slot, c, cause)
		return
	}
	renewed := !c.Has(residents.Compared)
	compared := renewed && set != d.unscored // else the other rules have yet to see the customer
	if compared {
		if c.Set(residents.Compared); d.comparison.counting {
			d.eachMember(c.Memberships(), func(a *audienceMembers) { a.count(true) })
		}
	}
	c.SetCause(audiences.NoCause)
	c.SetAwaitsScores(false)
	// The scores of an import stay its effect, even if a new fit has the customer compared first.
	kept := audiences.NoCause
	if c.PreviousCause() == audiences.Import && c.Has(residents.Unscored|residents.Scoring) {
		kept = audiences.Import
	}
	c.SetPreviousCause(kept)
	id := bytesString(c.ID())
	trigger, wait := d.imports.Take(id, cause)
	if cause == audiences.Erase || !c.Record().Exists() {
		trigger = audiences.Trigger(cause)
		d.imports.Forget(id)
	} else if wait && (!compared || !d.comparison.repeats) {
		return
	}
	if cause = trigger.Cause(); trigger&audiences.Imported != 0 {
		set = d.set
	}
	if trigger&audiences.History != 0 {
		cause = audiences.Import // evaluate finds the changes with another cause
	}
	if c.Has(residents.Unscored|residents.Scoring) && cause > audiences.Time {
		c.SetPreviousCause(cause) // the new scores are an effect of the same change
	}
	changes, due := d.evaluate(set, id, c.Value(), trigger)
	if len(changes) == 0 && (cause == audiences.Erase || !c.Record().Exists()) {
		if c.MembershipsLen() > 0 {
			c = d.clearMemberships(slot)
		}
		cause = audiences.Event // the ID may have been used again
		changes, due = d.evaluate(set, bytesString(c.ID()), c.Value(), audiences.Trigger(cause))
	}
	d.scheduleDue(c, due)
	if compared && cause != audiences.Erase {
		changes = d.repeat(bytesString(c.ID()), c.Value(), changes)
	}
	if len(changes) == 0 {
		d.imports.Done(bytesString(c.ID()))
		return
	}
	switch rec := c.Record(); {
	case cause == audiences.Erase || len(rec) == 0 && s.fold.ErasureMark(bytesString(c.ID())) != 0:
		cause, renewed = audiences.Erase, false
	case len(rec) == 0: // a retract has left nothing
		cause, renewed = audiences.Import, false
	case !rec.Exists():
		cause, renewed = audiences.Merge, false
	}
	c.Set(residents.Deciding)
	c.SetPreviousCause(max(cause, kept))
	d.addTransitions(slot, string(c.ID()), changes, max(cause, audiences.Time), renewed)
}

// clearMemberships removes the remaining membership entries of an erased or merged customer.
func (d *decisions) clearMemberships(slot uint32) residents.Cell {
	s := d.shard
	s.residents.SetMemberships(slot, nil)
	c := s.residents.At(slot)
	s.checkpoints.add(slot, c)
	return c
}

// evaluate returns which audiences a customer enters and leaves, and when time alone may change
// that. The changes are valid until the next call.
func (d *decisions) evaluate(set *audiences.Set, id string, v fold.Value, t audiences.Trigger) (changes []audiences.Change, due int64) {
	s := d.shard
	d.facts.At = s.fold.AsOf(v.Record.LastEvent(), s.host.cfg.Now().UnixMilli())
	if !fold.IsPerson(id, v.Record) || t.Cause() == audiences.Erase {
		d.changes = d.set.Leave(v.Memberships, d.changes[:0])
		return d.changes, 0
	}
	defer func() { // a rule must not take the shard down with it
		p := recover()
		if _, ok := p.(pages.Error); ok {
			panic(p)
		}
		if p != nil {
			s.logger.Error("the audiences of a customer could not be decided", "customer", id, "panic", p)
			changes, due = nil, 0
		}
	}()
	d.evaluations++
	d.facts.Load(set.Needs(), d.sourceOf(id, v, d.facts.At))
	d.changes, due = set.Decide(v.Memberships, &d.facts, s.fold.Calendar, d.changes[:0])
	if t&audiences.History != 0 && t.Cause() > audiences.Import && len(d.changes) > 0 {
		set.MarkRecent(d.changes, t.Cause(), v.Memberships, &d.facts, d.source)
	}
	return d.changes, due
}

// sourceOf returns the input for a customer's facts at a time. It is valid until the next call.
func (d *decisions) sourceOf(id string, v fold.Value, at int64) *expression.Source {
	s := d.shard
	d.refreshMeanings()
	d.source = expression.Source{ID: id, History: s.history(id, v.Record), Calendar: s.fold.Calendar, At: at, Shop: d.set.Shop(), Catalogue: d.set.Catalogue(), Scores: d.source.Scores[:0]}
	for score := range fold.EachScore(v.Scores) {
		if d.scored != nil && int(score.Model) < len(d.meanings) {
			d.source.AddScore(s.pipeline.models.Refs[score.Model].GetModel(), score.Value, score.Time, d.meanings[score.Model])
		}
	}
	return &d.source
}

// refreshMeanings updates the meanings of scores after a new model version, and once a second.
func (d *decisions) refreshMeanings() {
	refs := d.shard.pipeline.models.Refs
	if len(d.meanings) == len(refs) && d.now-d.meaningsAt <= 1000 {
		return
	}
	d.meanings, d.meaningsAt = d.shard.host.meanings(refs), d.now
	shop := d.currentSet().Shop()
	serves := slices.ContainsFunc(d.meanings, func(m expression.Meaning) bool { return m.Replaces(shop) })
	if serves != d.churnServes {
		d.churnServes = serves
		d.scored, d.unscored = d.currentSet().SplitByScores(serves)
	}
}

// addTransitions creates the transitions for the changes of a customer. renewed means that the
// customer had not been compared with the current rules, so a changed rule may be the cause.
func (d *decisions) addTransitions(slot uint32, id string, changes []audiences.Change, cause audiences.Cause, renewed bool) {
	s := d.shard
	now, asOf := timestamppb.New(s.host.cfg.Now()), timestamppb.New(time.UnixMilli(d.facts.At))
	c := s.residents.At(slot)
	visible := cmp.Or(c.Record().KnownAs(), id)
	erasure, resynced := s.fold.ErasureMark(id), d.resync.Covers(cause, c.Record().LastEvent(), now.AsTime())
	for _, change := range changes {
		d.lastDecided++
		a, cause := change.Audience, max(cause, change.Cause)
		t := &footfallv1.Transition{
			Id: audiences.NewTransitionID(), Audience: a.Name, RecordId: id, Change: audiences.Left, Cause: cause.String(),
			Time: now, AsOf: asOf, Shard: uint32(s.id), Offset: int64(s.fold.Next) - 1, Sequence: d.lastDecided, Routing: change.Routing,
		}
		if change.Entered {
			t.Change = audiences.Entered
		}
		if change.Since != 0 {
			t.AsOf = timestamppb.New(time.UnixMilli(change.Since))
		}
		c.Memberships().SetCustomerID(t, visible)
		switch {
		case resynced:
			t.Cause = audiences.Resync.String()
		case t.GetRouting().GetPurpose() != "":
			if cause != audiences.Import || !change.Entered { // imported consents must not mail everybody
				t.Cause = audiences.ConsentCause
			}
		case a.Removed || renewed && d.membersOf(a.Key, a.Name).settled != a.Digest:
			t.Cause = audiences.Rule.String()
		}
		if erasure != 0 {
			t.Routing = cmp.Or(t.Routing, &footfallv1.TransitionRouting{})
			t.Routing.Erasure = erasure
		}
		change.SetValues(t)
		d.decided = append(d.decided, decidedTransition{slot, t})
	}
}

// commit passes the decided transitions to the committer, unless a commit is in flight.
func (d *decisions) commit(now time.Time) {
	s := d.shard
	if d.commitInFlight || s.state == messages.ShardDraining || now.Before(d.retryAt) {
		return
	}
	if len(d.committing) == 0 {
		d.committing, d.decided = d.decided, d.committing
	}
	if len(d.committing) == 0 {
		return
	}
	rows := make([]messages.TransitionRow, len(d.committing))
	for i, one := range d.committing {
		body, err := one.transition.MarshalVT()
		if err != nil {
			s.fail(err)
			return
		}
		rows[i] = messages.TransitionRow{Seq: one.transition.GetSequence(), Body: body}
	}
	d.commitInFlight = true
	t := s.term
	batch := messages.ShardTransitions{Shard: s.id, Epoch: s.epoch, Rows: rows}
	s.host.committers[s.id%len(s.host.committers)].Add(s.host.ctx, batch, func(err error) { s.send(transitionsCommitted{inTerm{t}, err}) })
}

// onCommitted applies committed transitions to the memberships, or schedules a retry.
func (d *decisions) onCommitted(err error) {
	s := d.shard
	d.commitInFlight = false
	s.report("transitions cannot be written", err)
	switch {
	case messages.IsFenced(err):
		s.fail(err)
		return
	case err != nil && s.state == messages.ShardDraining:
		return // the checkpoint lists the customers as undecided; the next owner finds the rows if they were written after all
	case err != nil:
		s.logger.Warn("transitions could not be written; retrying", "transitions", len(d.committing), "error", err)
		d.retryAt = s.host.cfg.Now().Add(retryBackoff)
		return
	}
	for _, one := range d.committing {
		d.apply(one.slot, one.transition)
		if one.transition.GetRouting().GetPurpose() == "" && !audiences.OnlyInforms(one.transition) {
			s.host.cfg.Metrics.countTransition(one.transition)
		}
	}
	s.witness.Committed = d.lastApplied
	for _, one := range d.committing {
		if one.slot != noSlot {
			d.release(one.slot)
		}
	}
	clear(d.committing)
	d.committing = d.committing[:0]
	select {
	case s.committed <- struct{}{}:
	default: // the last value has not been received yet
	}
}

// release lets a customer be decided again after its transitions were committed.
func (d *decisions) release(slot uint32) {
	s := d.shard
	c := s.residents.At(slot)
	if !c.Has(residents.Deciding) { // already released for another of its transitions
		return
	}
	c.Unset(residents.Deciding)
	d.imports.Done(bytesString(c.ID()))
	erased := c.PreviousCause() == audiences.Erase
	if !c.Has(residents.Unscored | residents.Scoring) {
		c.SetPreviousCause(audiences.NoCause)
	}
	// An erased or merged customer may have entered an audience with this commit. Decide it again,
	// so that no membership remains.
	if erased {
		c.SetCause(audiences.Erase)
	} else if !c.Record().Exists() {
		c.SetCause(max(c.Cause(), audiences.Merge))
	}
	if c.AwaitsScores() {
		d.late.Push(slot, d.now)
	} else if c.Cause() != audiences.NoCause {
		d.queue.Push(slot, d.now)
	}
}

// apply changes the memberships of a resident customer by a committed transition. With noSlot it
// only records the sequence.
func (d *decisions) apply(slot uint32, t *footfallv1.Transition) {
	s := d.shard
	d.lastApplied = t.GetSequence()
	d.lastDecided = max(d.lastDecided, d.lastApplied)
	if d.resync.Applied(d.lastApplied, t.GetChange() == audiences.Resynced); t.GetChange() == audiences.Resynced {
		d.publishSizes()
	}
	if slot == noSlot || audiences.OnlyInforms(t) {
		return
	}
	c := s.residents.At(slot)
	a := d.membersOf(audiences.KeyOf(t.GetAudience()), t.GetAudience())
	before := c.Memberships().In(a.key)
	s.residents.SetMemberships(slot, d.currentSet().Apply(c.Memberships(), t, s.fold.Calendar))
	c = s.residents.At(slot)
	if after := c.Memberships().In(a.key); after != before {
		a.members.Set(slot, after)
		if !d.comparison.counting || c.Has(residents.Compared) {
			a.count(after)
		}
	}
	s.checkpoints.add(slot, c)
}

// currentSet returns the current rules, which may be empty but not nil.
func (d *decisions) currentSet() *audiences.Set {
	if d.set == nil {
		return &audiences.Set{}
	}
	return d.set
}

// onLoaded indexes the memberships of a customer that has become resident.
func (d *decisions) onLoaded(slot uint32) {
	c := d.shard.residents.At(slot)
	d.eachMember(c.Memberships(), func(a *audienceMembers) { a.members.Set(slot, true) })
	if !d.comparison.running || d.comparison.passed(bytesString(c.ID())) {
		c.Set(residents.Compared)
	}
}

// prepareEviction reports whether a customer may be evicted, and if so removes it from the indexes
// of the audiences.
func (d *decisions) prepareEviction(slot uint32) bool {
	s := d.shard
	c := s.residents.At(slot)
	if cause := c.Cause(); cause != audiences.NoCause && !d.coveredByResync(cause) {
		if s.state == messages.ShardActive && !d.full() && !d.held() || !s.loader.dropsWork() || d.awaitsRepeat(c) {
			return false // it is decided soon
		}
		d.markMissed(cause)
	}
	counted := d.comparison.counting && c.Has(residents.Compared) && !d.comparison.passed(bytesString(c.ID()))
	d.eachMember(c.Memberships(), func(a *audienceMembers) {
		a.members.Set(slot, false)
		if counted { // the scan of the store will count it again
			a.count(false)
		}
	})
	return true
}

// idle reports whether every change has been decided and committed.
func (d *decisions) idle() bool {
	if d.resync.Running() && d.set != nil || d.settling.unsaved != nil {
		return false
	}
	return d.disabled() || d.queueLen() == 0 && d.missed == audiences.NoCause && !d.comparison.running && d.imports.Idle() &&
		len(d.decided)+len(d.committing)+len(d.recovered) == 0
}

// queueLen returns an upper bound of the number of queued customers.
func (d *decisions) queueLen() int { return d.queue.Len() + d.late.Len() }

// oldestAge returns how long the first customer of the queue has waited.
func (d *decisions) oldestAge() time.Duration {
	return time.Duration(max(d.queue.Age(d.now), d.late.Age(d.now))) * time.Millisecond
}

// save stores the state of the decisions in a checkpoint. If too many customers are undecided, the
// next owner compares all.
func (d *decisions) save(m *footfallv1.CheckpointMeta) {
	m.Transitions, m.Purposes, m.Resync = d.lastApplied, d.purposes, d.resync.Stored()
	for _, a := range d.audiences {
		m.Evaluated = append(m.Evaluated, &footfallv1.EvaluatedAudience{Name: a.name, Digest: a.digest, Settled: a.settled, Customers: a.customers.Load()})
	}
	slices.SortFunc(m.Evaluated, func(a, b *footfallv1.EvaluatedAudience) int { return cmp.Compare(a.GetName(), b.GetName()) })
	m.CountMembers, m.ComparedCustomers = d.comparison.counting, d.comparison.lastCustomers
	weakest := d.missed
	if d.comparison.running && (weakest == audiences.NoCause || d.comparison.cause < weakest) {
		weakest = d.comparison.cause
	}
	waiting, minCause := maps.Clone(d.recovered), audiences.Erase
	add := func(slot uint32) {
		if slot == noSlot || !d.shard.residents.InUse(slot) {
			return
		}
		c := d.shard.residents.At(slot)
		cause := c.Cause()
		if c.Has(residents.Deciding) {
			cause = max(cause, c.PreviousCause())
		}
		if cause == audiences.NoCause {
			return
		}
		minCause = min(minCause, cause)
		if len(waiting) <= maxUndecidedIDs {
			waiting[string(c.ID())] = cause
		}
	}
	for _, all := range [][]decidedTransition{d.decided, d.committing} {
		for _, one := range all {
			add(one.slot)
		}
	}
	for _, next := range slices.Concat(d.queue.Entries(), d.late.Entries()) {
		add(next.Slot)
	}
	if len(waiting) > maxUndecidedIDs {
		clear(waiting)
		if weakest == audiences.NoCause || minCause < weakest {
			weakest = minCause
		}
	}
	triggers := maps.Collect(d.imports.Customers())
	for id, cause := range waiting {
		triggers[id] = triggers[id].Join(audiences.Trigger(cause))
	}
	for _, id := range slices.Sorted(maps.Keys(triggers)) {
		m.Undecided, m.UndecidedCauses = append(m.Undecided, id), append(m.UndecidedCauses, byte(triggers[id]))
	}
	if all := audiences.Trigger(weakest) | d.imports.Flags(); all != 0 {
		m.EvaluateAll, m.UndecidedCauses = true, append(m.UndecidedCauses, byte(all))
	}
}

// restore continues from a checkpoint.
func (d *decisions) restore(m *footfallv1.CheckpointMeta) {
	d.lastApplied, d.lastDecided, d.purposes = m.GetTransitions(), m.GetTransitions(), m.GetPurposes()
	d.resync, d.settling.sequence = resync.Load(m), m.GetTransitions()
	for _, e := range m.GetEvaluated() {
		a := d.membersOf(audiences.KeyOf(e.GetName()), e.GetName())
		a.digest, a.settled = e.GetDigest(), cmp.Or(e.GetDigest(), e.GetSettled())
		a.customers.Store(e.GetCustomers())
	}
	d.comparison.counting, d.comparison.lastCustomers = m.GetCountMembers(), m.GetComparedCustomers()
	causes, ids := m.GetUndecidedCauses(), m.GetUndecided()
	for i, id := range ids[:min(len(ids), len(causes))] {
		if t := audiences.Trigger(causes[i]); t&audiences.Imported != 0 {
			d.imports.Add(id, t, d.now, d.comparison.lastCustomers)
		} else {
			d.recoverCustomer(id, t.Cause())
		}
	}
	if m.GetEvaluateAll() {
		d.missed, d.rewriteDue = audiences.Time, true
		if len(ids) < len(causes) {
			all := audiences.Trigger(causes[len(ids)])
			d.missed = max(d.missed, all.Cause())
			d.imports.RestoreFlags(all)
		}
	}
}

// recoverCustomer queues a customer as soon as it is resident.
func (d *decisions) recoverCustomer(id string, cause audiences.Cause) {
	s, t := d.shard, d.shard.term
	d.recovered[id] = max(cause, d.recovered[id])
	requeue := func() {
		if cause, ok := d.recovered[id]; ok && t == s.term {
			delete(d.recovered, id)
			if slot, ok := s.residents.Find(id); ok {
				d.markChanged(slot, s.residents.At(slot), audiences.Trigger(cause))
			} else if s.state == messages.ShardActive {
				d.imports.Forget(id)
			}
		}
	}
	if _, ok := s.residents.Find(id); ok {
		requeue()
	} else {
		s.loader.want(id, requeue)
	}
}

// storedTransitions are the transitions in the store that are newer than the checkpoint. A new
// owner applies them before it folds the log.
type storedTransitions struct {
	rows []messages.TransitionRow
	// more is set if the store may have further rows, busy while transitions or their customers are
	// being read.
	more, busy bool
	// loaded is set once the customers of the next rows are resident or known to be absent.
	loaded bool
}

// recoverBatchSize is how many stored transitions are applied at once.
const recoverBatchSize = 1000

// continueAfter sets the transitions that are newer than the checkpoint. If there are none,
// sequences continue after the last delivered one: the checkpoint may lack the sequence, and old
// transitions are deleted.
func (d *decisions) continueAfter(rows []messages.TransitionRow, delivered uint64) {
	d.stored = storedTransitions{rows: rows, more: len(rows) == maxStoredRows}
	if len(rows) == 0 {
		d.lastApplied = max(d.lastApplied, delivered)
		d.lastDecided = d.lastApplied
	}
}

func (t *storedTransitions) waiting() bool { return len(t.rows) > 0 || t.more }

// applyStored applies transitions that are newer than the checkpoint.
func (d *decisions) applyStored() {
	s, t := d.shard, &d.stored
	for t.waiting() && !t.busy && (t.loaded || !s.checkpoints.blocksFold()) { // loaded customers must be used before they can be evicted
		if len(t.rows) == 0 {
			d.readStored()
			return
		}
		rows := t.rows[:min(len(t.rows), recoverBatchSize)]
		transitions := make([]footfallv1.Transition, len(rows))
		missing := false
		for i, row := range rows {
			if err := transitions[i].UnmarshalVT(row.Body); err != nil {
				s.fail(&messages.CorruptError{What: "stored transition", Reason: err.Error()})
				return
			}
			if _, ok := s.residents.Find(transitions[i].GetRecordId()); !ok && !s.residents.Complete && !t.loaded && !audiences.OnlyInforms(&transitions[i]) {
				s.loader.want(transitions[i].GetRecordId(), nil)
				missing = true
			}
		}
		if missing {
			t.busy = true
			s.loader.afterRead = append(s.loader.afterRead, func() { t.busy, t.loaded = false, true })
			return
		}
		for i := range transitions {
			d.applyStoredTransition(&transitions[i])
		}
		t.rows, t.loaded = t.rows[len(rows):], false
		d.setAudiences(d.given) // the rows may name deleted audiences that the checkpoint lacks
	}
}

func (d *decisions) applyStoredTransition(t *footfallv1.Transition) {
	s, r := d.shard, d.shard.residents
	// The warehouse keeps the rows of an erased customer for a while. They do not apply to a new
	// customer with the same ID.
	reused := t.GetRouting().GetRestored() && s.Record(t.GetRecordId()).Exists() && s.fold.ErasedSince(t.GetRecordId(), t.GetAsOf().AsTime().UnixMilli())
	if t.GetChange() == audiences.Resynced {
		d.markMissed(audiences.Time) // nobody was queued so far: see coveredByResync
	}
	if reused || audiences.OnlyInforms(t) {
		d.apply(noSlot, t)
		return
	}
	d.unsettle(t)
	slot, ok := r.Find(t.GetRecordId())
	if !ok { // the customer is in the log, but not yet in the checkpoint
		slot = r.Add(strings.Clone(t.GetRecordId()), fold.Value{})
	}
	d.apply(slot, t)
	d.markChanged(slot, r.At(slot), audiences.Trigger(audiences.Time))
}

// readStored reads the next transitions in the background.
func (d *decisions) readStored() {
	s, t := d.shard, &d.stored
	t.busy = true
	term, epoch, after := s.term, s.epoch, d.lastApplied
	s.background.Go(func() {
		rows, err := s.host.store.Transitions(s.host.ctx, s.id, epoch, after, maxStoredRows)
		s.send(transitionsRead{inTerm{term}, rows, err})
	})
}

// onStoredRead handles the result of readStored.
func (d *decisions) onStoredRead(rows []messages.TransitionRow, err error) {
	if err != nil {
		d.shard.fail(err)
		return
	}
	t := &d.stored
	t.busy, t.rows, t.more = false, rows, len(rows) == maxStoredRows
}

// maxStoredRows bounds the transitions of one read.
const maxStoredRows = 10_000
