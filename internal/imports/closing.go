package imports

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"footfall/messages"
)

// The reasons why the cluster counts other money than the files. Refused events have their own.
const (
	reasonNewer       = "the cluster has a newer version"
	reasonMissing     = "in the cluster, but not in the files"
	reasonRefunds     = "refunds that came live or with another import"
	reasonErased      = "the customer was erased"
	reasonEarly       = "dated ahead of the cluster's clock: counts when its day is near"
	reasonUnexplained = "unexplained"
)

// ledger has the cluster's money by year × 12 + month.
type ledger map[int]*account

// account is the money of a month. Sales and refunds are positive.
type account struct {
	orders, sales, refunds, held int64
	// named has the known parts of the files' total less the cluster's, by reason.
	named map[string]int64
	// file and skipped come from the files.
	file    int64
	skipped map[string]int64
}

func newAccount() *account { return &account{named: map[string]int64{}, skipped: map[string]int64{}} }

func (l ledger) of(t time.Time) *account {
	year, month, _ := t.Date()
	key := year*12 + int(month) - 1
	if l[key] == nil {
		l[key] = newAccount()
	}
	return l[key]
}

// name explains a difference. Without a reason it stays unexplained.
func (a *account) name(reason string, amount int64) {
	if reason != "" && amount != 0 {
		a.named[reason] += amount
	}
}

// account enters the cluster's records of a group into the ledger, and names the differences to the
// files. It is meaningful once the import has run.
func (c *comparison) account(g *group) {
	for _, r := range g.records {
		switch {
		case r.origin == inFiles:
			c.accountFile(r)
		case r.state != counts || r.match != nil && r.match.state == unknown:
		case r.match != nil:
			c.count(r, c.reasonFor(r.match), true)
		case r.fate == isOverruled:
			c.count(r, reasonNewer, r.twin != nil)
		case r.fate == isMissing:
			c.count(r, reasonMissing, false)
		case r.fate == isMoved || r.fate == isWithdrawn: // but it still counts
			c.count(r, "", false)
			c.listUnexplained(r.twin, r)
		case r.order != "":
			if o := g.inCluster(r.customer, r.order, false); o != nil && o.fate == isMissing {
				c.count(r, reasonMissing, false)
			} else if o != nil && (o.twin != nil || o.match != nil && o.match.state != unknown) {
				c.count(r, reasonRefunds, false)
			}
		}
	}
}

// reasonFor returns why the cluster may differ from a record of the files, or "".
func (c *comparison) reasonFor(f *record) string {
	if f.fate == isOverruled || f.match != nil && c.isNewer(f.match) {
		return reasonNewer
	}
	if f.match != nil && f.match.origin == thisImport {
		return ""
	}
	return c.refused[f.id]
}

func (c *comparison) accountFile(f *record) {
	r, reason := f.match, c.reasonFor(f)
	counted := r != nil && r.state == counts
	if f.state == counts && reason != "" {
		c.ledger.of(c.fileTime(f.at)).name(reason, f.signed())
	}
	if reason == "" && (f.state == counts && (!counted || r.amount != f.amount) || f.state != counts && f.state != unknown && counted && r.match == f) {
		c.listUnexplained(f, r)
	}
}

// listUnexplained lists an order that differs for no known reason. Before the import has run, that
// is the usual case, and not worth a list.
func (c *comparison) listUnexplained(file, cluster *record) {
	if c.refused != nil {
		c.list(unexplainedList, file, cluster, "")
	}
}

// count enters a record of the cluster. inFiles says that the files have it, too.
func (c *comparison) count(r *record, reason string, inFiles bool) {
	a := c.ledger.of(c.fileTime(r.at))
	switch {
	case !r.refund:
		a.orders, a.sales = a.orders+1, a.sales+r.amount
		a.name(reason, -r.amount)
	case !inFiles:
		a.refunds += r.applied
		a.name(reason, r.applied)
	default:
		a.refunds, a.held = a.refunds+r.applied, a.held+r.held
		a.name(reason, r.amount)
		a.name(reasonRefunds, r.applied+r.held-r.amount) // which cover it
		if r.held > 0 {
			c.list(heldList, r.match, r, "")
		}
	}
}

// closing sets the ledger against the files' money. It also returns the sum of the unexplained
// differences of all months, without their signs.
func (c *comparison) closing() (_ *Closing, unexplained int64) {
	months := map[string]*account{}
	for key, a := range c.ledger {
		months[time.Date(key/12, time.Month(key%12+1), 1, 0, 0, 0, 0, time.UTC).Format("2006-01")] = a
	}
	for _, m := range c.history.Months {
		a := cmp.Or(months[monthLabel(&m)], newAccount())
		months[monthLabel(&m)] = a
		revenue, refunded := m.File()
		a.file = revenue - refunded
		for _, s := range m.Skipped {
			a.skipped[s.Reason] += s.Revenue - s.Refunded
		}
	}
	out := &Closing{Months: []Balance{}, Held: c.lists[heldList].summary(), Unexplained: c.lists[unexplainedList].summary()}
	total := newAccount()
	for _, label := range slices.Sorted(maps.Keys(months)) {
		a := months[label]
		rest := a.difference() - sum(a.named)
		a.name(reasonUnexplained, rest)
		unexplained += max(rest, -rest)
		out.Months = append(out.Months, a.balance(label))
		total.add(a)
	}
	out.Total = total.balance(totalLabel)
	return out, unexplained
}

func (a *account) difference() int64 { return a.file - (a.sales - a.refunds) - sum(a.skipped) + a.held }

func (a *account) add(other *account) {
	a.orders, a.sales, a.refunds = a.orders+other.orders, a.sales+other.sales, a.refunds+other.refunds
	a.held, a.file = a.held+other.held, a.file+other.file
	for reason, amount := range other.named {
		a.named[reason] += amount
	}
	for reason, amount := range other.skipped {
		a.skipped[reason] += amount
	}
}

func (a *account) balance(label string) Balance {
	money := messages.FormatMoney
	return Balance{
		Month: label, File: money(a.file), Counted: money(a.sales - a.refunds), Orders: a.orders, Sales: money(a.sales), Refunds: money(-a.refunds),
		Skipped: money(sum(a.skipped)), Held: money(-a.held), Difference: money(a.difference()), SkippedBy: parts(a.skipped), DifferenceBy: parts(a.named),
	}
}

func sum(amounts map[string]int64) (total int64) {
	for _, amount := range amounts {
		total += amount
	}
	return total
}

func parts(amounts map[string]int64) []Part {
	list := []Part{}
	for _, reason := range slices.Sorted(maps.Keys(amounts)) {
		if amounts[reason] != 0 {
			list = append(list, Part{reason, messages.FormatMoney(amounts[reason])})
		}
	}
	return list
}
