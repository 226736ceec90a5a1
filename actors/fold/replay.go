package fold

import (
	"cmp"
	"slices"
	"strings"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Replay is a fold that keeps its customers in a map and discards dead letters and relays. It
// implements [Customers].
type Replay struct {
	Fold    *Fold
	Records map[string]*behavior.Record

	// Only restricts the replay to these customers, unless it is nil.
	Only map[string]bool
	// OnEvent, if set, is called after each event of a customer in Only.
	OnEvent func(id string, r *Result)
	// OnRemove, if set, is called when the record of a customer is removed.
	OnRemove func(id string)
}

// Reset puts the replay at the start of a shard's log, without customers.
func (r *Replay) Reset(shard int, cfg Config) {
	r.Fold, r.Records = New(shard, cfg, behavior.NewCalendar(cfg.Location)), map[string]*behavior.Record{}
}

// Load adds a copy of a stored customer.
func (r *Replay) Load(c messages.CustomerRecord) error {
	v, err := ParseValue(c.ID, c.Value)
	if err == nil && r.wants(c.ID) && len(v.Record) > 0 {
		own := slices.Clone(v.Record)
		r.Records[c.ID] = &own
	}
	return err
}

// Prefetch implements [Customers].
func (r *Replay) Prefetch(int, []string) {}

// Apply implements [Customers].
func (r *Replay) Apply(id string, ev *behavior.Event, _ int) (out behavior.Outcome) {
	r.Update(id, func(rec behavior.Record) behavior.Record {
		rec, out, _ = r.Fold.Env(r.Pages(id)).Apply(rec, ev)
		return rec
	})
	return out
}

// replayPages implements behavior.Pages.
type replayPages struct {
	replay   *Replay
	customer string
}

func (p *replayPages) Page(n int) behavior.Record {
	return p.replay.Record(behavior.PageID(p.customer, n))
}

func (p *replayPages) SetPage(n int, page behavior.Record) {
	p.replay.Update(behavior.PageID(p.customer, n), func(old behavior.Record) behavior.Record { return append(old[:0], page...) })
}

// Pages implements [Customers].
func (r *Replay) Pages(id string) behavior.Pages { return &replayPages{r, id} }

// Record implements [Customers].
func (r *Replay) Record(id string) behavior.Record {
	if rec := r.Records[id]; rec != nil {
		return *rec
	}
	return nil
}

func (r *Replay) wants(id string) bool { return r.Only == nil || r.Only[behavior.PageOwner(id)] }

// Update implements [Customers].
func (r *Replay) Update(id string, do func(behavior.Record) behavior.Record) {
	if !r.wants(id) {
		return
	}
	rec := r.Records[id]
	if rec == nil {
		rec = new(behavior.Record)
		r.Records[strings.Clone(id)] = rec
	}
	known := len(*rec) > 0
	if *rec = do(*rec); len(*rec) > 0 {
		return
	}
	delete(r.Records, id)
	if known && r.OnRemove != nil {
		r.OnRemove(id)
	}
}

// EventFolded implements [Customers].
func (r *Replay) EventFolded(customer, _ string, result *Result) {
	if r.OnEvent != nil && r.Only[customer] {
		r.OnEvent(customer, result)
	}
}

// AddDeadLetter implements [Customers].
func (r *Replay) AddDeadLetter(messages.DeadLetter) {}

// DropDeadLetters implements [Customers].
func (r *Replay) DropDeadLetters(string) {}

// SendRelay implements [Customers].
func (r *Replay) SendRelay(int, *footfallv1.Relay) {}

// DayEnded implements [Customers].
func (r *Replay) DayEnded(int32) {}

// EpochBegan implements [Customers].
func (r *Replay) EpochBegan(uint64, uint64) {}

// eachCustomer yields the customers under the IDs that the API shows, without guests and in no
// order.
func (r *Replay) eachCustomer(yield func(string, behavior.History) bool) {
	for id, rec := range r.Records {
		if !IsCustomer(id, *rec) {
			continue
		}
		if !yield(cmp.Or(rec.KnownAs(), id), behavior.History{Record: *rec, Pages: r.Pages(id)}) {
			return
		}
	}
}

// CountCustomers returns the number of customers; see [IsCustomer].
func (r *Replay) CountCustomers() (n uint64) {
	for id, rec := range r.Records {
		if IsCustomer(id, *rec) {
			n++
		}
	}
	return n
}
