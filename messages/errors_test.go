package messages

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIdentityErrorSaysWhatToDo(t *testing.T) {
	require.EqualError(t, &IdentityError{Field: "shards", Have: "8", Want: "16"},
		"shards is fixed at creation: stored 8, configured 16; set shards: 8, or change the number with 'footfall rebuild --shards'")
	require.EqualError(t, &IdentityError{Field: "currency", Have: "USD", Want: "EUR"},
		"currency is fixed at creation: stored USD, configured EUR; set currency: USD, or start with an empty log and store")
	require.EqualError(t, &IdentityError{Field: FoldVersionField, Have: "1", Want: "2"},
		"the state in the store has fold version 1, and this version of Footfall needs 2: convert the data with 'footfall rebuild', or use the older version of Footfall that wrote it")
	require.EqualError(t, &IdentityError{Field: FoldVersionField, Have: "3", Want: "2"},
		"the state in the store has fold version 3, and this version of Footfall needs 2: use the newer version of Footfall that wrote it")
}
