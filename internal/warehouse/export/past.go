package export

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"footfall/behavior"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Past is the history in a warehouse, or one part of it: the customers who would be in shard Part
// if there were Parts shards. It has the events that features and labels need: the orders and
// refunds that the nodes count, and campaigns and coupons, under the visible IDs.
type Past struct {
	// FirstDay and LastDay are the first day of the whole warehouse, and its last one that has ended.
	FirstDay, LastDay int32
	// Digest identifies the events, in whatever files they are.
	Digest string
	// Incomplete is set if the files lack the oldest events, after retention or a restore.
	Incomplete bool
	// Location and Currency are the shop's.
	Location *time.Location
	Currency string

	warehouse *warehouse.Warehouse
	// snapshot is replaced when nodes have merged its files.
	snapshot    *warehouse.Snapshot
	part, parts int
	// ends has the position of each shard when the past was opened. Later rows are left out, or an
	// order that changes meanwhile would count twice.
	ends      []warehouse.Position
	withdrawn warehouse.Withdrawn
	// visible maps the IDs of records to visible IDs where they differ.
	visible map[string]string
	// offers are the campaigns and coupons with their corrections and voids, in the order of the log.
	offers []*footfallv1.Event
	// mergedIDs are the guests and the IDs of other parts that were merged into customers of this one.
	mergedIDs []string
}

func counts(result string) bool {
	return result == "applied" || result == "corrected" || result == "held"
}

// OpenPast reads the small tables and the campaigns of a warehouse. Nodes may write and merge files
// meanwhile.
func OpenPast(ctx context.Context, w *warehouse.Warehouse, number, parts int) (p *Past, err error) {
	err = warehouse.Retry(func() error {
		p = &Past{warehouse: w, part: number, parts: parts, visible: map[string]string{}}
		return p.open(ctx)
	})
	return p, err
}

func (p *Past) open(ctx context.Context) (err error) {
	if p.snapshot, err = p.warehouse.Snapshot(ctx); err != nil {
		return err
	}
	if p.Location, err = time.LoadLocation(p.snapshot.Timezone); err != nil {
		return fmt.Errorf("the time zone of %s: %w", p.warehouse.Location(), err)
	}
	p.Currency, p.ends = p.snapshot.Currency, p.snapshot.Positions
	p.Incomplete = p.snapshot.TrimmedBefore != "" || slices.ContainsFunc(p.ends, func(at warehouse.Position) bool { return at.Partial })
	table := p.snapshot.Table
	events := table(warehouse.Events.Name)
	if len(events) == 0 {
		return fmt.Errorf("%s has no events yet: nodes write them within warehouse.interval", p.warehouse.Location())
	}
	if err := p.days(ctx, events, behavior.NewCalendar(p.Location)); err != nil {
		return err
	}
	if err := p.readOffers(ctx, events); err != nil {
		return err
	}
	p.withdrawn, err = warehouse.ReadWithdrawn(ctx, p.warehouse, table(warehouse.Withdrawals.Name), func(r *warehouse.Withdrawal) bool {
		return p.hasRow(r.CustomerID, r.Shard, r.LogOffset)
	})
	if err != nil {
		return err
	}
	err = readOwn(ctx, p, table(warehouse.VisibleIDs.Name), func(r *warehouse.VisibleID) {
		if p.hasRow(r.CustomerID, r.Shard, r.LogOffset) && !p.withdrawn.Has(r.CustomerID, behavior.Identify, "", r.LogOffset, r.LogIndex) {
			p.visible[r.CustomerID] = r.VisibleID
		}
	})
	for _, ev := range p.offers {
		ev.CustomerId = p.visibleID(ev.GetCustomerId())
	}
	return err
}

// hasRow reports whether a row belongs to this part, and existed when the past was opened.
func (p *Past) hasRow(id string, shard int32, offset int64) bool {
	return uint64(offset) < p.ends[shard].Log.Next && p.has(id)
}

// has reports whether a customer belongs to this part. Guests have no features.
func (p *Past) has(id string) bool {
	return id != "" && !strings.HasPrefix(id, messages.GuestPrefix) && messages.ShardOf(id, p.parts) == p.part
}

// readOwn calls each with the rows of the files that have customers of this part.
func readOwn[R any](ctx context.Context, p *Past, files []warehouse.File, each func(*R)) error {
	type customer struct {
		ID string `parquet:"customer_id,dict"`
	}
	found := errors.New("found")
	for _, f := range files {
		err := warehouse.Read(ctx, p.warehouse, f, nil, func(rows []customer) error {
			if slices.ContainsFunc(rows, func(r customer) bool { return p.has(r.ID) }) {
				return found
			}
			return nil
		})
		if errors.Is(err, found) {
			err = readRows(ctx, p, f, nil, each)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readRows calls each with the rows of a file, or with the rows of some customers. each may keep
// copies of them.
func readRows[R any](ctx context.Context, p *Past, f warehouse.File, customers []string, each func(*R)) error {
	return warehouse.Read(ctx, p.warehouse, f, customers, func(rows []R) error {
		for i := range rows {
			each(&rows[i])
		}
		clear(rows) // or the next rows would reuse their memory
		return nil
	})
}

func groupByMonth(files []warehouse.File) map[string][]warehouse.File {
	byMonth := map[string][]warehouse.File{}
	for _, f := range files {
		byMonth[f.Month] = append(byMonth[f.Month], f)
	}
	return byMonth
}

// days finds the first and the last day with events of customers. Refused events may have any date.
// Control records have the date of the clock, which is not in the history if that was replayed.
func (p *Past) days(ctx context.Context, events []warehouse.File, cal *behavior.Calendar) error {
	type row struct {
		CustomerID string `parquet:"customer_id,dict"`
		Result     string `parquet:"result,dict"`
		Time       int64  `parquet:"time,timestamp(microsecond)"`
		Written    int64  `parquet:"written,timestamp(microsecond)"`
	}
	byMonth := groupByMonth(events)
	between := func(month string) (first, last, written int64, err error) {
		first, last = math.MaxInt64, math.MinInt64
		for _, f := range byMonth[month] {
			if err := warehouse.Read(ctx, p.warehouse, f, nil, func(rows []row) error {
				for i := range rows {
					if r := &rows[i]; r.CustomerID != "" && counts(r.Result) {
						first, last, written = min(first, r.Time/1000), max(last, r.Time/1000), max(written, r.Written/1000)
					}
				}
				return nil
			}); err != nil {
				return 0, 0, 0, err
			}
		}
		return first, last, written, nil
	}
	months := slices.Sorted(maps.Keys(byMonth))
	for _, month := range months {
		first, _, _, err := between(month)
		if err != nil {
			return err
		}
		if first != math.MaxInt64 {
			p.FirstDay = cal.Day(first)
			break
		}
	}
	for _, month := range slices.Backward(months) {
		_, last, written, err := between(month)
		if err != nil {
			return err
		}
		if last != math.MinInt64 {
			p.LastDay = min(cal.Day(last), cal.Day(written)-1)
			return nil
		}
	}
	return fmt.Errorf("%s has no events that count", p.warehouse.Location())
}

// offerRow has the columns of the table events for campaigns and coupons, and for the merges and
// erasures that say whose they are.
type offerRow struct {
	CustomerID   string     `parquet:"customer_id,dict"`
	Time         time.Time  `parquet:"time,timestamp(microsecond)"`
	Kind         string     `parquet:"kind,dict"`
	EventID      string     `parquet:"event_id"`
	Result       string     `parquet:"result,dict"`
	Revision     *int32     `parquet:"revision,optional,dict"`
	CampaignID   *string    `parquet:"campaign_id,optional,dict"`
	CampaignType *string    `parquet:"campaign_type,optional,dict"`
	CouponID     *string    `parquet:"coupon_id,optional,dict"`
	Until        *time.Time `parquet:"until,optional,timestamp(microsecond)"`
	FromID       string     `parquet:"from_id,optional"`
	VoidKind     *string    `parquet:"void_kind,optional,dict"`
	Shard        int32      `parquet:"shard"`
	LogOffset    int64      `parquet:"log_offset,delta"`
	LogIndex     int32      `parquet:"log_index"`
}

func (r *offerRow) isNeeded() bool {
	kind := r.Kind
	if r.VoidKind != nil {
		kind = *r.VoidKind
	}
	return r.Result == "joined" || counts(r.Result) && (kind == "campaign_received" || kind == "coupon_redeemed" || kind == "erase")
}

// readOffers reads the campaigns and coupons of this part's customers under all their IDs, and sets
// the digest.
func (p *Past) readOffers(ctx context.Context, files []warehouse.File) error {
	var (
		sum    uint64
		byID   = map[string][]offerRow{}
		merged = map[string]bool{} // IDs of other parts, and whether they were read
	)
	add := func(r *offerRow) {
		if !r.isNeeded() {
			return
		}
		byID[r.CustomerID] = append(byID[r.CustomerID], *r)
		if _, known := merged[r.FromID]; r.Result == "joined" && !known && !p.has(r.FromID) {
			merged[r.FromID] = false
		}
	}
	err := readOwn(ctx, p, files, func(r *offerRow) {
		if p.has(r.CustomerID) && (counts(r.Result) || r.Result == "joined") {
			sum += xxhash.Sum64String(r.CustomerID) ^ xxhash.Sum64String(r.EventID)*31 ^ uint64(r.LogOffset)*0x9E3779B97F4A7C15
			add(r)
		}
	})
	for err == nil {
		ids := slices.DeleteFunc(slices.Sorted(maps.Keys(merged)), func(id string) bool { return merged[id] })
		if len(ids) == 0 {
			break
		}
		for _, id := range ids {
			merged[id] = true
		}
		for _, f := range files {
			err = cmp.Or(err, readRows(ctx, p, f, ids, add))
		}
	}
	if err != nil {
		return err
	}
	p.mergedIDs = slices.Sorted(maps.Keys(merged))
	p.Digest = fmt.Sprintf("%x", sha256.Sum256(binary.BigEndian.AppendUint64(nil, sum)))
	for _, id := range slices.Sorted(maps.Keys(byID)) { // the ID of a record sorts before the IDs that were merged into it
		if !p.has(id) {
			continue
		}
		for _, r := range takeOffers(nil, byID, id) {
			row := warehouse.Event{
				CustomerID: id, Time: r.Time, Kind: r.Kind, EventID: r.EventID, Revision: r.Revision,
				CampaignID: r.CampaignID, CampaignType: r.CampaignType, CouponID: r.CouponID, Until: r.Until, VoidKind: r.VoidKind,
			}
			ev, err := row.Message(nil)
			if err != nil {
				return err
			}
			p.offers = append(p.offers, ev)
		}
	}
	return nil
}

// takeOffers removes the rows of an ID from byID, and appends the ones since its last erasure. The
// rows of a merged ID take the place of the merge.
func takeOffers(to []offerRow, byID map[string][]offerRow, id string) []offerRow {
	own := byID[id]
	delete(byID, id)
	slices.SortFunc(own, func(a, b offerRow) int {
		return cmp.Or(cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex))
	})
	for i, r := range slices.Backward(own) {
		if r.Kind == "erase" {
			own = own[i+1:]
			break
		}
	}
	for _, r := range own {
		if r.Result == "joined" {
			to = takeOffers(to, byID, r.FromID)
		} else {
			to = append(to, r)
		}
	}
	return to
}

func (p *Past) visibleID(id string) string { return cmp.Or(p.visible[id], id) }

// Events yields the events: the orders and refunds month by month, then campaigns and coupons.
func (p *Past) Events(ctx context.Context) iter.Seq2[*footfallv1.Event, error] {
	return func(yield func(*footfallv1.Event, error) bool) {
		for month, done := "", false; !done; {
			var (
				events   []*footfallv1.Event
				outdated bool
			)
			err := warehouse.Retry(func() (err error) {
				if outdated {
					if p.snapshot, err = p.warehouse.Snapshot(ctx); err != nil {
						return err
					}
				}
				var next string
				if next, events, err = p.readMonth(ctx, month); err == nil {
					month, done = next, next == ""
				}
				outdated = true
				return err
			})
			if err != nil {
				yield(nil, err)
				return
			}
			if done {
				events = p.offers
			}
			for _, ev := range events {
				if !yield(ev, nil) {
					return
				}
			}
		}
	}
}

// readMonth returns the first month after a given one that has orders or refunds, and its events.
// The month is "" if there is none.
func (p *Past) readMonth(ctx context.Context, after string) (month string, events []*footfallv1.Event, err error) {
	var files [3][]warehouse.File
	for i, table := range [...]string{warehouse.Orders.Name, warehouse.Refunds.Name, warehouse.OrderLines.Name} {
		files[i] = p.snapshot.Table(table)
		for _, f := range files[i] {
			if f.Month > after && (month == "" || f.Month < month) {
				month = f.Month
			}
		}
	}
	type position struct {
		shard, index, ordinal int32
		offset                int64
	}
	lines := map[position][]warehouse.OrderLine{}
	err = readOwn(ctx, p, groupByMonth(files[2])[month], func(l *warehouse.OrderLine) {
		if at := (position{l.Shard, l.LogIndex, l.Ordinal, l.LogOffset}); p.has(l.CustomerID) {
			lines[at] = append(lines[at], *l)
		}
	})
	if err != nil {
		return "", nil, err
	}
	add := func(ev *footfallv1.Event) {
		ev.CustomerId = p.visibleID(ev.GetCustomerId())
		events = append(events, ev)
	}
	var invalid error
	err = readOwn(ctx, p, groupByMonth(files[0])[month], func(o *warehouse.Order) {
		if !p.hasRow(o.CustomerID, o.Shard, o.LogOffset) || p.withdrawn.Has(o.CustomerID, behavior.Purchase, o.EventID, o.LogOffset, o.LogIndex) {
			return
		}
		if ev, err := o.Message(lines[position{o.Shard, o.LogIndex, o.Ordinal, o.LogOffset}]); err != nil {
			invalid = err
		} else {
			add(ev)
		}
	})
	if err := cmp.Or(err, invalid); err != nil {
		return "", nil, err
	}
	err = readOwn(ctx, p, groupByMonth(files[1])[month], func(r *warehouse.Refund) {
		if p.hasRow(r.CustomerID, r.Shard, r.LogOffset) && !p.withdrawn.Has(r.CustomerID, behavior.Refund, r.EventID, r.LogOffset, r.LogIndex) {
			add(r.Message())
		}
	})
	// The fold is fastest in order of time.
	slices.SortStableFunc(events, func(a, b *footfallv1.Event) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
	return month, events, err
}
