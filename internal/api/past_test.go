package api

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/audiences"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// scriptedPast has one state for all times, and perhaps a score.
type scriptedPast struct {
	rec    behavior.Record
	scores []*footfallv1.Score
	at     int64
}

func (p *scriptedPast) CustomerAt(_ context.Context, _ *actors.Answer, at int64) (*behavior.Past, []*footfallv1.Score, map[string]*footfallv1.Membership, bool, error) {
	p.at = at
	return &behavior.Past{Record: p.rec}, p.scores, map[string]*footfallv1.Membership{"stored": {Audience: "stored"}, "outside": nil}, false, nil
}

// judged is a host whose current rules put every customer into three audiences.
type judged struct{ *scripted }

func (judged) AudiencesAt(*actors.Answer, int64) []audiences.Member {
	return []audiences.Member{{Name: "computed"}, {Name: "outside"}, {Name: "stored"}}
}

// TestPast asks for a customer at earlier times. What was stored then comes before what today's
// models and rules say.
func TestPast(t *testing.T) {
	host := &scripted{answer: customer(t, "900")}
	then := time.Date(2017, 1, 2, 12, 0, 0, 0, time.UTC)
	rec, _ := behavior.Apply(nil, &behavior.Event{Kind: behavior.Purchase, ID: 1, Time: then.UnixMilli(), Spend: 10_0000}, behavior.NewCalendar(time.UTC))
	past := &scriptedPast{rec: rec}
	s := serve(t, judged{host}, func(o *Options) { o.Past, o.Models = past, &scriptedModels{} })
	ask := func() *footfallv1.Customer {
		t.Helper()
		c, err := s.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: "900", At: timestamppb.New(then.Add(time.Hour))})
		require.NoError(t, err)
		require.EqualValues(t, 1, c.GetLifetime().GetPurchases())
		return c
	}
	c := ask()
	require.Len(t, c.GetScores(), 3)
	for _, score := range c.GetScores() {
		require.True(t, score.GetComputed())
	}
	var names []string
	for _, m := range c.GetAudiences() {
		names = append(names, m.GetAudience())
		require.Equal(t, m.GetAudience() == "computed", m.GetComputed())
	}
	require.Equal(t, []string{"computed", "stored"}, names)

	past.scores = []*footfallv1.Score{{Model: "churn_risk", Version: "1", Value: .5}}
	c = ask()
	require.Len(t, c.GetScores(), 1)
	require.False(t, c.GetScores()[0].GetComputed())

	require.Equal(t, 200, s.get(t, "/v1/customers/900?at=2017-01-03").code)
	require.Equal(t, time.Date(2017, 1, 4, 0, 0, 0, 0, time.UTC).UnixMilli()-1, past.at)
	require.Equal(t, 200, s.get(t, "/v1/customers:get?id=900&at=2017-01-04").code)
	past.rec = nil
	require.Equal(t, 404, s.get(t, "/v1/customers/900?at=2017-01-01").code)
}
