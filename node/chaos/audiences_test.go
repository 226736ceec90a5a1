package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// quietAfter is the time without an order after which customers enter the audience quiet.
const quietAfter = 10 * time.Minute

// audiencesFile writes rules that the load makes true and false often: odd changes with each order,
// quiet also when time passes.
func (c *cluster) audiencesFile() string {
	c.t.Helper()
	var odd []string
	for n := 1; n <= perCustomer; n += 2 {
		odd = append(odd, fmt.Sprintf("purchases == %d", n))
	}
	path := filepath.Join(c.dir, "audiences.yaml")
	require.NoError(c.t, os.WriteFile(path, fmt.Appendf(nil, "audiences:\n  - {name: odd, where: %s}\n  - {name: quiet, where: since(purchase) > minutes(%g)}\n",
		strings.Join(odd, " || "), quietAfter.Minutes()), 0o600))
	return path
}

// destination returns the configuration of a webhook that gets all transitions.
func destination(url string) string {
	all, _ := json.Marshal([]map[string]any{{
		"name": "hook", "url": url, "secret": webhookSecret, "causes": []string{"event", "time", "rule", "merge", "correction", "import", "erase"},
	}})
	return string(all)
}

// awaitDestination waits until the destination has a position in every shard: it gets all
// transitions from then on.
func (c *cluster) awaitDestination() {
	c.t.Helper()
	client := footfallv1.NewAudienceServiceClient(c.nodes[0].Conn)
	require.NoError(c.t, local.Await(c.t.Context(), func(ctx context.Context) error {
		list, err := client.ListDestinations(ctx, &footfallv1.ListDestinationsRequest{})
		if err == nil && len(list.GetDestinations()[0].GetMissing()) > 0 {
			err = fmt.Errorf("shards without a position: %v", list)
		}
		return err
	}))
}

// changeRule saves another rule for the audience many. All customers are compared with it while the
// next faults happen.
func (c *cluster) changeRule() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	client := footfallv1.NewAudienceServiceClient(c.answering()[0].Conn)
	r := &footfallv1.SaveAudienceRequest{Name: "many", Where: fmt.Sprintf("purchases > %d", c.rng.IntN(perCustomer/2))}
	require.NoError(c.t, local.Await(ctx, func(ctx context.Context) error {
		_, err := client.SaveAudience(ctx, r)
		return err
	}))
}

// checkAudiences pauses the load, and checks that every transition was received under one ID and in
// the order of each customer, that all answers about memberships agree with the transitions, and
// that the memberships are what the rules say about the customers' current state.
func (l *load) checkAudiences() {
	c, t := l.c, l.c.t
	t.Helper()
	l.calling.Lock()
	defer l.calling.Unlock()
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	n := c.answering()[c.rng.IntN(len(c.answering()))]
	var found *memberships
	err := local.Await(ctx, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, waitTimeout/4)
		defer cancel()
		if _, err := n.WaitIdle(ctx, &footfallv1.WaitIdleRequest{}); err != nil {
			return fmt.Errorf("%s waits until the shards have folded their logs: %w", n.Name, err)
		}
		if found, err = c.memberships(l.erasedIDs()); err != nil {
			return err
		}
		if err := l.compareAnswers(ctx, n, found); err != nil {
			return fmt.Errorf("through %s: %w", n.Name, err)
		}
		return nil
	})
	if err != nil {
		list, _ := footfallv1.NewAudienceServiceClient(n.Conn).ListDestinations(t.Context(), &footfallv1.ListDestinationsRequest{})
		t.Logf("destinations: %v", list)
		c.logShards()
	}
	require.NoError(t, err)
	t.Logf("  %d transitions received, %d of them repeatedly; %d memberships, equal everywhere after %.1f s",
		found.transitions, found.repeated, found.count(), time.Since(began).Seconds())
}

// erasedIDs returns all IDs of the people whose steps include an erase.
func (l *load) erasedIDs() map[string]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	erased := map[string]bool{}
	for _, p := range slices.Concat(l.completed, l.active) {
		for _, id := range append([]string{p.id}, p.others...) {
			erased[id] = p.erased
		}
	}
	return erased
}

// memberships are the customers of each audience, by the transitions.
type memberships struct {
	members               map[string]map[string]bool // by audience and customer
	causes                map[string]int
	transitions, repeated int
}

func (m *memberships) count() (n int) {
	for _, customers := range m.members {
		n += len(customers)
	}
	return n
}

// of returns the audiences of a customer, in order of name.
func (m *memberships) of(customer string) (names []string) {
	for name, customers := range m.members {
		if customers[customer] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// memberships reads the transitions that the database and the webhook have. Both must have the
// same, except that an erase suppresses the earlier entries that were not sent yet.
func (c *cluster) memberships(erased map[string]bool) (*memberships, error) {
	t := c.t
	t.Helper()
	all, repeated := c.hook.read(t) // first, so that the database has them
	stored, causes, beforeErase := c.storedTransitions()
	m := &memberships{members: map[string]map[string]bool{}, causes: causes, transitions: len(all), repeated: repeated}
	got := map[string][]received{}
	for _, one := range all {
		got[one.CustomerID] = append(got[one.CustomerID], one)
	}
	for customer, want := range stored {
		for _, one := range want {
			in := m.members[one.Audience]
			if in == nil {
				in = map[string]bool{}
				m.members[one.Audience] = in
			}
			require.Equal(t, !in[customer], one.Change == "entered", "%s: %s was decided twice: %v", customer, one.Audience, want)
			if in[customer] = true; one.Change == "left" {
				delete(in, customer)
			}
		}
		has := got[customer]
		want = slices.DeleteFunc(want, func(one received) bool {
			return erased[customer] && beforeErase[one.ID] && one.Change == "entered" && !slices.Contains(has, one)
		})
		require.LessOrEqual(t, len(has), len(want), "%s: the webhook has transitions that the database has not: %v, %v", customer, has, want)
		require.True(t, slices.Equal(want[:len(has)], has), "%s: the webhook has other transitions than the database, or in another order: %v, %v", customer, has, want)
		if len(has) < len(want) {
			return nil, fmt.Errorf("%s: the webhook has not received %v", customer, want[len(has):])
		}
		delete(got, customer)
	}
	require.Empty(t, got, "the database does not have these transitions")
	return m, nil
}

// storedTransitions returns the transitions in the database by customer, and counts their causes.
// beforeErase has the IDs of the transitions whose customer had not been erased at that time.
func (c *cluster) storedTransitions() (all map[string][]received, causes map[string]int, beforeErase map[string]bool) {
	t := c.t
	t.Helper()
	conn, err := pgx.Connect(t.Context(), c.StoreURL)
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(t.Context())) }()
	rows, err := conn.Query(t.Context(), `SELECT body FROM footfall_transitions ORDER BY shard, seq`)
	require.NoError(t, err)
	var body []byte
	all, causes, beforeErase = map[string][]received{}, map[string]int{}, map[string]bool{}
	_, err = pgx.ForEachRow(rows, []any{&body}, func() error {
		const checksum = 4 // bytes
		var tr footfallv1.Transition
		if err := proto.Unmarshal(body[checksum:], &tr); err != nil {
			return err
		}
		causes[tr.GetCause()]++
		beforeErase[tr.GetId()] = tr.GetRouting().GetErasure() == 0
		id := tr.GetRecordId()
		all[id] = append(all[id], received{tr.GetId(), tr.GetAudience(), tr.GetChange(), id})
		return nil
	})
	require.NoError(t, err)
	return all, causes, beforeErase
}

// compareAnswers compares the memberships with the customers, the lists and the sizes that a node
// answers, and with the rules.
func (l *load) compareAnswers(ctx context.Context, n *local.Node, m *memberships) error {
	ids, err := l.compareCustomers(ctx, n, m)
	if err != nil {
		return err
	}
	client := footfallv1.NewAudienceServiceClient(n.Conn)
	list, err := client.ListAudiences(ctx, &footfallv1.ListAudiencesRequest{})
	if err != nil {
		return err
	}
	if len(list.GetMissing()) > 0 {
		return fmt.Errorf("shards %v did not answer", list.GetMissing())
	}
	for _, a := range list.GetAudiences() {
		want := slices.Sorted(maps.Keys(m.members[a.GetName()]))
		if a.GetCustomers() != uint64(len(want)) {
			return fmt.Errorf("%s has the size %d, and %d members by the transitions", a.GetName(), a.GetCustomers(), len(want))
		}
		members, err := listed(ids, func(page string) (*footfallv1.ListCustomersResponse, error) {
			return client.ListAudienceCustomers(ctx, &footfallv1.ListAudienceCustomersRequest{Name: a.GetName(), Limit: 1000, Page: page})
		})
		if err != nil {
			return err
		}
		if err := equal(a.GetName()+": the list", members, "the transitions", want); err != nil {
			return err
		}
		if a.GetPrecision() != "minute" || a.GetStay() != "" || a.GetReentry() != "" && a.GetReentry() != "always" {
			continue // the rule alone does not say who is in it
		}
		matching, err := listed(ids, func(page string) (*footfallv1.ListCustomersResponse, error) {
			return n.ListCustomers(ctx, &footfallv1.ListCustomersRequest{Where: a.GetWhere(), Limit: 1000, Page: page})
		})
		if err != nil {
			return err
		}
		if err := equal(a.GetName()+": the rule", matching, "the transitions", want); err != nil {
			return err
		}
	}
	return nil
}

// compareCustomers compares the memberships with the answers about all customers. Answers and lists
// call a person by the last ID in an identify event, and the memberships by the ID of the
// record: ids maps the first to the second.
func (l *load) compareCustomers(ctx context.Context, n *local.Node, m *memberships) (ids map[string]string, err error) {
	ids = map[string]string{}
	queried := slices.Clone(probes())
	for _, p := range append(l.completed, l.active...) {
		queried = append(append(queried, p.id), p.others...)
	}
	for some := range slices.Chunk(queried, 500) {
		r := &footfallv1.BatchGetCustomersRequest{CustomerIds: some}
		all, err := n.BatchGetCustomers(ctx, r)
		if err != nil {
			return nil, err
		}
		for id, customer := range answers(r, all) {
			if customer != nil {
				id = slices.MinFunc(append(customer.GetAlsoKnownAs(), customer.GetCustomerId()), func(a, b string) int {
					return cmp.Or(cmp.Compare(strings.Count(a, messages.GuestPrefix), strings.Count(b, messages.GuestPrefix)), cmp.Compare(a, b))
				})
				ids[customer.GetCustomerId()] = id
			}
			var names []string
			for _, in := range customer.GetAudiences() {
				names = append(names, in.GetAudience())
			}
			if err := equal(id+": the answer", names, "the transitions", m.of(id)); err != nil {
				return nil, err
			}
			purchases := customer.GetLifetime().GetPurchases()
			if odd := purchases%2 == 1 && purchases <= perCustomer; odd != slices.Contains(names, "odd") && !strings.HasPrefix(id, messages.GuestPrefix) {
				return nil, fmt.Errorf("%s has %d purchases, and is in %v", id, purchases, names)
			}
		}
	}
	return ids, nil
}

// listed returns the customers of all pages of a list by the IDs of their transitions, in order.
func listed(ids map[string]string, read func(page string) (*footfallv1.ListCustomersResponse, error)) (all []string, err error) {
	for page := ""; ; {
		r, err := read(page)
		if err != nil {
			return nil, err
		}
		if len(r.GetMissing()) > 0 {
			return nil, errors.New("shards are missing in a list")
		}
		for _, c := range r.GetCustomers() {
			all = append(all, cmp.Or(ids[c.GetCustomerId()], c.GetCustomerId()))
		}
		if page = r.GetNextPage(); page == "" {
			slices.Sort(all)
			return all, nil
		}
	}
}

// equal returns an error that says what only one of two sorted lists has.
func equal(what string, a []string, other string, b []string) error {
	if slices.Equal(a, b) {
		return nil
	}
	without := func(a, b []string) []string {
		return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) })
	}
	return fmt.Errorf("%s has %d, of them alone %v; %s have %d, of them alone %v", what, len(a), without(a, b), other, len(b), without(b, a))
}
