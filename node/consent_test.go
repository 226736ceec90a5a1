package node

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/internal/delivery"
	"footfall/messages/footfallv1"
)

// mailer is a webhook that records every call. Its destination is named after the URL's path.
type mailer struct {
	*httptest.Server
	mu     sync.Mutex
	status int
	calls  []mailerCall
}

type mailerCall struct {
	destination, body string
	accepted          bool
	Data              struct {
		ID, Change, Cause, Audience string
		CustomerID                  string `json:"customer_id"`
		RecordID                    string `json:"record_id"`
		PreviousID                  string `json:"previous_customer_id"`
	}
}

func newMailer(t *testing.T) *mailer {
	t.Helper()
	m := &mailer{status: http.StatusOK}
	m.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		c := mailerCall{destination: r.URL.Path[1:], body: string(body)}
		if json.Unmarshal(body, &c) != nil { // the node was killed
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		c.accepted = m.status == http.StatusOK
		m.calls = append(m.calls, c)
		w.WriteHeader(m.status)
		_, _ = w.Write(body) // some receivers quote the request in their errors
	}))
	t.Cleanup(m.Close)
	return m
}

func (m *mailer) answer(status int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.status = status
}

// take returns the calls so far, and forgets them.
func (m *mailer) take() (calls []mailerCall) {
	m.mu.Lock()
	defer m.mu.Unlock()
	calls, m.calls = m.calls, nil
	return calls
}

// awaitAttempt waits for a call about a customer, whether accepted or not.
func (m *mailer) awaitAttempt(t *testing.T, customer string) {
	t.Helper()
	require.Eventually(t, func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return slices.ContainsFunc(m.calls, func(c mailerCall) bool { return c.Data.CustomerID == customer })
	}, time.Minute, time.Millisecond)
}

// shop drives a node whose audience "reachable" has the customers with an e-mail address.
type shop struct {
	t      *testing.T
	conn   grpc.ClientConnInterface
	mailer *mailer
	events int
}

func reachableAudience(t *testing.T) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "audiences.yaml")
	require.NoError(t, os.WriteFile(file, []byte(`audiences: [{name: reachable, where: 'attributes.email.contains("@")'}]`), 0o600))
	return file
}

// destination returns the YAML of a destination, with more fields.
func (s *shop) destination(name, fields string) string {
	return fmt.Sprintf("- {name: %s, url: %q, secret: %s, audiences: [reachable], %s}\n", name, s.mailer.URL+"/"+name, testSecret, fields)
}

func (s *shop) start(dir, destinations string) *testNode {
	s.t.Helper()
	c := testConfig(dir)
	c.AudiencesFile = reachableAudience(s.t)
	var err error
	c.Destinations, err = delivery.ParseDestinations(destinations)
	require.NoError(s.t, err)
	n := startNode(s.t, c)
	s.conn = n.conn
	awaitDestinations(s.t, n.conn)
	s.publish()
	return n
}

func (s *shop) audiences() footfallv1.AudienceServiceClient {
	return footfallv1.NewAudienceServiceClient(s.conn)
}

// publish publishes events, a second apart, and waits until their transitions are committed.
func (s *shop) publish(events ...*footfallv1.Event) {
	s.t.Helper()
	for _, ev := range events {
		s.events++
		ev.EventId, ev.Time = fmt.Sprint("e", s.events), timestamppb.New(monday.Add(time.Duration(s.events)*time.Second))
	}
	if len(events) > 0 {
		_, err := footfallv1.NewIngestServiceClient(s.conn).Publish(s.t.Context(), &footfallv1.EventBatch{Events: events})
		require.NoError(s.t, err)
	}
	for range 2 { // the second time for relays between shards
		_, err := footfallv1.NewAdminServiceClient(s.conn).WaitIdle(s.t.Context(), &footfallv1.WaitIdleRequest{Scored: true})
		require.NoError(s.t, err)
	}
}

func setEmail(customer, address string) *footfallv1.Event {
	return &footfallv1.Event{CustomerId: customer, Kind: &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{"email": address}}}}
}

func enter(customer string) *footfallv1.Event { return setEmail(customer, customer+"@example.com") }
func leave(customer string) *footfallv1.Event { return setEmail(customer, "none") }

func consent(customer string, granted bool) *footfallv1.Event {
	return &footfallv1.Event{CustomerId: customer, Kind: &footfallv1.Event_Consent{Consent: &footfallv1.Consent{Purpose: "email", Granted: &granted}}}
}

func merge(customer, into string) *footfallv1.Event {
	return &footfallv1.Event{CustomerId: customer, Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: into, Merge: true}}}
}

// await waits until a condition holds for the first destination, and returns the destination.
func (s *shop) await(holds func(*footfallv1.Destination) bool) (d *footfallv1.Destination) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(c *assert.CollectT) {
		list, err := s.audiences().ListDestinations(s.t.Context(), &footfallv1.ListDestinationsRequest{})
		require.NoError(c, err)
		d = list.GetDestinations()[0]
		require.True(c, holds(d), "%v", d)
	}, 30*time.Second, 2*time.Millisecond)
	return d
}

// expect waits until the first destination has accepted calls such as "ann entered event" and has
// nothing left to send. It returns all calls since the previous expect.
func (s *shop) expect(want ...string) (calls []mailerCall) {
	s.t.Helper()
	var got []string
	settled := 0
	s.await(func(d *footfallv1.Destination) bool {
		for _, c := range s.mailer.take() {
			require.NotContains(s.t, c.body, "routing")
			if calls = append(calls, c); c.accepted && c.destination == d.GetName() {
				got = append(got, c.Data.CustomerID+" "+c.Data.Change+" "+c.Data.Cause)
			}
		}
		if settled++; d.GetWaiting() > 0 || len(got) < len(want) {
			settled = 0
		}
		return settled > 5
	})
	customer := func(call string) string { return strings.Fields(call)[0] }
	slices.SortStableFunc(got, func(a, b string) int { return strings.Compare(customer(a), customer(b)) })
	require.Equal(s.t, want, got)
	return calls
}

func (s *shop) replay(name string) {
	s.t.Helper()
	_, err := s.audiences().ReplayDestination(s.t.Context(), &footfallv1.ReplayDestinationRequest{Name: name, Since: timestamppb.New(time.Now().Add(-time.Hour))})
	require.NoError(s.t, err)
}

// After the receipt of an erase, only exits without personal values leave the node: from retries,
// calls that were set aside, replays and the live feed, also after a restart.
func TestErasedCustomersAreNotSent(t *testing.T) {
	s, dir := &shop{t: t, mailer: newMailer(t)}, t.TempDir()
	destinations := s.destination("crm", "")
	n := s.start(dir, destinations)
	feed := n.watch(t, "", "")
	for feed.id == "" && feed.lines.Scan() {
		feed.id = strings.TrimPrefix(strings.TrimPrefix(feed.lines.Text(), ":"), "id: ")
	}
	feed.cancel()
	requireNoValues := func(calls []mailerCall) {
		t.Helper()
		for _, c := range calls {
			require.NotContains(t, c.body, "@example.com")
			require.Equal(t, "left", c.Data.Change)
		}
	}

	s.publish(enter("bob")) // sent before the erase, and merged into ann later
	s.expect("bob entered event")
	s.mailer.answer(http.StatusGone)
	s.publish(enter("cid"))
	s.await(func(d *footfallv1.Destination) bool { return d.GetFailed() == 1 })
	s.mailer.answer(http.StatusServiceUnavailable)
	s.publish(merge("bob", "ann"))
	s.mailer.awaitAttempt(t, "ann")
	for _, id := range []string{"bob", "cid"} {
		_, err := n.EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: id})
		require.NoError(t, err)
	}
	s.publish()
	s.await(func(d *footfallv1.Destination) bool { return d.GetSuppressed()["erased"] == 1 })
	s.mailer.take() // calls that began before the receipt
	s.mailer.answer(http.StatusOK)
	requireNoValues(s.expect("ann left erase", "bob left erase", "cid left erase"))

	failed, err := s.audiences().ListFailedCalls(t.Context(), &footfallv1.ListFailedCallsRequest{Name: "crm"})
	require.NoError(t, err)
	require.Len(t, failed.GetCalls(), 1)
	require.NotContains(t, failed.String(), "@example.com")
	_, err = s.audiences().RetryFailedCalls(t.Context(), &footfallv1.RetryFailedCallsRequest{Name: "crm"})
	require.NoError(t, err)
	s.await(func(d *footfallv1.Destination) bool { return d.GetSuppressed()["erased"] == 2 })
	s.expect()

	// A new customer with an erased ID is sent, and does not bring the old one back.
	s.events += 100
	s.publish(setEmail("cid", "new@other.example"))
	s.expect("cid entered event")
	n.stop(t)
	n = s.start(dir, destinations)
	s.replay("crm")
	for _, c := range s.expect("ann left erase", "bob left erase", "cid left erase", "cid entered event") {
		require.NotContains(t, c.body, "@example.com")
	}

	feed = n.watch(t, "?audiences=reachable", feed.id)
	var shown []string
	for range 4 {
		tr, ok := feed.next(t)
		require.True(t, ok)
		require.NotContains(t, feed.lines.Text(), "@example.com")
		shown = append(shown, tr.CustomerID+" "+tr.Change)
	}
	require.ElementsMatch(t, []string{"ann left", "bob left", "cid left", "cid entered"}, shown)
}

// A destination with a purpose sees an audience as its consenting members.
func TestConsentOfDestination(t *testing.T) {
	s, dir := &shop{t: t, mailer: newMailer(t)}, t.TempDir()
	destinations := s.destination("mail", "purpose: email") + s.destination("all", "")
	n := s.start(dir, destinations)

	s.publish(consent("ann", true), enter("ann"), enter("bob"), consent("cid", false), enter("cid"))
	calls := s.expect("ann entered event")
	d := s.await(func(d *footfallv1.Destination) bool { return d.GetSuppressed()["no_consent"] == 2 })
	require.Equal(t, "email", d.GetPurpose())
	require.EqualValues(t, 2, suppressedMetric(t, n, "mail", "no_consent"))

	list, err := n.ListCustomers(t.Context(), &footfallv1.ListCustomersRequest{Where: `!consent("email")`})
	require.NoError(t, err)
	require.Len(t, list.GetCustomers(), 2)

	s.publish(consent("ann", false), consent("bob", true), leave("cid"))
	calls = append(calls, s.expect("ann left consent", "bob entered consent")...)
	for _, c := range calls {
		require.False(t, c.destination == "all" && c.Data.Cause == "consent", "a destination without a purpose got %s", c.body)
	}
	audience, err := s.audiences().GetAudience(t.Context(), &footfallv1.GetAudienceRequest{Name: "reachable"})
	require.NoError(t, err)
	require.EqualValues(t, 2, audience.GetCustomers(), "consent does not change memberships")

	n.stop(t)
	n = s.start(dir, destinations)
	s.publish(leave("ann"), leave("bob"))
	s.expect("bob left event") // ann's exit is not sent twice

	// The consent ends between the decision and a retry: neither the entry nor an exit is sent.
	s.mailer.answer(http.StatusServiceUnavailable)
	s.publish(consent("dan", true), enter("dan"))
	s.mailer.awaitAttempt(t, "dan")
	s.publish(consent("dan", false))
	s.await(func(d *footfallv1.Destination) bool { return d.GetSuppressed()["no_consent"] == 3 })
	s.mailer.answer(http.StatusOK)
	s.expect()

	n.stop(t)
	s.start(dir, destinations)

	// A replay sends no entry without the current consent, and repeats the exits that were sent.
	s.replay("mail")
	s.expect("ann left consent", "bob entered consent", "bob left event")

	// After a merge the person's consent counts, under the ID that has the history.
	s.publish(consent("fay", true), enter("fay"), enter("eve"))
	s.expect("fay entered event")
	s.publish(merge("fay", "eve"))
	s.expect("eve entered consent", "fay left merge")
	s.publish(consent("fay", false))
	s.expect("eve left consent")

	// An expiring consent is a withdrawal.
	limited := consent("gus", true)
	limited.GetConsent().Until = timestamppb.New(monday.Add(time.Hour))
	s.publish(limited, enter("gus"))
	s.expect("gus entered event")
	_, err = footfallv1.NewAdminServiceClient(s.conn).Tick(t.Context(), &footfallv1.TickRequest{Date: monday.Format(time.DateOnly)})
	require.NoError(t, err)
	s.expect("gus left consent")
}

// Destinations know a member by the visible ID, while consent and erasure follow the record.
func TestVisibleIDOfDestination(t *testing.T) {
	s := &shop{t: t, mailer: newMailer(t)}
	n := s.start(t.TempDir(), s.destination("mail", "purpose: email")+s.destination("trigger", "changes: [entered]"))
	s.publish(consent("ann", true), enter("ann"))
	calls := s.expect("ann entered event")
	s.publish(merge("ann", "zoe"))
	calls = append(calls, s.expect("ann left merge", "zoe entered merge")...)
	s.publish(consent("ann", false))
	calls = append(calls, s.expect("zoe left consent")...)
	s.publish(consent("zoe", true))
	calls = append(calls, s.expect("zoe entered consent")...)
	_, err := n.EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: "zoe"})
	require.NoError(t, err)
	for _, c := range append(calls, s.expect("zoe left erase")...) {
		require.Equal(t, "ann", c.Data.RecordID)
		renamed := c.Data.Change == "entered" && c.Data.Cause == "merge"
		require.Equal(t, renamed, c.Data.PreviousID == "ann", c.body)
		require.False(t, renamed && c.destination == "trigger", "a destination without exits got %s", c.body)
	}
}

// testBrokerDestination checks that consent and erasure also apply to a destination on RabbitMQ.
func testBrokerDestination(t *testing.T, b *local.Broker, vhost string) {
	c := brokerConfig(t.TempDir(), b.URLIn(vhost, "node"))
	c.AudiencesFile = reachableAudience(t)
	var err error
	c.Destinations, err = delivery.ParseDestinations("[{name: bus, url: rabbitmq, audiences: [reachable], purpose: email}]")
	require.NoError(t, err)
	n := startNode(t, c)
	awaitDestinations(t, n.conn)
	s := &shop{t: t, conn: n.conn}
	s.publish()

	ch := newExternalPublisher(t, c.LogBroker).ch
	queue, err := ch.QueueDeclare("", false, true, true, false, nil)
	require.NoError(t, err)
	require.NoError(t, ch.QueueBind(queue.Name, "reachable.*", "footfall.transitions", false, nil))
	received, err := ch.Consume(queue.Name, "", true, false, false, false, nil)
	require.NoError(t, err)
	// expect reads the next messages. Those about an erased customer must have no values.
	expect := func(want ...string) {
		t.Helper()
		var got []string
		for range want {
			var m amqp.Delivery
			select {
			case m = <-received:
			case <-time.After(time.Minute):
				require.FailNow(t, "a message is missing", "got %v, want %v", got, want)
			}
			var tr struct {
				Change, Cause string
				CustomerID    string `json:"customer_id"`
			}
			require.NoError(t, json.Unmarshal(m.Body, &tr))
			require.NotContains(t, string(m.Body), "routing")
			if tr.Cause == "erase" {
				require.NotContains(t, string(m.Body), "@example.com")
			}
			got = append(got, tr.CustomerID+" "+tr.Change+" "+tr.Cause)
		}
		require.ElementsMatch(t, want, got)
	}

	s.publish(consent("ann", true), enter("ann"), enter("bob"), consent("cid", true), enter("cid"))
	expect("ann entered event", "cid entered event")
	s.publish(consent("ann", false), leave("bob"))
	expect("ann left consent")
	_, err = n.EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: "cid"})
	require.NoError(t, err)
	expect("cid left erase")

	s.replay("bus")
	expect("ann left consent", "cid left erase")
	s.await(func(d *footfallv1.Destination) bool { // bob twice, ann and cid in the replay
		return d.GetWaiting() == 0 && d.GetSuppressed()["no_consent"] == 3 && d.GetSuppressed()["erased"] == 1
	})
}

func suppressedMetric(t *testing.T, n *testNode, destination, reason string) float64 {
	t.Helper()
	families, err := n.registry.Gather()
	require.NoError(t, err)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			labels := map[string]string{}
			for _, l := range m.GetLabel() {
				labels[l.GetName()] = l.GetValue()
			}
			if f.GetName() == "footfall_destination_suppressed_entries_total" && labels["destination"] == destination && labels["reason"] == reason {
				return m.GetCounter().GetValue()
			}
		}
	}
	return -1
}

// A purpose that is added to a destination removes the members without consent from it. A new
// destination gets no exits of members that it never had.
func TestAddedPurpose(t *testing.T) {
	s, dir := &shop{t: t, mailer: newMailer(t)}, t.TempDir()
	n := s.start(dir, s.destination("mail", ""))
	s.publish(consent("ann", true), enter("ann"), enter("bob"))
	s.expect("ann entered event", "bob entered event")
	n.stop(t)
	s.start(dir, s.destination("mail", "purpose: email")+s.destination("new", "purpose: email"))
	calls := s.expect("bob left consent")
	s.publish(consent("ann", false))
	for _, c := range append(calls, s.expect("ann left consent")...) {
		require.Equal(t, "mail", c.destination)
	}
}

// After kill -9 the node knows which members a destination has, and never holds back the exit of an
// entry that may have been sent.
func TestConsentOfKilledNode(t *testing.T) {
	s, dir := &shop{t: t, mailer: newMailer(t)}, t.TempDir()
	destinations := s.destination("mail", "purpose: email")
	p := testProcess(t, dir, map[string]string{"audiences.file": reachableAudience(t), "destinations": destinations, "checkpoint.interval": "1h"})
	require.NoError(t, p.Start(t.Context()))
	s.conn = p.Conn
	awaitDestinations(t, p.Conn)
	s.publish(enter("bob"), consent("ann", true), enter("ann"))
	s.mailer.awaitAttempt(t, "ann")
	s.mailer.answer(http.StatusServiceUnavailable)
	s.publish(consent("ann", false))
	require.NoError(t, p.Kill())

	s.mailer.take()
	s.mailer.answer(http.StatusOK)
	s.start(dir, destinations)
	s.expect("ann left consent")
	s.publish(leave("ann"), consent("bob", true))
	s.expect("bob entered consent")
}
