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

// DaySales are the orders of a day, as the customers' records have them now: corrected, and without what was repaid.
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
	// salesEvery is the least time between two looks at today's orders.
	salesEvery = time.Second
	// salesWhole is how often all days are summed again; salesShare bounds the share of the time that this takes in a large shard.
	salesWhole, salesShare = 5 * time.Minute, 20
)

// sales are the orders of a shard by day. All customers are read every salesWhole. In between only today's orders are new: their customers were
// resident since, so that it is enough to look at the residents, and at customers when they are evicted.
type sales struct {
	turn chan struct{} // has a value while nobody computes

	mu    sync.Mutex // guards the rest
	term  *term
	today int32
	// customers has the orders of today by the hash of the customer's ID.
	customers map[uint64]DaySales
	// days are those before today.
	days          map[int32]DaySales
	whole, latest time.Time
	took          time.Duration
}

func newSales() *sales {
	s := &sales{turn: make(chan struct{}, 1)}
	s.turn <- struct{}{}
	return s
}

// note records today's orders of a customer. keep leaves a newer record as it is.
func (s *sales) note(hash uint64, rec behavior.Record, keep bool) {
	if _, known := s.customers[hash]; keep && known {
		return
	}
	delete(s.customers, hash)
	eachSale(rec, s.today-1, func(d DaySales) {
		if d.Day == s.today {
			s.customers[hash] = d
		}
	})
}

// evicted records today's orders of a customer who leaves the memory.
func (s *sales) evicted(hash uint64, rec behavior.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.customers != nil && s.concerns(rec) {
		s.note(hash, rec, false)
	}
}

// concerns reports whether a customer may have orders of today, or had some before being joined with another one.
func (s *sales) concerns(rec behavior.Record) bool {
	return !rec.Exists() || rec.NewestDay() >= s.today
}

// eachSale calls add with the orders of each day after one.
func eachSale(rec behavior.Record, after int32, add func(DaySales)) {
	if !rec.Exists() {
		return
	}
	v := rec.View()
	defer v.Close()
	v.Sales(after, func(day int32, orders uint64, paid int64) { add(DaySales{day, orders, paid, 1}) })
}

// Sales returns the orders of a shard in the last days, oldest first, without days that have none, and the present day.
func (h *Host) Sales(ctx context.Context, shard int) (days []DaySales, today int32, err error) {
	s := h.shards[shard]
	select {
	case <-s.sales.turn:
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	defer func() { s.sales.turn <- struct{}{} }()
	t, today, err := s.askToday(ctx)
	if err != nil {
		return nil, 0, err
	}
	now := h.cfg.Now()
	if s.sales.begin(t, today, now) {
		err = s.sales.readAll(ctx, h, shard)
	} else if now.Sub(s.sales.latest) >= salesEvery {
		err = s.sales.readToday(ctx, h, shard)
	}
	if err != nil {
		return nil, 0, err
	}
	return s.sales.list(), today, nil
}

// Today returns the present day of an active shard.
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

// begin reports whether all customers have to be read. It begins a new day.
func (s *sales) begin(t *term, today int32, now time.Time) (whole bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t != s.term || today < s.today || now.Sub(s.whole) > max(salesWhole, salesShare*s.took) {
		s.term, s.today, s.whole = t, today, now
		s.customers, s.days = map[uint64]DaySales{}, map[int32]DaySales{}
		return true
	}
	if today > s.today {
		s.days[s.today] = s.sum()
		clear(s.customers)
		s.today, s.latest = today, time.Time{}
	}
	return false
}

func (s *sales) sum() DaySales {
	out := DaySales{Day: s.today}
	for _, d := range s.customers {
		out.add(d)
	}
	return out
}

// readAll sums the orders of all days.
func (s *sales) readAll(ctx context.Context, h *Host, shard int) error {
	began := h.cfg.Now()
	w := &walk{}
	w.visit = func(_ *listing.Reader, id string, v fold.Value) {
		s.mu.Lock()
		defer s.mu.Unlock()
		eachSale(v.Record, s.today-SalesDays, func(d DaySales) {
			if d.Day < s.today {
				sum := s.days[d.Day]
				sum.Day = d.Day
				sum.add(d)
				s.days[d.Day] = sum
			}
		})
		if s.concerns(v.Record) {
			s.note(residents.Hash(id), v.Record, w.inStore)
		}
	}
	err := h.walk(ctx, shard, w)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest, s.took = h.cfg.Now(), h.cfg.Now().Sub(began)
	if err != nil {
		s.term = nil // begin again
	}
	return err
}

// readToday looks at the residents.
func (s *sales) readToday(ctx context.Context, h *Host, shard int) error {
	w := &walk{residentsOnly: true}
	w.visit = func(_ *listing.Reader, id string, v fold.Value) {
		if !s.concerns(v.Record) { // only the holder of the turn changes today
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.note(residents.Hash(id), v.Record, false)
	}
	err := h.walk(ctx, shard, w)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.latest = h.cfg.Now()
	}
	return err
}

func (s *sales) list() []DaySales {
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
