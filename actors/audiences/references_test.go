package audiences_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// rules returns definitions from pairs of name and rule.
func rules(pairs ...string) (out []*footfallv1.Audience) {
	for i := 0; i < len(pairs); i += 2 {
		out = append(out, &footfallv1.Audience{Name: pairs[i], Where: pairs[i+1]})
	}
	return out
}

// A chain of audiences changes in one decision, whatever the order of their names and keys, and
// also if only time changes the first one.
func TestRulesNameAudiences(t *testing.T) {
	for _, n := range [][3]string{{"a", "b", "c"}, {"a", "c", "b"}, {"b", "a", "c"}, {"b", "c", "a"}, {"c", "a", "b"}, {"c", "b", "a"}} {
		recent, browsing, others := n[0], n[1], n[2]
		c := customer{set: compile(t, rules(
			recent, "since(purchase) < days(7)",
			browsing, `"`+recent+`" in audiences && page_views > 0`,
			others, `!("`+browsing+`" in audiences)`,
		)...)}
		start := noon("2026-02-01")
		c.add(behavior.Event{Kind: behavior.PageView, Time: start.UnixMilli() - 1})
		require.Equal(t, []string{"+" + others}, c.decide(start))
		c.add(behavior.Event{Kind: behavior.Purchase, Time: start.UnixMilli(), Spend: 1})
		require.ElementsMatch(t, []string{"+" + recent, "+" + browsing, "-" + others}, c.decide(start))
		require.Empty(t, c.decide(start))
		require.Equal(t, start.AddDate(0, 0, 7).UnixMilli(), c.due)
		require.ElementsMatch(t, []string{"-" + recent, "-" + browsing, "+" + others}, c.decide(time.UnixMilli(c.due)))
	}
}

// A rule sees the membership of an audience, not its condition: stay and reentry count.
func TestRulesSeeMembership(t *testing.T) {
	c := customer{set: compile(t,
		&footfallv1.Audience{Name: "parent", Where: "page_views == 1 || page_views == 4", Stay: "page_views == 2", Reentry: "once"},
		&footfallv1.Audience{Name: "child", Where: `"parent" in audiences`},
	)}
	at := noon("2026-02-01")
	for i, want := range [][]string{{"+child", "+parent"}, nil, {"-child", "-parent"}, nil} {
		c.add(behavior.Event{Kind: behavior.PageView, Time: at.UnixMilli() - int64(i)})
		require.Equal(t, want, c.decide(at), "view %d", i+1)
	}
}

func TestAudiencesInheritFromParents(t *testing.T) {
	grandchild := func(rule string) *audiences.Audience {
		set := compile(t, rules("parent", rule, "child", `"parent" in audiences`, "grandchild", `"child" in audiences`)...)
		return set.Of(audiences.KeyOf("grandchild"))
	}
	plain, predicted := grandchild("purchases > 1"), grandchild("return_probability < 0.5")
	require.Equal(t, plain.Digest, grandchild("purchases > 1").Digest)
	require.NotEqual(t, plain.Digest, predicted.Digest, "or a new rule would look like the customers' doing, and mail all of them")
	require.False(t, plain.Daily)
	require.Empty(t, plain.Basis)
	require.True(t, predicted.Daily)
	require.Equal(t, audiences.BasisForecast, predicted.Basis)
}

// Wrong references move nobody. In particular, "not in an invalid audience" does not admit everybody.
func TestWrongReferences(t *testing.T) {
	definitions := append(rules(
		"a", `"b" in audiences`,
		"b", `purchases > 0 || "a" in audiences`,
		"not_a", `!("a" in audiences)`,
		"typo", `purchases > 0 && !("buyer" in audiences)`,
		"buyers", "purchases > 0",
	), &footfallv1.Audience{Name: "self", Where: "purchases > 0", Stay: `"self" in audiences`})
	set, errs := audiences.Compile(definitions)
	var got []string
	for _, err := range errs {
		got = append(got, err.Error())
	}
	require.ElementsMatch(t, []string{
		"audience a: where: an audience cannot depend on itself: a → b → a; write the condition itself in one of these rules",
		"audience b: where: an audience cannot depend on itself: b → a → b; write the condition itself in one of these rules",
		"audience self: stay: an audience cannot depend on itself: self → self; write the condition itself in one of these rules",
		`audience typo: where: line 1, column 20: there is no audience "buyer"; did you mean buyers?`,
		"audience not_a: it names the audience a, which has an error; fix that one",
	}, got)

	c := customer{set: set}
	c.add(behavior.Event{Kind: behavior.Purchase, Time: noon("2026-02-01").UnixMilli(), Spend: 1})
	require.Equal(t, []string{"+buyers"}, c.decide(noon("2026-02-01")))
}

func TestSortByDependency(t *testing.T) {
	definitions := rules("a", `"c" in audiences && "saved_before" in audiences`, "c", `"b" in audiences`, "b", "purchases > 0")
	require.Equal(t, []string{"c"}, audiences.Dependents(definitions, "b"))
	audiences.SortByDependency(definitions)
	require.Equal(t, []string{"b", "c", "a"}, []string{definitions[0].GetName(), definitions[1].GetName(), definitions[2].GetName()})
}
