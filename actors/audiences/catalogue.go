package audiences

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"footfall/actors/audiences/expression"
	"footfall/behavior/catalogue"
	"footfall/behavior/value"
)

// WithCatalogue returns a set whose rules take categories and brands from a catalogue. s must not
// have one yet. The digests of the rules include the products that they select, so a catalogue that
// moves products has the effects of a changed rule, and others have none.
func (s *Set) WithCatalogue(c *catalogue.Catalogue) *Set {
	if !s.usesCatalogue() {
		return s
	}
	hashes := expression.HashCatalogue(c)
	out := s.withDigests(func(rule *expression.Expression) uint64 { return rule.CatalogueDigest(hashes) })
	out.catalogue = c
	return out
}

// withDigests returns a copy of the set whose digests include a further digest of each rule.
func (s *Set) withDigests(digest func(*expression.Expression) uint64) *Set {
	out := *s
	out.audiences = slices.Clone(s.audiences)
	copies, selected := map[*Audience]*Audience{}, map[*Audience]uint64{}
	for i := range s.audiences {
		a := &s.audiences[i]
		copies[a] = &out.audiences[i]
		for _, rule := range a.expressions() {
			selected[a] = 31*selected[a] + digest(rule)
		}
	}
	for _, a := range s.dependent {
		for _, parent := range a.parents {
			selected[a] = 31*selected[a] + selected[parent]
		}
	}
	copied := func(list []*Audience) (to []*Audience) {
		for _, a := range list {
			to = append(to, copies[a])
		}
		return to
	}
	for a, to := range copies {
		to.Digest, to.parents = a.Digest+selected[a], copied(a.parents)
	}
	out.rules, out.dependent = copied(s.rules), copied(s.dependent)
	return &out
}

// Catalogue returns the catalogue for the facts that [Set.Decide] gets.
func (s *Set) Catalogue() *catalogue.Catalogue { return s.catalogue }

func (s *Set) usesCatalogue() bool {
	return slices.ContainsFunc(s.rules, func(a *Audience) bool {
		return slices.ContainsFunc(a.expressions(), (*expression.Expression).UsesCatalogue)
	})
}

const (
	// catalogueQuietPeriod is the time without changes after which a catalogue counts as loaded.
	catalogueQuietPeriod = 5 * time.Second
	// maxCatalogueDelay bounds the wait for a catalogue that keeps changing.
	maxCatalogueDelay = time.Minute
	// tickInterval is how often [Binder.Run] checks these times.
	tickInterval = 100 * time.Millisecond
)

// Binder combines the rules of a node with its catalogue and its shop. Audiences keep the previous
// catalogue until the changes pause, so that one loaded in many batches is evaluated once, and
// nobody leaves because of a half-loaded one. A Binder is safe for concurrent use.
type Binder struct {
	// Publish is called with each new set, one call at a time.
	Publish func(*Set)

	set       atomic.Pointer[Set]
	catalogue atomic.Pointer[catalogue.Catalogue]
	shop      atomic.Pointer[value.Shop]
	pending   atomic.Bool

	mu    sync.Mutex // guards the fields below
	rules *Set
	// bound has the rules with the catalogue of the last set, but without a shop.
	bound *Set
	// first and last are the times of the first and the last pending change.
	first, last time.Time
}

// Set returns the last published set; nil before the first call of SetRules.
func (b *Binder) Set() *Set { return b.set.Load() }

// Catalogue returns the newest catalogue, which the set may not have yet.
func (b *Binder) Catalogue() *catalogue.Catalogue { return b.catalogue.Load() }

// Shop returns the newest shop, or the defaults before the first call of SetShop.
func (b *Binder) Shop() *value.Shop { return b.shop.Load().OrDefault() }

// SetShop replaces the shop, and publishes the rules with it.
func (b *Binder) SetShop(shop *value.Shop) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.shop.Store(shop); b.bound != nil {
		b.publishBound(b.bound)
	}
}

// Pending reports whether rules use categories or brands that have changed since the last set.
func (b *Binder) Pending() bool { return b.pending.Load() }

// SetRules publishes rules with the newest catalogue.
func (b *Binder) SetRules(rules *Set) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rules = rules
	b.publish()
}

// SetCatalogue replaces the catalogue. The set gets it with a later call of Tick or Flush.
func (b *Binder) SetCatalogue(c *catalogue.Catalogue, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	previous := b.catalogue.Swap(c)
	switch {
	case b.rules == nil || !b.rules.usesCatalogue():
	case b.Pending():
		b.last = now
	case previous.GroupVersion() != c.GroupVersion():
		b.first, b.last = now, now
		b.pending.Store(true)
	default: // the digests stay, and the previous catalogue can be freed
		same := *b.bound
		same.catalogue = c
		b.publishBound(&same)
	}
}

// Run calls Tick until ctx ends. It needs its own goroutine, because publishing reads all products.
func (b *Binder) Run(ctx context.Context, now func() time.Time) {
	ticks := time.NewTicker(tickInterval)
	defer ticks.Stop()
	for {
		select {
		case <-ticks.C:
			b.Tick(now())
		case <-ctx.Done():
			return
		}
	}
}

// Tick publishes a changed catalogue if it has waited long enough.
func (b *Binder) Tick(now time.Time) {
	b.publishIf(func() bool {
		return now.Sub(b.last).Abs() >= catalogueQuietPeriod || now.Sub(b.first) >= maxCatalogueDelay
	})
}

// Flush publishes a changed catalogue at once.
func (b *Binder) Flush() { b.publishIf(func() bool { return true }) }

func (b *Binder) publishIf(due func() bool) {
	if !b.Pending() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.Pending() && due() {
		b.publish()
	}
}

func (b *Binder) publish() {
	b.publishBound(b.rules.WithCatalogue(b.Catalogue()))
	b.pending.Store(false)
}

func (b *Binder) publishBound(bound *Set) {
	b.bound = bound
	set := bound.WithShop(b.Shop())
	b.set.Store(set)
	b.Publish(set)
}
