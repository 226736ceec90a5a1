package fold

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"footfall/messages"
)

// TestRepublishedAgainstList compares the bounded memory of message IDs with a list of all IDs.
func TestRepublishedAgainstList(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var o recentMessages
		var fresh []messages.MessageID // IDs that were unknown when they arrived
		require.False(t, o.seen(messages.MessageID{}))
		for _, n := range rapid.SliceOfN(rapid.IntRange(1, 100), 0, 300).Draw(t, "ids") {
			id := messages.MessageID(sha256.New().Sum(fmt.Appendf(nil, "%016d", n))[:16])
			want := false
			for _, f := range fresh[max(0, len(fresh)-maxRepublished):] {
				want = want || f == id
			}
			require.Equal(t, want, o.seen(id))
			if !want {
				fresh = append(fresh, id)
			}
			var again recentMessages
			require.NoError(t, again.restore(o.bytes()))
			require.Equal(t, o.bytes(), again.bytes())
			o = again
		}
	})
	var o recentMessages
	require.Error(t, o.restore(make([]byte, 17)))
	require.Error(t, o.restore(make([]byte, 65*16)))
}
