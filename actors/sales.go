package actors

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"footfall/actors/fold"
	"footfall/actors/listing"
	"footfall/actors/residents"
	"footfall/behavior"
)

// DaySales are the orders of a day according to the current records: after corrections and net of
// refunds.
type DaySales struct {
	Day       int32
	Orders    uint64
	Revenue   int64 // ten-thousandths
	Customers uint64
}

func (d *DaySales) add(other DaySales) {
	d.Orders += other.Orders
	d.Revenue += other.Revenue
	d.Customers += other.Customers
}

// SalesDays is how many days [Host.Sales] goes back, today included.
const SalesDays = 84

const (
	// salesRefreshInterval is the minimum time between two refreshes of today's orders.
	salesRefreshInterval = time.Second
	// salesRescanInterval is the time between two scans of all customers. In a large shard it grows
	// to salesRescanFactor times the duration of a scan.
	salesRescanInterval, salesRescanFactor = 5 * time.Minute, 20
)

// salesCache caches the orders of a shard by day. It scans all customers once per
// salesRescanInterval. In between it refreshes only today's orders. Their customers have been
// resident since the scan, so reading the residents and the customers that are being evicted is
// enough.
type salesCache struct {
	refreshing chan struct{} // semaphore: holds a value while no refresh is running

	mu    sync.Mutex // guards the rest
	term  *term
	today int32
	// customers has the orders of today by the hash of the customer's ID.
	customers map[uint64]DaySales
	// days has the days before today.
	days                   map[int32]DaySales
	scannedAt, refreshedAt time.Time
	scanTime               time.Duration
}

func newSalesCache() *salesCache {
	s := &salesCache{refreshing: make(chan struct{}, 1)}
	s.refreshing <- struct{}{}
	return s
}

// update records today's orders of a customer. With keep, an existing entry stays, because it is
// newer.
func (s *salesCache) update(hash uint64, rec behavior.Record, keep bool) {
	if _, known := s.customers[hash]; keep && known {
		return
	}
	delete(s.customers, hash)
	eachDaySales(rec, s.today-1, func(d DaySales) {
		if d.Day == s.today {
			s.customers[hash] = d
		}
	})
}

// onEvicted records today's orders of a customer that is being evicted.
func (s *salesCache) onEvicted(hash uint64, rec behavior.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.customers != nil && s.affectsToday(rec) {
		s.update(hash, rec, false)
	}
}

// affectsToday reports whether a customer may have orders today, or had some before a merge.
func (s *salesCache) affectsToday(rec behavior.Record) bool {
	return !rec.Exists() || rec.NewestDay() >= s.today
}

// eachDaySales calls add with a customer's orders on each day after the given one.
func eachDaySales(rec behavior.Record, after int32, add func(DaySales)) {
	if !rec.Exists() {
		return
	}
	v := rec.View()
	v.Sales(after, func(day int32, orders uint64, paid int64) { add(DaySales{day, orders, paid, 1}) })
}

// Sales returns a shard's orders on the last [SalesDays] days, oldest first and without empty days,
// and the current day.
func (h *Host) Sales(ctx context.Context, shard int) (days []DaySales, today int32, err error) {
	s := h.shards[shard]
	select {
	case <-s.sales.refreshing:
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	defer func() { s.sales.refreshing <- struct{}{} }()
	t, today, err := s.askToday(ctx)
	if err != nil {
		return nil, 0, err
	}
	now := h.cfg.Now()
	if s.sales.prepare(t, today, now) {
		err = s.sales.readAll(ctx, h, shard)
	} else if now.Sub(s.sales.refreshedAt) >= salesRefreshInterval {
		err = s.sales.readToday(ctx, h, shard)
	}
	if err != nil {
		return nil, 0, err
	}
	return s.sales.list(), today, nil
}

// Today returns the current day of an active shard.
func (h *Host) Today(ctx context.Context, shard int) (int32, error) {
	_, today, err := h.shards[shard].askToday(ctx)
	return today, err
}

// askToday returns the term and the current day of an active shard. Any goroutine may call it.
func (s *shard) askToday(ctx context.Context) (t *term, today int32, err error) {
	reply := make(chan response[shardDay], 1)
	s.send(getToday{reply: reply})
	d, err := awaitResponse(ctx, reply)
	return d.term, d.day, err
}

// shardDay is the current day of a shard in a term.
type shardDay struct {
	term *term
	day  int32
}

// today returns the day of the wall clock or, under a driven clock, the day of the newest event.
func (s *shard) today() shardDay {
	return shardDay{s.term, s.fold.Calendar.Day(s.fold.AsOf(s.fold.Newest, s.host.cfg.Now().UnixMilli()))}
}

// prepare rolls the cache over to a new day or term, and reports whether all customers have to be
// scanned.
func (s *salesCache) prepare(t *term, today int32, now time.Time) (rescan bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t != s.term || today < s.today || now.Sub(s.scannedAt) > max(salesRescanInterval, salesRescanFactor*s.scanTime) {
		s.term, s.today, s.scannedAt = t, today, now
		s.customers, s.days = map[uint64]DaySales{}, map[int32]DaySales{}
		return true
	}
	if today > s.today {
		s.days[s.today] = s.sum()
		clear(s.customers)
		s.today, s.refreshedAt = today, time.Time{}
	}
	return false
}

func (s *salesCache) sum() DaySales {
	out := DaySales{Day: s.today}
	for _, d := range s.customers {
		out.add(d)
	}
	return out
}

// readAll sums the orders of all days.
func (s *salesCache) readAll(ctx context.Context, h *Host, shard int) error {
	began := h.cfg.Now()
	w := &walk{}
	w.visit = func(_ *listing.Reader, id string, v fold.Value) {
		s.mu.Lock()
		defer s.mu.Unlock()
		eachDaySales(v.Record, s.today-SalesDays, func(d DaySales) {
			if d.Day < s.today {
				sum := s.days[d.Day]
				sum.Day = d.Day
				sum.add(d)
				s.days[d.Day] = sum
			}
		})
		if s.affectsToday(v.Record) {
			s.update(residents.Hash(id), v.Record, w.inStore)
		}
	}
	err := h.walk(ctx, shard, w)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refreshedAt, s.scanTime = h.cfg.Now(), h.cfg.Now().Sub(began)
	if err != nil {
		s.term = nil // begin again
	}
	return err
}

// readToday refreshes today's orders from the residents.
func (s *salesCache) readToday(ctx context.Context, h *Host, shard int) error {
	w := &walk{residentsOnly: true}
	w.visit = func(_ *listing.Reader, id string, v fold.Value) {
		if !s.affectsToday(v.Record) { // today only changes during a refresh
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.update(residents.Hash(id), v.Record, false)
	}
	err := h.walk(ctx, shard, w)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.refreshedAt = h.cfg.Now()
	}
	return err
}

func (s *salesCache) list() []DaySales {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := slices.Collect(maps.Values(s.days))
	if today := s.sum(); today.Orders > 0 {
		out = append(out, today)
	}
	out = slices.DeleteFunc(out, func(d DaySales) bool { return d.Day <= s.today-SalesDays })
	slices.SortFunc(out, func(a, b DaySales) int { return cmp.Compare(a.Day, b.Day) })
	return out
}
