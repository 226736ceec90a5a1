package customers

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// printExplanation prints the sentences about a score, and then the contribution of each feature, the
// largest first. A bar to the left lowers the score, a bar to the right raises it.
func printExplanation(app *cli.App, c *footfallv1.Customer, currency string) error {
	e := c.GetExplanation()
	if e == nil {
		return nil
	}
	fmt.Fprintf(app.Out, "\n%s\n", text.Bold.Sprint(e.GetSummary()))
	for _, r := range e.GetReasons() {
		fmt.Fprintf(app.Out, "- %s\n", r.GetSentence())
	}
	if e.GetVersion() == "" { // the shop's fitted model has no features
		return nil
	}
	digits, unit := 3, ""
	if slices.ContainsFunc(c.GetScores(), func(s *footfallv1.Score) bool { return s.GetModel() == e.GetModel() && s.GetKind() == amountKind }) {
		digits, unit = 2, " "+currency
	}
	fmt.Fprintf(app.Out, "\n%s\n", text.Bold.Sprintf("Why %s %s scores %.*f%s (a typical customer: %.*f%s)",
		e.GetModel(), e.GetVersion(), digits, e.GetValue(), unit, digits, e.GetBaselineValue(), unit))
	contributions := e.GetContributions()
	names := slices.SortedFunc(maps.Keys(contributions), func(x, y string) int {
		return cmp.Or(cmp.Compare(math.Abs(contributions[y]), math.Abs(contributions[x])), cmp.Compare(x, y))
	})
	largest := 0.
	for _, v := range contributions {
		largest = max(largest, math.Abs(v))
	}
	t := format.NewTable("feature", ">value", ">contribution", "")
	for _, name := range names {
		own := ""
		if v, ok := c.GetFeatures()[name]; ok {
			own = format.Value(v)
		}
		t.AppendRow(table.Row{name, own, formatSigned(contributions[name], digits), centeredBar(contributions[name], largest, 12)})
	}
	return app.PrintTable(t)
}

// centeredBar draws a value as a bar that starts in the middle. A bar of the largest value is width
// characters long.
func centeredBar(v, largest float64, width int) string {
	share := 0.
	if largest > 0 {
		share = v / largest
	}
	if share >= 0 {
		return strings.Repeat(" ", width) + "│" + format.Bar(share, width)
	}
	halves := int(math.Round(-share * float64(width) * 2))
	left := strings.Repeat("▐", halves%2) + strings.Repeat("█", halves/2)
	return strings.Repeat(" ", width-(halves+1)/2) + left + "│" + strings.Repeat(" ", width)
}

// formatSigned formats a contribution with its sign, which zero does not have.
func formatSigned(v float64, digits int) string {
	if s := fmt.Sprintf("%+.*f", digits, v); strings.ContainsAny(s, "123456789") {
		return s
	}
	return fmt.Sprintf("%.*f", digits, 0.)
}
