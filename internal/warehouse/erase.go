package warehouse

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"footfall/actors/fold"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// applied is the result of an event that counts.
const applied = "applied"

// Erasure is a pending deletion of a customer's rows up to the erase event.
type Erasure struct {
	Customer string `json:"customer"`
	Shard    int32  `json:"shard"`
	Offset   int64  `json:"offset"`
	Index    int32  `json:"index"`
	// Since is when the writer read the event.
	Since time.Time `json:"since"`
	// KeepAfter is the time in Unix milliseconds after which events stay; 0 if none do.
	KeepAfter int64 `json:"keep_after,omitempty"`
}

func newErasure(row *Event, relay *footfallv1.Relay, now time.Time) Erasure {
	e := Erasure{Customer: strings.Clone(row.CustomerID), Shard: row.Shard, Offset: row.LogOffset, Index: row.LogIndex, Since: now.UTC()}
	if fold.KeepsNewer(relay) {
		e.KeepAfter = row.Time.UnixMilli()
	}
	return e
}

// keeps reports whether a covered row of the table events stays. The merge has written newer orders
// again, and the row of an identify event may hold an older history.
func (e *Erasure) keeps(kind string, at int64) bool {
	return e.KeepAfter != 0 && at > e.KeepAfter && kind != behavior.Purchase.String() && kind != behavior.Identify.String()
}

// deletes reports whether a row of the customer must go. at is its time in Unix milliseconds.
func (e *Erasure) deletes(shard int32, offset int64, index int32, kind string, at int64) bool {
	keptRedirect := kind == replacementKind && offset == e.Offset && index == e.Index
	return e.covers(shard, offset, index) && !e.keeps(kind, at) && !keptRedirect
}

// covers reports whether a row of the customer must be deleted. Rows after the erase event belong
// to a new customer.
func (e *Erasure) covers(shard int32, offset int64, index int32) bool {
	return shard == e.Shard && (offset < e.Offset || offset == e.Offset && index <= e.Index)
}

// eraseKind is the kind of erase events. These rows and the customer's withdrawals stay until all
// files are rewritten, because readers use them to hide the customer's remaining rows.
const eraseKind = "erase"

// redactor removes the data of erased customers from the events of a shard that arrive after the
// erasure: refused events, repeats and the relays of a merge.
type redactor struct {
	load func() (*footfallv1.CheckpointMeta, error)
	// erased has the tombstones of a checkpoint, and next is the first offset after it.
	erased   func(id string, at int64) (until int64, erased bool)
	next     uint64
	calendar *behavior.Calendar
}

// redact returns the event, or a copy without the data that an erasure covers.
func (r *redactor) redact(e *logscan.Event) (*logscan.Event, error) {
	blank := func(reason string) *logscan.Event {
		return &logscan.Event{Position: e.Position, Record: e.Record, Outcome: e.Outcome, Reason: reason}
	}
	if strings.HasPrefix(e.Reason, fold.ErasedReason) {
		return blank(e.Reason), nil
	}
	relay := e.Control.GetRelay()
	ignored := e.Outcome == behavior.Repeated.String() || e.Outcome == behavior.Refused.String()
	merge := relay != nil && (relay.GetLink() || relay.MergeState != nil || len(relay.GetPages()) > 0)
	if !ignored && !merge || e.Event.GetTime() == nil {
		return e, nil
	}
	if e.Position.Offset >= r.next {
		meta, err := r.load()
		if err != nil {
			return nil, err
		}
		r.erased, r.next = fold.ErasedUntilIn(meta), meta.GetNextOffset()
	}
	until, erased := r.erased(e.CustomerID, e.Event.GetTime().AsTime().UnixMilli())
	if !erased {
		return e, nil
	}
	if e.Outcome == behavior.Joined.String() { // its changes have only the newer orders
		joined := *e
		joined.Raw = nil
		var err error
		if newer := fold.NewerPart(relay, until, r.calendar); newer != nil { // a rebuild needs it
			joined.Raw, err = (&footfallv1.Control{Kind: &footfallv1.Control_Relay{Relay: newer}}).MarshalVT()
		}
		return &joined, err
	}
	out := blank("") // the reason may quote the event
	if e.Outcome == behavior.Redirected.String() && len(e.Changes.Orders) > 0 {
		out.CustomerID, out.Changes = e.CustomerID, e.Changes // they only withdraw the orders that have moved
	}
	return out, nil
}

// maxEraseDelay limits the interval while an erase waits to be written, because reports and views
// show the customer until then.
const maxEraseDelay = time.Minute

// ErasedWithin is the deadline for deleting an erased customer's rows from all files. The writer
// starts after half of it, because rewriting files for many customers costs as much as for one.
const ErasedWithin = 24 * time.Hour

func (g *group) erasureDue(now time.Time) bool {
	for e := range g.catalog.erasures {
		if now.Sub(e.Since) >= ErasedWithin/2 {
			return true
		}
	}
	return false
}

func (g *group) pendingErasures() []Erasure { return slices.Collect(maps.Keys(g.catalog.erasures)) }

// erase rewrites the files that hold rows of erased customers.
func (g *group) erase(ctx context.Context) error {
	if !g.erasureDue(g.Now()) {
		return nil
	}
	erasures := g.pendingErasures() // a flush may add more, whose markers have to stay
	batch := merges{group: g}
	for _, f := range g.catalog.list() { // in order of the tables, so lines go before orders, and withdrawals last
		if g.hasFlush() {
			if err := g.writePending(ctx); err != nil {
				return err
			}
		}
		drop := dropErased(erasures, f.Table, true)
		has, err := g.Warehouse.has(ctx, f.File, drop)
		if err != nil {
			return err
		}
		if has {
			if err := batch.add(ctx, []FileInfo{f}, drop); err != nil {
				return err
			}
		}
	}
	if err := batch.commit(ctx); err != nil {
		return err
	}
	return g.commit(ctx, &change{erased: erasures})
}

// has reports whether a file has rows of the customers of a filter.
func (w *Warehouse) has(ctx context.Context, f File, drop *filter) (bool, error) {
	if drop == nil {
		return false, nil
	}
	content, size, err := w.files.open(ctx, f.Path())
	if err != nil {
		return false, err
	}
	defer func() { _ = content.Close() }() // only read
	file, err := parquet.OpenFile(content, size)
	if err != nil {
		return false, err
	}
	for _, group := range file.RowGroups() {
		if has, err := drop.concernsGroup(group); err != nil || has {
			return true, err
		}
	}
	return false, nil
}

// filter selects the rows to delete from a table. A nil filter selects none.
type filter struct {
	// erasures has the customers whose rows drops may select.
	erasures map[string][]Erasure
	drops    func(parquet.Row) bool
}

// concerns reports whether the filter may drop rows of a customer.
func (f *filter) concerns(customer string) bool { return f != nil && f.erasures[customer] != nil }

// concernsGroup reports whether the filter may drop rows of a row group.
func (f *filter) concernsGroup(group parquet.RowGroup) (bool, error) {
	if f == nil {
		return false, nil
	}
	for id := range f.erasures {
		if from, to, err := rowsOf(group, id); err != nil || from < to {
			return true, err
		}
	}
	return false, nil
}

// dropErased returns a filter for the rows to delete from a table, or nil if there are none. With
// dropMarkers it also matches erase events, withdrawals, and the orders that tie withdrawals to lines.
func dropErased(erasures []Erasure, table string, dropMarkers bool) *filter {
	schema := layouts[table].schema
	if len(erasures) == 0 || !layouts[table].hasCustomers() || (table == Withdrawals.Name || table == Orders.Name) && !dropMarkers {
		return nil
	}
	column := func(name string) int {
		if leaf, ok := schema.Lookup(name); ok {
			return leaf.ColumnIndex
		}
		return -1
	}
	customer, shard, offset, index, kind := column(customerColumn), column("shard"), column("log_offset"), column("log_index"), column("kind")
	dated := -1
	if table == Events.Name {
		dated = column("time")
	}
	f := &filter{erasures: map[string][]Erasure{}}
	for _, e := range erasures {
		f.erasures[e.Customer] = append(f.erasures[e.Customer], e)
	}
	f.drops = func(row parquet.Row) bool {
		var (
			id, kindName        []byte
			at, in, pos, millis int64
		)
		for _, v := range row {
			switch v.Column() {
			case kind:
				if kindName = v.ByteArray(); !dropMarkers && string(kindName) == eraseKind {
					return false
				}
			case dated:
				millis = v.Int64() / 1000
			case customer:
				id = v.ByteArray()
			case shard:
				in = int64(v.Int32())
			case offset:
				at = v.Int64()
			case index:
				pos = int64(v.Int32())
			}
		}
		for _, e := range f.erasures[string(id)] {
			if e.deletes(int32(in), at, int32(pos), string(kindName), millis) {
				return true
			}
		}
		return false
	}
	return f
}
