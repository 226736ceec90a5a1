package catalogue

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// MaxProducts bounds the products of a catalogue, which every node keeps in memory.
	MaxProducts = 2_000_000
	// MaxBatch bounds the products of one call.
	MaxBatch = 10_000
	// MaxName bounds the name of a product, in bytes. The other texts have the limit of the names
	// in events.
	MaxName = 512
)

// Product is an entry of the catalogue.
type Product struct {
	ID, Name, Department, Category, Brand string
	// ExcludeFromRecommendations marks products such as carrier bags.
	ExcludeFromRecommendations bool
}

// FromProto converts a product of the API.
func FromProto(p *footfallv1.Product) Product {
	return Product{p.GetProductId(), p.GetName(), p.GetDepartment(), p.GetCategory(), p.GetBrand(), p.GetExcludeFromRecommendations()}
}

// Proto returns the product as the API shows it.
func (p *Product) Proto() *footfallv1.Product {
	return &footfallv1.Product{
		ProductId: p.ID, Name: p.Name, Department: p.Department, Category: p.Category, Brand: p.Brand,
		ExcludeFromRecommendations: p.ExcludeFromRecommendations,
	}
}

// Validate returns the first invalid field of a product, or nil.
func (p *Product) Validate() *messages.FieldError {
	if p.ID == "" {
		return &messages.FieldError{Field: "product_id", Reason: "is required: it is the ID that line items use"}
	}
	for _, f := range [...]struct {
		name, text string
		limit      int
	}{
		{"product_id", p.ID, messages.MaxName},
		{"name", p.Name, MaxName},
		{"department", p.Department, messages.MaxName},
		{"category", p.Category, messages.MaxName},
		{"brand", p.Brand, messages.MaxName},
	} {
		switch {
		case len(f.text) > f.limit:
			return &messages.FieldError{Field: f.name, Reason: fmt.Sprintf("has %d bytes, more than %d; shorten it", len(f.text), f.limit)}
		case !utf8.ValidString(f.text):
			return &messages.FieldError{Field: f.name, Reason: "is not valid UTF-8"}
		case strings.ContainsFunc(f.text, unicode.IsControl):
			return &messages.FieldError{Field: f.name, Reason: "must not contain control characters, such as a line break"}
		}
	}
	return nil
}

// hashes returns the product's terms in [Catalogue.Version] and [Catalogue.GroupVersion].
func (p *Product) hashes() (all, group uint64) {
	var buffer [256]byte
	b := buffer[:0]
	for _, text := range [...]string{p.ID, p.Category, p.Brand} {
		b = append(append(b, text...), 0)
	}
	if p.Category != "" || p.Brand != "" {
		group = xxhash.Sum64(b)
	}
	b = append(append(append(b, p.Name...), 0), p.Department...)
	if p.ExcludeFromRecommendations {
		b = append(b, 0)
	}
	return xxhash.Sum64(b), group
}
