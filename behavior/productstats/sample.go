package productstats

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"footfall/behavior"
)

// The limits of a sample. At the limits it takes about 40 MB.
const (
	maxCustomers = 50_000
	maxPurchases = 2_000_000
	maxProducts  = 150_000
	// maxPerCustomer is the number of a customer's newest purchases that a sample keeps.
	maxPerCustomer = 20_000
)

// allHashes is the number of hashes of customer IDs.
const allHashes = 1 << 32

// IsPurchase reports whether a line item of an order that counts is a purchase: it names a product,
// was not fully refunded, and is no deduction such as a coupon.
func IsPurchase(l *behavior.OrderLine) bool {
	return l.ProductID != "" && l.Amount >= 0 && l.Counts()
}

// Purchase is a product that a customer has bought on a day.
type Purchase struct {
	ProductID string
	Day       int32
}

// Sample has the purchases of a random share of the customers, without their IDs. When it exceeds
// its limits, it drops the customers whose IDs have the highest hashes. It is not safe for
// concurrent use.
type Sample struct {
	// Offered is the share of the shop's customers that were passed to Add or Merge. It is 1 unless
	// the caller sets it.
	Offered float64

	through int32
	// threshold is the lowest hash of the customers who are left out.
	threshold uint64
	// hashes and ends have an element per customer. The purchases of a customer are sorted by day,
	// and end before purchases[ends[i]].
	hashes    []uint32
	ends      []int32
	purchases []purchase
	// products has the products in the order of their numbers, and numbers has these by ID.
	products []productName
	numbers  map[string]int32

	orders []behavior.Order
	lines  []behavior.OrderLine
}

// purchase is a [Purchase] with the product's number in its sample.
type purchase struct{ Day, Product int32 }

type productName struct{ ID, Department string }

// NewSample returns an empty sample that ignores the purchases after a day.
func NewSample(through int32) *Sample {
	return &Sample{Offered: 1, through: through, threshold: allHashes, numbers: map[string]int32{}}
}

// Day returns the last day whose purchases the sample has.
func (s *Sample) Day() int32 { return s.through }

// Extend lets the sample take purchases up to a day from now on, if that is later than its day.
func (s *Sample) Extend(through int32) { s.through = max(s.through, through) }

// Share returns the share of the shop's customers that the sample has.
func (s *Sample) Share() float64 { return s.Offered * float64(s.threshold) / allHashes }

// Fill returns how full the sample is, from 0 to 1. It is 1 once customers were dropped.
func (s *Sample) Fill() float64 {
	if s.threshold < allHashes {
		return 1
	}
	return s.load()
}

func (s *Sample) load() float64 {
	return max(float64(len(s.ends))/maxCustomers, float64(len(s.purchases))/maxPurchases, float64(len(s.products))/maxProducts)
}

func hashOf(customerID string) uint32 { return uint32(xxhash.Sum64String(customerID)) }

// Wants reports whether Add would read the history of a customer.
func (s *Sample) Wants(customerID string) bool { return uint64(hashOf(customerID)) < s.threshold }

// Add adds the purchases of a customer, if the sample wants them. It ignores a shared ID, which is
// no person. It keeps no reference to its arguments.
func (s *Sample) Add(customerID string, h behavior.History) {
	if !s.Wants(customerID) || !h.Record.HasOrders() || h.Record.Shared() {
		return
	}
	s.orders = h.Orders(s.orders[:0])
	defer clear(s.orders)
	start := len(s.purchases)
	for i := range s.orders {
		o := &s.orders[i]
		if o.Day > s.through || !o.Counts() {
			continue
		}
		s.lines = o.Lines(s.lines)
		for j := range s.lines {
			if l := &s.lines[j]; IsPurchase(l) {
				s.purchases = append(s.purchases, purchase{o.Day, s.number(productName{l.ProductID, l.Department})})
			}
		}
	}
	own := s.purchases[start:]
	slices.SortFunc(own, func(a, b purchase) int {
		if a.Day != b.Day {
			return int(a.Day - b.Day)
		}
		return int(a.Product - b.Product)
	})
	own = slices.Compact(own)
	if s.purchases = append(s.purchases[:start], own[max(0, len(own)-maxPerCustomer):]...); len(own) > 0 {
		s.endCustomer(hashOf(customerID))
		s.shrink()
	}
}

func (s *Sample) endCustomer(hash uint32) {
	s.hashes, s.ends = append(s.hashes, hash), append(s.ends, int32(len(s.purchases)))
}

// number returns the number of a product, and adds the product if it is new.
func (s *Sample) number(p productName) int32 {
	n, known := s.numbers[p.ID]
	if !known {
		n, p = int32(len(s.products)), productName{strings.Clone(p.ID), strings.Clone(p.Department)}
		s.products, s.numbers[p.ID] = append(s.products, p), n
	}
	return n
}

// Merge adds the customers of another sample, such as another shard's, which must be different ones.
// The later of the two days applies.
func (s *Sample) Merge(other *Sample) {
	s.Extend(other.through)
	if other.threshold < s.threshold {
		s.thin(other.threshold)
	}
	s.copyCustomers(other)
	s.shrink()
}

// shrink drops customers until the sample is within its limits.
func (s *Sample) shrink() {
	for s.load() > 1 {
		s.thin(s.threshold * 2 / 3)
	}
}

// thin drops the customers from a hash on, and the products that only they have bought.
func (s *Sample) thin(threshold uint64) {
	old := *s
	// The purchases that stay overwrite entries that the loop has already read.
	s.threshold, s.hashes, s.ends, s.purchases, s.products = threshold, nil, nil, s.purchases[:0], nil
	clear(s.numbers)
	s.copyCustomers(&old)
}

// copyCustomers adds the customers of another sample whose hashes are below the threshold.
func (s *Sample) copyCustomers(from *Sample) {
	numbers := slices.Repeat([]int32{-1}, len(from.products))
	for i, own := range from.customers(from.through) {
		if uint64(from.hashes[i]) >= s.threshold {
			continue
		}
		for _, p := range own {
			if numbers[p.Product] < 0 {
				numbers[p.Product] = s.number(from.products[p.Product])
			}
			s.purchases = append(s.purchases, purchase{p.Day, numbers[p.Product]})
		}
		s.endCustomer(from.hashes[i])
	}
}

// customers yields the index and the purchases up to a day of each customer who has some.
func (s *Sample) customers(through int32) iter.Seq2[int, []purchase] {
	return func(yield func(int, []purchase) bool) {
		start := int32(0)
		for i, end := range s.ends {
			if own, _ := splitAfter(s.purchases[start:end], through); len(own) > 0 && !yield(i, own) {
				return
			}
			start = end
		}
	}
}

// splitAfter splits a customer's purchases into those up to a day and the later ones.
func splitAfter(own []purchase, day int32) (before, after []purchase) {
	n, _ := slices.BinarySearchFunc(own, day+1, func(p purchase, day int32) int { return cmp.Compare(p.Day, day) })
	return own[:n], own[n:]
}

// Comeback has a customer's purchases up to a day, and on the next shopping day.
type Comeback struct {
	// Customer is the hash of the customer's ID.
	Customer   uint32
	past, next []purchase
}

// Comebacks yields the customers who have bought both up to a day and within a horizon after it, in
// days.
func (s *Sample) Comebacks(day, horizon int32) iter.Seq[Comeback] {
	return func(yield func(Comeback) bool) {
		for i, own := range s.customers(min(s.through, day+horizon)) {
			if past, later := splitAfter(own, day); len(past) > 0 && len(later) > 0 {
				if next, _ := splitAfter(later, later[0].Day); !yield(Comeback{s.hashes[i], past, next}) {
					return
				}
			}
		}
	}
}

// PastCount returns the number of the purchases up to the day.
func (c Comeback) PastCount() int { return len(c.past) }

// Purchases returns the purchases of one of the sample's comebacks, sorted by day.
func (s *Sample) Purchases(c Comeback) (past, next []Purchase) {
	all := make([]Purchase, 0, len(c.past)+len(c.next))
	for _, p := range slices.Concat(c.past, c.next) {
		all = append(all, Purchase{s.products[p.Product].ID, p.Day})
	}
	return all[:len(c.past)], all[len(c.past):]
}
