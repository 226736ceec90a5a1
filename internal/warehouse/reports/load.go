package reports

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/parquet-go/parquet-go"

	"footfall/behavior"
	"footfall/internal/warehouse"
)

// people has the customers of a shard with their orders, in about ten bytes an order.
type people struct {
	shard int32
	data  packed
	// joined is where the customers with several IDs begin. The others are in order of their IDs.
	joined int
	// lastOrder is the day of the latest order.
	lastOrder int32
}

func (p *people) add(id string, orders []Order) {
	data := p.data.open().add(uint64(len(id)), uint64(len(orders)))
	data = append(data, id...)
	var last Order
	for _, o := range orders {
		p.lastOrder = max(p.lastOrder, o.Day)
		data = data.add(zigzag(int64(o.Day-last.Day)), uint64(o.Paid))
		if o.Shard == p.shard {
			data = data.add(zigzag(o.Offset-last.Offset), uint64(o.Index)<<1)
		} else { // from the log of another ID
			data = data.add(zigzag(o.Offset-last.Offset), uint64(o.Index)<<1|1).add(uint64(o.Shard), 0)
		}
		last = o
	}
	p.data = data.closed()
}

// sorted yields the customers with one ID, in order; several those with several IDs; all yields
// both. Each is valid until the next one.
func (p *people) sorted() iter.Seq[*Customer]  { return p.between(0, p.joined) }
func (p *people) several() iter.Seq[*Customer] { return p.between(p.joined, len(p.data)-slack) }
func (p *people) all() iter.Seq[*Customer]     { return p.between(0, len(p.data)-slack) }

func (p *people) between(at, end int) iter.Seq[*Customer] {
	return func(yield func(*Customer) bool) {
		var c Customer
		for at := at; at < end; {
			var length, count uint64
			length, count, at = p.data.next(at)
			c.ID, c.Orders = string(p.data[at:at+int(length)]), c.Orders[:0]
			at += int(length)
			o := Order{}
			for range count {
				var gap, paid, offset, index uint64
				gap, paid, at = p.data.next(at)
				offset, index, at = p.data.next(at)
				o.Day, o.Paid, o.Offset, o.Index, o.Shard = o.Day+int32(unzigzag(gap)), Money(paid), o.Offset+unzigzag(offset), int32(index>>1), p.shard
				if index&1 != 0 {
					var other uint64
					other, _, at = p.data.next(at)
					o.Shard = int32(other)
				}
				c.Orders = append(c.Orders, o)
			}
			if !yield(&c) {
				return
			}
		}
	}
}

// event is what the history needs of a row of the table events.
type event struct {
	customer              string
	kind, result, voiding word
	orderVersion
	// from is an ID that has joined the customer; it brought orders.
	from    string
	brought bool
}

// word is a kind or result that matters for orders.
type word uint8

const (
	other word = iota
	isPurchase
	isRefund
	isVoid
	isIdentify
	isErase
	wasApplied
	wasCorrected
	wasHeld
	wasJoined
	wasRedirected
)

func wordOf(v parquet.Value) word {
	switch string(v.ByteArray()) {
	case "purchase":
		return isPurchase
	case "refund":
		return isRefund
	case "void":
		return isVoid
	case "identify":
		return isIdentify
	case "erase":
		return isErase
	case "applied":
		return wasApplied
	case "corrected":
		return wasCorrected
	case "held":
		return wasHeld
	case "joined":
		return wasJoined
	case "redirected":
		return wasRedirected
	default:
		return other
	}
}

// Columns implements warehouse.Scanner.
func (*event) Columns() []string {
	return []string{
		"customer_id", "kind", "result", "void_kind", "event_id", "order_id", "revision", "time", "amount",
		"shard", "log_offset", "log_index", "written", "from_id", "raw",
	}
}

// Scan implements warehouse.Scanner.
func (e *event) Scan(column int, v parquet.Value) {
	switch column {
	case 0:
		e.customer = string(v.ByteArray())
	case 1:
		e.kind = wordOf(v)
	case 2:
		e.result = wordOf(v)
	case 3:
		if e.voiding = wordOf(v); v.IsNull() {
			e.voiding = isPurchase
		}
	case 4:
		e.id = behavior.EventID(string(v.ByteArray()))
	case 5:
		if !v.IsNull() {
			e.number = behavior.EventID(string(v.ByteArray()))
		}
	case 6:
		if e.revision = 1; !v.IsNull() {
			e.revision = v.Int32()
		}
	case 7:
		e.at = v.Int64() / 1000
	case 8:
		if !v.IsNull() {
			e.amount = v.Int64()
		}
	case 9:
		e.shard = v.Int32()
	case 10:
		e.offset = v.Int64()
	case 11:
		e.index = v.Int32()
	case 12:
		e.written = v.Int64()
	case 13:
		if e.result == wasJoined {
			e.from = string(v.ByteArray())
		}
	case 14:
		e.brought = e.result == wasJoined && warehouse.BroughtOrders(v.ByteArray())
	}
}

// versions returns what the event says about an order or a refund, if it counts.
func (e *event) versions() (c orderVersion, ok bool) {
	c = e.orderVersion
	kind := e.kind
	if c.void = kind == isVoid; c.void {
		kind = e.voiding
	}
	switch kind {
	case isRefund:
		c.kind = behavior.Refund
	case isPurchase:
		c.kind, c.alone = behavior.Purchase, !c.void && e.result == wasApplied
		if c.number == 0 {
			c.number = c.id
		}
	default:
		return c, false
	}
	return c, e.result == wasApplied || e.result == wasCorrected || e.result == wasHeld
}

// life is what the log says about the orders of an ID, until it is erased or joins another one.
type life struct {
	shard    int32
	versions []orderVersion
	joins    []join
	// until is when the ID joined another one.
	until int64
}

// join says that a customer has the history of another ID from some time on.
type join struct {
	from            string
	written, offset int64
}

// loader reads the history of the customers of some shards.
type loader struct {
	calendar *behavior.Calendar
	shards   map[int32]*people
	// ended has the lives of IDs that joined others, and joined the customers who have the history
	// of others.
	ended  map[string][]life
	joined map[string]life
	// elsewhere: the files belong to other nodes.
	elsewhere bool
	versions  []orderVersion
	orders    []Order
}

// past is the history of the customers of some shards.
type past struct {
	shards map[int32]*people
	// elsewhere are IDs that were merged into customers of these shards, and have orders in the
	// shards of other nodes.
	elsewhere []string
}

func (p *past) numbers() (out []int) {
	for shard := range p.shards {
		out = append(out, int(shard))
	}
	return out
}

// load reads the history of the customers of some shards.
func (o *Options) load(ctx context.Context, shards []int) (*past, error) {
	files, err := o.Files(ctx, shards, warehouse.Events.Name)
	if err != nil {
		return nil, err
	}
	l := loader{calendar: o.Calendar, shards: map[int32]*people{}, ended: map[string][]life{}, joined: map[string]life{}}
	for _, shard := range shards {
		l.shards[int32(shard)] = &people{shard: int32(shard), data: packed{}.closed()}
	}
	customer := func(e *event) string { return e.customer }
	if err := rowsOf(ctx, o.Warehouse, files, nil, customer, l.read); err != nil {
		return nil, err
	}
	for _, p := range l.shards {
		p.joined = len(p.data) - slack
	}
	l.elsewhere = true
	asked := map[string]bool{}
	for { // what merged IDs did in the shards of other nodes is in the warehouse, too
		ids := l.missing(asked)
		if len(ids) == 0 {
			break
		}
		if files, err = o.otherFiles(ctx, shards, warehouse.Events.Name); err != nil {
			return nil, err
		}
		if err := rowsOf(ctx, o.Warehouse, files, ids, customer, l.read); err != nil {
			return nil, err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(l.joined)) {
		own := l.joined[id]
		l.finish(id, own.shard, l.gather(&own, nil))
	}
	return &past{l.shards, slices.Sorted(maps.Keys(asked))}, nil
}

// otherFiles lists the files of a table, except for some shards.
func (o *Options) otherFiles(ctx context.Context, shards []int, table string) ([]warehouse.File, error) {
	files, err := o.Warehouse.List(ctx, table)
	return slices.DeleteFunc(files, func(f warehouse.File) bool { return slices.Contains(shards, f.Shard) }), err
}

// read reads the events of an ID.
func (l *loader) read(id string, events []event) error {
	if id == "" { // control records
		return nil
	}
	own := life{shard: events[0].shard, versions: l.versions[:0]}
	if slices.ContainsFunc(events, func(e event) bool { return e.kind == isIdentify || e.kind == isErase }) {
		slices.SortFunc(events, func(a, b event) int { return a.compare(&b.logPosition) })
	}
	for i := range events {
		e := &events[i]
		switch {
		case e.result == wasJoined:
			if e.brought {
				own.joins = append(own.joins, join{e.from, e.written, e.offset})
			}
		case e.kind == isErase && e.result == wasApplied:
			own.versions, own.joins = own.versions[:0], nil
		case e.kind == isIdentify && e.result == wasRedirected: // from now on, another ID has the history
			if len(own.versions)+len(own.joins) > 0 {
				l.ended[id] = append(l.ended[id], life{own.shard, slices.Clone(own.versions), own.joins, e.written})
			}
			own.versions, own.joins = own.versions[:0], nil
		default:
			if c, ok := e.versions(); ok {
				own.versions = append(own.versions, c)
			}
		}
	}
	l.versions = own.versions
	switch {
	case l.elsewhere, l.shards[own.shard] == nil: // another node has the customer
	case len(own.joins) > 0:
		own.versions = slices.Clone(own.versions)
		l.joined[id] = own
	default:
		l.finish(id, own.shard, own.versions)
	}
	return nil
}

// finish adds a customer with orders to the shard.
func (l *loader) finish(id string, shard int32, versions []orderVersion) {
	if l.orders = settle(versions, l.calendar, l.orders[:0]); len(l.orders) > 0 {
		l.shards[shard].add(id, l.orders)
	}
}

// missing returns the IDs that have joined customers, but were not read yet. It adds them to asked.
func (l *loader) missing(asked map[string]bool) (ids []string) {
	look := func(all life) {
		for _, j := range all.joins {
			if !asked[j.from] && l.ended[j.from] == nil {
				asked[j.from] = true
				ids = append(ids, j.from)
			}
		}
	}
	for _, own := range l.joined {
		look(own)
	}
	for _, lives := range l.ended {
		for _, own := range lives {
			look(own)
		}
	}
	slices.Sort(ids)
	return ids
}

// gather appends all order versions of a person. Of the lives of an ID, a customer has the one that
// ended when the two were joined.
func (l *loader) gather(own *life, to []orderVersion) []orderVersion {
	to = append(to, own.versions...)
	for _, j := range own.joins {
		lives := l.ended[j.from]
		if len(lives) == 0 {
			continue
		}
		nearest := slices.MinFunc(lives, func(a, b life) int { return cmp.Compare(distance(a.until, j.written), distance(b.until, j.written)) })
		start := len(to)
		to = l.gather(&nearest, to)
		for i := start; i < len(to); i++ { // new for the customer at that time; both IDs may have reported the same order
			to[i].written, to[i].joined, to[i].alone = j.written, j.offset, false
		}
	}
	return to
}

func distance(a, b int64) int64 { return max(a-b, b-a) }
