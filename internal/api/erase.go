package api

import (
	"context"

	"google.golang.org/grpc/codes"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// EraseCustomer implements the gRPC service.
func (s *Customers) EraseCustomer(ctx context.Context, r *footfallv1.EraseCustomerRequest) (*footfallv1.EraseReceipt, error) {
	r.CustomerId = messages.NormalizeID(r.GetCustomerId())
	if f := s.validateIDs(r.GetCustomerId(), ""); f != nil {
		return nil, f
	}
	return s.eraser.Erase(ctx, r)
}

// find returns a customer under any ID, nil if there is none.
func (s *Customers) find(ctx context.Context, id string) (*footfallv1.Customer, error) {
	c, err := s.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: id})
	if err != nil && statusOf(err).Code() == codes.NotFound {
		return nil, nil
	}
	return c, err
}
