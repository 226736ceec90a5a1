package chaos

import (
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"
)

// perCustomer is the number of orders of a customer.
const perCustomer = 20

// set is a set of a customer's orders: bit i stands for order i, bit perCustomer + i for its
// correction.
//
// The order costs 2^i ten-thousandths, and after its correction 2^(perCustomer+i). If each order
// counts once, the customer's spend therefore tells which ones do, and with which content. The
// number of purchases tells whether each counts once.
type set uint64

// withCorrections adds the corrections of a set of orders.
func withCorrections(orders set) set { return orders | orders<<perCustomer }

// change is what an event does to a customer: it adds an order or its correction, or withdraws
// orders. A correction replaces its order, and an order that was withdrawn does not come back, in
// whichever order these events arrive.
//
// hides ends only one content of an order. The other one counts if it was added: the order after a
// retract, or a restatement after a void.
type change struct{ adds, withdraws, hides set }

// state is all that has happened to a customer.
type state change

func (s state) with(c change) state {
	return state{s.adds | c.adds, s.withdraws | c.withdraws, s.hides | c.hides}
}

// orders returns the orders that count.
func (s state) orders() set {
	visible := s.adds &^ s.hides
	return visible &^ (visible>>perCustomer | withCorrections(s.withdraws))
}

// history records calls and their answers, by customer:
//
//	write   from the first call that publishes an event until the first answer that shows its change
//	read    an answer of a shard's owner, with exactly these orders
//
// A client whose write got no answer does not know whether the event was accepted. If any later
// answer shows its change, it was. If none does, it was not; or it is lost, if it was confirmed.
type history struct {
	began time.Time

	mu        sync.Mutex // guards what follows
	customers map[string]*record
}

// record is the history of one customer. Times are nanoseconds since the beginning.
type record struct {
	writes map[change]*write
	reads  []read
	// fillers says of each filler that was sent whether it was confirmed.
	fillers map[string]bool
}

type write struct {
	called      int64
	confirmedAt int64 // 0: not confirmed
	client      int
}

// read is an answer: called and returned are the times of the call.
type read struct {
	called, returned int64
	client           int
	orders           set
}

func newHistory() *history { return &history{began: time.Now(), customers: map[string]*record{}} }

func (h *history) now() int64 { return time.Since(h.began).Nanoseconds() }

func (h *history) record(customer string) *record {
	p := h.customers[customer]
	if p == nil {
		p = &record{writes: map[change]*write{}, fillers: map[string]bool{}}
		h.customers[customer] = p
	}
	return p
}

// write records that a client is about to publish an event, maybe again. The change is empty for an
// event that adds and withdraws nothing.
func (h *history) write(customer string, client int, c change) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.record(customer); p.writes[c] == nil && c != (change{}) {
		p.writes[c] = &write{called: h.now(), client: client}
	}
}

// confirm records that an event was accepted.
func (h *history) confirm(customer string, c change) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if w := h.record(customer).writes[c]; w != nil && w.confirmedAt == 0 {
		w.confirmedAt = h.now()
	}
}

// read records the answer to a query that was sent at the time called.
func (h *history) read(customer string, client int, called int64, orders set) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.record(customer)
	p.reads = append(p.reads, read{called, h.now(), client, orders})
}

// counts returns the numbers of writes, confirmed writes and reads.
func (h *history) counts() (writes, confirmed, reads int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.customers {
		writes += len(p.writes)
		reads += len(p.reads)
		for _, w := range p.writes {
			if w.confirmedAt != 0 {
				confirmed++
			}
		}
	}
	return writes, confirmed, reads
}

// model is a customer for the checker. The input is a change, empty for a read, which returns the
// orders that count.
var model = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(before, in, out any) (bool, any) {
		s, c := before.(state), in.(change)
		if c == (change{}) {
			return out.(set) == s.orders(), s
		}
		return true, s.with(c)
	},
	Hash: func(s any) uint64 { return uint64(s.(state).adds)<<20 ^ uint64(s.(state).withdraws^s.(state).hides) },
	DescribeOperation: func(in, out any) string {
		if c := in.(change); c != (change{}) {
			return c.String()
		}
		return fmt.Sprintf("read %b", out)
	},
	DescribeState: func(s any) string { return fmt.Sprintf("%b", s.(state).orders()) },
}

// shown returns when the first answer shows a change, which is its end for the checker. It is never
// for an order that no answer has; needed is false then. A withdrawal may be needed all the same:
// answers that overlap may have the order and not.
func (p *record) shown(c change) (at int64, needed bool) {
	first := func(orders set, has bool, after int64) int64 {
		at := int64(math.MaxInt64)
		for _, r := range p.reads {
			if (r.orders&orders != 0) == has && r.called > after {
				at = min(at, r.returned)
			}
		}
		return at
	}
	if c.adds != 0 {
		at = first(c.adds, true, -1)
		return at, at != math.MaxInt64
	}
	if c.hides != 0 {
		seen := first(c.hides, true, -1)
		return first(c.hides, false, seen), seen != math.MaxInt64
	}
	at = math.MaxInt64
	for rest := c.withdraws; rest != 0; rest &= rest - 1 {
		order := withCorrections(rest & -rest)
		at = min(at, first(order, false, first(order, true, -1)))
	}
	return at, true
}

// operations returns the customer's history for the checker.
func (p *record) operations() (out []porcupine.Operation) {
	last := 0
	for _, r := range p.reads {
		last = max(last, r.client)
		out = append(out, porcupine.Operation{ClientId: r.client, Input: change{}, Call: r.called, Output: r.orders, Return: r.returned})
	}
	for c, w := range p.writes {
		if at, needed := p.shown(c); needed {
			last++
			out = append(out, porcupine.Operation{ClientId: last, Input: c, Call: w.called, Output: set(0), Return: max(at, w.called)})
		}
	}
	return out
}

// checkLimit bounds the checker's time for one customer; if it expires the test fails. The checker
// usually needs milliseconds, since every answer identifies all events.
const checkLimit = 20 * time.Second

// check checks the history of every customer. final holds their orders at the end of the test.
func (h *history) check(t *testing.T, final map[string]set) {
	t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	for customer, p := range h.customers {
		p.checkFinal(t, customer, final[customer])
		result, info := porcupine.CheckOperationsVerbose(model, p.operations(), checkLimit)
		if result != porcupine.Ok {
			path := visualize(t, customer, info)
			require.Equal(t, porcupine.Ok, result, "%s is not linearizable: %s\n%s", customer, path, p)
		}
	}
}

// checkFinal checks that a customer has every confirmed order, with its last content, and none that
// was withdrawn.
func (p *record) checkFinal(t *testing.T, customer string, final set) {
	t.Helper()
	var sent state
	for c := range p.writes {
		sent = sent.with(c)
	}
	require.Zero(t, final&^sent.adds, "%s has orders that no client sent: %b\n%s", customer, final, p)
	for c, w := range p.writes {
		if w.confirmedAt == 0 {
			continue
		}
		require.Zero(t, final&(withCorrections(c.withdraws)|c.hides), "%s: %s was confirmed, and the customer has %b\n%s", customer, c, final, p)
		if c.adds&^(withCorrections(sent.withdraws)|sent.hides) != 0 {
			require.NotZero(t, final&withCorrections(c.adds), "%s: %s was confirmed and is lost\n%s", customer, c, p)
		}
	}
}
