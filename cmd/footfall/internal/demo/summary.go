package demo

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"footfall/behavior"
	"footfall/client"
	"footfall/cmd/footfall/internal/format"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/internal/api/wording"
	"footfall/internal/datasets"
	"footfall/internal/learning/quality"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// summary is the output of the demo.
type summary struct {
	Events    uint64  `json:"events"`
	Customers int     `json:"customers"`
	First     string  `json:"first_day"`
	Last      string  `json:"last_day"`
	Seconds   float64 `json:"replay_seconds"`
	Rate      float64 `json:"events_per_second"`
	// FirstAnswer is the time from the start of the command to the first answered query. P50 and
	// P99 are latencies of single queries after the replay.
	FirstAnswer float64 `json:"first_answer_seconds"`
	Queries     int     `json:"queries"`
	P50         float64 `json:"query_p50_ms"`
	P99         float64 `json:"query_p99_ms"`

	// Sunday is the day of the scores that Quality evaluates.
	Sunday  string       `json:"sunday"`
	Quality []modelCheck `json:"quality"`
	// NoQuality explains why Quality is empty.
	NoQuality   string              `json:"no_quality,omitempty"`
	Segments    []segment           `json:"segments"`
	Interesting []interesting       `json:"interesting"`
	Shop        *ingest.ShopSummary `json:"shop,omitempty"`
	// Recommendations are for the first of the interesting customers.
	Recommendations *recommendations `json:"recommendations,omitempty"`
}

// modelCheck measures how well the scores of a model predicted the outcomes.
type modelCheck struct {
	Model   string `json:"model"`
	Outcome string `json:"outcome"`
	quality.Measures
}

// outcomes defines the outcome that each of the demo's models predicts: whether a customer buys
// within some days, or does not.
var outcomes = []struct {
	model, outcome string
	days           int32
	buys           bool
}{
	{"purchase_prediction", "buys within 7 days", 7, true},
	{"purchase_sequence", "buys within 7 days", 7, true},
	{churnModel, "stays away for 28 days", 28, false},
}

const churnModel = "churn_risk"

// checkModels evaluates the scores of the time at against the later outcomes. It considers only
// customers with a purchase before at.
func checkModels(scores map[string]map[string]float64, labels *datasets.Labels, at time.Time) ([]modelCheck, error) {
	checks := []modelCheck{}
	for _, o := range outcomes {
		var predicted []float64
		var happened []bool
		for _, id := range labels.Customers() {
			score, scored := scores[o.model][id]
			if !scored || !labels.Purchased(id, at) {
				continue
			}
			if after := labels.After(id, at, o.days); after.Covered {
				predicted, happened = append(predicted, score), append(happened, after.Purchased == o.buys)
			}
		}
		if len(predicted) == 0 {
			continue
		}
		m, err := quality.Measure(predicted, happened)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", o.model, err)
		}
		checks = append(checks, modelCheck{o.model, o.outcome, m})
	}
	return checks, nil
}

// segment is a group of customers with the medians of their values.
type segment struct {
	Name      string  `json:"name"`
	Customers int     `json:"customers"`
	Share     float64 `json:"share"`
	Recency   float64 `json:"recency_days"`
	Gap       float64 `json:"gap_days"`
	Spend28   float64 `json:"spend_28"`
	// Returns is the mean probability of a purchase within 7 days; nil without that model.
	Returns *float64 `json:"purchase_7d,omitempty"`
}

// segments groups the customers, largest group first.
func segments(customers []*footfallv1.Customer) []segment {
	groups := map[string][]*footfallv1.Customer{}
	for _, c := range customers {
		if c.GetSegment() != "" {
			groups[c.GetSegment()] = append(groups[c.GetSegment()], c)
		}
	}
	all := []segment{}
	for name, group := range groups {
		s := segment{
			Name: name, Customers: len(group), Share: float64(len(group)) / float64(len(customers)),
			Recency: median(group, recencyOf), Gap: median(group, usualGapOf), Spend28: math.Expm1(median(group, logSpendOf)),
		}
		var sum float64
		n := 0
		for _, c := range group {
			if v, ok := scoreOf(c, "purchase_prediction"); ok {
				sum, n = sum+v, n+1
			}
		}
		if n > 0 {
			mean := sum / float64(n)
			s.Returns = &mean
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b segment) int {
		return cmp.Or(cmp.Compare(b.Customers, a.Customers), cmp.Compare(a.Name, b.Name))
	})
	return all
}

func (s segment) describe(currency string) string {
	recency := format.Days(s.Recency)
	if recency == "day" { // as in "every day"
		recency = "a day"
	}
	d := fmt.Sprintf("spends %.0f %s in 4 weeks, last seen %s ago", s.Spend28, currency, recency)
	if s.Gap > 0 {
		d = "shops every " + format.Days(s.Gap) + ", " + d
	}
	if s.Returns != nil {
		d += ", " + wording.Chance(*s.Returns) + " will buy within a week"
	}
	return d
}

func recencyOf(c *footfallv1.Customer) (float64, bool) {
	return c.GetRhythm().GetRecencyDays(), c.GetRhythm() != nil
}

func usualGapOf(c *footfallv1.Customer) (float64, bool) {
	gap := c.GetRhythm().GetUsualGap()
	return gap, gap > 0
}

func logSpendOf(c *footfallv1.Customer) (float64, bool) { return c.GetFeatures()["log_spend_28"], true }

// median returns the median over the customers that have a value; 0 if none has one.
func median(customers []*footfallv1.Customer, value func(*footfallv1.Customer) (float64, bool)) float64 {
	var values []float64
	for _, c := range customers {
		if v, ok := value(c); ok {
			values = append(values, v)
		}
	}
	n := len(values)
	if n == 0 {
		return 0
	}
	slices.Sort(values)
	return (values[(n-1)/2] + values[n/2]) / 2
}

func scoreOf(c *footfallv1.Customer, model string) (float64, bool) {
	for _, s := range c.GetScores() {
		if s.GetModel() == model {
			return s.GetValue(), true
		}
	}
	return 0, false
}

// interesting is a customer that the summary recommends to look at.
type interesting struct {
	CustomerID string `json:"customer_id"`
	Why        string `json:"why"`
}

// interestingRules select one customer each: the one with the highest value among the customers
// that qualify.
var interestingRules = []struct {
	value func(c *footfallv1.Customer) (value float64, qualifies bool)
	why   func(c *footfallv1.Customer, currency string) string
}{
	{
		func(c *footfallv1.Customer) (float64, bool) { v := spent(c); return v, v > 0 },
		func(c *footfallv1.Customer, currency string) string {
			return fmt.Sprintf("highest spend: %.0f %s on %s", spent(c), currency, format.Plural(int(c.GetLifetime().GetShoppingDays()), "shopping day"))
		},
	},
	{
		func(c *footfallv1.Customer) (float64, bool) {
			r := c.GetRhythm()
			return r.GetOverdue(), c.GetFeatures()["visit_days_84"] >= 8 && r.GetUsualGap() <= 14 && r.GetOverdue() > 1
		},
		func(c *footfallv1.Customer, _ string) string {
			r := c.GetRhythm()
			return fmt.Sprintf("most overdue regular: shopped every %s, absent for %s", format.Days(r.GetUsualGap()), format.Days(r.GetRecencyDays()))
		},
	},
	{
		func(c *footfallv1.Customer) (float64, bool) {
			before, now := trend(c)
			return now / before, before >= 50 && c.GetFeatures()["visit_days_28"] >= 4
		},
		func(c *footfallv1.Customer, currency string) string {
			before, now := trend(c)
			return fmt.Sprintf("fastest-growing spend: from %.0f to %.0f %s in 4 weeks", before, now, currency)
		},
	},
	{
		func(c *footfallv1.Customer) (float64, bool) {
			v, ok := scoreOf(c, churnModel)
			return v, ok && c.GetLifetime().GetShoppingDays() >= 10 && c.GetRhythm().GetRecencyDays() < 28
		},
		func(c *footfallv1.Customer, _ string) string {
			v, _ := scoreOf(c, churnModel)
			return fmt.Sprintf("likely to leave: shopped within 4 weeks, %s risk of staying away for the next 4", wording.Chance(v))
		},
	},
	{
		func(c *footfallv1.Customer) (float64, bool) {
			day, err := behavior.ParseDate(c.GetLifetime().GetFirstShoppingDay())
			return float64(day), err == nil
		},
		func(c *footfallv1.Customer, _ string) string {
			return "newest customer: first purchase on " + c.GetLifetime().GetFirstShoppingDay()
		},
	},
}

// interestingOf applies interestingRules. It selects each customer at most once.
func interestingOf(customers []*footfallv1.Customer, currency string) []interesting {
	found, taken := []interesting{}, map[string]bool{}
	for _, p := range interestingRules {
		var best *footfallv1.Customer
		var high float64
		for _, c := range customers {
			v, ok := p.value(c)
			if !ok || taken[c.GetCustomerId()] {
				continue
			}
			if best == nil || v > high || v == high && c.GetCustomerId() < best.GetCustomerId() {
				best, high = c, v
			}
		}
		if best != nil {
			taken[best.GetCustomerId()] = true
			found = append(found, interesting{best.GetCustomerId(), p.why(best, currency)})
		}
	}
	return found
}

func spent(c *footfallv1.Customer) float64 {
	v, err := messages.ParseMoney(c.GetLifetime().GetSpend())
	if err != nil {
		return 0
	}
	return float64(v) / 10_000
}

// trend returns the spend in four weeks: now in the last four, before as the mean of the eight
// weeks before them.
func trend(c *footfallv1.Customer) (before, now float64) {
	now = math.Expm1(c.GetFeatures()["log_spend_28"])
	return (math.Expm1(c.GetFeatures()["log_spend_84"]) - now) / 2, now
}

// timedQueries is the number of queries whose latency the demo measures.
const timedQueries = 1_000

func (d *demo) summarize(ctx context.Context) (*summary, error) {
	labels, err := datasets.NewLabels(ctx, d.data)
	if err != nil {
		return nil, err
	}
	customers, err := getCustomers(ctx, d.client, labels.Customers())
	if err != nil {
		return nil, err
	}
	r := d.state.Replayed
	s := &summary{
		Events: r.Accepted, Customers: len(customers), First: r.First, Last: r.Last, Seconds: r.Seconds, Rate: r.Rate,
		FirstAnswer: d.firstAnswerAfter.Seconds(), Queries: timedQueries, Sunday: d.state.Sunday,
		Segments: segments(customers), Interesting: interestingOf(customers, d.data.Currency),
	}
	if s.P50, s.P99, err = d.timeQueries(ctx, customers); err != nil {
		return nil, err
	}
	if s.Shop, err = ingest.SummarizeShop(ctx, d.App, d.client); err != nil {
		return nil, err
	}
	if len(s.Interesting) > 0 {
		if s.Recommendations, err = d.recommend(ctx, s.Interesting[0].CustomerID); err != nil {
			return nil, err
		}
	}
	sunday, err := behavior.ParseDate(d.state.Sunday)
	if err != nil {
		return nil, fmt.Errorf("%s: sunday: %w", d.statePath(), err)
	}
	at := time.UnixMilli(behavior.NewCalendar(d.data.Location).LastMilli(sunday))
	if s.Quality, err = checkModels(d.state.Scores, labels, at); err == nil && len(s.Quality) == 0 {
		s.NoQuality = noQualityReason(&d.state)
	}
	return s, err
}

// noQualityReason explains why there are no scores to evaluate.
func noQualityReason(state *demoState) string {
	switch {
	case state.Scores == nil:
		return fmt.Sprintf("No model quality: the demo was interrupted after Sunday %s and could not save the scores of that day.", state.Sunday)
	case len(state.Scores) == 0:
		return fmt.Sprintf("No model quality: the node had no models at the end of Sunday %s.", state.Sunday)
	default:
		return fmt.Sprintf("No model quality: no model on Sunday %s predicts purchases or churn.", state.Sunday)
	}
}

// timeQueries measures single queries and returns two quantiles of their latency in milliseconds.
func (d *demo) timeQueries(ctx context.Context, customers []*footfallv1.Customer) (p50, p99 float64, err error) {
	took := make([]float64, timedQueries)
	for i := range took {
		id := customers[i*7919%len(customers)].GetCustomerId() // a prime, so that the sample covers all shards
		err := client.Retry(ctx, client.DefaultRetryTimeout, func(ctx context.Context) error {
			began := d.Now()
			_, err := d.client.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: id})
			took[i] = float64(d.Now().Sub(began).Nanoseconds()) / 1e6
			return err
		})
		if err != nil {
			return 0, 0, err
		}
	}
	slices.Sort(took)
	return took[timedQueries/2], took[timedQueries*99/100], nil
}

func (d *demo) printSummary(s *summary) error {
	bold := text.Bold.Sprint
	fmt.Fprintf(d.Out, "\n%s\n", bold("The history of a grocery chain"))
	fmt.Fprintf(d.Out, "%s of %s, %s to %s, replayed in %s (%s events/s)\n",
		format.Plural(int(s.Events), "event"), format.Plural(s.Customers, "customer"), s.First, s.Last, format.Duration(time.Duration(s.Seconds*float64(time.Second))), format.Rate(s.Rate))
	fmt.Fprintf(d.Out, "first answer %.1f s after the start; query latency %.2f ms (p50), %.2f ms (p99 of %s)\n",
		s.FirstAnswer, s.P50, s.P99, format.Count(s.Queries))

	if len(s.Quality) > 0 {
		fmt.Fprintf(d.Out, "\n%s\n", bold(fmt.Sprintf("Model predictions of Sunday %s, compared with what happened", s.Sunday)))
		t := format.NewTable("model", "a customer …", ">customers", ">did so", ">AUC", ">log-loss", ">ECE", ">AP")
		for _, q := range s.Quality {
			ap := ""
			if q.Model == churnModel {
				ap = fmt.Sprintf("%.3f", q.AP)
			}
			t.AppendRow(table.Row{
				q.Model, q.Outcome, format.Count(q.Rows), fmt.Sprintf("%.1f%%", q.Base*100), fmt.Sprintf("%.3f", q.AUC),
				fmt.Sprintf("%.3f", q.LogLoss), fmt.Sprintf("%.3f", q.ECE), ap,
			})
		}
		if err := d.PrintTable(t); err != nil {
			return err
		}
	} else {
		fmt.Fprintf(d.Out, "\n%s\n", s.NoQuality)
	}
	if len(s.Segments) > 0 {
		fmt.Fprintf(d.Out, "\n%s\n", bold("Segments"))
		t := format.NewTable("segment", ">customers", "", "median customer")
		for _, g := range s.Segments {
			t.AppendRow(table.Row{g.Name, format.Count(g.Customers), format.Bar(g.Share/s.Segments[0].Share, 16), g.describe(d.data.Currency)})
		}
		if err := d.PrintTable(t); err != nil {
			return err
		}
	}
	if err := ingest.PrintShop(d.App, s.Shop, d.data.Currency); err != nil {
		return err
	}
	fmt.Fprintf(d.Out, "\n%s\n", bold("Customers to look at"))
	t := format.NewTable("command", "why")
	for _, i := range s.Interesting {
		t.AppendRow(table.Row{"bin/footfall customer " + i.CustomerID + d.NodeFlag(), i.Why})
	}
	if err := d.PrintTable(t); err != nil {
		return err
	}
	if err := d.printRecommendations(s.Recommendations); err != nil {
		return err
	}
	id := "900"
	if len(s.Interesting) > 0 {
		id = s.Interesting[0].CustomerID
	}
	return d.printNextSteps(id)
}

// printNextSteps suggests commands for the running node. id is a customer to look at.
func (d *demo) printNextSteps(id string) error {
	d.PrintHeading("Next steps")
	if d.once {
		again := "bin/footfall demo "
		if d.orders != nil {
			again += strings.Join(d.orders.Files, " ") + " "
		}
		fmt.Fprintf(d.Out, "  %-27s start this node again and keep it running\n", strings.TrimSpace(again))
		return nil
	}
	node := d.NodeFlag()
	t := format.NewTable("open or run", "to see")
	steps := []table.Row{
		{"http://" + d.http + "/", "the console of this node"},
		{"bin/footfall report rfm" + node, "who the best customers are, and who is about to leave; docs/guides/customer-reports.md has more reports"},
		{"bin/footfall customer " + id + " --products" + node, "what a customer likes; 'footfall recommend' says what they will buy"},
		{"bin/footfall report lift --campaign " + campaignName + node, "whether a campaign worked; the effect of this one is simulated"},
		{"http://" + d.http + "/v1/customers/" + url.PathEscape(id), "a customer as JSON"},
		{"http://" + d.http + "/metrics", "the metrics for Prometheus"},
		{"bin/footfall cluster shards" + node, "all shards with owner, state and load"},
		{"bin/footfall customer " + id + " --history" + node, "every event of a customer, and the state after it"},
		{"bin/footfall verify" + node, "a proof that every state matches the log"},
	}
	if d.orders != nil { // for somebody who wants to know customers, not nodes
		steps = []table.Row{
			steps[0], steps[1], steps[2],
			{"bin/footfall customer " + id + node, "one customer, and why they are in an audience"},
			{"bin/footfall audiences" + node, "first orders, big spenders who are back, and other audiences"},
			{"bin/footfall customers --where 'spend > 500 && since(purchase) > days(60)'" + node, "the customers you describe; docs/reference/expressions.md has all names"},
		}
	}
	t.AppendRows(steps)
	if err := d.PrintTable(t); err != nil {
		return err
	}
	running := "The node is running"
	if d.orders == nil {
		running += ", and the shop gets an order every few minutes"
	}
	fmt.Fprintf(d.Out, "\n%s. Press Ctrl-C to stop it; its data stays in %s.\n", running, d.dir)
	return nil
}
