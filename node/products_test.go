package node

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/products"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

func (n *testNode) putProducts(t *testing.T, list ...*footfallv1.Product) *footfallv1.CatalogueChange {
	t.Helper()
	change, err := footfallv1.NewProductServiceClient(n.conn).PutProducts(t.Context(), &footfallv1.PutProductsRequest{Products: list})
	require.NoError(t, err)
	return change
}

// TestProducts changes and reads the catalogue over gRPC and HTTP, before and after a restart.
func TestProducts(t *testing.T) {
	c := testConfig(t.TempDir())
	n := startNode(t, c)
	n.putProducts(t, &footfallv1.Product{ProductId: "p", Name: "Croissant", Brand: "Épi"}, &footfallv1.Product{ProductId: "old"})
	odd := []string{"a/b", "..", "a%2Fb", "x:delete", "A@B.de", "ä ?#"}
	for _, id := range odd {
		n.putProducts(t, &footfallv1.Product{ProductId: id, Name: "Odd " + id, Category: "Épices"})
	}
	resp, err := http.Post("http://"+n.HTTPAddr()+"/v1/products:delete", "application/json", strings.NewReader(`{"product_ids": ["old", "unknown"]}`))
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusOK, resp.StatusCode)
	n.publish(t, purchase("ann", "1", monday, "2"), &footfallv1.Event{
		EventId: "2", CustomerId: "ann", Time: timestamppb.New(monday.AddDate(0, 0, 1)),
		Kind: &footfallv1.Event_CartAdd{CartAdd: &footfallv1.CartChange{ProductId: "a/b", Quantity: 1}},
	})

	n.stop(t)
	n = startNode(t, c)
	n.waitIdle(t)
	orders, err := n.ListOrders(t.Context(), &footfallv1.ListOrdersRequest{CustomerId: "ann"})
	require.NoError(t, err)
	require.Equal(t, "Croissant", orders.GetOrders()[0].GetLines()[0].GetName())
	ann, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: "ann"})
	require.NoError(t, err)
	require.Equal(t, "Odd a/b", ann.GetCart()[0].GetName())
	for _, id := range odd {
		for _, path := range []string{"/v1/products/" + url.PathEscape(id), "/v1/products:get?id=" + url.QueryEscape(id)} {
			var p struct{ Name string }
			require.Equal(t, http.StatusOK, n.get(t, path, &p), path)
			require.Equal(t, "Odd "+id, p.Name)
		}
	}
	require.Equal(t, http.StatusNotFound, n.get(t, "/v1/products/old", nil))

	client := footfallv1.NewProductServiceClient(n.conn)
	all := []string{"..", "A@B.de", "a%2Fb", "a/b", "p", "x:delete", "ä ?#"}
	for search, want := range map[string][]string{"": all, "éPI": all, "a": all[1:5], "CROISS": {"p"}, "nothing": nil} {
		var have []string
		for r := (&footfallv1.ListProductsRequest{Search: search, Limit: 2}); ; {
			page, err := client.ListProducts(t.Context(), r)
			require.NoError(t, err)
			require.EqualValues(t, len(want), page.GetTotal(), search)
			for _, p := range page.GetProducts() {
				have = append(have, p.GetProductId())
			}
			if r.Page = page.GetNextPage(); r.GetPage() == "" {
				break
			}
		}
		require.Equal(t, want, have, search)
	}

	valid := &footfallv1.Product{ProductId: "new"}
	for message, list := range map[string][]*footfallv1.Product{
		"products: must have 1 to 10000":                        nil,
		"products[1].product_id: is required":                   {valid, {Name: "No ID"}},
		"products[1].product_id: repeats the ID of products[0]": {valid, valid},
		"products[1].brand: has 129 bytes, more than 128":       {valid, {ProductId: "1", Brand: strings.Repeat("b", 129)}},
		"products[1].name: must not contain control characters": {valid, {ProductId: "1", Name: "a\nb"}},
	} {
		_, err := client.PutProducts(t.Context(), &footfallv1.PutProductsRequest{Products: list})
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.ErrorContains(t, err, message)
	}
	require.Equal(t, len(all), n.host.Catalogue().Len())
}

// unreadable is a store whose catalogue cannot be read while err is set.
type unreadable struct {
	products.Store
	err error
}

func (s *unreadable) Document(ctx context.Context, kind messages.DocumentKind, name string) (messages.Document, error) {
	if s.err != nil {
		return messages.Document{}, s.err
	}
	return s.Store.Document(ctx, kind, name)
}

func TestAudiencesWaitForTheCatalogue(t *testing.T) {
	n, err := New(Options{Config: testConfig(t.TempDir()), Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()})
	require.NoError(t, err)
	defer func() { require.NoError(t, n.Close()) }()
	s := &unreadable{n.storage.Store, errors.New("no answer")}
	n.products = products.New(s, n.host.SetCatalogue, n.logger)
	n.openAudiences(prometheus.NewRegistry())

	require.ErrorContains(t, n.audiences.Sync(t.Context()), "product catalogue: no answer")
	require.Nil(t, n.audiences.List())
	s.err = nil
	require.NoError(t, n.audiences.Sync(t.Context()))
	require.NotNil(t, n.host.Catalogue())
	require.NotNil(t, n.audiences.List())
}

// A caller that waits for scores does not have to wait for the changes of the catalogue to pause.
func TestWaitIdleFlushesTheCatalogue(t *testing.T) {
	n := startNode(t, testConfig(t.TempDir()))
	_, err := footfallv1.NewAudienceServiceClient(n.conn).SaveAudience(t.Context(), &footfallv1.SaveAudienceRequest{
		Name: "acme", Where: `orders.brand("Acme").count() > 0`,
	})
	require.NoError(t, err)
	n.putProducts(t, &footfallv1.Product{ProductId: "p", Brand: "Acme"})
	n.waitIdle(t)
	_, evaluating, err := n.host.AudienceSizes(0)
	require.NoError(t, err)
	require.False(t, evaluating)
}
