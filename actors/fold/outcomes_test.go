package fold

import (
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages"
)

// TestOutcomesStaySmall repeats an import: what checkpoints keep of it does not grow with the
// number of events.
func TestOutcomesStaySmall(t *testing.T) {
	o := &Outcomes{}
	r := Result{Outcome: 2}
	for i := range uint64(1_000_000) {
		o.add(messages.Position{Offset: i / 1000, Index: uint32(i % 1000)}, &r)
	}
	part := o.Take(messages.LogPosition{Next: 1000})
	require.Len(t, part, 1)
	require.Less(t, len(part[0].Body), 20)
	p, err := ParseOutcomes(0, part[0])
	require.NoError(t, err)
	outcome, _ := p.At(messages.Position{Offset: 999, Index: 999})
	require.Equal(t, "repeated", outcome)
	_, err = ParseOutcomes(0, messages.ShardValue{Body: []byte("x")})
	var corrupt *messages.CorruptError
	require.ErrorAs(t, err, &corrupt)
}
