package examples_test

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/parser"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// invalidExamples are the expressions that the pages show as errors.
var invalidExamples = []string{"spend_84 < 0"}

func (d *demo) checkExpressions(t *testing.T, e *examples) {
	for _, text := range slices.Sorted(maps.Keys(e.expressions)) {
		t.Run(e.expressions[text], func(t *testing.T) {
			_, err := expression.Condition(text, demoModels)
			if slices.Contains(invalidExamples, text) {
				require.Error(t, err, text)
				return
			}
			require.NoError(t, err, text)
			if local.Heavy() { // each evaluates all events of the demo
				d.checkExpression(t, text)
			}
		})
	}
}

// checkExpression checks that the node lists the same customers as the test's own evaluation, and
// that these are neither nobody nor everybody.
func (d *demo) checkExpression(t *testing.T, text string) {
	t.Helper()
	p, err := parser.NewParser(parser.Macros(parser.HasMacro))
	require.NoError(t, err)
	tree, errs := p.Parse(common.NewTextSource(text))
	require.Empty(t, errs.GetErrors(), text)
	var want []string
	var all int
	eventually(t, func(c *assert.CollectT) {
		v := &evaluator{ctx: t.Context(), t: c, demo: d, customers: d.customersAt(time.Now())}
		want, all = nil, len(v.customers)
		for id, customer := range v.customers {
			if v.eval(tree.Expr(), customer) == true {
				want = append(want, id)
			}
		}
		got := slices.Sorted(maps.Keys(d.list(t.Context(), c, url.Values{"where": {text}})))
		slices.Sort(want)
		require.Equal(c, want, got, text)
	})
	require.NotEmpty(t, want, "%s matches nobody", text)
	require.Less(t, len(want), all, "%s matches everybody", text)
	t.Logf("%4d customers: %s", len(want), text)
}

// list returns all customers of a list, each with the value of its order.
func (d *demo) list(ctx context.Context, t require.TestingT, query url.Values) map[string]*float64 {
	all := map[string]*float64{}
	for query.Set("limit", "2000"); ; {
		var page customerList
		d.getJSON(ctx, t, "/v1/customers?"+query.Encode(), &page)
		for _, c := range page.Customers {
			all[c.ID] = c.Order
		}
		if page.NextPage == "" {
			return all
		}
		query.Set("page", page.NextPage)
	}
}

// profiles returns the customers as queries for single customers do, which share no code with
// lists.
func (d *demo) profiles(ctx context.Context, t require.TestingT, customers map[string]*customer) map[string]*footfallv1.Customer {
	all := map[string]*footfallv1.Customer{}
	for ids := range slices.Chunk(slices.Collect(maps.Keys(customers)), 500) {
		batch, err := footfallv1.NewCustomerServiceClient(d.conn).BatchGetCustomers(ctx, &footfallv1.BatchGetCustomersRequest{CustomerIds: ids})
		require.NoError(t, err)
		for _, c := range batch.GetCustomers() {
			all[c.GetCustomerId()] = c
		}
	}
	return all
}

// customer is what a customer has done up to a time, computed from the events without the fold.
type customer struct {
	id         string
	now        time.Time
	today      int32
	orders     []order
	latest     map[string]time.Time // by kind of event
	attributes map[string]string
	consents   map[string]bool
	cart       map[string]time.Time // when each product was added
	custom     map[string][]order   // by name; only their times are set
}

type order struct {
	at     time.Time
	day    int32
	amount int64
	store  string
	lines  []*footfallv1.Line
}

// customersAt summarizes the events up to a time. The demo has no corrections and no refunds.
func (d *demo) customersAt(now time.Time) map[string]*customer {
	all := map[string]*customer{}
	for _, ev := range d.events {
		at := ev.GetTime().AsTime()
		if at.After(now) {
			continue
		}
		c := all[ev.GetCustomerId()]
		if c == nil {
			c = &customer{
				id: ev.GetCustomerId(), now: now, today: d.calendar.DayOf(now),
				latest: map[string]time.Time{}, attributes: map[string]string{}, consents: map[string]bool{},
				cart: map[string]time.Time{}, custom: map[string][]order{},
			}
			all[c.id] = c
		}
		for _, kind := range []string{messages.KindName(ev), "event"} {
			if at.After(c.latest[kind]) {
				c.latest[kind] = at
			}
		}
		maps.Copy(c.attributes, ev.GetProfile().GetAttributes())
		if consent := ev.GetConsent(); consent != nil {
			c.consents[consent.GetPurpose()] = consent.GetGranted()
		}
		if p := ev.GetPurchase(); p != nil {
			c.orders = append(c.orders, order{at, d.calendar.DayOf(at), d.amounts[ev], p.GetStoreId(), p.GetLines()})
		}
		if add := ev.GetCartAdd(); add != nil {
			c.cart[add.GetProductId()] = at
		}
		if custom := ev.GetCustom(); custom != nil {
			c.custom[custom.GetName()] = append(c.custom[custom.GetName()], order{at: at})
		}
	}
	return all
}

// addEvent adds an event to the test's own computation.
func (d *demo) addEvent(t *testing.T, ev *footfallv1.Event) {
	t.Helper()
	d.events = append(d.events, ev)
	var sum int64
	for _, line := range ev.GetPurchase().GetLines() {
		amount, err := messages.ParseMoney(line.GetAmount())
		if err != nil {
			t.Fatal(err)
		}
		sum += amount
	}
	d.amounts[ev] = sum
}

// since returns the days since the last event of a kind.
func (c *customer) since(kind string) float64 {
	if at, ok := c.latest[kind]; ok {
		return c.now.Sub(at).Hours() / 24
	}
	return math.Inf(1)
}

// shoppingDays returns the days with one of the orders, up to a day.
func shoppingDays(orders []order, to int32) (days []int32) {
	for _, o := range orders {
		if o.day <= to {
			days = append(days, o.day)
		}
	}
	return slices.Compact(days)
}

func (c *customer) spend(from int32) float64 {
	var sum int64
	for _, o := range c.orders {
		if o.day >= from {
			sum += o.amount
		}
	}
	return float64(sum) / messages.MoneyScale
}

// evaluator is a second, plain implementation of expressions. Values are float64 (durations in
// days), string or bool, and nil if they are missing.
type evaluator struct {
	ctx       context.Context
	t         require.TestingT
	demo      *demo
	customers map[string]*customer
	// profiles and listed cache the values that the test cannot compute from events.
	profiles map[string]*footfallv1.Customer
	listed   map[string]map[string]*float64
}

func (v *evaluator) eval(e ast.Expr, c *customer) any {
	switch e.Kind() {
	case ast.LiteralKind:
		if n, ok := e.AsLiteral().Value().(int64); ok {
			return float64(n)
		}
		return e.AsLiteral().Value()
	case ast.IdentKind:
		return v.variable(e.AsIdent(), c)
	case ast.ListKind:
		return v.evalAll(e.AsList().Elements(), c)
	case ast.SelectKind:
		value, ok := c.attributes[e.AsSelect().FieldName()]
		if e.AsSelect().IsTestOnly() {
			return ok
		}
		if !ok {
			return nil
		}
		return value
	default:
		call := e.AsCall()
		if call.FunctionName() == "since" {
			return c.since(call.Args()[0].AsIdent())
		}
		args := call.Args()
		if call.IsMemberFunction() {
			args = append([]ast.Expr{call.Target()}, args...)
		}
		return v.call(call.FunctionName(), v.evalAll(args, c), c)
	}
}

func (v *evaluator) evalAll(list []ast.Expr, c *customer) (values []any) {
	for _, e := range list {
		values = append(values, v.eval(e, c))
	}
	return values
}

func (v *evaluator) variable(name string, c *customer) any {
	days, orders := shoppingDays(c.orders, c.today), len(c.orders)
	last := func() float64 { return float64(c.orders[orders-1].amount) / messages.MoneyScale }
	ifAtLeast := func(have, need int, value func() any) any {
		if have < need {
			return nil
		}
		return value()
	}
	switch name {
	case "purchases":
		return float64(orders)
	case "shopping_days":
		return float64(len(days))
	case "spend":
		return c.spend(0)
	case "spend_28":
		return c.spend(c.today - 27)
	case "spend_84":
		return c.spend(c.today - 83)
	case "last_basket":
		return ifAtLeast(orders, 1, func() any { return last() })
	case "usual_basket":
		return ifAtLeast(orders, 2, func() any { return (c.spend(0) - last()) / float64(orders-1) })
	case "gap_before_last":
		return ifAtLeast(len(days), 2, func() any { return float64(days[len(days)-1] - days[len(days)-2]) })
	case "first_shopping_day":
		return ifAtLeast(len(days), 1, func() any { return behavior.FormatDate(days[0]) })
	case "cart_items":
		items := 0.0
		for _, at := range c.cart {
			if at.After(c.latest["purchase"]) {
				items++
			}
		}
		return items
	case "recency_days":
		return c.since("purchase")
	case "orders":
		return c.orders
	case "customer_id":
		return c.id
	}
	return v.derivedVariable(name, c.id)
}

// derivedVariable asks the node for a value that depends on models or on all customers.
func (v *evaluator) derivedVariable(name, id string) any {
	if v.profiles == nil {
		v.profiles, v.listed = v.demo.profiles(v.ctx, v.t, v.customers), map[string]map[string]*float64{}
	}
	profile := v.profiles[id]
	if value, ok := profile.GetFeatures()[name]; ok && name != "overdue" {
		return value
	}
	switch {
	case (name == "usual_gap" || name == "overdue") && profile.GetRhythm().GetUsualGap() == 0:
		return nil
	case name == "usual_gap":
		return profile.GetRhythm().GetUsualGap()
	case name == "overdue":
		return profile.GetRhythm().GetOverdue()
	case name == "segment":
		return profile.GetSegment()
	case name == "audiences":
		names := []any{}
		for _, m := range profile.GetAudiences() {
			names = append(names, m.GetAudience())
		}
		return names
	case slices.Contains(demoModels, name):
		for _, s := range profile.GetScores() {
			if s.GetModel() == name {
				return s.GetValue()
			}
		}
		return nil
	}
	if v.listed[name] == nil { // profiles lack return_probability and a few more
		v.listed[name] = v.demo.list(v.ctx, v.t, url.Values{"order": {name}, "unsorted": {"true"}})
	}
	if value := v.listed[name][id]; value != nil {
		return *value
	}
	return nil
}

func (v *evaluator) call(function string, args []any, c *customer) any {
	switch {
	case function == operators.LogicalAnd && slices.Contains(args, any(false)):
		return false
	case function == operators.LogicalOr && slices.Contains(args, any(true)):
		return true
	case slices.ContainsFunc(args, func(arg any) bool { return arg == nil }):
		return nil
	}
	if orders, ok := args[0].([]order); ok {
		return v.chain(function, orders, args[1:], c)
	}
	a, _ := args[0].(float64)
	b, _ := args[len(args)-1].(float64)
	s, isText := args[0].(string)
	other, _ := args[len(args)-1].(string)
	if isText { // the comparisons below then also work for texts
		a, b = float64(strings.Compare(s, other)), 0
	}
	switch function {
	case operators.LogicalAnd, operators.LogicalOr:
		return args[0]
	case operators.LogicalNot:
		return args[0] == false
	case operators.In:
		return slices.Contains(args[1].([]any), args[0])
	case operators.Equals:
		return args[0] == args[1]
	case operators.NotEquals:
		return args[0] != args[1]
	case operators.Less:
		return a < b
	case operators.LessEquals:
		return a <= b
	case operators.Greater:
		return a > b
	case operators.GreaterEquals:
		return a >= b
	case operators.Add:
		return a + b
	case operators.Subtract:
		return a - b
	case operators.Multiply:
		return a * b
	case "days":
		return a
	case "hours":
		return a / 24
	case "double":
		n, err := strconv.ParseFloat(s, 64)
		if err != nil {
			return nil
		}
		return n
	case "endsWith":
		return strings.HasSuffix(s, other)
	case "consent":
		return c.consents[s]
	case "custom":
		return c.custom[s]
	}
	return v.unknown(function)
}

// chain applies a filter or an aggregate to orders or custom events.
func (v *evaluator) chain(function string, orders []order, args []any, c *customer) any {
	age := func(o order) float64 { return c.now.Sub(o.at).Hours() / 24 }
	keep := func(match func(order) bool) []order {
		return slices.DeleteFunc(slices.Clone(orders), func(o order) bool { return !match(o) })
	}
	isNamed := func(value string) bool {
		list, _ := args[0].([]any)
		return args[0] == value || slices.Contains(list, any(value))
	}
	withLine := func(field func(*footfallv1.Line) string) []order {
		return keep(func(o order) bool {
			return slices.ContainsFunc(o.lines, func(l *footfallv1.Line) bool { return isNamed(field(l)) })
		})
	}
	switch function {
	case "product":
		return withLine((*footfallv1.Line).GetProductId)
	case "department":
		return withLine((*footfallv1.Line).GetDepartment)
	case "store":
		return keep(func(o order) bool { return isNamed(o.store) })
	case "within":
		return keep(func(o order) bool { return age(o) < args[0].(float64) })
	case "between":
		from, to := parseDate(v.t, fmt.Sprint(args[0])), parseDate(v.t, fmt.Sprint(args[1]))
		return keep(func(o order) bool { return from <= o.day && o.day <= to })
	case "count":
		return float64(len(orders))
	case "days":
		return float64(len(shoppingDays(orders, c.today)))
	case "spend": // of whole orders: no example combines it with a filter for lines
		return (&customer{orders: orders}).spend(0)
	case "since_last":
		since := math.Inf(1)
		for _, o := range orders {
			since = min(since, age(o))
		}
		return since
	}
	return v.unknown(function)
}

func (v *evaluator) unknown(function string) any {
	require.FailNow(v.t, "an example uses "+function+": add it to the test's evaluator")
	return nil
}
