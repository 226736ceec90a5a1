package recoverytest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// storyPause is the time between two stories of the load.
const storyPause = 60 * time.Millisecond

// shop is a retailer that uses a site: its publisher, its staff and its receivers.
type shop struct {
	site atomic.Pointer[site]
	// settings are those that every site of the shop has.
	settings map[string]string
	// crm gets all members, and mail the members who consent.
	crm, mail *receiver
	// toErase are the customers who will ask to be erased.
	toErase []*customer
	// deadLetters are the event IDs of the dead letters that must exist.
	deadLetters []string
	// models describes the roll-out after the last decision.
	models string
	// stopLoad ends the load after its current story.
	stopLoad func()

	mu     sync.Mutex // guards the fields below
	ledger *ledger
	sent   []sentEvent
}

// sentEvent is a confirmed event. A node has accepted it between the two times.
type sentEvent struct {
	event           *footfallv1.Event
	sent, confirmed time.Time
}

func newShop(t *testing.T, s3 *local.SeaweedFS, name string) *shop {
	t.Helper()
	s := &shop{ledger: newLedger(), crm: newReceiver(t, true), mail: newReceiver(t, false)}
	destination := func(name string, r *receiver, purpose string) map[string]any {
		return map[string]any{
			"name": name, "url": r.url, "purpose": purpose, "secret": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
			"audiences": slices.Sorted(maps.Keys(audienceRules)),
			"causes":    []string{"event", "time", "rule", "merge", "correction", "import", "erase"},
		}
	}
	destinations, err := json.Marshal([]any{destination("crm", s.crm, ""), destination("mail", s.mail, "email")})
	require.NoError(t, err)
	s.settings = map[string]string{"shards": "16", "models.url": s3.URL(name + "-models"), "destinations": string(destinations)}
	return s
}

func (s *shop) at() *site { return s.site.Load() }

// open starts the nodes, loads the shop's past, and starts the load.
func (s *shop) open(t *testing.T, at *site) {
	t.Helper()
	s.site.Store(at)
	at.start(t)
	l := s.ledger
	at.footfall(t, "import", at.write(t, "products.csv", l.productsCSV()), "--yes")
	for _, name := range []string{"best", "lapsed"} {
		at.footfall(t, "audiences", "save", name, "--where", audienceRules[name])
	}
	var consents []*footfallv1.Event
	for _, c := range l.customers {
		consents = append(consents, l.decide(c, c.consents, l.start.Add(-30*day)))
	}
	s.publish(t, consents...)
	at.footfall(t, "import", at.write(t, "orders.csv", l.ordersCSV()), "--yes")

	// The second version becomes a canary.
	model := filepath.Join(local.Checkout(t), "models", "churn_risk", "1")
	at.footfall(t, "models", "publish", model)
	s.awaitModels(t, "1 serving")
	at.footfall(t, "models", "publish", model)
	s.awaitModels(t, "2 canary")

	// The customers to erase are on both lists, and every other one has two IDs.
	for i := range 6 {
		c := l.take(func(c *customer) bool { return c.consents && slices.Contains(l.audiences(c), "best") })
		if i%2 == 1 {
			s.publish(t, l.merge(l.take(anyCustomer), c)...)
		}
		s.toErase = append(s.toErase, c)
	}
	s.addDeadLetters(t, "early")
	s.flushWarehouse(t)
	s.startLoad(t)
	s.erase(t)
}

// decide makes the decisions that a dump or a lagging replica does not have.
func (s *shop) decide(t *testing.T) {
	t.Helper()
	at := s.at()
	s.mu.Lock()
	s.ledger.brands[productID(1)] = "Acme"
	products := s.ledger.productsCSV()
	s.mu.Unlock()
	at.footfall(t, "import", at.write(t, "products.csv", products), "--yes")
	at.footfall(t, "audiences", "save", "acme", "--where", audienceRules["acme"])
	at.footfall(t, "models", "rollback", "churn_risk", "--reason", "too many false alarms")
	s.awaitModels(t, "2 refused")

	for _, letter := range s.awaitDeadLetters(t) {
		if letter.GetEventId() == s.deadLetters[0] {
			at.footfall(t, "deadletters", "drop", letter.GetId())
		}
	}
	s.deadLetters = s.deadLetters[1:]
	s.addDeadLetters(t, "late")
	s.erase(t)
}

// addDeadLetters publishes orders in a foreign currency to the broker, on both of its routes.
func (s *shop) addDeadLetters(t *testing.T, prefix string) {
	t.Helper()
	at := s.at()
	for _, shards := range []string{at.setting("shards"), "0"} {
		var lines strings.Builder
		for i := range 2 {
			id := fmt.Sprintf("%s-%s-%d", prefix, shards, i)
			fmt.Fprintf(&lines, `{"event_id":%q,"customer_id":"tourist-%d","time":%q,"purchase":{"currency":"EUR","lines":[{"amount":5}]}}`+"\n",
				id, i, time.Now().Format(time.RFC3339))
			s.deadLetters = append(s.deadLetters, id)
		}
		at.footfall(t, "publish", at.write(t, "foreign.ndjson", lines.String()), "--broker", at.setting("log.url"), "--shards", shards)
	}
	s.awaitDeadLetters(t)
}

// erase erases the next two customers, each right after a last order.
func (s *shop) erase(t *testing.T) {
	t.Helper()
	for _, c := range s.toErase[:2] {
		s.mu.Lock()
		last := s.ledger.newOrder(c, c.id, time.Now()).purchase()
		c.erased = true
		s.mu.Unlock()
		s.publish(t, last)
		// Without a receipt, the command says to erase again.
		eventually(t, "the erase of "+c.id, func(ctx context.Context) error {
			_, err := s.at().try(ctx, nil, local.Binary(t, "footfall"), "erase", c.id, "--yes")
			return err
		})
		for _, r := range []*receiver{s.crm, s.mail} {
			r.noteErased(append([]string{c.id}, c.aliases...)...)
		}
	}
	s.toErase = s.toErase[2:]
}

// startLoad publishes one story after another until stopLoad is called.
func (s *shop) startLoad(t *testing.T) {
	t.Helper()
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			case <-time.After(storyPause):
			}
			s.mu.Lock()
			events := s.ledger.nextStory()
			s.mu.Unlock()
			for _, event := range events {
				if err := s.send(t.Context(), event); err != nil {
					if t.Context().Err() == nil {
						t.Errorf("the load: %v", err)
					}
					return
				}
			}
		}
	}()
	s.stopLoad = sync.OnceFunc(func() { close(stop); <-done })
	t.Cleanup(s.stopLoad)
}

// awaitLoad returns once the nodes have confirmed so many more events.
func (s *shop) awaitLoad(t *testing.T, events int) {
	t.Helper()
	want := len(s.confirmed()) + events
	eventually(t, "the load", func(context.Context) error {
		if missing := want - len(s.confirmed()); missing > 0 {
			return fmt.Errorf("%d of %d events are not confirmed", missing, events)
		}
		return nil
	})
}

func (s *shop) confirmed() []sentEvent {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clip(s.sent)
}

func (s *shop) publish(t *testing.T, events ...*footfallv1.Event) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	require.NoError(t, s.send(ctx, events...))
}

// send publishes events to alternating nodes until one confirms them, as a shop's publisher does.
func (s *shop) send(ctx context.Context, events ...*footfallv1.Event) error {
	var response *footfallv1.PublishResponse
	var sent time.Time
	turn := len(s.confirmed())
	err := local.Await(ctx, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		nodes := s.at().nodes
		turn, sent = turn+1, time.Now()
		response, err = nodes[turn%len(nodes)].Publish(ctx, &footfallv1.EventBatch{Events: events})
		return err
	})
	if err != nil {
		return err
	}
	if rejected := response.GetRejected(); len(rejected) > 0 {
		return errors.New(rejected[0].String())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, event := range events {
		s.sent = append(s.sent, sentEvent{event, sent, time.Now()})
	}
	return nil
}

// resend publishes the events again that were accepted in a time span, and no others. If the shop
// is exact afterwards, every lost event was in the span.
func (s *shop) resend(t *testing.T, lost span) {
	t.Helper()
	var events []*footfallv1.Event
	all := s.confirmed()
	for _, e := range all {
		if !e.confirmed.Before(lost.from) && !e.sent.After(lost.until) {
			events = append(events, e.event)
		}
	}
	t.Logf("%d of %d confirmed events are in the lost span", len(events), len(all))
	require.Less(t, len(events), len(all)/2, "the span is too long to prove anything")
	if len(events) > 0 {
		s.publish(t, events...)
	}
}
