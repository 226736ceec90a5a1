package delivery

import (
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// However long calls take to arrive, no period has more than the rate. The clock is simulated.
func TestRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, start := newLimiter(&Destination{Rate: "10/min", Connections: 3}), time.Now()
		arrived := make([]time.Duration, 50)
		var calls sync.WaitGroup
		for i := range arrived {
			calls.Go(func() {
				assert.True(t, l.enter(t.Context()))
				time.Sleep(time.Duration(i%7) * 2 * time.Second) //nolint:forbidigo // the clock is simulated
				arrived[i] = time.Since(start)
				l.leave(0)
			})
		}
		calls.Wait()
		slices.Sort(arrived)
		for i := range arrived[10:] {
			require.GreaterOrEqual(t, arrived[i+10]-arrived[i], time.Minute)
		}
		require.Less(t, time.Since(start), 7*time.Minute)

		l.enter(t.Context())
		l.leave(30 * time.Minute)
		asked := time.Now()
		l.enter(t.Context())
		require.Equal(t, 30*time.Minute, time.Since(asked))
	})
}

// The ways in which mail tools ask for fewer calls.
func TestThrottlingSignals(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	w := &webhook{d: &Destination{}, now: func() time.Time { return now }}
	for _, test := range []struct {
		status              int
		header, value, body string
		want                time.Duration
	}{
		{429, "Retry-After", "7", "{}", 7 * time.Second},
		{429, "Retry-After", now.Add(time.Minute).UTC().Format(http.TimeFormat), "", time.Minute},
		{429, "x-sib-ratelimit-reset", "45", "{}", 45 * time.Second},
		{429, "RateLimit-Reset", "1.5", "", 1500 * time.Millisecond},
		{429, "X-RateLimit-Reset", strconv.FormatInt(now.Unix()+9, 10), "", 9 * time.Second},
		{429, "Retry-After", "1e300", "", maxRetryAfter},
		{403, "Content-Type", "text/html", "<html>Access denied</html>", 0},
	} {
		r := &http.Response{StatusCode: test.status, Header: http.Header{}}
		r.Header.Set(test.header, test.value)
		delay, err := w.classify(r, []byte(test.body), nil)
		require.True(t, isThrottling(err), test)
		require.Equal(t, test.want, delay, test)

		g := newGate(1, time.Second, w.now)
		for range outageAfter {
			g.report(err, delay, false)
		}
		state, _, _ := g.status()
		require.Equal(t, stateThrottled, state)
		g.now = func() time.Time { return now.Add(maxThrottling) }
		state, _, _ = g.status()
		require.Equal(t, stateFailing, state)
	}
	_, err := w.classify(&http.Response{StatusCode: http.StatusForbidden}, []byte(`{"title":"Forbidden"}`), nil)
	require.True(t, isRefusal(err))
}
