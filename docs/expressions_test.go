package docs_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
)

// TestExpressions compares the names in expressions.md with the code, and compiles the examples.
func TestExpressions(t *testing.T) {
	page := read(t, "reference/expressions.md")
	var table strings.Builder
	table.WriteString("| name | value | changes with |\n|---|---|---|\n")
	for _, n := range expression.Names() {
		changes := ""
		if n.Daily {
			changes = "day"
		}
		fmt.Fprintf(&table, "| `%s` | %s | %s |\n", n.Name, n.Meaning, changes)
	}
	require.Contains(t, strings.ReplaceAll(page, " |  |\n", " | |\n"), strings.ReplaceAll(table.String(), " |  |\n", " | |\n"), "the table of names should be\n%s", table.String())

	examples := 0
	for _, block := range blocks(page, "cel") {
		for line := range strings.Lines(block) {
			_, err := expression.Condition(line, []string{"churn_risk"})
			require.NoError(t, err, line)
			examples++
		}
	}
	require.Greater(t, examples, 5)
	for _, m := range code.FindAllStringSubmatch(section(t, page, "## Missing values")+section(t, page, "## Strings"), -1) {
		if strings.Contains(m[1], "\"") && !strings.HasPrefix(m[1], `attributes["`) {
			_, err := expression.Condition(m[1], nil)
			require.NoError(t, err, m[1])
		}
	}
}
