package inference

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"footfall/inference/rollout"
	"footfall/messages"
)

// customers returns the hashes of n customers.
func customers(n int) []uint64 {
	all := make([]uint64, n)
	for i := range all {
		all[i] = messages.CustomerHash(fmt.Appendf(nil, "customer-%d", i))
	}
	return all
}

// Larger shares contain smaller ones, shares have the right size, and models choose independently.
func TestChosen(t *testing.T) {
	all := customers(20_000)
	rapid.Check(t, func(t *rapid.T) {
		small, large := rapid.Float64Range(0, 1).Draw(t, "small"), rapid.Float64Range(0, 1).Draw(t, "large")
		small, large = min(small, large), max(small, large)
		a, b := messages.ModelHash(rapid.StringMatching(`[a-z]{1,9}`).Draw(t, "a")), messages.ModelHash(rapid.StringMatching(`[a-z]{10,12}`).Draw(t, "b"))
		var in, both int
		for _, c := range all {
			if messages.InShare(c, a, small) {
				in++
				require.True(t, messages.InShare(c, a, large))
				if messages.InShare(c, b, large) {
					both++
				}
			}
		}
		n := float64(len(all))
		// Six standard deviations, plus a few customers: tiny counts are far from normal.
		tolerance := func(share float64) float64 { return 6*math.Sqrt(share*(1-share)/n) + 6/n }
		require.InDelta(t, small, float64(in)/n, tolerance(small))
		require.InDelta(t, small*large, float64(both)/n, tolerance(small*large))
	})
	require.False(t, messages.InShare(all[0], 1, 0))
	require.False(t, messages.InShare(all[0], 1, math.NaN()))
	for _, c := range all {
		require.True(t, messages.InShare(c, 1, 1))
	}
}

// byVersion scores each row with its first value, plus a tenth for each version after the first.
func byVersion(c *Contract, in Batch, out []float32) error {
	if err := firstValues(c, in, out); err != nil {
		return err
	}
	for i := range out {
		if out[i] > 0 {
			out[i] += .1 * float32(c.Version-1)
		}
	}
	return nil
}

func versionsDir(tb testing.TB, versions int) string {
	tb.Helper()
	dir := tb.TempDir()
	for v := range versions {
		writeModel(tb, dir, "dense", fmt.Sprint(v+1))
	}
	return dir
}

// trialOf returns a plan with a version of dense on trial beside version 1.
func trialOf(version string, mode rollout.VersionState, share float64) rollout.Plan {
	return rollout.Plan{"dense": {Champion: "1", Challenger: &rollout.Challenger{Version: version, Mode: mode, Share: share}}}
}

// figures returns the comparison of the challenger in the fixture's plan.
func (f *fixture) figures() rollout.Figures {
	return f.stats.trial("dense", f.Plan["dense"].Challenger).Figures()
}

func TestCanaryAndShadow(t *testing.T) {
	dir := versionsDir(t, 2)
	for _, mode := range []rollout.VersionState{rollout.Canary, rollout.Shadow} {
		t.Run(string(mode), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := start(t, dir, &fakeRunner{run: byVersion}, func(c *Config) { c.Plan = trialOf("2", mode, .5) })
				var a asked
				ids := customers(20) // more than a batch
				values := make([]float32, len(ids))
				for i := range values {
					values[i] = .5
				}
				r := request(a.reply, values...)
				r.Customers = ids
				require.True(t, f.Score(r))
				pass(2 * time.Millisecond)
				reply := a.take()[0]
				require.NoError(t, reply.Err)
				require.True(t, reply.Whole)
				require.Equal(t, messages.ModelScores{Model: "dense", Version: "1", Values: values}, reply.Models[0])
				var rows []uint32
				for i, id := range ids {
					if messages.InShare(id, messages.ModelHash("dense"), .5) {
						rows = append(rows, uint32(i))
					}
				}
				require.NotEmpty(t, rows)
				if mode == rollout.Shadow {
					require.Len(t, reply.Models, 1, "customers do not see its scores")
				} else {
					require.Len(t, reply.Models, 2)
					require.Equal(t, rows, reply.Models[1].Rows)
					require.Equal(t, "2", reply.Models[1].Version)
					for _, v := range reply.Models[1].Values {
						require.InDelta(t, .6, v, 1e-6)
					}
				}
				figures := f.figures()
				require.EqualValues(t, len(rows), figures.Rows)
				require.InDelta(t, .1*float64(len(rows)), figures.Difference, 1e-5)
				require.Zero(t, figures.Errors)

				// Requests for one model get the named version or the champion, and do not count
				// for the trial.
				for version, want := range map[string]float32{"": .5, "1": .5, "2": .6} {
					r := request(a.reply, .5)
					r.Model, r.Version = "dense", version
					require.True(t, f.Score(r))
					pass(2 * time.Millisecond)
					reply := a.take()[0]
					require.Len(t, reply.Models, 1)
					require.InDelta(t, want, reply.Models[0].Values[0], 1e-6)
				}
				require.Equal(t, figures, f.figures())
				require.Equal(t, []string{"1", "2"}, []string{f.Serving()[0].VersionString(), f.Serving()[1].VersionString()}, "the champion comes first")
				require.NoError(t, f.Close())
				require.Equal(t, f.runner.opened.Load(), f.runner.closed.Load())
			})
		})
	}
}

// A reply names the canary also if it scored none of the request's customers.
func TestCanaryWithoutRows(t *testing.T) {
	dir := versionsDir(t, 2)
	synctest.Test(t, func(t *testing.T) {
		f := start(t, dir, &fakeRunner{run: byVersion}, func(c *Config) { c.Plan = trialOf("2", rollout.Canary, .5) })
		var in, out []uint64
		for _, c := range customers(20) {
			if messages.InShare(c, messages.ModelHash("dense"), .5) {
				in = append(in, c)
			} else {
				out = append(out, c)
			}
		}
		var a, b asked
		none, some := request(a.reply, .5, .5), request(b.reply, .5, .5)
		none.Customers, some.Customers = out[:2], []uint64{out[2], in[0]}
		require.True(t, f.Score(none))
		require.True(t, f.Score(some))
		pass(2 * time.Millisecond)
		require.Equal(t, messages.ModelScores{Model: "dense", Version: "2", Values: []float32{}, Rows: []uint32{}, Share: .5}, a.take()[0].Models[1])
		require.Equal(t, []uint32{1}, b.take()[0].Models[1].Rows)
		require.NoError(t, f.Close())
	})
}

// When a canary fails, every row still has the champion's score, and the errors count.
func TestBrokenCanary(t *testing.T) {
	dir := versionsDir(t, 2)
	nan := float32(math.NaN())
	for name, run := range map[string]func(out []float32) error{
		"fails": func([]float32) error { return errors.New("no such op") },
		"not a number": func(out []float32) error {
			for i := range out {
				out[i] = nan
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var broken atomic.Bool
				f := start(t, dir, &fakeRunner{run: func(c *Contract, in Batch, out []float32) error {
					if c.Version == 2 && broken.Load() {
						return run(out)
					}
					return byVersion(c, in, out)
				}}, func(c *Config) { c.Plan = trialOf("2", rollout.Canary, 1) })
				broken.Store(true)
				var a asked
				r := request(a.reply, .1, .2, .3)
				r.Customers = customers(3)
				require.True(t, f.Score(r))
				pass(2 * time.Millisecond)
				reply := a.take()[0]
				require.NoError(t, reply.Err)
				require.Nil(t, reply.DeviceErr, "the device is not at fault")
				require.Equal(t, []float32{.1, .2, .3}, reply.Models[0].Values)
				require.Empty(t, reply.Models[1].Values)
				require.EqualValues(t, 3, f.figures().Errors)

				// A row that the champion can't score either does not count.
				r = request(a.reply, nan)
				r.Customers = customers(1)
				require.True(t, f.Score(r))
				pass(2 * time.Millisecond)
				require.Error(t, a.take()[0].Err)
				if name == "not a number" {
					require.EqualValues(t, 3, f.figures().Errors)
				}
				require.NoError(t, f.Close())
			})
		})
	}
}

// Versions change between batches: each reply comes from one set, none is lost, and unused versions
// are closed once.
func TestApplySwapsBetweenBatches(t *testing.T) {
	dir := versionsDir(t, 4)
	runner := &fakeRunner{run: byVersion}
	f := start(t, dir, runner, func(c *Config) { c.Plan = rollout.Plan{"dense": {Champion: "1"}} })
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			replies := make(chan messages.ScoreReply, 1)
			for {
				select {
				case <-stop:
					return
				default:
				}
				if !f.Score(request(func(r messages.ScoreReply) { replies <- r }, .5, .5)) {
					continue
				}
				r := <-replies
				if r.Err != nil || len(r.Models) != 1 {
					t.Errorf("reply %+v", r)
					return
				}
				var version int
				fmt.Sscan(r.Models[0].Version, &version) //nolint:errcheck // the comparison below would fail
				for _, v := range r.Models[0].Values {
					if math.Abs(float64(v)-.5-.1*float64(version-1)) > 1e-6 {
						t.Errorf("version %d gave %v", version, v)
					}
				}
			}
		})
	}
	for i := range 60 {
		plan := rollout.Plan{"dense": {Champion: fmt.Sprint(i%4 + 1)}}
		require.NoError(t, f.Apply(t.Context(), f.Registry, plan))
		require.Eventually(t, func() bool { return len(f.Serving()) == 1 && f.Serving()[0].Version == i%4+1 }, time.Minute, time.Millisecond)
	}
	close(stop)
	wg.Wait()
	require.Eventually(t, func() bool { return runner.opened.Load()-runner.closed.Load() == 1 }, time.Minute, time.Millisecond, "one is open")
	require.NoError(t, f.Close())
	require.Equal(t, runner.opened.Load(), runner.closed.Load())
}

// A version that can't serve replaces nothing, whatever the error.
func TestBrokenVersionReplacesNothing(t *testing.T) {
	other := []string{"kind: probability", "kind: segment\nsegments:\n  - {id: 0, name: none, description: x}"}
	for name, c := range map[string]struct {
		replace []string
		fail    error
		run     func(out []float32) error
		probe   bool // run fails only with rows that are not all 0
		want    string
	}{
		"load error":    {fail: errors.New("bad magic number"), want: "bad magic number"},
		"run error":     {run: func([]float32) error { return errors.New("wrong shape") }, want: "warm-up with 1 rows: wrong shape"},
		"invalid score": {run: func(out []float32) error { out[0] = float32(math.Inf(1)); return nil }, want: "is not finite"},
		"invalid score of real rows": {run: func(out []float32) error {
			out[4] = 7
			return nil
		}, probe: true, want: "probe with rows like the training rows"},
		"other kind of output": {replace: other, want: "its output is a segment, but the output of version 1 is a probability"},
	} {
		for _, part := range []string{"champion", "challenger"} {
			if c.replace != nil && part == "champion" {
				continue // a new champion may have another kind
			}
			t.Run(name+", "+part, func(t *testing.T) {
				dir := versionsDir(t, 1)
				writeModel(t, dir, "dense", "2", c.replace...)
				runner := &fakeRunner{fail: map[string]error{"dense 2": c.fail}, run: func(contract *Contract, in Batch, out []float32) error {
					clear(out)
					if contract.Version == 2 && c.run != nil && (!c.probe || in.Features[0][0] > 0) {
						return c.run(out)
					}
					return nil
				}}
				registry, err := OpenRegistry(dir)
				require.NoError(t, err)
				system := newSystem()
				defer system.Shutdown()
				p, err := StartPool(t.Context(), PoolConfig{Config: Config{
					System: system, Registry: registry, Runner: runner, MaxRows: 5, Probe: true, Plan: rollout.Plan{"dense": {Champion: "1"}},
				}})
				require.NoError(t, err)
				plan := trialOf("2", rollout.Canary, .5)
				if part == "champion" {
					plan = rollout.Plan{"dense": {Champion: "2", Previous: "1"}}
				}
				require.NoError(t, p.Apply(t.Context(), registry, plan))
				require.Equal(t, "1", p.Champion("dense"))
				require.Len(t, p.Serving(), 1)
				failure := p.LoadFailure("dense", "2")
				require.ErrorContains(t, failure, c.want)
				require.False(t, IsTransient(failure))
				require.Equal(t, []messages.ModelScores{{Model: "dense", Version: "1"}}, p.Visible())
				opened := runner.opened.Load()
				require.NoError(t, p.Apply(t.Context(), registry, plan))
				require.Equal(t, opened, runner.opened.Load(), "a broken version is not loaded again")
				for _, s := range p.Models()[0].Versions {
					require.Equal(t, map[string]string{"1": "serving", "2": "failed"}[s.Version], s.State)
				}
				require.NoError(t, p.Close())
				require.Equal(t, runner.opened.Load(), runner.closed.Load())
			})
		}
	}
}

// Sixteen models of five versions are listed, and served one version each.
func TestSixteenModelsOfFiveVersions(t *testing.T) {
	dir := t.TempDir()
	plan := rollout.Plan{}
	for m := range 16 {
		name := fmt.Sprintf("model_%02d", m)
		for v := range 5 {
			writeModel(t, dir, name, fmt.Sprint(v+1))
		}
		plan[name] = rollout.State{Champion: fmt.Sprint(m%4 + 1), Challenger: &rollout.Challenger{Version: "5", Mode: rollout.Canary, Share: .5}}
	}
	f := start(t, dir, &fakeRunner{run: byVersion}, func(c *Config) { c.Plan = plan })
	require.Len(t, f.Serving(), 32)
	replies := make(chan messages.ScoreReply, 1)
	r := request(func(r messages.ScoreReply) { replies <- r }, .1, .2, .3)
	r.Customers = customers(3)
	require.True(t, f.Score(r))
	reply := <-replies
	require.NoError(t, reply.Err)
	require.Len(t, reply.Models, 32)
	for i := 0; i < 32; i += 2 {
		require.Equal(t, fmt.Sprint(i/2%4+1), reply.Models[i].Version)
		require.Equal(t, "5", reply.Models[i+1].Version)
	}
	require.NoError(t, f.Close())
}

// A version whose files are temporarily unavailable is loaded later.
func TestFetchRetry(t *testing.T) {
	dir := versionsDir(t, 2)
	var unavailable atomic.Bool
	unavailable.Store(true)
	f := start(t, dir, &fakeRunner{}, func(c *Config) {
		c.Plan = rollout.Plan{"dense": {Champion: "1"}}
		c.Fetch = func(_ context.Context, _ string, v Version) (string, error) {
			if v.Name == "2" && unavailable.Load() {
				return "", &FetchError{Err: errors.New("connection refused")}
			}
			return v.Dir, nil
		}
	})
	plan := rollout.Plan{"dense": {Champion: "2"}}
	require.NoError(t, f.Apply(t.Context(), f.Registry, plan))
	require.Equal(t, 1, f.Serving()[0].Version)
	unavailable.Store(false)
	require.NoError(t, f.Apply(t.Context(), f.Registry, plan))
	require.Eventually(t, func() bool { return f.Serving()[0].Version == 2 }, time.Minute, time.Millisecond)
	require.NoError(t, f.Close())
}
