package inference

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/inference/rollout"
	"footfall/messages"
)

// backgroundRunner can load in the background and counts the calls of its sessions.
type backgroundRunner struct {
	fakeRunner
	background atomic.Int64
	last       *backgroundSession
}

type backgroundSession struct {
	Session
	serving atomic.Bool
	// idleRuns and idleCloses count calls while the session does not serve, runs those while it
	// serves.
	idleRuns, runs, idleCloses atomic.Int64
}

func (r *backgroundRunner) LoadInBackground(ctx context.Context, dir string, c *Contract, device string) (Session, func(bool), error) {
	inner, err := r.Load(ctx, dir, c, device)
	if err != nil {
		return nil, nil, err
	}
	r.background.Add(1)
	r.last = &backgroundSession{Session: inner}
	return r.last, r.last.serving.Store, nil
}

func (s *backgroundSession) Run(in Batch, out []float32) error {
	if s.serving.Load() {
		s.runs.Add(1)
	} else {
		s.idleRuns.Add(1)
	}
	return s.Session.Run(in, out)
}

func (s *backgroundSession) Close() error {
	if !s.serving.Load() {
		s.idleCloses.Add(1)
	}
	return s.Session.Close()
}

// The first versions are loaded with normal priority. Later ones are loaded, warmed up and closed
// in the background.
func TestLoadInBackground(t *testing.T) {
	dir := versionsDir(t, 2)
	synctest.Test(t, func(t *testing.T) {
		runner := new(backgroundRunner)
		f := start(t, dir, &runner.fakeRunner, func(c *Config) {
			c.Runner, c.Plan = runner, rollout.Plan{"dense": {Champion: "1"}}
		})
		require.Zero(t, runner.background.Load())
		require.NoError(t, f.Apply(t.Context(), f.Registry, rollout.Plan{"dense": {Champion: "2"}}))
		require.EqualValues(t, 1, runner.background.Load())
		second := runner.last
		require.EqualValues(t, 2, second.idleRuns.Load(), "warm-up with one row and with MaxRows")

		var a asked
		require.True(t, f.Score(request(a.reply, .5)))
		pass(2 * time.Millisecond)
		require.Equal(t, []messages.ModelScores{{Model: "dense", Version: "2", Values: []float32{.5}}}, a.take()[0].Models)
		require.EqualValues(t, 2, second.idleRuns.Load())
		require.EqualValues(t, 1, second.runs.Load())

		require.NoError(t, f.Apply(t.Context(), f.Registry, rollout.Plan{"dense": {Champion: "1"}}))
		synctest.Wait()
		require.EqualValues(t, 1, second.idleCloses.Load())
		require.NoError(t, f.Close())
		require.Equal(t, runner.opened.Load(), runner.closed.Load())
	})
}
