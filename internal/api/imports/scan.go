package imports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"

	"footfall/behavior"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	maxNumbers = 100_000
	// responseBytes is the size at which a response ends. partOrders and partLines bound the part of a
	// customer in one response.
	responseBytes         = 256 << 10
	partOrders, partLines = 1000, 5000
)

// ScanOrders implements the gRPC service. It collects the shard's whole result before it sends any.
// So a slow client cannot block the shard, and a scan can start again if the shard moves.
func (s *Service) ScanOrders(r *footfallv1.ScanOrdersRequest, stream grpc.ServerStreamingServer[footfallv1.ScanOrdersResponse]) error {
	ctx := stream.Context()
	selection, err := selectionOf(r)
	if err := cmp.Or(refuseWriteKey(ctx), s.checkShard(r.GetShard()), err); err != nil {
		return err
	}
	if !r.GetSkipRelays() {
		if err := s.waitForRelays(ctx); err != nil {
			return err
		}
	}
	ctx, cancel := withStepTimeout(ctx)
	defer cancel()
	responses, err := routing.Route(ctx, s.Router, int(r.GetShard()),
		func(ctx context.Context) ([]*footfallv1.ScanOrdersResponse, error) {
			return s.scanShard(ctx, int(r.GetShard()), selection)
		},
		func(ctx context.Context, owner grpc.ClientConnInterface) ([]*footfallv1.ScanOrdersResponse, error) {
			return scanAtOwner(ctx, owner, r)
		})
	if err != nil {
		return err
	}
	for _, response := range responses {
		if err := stream.Send(response); err != nil {
			return err
		}
	}
	return nil
}

func selectionOf(r *footfallv1.ScanOrdersRequest) (*behavior.Selection, error) {
	if n := len(r.GetNumbers()); n > maxNumbers {
		return nil, &messages.FieldError{Field: "numbers", Reason: fmt.Sprintf("has %d numbers, more than %d: scan a time range instead", n, maxNumbers)}
	}
	s := &behavior.Selection{From: math.MinInt64, Until: math.MaxInt64}
	if r.GetFrom() != nil {
		s.From = r.GetFrom().AsTime().UnixMilli()
	}
	if r.GetUntil() != nil {
		s.Until = r.GetUntil().AsTime().UnixMilli()
	}
	if s.Until < s.From {
		return nil, &messages.FieldError{Field: "until", Reason: "must not be before from"}
	}
	if len(r.GetNumbers()) == 0 {
		return s, nil
	}
	if r.GetFrom() == nil && r.GetUntil() == nil {
		s.Until = s.From
	}
	s.Numbers = make(map[uint64]bool, len(r.GetNumbers()))
	for _, number := range r.GetNumbers() {
		s.Numbers[behavior.EventID(number)] = true
	}
	return s, nil
}

func scanAtOwner(ctx context.Context, owner grpc.ClientConnInterface, r *footfallv1.ScanOrdersRequest) (responses []*footfallv1.ScanOrdersResponse, err error) {
	stream, err := footfallv1.NewImportServiceClient(owner).ScanOrders(ctx, r)
	if err != nil {
		return nil, err
	}
	for {
		response, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return responses, nil
		}
		if err != nil {
			return nil, err
		}
		responses = append(responses, response)
	}
}

// scanShard scans a shard of this node.
func (s *Service) scanShard(ctx context.Context, shard int, selection *behavior.Selection) ([]*footfallv1.ScanOrdersResponse, error) {
	documents, err := s.Store.Documents(ctx, messages.ImportDocument)
	if err != nil {
		return nil, err
	}
	e := &encoder{imports: make(map[uint64]string, len(documents))}
	for _, d := range documents {
		e.imports[behavior.ImportKey(d.Name)] = d.Name
	}
	err = s.eachCustomer(ctx, shard, selection.MayMatch, func(id string, h behavior.History, _ int64) {
		h.Scan(selection, func(c *behavior.Current) {
			if e.add(c); len(e.customer.Orders) == partOrders || e.lines >= partLines {
				e.endCustomer(id, h.Record)
			}
		})
		e.endCustomer(id, h.Record)
	})
	if err != nil {
		return nil, err
	}
	e.endResponse()
	return e.responses, e.err
}

// encoder encodes the responses of a scan at once, because the texts of orders point into the shard's
// memory, and because encoded orders are much smaller.
type encoder struct {
	// imports has the IDs of imports by [behavior.ImportKey].
	imports map[uint64]string
	// customer has the orders that are not encoded yet, with lines lines. orders is their memory.
	customer footfallv1.ScannedCustomer
	lines    int
	orders   [partOrders]footfallv1.ScannedOrder
	// encoded is the current response.
	encoded   []byte
	responses []*footfallv1.ScanOrdersResponse
	err       error
}

func (e *encoder) add(c *behavior.Current) {
	o := &e.orders[len(e.customer.Orders)]
	*o = footfallv1.ScannedOrder{
		EventId: c.EventID, Refund: c.Kind == behavior.Refund, BasketId: c.Number, TimeMs: c.Time, StoreId: c.Store, Amount: c.Paid, Refunded: c.Repaid,
		Covered: c.Covered, Voided: c.Voided, AsOfMs: c.AsOf, Restated: c.Import != 0, ImportId: e.imports[c.Import], Digest: c.Digest,
	}
	e.customer.Orders = append(e.customer.Orders, o)
	if !o.Refund {
		return
	}
	if !c.Covered {
		o.Held = c.Paid - c.Repaid
	}
	for _, l := range c.Lines(nil) {
		o.Lines = append(o.Lines, &footfallv1.Line{
			ProductId: l.ProductID, Department: l.Department, Quantity: uint32(l.Quantity / 1000), QuantityThousandths: uint32(l.Quantity % 1000),
			Amount: messages.FormatMoney(l.Amount), Discount: messages.FormatMoney(l.Discount),
		})
	}
	e.lines += len(o.Lines)
}

// endCustomer encodes the added orders with the IDs of their customer.
func (e *encoder) endCustomer(id string, r behavior.Record) {
	c := &e.customer
	if len(c.Orders) == 0 {
		return
	}
	c.CustomerId, c.Shared = cmp.Or(r.KnownAs(), id), r.Shared()
	c.OtherIds = slices.DeleteFunc(append(append(c.OtherIds[:0], id), r.Aliases()...), func(other string) bool { return other == c.CustomerId })
	const customersField = 1
	size := c.SizeVT()
	b := protowire.AppendVarint(protowire.AppendTag(e.encoded, customersField, protowire.BytesType), uint64(size))
	e.encoded = slices.Grow(b, size)[:len(b)+size]
	if _, err := c.MarshalToSizedBufferVT(e.encoded[len(b):]); err != nil {
		e.err = err
	}
	if c.Orders, e.lines = c.Orders[:0], 0; len(e.encoded) >= responseBytes {
		e.endResponse()
	}
}

// endResponse adds a response. Its customers are unknown fields, which are sent as they are.
func (e *encoder) endResponse() {
	if len(e.encoded) == 0 {
		return
	}
	response := &footfallv1.ScanOrdersResponse{}
	response.ProtoReflect().SetUnknown(slices.Clone(e.encoded))
	e.responses, e.encoded = append(e.responses, response), e.encoded[:0]
}
