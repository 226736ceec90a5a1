package delivery

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A crash ends all calls that are under way. The first probe follows after the first backoff,
// however many they were, and each failed probe doubles it.
func TestBackoffOfAnOutage(t *testing.T) {
	now := time.Unix(0, 0)
	g := newGate(webhookCalls, time.Second, func() time.Time { return now })
	leave := make([]func(error, time.Duration), webhookCalls)
	for i := range leave {
		leave[i], _ = g.enter(t.Context())
	}
	for _, l := range leave {
		l(errors.New("connection reset"), 0)
	}
	for _, longest := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
		failing, wait := g.state()
		require.True(t, failing)
		require.LessOrEqual(t, wait, longest)
		require.GreaterOrEqual(t, wait, longest/2)
		now = now.Add(wait)
		probe, ok := g.enter(t.Context())
		require.True(t, ok)
		probe(errors.New("connection refused"), 0)
	}
}
