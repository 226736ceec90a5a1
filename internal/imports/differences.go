package imports

import (
	"cmp"
	"context"
	"encoding/csv"
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"footfall/internal/datasets/spill"
	"footfall/messages"
)

// The lists of a comparison. The first three say what an import does, and the others what remains.
const (
	changedList = iota
	movedList
	withdrawnList
	newerList
	missingList
	heldList
	unexplainedList
	listCount
)

var listNames = [listCount]string{"changed", "moved", "withdrawn", "newer", "missing", "held", "unexplained"}

// maxFirst is the length of [OrderList].First.
const maxFirst = 10

// orderList collects the orders that differ in one way.
type orderList struct {
	amount int64
	// first has the earliest orders, and all has every order with its fields separated by NUL.
	first []Difference
	all   *spill.List
}

// list adds an order to a list. One of its two records may be nil.
func (c *comparison) list(name int, file, cluster *record, note string) {
	r := cmp.Or(cluster, file)
	if r.state != counts && file != nil {
		r = file
	}
	d := Difference{
		Order: strings.Clone(r.id), Customer: strings.Clone(r.customer), Time: c.fileTime(r.at).Format(minuteLayout), Cluster: describeRecord(cluster), File: describeRecord(file),
	}
	if file != nil && cluster != nil && file.state == counts && cluster.state == counts {
		if !cluster.belongsTo(file.customer) {
			d.File += " for " + file.customer
		}
		if file.id != cluster.id {
			d.File += " as " + file.id
		}
		if !c.sameTime(file, cluster) {
			d.File += " at " + c.fileTime(file.at).Format(minuteLayout)
		}
		if !sameStore(file, cluster) {
			d.Cluster, d.File = d.Cluster+" in "+cluster.store, d.File+" in "+file.store
		}
	}
	d.File += note
	l := &c.lists[name]
	c.tied = c.tied || name < newerList && cluster != nil && cluster.origin == otherImport && cluster.version == c.asOfMs
	if name == heldList {
		d.Cluster, l.amount = messages.FormatMoney(r.held)+" held", l.amount-r.held
	} else {
		l.amount += r.signed()
	}
	l.all.Add(nil, []byte(strings.Join([]string{d.Order, d.Customer, d.Time, d.Cluster, d.File}, "\x00")))
	at, _ := slices.BinarySearchFunc(l.first, d, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Order, b.Order), cmp.Compare(a.Customer, b.Customer))
	})
	if at < maxFirst {
		l.first = slices.Insert(l.first[:min(len(l.first), maxFirst-1)], at, d)
	}
}

func describeRecord(r *record) string {
	if r == nil {
		return "none"
	}
	if r.state != counts {
		return [...]string{cancelled: "cancelled", unpaid: "unpaid", excluded: "skipped", unknown: "unreadable"}[r.state]
	}
	if r.refund {
		return "refund of " + messages.FormatMoney(r.amount)
	}
	return messages.FormatMoney(r.amount)
}

func (l *orderList) summary() OrderList {
	return OrderList{Count: l.all.Len(), Amount: messages.FormatMoney(l.amount), First: append([]Difference{}, l.first...)}
}

// WriteDifferences writes all orders of the lists in [Comparison] and [Closing] as CSV.
func (i *Import) WriteDifferences(ctx context.Context, to io.Writer) error {
	w := csv.NewWriter(to)
	if err := w.Write([]string{"difference", "order", "customer_id", "time", "cluster", "file"}); err != nil {
		return err
	}
	for n, name := range listNames {
		c := i.plan
		if n >= newerList && i.check != nil {
			c = i.check
		} else if c == nil || n >= heldList {
			continue
		}
		err := c.lists[n].all.Each(func(_, entry []byte) error {
			return cmp.Or(ctx.Err(), w.Write(append([]string{name}, strings.Split(string(entry), "\x00")...)))
		})
		if err != nil {
			return err
		}
	}
	w.Flush()
	return w.Error()
}

func plural(n int64, noun string) string {
	return humanize.Comma(n) + " " + english.PluralWord(int(n), noun, "")
}
