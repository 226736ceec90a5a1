package api

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/behavior/catalogue"
	"footfall/internal/api/access"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// defaultProducts is the number of products on a page, unless the caller gives a limit.
const defaultProducts = 100

// Catalogue is the product catalogue that all nodes share. *products.Service implements it.
type Catalogue interface {
	// Sync returns a catalogue with all changes that any node has confirmed.
	Sync(ctx context.Context) (*catalogue.Catalogue, error)
	// Change adds or replaces some products and deletes others, all or nothing.
	Change(ctx context.Context, put []catalogue.Product, deleted []string) (*footfallv1.CatalogueChange, error)
}

// Products serves the product catalogue.
type Products struct {
	footfallv1.UnimplementedProductServiceServer

	catalogue Catalogue
}

// PutProducts implements the gRPC service.
func (s *Products) PutProducts(ctx context.Context, r *footfallv1.PutProductsRequest) (*footfallv1.CatalogueChange, error) {
	if err := checkChange(ctx, "products", len(r.GetProducts())); err != nil {
		return nil, err
	}
	put := make([]catalogue.Product, len(r.GetProducts()))
	seen := make(map[string]int, len(put))
	for i, p := range r.GetProducts() {
		put[i] = catalogue.FromProto(p)
		f := put[i].Validate()
		if first, ok := seen[put[i].ID]; ok {
			f = &messages.FieldError{Field: "product_id", Reason: fmt.Sprintf("repeats the ID of products[%d]; send each product once", first)}
		}
		if f != nil {
			return nil, &messages.FieldError{Field: fmt.Sprintf("products[%d].%s", i, f.Field), Reason: f.Reason}
		}
		seen[put[i].ID] = i
	}
	return s.catalogue.Change(ctx, put, nil)
}

// DeleteProducts implements the gRPC service.
func (s *Products) DeleteProducts(ctx context.Context, r *footfallv1.DeleteProductsRequest) (*footfallv1.CatalogueChange, error) {
	if err := checkChange(ctx, "product_ids", len(r.GetProductIds())); err != nil {
		return nil, err
	}
	for i, id := range r.GetProductIds() {
		if f := (&catalogue.Product{ID: id}).Validate(); f != nil {
			return nil, &messages.FieldError{Field: fmt.Sprintf("product_ids[%d]", i), Reason: f.Reason}
		}
	}
	return s.catalogue.Change(ctx, nil, r.GetProductIds())
}

// checkChange checks the caller of a change, and its number of products.
func checkChange(ctx context.Context, field string, n int) error {
	if access.Public(ctx) {
		return status.Error(codes.PermissionDenied, "a write key cannot change the catalogue: use a token without origins")
	}
	if n == 0 || n > catalogue.MaxBatch {
		return &messages.FieldError{Field: field, Reason: fmt.Sprintf("must have 1 to %d products in each call, not %d", catalogue.MaxBatch, n)}
	}
	return nil
}

// GetProduct implements the gRPC service.
func (s *Products) GetProduct(ctx context.Context, r *footfallv1.GetProductRequest) (*footfallv1.Product, error) {
	if f := (&catalogue.Product{ID: r.GetProductId()}).Validate(); f != nil {
		return nil, f
	}
	c, err := s.catalogue.Sync(ctx)
	if err != nil {
		return nil, err
	}
	p, ok := c.Get(r.GetProductId())
	if !ok {
		return nil, status.Errorf(codes.NotFound, "the catalogue has no product %q", r.GetProductId())
	}
	return p.Proto(), nil
}

// ListProducts implements the gRPC service.
func (s *Products) ListProducts(ctx context.Context, r *footfallv1.ListProductsRequest) (*footfallv1.ListProductsResponse, error) {
	if r.GetLimit() > catalogue.MaxBatch {
		return nil, &messages.FieldError{Field: "limit", Reason: fmt.Sprintf("must be at most %d", catalogue.MaxBatch)}
	}
	page, err := base64.RawURLEncoding.DecodeString(r.GetPage())
	if err != nil {
		return nil, &messages.FieldError{Field: "page", Reason: "must be the next_page of an earlier answer"}
	}
	c, err := s.catalogue.Sync(ctx)
	if err != nil {
		return nil, err
	}
	out := &footfallv1.ListProductsResponse{}
	first, limit := string(page), int(cmp.Or(r.GetLimit(), defaultProducts))
	// add puts a product on the page, and reports whether there was room.
	add := func(p catalogue.Product) bool {
		if len(out.GetProducts()) == limit {
			out.NextPage = base64.RawURLEncoding.EncodeToString([]byte(p.ID))
			return false
		}
		out.Products = append(out.Products, p.Proto())
		return true
	}
	if r.GetSearch() == "" {
		out.Total = uint64(c.Len())
		c.From(first)(add)
		return out, nil
	}
	words := strings.Fields(strings.ToLower(r.GetSearch()))
	for p := range c.All() {
		text := strings.ToLower(p.Name + " " + p.ID + " " + p.Category + " " + p.Brand)
		if !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) }) {
			if out.Total++; p.ID >= first && out.GetNextPage() == "" {
				add(p)
			}
		}
	}
	return out, nil
}
