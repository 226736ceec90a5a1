package reportstest

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

// Participant is a customer of a campaign, with the spend before and after the assignment.
type Participant struct {
	Treated       bool
	Before, After float64
}

// Capped returns the participants with both amounts cut at the 99th percentile of their positive values.
func Capped(people []Participant) []Participant {
	people = slices.Clone(people)
	for _, amount := range []func(*Participant) *float64{
		func(p *Participant) *float64 { return &p.Before }, func(p *Participant) *float64 { return &p.After },
	} {
		var positive []float64
		for i := range people {
			if v := *amount(&people[i]); v > 0 {
				positive = append(positive, v)
			}
		}
		if len(positive) == 0 {
			continue
		}
		slices.Sort(positive)
		place, fraction := math.Modf(.99 * float64(len(positive)-1))
		below, above := positive[int(place)], positive[min(int(place)+1, len(positive)-1)]
		for i := range people {
			v := amount(&people[i])
			*v = min(*v, below+fraction*(above-below))
		}
	}
	return people
}

// RequireLift compares the report lift with plain loops over the compared participants. planned is
// the number of customers who entered in the first window.
func RequireLift(t testing.TB, people []Participant, planned int, r *footfallv1.Report) {
	t.Helper()
	buyers := make([]Participant, len(people))
	for i, p := range people {
		if buyers[i].Treated = p.Treated; p.After > 0 {
			buyers[i].After = 100
		}
	}
	mixture := float64(len(people)) / float64(planned) * (-2*math.Log(.05) + math.Log(1-2*math.Log(.05)))
	quantile := math.Sqrt(2 * (mixture + 1) / mixture * math.Log(math.Sqrt(mixture+1)/.05))
	rows := Rows(r)
	require.Greater(t, len(rows), 4, r.GetNotes())
	for i, people := range [][]Participant{Capped(people), buyers} {
		var xs, ys, zs, treated, heldOut []float64
		for _, p := range people {
			xs, ys = append(xs, p.Before), append(ys, p.After)
		}
		slope := 0.
		if variance := covariance(xs, xs); variance > 0 {
			slope = covariance(xs, ys) / variance
		}
		for _, p := range people {
			z := p.After - slope*p.Before
			if zs = append(zs, z); p.Treated {
				treated = append(treated, z)
			} else {
				heldOut = append(heldOut, z)
			}
		}
		n1, n0, d := float64(len(treated)), float64(len(heldOut)), mean(treated)-mean(heldOut)
		margin := quantile * math.Sqrt(max(covariance(treated, treated)/n1+covariance(heldOut, heldOut)/n0, covariance(zs, zs)*(1/n1+1/n0)))
		lift := func(d float64) float64 { return d / (mean(ys) - d*n1/(n1+n0)) }
		for column, want := range map[string]float64{"difference": d, "low": d - margin, "high": d + margin, "lift": lift(d), "lift_low": lift(d - margin)} {
			require.InDelta(t, want, rows[i][column], 1e-8, "%s of %s", column, rows[i]["measure"])
		}
		require.Equal(t, []any{"customers", n1, n0}, []any{rows[4]["measure"], rows[4]["treated"], rows[4]["held_out"]})
	}
}

func mean(values []float64) (m float64) {
	for _, v := range values {
		m += v
	}
	return m / float64(len(values))
}

func covariance(as, bs []float64) (c float64) {
	meanA, meanB := mean(as), mean(bs)
	for i := range as {
		c += (as[i] - meanA) * (bs[i] - meanB)
	}
	return c / float64(len(as)-1)
}
