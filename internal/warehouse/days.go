package warehouse

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/parquet-go/parquet-go"

	"footfall/actors"
	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/behavior/label"
)

// bytesPerChanged is the memory of an entry of group.changed.
const bytesPerChanged = 24

// markChanged records that a customer has an event since the last snapshot. If there are too many
// to remember, the next snapshot has all customers.
func (g *group) markChanged(customer string) {
	if g.changed == nil {
		return
	}
	g.changed[xxhash.Sum64String(customer)] = struct{}{}
	if int64(len(g.changed))*bytesPerChanged > g.Memory/6 {
		g.changed = nil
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
	d := &days{changed: g.changed, counts: Counts{}, quality: map[qualityKey]*Quality{}}
	defer d.reset()
	ch := change{positions: map[int]Position{}}
	for i, shard := range due {
		at := g.catalog.positions[shard]
		if err := g.endDay(ctx, d, due[i:], at); err != nil {
			return err
		}
		at.Customers = last
		ch.positions[shard] = at
		if d.customers.size+d.scores.size+d.outcomes.size < g.Memory/3 && i < len(due)-1 {
			continue
		}
		of := g.nextFile(0, 0)
		files := slices.Concat(
			d.customers.files(of, nil), d.scores.files(of, nil), d.outcomes.files(of, nil),
			QualityOfModels.splitByMonth(of, d.qualityRows()), Distributions.splitByMonth(of, d.counts.Rows()))
		if err := g.commitFiles(ctx, files, &ch); err != nil {
			return err
		}
		ch = change{positions: map[int]Position{}}
		d.reset()
	}
	g.changed = map[uint64]struct{}{}
	return nil
}

// days gathers the rows of the end of a day. A commit has whole shards, so one shard's rows may
// exceed the writer's memory.
type days struct {
	changed   map[uint64]struct{}
	customers buffer[Customer]
	scores    buffer[Score]
	outcomes  buffer[Outcome]
	counts    Counts
	quality   map[qualityKey]*Quality
	versions  []modelVersion
	// earlier has the scores whose outcomes are known now, sorted by customer, for earlierShards.
	earlier       []earlierScore
	earlierShards []int
}

// reset removes the rows.
func (d *days) reset() {
	d.customers.reset()
	d.scores.reset()
	d.outcomes.reset()
	clear(d.counts)
	clear(d.quality)
}

// modelVersion is a version of a model. Its label has no days if its scores have no outcomes.
type modelVersion struct {
	model, version string
	label          label.Label
}

// versionIndex returns the index of a version in d.versions, to which it adds a new one.
func (g *group) versionIndex(d *days, model, version string) int32 {
	for i := range d.versions {
		if v := &d.versions[i]; v.model == model && v.version == version {
			return int32(i)
		}
	}
	predicted, _ := label.Parse(g.Predicts(model, version))
	d.versions = append(d.versions, modelVersion{model, version, predicted})
	return int32(len(d.versions) - 1)
}

// earlierScore is a stored score of the customer whose ID has a hash.
type earlierScore struct {
	customer     uint64
	day, version int32
	score        float32
}

// earlierBytes is about the memory of the earlier scores of one customer that can be due at once.
const earlierBytes = 4 * 24

// endDay adds the customers of the first of the remaining shards who have events since the last
// written day, and at the beginning of a month all of them.
func (g *group) endDay(ctx context.Context, d *days, remaining []int, at Position) error {
	shard := remaining[0]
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
	if !slices.Contains(d.earlierShards, shard) {
		if err := g.readScoresDue(ctx, d, remaining, before, day); err != nil {
			return err
		}
	}
	all := d.changed == nil || len(at.Customers) < 7 || at.Customers[:7] != at.Day[:7]
	var (
		customer Customer
		row      Score
	)
	return g.Shards.States(ctx, shard, func(string) bool { return true }, func(s *actors.State) {
		var view behavior.Snapshot
		view.Load(s.Record, s.At, s.Calendar)
		defer view.Close()
		d.counts.Customer(&view.View, before, day)
		hash := xxhash.Sum64String(s.CustomerID)
		i, _ := slices.BinarySearchFunc(d.earlier, hash, func(e earlierScore, hash uint64) int { return cmp.Compare(e.customer, hash) })
		for ; i < len(d.earlier) && d.earlier[i].customer == hash; i++ {
			e := &d.earlier[i]
			v := &d.versions[e.version]
			if o, ok := outcome(s, &view.View, v.label, &Score{CustomerID: s.CustomerID, Day: e.day, Model: v.model, Version: v.version, Score: e.score, Shard: int32(shard)}); ok {
				d.outcomes.add(&Outcomes, &o)
				d.addOutcome(&o, e.version)
			}
		}
		if _, changed := d.changed[hash]; all || changed {
			customer = customerRow(s, &view, shard, day, at.Log.Next)
			d.customers.add(&Customers, &customer)
		}
		if !isScored(hash, before, day) {
			return
		}
		slices.SortFunc(s.Scores, func(a, b fold.Score) int { return strings.Compare(a.Model, b.Model) })
		for _, score := range s.Scores {
			row = Score{
				CustomerID: s.CustomerID, Day: day, Model: score.Model, Version: score.Version, Score: score.Value, Computed: time.UnixMilli(score.Time).UTC(),
				Shard: int32(shard), LogOffset: int64(at.Log.Next),
			}
			d.scores.add(&Scores, &row)
			if v := g.versionIndex(d, score.Model, score.Version); d.versions[v].label.Days > 0 && applies(d.versions[v].label, &view) {
				d.qualityOf(v, day, row.Shard, clipScore(d.versions[v].label.Kind, row.Score)).Scored++
			}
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
		CustomerID: s.CustomerID, Day: day, Purchases: int64(l.Purchases), ShoppingDays: int64(l.ShoppingDays),
		Spend: l.Spend, Refunded: l.Refunded, Discount: l.Discount, LastEvent: time.UnixMilli(l.LastEvent).UTC(),
		Audiences: s.Audiences, Shard: int32(shard), LogOffset: int64(next),
	}
	c.Spend28, c.Spend84 = view.Spend()
	if l.ShoppingDays > 0 {
		c.FirstShoppingDay, c.LastShoppingDay = new(l.FirstShoppingDay), new(l.LastShoppingDay)
	}
	for _, a := range s.Record.Attributes() {
		if c.Attributes == nil {
			c.Attributes = map[string]string{}
		}
		c.Attributes[a.Key] = a.Value
	}
	return c
}

// readScoresDue reads the scores whose outcomes became known after one day and up to another, for
// as many of the remaining shards as fit into memory.
func (g *group) readScoresDue(ctx context.Context, d *days, remaining []int, after, through int32) error {
	n := 0
	for size := int64(0); n < len(remaining) && (n == 0 || size < g.Memory/4); n++ {
		size += earlierBytes * int64(g.Shards.ShardStatus(remaining[n]).Customers)
	}
	d.earlier, d.earlierShards = d.earlier[:0], remaining[:n]
	firstShard, lastShard := int32(remaining[0]), int32(remaining[n-1])
	if g.Periods == nil {
		return nil
	}
	periods := g.Periods()
	hasDue := func(group parquet.RowGroup) bool {
		if lowest, highest := boundsOf(group, "shard"); highest < firstShard || lowest > lastShard {
			return false
		}
		first, last := boundsOf(group, "day")
		return slices.ContainsFunc(periods, func(days int32) bool { return last > after-days && first <= through-days })
	}
	isDue := func(month string) bool {
		return slices.ContainsFunc(periods, func(days int32) bool {
			return month >= monthOfDay(after+1-days).String() && month <= monthOfDay(through-days).String()
		})
	}
	for _, f := range g.catalog.list() {
		if f.Table != Scores.Name || !isDue(f.Month) {
			continue
		}
		err := read(ctx, g.Warehouse, f.File, nil, hasDue, func(rows []Score) error {
			for _, r := range rows {
				v := g.versionIndex(d, r.Model, r.Version)
				if end := r.Day + d.versions[v].label.Days; end > r.Day && end > after && end <= through && r.Shard >= firstShard && r.Shard <= lastShard {
					d.earlier = append(d.earlier, earlierScore{xxhash.Sum64String(r.CustomerID), r.Day, v, r.Score})
				}
			}
			return g.throttle.yield(ctx)
		})
		if err != nil {
			return err
		}
	}
	slices.SortFunc(d.earlier, func(a, b earlierScore) int {
		if a.customer != b.customer {
			return cmp.Compare(a.customer, b.customer)
		}
		return cmp.Or(cmp.Compare(a.day, b.day), strings.Compare(d.versions[a.version].model, d.versions[b.version].model))
	})
	return nil
}

// outcome returns the outcome of a score that is due. ok is false if the prediction did not apply
// to the customer.
func outcome(s *actors.State, view *behavior.View, predicted label.Label, score *Score) (o Outcome, ok bool) {
	o = Outcome{
		CustomerID: score.CustomerID, Day: score.Day, Model: score.Model, Version: score.Version, Label: predicted.String(),
		Score: score.Score, Shard: score.Shard,
	}
	end := score.Day + predicted.Days
	_, last := view.DaysUntil(end)
	ordered := last > score.Day
	switch predicted.Kind {
	case label.Churn:
		o.Happened = !ordered
	case label.Redeem:
		var then behavior.Snapshot
		defer then.Close()
		then.Load(s.Record, s.Calendar.LastMilli(score.Day), s.Calendar)
		if !applies(predicted, &then) {
			return o, false
		}
		o.Happened = s.Record.Redeemed(score.Day, end)
	default:
		o.Happened = ordered
		if predicted.Kind == label.NextOrder && ordered {
			paid, _ := s.FirstOrder(score.Day, end)
			o.Paid = &paid
		}
	}
	return o, true
}

// applies reports whether a prediction applies to a customer: without a running campaign, there is
// nothing to redeem.
func applies(predicted label.Label, customer *behavior.Snapshot) bool {
	return predicted.Kind != label.Redeem || customer.Feature(campaigns) > 0
}

// campaigns is the feature that counts the running campaigns.
var campaigns = behavior.FeatureIndex("campaigns")

// qualityKey identifies a row of the table quality.
type qualityKey struct{ version, day, shard, bin int32 }

// qualityOf returns the sums of the bin of a clipped score.
func (d *days) qualityOf(version, day, shard int32, score float64) *Quality {
	v, logit := &d.versions[version], math.Log(score/(1-score))
	if v.label.Kind == label.NextOrder {
		logit = math.Log1p(score)
	}
	key := qualityKey{version, day, shard, int32(math.Floor(4 * logit))}
	q := d.quality[key]
	if q == nil {
		q = &Quality{Day: day, Model: v.model, Version: v.version, Label: v.label.String(), Shard: shard, Bin: key.bin}
		d.quality[key] = q
	}
	return q
}

// addOutcome adds an outcome to the sums of its bin.
func (d *days) addOutcome(o *Outcome, version int32) {
	kind := d.versions[version].label.Kind
	p := clipScore(kind, o.Score)
	q := d.qualityOf(version, o.Day, o.Shard, p)
	switch {
	case o.Paid != nil:
		q.Loss += math.Abs(p - float64(*o.Paid)/10_000)
	case kind == label.NextOrder:
		return // without an order there is no amount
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

func (d *days) qualityRows() (out []Quality) {
	for _, q := range d.quality {
		out = append(out, *q)
	}
	return out
}

// clipScore returns a probability without 0 and 1, whose logarithms are infinite, or an amount.
func clipScore(kind label.Kind, score float32) float64 {
	if kind == label.NextOrder {
		return max(float64(score), 0)
	}
	return min(max(float64(score), 1e-6), 1-1e-6)
}
