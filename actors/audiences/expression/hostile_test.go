package expression

import (
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func hostileExpressions() map[string]string {
	repeat := func(part, between string) string {
		return strings.TrimSuffix(strings.Repeat(part+between, maxLength/len(part+between)), between)
	}
	return map[string]string{
		"brackets":         strings.Repeat("(", 5000) + "true" + strings.Repeat(")", 4000),
		"few brackets":     strings.Repeat("(", 90) + "spend > 1" + strings.Repeat(")", 90),
		"negations":        strings.Repeat("!", 9000) + "true",
		"split negations":  strings.Repeat("! ", 4500) + "(spend > 1)",
		"minus signs":      "spend > " + strings.Repeat("-", 9000) + "1",
		"conjunctions":     repeat("spend>1", "&&"),
		"alternatives":     repeat("spend>1", "||"),
		"contradictions":   repeat("spend>2&&spend<1", "||"),
		"sums":             "spend > " + repeat("1", "+")[:9000] + "1",
		"sums of values":   repeat("spend", "+")[:9990] + "d > 1",
		"conditionals":     strings.Repeat("spend>1?true:", 700) + "false",
		"nested functions": "since(purchase) > " + strings.Repeat("days(", 1800),
		"a long list":      "segment in [" + repeat(`"a"`, ",")[:9900] + `"]`,
		"many numbers":     "spend in [" + repeat("1", ",")[:9900] + "1]",
		"a nested list":    "segment in " + strings.Repeat("[", 5000),
		"attributes":       "attributes" + strings.Repeat(".a", 4000) + ` == "a"`,
		"moments":          repeat("since(purchase)>days(1)", "||"),
		"huge days":        "since(purchase) > days(1e308) * 1",
		"infinity":         "spend / 0 > 1e308 * 1e308",
		"too long":         strings.Repeat("spend > 1 && ", 100_000) + "true",
		"mixed nesting":    strings.Repeat("(spend>1||visit_days_28<3&&", 350) + "true" + strings.Repeat(")", 350),
	}
}

// Anybody who may read lists can send an expression. None causes much work, and none ends the
// process. Parser and compiler allocate at every step, so allocations measure their work.
func TestHostileExpressions(t *testing.T) {
	const maxAllocations = 50 * maxLength
	for name, text := range hostileExpressions() {
		t.Run(name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			e, err := Condition(text, AnyModel)
			if err == nil {
				var f Facts
				_, _, _ = e.True(&f), e.Next(&f), e.Values(&f, nil)
			} else {
				require.Less(t, len(err.Error()), 1000)
			}
			runtime.ReadMemStats(&after)
			require.Less(t, after.Mallocs-before.Mallocs, uint64(maxAllocations))
		})
	}
}

func BenchmarkHostileExpressions(b *testing.B) {
	for name, text := range hostileExpressions() {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				_, _ = Condition(text, AnyModel)
			}
		})
	}
}
