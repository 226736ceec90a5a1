// Package sales sums the orders of a shard's customers by day.
package sales

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"footfall/actors/residents"
	"footfall/behavior"
)

// Day has the orders of a day according to the current records: after corrections and net of
// refunds.
type Day struct {
	Day       int32
	Orders    uint64
	Revenue   int64 // ten-thousandths
	Customers uint64
}

func (d *Day) add(other Day) {
	d.Orders += other.Orders
	d.Revenue += other.Revenue
	d.Customers += other.Customers
}

// Days is how many days [Cache.Get] goes back, today included.
const Days = 84

const (
	// RefreshInterval is the minimum time between two refreshes of today's orders.
	RefreshInterval                        = time.Second
	minRescanInterval, usualRescanInterval = 5 * time.Second, 5 * time.Minute
)

// rescanInterval returns the time between two scans of all customers. Scans take 1% of the time, so
// that a small shop sees an import at once. They take up to 5% if the interval would otherwise
// exceed usualRescanInterval.
func rescanInterval(scanTime time.Duration) time.Duration {
	return max(minRescanInterval, min(100*scanTime, usualRescanInterval), 20*scanTime)
}

// Cache caches the orders of a shard by day. It scans all customers once per
// rescanInterval. In between it refreshes only today's orders. Their customers have been
// resident since the scan, so reading the residents and the customers that are being evicted is
// enough.
type Cache struct {
	refreshing chan struct{} // semaphore: holds a value while no refresh is running

	mu    sync.Mutex // guards the rest
	term  any
	today int32
	// customers has the orders of today by the hash of the customer's ID.
	customers map[uint64]Day
	// days has the days before today.
	days                   map[int32]Day
	scannedAt, refreshedAt time.Time
	scanTime               time.Duration
}

// NewCache returns an empty cache.
func NewCache() *Cache {
	s := &Cache{refreshing: make(chan struct{}, 1)}
	s.refreshing <- struct{}{}
	return s
}

// update records today's orders of a customer. With keep, an existing entry stays, because it is
// newer.
func (s *Cache) update(hash uint64, rec behavior.Record, keep bool) {
	if _, known := s.customers[hash]; keep && known {
		return
	}
	delete(s.customers, hash)
	eachDay(rec, s.today-1, func(d Day) {
		if d.Day == s.today {
			s.customers[hash] = d
		}
	})
}

// OnEvicted records today's orders of a customer that is being evicted.
func (s *Cache) OnEvicted(hash uint64, rec behavior.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.customers != nil && s.affectsToday(rec) {
		s.update(hash, rec, false)
	}
}

// affectsToday reports whether a customer may have orders today, or had some before a merge.
func (s *Cache) affectsToday(rec behavior.Record) bool {
	return !rec.Exists() || rec.NewestDay() >= s.today
}

// eachDay calls add with a customer's orders on each day after the given one.
func eachDay(rec behavior.Record, after int32, add func(Day)) {
	if !rec.Exists() {
		return
	}
	v := rec.View()
	v.Sales(after, func(day int32, orders uint64, paid int64) { add(Day{day, orders, paid, 1}) })
}

// Shard is the shard whose sales are asked for.
type Shard struct {
	// Term identifies the term of ownership. The cache begins again when it changes.
	Term  any
	Today int32
	Now   func() time.Time
	// Walk calls visit with each customer, or only with the residents.
	Walk func(residentsOnly bool, visit Visit) error
}

// Visit gets a customer. stored says that it comes from the store, and so may be outdated.
type Visit func(id string, rec behavior.Record, stored bool)

// Get returns the shard's orders on the last [Days] days, oldest first and without empty days, and
// the current day. It calls current once no other call is running.
func (s *Cache) Get(ctx context.Context, current func() (Shard, error)) (days []Day, today int32, err error) {
	select {
	case <-s.refreshing:
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	defer func() { s.refreshing <- struct{}{} }()
	shard, err := current()
	if err != nil {
		return nil, 0, err
	}
	now := shard.Now()
	if s.prepare(shard.Term, shard.Today, now) {
		err = s.readAll(shard)
	} else if now.Sub(s.refreshedAt) >= RefreshInterval {
		err = s.readToday(shard)
	}
	if err != nil {
		return nil, 0, err
	}
	return s.list(), shard.Today, nil
}

// prepare rolls the cache over to a new day or term, and reports whether all customers have to be
// scanned.
func (s *Cache) prepare(t any, today int32, now time.Time) (rescan bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t != s.term || today < s.today || now.Sub(s.scannedAt) > rescanInterval(s.scanTime) {
		s.term, s.today, s.scannedAt = t, today, now
		s.customers, s.days = map[uint64]Day{}, map[int32]Day{}
		return true
	}
	if today > s.today {
		s.days[s.today] = s.sum()
		clear(s.customers)
		s.today, s.refreshedAt = today, time.Time{}
	}
	return false
}

func (s *Cache) sum() Day {
	out := Day{Day: s.today}
	for _, d := range s.customers {
		out.add(d)
	}
	return out
}

// readAll sums the orders of all days.
func (s *Cache) readAll(shard Shard) error {
	began := shard.Now()
	visit := func(id string, rec behavior.Record, stored bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		eachDay(rec, s.today-Days, func(d Day) {
			if d.Day < s.today {
				sum := s.days[d.Day]
				sum.Day = d.Day
				sum.add(d)
				s.days[d.Day] = sum
			}
		})
		if s.affectsToday(rec) {
			s.update(residents.Hash(id), rec, stored)
		}
	}
	err := shard.Walk(false, visit)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refreshedAt, s.scanTime = shard.Now(), shard.Now().Sub(began)
	if err != nil {
		s.term = nil // begin again
	}
	return err
}

// readToday refreshes today's orders from the residents.
func (s *Cache) readToday(shard Shard) error {
	visit := func(id string, rec behavior.Record, _ bool) {
		if !s.affectsToday(rec) { // today only changes during a refresh
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.update(residents.Hash(id), rec, false)
	}
	err := shard.Walk(true, visit)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.refreshedAt = shard.Now()
	}
	return err
}

func (s *Cache) list() []Day {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := slices.Collect(maps.Values(s.days))
	if today := s.sum(); today.Orders > 0 {
		out = append(out, today)
	}
	out = slices.DeleteFunc(out, func(d Day) bool { return d.Day <= s.today-Days })
	slices.SortFunc(out, func(a, b Day) int { return cmp.Compare(a.Day, b.Day) })
	return out
}
