package customers

import (
	"fmt"

	"github.com/jedib0t/go-pretty/v6/text"

	"footfall/actors/audiences/expression"
	"footfall/behavior/cycle"
	"footfall/cmd/footfall/internal/cli"
	"footfall/internal/api/wording"
	"footfall/messages/footfallv1"
)

// returnModels are the models whose scores would be further chances of coming back.
var returnModels = []string{expression.ChurnModel, "purchase_prediction", "purchase_sequence"}

var returnSourceText = map[string]string{
	expression.SourceModel:      "by the model " + expression.ChurnModel,
	expression.SourceFit:        "by the gaps between this shop's orders",
	expression.SourceAssumption: "a rough guess: too few customers have come back yet",
}

// printReturn prints a customer's chance of coming back, unless f is nil.
func printReturn(app *cli.App, f *footfallv1.ReturnForecast, currency string) {
	if f == nil {
		return
	}
	fmt.Fprintf(app.Out, "\n%s\n%s chance within %s (%s), %s %s at stake\n", text.Bold.Sprint("Coming back"), wording.Chance(f.GetReturnProbability()),
		cycle.FormatDays(int(f.GetHorizonDays())), returnSourceText[f.GetSource()], f.GetMoneyAtStake(), currency)
}
