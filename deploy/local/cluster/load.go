package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	footfall "footfall/client"
	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

const (
	// loadClients is the number of clients that send orders, and also the number of clients that
	// query customers.
	loadClients = 4
	// loadInterval is the time between two calls of a client: the load leaves most of the machine
	// to the cluster.
	loadInterval = 10 * time.Millisecond
	// ordersPerCustomer is the number of orders of a customer, one a day.
	ordersPerCustomer = 10
	// reportAfter is how long a client waits before load reports it.
	reportAfter = time.Second
	// callTimeout bounds a call, finalTimeout the calls in progress when the load ends.
	callTimeout  = 12 * time.Second
	finalTimeout = time.Minute
)

// load simulates the users of a cluster: clients send orders and ask for the customers. A client
// stays with a node until a call fails, and then retries the call on the next node.
type load struct {
	out             io.Writer
	nodes           []*footfall.Client
	run             string
	orders, queries *calls

	mu        sync.Mutex     // guards the fields below
	confirmed map[string]int // orders by customer
	newest    []newest
}

// newest is a customer with the ID of the newest confirmed order.
type newest struct{ customer, order string }

// calls are the calls of one kind, as their clients see them.
type calls struct {
	name, again string

	mu    sync.Mutex // guards the fields below
	begun map[int]time.Time
	why   string
	// longest is the longest wait for an answer, and sinceReport the longest since the last report.
	longest, sinceReport time.Duration
	done, repeated       int
	waiting              bool
}

func newLoad(out io.Writer, nodes []*footfall.Client) *load {
	return &load{
		out: out, nodes: nodes, run: strconv.FormatUint(rand.Uint64()>>32, 36), confirmed: map[string]int{},
		orders:  &calls{name: "orders", again: "accepted", begun: map[int]time.Time{}},
		queries: &calls{name: "queries", again: "answered", begun: map[int]time.Time{}},
	}
}

// generate runs the load until ctx ends, and then checks that every confirmed order counts once.
func (l *load) generate(ctx context.Context) error {
	finish, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(finalTimeout, cancel) })()
	var clients, reports sync.WaitGroup
	for i := range loadClients {
		clients.Go(func() { l.sendOrders(ctx, finish, i) })
		clients.Go(func() { l.ask(ctx, i) })
	}
	reporting, stop := context.WithCancel(finish)
	reports.Go(func() { l.report(reporting) })
	clients.Wait()
	stop()
	reports.Wait()
	for _, c := range []*calls{l.orders, l.queries} {
		fmt.Fprintf(l.out, "%d %s %s; longest wait %v; %d calls were repeated on another node\n",
			c.done, c.name, c.again, c.longest.Round(time.Millisecond), c.repeated)
	}
	return l.check(finish)
}

// every calls do until ctx ends.
func every(ctx context.Context, interval time.Duration, do func(n int)) {
	t := time.NewTicker(interval)
	defer t.Stop()
	for n := 0; ; n++ {
		select {
		case <-t.C:
			do(n)
		case <-ctx.Done():
			return
		}
	}
}

// sendOrders sends orders until ctx ends. It retries an order until it is confirmed, or finish
// ends.
func (l *load) sendOrders(ctx, finish context.Context, client int) {
	first := time.Now().AddDate(0, -1, 0)
	node := client
	every(ctx, loadInterval, func(n int) {
		customer := fmt.Sprintf("practice-%s-%d-%d", l.run, client, n/ordersPerCustomer)
		id := strconv.Itoa(n % ordersPerCustomer)
		order := &footfallv1.EventBatch{Events: []*footfallv1.Event{{
			EventId: id, CustomerId: customer, Time: timestamppb.New(first.AddDate(0, 0, n%ordersPerCustomer)),
			Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{BasketId: id, Lines: []*footfallv1.Line{{Amount: "1.00"}}}},
		}}}
		ok := l.orders.try(finish, client, &node, l.nodes, func(ctx context.Context, to *footfall.Client) error {
			r, err := to.Publish(ctx, order)
			if err == nil && r.GetAccepted() != 1 {
				err = fmt.Errorf("rejected: %v", r.GetRejected())
			}
			return err
		})
		if !ok {
			return
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.confirmed[customer]++
		if l.newest = append(l.newest, newest{customer, id}); len(l.newest) > 100 {
			l.newest = slices.Delete(l.newest, 0, 50)
		}
	})
}

// ask queries customers until ctx ends. Each answer must include the newest confirmed order.
func (l *load) ask(ctx context.Context, client int) {
	node := client + 1
	every(ctx, loadInterval, func(int) {
		l.mu.Lock()
		if len(l.newest) == 0 {
			l.mu.Unlock()
			return
		}
		about := l.newest[rand.IntN(len(l.newest))]
		l.mu.Unlock()
		l.queries.try(ctx, client, &node, l.nodes, func(ctx context.Context, to *footfall.Client) error {
			_, err := to.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: about.customer, WaitFor: about.order})
			return err
		})
	})
}

// try retries a call on each node, round-robin, until it succeeds, and reports whether it has
// before ctx ended.
func (c *calls) try(ctx context.Context, client int, node *int, nodes []*footfall.Client, call func(context.Context, *footfall.Client) error) bool {
	began := time.Now()
	c.mu.Lock()
	c.begun[client] = began
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.begun, client)
	}()
	return local.Await(ctx, func(context.Context) error {
		limited, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		err := call(limited, nodes[*node%len(nodes)])
		c.mu.Lock()
		defer c.mu.Unlock()
		if err != nil && ctx.Err() != nil { // the load ends
			return ctx.Err()
		}
		if err != nil {
			*node++
			c.repeated++
			c.why = ": " + status.Convert(err).Message()
			return err
		}
		took := time.Since(began)
		c.longest, c.sinceReport = max(c.longest, took), max(c.sinceReport, took)
		c.done++
		return nil
	}) == nil
}

// report prints when clients wait, and when they are answered again.
func (l *load) report(ctx context.Context) {
	fmt.Fprintf(l.out, "%s  %d clients send orders and ask for customers; every answer must include the newest order\n",
		time.Now().Format(time.TimeOnly), 2*loadClients)
	every(ctx, reportAfter/5, func(int) {
		for _, c := range []*calls{l.orders, l.queries} {
			c.report(l.out, time.Now())
		}
	})
}

func (c *calls) report(out io.Writer, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	oldest := now
	for _, began := range c.begun {
		if began.Before(oldest) {
			oldest = began
		}
	}
	long := now.Sub(oldest) > reportAfter
	switch {
	case long && !c.waiting:
		fmt.Fprintf(out, "%s  %s wait since %s%s\n", now.Format(time.TimeOnly), c.name, oldest.Format(time.TimeOnly), c.why)
	case !long && c.waiting:
		fmt.Fprintf(out, "%s  all %s are %s again; the longest wait was %.1f s\n", now.Format(time.TimeOnly), c.name, c.again, c.sinceReport.Seconds())
	case !long:
		c.sinceReport, c.why = 0, ""
	}
	c.waiting = long
}

// check compares the orders of all customers with the confirmed ones. The newest ones may not be
// folded yet, so it retries.
func (l *load) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, finalTimeout/2, errors.New("confirmed orders and counted ones differ"))
	defer cancel()
	if err := local.Await(ctx, l.compare); err != nil {
		return err
	}
	all := 0
	for _, n := range l.confirmed {
		all += n
	}
	fmt.Fprintf(l.out, "nothing is lost: each of %d confirmed orders counts exactly once\n", all)
	return nil
}

func (l *load) compare(ctx context.Context) error {
	const batch = 500
	var wrong []string
	for ids := range slices.Chunk(slices.Collect(maps.Keys(l.confirmed)), batch) {
		var answer *footfallv1.BatchGetCustomersResponse
		node := 0
		if !l.queries.try(ctx, 0, &node, l.nodes, func(ctx context.Context, to *footfall.Client) (err error) {
			answer, err = to.BatchGetCustomers(ctx, &footfallv1.BatchGetCustomersRequest{CustomerIds: ids})
			return err
		}) {
			return errors.New("queries fail" + l.queries.why)
		}
		counted := map[string]int{}
		for _, c := range answer.GetCustomers() {
			counted[c.GetCustomerId()] = int(c.GetLifetime().GetPurchases())
		}
		for _, id := range ids {
			if counted[id] != l.confirmed[id] {
				wrong = append(wrong, fmt.Sprintf("%s has %d orders, not %d", id, counted[id], l.confirmed[id]))
			}
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("%d of %d customers are wrong: %s", len(wrong), len(l.confirmed), strings.Join(wrong[:min(3, len(wrong))], "; "))
	}
	return nil
}
