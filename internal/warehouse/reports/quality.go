package reports

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"footfall/internal/warehouse"
)

// quality is the report on how good the models are. learning/monitor warns if one has become worse.
var quality = &Report{
	Name: "quality", Title: "How good the models are",
	Description: "Did what the models expected come true? Each customer counts once a week. Until the outcomes are known, the scores give an estimate.",
	Parameters:  []Parameter{{Name: "date", Description: "the last day of the latest week", Otherwise: "yesterday"}},
	Cubes: map[string]func(context.Context, *History, Parameters) (Cube, error){
		"weeks": func(ctx context.Context, h *History, p Parameters) (Cube, error) {
			last, err := p.Day("date", h.Today-1)
			if err != nil {
				return nil, err
			}
			out := Cube{}
			return out, readDays(ctx, h, warehouse.QualityOfModels, last-7*qualityWeeks+1, last, func(rows []warehouse.Quality) { addWeeks(out, rows, last) })
		},
	},
	Table:  qualityTable,
	Gauges: []string{"auc", "auc_error", "log_loss", "avoidable_loss", "calibration_error", "amount_error"},
	Tables: true,
}

const (
	// qualityWeeks are the weeks of the report; judgedWeeks of them decide whether a model has
	// become worse.
	qualityWeeks, judgedWeeks = 16, 4
	// A model has become worse if right scores would save this much log-loss: twice as much as in
	// any four weeks of an unchanged grocer. For few customers it must be more than chance, which
	// is overOne divided by their number.
	leastLoss, overOne = .007, 30
)

// The rows of a model version, by period.
const (
	periodMonth    = "four weeks"
	periodWeek     = "week"
	periodEstimate = "estimate"
)

const stateWorse = "worse"

// part has the customers of a version with scores in one part of the range.
type part struct {
	bin int
	// customers, happened, scores and loss are sums over customers with a known outcome.
	scored, customers, happened, scores, loss float64
}

// addWeeks adds rows to a cube by model version, weeks before the last day, and bin.
func addWeeks(to Cube, rows []warehouse.Quality, last int32) {
	for _, r := range rows {
		if week := (last - r.Day) / 7; r.Day <= last && week < qualityWeeks {
			key := strings.Join([]string{r.Model, r.Version, strconv.Itoa(int(week)), strconv.Itoa(int(r.Bin)), r.Label}, "\n")
			to.Add(key, r.Scored, r.Customers, r.Happened, int64(1e6*r.Scores), int64(1e6*r.Loss))
		}
	}
}

func qualityTable(ctx context.Context, q *Query) (*Table, error) {
	last, err := q.Parameters.Day("date", q.Today-1)
	if err != nil {
		return nil, err
	}
	cube, err := q.Cube(ctx, "weeks", nil)
	if err != nil {
		return nil, err
	}
	t := &Table{Columns: []Column{
		{"model", "Model", Text},
		{"period", "Period", Text},
		{"from", "From", Date},
		{"to", "To", Date},
		{"state", "State", Text},
		{"customers", "Customers", Count},
		{"happened", "Came true", Share},
		{"auc", "AUC", Number},
		{"auc_error", "±", Number},
		{"log_loss", "Log-loss", Number},
		{"avoidable_loss", "Of it avoidable", Number},
		{"calibration_error", "Calibration error", Number},
		{"amount_error", "Error of amounts", Amount},
	}}
	type version struct {
		model  string
		number int
		label  string
	}
	versions := map[version]*[qualityWeeks][]part{}
	for key, sums := range cube {
		f := strings.Split(key, "\n")
		if len(f) != 5 || len(sums) != 5 {
			return nil, fmt.Errorf("report quality: a node answered with the key %q: all nodes need the same version", key)
		}
		var n [3]int // version, week, bin
		for i := range n {
			n[i], _ = strconv.Atoi(f[i+1])
		}
		v := version{f[0], n[0], f[4]}
		if versions[v] == nil {
			versions[v] = new([qualityWeeks][]part)
		}
		versions[v][n[1]] = append(versions[v][n[1]], part{
			n[2], float64(sums[0]), float64(sums[1]), float64(sums[2]), float64(sums[3]) / 1e6, float64(sums[4]) / 1e6,
		})
	}
	names := make([]version, 0, len(versions))
	for v := range versions {
		names = append(names, v)
	}
	slices.SortFunc(names, func(a, b version) int {
		return cmp.Or(strings.Compare(a.model, b.model), cmp.Compare(b.number, a.number))
	})
	for _, v := range names {
		name := fmt.Sprint(v.model, " ", v.number)
		row := func(period string, from, to int, parts []part) {
			if strings.HasPrefix(v.label, "next_order") {
				if customers, errors := amountError(parts); customers > 0 && period != periodEstimate {
					t.Add(name, period, Day(last-int32(7*from)-6), Day(last-int32(7*to)), "", customers, nil, nil, nil, nil, nil, nil, cents(errors/float64(customers)))
				}
				return
			}
			m := measure(parts)
			state := stateUsual
			if period == periodMonth && m.avoidable > max(leastLoss, overOne/float64(m.customers)) {
				state = stateWorse
			}
			cells := []any{m.customers, m.happened, m.auc, 2 * m.aucError, m.loss, m.avoidable, m.calibration, nil}
			if period == periodEstimate {
				state, cells = "", []any{m.customers, nil, m.auc, nil, m.loss, nil, nil, nil}
			}
			for i, c := range cells {
				if n, ok := c.(float64); ok {
					cells[i] = finite(n) // without an AUC if all outcomes are the same
				}
			}
			t.Add(append([]any{name, period, Day(last - int32(7*from) - 6), Day(last - int32(7*to)), state}, cells...)...)
		}
		// Of the weeks from known on, all outcomes are known. Some scores have none, such as those
		// for coupons without a campaign.
		weeks, known := versions[v], int(warehouse.Horizon(v.label)+6)/7
		judged := slices.Concat(weeks[known : known+judgedWeeks]...)
		if slices.ContainsFunc(judged, func(p part) bool { return p.customers > 0 }) {
			row(periodMonth, known+judgedWeeks-1, known, judged)
		}
		for i, parts := range weeks {
			switch {
			case len(parts) == 0:
			case i < known:
				row(periodEstimate, i, i, estimated(parts))
			case slices.ContainsFunc(parts, func(p part) bool { return p.customers > 0 }):
				row(periodWeek, i, i, parts)
			}
		}
	}
	if len(t.Rows) == 0 {
		t.Notes = append(t.Notes, "The report begins with the first scores at the end of a day, and has outcomes a week later.")
	}
	return t, nil
}

// amountError returns the customers whose amount is known, and the sum of the absolute errors.
func amountError(parts []part) (customers int64, errors float64) {
	for _, p := range parts {
		customers, errors = customers+int64(p.customers), errors+p.loss
	}
	return customers, errors
}

// estimated returns what comes of scores if they are right: calibrated.
func estimated(parts []part) []part {
	out := make([]part, len(parts))
	for i, p := range parts {
		middle := 1 / (1 + math.Exp(-(float64(p.bin)+.5)/4))
		out[i] = part{bin: p.bin, customers: p.scored, happened: p.scored * middle, scores: p.scored * middle, loss: p.scored * entropy(middle)}
	}
	return out
}

// measured is the quality of scores.
type measured struct {
	customers int64
	// happened is the share of customers for whom it came true.
	happened float64
	// auc is the probability that such a customer has a higher score than another one; equal scores
	// count one half.
	auc, aucError float64
	// loss is the log-loss; without its avoidable part it is the log-loss of scores corrected to the
	// outcomes, in ten equally wide bins.
	loss, avoidable float64
	// calibration is the mean difference of score and outcome, over these bins.
	calibration float64
}

// entropy is the log-loss of a probability that is right.
func entropy(p float64) float64 {
	if p <= 0 || p >= 1 {
		return 0
	}
	return -p*math.Log(p) - (1-p)*math.Log(1-p)
}

// measure returns the quality of a version. Each customer has one score a week, so the standard
// error of several weeks is somewhat too small.
func measure(parts []part) (m measured) {
	parts = slices.Clone(parts)
	slices.SortFunc(parts, func(a, b part) int { return cmp.Compare(a.bin, b.bin) })
	merged := parts[:0]
	for _, p := range parts {
		if n := len(merged) - 1; n >= 0 && merged[n].bin == p.bin {
			l := &merged[n]
			l.customers, l.happened, l.scores, l.loss = l.customers+p.customers, l.happened+p.happened, l.scores+p.scores, l.loss+p.loss
		} else if p.customers > 0 {
			merged = append(merged, p)
		}
	}
	var hits, misses float64
	var tenths [10]part
	for _, p := range merged {
		hits, misses, m.loss = hits+p.happened, misses+p.customers-p.happened, m.loss+p.loss
		t := &tenths[min(int(10*p.scores/p.customers), 9)]
		t.customers, t.happened, t.scores = t.customers+p.customers, t.happened+p.happened, t.scores+p.scores
	}
	n := hits + misses
	for _, t := range tenths {
		if t.customers == 0 {
			continue
		}
		m.calibration += math.Abs(t.scores-t.happened) / n
		score, right := t.scores/t.customers, t.happened/t.customers
		m.avoidable += t.customers / n * (-right*math.Log(score) - (1-right)*math.Log(1-score) - entropy(right))
	}
	m.customers, m.happened, m.loss = int64(math.Round(n)), hits/n, m.loss/n
	// The share of the others below a customer for whom it came true, and above one for whom it did
	// not, has the mean AUC. DeLong's standard error follows from the variance of these shares.
	var below, above, squares, squaresAbove float64
	for _, p := range merged {
		miss := p.customers - p.happened
		b, a := (below+miss/2)/misses, (hits-above-p.happened/2)/hits
		m.auc += p.happened * b / hits
		squares += p.happened * b * b / hits
		squaresAbove += miss * a * a / misses
		below, above = below+miss, above+p.happened
	}
	m.aucError = math.Sqrt(max(0, squares-m.auc*m.auc)/hits + max(0, squaresAbove-m.auc*m.auc)/misses)
	return m
}
