package recoverytest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/messages/footfallv1"
)

// requireExact compares everything that the shop's users see with the ledger. The load must have
// stopped.
func (s *shop) requireExact(t *testing.T) {
	t.Helper()
	// A late copy of an erased customer's order must not bring them back.
	for _, c := range s.ledger.customers {
		if c.erased {
			s.publish(t, c.orders[0].purchase(), c.orders[len(c.orders)-1].purchase())
		}
	}
	eventually(t, "customers, catalogue and lists", func(ctx context.Context) error {
		return errors.Join(s.compareCustomers(ctx), s.compareCatalogue(ctx),
			s.compareList(s.crm, anyCustomer), s.compareList(s.mail, func(c *customer) bool { return c.consents }))
	})
	s.flushWarehouse(t)
	eventually(t, "sales by month", func(ctx context.Context) error {
		return s.compareSales(ctx, "month", func(o *order) string { return o.time.UTC().Format("2006-01") })
	})
	eventually(t, "sales by brand", func(ctx context.Context) error {
		return s.compareSales(ctx, "brand", func(o *order) string { return s.ledger.brands[o.product] })
	})
	s.awaitDeadLetters(t)
	s.awaitModels(t, s.models)
	s.at().footfall(t, "verify")
	s.requireErased(t)
	for _, r := range []*receiver{s.crm, s.mail} {
		calls, resyncs, faults := r.summary()
		t.Logf("a receiver has had %d transitions, %d of them with the cause resync", calls, resyncs)
		require.Empty(t, faults[:min(len(faults), 10)], "%d wrong calls", len(faults))
	}
}

// differences returns an error with the first keys whose values differ.
func differences(want, got map[string]string, explain func(key string) string) error {
	keys := maps.Clone(want)
	maps.Copy(keys, got)
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if want[key] != got[key] {
			line := fmt.Sprintf("%s is %q instead of %q", key, got[key], want[key])
			if explain != nil {
				line += "; " + explain(key)
			}
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d differ:\n%s", len(lines), len(keys), strings.Join(lines[:min(len(lines), 10)], "\n"))
}

func (s *shop) compareCustomers(ctx context.Context) error {
	const format = "%d orders for %s, consent %t, in %v"
	want, got, consents := map[string]string{}, map[string]string{}, map[string]bool{}
	for _, c := range s.ledger.present() {
		want[c.id] = fmt.Sprintf(format, len(c.counted()), dollars(c.spend()), c.consents, s.ledger.audiences(c))
	}
	node := s.at().nodes[1]
	for c, err := range node.Customers(ctx, &footfallv1.ListCustomersRequest{Where: `consent("email")`, Limit: 2000}) {
		if err != nil {
			return err
		}
		consents[c.GetCustomerId()] = true
	}
	for c, err := range node.Customers(ctx, &footfallv1.ListCustomersRequest{Guests: true, Limit: 2000}) {
		if err != nil {
			return err
		}
		id := c.GetCustomerId()
		audiences := slices.DeleteFunc(c.GetAudiences(), func(name string) bool { return audienceRules[name] == "" })
		got[id] += fmt.Sprintf(format, c.GetPurchases(), c.GetSpend(), consents[id], audiences)
	}
	return differences(want, got, nil)
}

func (s *shop) compareCatalogue(ctx context.Context) error {
	list, err := s.at().nodes[1].ListProducts(ctx, &footfallv1.ListProductsRequest{})
	if err != nil {
		return err
	}
	got := map[string]string{}
	for _, p := range list.GetProducts() {
		got[p.GetProductId()] = p.GetBrand()
	}
	return differences(s.ledger.brands, got, nil)
}

func (s *shop) compareList(r *receiver, receives func(*customer) bool) error {
	want, got := map[string]string{}, map[string]string{}
	for _, c := range s.ledger.present() {
		if receives(c) {
			want[c.id] = strings.Join(s.ledger.audiences(c), " ")
		}
	}
	for id, audiences := range r.members() {
		got[id] = strings.Join(audiences, " ")
	}
	return differences(want, got, func(id string) string { return fmt.Sprintf("the calls were %q", r.callsFor(id)) })
}

// flushWarehouse saves the minute after which reports have live events by themselves.
func (s *shop) flushWarehouse(t *testing.T) {
	t.Helper()
	eventually(t, "the warehouse", func(ctx context.Context) error {
		_, err := s.at().nodes[0].FlushWarehouse(ctx, &footfallv1.FlushWarehouseRequest{Wait: true})
		return err
	})
}

// compareSales compares the report of sales by a dimension over the whole history.
func (s *shop) compareSales(ctx context.Context, dimension string, value func(*order) string) error {
	cents, orders, buyers := map[string]int{}, map[string]int{}, map[string]int{}
	for _, c := range s.ledger.present() {
		counted := map[string]bool{}
		for _, o := range c.counted() {
			row := value(o)
			cents[row] += o.amount - o.refunded
			orders[row]++
			if !counted[row] {
				counted[row] = true
				buyers[row]++
			}
		}
	}
	const format = "%s from %d orders of %d customers"
	want, got := map[string]string{}, map[string]string{}
	for row := range cents {
		want[row] = fmt.Sprintf(format, dollars(cents[row]), orders[row], buyers[row])
	}
	from := s.ledger.start.AddDate(-importedYears-1, 0, 0).Format(time.DateOnly)
	report, err := s.at().nodes[0].GetReport(ctx, &footfallv1.GetReportRequest{
		Name: "sales", Parameters: map[string]string{"by": dimension, "from": from},
	})
	if err != nil {
		return err
	}
	if report.GetStale() || len(report.GetMissing()) > 0 {
		return fmt.Errorf("the report is incomplete: %q", report.GetNotes())
	}
	for _, row := range report.GetRows() {
		cells := row.GetFields()
		if count := int(cells["orders"].GetNumberValue()); count > 0 {
			got[cells[dimension].GetStringValue()] = fmt.Sprintf(format,
				cells["net_sales"].GetStringValue(), count, int(cells["customers"].GetNumberValue()))
		}
	}
	return differences(want, got, nil)
}

// awaitDeadLetters waits until the nodes have the expected dead letters, each once and with its
// reason and content, and returns them.
func (s *shop) awaitDeadLetters(t *testing.T) (letters []*footfallv1.DeadLetter) {
	t.Helper()
	want := map[string]string{}
	for _, id := range s.deadLetters {
		want[id] = "purchase.currency"
	}
	eventually(t, "the dead letters", func(ctx context.Context) error {
		list, err := s.at().nodes[1].ListDeadLetters(ctx, &footfallv1.ListDeadLettersRequest{})
		if err != nil {
			return err
		}
		letters = list.GetLetters()
		got := map[string]string{}
		for _, letter := range letters {
			got[letter.GetEventId()] += letter.GetField()
			if !strings.Contains(string(letter.GetBody()), "EUR") {
				return fmt.Errorf("the content of %s is %q", letter.GetId(), letter.GetBody())
			}
		}
		return differences(want, got, nil)
	})
	return letters
}

// awaitModels waits until the description of the roll-out, with its versions' states and its
// decisions, contains a text. It keeps the description in s.models.
func (s *shop) awaitModels(t *testing.T, want string) {
	t.Helper()
	eventually(t, "the models", func(ctx context.Context) error {
		list, err := s.at().nodes[1].ListModels(ctx, &footfallv1.ListModelsRequest{})
		if err != nil {
			return err
		}
		var text strings.Builder
		for _, m := range list.GetModels() {
			for _, v := range m.GetVersions() {
				fmt.Fprintf(&text, "%s %s\n", v.GetVersion(), v.GetState())
			}
			for _, e := range m.GetEvents() {
				fmt.Fprintf(&text, "%v: %s of %s (%s)\n", e.GetTime().AsTime(), e.GetAction(), e.GetVersion(), e.GetReason())
			}
		}
		got := text.String()
		if !strings.Contains(got, want) || strings.Contains(got, " loading\n") {
			return errors.New(got + "does not have\n" + want)
		}
		s.models = got
		return nil
	})
}

// requireErased requires that no ID of an erased customer finds anybody.
func (s *shop) requireErased(t *testing.T) {
	t.Helper()
	for _, c := range s.ledger.customers {
		if !c.erased {
			continue
		}
		for _, id := range append([]string{c.id}, c.aliases...) {
			found, err := s.at().nodes[0].Customer(t.Context(), id)
			require.Equal(t, codes.NotFound, status.Code(err), "%s was erased: %v, %v", id, found, err)
		}
	}
}
