package reports

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, sums, customers, large := newPartCache(), cacheKey{1}, cacheKey{2}, cacheKey{3}
		c.add(sums, []byte("sums"), false)
		c.add(customers, []byte("kim@example.com"), true)
		require.NotNil(t, c.get(customers))
		time.Sleep(selectionTTL + time.Second) //nolint:forbidigo // the clock of synctest
		require.Nil(t, c.get(customers))
		require.NotNil(t, c.get(sums))

		c.add(large, make([]byte, cacheBytes), false)
		require.Nil(t, c.get(sums))
		require.Equal(t, cacheBytes, c.bytes)
	})
}
