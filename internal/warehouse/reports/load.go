package reports

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/parquet-go/parquet-go"

	"footfall/behavior"
	"footfall/internal/warehouse"
)

// people has the customers of a shard with their orders, in about ten bytes an order.
type people struct {
	shard int32
	data  packed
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
		data = data.add(zigzag(o.Offset-last.Offset), uint64(o.Ordinal)<<indexBits|uint64(o.Index))
		last = o
	}
	p.data = data.closed()
}

// indexBits is enough for the index of an event in its message.
const indexBits = 24

// all yields the customers in order of their IDs. Each is valid until the next one.
func (p *people) all() iter.Seq[*Customer] {
	return func(yield func(*Customer) bool) {
		var c Customer
		for at := 0; at < len(p.data)-slack; {
			var length, count uint64
			length, count, at = p.data.next(at)
			c.ID, c.Orders = string(p.data[at:at+int(length)]), c.Orders[:0]
			at += int(length)
			o := Order{Shard: p.shard}
			for range count {
				var gap, paid, offset, index uint64
				gap, paid, at = p.data.next(at)
				offset, index, at = p.data.next(at)
				o.Day, o.Paid, o.Offset = o.Day+int32(unzigzag(gap)), Money(paid), o.Offset+unzigzag(offset)
				o.Index, o.Ordinal = int32(index&(1<<indexBits-1)), int32(index>>indexBits)
				c.Orders = append(c.Orders, o)
			}
			if !yield(&c) {
				return
			}
		}
	}
}

// orderRow has the columns of the table orders that the history needs.
type orderRow struct {
	customer, event string
	at              int64 // Unix milliseconds
	counts          bool
	Order
}

// Columns implements warehouse.Scanner.
func (*orderRow) Columns() []string {
	return []string{"customer_id", "event_id", "time", "counts", "amount", "repaid", "shard", "log_offset", "log_index", "ordinal"}
}

// Scan implements warehouse.Scanner.
func (r *orderRow) Scan(column int, v parquet.Value) {
	switch column {
	case 0:
		r.customer = string(v.ByteArray())
	case 1:
		r.event = string(v.ByteArray())
	case 2:
		r.at = v.Int64() / 1000
	case 3:
		r.counts = v.Boolean()
	case 4:
		r.Paid = Money(v.Int64())
	case 5:
		r.Paid -= Money(v.Int64())
	default:
		r.scanPosition(column-6, v)
	}
}

// scanPosition takes the value of shard, log_offset, log_index or ordinal, in this order.
func (o *Order) scanPosition(column int, v parquet.Value) {
	switch column {
	case 0:
		o.Shard = v.Int32()
	case 1:
		o.Offset = v.Int64()
	case 2:
		o.Index = v.Int32()
	case 3:
		o.Ordinal = v.Int32()
	}
}

// past is the history of the customers of some shards.
type past map[int32]*people

func (p past) numbers() (out []int) {
	for shard := range p {
		out = append(out, int(shard))
	}
	return out
}

// load reads the orders that count of the customers of some shards.
func (o *Options) load(ctx context.Context, shards []int) (past, error) {
	files, err := o.Files(ctx, shards, warehouse.Orders.Name)
	if err != nil {
		return nil, err
	}
	withdrawals, err := o.Files(ctx, shards, warehouse.Withdrawals.Name)
	if err != nil {
		return nil, err
	}
	withdrawn, err := warehouse.ReadWithdrawn(ctx, o.Warehouse, withdrawals, func(w *warehouse.Withdrawal) bool { return slices.Contains(shards, int(w.Shard)) })
	if err != nil {
		return nil, err
	}
	all := past{}
	for _, shard := range shards {
		all[int32(shard)] = &people{shard: int32(shard), data: packed{}.closed()}
	}
	var orders []Order
	return all, rowsOf(ctx, o.Warehouse, files, func(r *orderRow) string { return r.customer }, func(id string, rows []orderRow) error {
		rows = slices.DeleteFunc(rows, func(r orderRow) bool {
			return !r.counts || withdrawn.Has(id, behavior.Purchase, r.event, r.Offset, r.Index)
		})
		if len(rows) == 0 || all[rows[0].Shard] == nil {
			return nil
		}
		slices.SortFunc(rows, func(a, b orderRow) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.event, b.event)) })
		orders = orders[:0]
		for _, r := range rows {
			r.Day = o.Calendar.Day(r.at)
			orders = append(orders, r.Order)
		}
		all[rows[0].Shard].add(id, orders)
		return nil
	})
}
