package lists

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/actors"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// shardsOf returns a SelectFunc over fixed shards. A customer's rank is its index within its shard,
// counted from the end, and a nil shard is unserved.
func shardsOf(shards ...[]string) SelectFunc {
	return func(_ context.Context, r *footfallv1.SelectCustomersRequest) (*footfallv1.SelectCustomersResponse, error) {
		ids := shards[r.GetShard()]
		if ids == nil {
			return nil, fmt.Errorf("select: %w", &actors.NotActiveError{Shard: int(r.GetShard())})
		}
		out := &footfallv1.SelectCustomersResponse{Total: uint64(len(ids))}
		for i, id := range ids {
			cursor := &footfallv1.ListCursor{Rank: float64(len(ids) - i), CustomerId: id}
			switch {
			case r.GetAfter() != nil && SortKey(cursor).Compare(SortKey(r.GetAfter())) <= 0:
			case len(out.GetCustomers()) == int(r.GetList().GetLimit()):
				out.More = true
			default:
				out.Customers = append(out.Customers, &footfallv1.ListedCustomer{CustomerId: id})
				out.Cursors = append(out.Cursors, cursor)
			}
		}
		return out, nil
	}
}

func TestPagesHaveEachCustomerOnce(t *testing.T) {
	selectShard := shardsOf([]string{"a", "b"}, []string{}, []string{"c", "d", "e"}, []string{"f"})
	for order, want := range map[string][]string{
		"":      {"a", "b", "c", "d", "e", "f"},
		"spend": {"c", "a", "d", "b", "e", "f"},
	} {
		for limit := uint32(1); limit <= 7; limit++ {
			r := &footfallv1.ListCustomersRequest{Order: order, Limit: limit, Count: limit%2 == 0}
			var got []string
			for range len(want) + 1 {
				page, err := Collect(t.Context(), r, 4, selectShard)
				require.NoError(t, err)
				require.LessOrEqual(t, len(page.GetCustomers()), int(limit))
				if r.GetCount() {
					require.EqualValues(t, len(want), page.GetTotal())
				}
				for _, c := range page.GetCustomers() {
					got = append(got, c.GetCustomerId())
				}
				if r.Page = page.GetNextPage(); r.GetPage() == "" {
					break
				}
			}
			require.Equal(t, want, got, "order %q, limit %d", order, limit)
		}
	}
}

func TestUnservedShardIsMissing(t *testing.T) {
	r := &footfallv1.ListCustomersRequest{Limit: 10}
	page, err := Collect(t.Context(), r, 3, shardsOf([]string{"a"}, nil, []string{"b"}))
	require.NoError(t, err)
	require.Len(t, page.GetCustomers(), 2)
	require.Equal(t, []uint32{1}, page.GetMissing())

	corrupt := errors.New("a corrupt record")
	_, err = Collect(t.Context(), r, 3, func(context.Context, *footfallv1.SelectCustomersRequest) (*footfallv1.SelectCustomersResponse, error) {
		return nil, corrupt
	})
	require.ErrorIs(t, err, corrupt, "any other error fails the list")
}

func TestPageOfAnotherList(t *testing.T) {
	selectShard := shardsOf([]string{"a", "b"})
	first, err := Collect(t.Context(), &footfallv1.ListCustomersRequest{Limit: 1}, 1, selectShard)
	require.NoError(t, err)
	_, err = Collect(t.Context(), &footfallv1.ListCustomersRequest{Limit: 1, Page: first.GetNextPage(), Audience: "lapsed"}, 1, selectShard)
	var invalid *messages.FieldError
	require.ErrorAs(t, err, &invalid)
	require.Equal(t, "page", invalid.Field)
}
