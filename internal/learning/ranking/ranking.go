// Package ranking measures how well the serving versions of the ranker order products.
//
// Recommendations are computed on demand, so there are no stored scores to compare with outcomes.
// Instead, the owner of shard 0 makes the lists of past Sundays again for a sample of the customers,
// and compares them with the customers' next baskets. It stores the results as a document, which the
// report quality shows.
package ranking

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"time"

	"footfall/behavior/catalogue"
	"footfall/behavior/productstats"
	"footfall/behavior/recommend"
	"footfall/inference"
	"footfall/internal/learning/retraining"
	"footfall/messages"
	"footfall/messages/health"
	"footfall/store"
)

// Service measures the ranker.
type Service struct {
	Store store.DocumentStore
	// Serving returns the contracts of the serving versions.
	Serving func() []*inference.Contract
	// Infer returns the scores of the version that a request names.
	Infer func(context.Context, messages.ScoreRequest) (messages.ModelScores, error)
	// Stats returns the current statistics of products, or nil. Sample reads the purchases of a
	// bounded number of customers.
	Stats     func() *productstats.Stats
	Sample    func(context.Context) (*productstats.Sample, error)
	Catalogue func() *catalogue.Catalogue
	Logger    *slog.Logger
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
}

const (
	document = "ranker"
	interval = 5 * time.Second
	// retryBackoff is the wait after a failure, because an attempt may read many customers.
	retryBackoff = time.Minute
	// weeks is the number of Sundays that are measured, and dayRows the candidates of each, from
	// a thousand customers or more.
	weeks, dayRows = 4, 64_000
	// batchRows is the number of rows from which a request is sent.
	batchRows = 512
	// maxChange is the share by which the shop's purchases must change, as by an import or its undo,
	// for the same Sundays to be measured again.
	maxChange = 0.2
)

// measurement is the body of the document.
type measurement struct {
	// Subjects and Purchases, the shop's total, determine when to measure again.
	Subjects  []subject                 `json:"subjects"`
	Purchases float64                   `json:"purchases"`
	Results   []recommend.RankerQuality `json:"results"`
}

// subject is a version with its horizon in days, and the newest Sunday whose outcomes are known.
type subject struct {
	Version string `json:"version"`
	Horizon int32  `json:"horizon"`
	Sunday  int32  `json:"sunday"`
}

func subjectOf(c *inference.Contract, stats *productstats.Stats) subject {
	horizon := c.Outputs[0].Horizon()
	return subject{c.VersionString(), horizon, recommend.LastSunday(min(stats.Day-1, stats.Through), horizon)}
}

// Own measures the ranker once a week of the shop's clock, and when its versions change, while this
// node owns shard 0. It is a function for [actors.Host.WhileOwned].
func (s *Service) Own(ctx context.Context, shard int, _ uint64) {
	if shard != 0 {
		return
	}
	for wait := interval; ; {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
		err := s.Update(ctx)
		s.Health.Report(ctx, health.Retraining, "the quality of the ranker is not measured", err)
		if wait = interval; err != nil && ctx.Err() == nil {
			wait = retryBackoff
			s.Logger.Warn("the quality of the ranker is not measured; retrying", "error", err)
		}
	}
}

// Update measures the serving versions, unless the stored results are current. It does nothing
// without a ranker.
func (s *Service) Update(ctx context.Context) error {
	stats := s.Stats()
	if stats == nil {
		return nil
	}
	now := measurement{Purchases: stats.Purchases}
	for _, c := range s.Serving() {
		if c.Name == messages.Ranker {
			now.Subjects = append(now.Subjects, subjectOf(c, stats))
		}
	}
	if len(now.Subjects) == 0 {
		return nil
	}
	stored, err := s.read(ctx)
	if err != nil || slices.Equal(now.Subjects, stored.Subjects) && math.Abs(now.Purchases-stored.Purchases) <= maxChange*stored.Purchases {
		return err
	}
	sample, err := s.Sample(ctx)
	if err != nil {
		return err
	}
	for _, one := range now.Subjects {
		from := one.Sunday - 7*(weeks-1)
		c, err := s.compare(ctx, sample, stats, one, "", from)
		if err != nil {
			return err
		}
		if c.cases > 0 {
			now.Results = append(now.Results, recommend.RankerQuality{
				Version: one.Version, Horizon: one.Horizon, From: from - 6, To: one.Sunday, Cases: c.cases,
				NDCG: c.own / float64(c.cases), FormulaNDCG: c.rival / float64(c.cases), Margin: retraining.Margin(c.outcomes()),
			})
		}
	}
	body, err := json.Marshal(now)
	if err != nil {
		return err
	}
	return store.ChangeDocument(ctx, s.Store, messages.ClusterDocument, document, func([]byte) ([]byte, error) { return body, nil })
}

func (s *Service) read(ctx context.Context) (m measurement, err error) {
	documents, err := s.Store.Documents(ctx, messages.ClusterDocument)
	i := slices.IndexFunc(documents, func(d messages.Document) bool { return d.Name == document })
	if err != nil || i < 0 {
		return m, err
	}
	if err := json.Unmarshal(documents[i].Body, &m); err != nil {
		return m, &messages.CorruptError{What: "document " + document, Reason: err.Error()}
	}
	return m, nil
}

// Quality returns the latest results, the champion's first. Any node can answer.
func (s *Service) Quality(ctx context.Context) ([]recommend.RankerQuality, error) {
	m, err := s.read(ctx)
	return m.Results, err
}

// Outcomes returns each customer's gain in NDCG@10 by a canary over the champion, on the newest
// Sundays since a day whose outcomes are known.
func (s *Service) Outcomes(ctx context.Context, canary *inference.Contract, champion string, since int32) ([]retraining.Outcome, error) {
	stats := s.Stats()
	if stats == nil {
		return nil, nil
	}
	sample, err := s.Sample(ctx)
	if err != nil {
		return nil, err
	}
	one := subjectOf(canary, stats)
	c, err := s.compare(ctx, sample, stats, one, champion, max(since, one.Sunday-7*(2*weeks-1)))
	return c.outcomes(), err
}

// comparison has the NDCG@10 of a version and of its rival, summed over the same cases.
type comparison struct {
	cases      int
	own, rival float64
	byCustomer map[uint32]retraining.Outcome
}

func (c *comparison) outcomes() []retraining.Outcome {
	return slices.Collect(maps.Values(c.byCustomer))
}

// compare compares a version with another one, or with the formula if rival is empty, on the Sundays
// from a day to the subject's.
func (s *Service) compare(ctx context.Context, sample *productstats.Sample, stats *productstats.Stats, one subject, rival string, from int32) (comparison, error) {
	var (
		out      = comparison{byCustomer: map[uint32]retraining.Outcome{}}
		backtest = recommend.Backtest{Sample: sample, Formula: stats.Formula(), Catalogue: s.Catalogue(), Horizon: one.Horizon}
		batch    []recommend.Case
		rows     int
	)
	flush := func() error {
		own, err := s.ndcgs(ctx, one.Version, batch)
		if err != nil {
			return err
		}
		others, err := s.ndcgs(ctx, rival, batch)
		if err != nil {
			return err
		}
		for i := range batch {
			o := out.byCustomer[batch[i].Customer]
			out.byCustomer[batch[i].Customer] = retraining.Outcome{Rows: o.Rows + 1, Gain: o.Gain + own[i] - others[i]}
			out.cases, out.own, out.rival = out.cases+1, out.own+own[i], out.rival+others[i]
		}
		batch, rows = batch[:0], 0
		return nil
	}
	for day := one.Sunday; day >= from; day -= 7 {
		for c := range backtest.Cases(day, dayRows) {
			if batch, rows = append(batch, c), rows+len(c.Products); rows < batchRows {
				continue
			}
			if err := flush(); err != nil {
				return out, err
			}
		}
	}
	err := flush()
	return out, err
}

// ndcgs returns the NDCG@10 of each case for a version, or for the formula if version is empty.
func (s *Service) ndcgs(ctx context.Context, version string, cases []recommend.Case) ([]float64, error) {
	r := messages.ScoreRequest{Model: messages.Ranker, Version: version, Synthetic: true}
	for i := range cases {
		r.Rows, r.Candidates = r.Rows+len(cases[i].Products), append(r.Candidates, cases[i].Features...)
	}
	scores := make([]float32, r.Rows) // equal scores keep the formula's order
	if version != "" && r.Rows > 0 {
		scored, err := s.Infer(ctx, r)
		if err != nil {
			return nil, fmt.Errorf("%s %s: %w", messages.Ranker, version, err)
		}
		scores = scored.Values
	}
	out := make([]float64, len(cases))
	for i := range cases {
		n := len(cases[i].Products)
		out[i], scores = cases[i].NDCG(scores[:n]), scores[n:]
	}
	return out, nil
}
