package docs_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
)

// TestExpressions compares the names in expressions.md with the code. The test in
// docs/examples runs the examples.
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
}
