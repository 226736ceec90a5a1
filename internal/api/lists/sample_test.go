package lists

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
)

// A pass ends at its timeout, but not before it has read its minimum of customers.
func TestSampleOfBusyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slowShard := func(ctx context.Context, _ int, r *listing.Request) (*listing.Page, error) {
			time.Sleep(2 * passTimeout) //nolint:forbidigo // fake time
			r.Each(nil)
			return nil, ctx.Err()
		}
		var sample NameSample
		seen := 0
		sample.readPass(t.Context(), make([]int, 8), slowShard, func(*expression.Source) { seen++ }, 3)
		require.Equal(t, 3, seen)
		require.True(t, sample.Response().GetPartial())
	})
}
