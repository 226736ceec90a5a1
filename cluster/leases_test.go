package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/store"
)

// fixedLeases is a lease store; Renew fails with err.
type fixedLeases struct {
	store.LeaseStore
	err error
}

func (s *fixedLeases) Renew(_ context.Context, _, _ string, ttl time.Duration) ([]time.Duration, error) {
	if s.err != nil {
		return []time.Duration{0}, s.err
	}
	return []time.Duration{ttl}, nil
}

func TestLeases(t *testing.T) {
	now := time.Unix(100, 0)
	s := &fixedLeases{}
	l := newLeases(s, 1, func() time.Time { return now })
	require.False(t, l.held())
	renew := func() { _, _ = l.Renew(t.Context(), "n1", "i", time.Second) }
	renew()
	require.True(t, l.held())
	now = now.Add(500 * time.Millisecond)
	renew()
	now = now.Add(time.Second + 250*time.Millisecond)
	require.False(t, l.held())
	require.Equal(t, 250*time.Millisecond, l.stale(0))
	s.err = errors.New("the store is down")
	renew()
	require.Equal(t, 250*time.Millisecond, l.stale(0))
	// The lease is renewed, but another node may have taken shards meanwhile: stale counts from the
	// lapse.
	s.err = nil
	renew()
	require.True(t, l.held())
	now = now.Add(100 * time.Millisecond)
	require.Equal(t, 350*time.Millisecond, l.stale(0))
}
