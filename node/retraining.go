package node

import (
	"context"
	"fmt"
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/behavior/label"
	"footfall/inference"
	"footfall/internal/datasets"
	"footfall/internal/learning/retraining"
	"footfall/internal/warehouse/export"
	"footfall/messages"
)

// openRetraining makes the owner of shard 0 keep the models up to date.
func (n *Node) openRetraining(reg prometheus.Registerer) *retraining.Service {
	s := &retraining.Service{
		Node: n.cfg.Name, Host: n.host, Store: n.documents, Promote: n.cfg.ModelsPromote, Logger: n.logger, Now: n.now, Interval: n.cfg.ModelsWatch,
		Findings: n.monitor.Findings, Health: &n.health,
		Contract: func(model, version string) *inference.Contract {
			if n.scoring == nil {
				return nil
			}
			return n.scoring.Contract(model, version)
		},
	}
	if n.broker != nil {
		s.Send = n.broker.PublishModelNews
	}
	if n.warehouse != nil {
		s.Outcomes, s.WrittenThrough = n.outcomes, n.warehouse.LastDay
	}
	n.host.WhileOwned(s.Own)
	s.Register(reg)
	return s
}

// canarySampleSize is the approximate number of customers whose outcomes decide about a canary.
const canarySampleSize = 20_000

// outcomes compares a version with the champion on the customers' actual behaviour since the end of
// a day.
func (n *Node) outcomes(ctx context.Context, c *inference.Contract, champion string, since int32) ([]retraining.Outcome, error) {
	if c.Name == messages.Ranker {
		return n.ranking.Outcomes(ctx, c, champion, since)
	}
	predicted, ok := c.Label()
	if !ok {
		return nil, nil
	}
	customers := n.host.ShardStatus(0).Customers * uint64(n.cfg.Shards)
	past, err := export.OpenPast(ctx, n.warehouse.Warehouse, 0, int(1+customers/canarySampleSize))
	if err != nil {
		return nil, err
	}
	data := datasets.Of(datasets.Dataset{
		Name: "warehouse", Producer: "warehouse", Location: n.cfg.Location, Currency: n.cfg.Currency, FirstDay: past.FirstDay, LastDay: past.LastDay,
	}, past.Events)
	j := &versionComparer{node: n, ctx: ctx, contract: c, kind: predicted.Kind, champion: champion, byCustomer: map[string]*retraining.Outcome{}}
	history := export.History{Name: data.Name, Location: data.Location, Currency: data.Currency, FirstDay: past.FirstDay, LastDay: past.LastDay, Events: data.Events(ctx)}
	features := n.scoring.Features() // of all serving versions, which include these two
	if history.Expressions, err = past.Expressions(ctx, features); err != nil {
		return nil, err
	}
	j.expressions = features.List()
	if _, err := export.Features(ctx, history, export.Days{From: since, To: past.LastDay, Every: export.Weekly}, export.LabelsOf(data, []label.Label{predicted}), j, nil); err != nil {
		return nil, err
	}
	out := make([]retraining.Outcome, 0, len(j.byCustomer))
	for _, o := range j.byCustomer {
		out = append(out, *o)
	}
	return out, nil
}

// versionComparer is an [export.Writer] that compares the scores of two versions with the labels of
// rows.
type versionComparer struct {
	node *Node
	//nolint:containedctx // of the one call that uses the writer
	ctx      context.Context
	contract *inference.Contract
	kind     label.Kind
	champion string
	// expressions are the expression features of the rows.
	expressions []messages.FeatureExpression
	byCustomer  map[string]*retraining.Outcome
}

// Write implements export.Writer.
func (j *versionComparer) Write(rows []export.Row) error {
	r := messages.ScoreRequest{Model: j.contract.Name, Synthetic: true, Expressions: j.expressions}
	var (
		labels    []float64
		customers []string
	)
	for i := range rows {
		outcome, known := rows[i].Value(j.kind)
		if !known {
			continue
		}
		labels, customers = append(labels, outcome), append(customers, rows[i].CustomerID)
		for _, v := range rows[i].Features[:inference.Width(inference.Features)] {
			r.Features = append(r.Features, float32(v))
		}
		r.Features = append(r.Features, rows[i].Expressions...)
		for _, day := range rows[i].Sequence {
			for _, v := range day {
				r.Sequences = append(r.Sequences, float32(v))
			}
		}
	}
	if r.Rows = len(labels); r.Rows == 0 {
		return nil
	}
	var scores [2][]float32
	for i, version := range []string{j.champion, j.contract.VersionString()} {
		r.Version = version
		s, err := j.node.scoring.Infer(j.ctx, r)
		if err != nil {
			return fmt.Errorf("%s %s: %w", r.Model, version, err)
		}
		scores[i] = s.Values
	}
	for i, outcome := range labels {
		o := j.byCustomer[customers[i]]
		if o == nil {
			o = &retraining.Outcome{}
			j.byCustomer[customers[i]] = o
		}
		o.Rows++
		o.Gain += j.loss(scores[0][i], outcome) - j.loss(scores[1][i], outcome)
	}
	return nil
}

// Close implements export.Writer.
func (*versionComparer) Close() error { return nil }

// loss returns the log-loss for a probability, and the absolute error for any other output.
func (j *versionComparer) loss(score float32, outcome float64) float64 {
	p := float64(score)
	if j.contract.Outputs[0].Kind != inference.Probability {
		return math.Abs(p - outcome)
	}
	p = min(max(p, 1e-6), 1-1e-6)
	if outcome == 0 {
		p = 1 - p
	}
	return -math.Log(p)
}
