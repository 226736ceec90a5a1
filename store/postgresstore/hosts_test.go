package postgresstore

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// The store finds the primary in any position of its URL, and follows a promotion.
func TestPromotionOfAnotherHost(t *testing.T) {
	local.SkipUnlessHeavy(t)
	primary := local.TestPostgres(t, local.PostgresOptions{Unsynced: true})
	replica, err := primary.StartReplica(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, replica.Stop(context.WithoutCancel(t.Context()))) })
	at := func(hosts ...string) string {
		return strings.Replace(primary.URL(""), primary.Address(), strings.Join(hosts, ","), 1)
	}

	// The servers of one database are mistaken for two databases. That must not fix their number.
	_, err = Open(t.Context(), []string{at(primary.Address()), at(replica.Address())}, Options{retryFor: 3 * time.Second})
	require.ErrorContains(t, err, "name all servers of the database in one URL")

	stores := []*Store{
		open(t, Options{}, at(primary.Address(), replica.Address())+"&target_session_attrs=read-write"),
		open(t, Options{}, at(replica.Address(), primary.Address())),
	}
	epochs := make([]uint64, len(stores))
	for shard, s := range stores {
		epochs[shard], err = s.Acquire(t.Context(), shard, "a")
		require.NoError(t, err)
		require.NoError(t, s.Checkpoint(t.Context(), numbered(shard, epochs[shard], 1)))
	}
	require.NoError(t, replica.Disconnect(t.Context()))
	require.NoError(t, replica.Promote(t.Context()))
	for shard, s := range stores {
		require.NoError(t, s.Checkpoint(t.Context(), numbered(shard, epochs[shard], 2)))
	}

	// The previous primary is started again accidentally, and accepts writes.
	require.NoError(t, primary.Restart(t.Context()))
	for shard, s := range stores {
		s.databases[0].pool.Reset()
		require.EqualValues(t, 2, requireNumbered(t, s, shard, epochs[shard]))
		require.Zero(t, s.Stats().Regressions)
	}
}

// Only the first connection waits for a host that does not answer.
func TestSilentHost(t *testing.T) {
	local.SkipUnlessHeavy(t)
	addr := newDatabase(t)
	var tried atomic.Int64
	silent, _ := newProxy(t, addr, func(fromClient bool, _ []byte) verdict {
		if fromClient {
			tried.Add(1)
			<-t.Context().Done()
		}
		return cutBefore
	})
	hosts := silent.listener.Addr().String() + "," + strings.Replace(server.Address(), "127.0.0.1", "localhost", 1)
	s := open(t, Options{}, strings.Replace(addr, server.Address(), hosts, 1)+"&connect_timeout=2")
	require.EqualValues(t, 1, tried.Load())
	s.databases[0].pool.Reset()
	_, err := s.Renew(t.Context(), "a", "1", time.Minute)
	require.NoError(t, err)
	_, err = s.Acquire(t.Context(), 1, "a")
	require.NoError(t, err)
	require.EqualValues(t, 1, tried.Load())
}
