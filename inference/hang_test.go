package inference

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
)

// When a run hangs, running, ready and waiting requests get an error, and the device refuses new
// ones. The late result of the run is dropped.
func TestDeviceHangs(t *testing.T) {
	dir := modelsDir(t)
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		var failures []*messages.DeviceError
		f := start(t, dir, &fakeRunner{run: g.run}, func(c *Config) {
			c.InFlight, c.RunTimeout = 1, time.Second
			c.Failed = func(e *messages.DeviceError) { failures = append(failures, e) }
		})
		var running, ready, waiting, late asked
		for _, a := range []*asked{&running, &ready} {
			require.True(t, f.Score(live(request(a.reply, make([]float32, 8)...))))
		}
		pass(900 * time.Millisecond)
		require.Equal(t, 16, f.Load())
		require.True(t, f.Score(live(request(waiting.reply, .1))))
		require.Empty(t, running.take())

		pass(100 * time.Millisecond)
		require.Len(t, failures, 1)
		require.Equal(t, messages.DeviceHangs, failures[0].Reason)
		for _, a := range []*asked{&running, &ready, &waiting} {
			require.Equal(t, []messages.ScoreReply{{Err: failures[0], DeviceErr: failures[0]}}, a.take())
		}
		require.False(t, f.Score(live(request(late.reply, .1))))
		require.EqualError(t, failures[0], "inference: device CPU:0 fails: a run takes longer than 1s")

		g.release <- struct{}{} // the run ends at last
		synctest.Wait()
		require.Zero(t, f.Load())
		require.NoError(t, f.Close())
		require.Empty(t, running.take(), "answered once")
		require.Empty(t, ready.take())
		require.Empty(t, waiting.take())
		require.Empty(t, late.take())
		require.Equal(t, f.runner.opened.Load(), f.runner.closed.Load())
	})
}

// Any number of slow runs is fine while each ends in time.
func TestDeviceSlowRuns(t *testing.T) {
	dir := modelsDir(t)
	synctest.Test(t, func(t *testing.T) {
		f := start(t, dir, &fakeRunner{run: func(c *Contract, in Batch, out []float32) error {
			if in.Rows == 8 {
				<-time.After(900 * time.Millisecond)
			}
			return firstValues(c, in, out)
		}}, func(c *Config) { c.RunTimeout = time.Second })
		var a asked
		eight := make([]float32, 8)
		for range 6 {
			if !f.Score(request(a.reply, eight...)) {
				pass(time.Second)
				require.True(t, f.Score(request(a.reply, eight...)))
			}
		}
		pass(10 * time.Second)
		for _, r := range a.take() {
			require.Equal(t, wantScores(eight...), r)
		}
		require.Nil(t, f.hang.Load())
		require.NoError(t, f.Close())
	})
}

// A device that hangs while it closes answers its requests.
func TestDeviceHangsWhileClosing(t *testing.T) {
	dir := modelsDir(t)
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		f := start(t, dir, &fakeRunner{run: g.run}, func(c *Config) { c.RunTimeout = time.Second })
		var a asked
		require.True(t, f.Score(live(request(a.reply, make([]float32, 8)...))))
		closed := make(chan error)
		go func() { closed <- f.Close() }()
		pass(time.Second)
		replies := a.take()
		require.Len(t, replies, 1)
		require.Equal(t, messages.DeviceHangs, replies[0].DeviceErr.Reason)
		require.Empty(t, closed)
		g.release <- struct{}{}
		require.NoError(t, <-closed)
	})
}

// Rows that make a model fail are not a failure of the device.
func TestInvalidRowsAreNoDeviceFault(t *testing.T) {
	dir := modelsDir(t)
	synctest.Test(t, func(t *testing.T) {
		f := start(t, dir, &fakeRunner{run: func(c *Contract, in Batch, out []float32) error {
			if in.Input(c.Inputs[0].Name)[0][0] > .5 {
				return errors.New("assertion failed")
			}
			return firstValues(c, in, out)
		}}, nil)
		var a asked
		require.True(t, f.Score(request(a.reply, .9)))
		pass(2 * time.Millisecond)
		replies := a.take()
		require.Len(t, replies, 1)
		require.Nil(t, replies[0].DeviceErr)
		require.ErrorContains(t, replies[0].Err, "assertion failed")
		require.NoError(t, f.Close())
	})
}
