package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

const (
	// fillersPerPage fillers exceed the 4 KiB of orders that a record keeps.
	fillersPerPage = 5
	// fillersOfMerge fillers exceed the 256 KiB that one relay carries.
	fillersOfMerge = 320
	fillerPrefix   = "filler-"
)

// filler returns order i of the orders that make a history long. It takes about 1 KiB. It costs
// nothing and has a discount of one ten-thousandth, so a customer's discount counts the fillers.
func filler(customer string, i int) *footfallv1.Event {
	lines := make([]*footfallv1.Line, 8)
	for k := range lines {
		lines[k] = &footfallv1.Line{ProductId: fmt.Sprintf("%0110d", k), Department: "PASTRY", Quantity: 1, Amount: "0"}
	}
	lines[0].Discount = amount(1)
	return &footfallv1.Event{
		EventId: fmt.Sprint(fillerPrefix, i), CustomerId: customer, Time: timestamppb.New(hourAgo.AddDate(0, 0, -3*(i+1))),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: lines}},
	}
}

// newFillers returns n further fillers under one of the person's IDs.
func (p *person) newFillers(id string, n int) (out []*footfallv1.Event) {
	for range n {
		out = append(out, filler(id, p.fillers))
		p.fillers++
	}
	return out
}

// lengthen adds fillers to the steps, so that an order lies in a page when the next event of its
// step changes it. With merged, the other customer has a long history before it is merged.
func (p *person) lengthen(merged bool) {
	var ofOther []*footfallv1.Event
	if merged {
		ofOther = p.newFillers(p.others[len(p.others)-1], fillersOfMerge)
	}
	for i := range p.steps {
		switch s := &p.steps[i]; {
		case len(s.events) > 1:
			s.what, s.events[1].fillers = pagedChanges, p.newFillers(s.events[1].GetCustomerId(), 2*fillersPerPage)
		case s.what == merges && merged:
			s.what, s.events[0].fillers = merges+inPages, ofOther
		}
	}
}

// addFillers records that fillers are about to be published, or were confirmed.
func (h *history) addFillers(customer string, fillers []*footfallv1.Event, confirmed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := h.record(customer).fillers
	for _, e := range fillers {
		all[e.GetEventId()] = all[e.GetEventId()] || confirmed
	}
}

// checkLongHistories checks that each person lists every confirmed filler once, or none after an
// erase, and that the database has pages of exactly the people who have fillers.
func (l *load) checkLongHistories(n *local.Node) {
	t := l.c.t
	t.Helper()
	var paged []string
	for _, p := range slices.Concat(l.completed, l.active) {
		if p.fillers == 0 {
			continue
		}
		sent, listed := l.history.customers[p.id], l.listFillers(n, p.id)
		var eraseSent, eraseConfirmed bool
		for c, w := range sent.writes {
			if p.erased && c.withdraws != 0 {
				eraseSent, eraseConfirmed = true, w.confirmedAt != 0
			}
		}
		if eraseConfirmed || eraseSent && len(listed) == 0 {
			require.Empty(t, listed, "%s was erased", p.id)
			continue
		}
		for id := range listed {
			require.Contains(t, sent.fillers, id, "%s has a filler that no client sent", p.id)
		}
		for id, confirmed := range sent.fillers {
			require.True(t, listed[id] || !confirmed, "%s: %s was confirmed and is lost", p.id, id)
		}
		if len(listed) > 0 {
			paged = append(paged, p.id)
		}
	}
	require.NotEmpty(t, paged, "no customer has a long history")
	slices.Sort(paged)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	require.NoError(t, local.Await(ctx, func(context.Context) error { // until the next checkpoints
		return equal("the database: the list of customers with pages", l.c.pageOwners(), "the long histories", paged)
	}))
	t.Logf("%d customers have pages", len(paged))
}

// listFillers returns the fillers in a customer's list of orders, which must agree with the totals.
func (l *load) listFillers(n *local.Node, id string) map[string]bool {
	t := l.c.t
	t.Helper()
	listed := map[string]bool{}
	all, err := n.BatchGetCustomers(t.Context(), &footfallv1.BatchGetCustomersRequest{CustomerIds: []string{id}})
	require.NoError(t, err)
	if len(all.GetCustomers()) == 0 {
		return listed
	}
	counted := 0
	for r := (&footfallv1.ListOrdersRequest{CustomerId: id, Limit: 100}); ; {
		list, err := n.ListOrders(t.Context(), r)
		require.NoError(t, err)
		for _, o := range list.GetOrders() {
			if o.GetCounts() {
				counted++
			}
			if strings.HasPrefix(o.GetEventId(), fillerPrefix) {
				require.False(t, listed[o.GetEventId()], "%s has %s twice", id, o.GetEventId())
				listed[o.GetEventId()] = true
			}
		}
		if r.Page = list.GetNextPage(); r.GetPage() == "" {
			break
		}
	}
	require.EqualValues(t, all.GetCustomers()[0].GetLifetime().GetPurchases(), counted, "%s lists other orders than it counts", id)
	return listed
}

// pageOwners returns the IDs that have pages in the database, sorted.
func (c *cluster) pageOwners() (owners []string) {
	t := c.t
	t.Helper()
	conn, err := pgx.Connect(t.Context(), c.StoreURL)
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(t.Context())) }()
	rows, err := conn.Query(t.Context(), `SELECT id FROM footfall_customers`)
	require.NoError(t, err)
	var id []byte
	_, err = pgx.ForEachRow(rows, []any{&id}, func() error {
		if owner := behavior.PageOwner(string(id)); owner != string(id) {
			owners = append(owners, owner)
		}
		return nil
	})
	require.NoError(t, err)
	slices.Sort(owners)
	return slices.Compact(owners)
}
