package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/inference"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/export"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

// ownFeatures are the inputs of the model of TestExpressionFeaturesAgree.
const ownFeatures = `
  orders_ever: orders.count()
  coffee_spend: orders.category("Coffee").within(days(20)).spend()
  last_tea: orders.product("tea").since_last()
  opens: custom("Email Opened").within(days(10)).count()
  stars: custom("Review").within(days(400)).sum() / custom("Review").within(days(400)).count()
  gold: attributes.tier == "gold"
  age: {expression: double(attributes.age), missing: 30}
  mailable: consent("email")
  views: page_views
`

// recordingRunner runs models whose score identifies the row that they have got.
type recordingRunner struct {
	fixedRunner
	fixedSession
	mu   sync.Mutex
	rows [][]float32
}

func (r *recordingRunner) Load(context.Context, string, *inference.Contract, string) (inference.Session, error) {
	return r, nil
}

func (r *recordingRunner) Run(in inference.Batch, out []float32) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	values := slices.Concat(in.Features...)
	for i, row := range slices.Collect(slices.Chunk(values, len(values)/in.Rows)) {
		out[i], r.rows = float32(len(r.rows)), append(r.rows, row)
	}
	return nil
}

func (r *recordingRunner) rowOf(score *footfallv1.Score) []float32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rows[int(score.GetValue())]
}

// TestExpressionFeaturesAgree records the inputs that a serving model gets at the end of several
// weeks. Afterwards, exports of the warehouse and of a file, and the past states of the API, have
// the same values, although they know all later events.
func TestExpressionFeaturesAgree(t *testing.T) {
	defined, err := inference.ParseExpressionFeatures([]byte("features:" + ownFeatures))
	require.NoError(t, err)
	features, err := expression.CompileFeatures(defined.Keys())
	require.NoError(t, err)
	c := testConfig(t.TempDir())
	c.Roles, c.Shards = config.Roles{config.RoleShards, config.RoleInference}, 2
	c.WarehouseInterval = 100 * time.Millisecond
	writeOwnFeaturesModel(t, c.ModelsDir, defined)
	runner := &recordingRunner{}
	n := startNode(t, c, withRunner(runner))
	products := []catalogue.Product{{ID: "beans", Category: "Coffee"}, {ID: "tea", Category: "Tea"}}
	n.putProducts(t, &footfallv1.Product{ProductId: "beans", Category: "Coffee"}, &footfallv1.Product{ProductId: "tea", Category: "Tea"})
	_, err = n.SetRules(t.Context(), &footfallv1.SetRulesRequest{AddCustom: []string{"Email Opened", "Review"}})
	require.NoError(t, err)

	cal, rnd := behavior.NewCalendar(c.Location), rand.New(rand.NewPCG(1, 2))
	first, customers := cal.DayOf(monday), []string{"ann", "bob", "cy", "dee"}
	var log []*footfallv1.Event
	add := func(customer string, day int32, kind string) {
		at := time.UnixMilli(cal.LastMilli(day)).Add(-time.Duration(rnd.IntN(86_000)) * time.Second)
		ev, invalid := messages.DecodeJSONEvent(fmt.Appendf(nil, `{"event_id":"e%d","customer_id":%q,"time":%q,%s}`, len(log), customer, at.Format(time.RFC3339Nano), kind))
		require.Nil(t, invalid, kind)
		log = append(log, ev)
	}
	order := func() string {
		return fmt.Sprintf(`"purchase":{"lines":[{"product_id":%q,"amount":"%d"}]}`, products[rnd.IntN(2)].ID, 1+rnd.IntN(20))
	}
	for _, id := range customers {
		add(id, first, order())
	}
	for i := range int32(300) { // they fill pages
		add("ann", first-i/10, order())
	}
	add("guest:1", first, `"custom":{"name":"Review","value":2}`)
	add("guest:1", first, `"profile":{"attributes":{"age":"61"}}`)
	add("guest:1", first+1, `"identify":{"known_as":"dee"}`)

	served, published := map[string]map[string][]float32{}, 0
	for week := range int32(4) {
		for range 40 {
			add(customers[rnd.IntN(3)], first+7*week+rnd.Int32N(7), []string{
				order(), order(), `"custom":{"name":"Email Opened"}`, `"custom":{"name":"Email Opened"}`, `"page_view":{}`,
				fmt.Sprintf(`"custom":{"name":"Review","value":%d}`, 1+rnd.IntN(5)),
				fmt.Sprintf(`"profile":{"attributes":{"tier":%q,"age":"%d"}}`, []string{"gold", "basic", ""}[rnd.IntN(3)], 20+week),
				fmt.Sprintf(`"consent":{"purpose":"email","granted":%t}`, rnd.IntN(2) == 0),
			}[rnd.IntN(8)])
		}
		log = append(log, log[len(log)-20:]...) // repeats
		n.publish(t, log[published:]...)
		published = len(log)
		if n.waitIdle(t); week == 2 { // from now on, order pages are only in the store
			n.stop(t)
			c.CustomerMemory = 1
			n = startNode(t, c, withRunner(runner))
		}
		date := behavior.FormatDate(first + 7*week + 6)
		_, err := n.Tick(t.Context(), &footfallv1.TickRequest{Date: date})
		require.NoError(t, err)
		n.waitIdle(t)
		batch, err := n.BatchGetCustomers(t.Context(), &footfallv1.BatchGetCustomersRequest{CustomerIds: customers})
		require.NoError(t, err)
		served[date] = map[string][]float32{}
		for _, customer := range batch.GetCustomers() {
			served[date][customer.GetCustomerId()] = runner.rowOf(customer.GetScores()[0])
			require.Equal(t, served[date][customer.GetCustomerId()], valuesOf(customer, defined), "the API shows the inputs")
		}
	}
	require.Equal(t, []float32{2, -1, 61, 0, 0}, served[behavior.FormatDate(first+27)]["dee"][4:], "the guest's events count")
	_, err = n.FlushWarehouse(t.Context(), &footfallv1.FlushWarehouseRequest{Wait: true})
	require.NoError(t, err)

	exportedBy := func(histories ...export.History) map[string]map[string][]float32 {
		rows, out := rowsByDate{}, map[string]map[string][]float32{}
		for _, h := range histories {
			h.Location, h.Currency, h.LastDay = c.Location, c.Currency, first+27
			_, err := export.Features(t.Context(), h, export.Days{From: first}, nil, rows, nil)
			require.NoError(t, err)
		}
		for date := range rows {
			out[date] = map[string][]float32{}
			for _, r := range rows[date] {
				out[date][r.CustomerID] = r.Expressions
			}
		}
		return out
	}
	require.Eventually(t, func() bool {
		snapshot, err := n.warehouse.Warehouse.Snapshot(t.Context())
		return err == nil && len(snapshot.Table(warehouse.ProductsTable)) > 0
	}, time.Minute, 10*time.Millisecond)
	var parts []export.History
	for part := range 2 {
		past, err := export.OpenPast(t.Context(), n.warehouse.Warehouse, part, 2)
		require.NoError(t, err)
		expressions, err := past.Expressions(t.Context(), features)
		require.NoError(t, err)
		parts = append(parts, export.History{Events: past.Events(t.Context()), FirstDay: past.FirstDay, Expressions: expressions})
	}
	require.Equal(t, served, exportedBy(parts...), "the warehouse")
	require.Equal(t, served, exportedBy(export.History{
		Expressions: export.Expressions{Features: features, Catalogue: catalogue.New(products)},
		Events: func(yield func(*footfallv1.Event, error) bool) {
			for _, ev := range log {
				if !yield(ev, nil) {
					return
				}
			}
		},
	}), "a file")
	for _, id := range customers {
		then, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id, At: timestamppb.New(time.UnixMilli(cal.LastMilli(first + 13)))})
		require.NoError(t, err)
		require.Equal(t, served[behavior.FormatDate(first+13)][id], valuesOf(then, defined), "the past state of %s", id)
	}
	outcomes, err := n.outcomes(t.Context(), n.serving()[0], "1", first)
	require.NoError(t, err, "canaries are judged with their features")
	require.NotEmpty(t, outcomes)
}

func valuesOf(c *footfallv1.Customer, defined inference.ExpressionFeatures) (values []float32) {
	for _, f := range defined {
		values = append(values, float32(c.GetFeatures()[f.Name]))
	}
	return values
}

func writeOwnFeaturesModel(t *testing.T, dir string, defined inference.ExpressionFeatures) {
	t.Helper()
	writeModel(t, dir, "own", "    kind: amount\nexpressions:"+ownFeatures)
	path := filepath.Join(dir, "own", "1", "model.yaml")
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	var names []string
	for _, f := range defined {
		names = append(names, f.Name)
	}
	changed := strings.NewReplacer(
		"name: out", "name: next_order_7d", "[-1, 10]", fmt.Sprintf("[-1, %d]", len(names)), strings.Join(behavior.FeatureNames[:10], ", "), strings.Join(names, ", "),
	).Replace(string(text))
	require.NoError(t, os.WriteFile(path, []byte(changed), 0o600))
}
