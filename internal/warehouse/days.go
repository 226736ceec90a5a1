package warehouse

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"footfall/actors"
	"footfall/behavior"
)

// horizons maps each label whose outcome follows from a customer's record to the number of days
// until it is known. The report quality reads this number from the end of the label.
var horizons = map[string]int32{"purchase_7d": 7, "churn_28d": 28, "redeem_28d": 28, nextOrder: 28}

// nextOrder predicts an amount, the others probabilities.
const nextOrder = "next_order_28d"

// maxHorizon is the longest horizon, in days.
const maxHorizon = 28

// markChanged records that a customer has an event since the last snapshot.
func (g *group) markChanged(customer string) {
	if g.changed != nil {
		g.changed[xxhash.Sum64String(customer)] = struct{}{}
	}
}

// endDays writes customer snapshots and scores for the last completed day, and the outcomes of
// earlier scores. It waits until the day has ended in all shards and all customers are scored.
func (g *group) endDays(ctx context.Context) error {
	shards, _ := g.ownedShards()
	var due []int
	last := ""
	for _, shard := range shards {
		last = max(last, g.catalog.positions[shard].Day)
	}
	for _, shard := range shards {
		if g.catalog.positions[shard].Day < last || !g.hasScores(shard, last) {
			return nil
		}
		if g.catalog.positions[shard].Customers < last {
			due = append(due, shard)
		}
	}
	if len(due) == 0 {
		return nil
	}
	d := days{changed: g.changed, counts: Counts{}}
	var ch change
	for i, shard := range due {
		at := g.catalog.positions[shard]
		if err := g.endDay(ctx, &d, shard, at); err != nil {
			return err
		}
		at.Customers = last
		ch.position(shard, at)
		if len(d.customers)+len(d.scores)+len(d.outcomes) < maxBufferedRows && i < len(due)-1 {
			continue
		}
		of := g.nextFile(0, 0)
		files := slices.Concat(
			Customers.splitByMonth(of, d.customers), Scores.splitByMonth(of, d.scores), Outcomes.splitByMonth(of, d.outcomes),
			QualityOfModels.splitByMonth(of, g.quality(d.scores, d.outcomes)), Distributions.splitByMonth(of, d.counts.Rows()))
		if err := g.commitFiles(ctx, files, &ch); err != nil {
			return err
		}
		ch, d.customers, d.scores, d.outcomes, d.counts = change{}, nil, nil, nil, Counts{}
	}
	g.changed = map[uint64]struct{}{}
	return nil
}

// days gathers the rows of the end of a day.
type days struct {
	changed   map[uint64]struct{}
	customers []Customer
	scores    []Score
	outcomes  []Outcome
	counts    Counts
	// earlier has the scores of all shards whose outcomes are known now, by customer.
	earlier map[string][]Score
}

// endDay adds the customers of a shard who have events since the last written day, and at the
// beginning of a month all of them.
func (g *group) endDay(ctx context.Context, d *days, shard int, at position) error {
	day, err := behavior.ParseDate(at.Day)
	if err != nil {
		return err
	}
	before := day - behavior.RecentDays
	if at.Customers != "" {
		if before, err = behavior.ParseDate(at.Customers); err != nil {
			return err
		}
	}
	if d.earlier == nil {
		if d.earlier, err = g.scoresDue(ctx, before, day); err != nil {
			return err
		}
	}
	all := d.changed == nil || len(at.Customers) < 7 || at.Customers[:7] != at.Day[:7]
	return g.Shards.States(ctx, shard, func(string) bool { return true }, func(s *actors.State) {
		var view behavior.Snapshot
		view.Load(s.Record, s.At, s.Calendar)
		defer view.Close()
		d.counts.Customer(&view.View, before, day)
		hash := xxhash.Sum64String(s.CustomerID)
		for _, score := range d.earlier[s.CustomerID] {
			if o, ok := g.outcome(s, &view.View, &score); ok {
				d.outcomes = append(d.outcomes, o)
			}
		}
		if _, changed := d.changed[hash]; all || changed {
			d.customers = append(d.customers, customerRow(s, &view, shard, day, at.Log.Next))
		}
		if !isScored(hash, before, day) {
			return
		}
		id := strings.Clone(s.CustomerID)
		for _, score := range s.Scores {
			d.scores = append(d.scores, Score{
				CustomerID: id, Day: day, Model: score.Model, Version: score.Version, Score: score.Value, Computed: time.UnixMilli(score.Time).UTC(),
				Shard: int32(shard), LogOffset: int64(at.Log.Next),
			})
		}
	})
}

// isScored reports whether a customer's sampling weekday lies in (after, through]. The weekday
// comes from a hash of the ID, because sampling only active customers would bias the outcomes.
func isScored(hash uint64, after, through int32) bool {
	first := int64(hash % 7)
	return (int64(through)+first)/7 > (int64(after)+first)/7
}

func customerRow(s *actors.State, view *behavior.Snapshot, shard int, day int32, next uint64) Customer {
	l := view.Lifetime()
	c := Customer{
		CustomerID: strings.Clone(s.CustomerID), Day: day, Purchases: int64(l.Purchases), ShoppingDays: int64(l.ShoppingDays),
		Spend: l.Spend, Refunded: l.Refunded, Discount: l.Discount, LastEvent: time.UnixMilli(l.LastEvent).UTC(),
		Audiences: append([]string(nil), s.Audiences...), Shard: int32(shard), LogOffset: int64(next),
	}
	c.Spend28, c.Spend84 = view.Spend()
	if l.ShoppingDays > 0 {
		c.FirstShoppingDay, c.LastShoppingDay = &l.FirstShoppingDay, &l.LastShoppingDay
	}
	for _, a := range s.Record.Attributes() {
		if c.Attributes == nil {
			c.Attributes = map[string]string{}
		}
		c.Attributes[a.Key] = a.Value
	}
	return c
}

// scoresDue returns the scores whose outcomes became known after one day and up to another, by
// customer.
func (g *group) scoresDue(ctx context.Context, after, through int32) (map[string][]Score, error) {
	out := map[string][]Score{}
	first, last := monthOfDay(after+1-maxHorizon).String(), monthOfDay(through).String()
	for _, f := range g.catalog.list() {
		if f.Table != Scores.Name || f.Month < first || f.Month > last {
			continue
		}
		err := Read(ctx, g.Warehouse, f.File, nil, func(rows []Score) error {
			for _, r := range rows {
				days, known := horizons[g.Predicts(r.Model, r.Version)]
				if end := r.Day + days; known && end > after && end <= through {
					out[r.CustomerID] = append(out[r.CustomerID], r)
				}
			}
			return g.throttle.yield(ctx)
		})
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// outcome returns the outcome of a score that is due. ok is false if the prediction did not apply
// to the customer.
func (g *group) outcome(s *actors.State, view *behavior.View, score *Score) (o Outcome, ok bool) {
	o = Outcome{
		CustomerID: score.CustomerID, Day: score.Day, Model: score.Model, Version: score.Version, Label: g.Predicts(score.Model, score.Version),
		Score: score.Score, Shard: score.Shard,
	}
	end := score.Day + horizons[o.Label]
	_, last := view.DaysUntil(end)
	ordered := last > score.Day
	switch o.Label {
	case "churn_28d":
		o.Happened = !ordered
	case "redeem_28d":
		var then behavior.Snapshot
		defer then.Close()
		then.Load(s.Record, s.Calendar.LastMilli(score.Day), s.Calendar)
		if then.Feature(campaigns) == 0 {
			return o, false // nothing to redeem
		}
		o.Happened = s.Record.Redeemed(score.Day, end)
	default:
		o.Happened = ordered
		if o.Label == nextOrder && ordered {
			paid, _ := s.FirstOrder(score.Day, end)
			o.Paid = &paid
		}
	}
	return o, true
}

// campaigns is the feature that counts the running campaigns.
var campaigns = behavior.FeatureIndex("campaigns")

// quality aggregates scores and outcomes by version, day, shard and score bin.
func (g *group) quality(scores []Score, outcomes []Outcome) (out []Quality) {
	index := map[Quality]int{}
	sums := func(day int32, model, version, label string, shard int32, score float64) *Quality {
		logit := math.Log(score / (1 - score))
		if label == nextOrder {
			logit = math.Log1p(score)
		}
		key := Quality{Day: day, Model: model, Version: version, Label: label, Shard: shard, Bin: int32(math.Floor(4 * logit))}
		i, ok := index[key]
		if !ok {
			i = len(out)
			index[key], out = i, append(out, key)
		}
		return &out[i]
	}
	for _, s := range scores {
		if label := g.Predicts(s.Model, s.Version); horizons[label] > 0 {
			sums(s.Day, s.Model, s.Version, label, s.Shard, clipScore(label, s.Score)).Scored++
		}
	}
	for _, o := range outcomes {
		p := clipScore(o.Label, o.Score)
		q := sums(o.Day, o.Model, o.Version, o.Label, o.Shard, p)
		switch {
		case o.Paid != nil:
			q.Loss += math.Abs(p - float64(*o.Paid)/10_000)
		case o.Label == nextOrder:
			continue // without an order there is no amount
		case o.Happened:
			q.Loss -= math.Log(p)
		default:
			q.Loss -= math.Log(1 - p)
		}
		q.Customers++
		q.Scores += p
		if o.Happened {
			q.Happened++
		}
	}
	return out
}

// clipScore returns a probability without 0 and 1, whose logarithms are infinite, or an amount.
func clipScore(label string, score float32) float64 {
	if label == nextOrder {
		return max(float64(score), 0)
	}
	return min(max(float64(score), 1e-6), 1-1e-6)
}
