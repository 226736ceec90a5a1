package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"footfall/messages/footfallv1"
)

// Customer returns the current profile of a customer, and retries while the customer's shard is
// unavailable. An unknown ID is an error with the code NotFound. GetCustomer has more options, such
// as waiting for an event.
func (c *Client) Customer(ctx context.Context, id string) (customer *footfallv1.Customer, err error) {
	err = Retry(ctx, DefaultRetryTimeout, func(ctx context.Context) (err error) {
		customer, err = c.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: id})
		return err
	})
	return customer, err
}

// Recommendations returns products to offer to a customer, and retries while the customer's shard
// is unavailable. An unknown ID gets popular products.
func (c *Client) Recommendations(ctx context.Context, request *footfallv1.RecommendRequest) (list *footfallv1.Recommendations, err error) {
	err = Retry(ctx, DefaultRetryTimeout, func(ctx context.Context) (err error) {
		list, err = c.Recommend(ctx, request)
		return err
	})
	return list, err
}

// Favourites returns what a customer likes, and retries while the customer's shard is unavailable.
// An unknown ID is an error with the code NotFound. GetFavourites has more options.
func (c *Client) Favourites(ctx context.Context, id string) (favourites *footfallv1.Favourites, err error) {
	err = Retry(ctx, DefaultRetryTimeout, func(ctx context.Context) (err error) {
		favourites, err = c.GetFavourites(ctx, &footfallv1.GetFavouritesRequest{CustomerId: id})
		return err
	})
	return favourites, err
}

// IncompleteError reports that a list lacks the customers of shards whose owner did not answer.
type IncompleteError struct {
	Shards []uint32
}

func (e *IncompleteError) Error() string {
	return fmt.Sprintf("the customers of shards %v are missing, because their owner did not answer; try again", e.Shards)
}

// Customers iterates over all customers that match a request, and fetches pages as needed. The
// request's Limit is the page size. An error ends the iteration. If some shards did not answer, the
// customers of the others come first, and then an [*IncompleteError].
func (c *Client) Customers(ctx context.Context, request *footfallv1.ListCustomersRequest) iter.Seq2[*footfallv1.ListedCustomer, error] {
	return func(yield func(*footfallv1.ListedCustomer, error) bool) {
		next := &footfallv1.ListCustomersRequest{}
		proto.Merge(next, request)
		var missing []uint32
		for {
			page, err := c.ListCustomers(ctx, next)
			if err != nil {
				yield(nil, err)
				return
			}
			missing = append(missing, page.GetMissing()...)
			for _, customer := range page.GetCustomers() {
				if !yield(customer, nil) {
					return
				}
			}
			if next.Page = page.GetNextPage(); next.GetPage() == "" {
				break
			}
		}
		if len(missing) > 0 {
			slices.Sort(missing)
			yield(nil, &IncompleteError{slices.Compact(missing)})
		}
	}
}

// Export writes a whole list of customers to w as a file, and returns the file's description. After
// an error, the bytes that were written are not a complete file.
func (c *Client) Export(ctx context.Context, request *footfallv1.ExportCustomersRequest, w io.Writer) (*footfallv1.ExportCustomersResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.ExportCustomers(ctx, request)
	if err != nil {
		return nil, err
	}
	file, err := stream.Recv()
	for err == nil {
		var part *footfallv1.ExportCustomersResponse
		if part, err = stream.Recv(); errors.Is(err, io.EOF) {
			return file, nil
		} else if err == nil {
			_, err = w.Write(part.GetData())
		}
	}
	return nil, err
}
