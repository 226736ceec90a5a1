package expression

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Anybody who may read lists can send an expression. None takes long, and none ends the process.
func TestHostileExpressions(t *testing.T) {
	repeat := func(part, between string) string {
		return strings.TrimSuffix(strings.Repeat(part+between, maxLength/len(part+between)), between)
	}
	for name, text := range map[string]string{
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
	} {
		t.Run(name, func(t *testing.T) {
			began := time.Now()
			e, err := Condition(text, AnyModel)
			took := time.Since(began)
			if err == nil {
				var f Facts
				_, _, _ = e.True(&f), e.Next(&f), e.Values(&f, nil)
			} else {
				require.Less(t, len(err.Error()), 1000)
			}
			require.Less(t, took, 5*time.Second)
		})
	}
}
