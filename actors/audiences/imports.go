package audiences

import (
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
)

// RecentPeriod is the age up to which an imported order or refund acts like a live one.
const RecentPeriod = 48 * time.Hour

// Trigger is a [Cause] with flags that say what an import has changed. Checkpoints store it.
type Trigger uint8

const (
	// Imported is set if the customer is evaluated only once the import is complete.
	Imported Trigger = 1 << 6
	// History is set if the import has changed orders or refunds before the [RecentPeriod].
	History Trigger = 1 << 7
)

// Cause returns the trigger without its flags.
func (t Trigger) Cause() Cause { return Cause(t &^ (Imported | History)) }

// Join returns the stronger cause with the flags of both triggers.
func (t Trigger) Join(other Trigger) Trigger {
	return (t|other)&(Imported|History) | Trigger(max(t.Cause(), other.Cause()))
}

const (
	// importQuietPeriod is the time without imported events after which an import is complete. If
	// a caller waits for the decisions, awaitedQuietPeriod suffices.
	importQuietPeriod  = 5 * time.Second
	awaitedQuietPeriod = 700 * time.Millisecond
	// maxImportDelay bounds the wait for an import that changes little history but never pauses.
	maxImportDelay = time.Minute
	// maxTracked bounds the tracked customers without a recent order.
	maxTracked = 4096
)

// Imports delays the evaluation of a shard's imported customers until the import is complete. With
// only a part of their history, active customers would look lapsed, and with an order but not yet
// its consent, their entry would be suppressed. Times are milliseconds since any start.
//
// The zero value is ready for use.
type Imports struct {
	// Large is set from a large import until the comparison of all customers that follows it begins.
	Large bool

	customers map[string]importedCustomer
	// untracked has the imported customers beyond maxTracked. It is nil if there are none.
	untracked *idFilter
	// lateScores is set while imported customers wait for scores outside the shard's memory.
	lateScores bool
	// running is set from an imported event until the import is complete, unreleased until Release.
	running, unreleased bool
	began, last         uint32
	// orders counts the changes of history since the last comparison.
	orders uint64
}

type importedCustomer struct {
	trigger Trigger
	// released is set once the customer no longer waits, decided once Take has returned it.
	released, decided bool
}

// Add records that an import has changed a customer. total is the number of the shard's customers
// at the last comparison: after an import that is small relative to it, only its customers are
// evaluated.
func (i *Imports) Add(id string, t Trigger, now uint32, total uint64) {
	if !i.running {
		i.began = now
	}
	i.running, i.unreleased, i.last = true, true, now
	if t&History != 0 {
		if i.orders++; i.orders > total/16 {
			i.Large = true
		}
	}
	c, known := i.customers[id]
	if !known && t.Cause() == Import && len(i.customers) >= maxTracked {
		if i.Large = true; i.untracked == nil {
			i.untracked = new(idFilter)
		}
		i.untracked.add(id)
		return
	}
	if i.customers == nil {
		i.customers = map[string]importedCustomer{}
	}
	if joined := (importedCustomer{trigger: c.trigger.Join(t)}); joined != c {
		i.customers[strings.Clone(id)] = joined
	}
}

// Advance notes whether the import is complete, and reports whether its comparison begins now.
// idle means that no comparison or fit is running, awaited that a caller waits for decisions.
func (i *Imports) Advance(now uint32, idle, awaited bool) (compare bool) {
	since := func(t uint32) time.Duration { return time.Duration(now-t) * time.Millisecond }
	paused := since(i.last) >= awaitedQuietPeriod
	if paused && awaited || since(i.last) >= importQuietPeriod || !i.Large && since(i.began) >= maxImportDelay {
		i.running = false
	}
	if compare = idle && paused && !i.running && i.Large; compare {
		i.Large = false
	}
	return compare
}

// Compared records the end of a comparison of all customers.
func (i *Imports) Compared() {
	if !i.Large {
		i.orders, i.untracked = 0, nil
	}
}

// NoteScoring records whether the shard has to search for customers without current scores, and
// whether it has scored all.
func (i *Imports) NoteScoring(searching, done bool) {
	i.lateScores = !done && (i.lateScores || searching && i.Large)
}

// ScoreCause returns the cause of transitions that new scores bring about without another change.
func (i *Imports) ScoreCause() Cause {
	if i.lateScores {
		return Import
	}
	return Time
}

func (i *Imports) waiting() bool { return i.running || i.Large }

// Idle reports whether no customer waits for an import.
func (i *Imports) Idle() bool { return !i.unreleased && !i.Large }

// Release returns the customers that no longer wait, each once. The caller evaluates them.
func (i *Imports) Release() (ids []string) {
	if i.waiting() || !i.unreleased {
		return nil
	}
	for id, c := range i.customers {
		if !c.released && !c.decided {
			c.released = true
			i.customers[id], ids = c, append(ids, id)
		}
	}
	i.unreleased = false
	slices.Sort(ids)
	return ids
}

// Take returns the trigger of an evaluation with a cause. If wait is set, the customer must not be
// evaluated now; Release returns it later. Otherwise call Done once the result is stored.
func (i *Imports) Take(id string, cause Cause) (t Trigger, wait bool) {
	c, known := i.customers[id]
	if i.untracked.mayHave(id) {
		if !known && cause <= Import { // a due time or a score may be an effect of the import
			return Trigger(Import), false
		}
		c.trigger |= Imported | History
	} else if !known {
		return Trigger(cause), false
	}
	if c.trigger = c.trigger.Join(Trigger(cause)); i.customers == nil {
		i.customers = map[string]importedCustomer{}
	}
	c.decided = c.released || !i.waiting()
	i.customers[strings.Clone(id)], i.unreleased = c, i.unreleased || !c.decided
	return c.trigger, !c.decided
}

// Done forgets a customer whose evaluation is stored, unless an import has changed it since.
func (i *Imports) Done(id string) {
	if i.customers[id].decided {
		i.Forget(id)
	}
}

// Has reports whether a customer is tracked.
func (i *Imports) Has(id string) bool { return i.customers[id].trigger != 0 }

// Forget forgets a customer.
func (i *Imports) Forget(id string) {
	if delete(i.customers, id); len(i.customers) == 0 {
		i.customers = nil // frees the memory
	}
}

// Customers yields the tracked customers, for a checkpoint. Restore them with Add.
func (i *Imports) Customers() iter.Seq2[string, Trigger] {
	return func(yield func(string, Trigger) bool) {
		for id, c := range i.customers {
			if !yield(id, c.trigger) {
				return
			}
		}
	}
}

// Flags returns the rest of the state for a checkpoint: Imported if a comparison is due, and
// History if untracked customers have changed or will.
func (i *Imports) Flags() (t Trigger) {
	if i.Large {
		t |= Imported
	}
	if i.untracked != nil || i.lateScores {
		t |= History
	}
	return t
}

// RestoreFlags restores the result of Flags.
func (i *Imports) RestoreFlags(t Trigger) {
	if t&(Imported|History) != 0 {
		i.Large, i.running = true, true
	}
	if t&History != 0 {
		i.untracked = &idFilter{all: true}
	}
}

// idFilter is a Bloom filter of customer IDs, with one hash.
type idFilter struct {
	bits [1 << 17]byte
	// all is set if any ID may have been added.
	all bool
}

func (f *idFilter) add(id string) {
	key := KeyOf(id)
	f.bits[key>>3%uint32(len(f.bits))] |= 1 << (key & 7)
}

func (f *idFilter) mayHave(id string) bool {
	if f == nil {
		return false
	}
	key := KeyOf(id)
	return f.all || f.bits[key>>3%uint32(len(f.bits))]&(1<<(key&7)) != 0
}

// MarkRecent finds the changes that a customer's recent orders and refunds have caused: those that
// the customer would not have without them. It sets their Cause. f are the facts that were loaded
// from source; MarkRecent overwrites them. Scores stay as they are, so a change that a score causes
// counts as history. The change of a member's ID never does.
func (s *Set) MarkRecent(changes []Change, cause Cause, st State, f *expression.Facts, source expression.Source) {
	source.History = withoutRecent(source.History, source.At, source.Calendar)
	f.Load(s.needs, &source)
	anyway, _ := s.Decide(st, f, source.Calendar, nil)
	for i := range changes {
		c := &changes[i]
		renamed := slices.ContainsFunc(changes, func(other Change) bool {
			return other.Audience == c.Audience && c.Routing.GetPurpose() == "" && other.Entered != c.Entered
		})
		if renamed || !slices.ContainsFunc(anyway, func(other Change) bool {
			return other.Audience == c.Audience && other.Entered == c.Entered && other.Routing.GetPurpose() == c.Routing.GetPurpose()
		}) {
			c.Cause = cause
		}
	}
}

// withoutRecent returns a copy of a history in which the orders and refunds of the RecentPeriod
// before a time are void.
func withoutRecent(h behavior.History, at int64, cal *behavior.Calendar) behavior.History {
	pages := copiedPages{h.Pages, behavior.PageMap{}}
	env, rec := behavior.Env{Calendar: cal, Pages: pages}, slices.Clone(h.Record)
	void := func(kind behavior.Kind, all []behavior.Order) {
		for _, o := range all {
			if o.Time >= at-RecentPeriod.Milliseconds() {
				rec, _, _ = env.Apply(rec, &behavior.Event{
					Kind: behavior.Void, Voids: kind, ID: behavior.EventID(o.EventID), EventID: o.EventID, Time: o.Time, AsOf: at, Revision: math.MaxUint32,
				})
			}
		}
	}
	void(behavior.Refund, h.Refunds(nil))
	void(behavior.Purchase, h.Orders(nil))
	return behavior.History{Record: rec, Pages: pages}
}

// copiedPages copies each page when it is first read, so that changes leave the originals alone.
type copiedPages struct {
	from   behavior.PageReader
	copies behavior.PageMap
}

func (p copiedPages) Page(n int) behavior.Record {
	if _, ok := p.copies[n]; !ok && p.from != nil {
		p.copies[n] = slices.Clone(p.from.Page(n))
	}
	return p.copies[n]
}

func (p copiedPages) SetPage(n int, page behavior.Record) { p.copies[n] = slices.Clone(page) }
