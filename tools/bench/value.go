package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"gonum.org/v1/gonum/stat/distuv"

	"footfall/behavior/value"
)

// value measures how long it takes to learn the parameters of forecasts, beside the Python package
// lifetimes if the Python of $FOOTFALL_PYTHON has it. Both must find the same parameters.
func (s *Suite) value(ctx context.Context) error {
	n := s.size(1_000_000)
	buyers := simulateBuyers(n)
	var m *value.Model
	took, err := median(3, func() (float64, error) {
		began := time.Now()
		var err error
		m, err = value.Fit(buyers)
		return time.Since(began).Seconds(), err
	})
	if err != nil {
		return err
	}
	row := Row{Group: "value", Name: "parameters of forecasts, learned from " + count(n) + " customers", Value: took, Unit: "s"}
	if err := python(ctx, "-W", "ignore", "-c", "import lifetimes").Run(); err != nil {
		s.say("value: runs without lifetimes; to compare with it, install that package for $FOOTFALL_PYTHON")
		s.add(row.atMost(5, "5 s"))
		return nil
	}
	dir, remove, err := s.dir("value")
	if err != nil {
		return err
	}
	defer remove()
	other, err := fitInPython(ctx, filepath.Join(dir, "buyers.csv"), buyers)
	if err != nil {
		return err
	}
	for i, p := range []float64{m.R, m.Alpha, m.A, m.B, m.P, m.Q, m.V} {
		if q := other.Parameters[i]; p < q*.97 || p > q*1.03 {
			return fmt.Errorf("the parameters are %+v, but lifetimes finds %v", *m, other.Parameters)
		}
	}
	row.Limit, row.Against = other.Seconds, "lifetimes 0.11.3"
	s.add(row.atMost(5, "5 s"))
	return nil
}

// simulateBuyers returns customers who behave as the models assume, with parameters like CDNOW's.
func simulateBuyers(n int) []value.Buyer {
	src := rand.NewPCG(1, 2)
	rnd := rand.New(src)
	out := make([]value.Buyer, n)
	for i := range out {
		b := &out[i]
		b.Age = int32(rnd.IntN(700))
		rate := distuv.Gamma{Alpha: .5, Beta: 6 * 7, Src: src}.Rand() // a day
		stop := distuv.Beta{Alpha: .8, Beta: 2.5, Src: src}.Rand()
		spend := distuv.Gamma{Alpha: 6, Beta: distuv.Gamma{Alpha: 4, Beta: 15, Src: src}.Rand(), Src: src}
		for at := rnd.ExpFloat64() / rate; at < float64(b.Age); at += rnd.ExpFloat64() / rate {
			b.Repeats++
			b.Last = int32(at)
			b.Spend += int64(spend.Rand() * 10_000)
			if rnd.Float64() < stop {
				break
			}
		}
	}
	return out
}

const fitWithLifetimes = `
import json, sys, time
import pandas as pd
from lifetimes import BetaGeoFitter, GammaGammaFitter
t = pd.read_csv(sys.argv[1])
began = time.time()
orders = BetaGeoFitter().fit(t.x, t["last"], t.age)
back = t[(t.x > 0) & (t.spend > 0)]
money = GammaGammaFitter().fit(back.x, back.spend)
took = time.time() - began
print(json.dumps({"seconds": took, "parameters": [float(v) for v in [*orders.params_, *money.params_]]}))
`

type pythonFit struct {
	Seconds    float64
	Parameters []float64
}

// fitInPython learns the parameters with lifetimes. The time is without starting Python and reading
// the file.
func fitInPython(ctx context.Context, path string, buyers []value.Buyer) (fit pythonFit, err error) {
	f, err := os.Create(path)
	if err != nil {
		return fit, err
	}
	w := bufio.NewWriter(f)
	_, _ = w.WriteString("x,last,age,spend\n")
	for _, b := range buyers {
		_, _ = fmt.Fprintf(w, "%d,%g,%g,%g\n", b.Repeats, float64(b.Last)/7, float64(b.Age)/7, float64(b.Spend)/10_000/float64(max(1, b.Repeats)))
	}
	if err := errors.Join(w.Flush(), f.Close()); err != nil {
		return fit, err
	}
	cmd := python(ctx, "-W", "ignore", "-c", fitWithLifetimes, path)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return fit, fmt.Errorf("lifetimes: %w", err)
	}
	if err := json.Unmarshal(out, &fit); err != nil || len(fit.Parameters) != 7 {
		return fit, fmt.Errorf("lifetimes printed %q: %w", out, err)
	}
	return fit, nil
}
