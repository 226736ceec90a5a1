package api

import (
	"context"

	"google.golang.org/grpc/codes"

	"footfall/internal/api/deadletters"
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

// erasedInWarehouse implements erasure.Warehouse.
type erasedInWarehouse struct{ admin *Admin }

func (w erasedInWarehouse) Flush(ctx context.Context, shards []uint32) error {
	_, err := w.admin.FlushWarehouse(ctx, &footfallv1.FlushWarehouseRequest{Shards: shards, Wait: true})
	return err
}

func (w erasedInWarehouse) EraseDeadLetters(ctx context.Context, ids []string) error {
	return w.admin.warehouse.EraseDeadLetters(ctx, func(l *footfallv1.DeadLetter) bool { return deadletters.BelongsTo(l, ids) })
}
