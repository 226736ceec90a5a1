package api

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// defaultOrders and maxOrders bound the orders of one response. It also ends after
	// maxOrderLines lines, so that it fits into a message.
	defaultOrders, maxOrders = 50, 1000
	maxOrderLines            = 5000
)

// ListOrders implements the gRPC service.
func (s *Customers) ListOrders(ctx context.Context, r *footfallv1.ListOrdersRequest) (*footfallv1.ListOrdersResponse, error) {
	r.CustomerId = messages.NormalizeID(r.GetCustomerId())
	if f := s.validateIDs(r.GetCustomerId(), ""); f != nil {
		return nil, f
	}
	if r.GetLimit() > maxOrders {
		return nil, &messages.FieldError{Field: "limit", Reason: fmt.Sprintf("must be at most %d", maxOrders)}
	}
	return routing.Route(ctx, s.router, messages.ShardOf(r.GetCustomerId(), s.id.Shards),
		func(ctx context.Context) (*footfallv1.ListOrdersResponse, error) { return s.listOrders(ctx, r) },
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.ListOrdersResponse, error) {
			return footfallv1.NewCustomerServiceClient(owner).ListOrders(ctx, r)
		})
}

// listOrders returns the orders of a customer whose shard is on this node.
func (s *Customers) listOrders(ctx context.Context, r *footfallv1.ListOrdersRequest) (*footfallv1.ListOrdersResponse, error) {
	a, err := s.host.AskWithOrders(ctx, r.GetCustomerId())
	if err != nil {
		return nil, err
	}
	if a.Redirect != "" {
		r = proto.CloneOf(r)
		r.CustomerId = a.Redirect
		return followRedirect(ctx, func(ctx context.Context) (*footfallv1.ListOrdersResponse, error) { return s.ListOrders(ctx, r) })
	}
	orders := a.History().Orders(nil)
	out := &footfallv1.ListOrdersResponse{CustomerId: cmp.Or(a.Record.KnownAs(), a.CustomerID), Total: uint64(len(orders))}
	if r.GetPage() != "" {
		last, err := parseOrderPage(r.GetPage())
		if err != nil {
			return nil, err
		}
		orders = slices.DeleteFunc(orders, func(o behavior.Order) bool { return behavior.CompareOrders(o, last) >= 0 })
	}
	slices.SortFunc(orders, func(a, b behavior.Order) int { return behavior.CompareOrders(b, a) })
	lines := 0
	for i := range orders {
		if i == int(cmp.Or(r.GetLimit(), defaultOrders)) || lines >= maxOrderLines {
			out.NextPage = formatOrderPage(&orders[i-1])
			break
		}
		out.Orders = append(out.Orders, renderOrder(&orders[i], s.host.Catalogue()))
		lines += len(out.GetOrders()[i].GetLines())
	}
	return out, nil
}

// formatOrderPage returns the token of the page after an order. It stays valid when orders change.
func formatOrderPage(last *behavior.Order) string {
	return base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "%d %s", last.Time, last.EventID))
}

func parseOrderPage(page string) (last behavior.Order, err error) {
	text, err := base64.RawURLEncoding.DecodeString(page)
	at, id, found := strings.Cut(string(text), " ")
	ms, notNumber := strconv.ParseInt(at, 10, 64)
	if err != nil || !found || notNumber != nil {
		return last, &messages.FieldError{Field: "page", Reason: "must be the next_page of an earlier answer"}
	}
	return behavior.Order{Time: ms, EventID: id}, nil
}

func renderOrder(o *behavior.Order, products *catalogue.Catalogue) *footfallv1.Order {
	money := messages.FormatMoney
	out := &footfallv1.Order{
		OrderId: cmp.Or(o.Number, o.EventID), EventId: o.EventID, Time: timestamppb.New(time.UnixMilli(o.Time)), StoreId: o.Store, Channel: o.Channel,
		Amount: money(o.Paid), Discount: money(o.Discount), Shipping: money(o.Shipping), Tax: money(o.Tax), Repaid: money(o.Repaid), Counts: o.Counts(),
	}
	for _, l := range o.Lines(nil) {
		out.Lines = append(out.Lines, &footfallv1.OrderLine{
			ProductId: l.ProductID, Name: products.Name(l.ProductID), Department: l.Department, Quantity: float64(l.Quantity) / 1000,
			Amount: money(l.Amount), Discount: money(l.Discount), Repaid: money(l.Repaid),
		})
	}
	return out
}
