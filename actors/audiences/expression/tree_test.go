package expression

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/messages/footfallv1"
)

// countLeaves returns the numbers of conditions with fields, and of conditions with only a text.
func countLeaves(n *footfallv1.RuleNode) (fields, texts int) {
	switch {
	case n.GetSubject() != "":
		return 1, 0
	case n.GetExpression() != "":
		return 0, 1
	}
	for _, part := range n.GetParts() {
		f, t := countLeaves(part)
		fields, texts = fields+f, texts+t
	}
	return fields, texts
}

// roundTrip converts a text to a tree and back, and checks that the new text has the same tree.
func roundTrip(t *testing.T, source string) (*footfallv1.RuleNode, string) {
	t.Helper()
	tree, err := ParseTree(source)
	require.NoError(t, err, source)
	formatted, err := FormatTree(proto.CloneOf(tree))
	require.NoError(t, err, source)
	again, err := ParseTree(formatted)
	require.NoError(t, err, "%s\n%s", source, formatted)
	third, err := FormatTree(again)
	require.NoError(t, err)
	require.Equal(t, formatted, third, source)
	return tree, formatted
}

func TestTreeTexts(t *testing.T) {
	for _, c := range []struct {
		source, want  string // want is source unless it is set
		fields, texts int
	}{
		{source: ""},
		{source: `spend > 100 && (purchases == 1 || since(page_view) < hours(24))`, fields: 3},
		{source: `100 < spend && (refunds > 0 && held > 1e20)`, want: `spend > 100 && refunds > 0 && held > 1e+20`, fields: 3},
		{source: `orders.product(["a", "b\"é\n"]).store("7").within(days(2 * horizon_days)).spend() >= 3 * shop_order_value`, fields: 1},
		{source: `orders.between("2026-01-01", "2026-06-30").count() == 0 || custom("Email Opened").since_last() > days(90)`, fields: 2},
		{source: `!consent("email") && received("spring") && !("overdue" in audiences) && churn_risk > 0.7`, fields: 4},
		{source: `has(attributes.city) && attributes["in"] == "" && double(attributes["shoe size"]) >= 44.5`, fields: 3},
		{source: `!attributes.email.endsWith(".de") && !(segment in ["a", "b"]) && first_shopping_day >= "2026-07-01"`, fields: 3},
		{source: `spend > 1 && (!has(attributes.land) || attributes.land != "DE")`, want: `spend > 1 && (attributes.land == "" || attributes.land != "DE")`, fields: 2},
		{source: `attributes.land == "" || attributes.city != "Ulm"`, fields: 2},
		{source: `spend - last_basket > 5 && !(spend > 9 || refunds > 0) && ((held > 0) ? (spend > 1) : true)`, texts: 3},
		{source: `attributes.age > 3 || attributes.a == segment || purchases in [1, 2] || orders.count() || consent()`, texts: 5},
		{source: `orders.within(days(9)).between("2026-01-01", "2026-06-30").count() > 0`, texts: 1},
	} {
		tree, formatted := roundTrip(t, c.source)
		if c.want == "" {
			c.want = c.source
		}
		require.Equal(t, c.want, formatted)
		fields, texts := countLeaves(tree)
		require.Equal(t, [2]int{c.fields, c.texts}, [2]int{fields, texts}, c.source)
	}
}

func TestTreeErrors(t *testing.T) {
	_, err := ParseTree("spend > 1 and refunds > 1")
	require.EqualError(t, err, "line 1, column 11: write && instead of and")

	tree, err := ParseTree("spend > 1 && return_probability > 2")
	require.NoError(t, err)
	require.Empty(t, tree.GetParts()[0].GetError())
	require.Contains(t, tree.GetParts()[1].GetError(), "never holds")

	tree.Parts[1].Values[0] = numberValue(0.5)
	tree.Parts[0] = &footfallv1.RuleNode{Expression: "spend > 1 || held > 1 // either"}
	source, err := FormatTree(tree)
	require.NoError(t, err)
	require.Equal(t, "(spend > 1 || held > 1 // either\n) && return_probability > 0.5", source)
	require.Empty(t, tree.GetParts()[1].GetError())

	tree.Parts = append(tree.Parts, &footfallv1.RuleNode{Join: joinAny})
	_, err = FormatTree(tree)
	require.ErrorContains(t, err, "a group without parts")
}

// menuCondition returns a random condition of the kinds that writer.condition lacks.
func (w *writer) menuCondition() string {
	filters := w.pick("", `.department("d0")`, `.product(["p1", "p2", ""])`, `.store("")`) +
		w.pick("", ".within(days(30))", ".within(days(0.5 * horizon_days))", `.between("2001-01-01", "2030-01-01")`)
	return w.pick("", "!") + "(" + w.pick(
		fmt.Sprintf("orders%s.%s() %s %s", filters, w.pick("count", "days", "quantity", "spend", "first_gap"), w.comparison(), w.pick("0", "2", "-1.5", "2 * usual_basket")),
		fmt.Sprintf("orders%s.%s() %s %s", filters, w.pick("since_first", "since_last"), w.comparison(), w.pick("hours(5)", "days(cycle_days)")),
		fmt.Sprintf("%s || %s", w.pick(`!has(attributes.a0)`, `has(attributes.a0)`, `"" == attributes.a0`, `attributes.a1 == ""`, `attributes.a0 in [""]`),
			w.pick(`attributes.a0 != "x"`, `!(attributes.a0 in ["x", "y"])`, `!attributes.a0.contains("x")`, `attributes.a0 != ""`)),
		`consent("email")`, `received("c1")`, `custom("n").within(days(30)).count() > 0`,
	) + ")"
}

// TestTreeKeepsMeaning evaluates the shipped audiences and random rules before and after the
// conversion to a tree and back. True, false and missing must all stay.
func TestTreeKeepsMeaning(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	sources, variables := customers(t, rng, 60)
	facts := make([]Facts, len(sources))
	for i := range facts {
		facts[i].Load(^Needs(0), &sources[i])
	}
	check := func(source string) (fields, texts int) {
		tree, formatted := roundTrip(t, source)
		if formatted == "" {
			formatted = "true"
		}
		before, err := compile(source, AnyModel)
		require.NoError(t, err, source)
		after, err := compile(formatted, AnyModel)
		require.NoError(t, err, formatted)
		for i := range facts {
			if before.root.is(&facts[i]) != after.root.is(&facts[i]) {
				t.Fatalf("customer %d differs:\n%s\n%s", i, source, formatted)
			}
		}
		return countLeaves(tree)
	}

	shipped, err := os.ReadFile("../shipped.yaml")
	require.NoError(t, err)
	rules := regexp.MustCompile(`(?m)^    (?:where|stay): (?:>-)?(.*(?:\n      .*)*)`).FindAllStringSubmatch(string(shipped), -1)
	require.GreaterOrEqual(t, len(rules), strings.Count(string(shipped), "- name:"))
	for _, rule := range rules {
		fields, texts := check(rule[1])
		require.GreaterOrEqual(t, fields, texts, "the menus show most of %s", rule[1])
	}

	var allFields, allTexts int
	for range 250 {
		w := writer{rng, variables[rng.IntN(len(variables))], false}
		fields, texts := check(fmt.Sprintf("%s %s (%s %s %s)", w.condition(rng.IntN(3)), w.pick("&&", "||"), w.menuCondition(), w.pick("&&", "||"), w.menuCondition()))
		allFields, allTexts = allFields+fields, allTexts+texts
	}
	require.Greater(t, allFields, 250)
	require.Greater(t, allTexts, 100)
}
