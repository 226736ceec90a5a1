package customers

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// formatVariables formats the variables of a rule, sorted by name.
func formatVariables(numbers map[string]float64, texts map[string]string) string {
	parts := make([]string, 0, len(numbers)+len(texts))
	for name, v := range numbers {
		shown := strconv.FormatFloat(v, 'f', -1, 64)
		if strings.HasPrefix(name, "since(") {
			shown += " days"
		}
		parts = append(parts, name+" "+shown)
	}
	for name := range maps.Keys(texts) {
		parts = append(parts, name+" "+format.Printable(texts[name]))
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}

// printMemberships prints a customer's audiences, and why the customer is in each.
func printMemberships(app *cli.App, c *footfallv1.Customer, loc *time.Location) error {
	if len(c.GetAudiences()) > 0 {
		fmt.Fprintf(app.Out, "\n%s\n", text.Bold.Sprint("Audiences"))
		t := format.NewTable("audience", "since", "because of", "values at entry")
		for _, m := range c.GetAudiences() {
			cause := causeText[m.GetCause()]
			if m.GetComputed() {
				cause = "today's rule"
			}
			t.AppendRow(table.Row{m.GetAudience(), format.Time(m.GetSince(), loc), cause, formatVariables(m.GetValues(), m.GetTexts())})
		}
		if err := app.PrintTable(t); err != nil {
			return err
		}
	}
	if next := c.GetNextEvaluation(); next != nil {
		if len(c.GetAudiences()) == 0 {
			fmt.Fprintf(app.Out, "\n%s\nnone\n", text.Bold.Sprint("Audiences"))
		}
		fmt.Fprintf(app.Out, "Without new events, the next change is possible on %s.\n", format.Time(next, loc))
	}
	return nil
}

// causeText describes why a customer entered an audience.
var causeText = map[string]string{
	"event": "an event", "time": "time passing", "rule": "a new rule", "merge": "merged IDs", "correction": "a correction", "import": "an import",
	"resync": "a recovery",
}
