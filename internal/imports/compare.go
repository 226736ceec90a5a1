package imports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/spill"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// maxScanNumbers is the number of orders up to which a scan names them. Beyond it, receiving
	// all of the cluster's orders costs less than sending the list to every shard.
	maxScanNumbers = 20_000
	// maxStores bounds the set of stores. Files with more cover every store.
	maxStores = 100_000
	// listMemory is the memory for the lists of the files, and again for a comparison, in bytes.
	listMemory = 16 << 20
)

// span is a range of times in Unix milliseconds, both inclusive.
type span struct {
	first, last int64
	set         bool
}

func (s *span) extend(at int64) {
	if !s.set {
		*s = span{at, at, true}
	}
	s.first, s.last = min(s.first, at), max(s.last, at)
}

func (s *span) has(at int64) bool { return s.set && s.first <= at && at <= s.last }

// fileSide collects the orders and refunds of the files.
type fileSide struct {
	store   *spill.Store
	records *spill.List
	// optOuts has customer and purpose of each refused consent.
	optOuts *spill.List
	// orders and refunds span the times of the orders, and of the refunds with their own numbers.
	orders, refunds span
	stores          map[string]bool
	// numbers is complete if it has at most maxScanNumbers.
	numbers map[string]bool
	// hashes has the hashes of all numbers. They are sorted when they are first needed.
	hashes     []uint64
	sortHashes sync.Once
	buffer     []byte
}

func newFileSide(dir string) fileSide {
	store := spill.NewStore(dir, listMemory)
	return fileSide{store: store, records: store.NewList(spill.BlockSize), optOuts: store.NewList(spill.BlockSize), numbers: map[string]bool{}, stores: map[string]bool{}}
}

func (f *fileSide) has(number string) bool {
	f.sortHashes.Do(func() { slices.Sort(f.hashes) })
	_, found := slices.BinarySearch(f.hashes, xxhash.Sum64String(number))
	return found
}

func (f *fileSide) add(o orders.Order) error {
	r := record{id: o.Number, customer: messages.NormalizeID(o.Customer), store: o.Store, at: o.Time.UnixMilli(), amount: o.Total, unnumbered: o.Unnumbered}
	switch {
	case o.Invalid || o.Time.IsZero():
		r.state = unknown
	case o.State == orders.CancelledRow:
		r.state = cancelled
	case o.State == orders.UnpaidRow:
		r.state = unpaid
	case o.State == orders.SkipRow && o.ByRule:
		r.state = excluded
	case o.State == orders.SkipRow:
		r.state = unknown
	}
	if len(f.numbers) <= maxScanNumbers {
		f.numbers[o.Number] = true
	}
	f.hashes = append(f.hashes, xxhash.Sum64String(o.Number))
	isRefund := r.state == counts && o.State == orders.RefundRow
	if !isRefund {
		f.put(&r)
		if !o.Invalid && !o.Time.IsZero() {
			f.orders.extend(r.at)
			if len(f.stores) <= maxStores && !f.stores[o.Store] {
				f.stores[o.Store] = true
			}
		}
	}
	if r.state != counts || o.Refunded == 0 {
		return nil
	}
	if r.refund, r.amount, r.order = true, o.Refunded, o.Number; !o.RefundTime.IsZero() {
		r.at = o.RefundTime.UnixMilli()
	}
	if isRefund {
		r.order = o.RefundOf
		f.refunds.extend(r.at)
	}
	f.put(&r)
	return nil
}

func (f *fileSide) put(r *record) {
	f.buffer = r.encode(f.buffer[:0])
	f.records.Add(nil, f.buffer)
}

// coversStore reports whether the files would have an order of a store.
func (f *fileSide) coversStore(store string) bool { return !f.namesStores() || f.stores[store] }

func (f *fileSide) namesStores() bool {
	return len(f.stores) <= maxStores && (len(f.stores) > 1 || len(f.stores) == 1 && !f.stores[""])
}

// comparison joins the orders and refunds of the files with the cluster's records, by number.
// Before an import it says which events to send, and afterwards it accounts for the money.
type comparison struct {
	*Import
	taken time.Time
	// asOfMs is the import's as-of, and days the whole days of the files.
	asOfMs int64
	days   span
	// times are the times of the first and the last order.
	times span
	// exported is the time up to which the files are known to have all orders.
	exported int64
	// firstDay and lastDay are the days as the files write them into IDs.
	firstDay, lastDay string
	// numbers is the user's word on order numbers. A ready mapping knows only its own files, and not
	// what else the cluster has.
	numbers orders.Numbering
	// readsRefunds is set if the files would show a refund of one of their orders.
	readsRefunds bool
	// refused has the reason for each event ID that the cluster did not apply.
	refused map[string]string

	fresh, unchanged, otherStores int64
	// erased counts the fresh orders that the cluster has refused because of an erasure.
	erased int64
	lists  [listCount]orderList
	// newestVersion is the time of the newest version that overrules the files.
	newestVersion int64
	collisions    collisions
	outdated      outdated
	// movedTo has the new customer of moved orders by their previous one, for maxLookup of them.
	movedTo map[string]string
	// tied is set if the import would replace another import's version with the same as-of.
	tied bool

	// omit has the keys of the files' events that must not be sent, and wanted counts the others.
	omit   []uint64
	wanted int64
	// renamed has the IDs under which the cluster knows some of the files' events, by their keys.
	renamed map[uint64]eventIDs
	// copies has the refunds that move, under their new customers. voids has the other extra events.
	copies, voids *spill.List
	// loose has the refunds that wait for [comparison.reconcileLoose].
	loose  *spill.List
	ledger ledger
	// store holds the lists, and err is the first error of making an event.
	store *spill.Store
	err   error
	// joined counts the records that had to be grouped by number.
	joined int64

	group  group
	buffer []byte
}

// eventIDs replace the IDs of an event, unless they are empty. Otherwise its order would count twice:
// the cluster forgets where an old guest ID leads, and a live order's event_id may not be its number.
type eventIDs struct{ customer, event string }

// compare scans the cluster, and reconciles each order number. It returns nil if the files have
// neither orders nor refunds.
func (i *Import) compare(ctx context.Context, step Step, refused map[string]string) (_ *comparison, err error) {
	if i.files.records.Len() == 0 {
		return nil, nil
	}
	c := i.newComparison(refused)
	store := spill.NewStore(i.options.Dir, listMemory)
	defer func() {
		if err = errors.Join(err, store.Close()); err != nil {
			c.close()
		}
	}()
	cluster := store.NewList(spill.BlockSize)
	numbers := slices.Collect(maps.Keys(i.files.numbers))
	err = eachShard(ctx, i.cluster, step, i.options.Progress, func(ctx context.Context, shard uint32) (func() error, error) {
		request := &footfallv1.ScanOrdersRequest{Shard: shard, SkipRelays: shard > 0}
		if len(numbers) <= maxScanNumbers {
			if request.Numbers = numbers; c.days.set {
				request.From, request.Until = timestamppb.New(time.UnixMilli(c.days.first)), timestamppb.New(time.UnixMilli(c.days.last+1))
			}
		}
		found := store.NewList(spill.BlockSize)
		if err := i.scan(ctx, request, found); err != nil {
			found.Clear()
			return nil, err
		}
		return func() error { cluster.Take(found); return cluster.Err() }, nil
	})
	if err == nil {
		err = c.join(ctx, cluster)
	}
	if err == nil && c.otherStores == 0 {
		err = c.eachRecord(ctx, c.loose, func(_ string, r *record) error { c.reconcileLoose(r); return nil })
	}
	return c, cmp.Or(err, c.err)
}

func (i *Import) newComparison(refused map[string]string) *comparison {
	store := spill.NewStore(i.options.Dir, listMemory)
	newList := func() *spill.List { return store.NewList(spill.BlockSize) }
	c := &comparison{
		Import: i, taken: time.Now(), asOfMs: i.asOf.UnixMilli(), refused: refused, store: store, copies: newList(), voids: newList(),
		loose: newList(), renamed: map[uint64]eventIDs{}, movedTo: map[string]string{},
		ledger: ledger{}, outdated: outdated{byDay: map[string]*footfallv1.ImportInfo{}},
		readsRefunds: i.history.Refunds > 0 || len(i.settled.Columns.Refunded) > 0 ||
			slices.ContainsFunc(i.settled.Rows, func(r orders.Rule) bool { return r.Kind == orders.RefundRow }),
	}
	if m := i.settled; m.Name == "" || m.Numbers != orders.Unique {
		c.numbers = m.Numbers
	}
	for n := range c.lists {
		c.lists[n].all = newList()
	}
	times := i.files.orders
	if !times.set {
		times = i.files.refunds
	}
	if times.set {
		c.firstDay, c.lastDay = time.UnixMilli(times.first).In(i.zone()).Format(time.DateOnly), time.UnixMilli(times.last).In(i.zone()).Format(time.DateOnly)
		c.times = span{c.shiftedMs(times.first, i.shift), c.shiftedMs(times.last, i.shift), true}
		c.days = span{c.midnight(c.times.first).UnixMilli(), c.midnight(c.times.last).AddDate(0, 0, 1).UnixMilli() - 1, true}
		if c.exported = c.times.last; !i.options.AsOf.IsZero() {
			c.exported = c.asOfMs
		} else if c.isDate(c.exported) {
			c.exported = c.midnight(c.exported).UnixMilli()
		}
	}
	return c
}

// numberOf returns the key under which an order meets its refunds and its other versions. IDs of
// numbers that start again begin with store and day. Without them, an order is found even if an
// earlier import has used the plain number.
func (c *comparison) numberOf(id string) string {
	number := id
	if store, rest, found := strings.Cut(number, "/"); found && c.files.stores[store] {
		number = rest
	}
	day, rest, found := strings.Cut(number, "/")
	switch {
	case !found || len(day) != len(time.DateOnly) || day[4] != '-':
		return number
	case c.firstDay <= day && day <= c.lastDay:
		return rest
	}
	return id // so that the group of a number does not grow with the cluster
}

func (c *comparison) shiftedMs(at int64, days int) int64 {
	return c.shifted(time.UnixMilli(at), days).UnixMilli()
}

// fileTime returns a time of the cluster as the files would have it.
func (c *comparison) fileTime(at int64) time.Time {
	return c.shifted(time.UnixMilli(at), -c.shift).In(c.zone())
}

// midnight returns the start of a time's day.
func (c *comparison) midnight(at int64) time.Time {
	year, month, day := time.UnixMilli(at).In(c.zone()).Date()
	return time.Date(year, month, day, 0, 0, 0, 0, c.zone())
}

// scan adds the orders and refunds of a shard to a list.
func (i *Import) scan(ctx context.Context, request *footfallv1.ScanOrdersRequest, to *spill.List) error {
	stream, err := i.client.ScanOrders(ctx, request)
	if err != nil {
		return err
	}
	var buffer []byte
	for {
		// An empty message keeps the response as it came. The generated decoder is much faster than gRPC's.
		var raw emptypb.Empty
		var part footfallv1.ScanOrdersResponse
		if err := stream.RecvMsg(&raw); errors.Is(err, io.EOF) {
			return nil
		} else if err = cmp.Or(err, part.UnmarshalVTUnsafe(raw.ProtoReflect().GetUnknown())); err != nil {
			return err
		}
		for _, customer := range part.GetCustomers() {
			others := strings.Join(customer.GetOtherIds(), "\x00")
			for _, o := range customer.GetOrders() {
				r := record{
					origin: i.originOf(o), refund: o.GetRefund(), id: o.GetEventId(), customer: customer.GetCustomerId(), otherIDs: others,
					store: o.GetStoreId(), at: o.GetTimeMs(), amount: o.GetAmount(), applied: o.GetRefunded(), held: o.GetHeld(), version: o.GetAsOfMs(),
				}
				if r.refund {
					lines, err := (&footfallv1.Refund{Lines: o.GetLines()}).MarshalVT()
					if err != nil {
						return err
					}
					r.order, r.lines = o.GetBasketId(), string(lines)
				} else if number := o.GetBasketId(); number != "" && number != r.id && (i.files.has(number) || !i.files.has(r.id)) {
					r.id, r.eventID = number, r.id // unless the files number their orders by the event_id
				}
				if r.origin == otherImport {
					r.source = o.GetImportId()
				}
				if o.GetVoided() {
					r.state = cancelled
				}
				buffer = r.encode(buffer[:0])
				to.Add(nil, buffer)
			}
		}
	}
}

func (i *Import) originOf(o *footfallv1.ScannedOrder) origin {
	switch {
	case !o.GetRestated():
		return live
	case o.GetImportId() == i.id:
		return thisImport
	case slices.Contains(i.known.earlier, o.GetImportId()):
		return earlierReading
	}
	return otherImport
}

// collisions describes the files' numbers that the cluster has on another day, in another store,
// or for another customer with another amount or time.
type collisions struct {
	days, stores, customers int64
	// amount is the total of the cluster's orders with these numbers.
	amount  int64
	example string
}

func (c *comparison) collide(file, cluster *record) {
	x := &c.collisions
	switch {
	case !sameStore(file, cluster):
		x.stores++
	case c.sameDay(file, cluster):
		x.customers++
	default:
		x.days++
	}
	x.amount += cluster.signed()
	where := func(r *record) string {
		text := fmt.Sprintf("%s, %s, %s", c.fileTime(r.at).Format(time.DateOnly), r.customer, describeRecord(r))
		if r.store != "" {
			text += ", store " + r.store
		}
		return text
	}
	if x.example == "" {
		x.example = fmt.Sprintf("%s is (%s) in the cluster, but (%s) in the files", file.id, where(cluster), where(file))
		if cluster.origin == live {
			x.example += ". The cluster's order came live"
		}
		for _, e := range c.known.others {
			if e.GetId() == cluster.source {
				x.example += fmt.Sprintf(". Import %s (%s) wrote the cluster's order; if its mapping was wrong, undo it first", e.GetId(), strings.Join(e.GetFiles(), ", "))
			}
		}
	}
}

// doubt returns the question about numbers that the cluster has for orders that look different.
func (c *comparison) doubt() (orders.Doubt, bool) {
	x := &c.collisions
	where, numbering, restart := "on another day", orders.PerDay, "numbers start again"
	switch {
	case x.days+x.stores+x.customers == 0:
		return orders.Doubt{}, false
	case x.days+x.stores == 0:
		where, restart = "for another customer, with another amount or time", "these are other orders, such as another till's"
	case x.days+x.customers == 0:
		where, numbering, restart = "in another store", orders.PerStore, "each store has its own numbers"
	case x.stores > 0:
		where, numbering = "on another day or in another store", orders.PerStoreAndDay
	}
	if x.customers > 0 && x.days+x.stores > 0 {
		where += ", or for another customer"
	}
	amount, same := messages.FormatMoney(x.amount), orders.Patch{"numbers": string(orders.Unique)}
	if c.settled.Name != "" {
		same["name"] = nil // the mapping is the user's now
	}
	return orders.Doubt{
		Question: fmt.Sprintf("The cluster has %s of the files %s. Are these the same orders?", plural(x.days+x.stores+x.customers, "order number"), where),
		Evidence: "For example, " + x.example + ".",
		Readings: []orders.Reading{
			{Text: fmt.Sprintf("No, %s: the cluster's orders (%s) stay", restart, amount), Set: orders.Patch{"numbers": string(numbering)}},
			{Text: fmt.Sprintf("Yes: the files correct them, and replace the cluster's orders (%s)", amount), Set: same},
		},
	}, true
}

// outdated describes the new orders of days that a newer import covers. That import may have them as
// unpaid, which leaves no trace in the cluster, or the shop may have deleted them.
type outdated struct {
	orders, amount int64
	// by is one of these imports, and byDay has the one for each day so far, or nil.
	by    *footfallv1.ImportInfo
	byDay map[string]*footfallv1.ImportInfo
}

func (c *comparison) checkOutdated(f *record) {
	x := &c.outdated
	if len(c.known.others) == 0 {
		return
	}
	day := time.UnixMilli(f.at).In(c.zone()).Format(time.DateOnly)
	by, known := x.byDay[day]
	if !known {
		if n := slices.IndexFunc(c.known.others, func(e *footfallv1.ImportInfo) bool {
			return e.GetAsOf().AsTime().After(c.asOf) && e.GetFirstDay() <= day && day <= e.GetLastDay()
		}); n >= 0 {
			by = c.known.others[n]
		}
		x.byDay[day] = by
	}
	if by != nil {
		x.orders, x.amount, x.by = x.orders+1, x.amount+f.amount, cmp.Or(x.by, by)
	}
}

// summary returns the counts and the first orders of each list.
func (c *comparison) summary() *Comparison {
	s := &Comparison{
		New: c.fresh, Unchanged: c.unchanged, OtherStores: c.otherStores,
		Changed: c.lists[changedList].summary(), Moved: c.lists[movedList].summary(), Withdrawn: c.lists[withdrawnList].summary(),
		Newer: c.lists[newerList].summary(), Missing: c.lists[missingList].summary(),
	}
	if s.Newer.Count > 0 {
		s.Override = time.UnixMilli(c.newestVersion).Truncate(time.Second).Add(time.Second).UTC()
	}
	return s
}

// close frees the temporary files. c may be nil.
func (c *comparison) close() {
	if c != nil {
		_ = c.store.Close() // its content is no longer needed
	}
}
