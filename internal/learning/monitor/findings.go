package monitor

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"

	"footfall/behavior"
	"footfall/inference"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// row reads a row of a report.
type row struct{ *structpb.Struct }

func (r row) text(column string) string    { return r.GetFields()[column].GetStringValue() }
func (r row) number(column string) float64 { return r.GetFields()[column].GetNumberValue() }
func (r row) day(column string) int32      { return dayOf(r.text(column)) }

// dayOf returns a date of a report, which is valid.
func dayOf(date string) int32 {
	day, _ := behavior.ParseDate(date)
	return day
}

// driftFindings returns the findings of the report drift that concern a model.
func driftFindings(c *inference.Contract, drift *footfallv1.Report) (out []Finding) {
	for _, cells := range drift.GetRows() {
		r := row{cells}
		f := Finding{
			Model: c.Name, Version: c.VersionString(), Kind: r.text("state"), Feature: r.text("feature"),
			Since: r.day("since"), Through: dayOf(drift.GetAsOf()), Value: r.number("psi"), Limit: r.number("limit"),
		}
		switch change := r.number("change"); {
		case f.Kind == "missing":
			f.Kind = Feed
			f.Text = fmt.Sprintf("%s: data are missing since %s", f.Feature, r.text("since"))
		case f.Kind != Drift || !dependsOn(c, f.Feature):
			continue
		default:
			f.Text = fmt.Sprintf("Since %s %s than in the weeks before", r.text("since"), describeChange(f.Feature, change))
		}
		out = append(out, f)
	}
	return out
}

// groups maps each measure of the drift report to the feature groups that depend on it.
var groups = map[string][]string{
	"visits": {"visits", "recency", "rhythm", "history"}, "spend": {"spend"}, "discounts": {"discounts"}, "departments": {"departments"},
}

// dependsOn reports whether a model's inputs depend on a measure of the drift report. An expression
// feature may depend on any.
func dependsOn(c *inference.Contract, measure string) bool {
	return len(c.Expressions) > 0 || slices.ContainsFunc(c.Inputs, func(in inference.Input) bool {
		if in.Name == inference.Candidates {
			return measure == "visits" || measure == "departments" // they change the baskets
		}
		return in.Name == inference.Sequence || slices.ContainsFunc(in.Features, func(name string) bool {
			i := slices.IndexFunc(behavior.FeatureTable[:], func(f behavior.Feature) bool { return f.Name == name })
			return i >= 0 && slices.Contains(groups[measure], behavior.FeatureTable[i].Group)
		})
	})
}

// describeChange describes a change in customer behavior in words.
func describeChange(feature string, change float64) string {
	more, size := "more", fmt.Sprintf("%.0f%% ", 100*math.Abs(change))
	if change < 0 {
		more = "less"
	}
	if math.Abs(change) < .01 { // the mean is the same, but customers differ more or less
		size = ""
	}
	switch feature {
	case "visits":
		return "customers come " + size + more + " often"
	case "spend":
		return "customers spend " + size + more + " on a shopping day"
	case "discounts":
		return "customers save " + size + more + " by discounts"
	default:
		return fmt.Sprintf("customers buy from %s%s departments on a shopping day", size, map[string]string{"more": "more", "less": "fewer"}[more])
	}
}

// qualityFindings returns the finding of the report quality about a model.
func qualityFindings(c *inference.Contract, quality *footfallv1.Report) []Finding {
	for _, cells := range quality.GetRows() {
		r := row{cells}
		if r.text("model") != c.Name+" "+c.VersionString() || r.text("state") != "worse" {
			continue
		}
		if c.Name == messages.Ranker {
			own, formula := r.number("ndcg"), r.number("formula_ndcg")
			return []Finding{{
				Model: c.Name, Version: c.VersionString(), Kind: Quality, Since: r.day("from"), Through: r.day("to"), Value: own, Limit: formula,
				Text: fmt.Sprintf("From %s to %s, the product ranker ordered products worse than the formula: its NDCG@10 is %.3f, the formula's %.3f", r.text("from"), r.text("to"), own, formula),
			}}
		}
		loss, avoidable := r.number("log_loss"), r.number("avoidable_loss")
		return []Finding{{
			Model: c.Name, Version: c.VersionString(), Kind: Quality, Since: r.day("from"), Through: r.day("to"), Value: loss, Limit: loss - avoidable,
			Text: fmt.Sprintf("From %s to %s, what customers did no longer fits the scores of %s: their log-loss is %.3f, calibrated scores would have %.3f",
				r.text("from"), r.text("to"), strings.ReplaceAll(c.Name, "_", " "), loss, loss-avoidable),
		}}
	}
	return nil
}
