package actors

import (
	"math"
	"slices"

	"footfall/actors/audiences"
	"footfall/actors/fold"
	"footfall/actors/residents"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// The exported methods below implement [fold.Customers] with the residents.

func (s *shard) Prefetch(first int, ids []string) { s.residents.Prefetch(first, ids) }

func (s *shard) Apply(id string, ev *behavior.Event, place int) behavior.Outcome {
	r := s.residents
	slot, known := r.FindPrefetched(place, id)
	if !known {
		rec, out, _ := s.fold.Env(s.Pages(id)).Apply(s.scratch[:0], ev)
		s.scratch = rec[:0]
		slot = r.Add(id, fold.Value{Record: rec})
		c := r.At(slot)
		c.Set(residents.Compared)
		s.countCustomer(id, rec, 1)
		s.markChanged(slot, c, id, out)
		s.computeFeatures(c, ev.Time)
		return out
	}
	c := r.Reserve(slot)
	existed := c.RecordLen() > 0
	rec, out, changed := s.fold.Env(s.Pages(id)).Apply(c.Record(), ev)
	if changed {
		c = r.SetRecord(slot, c, rec)
		if !existed {
			s.countCustomer(id, rec, 1)
		}
		c = s.markChanged(slot, c, id, out)
	}
	s.computeFeatures(c, ev.Time)
	return out
}

// markChanged queues a changed customer for the next checkpoint, for scoring and for audience
// evaluation. It returns the cell, which may have moved.
func (s *shard) markChanged(slot uint32, c residents.Cell, id string, out behavior.Outcome) residents.Cell {
	if rec := c.Record(); !rec.Exists() || rec.Shared() {
		s.residents.SetScores(slot, nil)
		s.pipeline.cancel(slot)
		c = s.residents.At(slot)
	}
	c.Set(residents.Used)
	s.checkpoints.add(slot, c)
	trigger := s.fold.Trigger(out, s.host.cfg.Now)
	if trigger == 0 {
		return c
	}
	if trigger&audiences.Imported != 0 {
		s.imported++
	}
	customer := fold.IsPerson(id, c.Record())
	if customer {
		s.pipeline.markChanged(slot, c, trigger&audiences.Imported == 0)
	}
	if customer || c.MembershipsLen() > 0 {
		s.decisions.markChanged(slot, c, trigger)
	}
	return c
}

func (s *shard) countCustomer(id string, rec behavior.Record, by int) {
	if fold.IsCustomer(id, rec) {
		s.residents.Customers += uint64(by)
	}
}

func (s *shard) Pages(id string) behavior.Pages { return s.foldPages.of(s, id) }

func (s *shard) Record(id string) behavior.Record {
	slot, ok := s.residents.Find(id)
	if !ok {
		return nil
	}
	return s.residents.At(slot).Record()
}

func (s *shard) Update(id string, do func(behavior.Record) behavior.Record) {
	r := s.residents
	slot, ok := r.Find(id)
	if !ok {
		rec := do(s.scratch[:0])
		if len(rec) == 0 && r.Complete {
			return
		}
		slot = r.Add(id, fold.Value{Record: rec})
		c := r.At(slot)
		c.Set(residents.Compared)
		s.countCustomer(id, rec, 1)
		s.markChanged(slot, c, id, behavior.Joined)
		return
	}
	s.countCustomer(id, r.At(slot).Record(), -1)
	rec := do(r.At(slot).Record())
	c := r.SetRecord(slot, r.At(slot), rec)
	s.countCustomer(id, c.Record(), 1)
	s.markChanged(slot, c, id, behavior.Joined)
}

// computeFeatures implements Config.FeaturesAlways.
func (s *shard) computeFeatures(c residents.Cell, at int64) {
	if s.host.cfg.FeaturesAlways {
		f := &s.pipeline.snapshot
		f.Load(c.Record(), at, s.fold.Calendar)
		for i := range behavior.DiscountShare84 + 1 { // the benchmark's peers compute the first ten
			s.sink += math.Float64bits(f.Feature(i))
		}
		f.Close()
	}
}

func (s *shard) EventFolded(customer, event string, r *fold.Result) {
	s.waiters.results.add(r, s.fold.Relay())
	switch r.Outcome {
	case behavior.Refused:
		s.waiters.onRejected(customer, event, *r.FieldError)
	case behavior.Early:
		s.waiters.onRejected(customer, event, messages.FieldError{Field: "time", Reason: "lies too far ahead: the event counts once its day has come"})
	default:
		if len(s.waiters.events) > 0 {
			s.waiters.onApplied(customer, s.fold.Event().ID)
		}
		if r.Outcome == behavior.Joined {
			s.waiters.onMerged(customer, s.history(customer, s.Record(customer)))
		}
	}
}

func (s *shard) SendRelay(shard int, r *footfallv1.Relay) { s.relays.add(shard, r) }

func (s *shard) AddDeadLetter(d messages.DeadLetter) {
	if !s.fold.IsErased(&d) {
		s.checkpoints.deadLetters = append(s.checkpoints.deadLetters, d)
	}
}

func (s *shard) DropDeadLetters(customer string) {
	s.checkpoints.deadLetters = slices.DeleteFunc(s.checkpoints.deadLetters, func(d messages.DeadLetter) bool { return d.CustomerID == customer })
}

func (s *shard) DayEnded(day int32) {
	s.lastTick.advance(day)
	s.pipeline.startSweep()
	s.decisions.onDayEnded()
}

// EpochBegan handles the epoch record of an owner. The shard's own record, recognised by its token,
// activates the shard. After that, a higher epoch belongs to a newer owner. Earlier records belong
// to previous owners whatever their epochs. If one has reached the shard's epoch, the store has
// gone back in time.
func (s *shard) EpochBegan(epoch, token uint64) {
	switch {
	case s.state == messages.ShardRecovering && epoch == s.epoch && token == s.term.token:
		s.activate()
	case s.state == messages.ShardRecovering && epoch >= s.epoch:
		s.decisions.resync.Request()
	case s.state != messages.ShardRecovering && epoch > s.epoch:
		s.fail(&messages.StaleEpochError{Shard: s.id, Epoch: s.epoch, Stored: epoch})
	}
}
