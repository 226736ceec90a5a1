package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Past reconstructs past states of customers from the warehouse.
type Past interface {
	// CustomerAt returns a customer's state at a time in Unix milliseconds, from all events dated
	// up to then as they are known today. today must have its orders. The record of the state is empty
	// if there were no events. scores has the stored
	// scores of that time, if any. members has the customer's memberships by audience, with nil
	// where the customer is known not to have been a member. partial is set if the warehouse lacks
	// events of the customer.
	CustomerAt(ctx context.Context, today *actors.Answer, at int64) (state *behavior.Past, scores []*footfallv1.Score, members map[string]*footfallv1.Membership, partial bool, err error)
}

// getPast returns a customer as of a past time.
func (s *Customers) getPast(ctx context.Context, r *footfallv1.GetCustomerRequest, today *actors.Answer, at int64) (*footfallv1.Customer, error) {
	state, scores, members, partial, err := s.past.CustomerAt(ctx, today, at)
	if err != nil {
		return nil, err
	}
	if !state.Record.Exists() && partial {
		return nil, status.Errorf(codes.NotFound, "customer %q has no known events up to %s, but the warehouse lacks some, as after a restore: ask for a later time",
			r.GetCustomerId(), formatTime(at))
	}
	if !state.Record.Exists() {
		return nil, status.Errorf(codes.NotFound, "customer %q had no events up to %s", r.GetCustomerId(), formatTime(at))
	}
	then := &actors.Answer{
		CustomerID: today.CustomerID, Shard: today.Shard, Record: state.Record, Pages: state.Pages, Calendar: today.Calendar, AsOf: at, Next: today.Next,
	}
	c := s.render(then, at)
	setIDs(c, today.Record, today.CustomerID)
	if partial {
		c.AsOf.Partial = new(true)
	}
	if c.Scores = scores; len(scores) == 0 {
		if c.Scores, err = s.scoresAt(ctx, then, at); err != nil {
			return nil, err
		}
	}
	for _, score := range c.GetScores() {
		then.Scores = append(then.Scores, fold.Score{
			Model: score.GetModel(), Version: score.GetVersion(), Value: float32(score.GetValue()), Time: score.GetTime().AsTime().UnixMilli(),
		})
	}
	s.annotateScores(c)
	c.ReturnForecast = s.returnForecast(then, at)
	c.Audiences = s.membersAt(today, then, members)
	if r.GetForecast() {
		c.NextYear = s.forecast(then, at)
	}
	if r.GetExplain() != "" {
		err = s.explain(ctx, c, r.GetExplain(), then, at)
	}
	return c, err
}

// scoresAt scores a past state with the models that serve now.
func (s *Customers) scoresAt(ctx context.Context, then *actors.Answer, at int64) (out []*footfallv1.Score, err error) {
	if s.models == nil || !s.models.Ready() {
		return nil, nil
	}
	row := *s.modelRow(then, at)
	last := ""
	for _, model := range s.models.Serving() { // the default version of each comes first
		if model.Name == last || model.Name == messages.Ranker {
			continue
		}
		last = model.Name
		row.Model = model.Name
		scored, err := s.models.Infer(ctx, row)
		if err != nil {
			return nil, fmt.Errorf("score the customer with %s: %w", model.Name, err)
		}
		out = append(out, &footfallv1.Score{
			Model: scored.Model, Version: scored.Version, Value: shortFloat(scored.Values[0]), Time: timestamppb.New(time.UnixMilli(at)), Computed: new(true),
		})
	}
	return out, nil
}

// membersAt returns the audiences of a past state, in order of name. Where no decision was
// recorded, the current rules apply.
func (s *Customers) membersAt(today, then *actors.Answer, stored map[string]*footfallv1.Membership) (out []*footfallv1.Membership) {
	known := map[string]bool{}
	for name, m := range stored {
		known[name] = true
		if m != nil {
			m.Basis = s.definitions.Get(name).GetBasis()
			out = append(out, m)
		}
	}
	for _, m := range s.memberships(today.Audiences) {
		if !known[m.GetAudience()] && m.GetSince().AsTime().UnixMilli() <= then.AsOf { // a member ever since
			known[m.GetAudience()] = true
			out = append(out, m)
		}
	}
	for _, m := range s.memberships(s.host.AudiencesAt(then, then.AsOf)) {
		if !known[m.GetAudience()] {
			m.Computed = new(true)
			out = append(out, m)
		}
	}
	slices.SortFunc(out, func(a, b *footfallv1.Membership) int { return cmp.Compare(a.GetAudience(), b.GetAudience()) })
	return out
}

// withEndOfDay rewrites a customer request with a date, at=2026-10-30, to one for the end of that
// day.
func (s *server) withEndOfDay(r *http.Request) *http.Request {
	query := r.URL.Query()
	day, err := behavior.ParseDate(query.Get("at"))
	if err != nil || r.Method != http.MethodGet || !strings.HasPrefix(r.URL.Path, "/v1/customers/") {
		return r
	}
	r = r.Clone(r.Context())
	query.Set("at", formatTime(s.id.Calendar.LastMilli(day)))
	r.URL.RawQuery = query.Encode()
	return r
}
