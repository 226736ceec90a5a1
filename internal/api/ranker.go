package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"footfall/behavior/productstats"
	"footfall/behavior/recommend"
	"footfall/inference"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// rankerTimeout bounds the wait for the ranker's scores, because the formula's order is almost as
// good.
const rankerTimeout = 500 * time.Millisecond

const noteNoRanker = "The formula ordered the list, because the model " + messages.Ranker + " could not: %s."

// buyAgain returns up to limit of a customer's products, ordered by the ranker if there is one, and
// else by the formula. It records the method in out.
func (s *Customers) buyAgain(ctx context.Context, p *recommend.Purchases, stats *productstats.Stats, limit int, out *footfallv1.Recommendations) []recommend.Candidate {
	hasRanker, candidates := s.models != nil && s.models.HasRanker(), limit
	if hasRanker {
		candidates = max(limit, recommend.Reranked)
	}
	list := p.BuyAgain(stats.Formula(), stats, s.host.Catalogue(), candidates)
	if len(list) == 0 {
		return nil
	}
	out.RankedBy = "formula"
	if hasRanker {
		if version, err := s.rerank(ctx, p, stats, list, out.GetCustomerId()); err != nil {
			s.metrics.rankerFallbacks.Inc()
			out.Notes = append(out.Notes, fmt.Sprintf(noteNoRanker, err))
		} else {
			out.RankedBy, out.ModelVersion = messages.Ranker, version
		}
	}
	return list[:min(len(list), limit)]
}

// rerank orders the formula's best products by the ranker, and returns the version that scored them:
// a canary for the customers of its share. After an error the list is unchanged.
func (s *Customers) rerank(ctx context.Context, p *recommend.Purchases, stats *productstats.Stats, list []recommend.Candidate, customerID string) (version string, err error) {
	if stats == nil {
		return "", errors.New("it needs the shop's product statistics")
	}
	timeout := rankerTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2) // the caller must still get the formula's list
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	rows := min(len(list), recommend.Reranked)
	scores, err := s.models.Infer(ctx, messages.ScoreRequest{
		Model: messages.Ranker, Rows: rows, Candidates: p.AppendFeatures(nil, list[:rows], stats),
		Customers: slices.Repeat([]uint64{messages.CustomerHash([]byte(customerID))}, rows),
	})
	switch {
	case err == nil:
		recommend.Rerank(list, scores.Values)
		return scores.Version, nil
	case ctx.Err() != nil:
		return "", fmt.Errorf("it did not answer within %v", timeout.Round(time.Millisecond))
	case errors.Is(err, inference.ErrBusy):
		return "", errors.New("no inference device was free")
	default:
		return "", err
	}
}
