package products

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"footfall/behavior/catalogue"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const headName = messages.CatalogueHead

// head is the JSON document that lists the valid parts, oldest first.
type head struct {
	// Sequence counts the commits. Unlike the document's generation, it survives a restore.
	Sequence uint64 `json:"sequence"`
	Parts    []part `json:"parts"`
}

// part names an immutable document with products and deletions, which take precedence over earlier
// parts. Its body is the length of a DeleteProductsRequest as a uvarint, that message, and a
// PutProductsRequest.
type part struct {
	// Name begins with the sequence of the commit for which the part was written.
	Name string `json:"name"`
	// Size is the number of products and deletions.
	Size int `json:"size"`
}

// partPrefix returns the beginning of the names of a commit's parts.
func partPrefix(sequence uint64) string { return fmt.Sprintf("%012d-", sequence) }

// writePart stores the products that a catalogue has under some IDs, and deletions for the others.
func (s *Service) writePart(ctx context.Context, sequence uint64, c *catalogue.Catalogue, ids []string) (part, error) {
	var (
		put     footfallv1.PutProductsRequest
		deleted footfallv1.DeleteProductsRequest
	)
	for _, id := range ids {
		if p, ok := c.Get(id); ok {
			put.Products = append(put.Products, p.Proto())
		} else {
			deleted.ProductIds = append(deleted.ProductIds, id)
		}
	}
	body := binary.AppendUvarint(nil, uint64(proto.Size(&deleted)))
	for _, m := range []proto.Message{&deleted, &put} {
		var err error
		if body, err = (proto.MarshalOptions{}).MarshalAppend(body, m); err != nil {
			return part{}, err
		}
	}
	p := part{Name: partPrefix(sequence) + rand.Text()[:13], Size: len(ids)}
	return p, s.store.PutDocument(ctx, messages.ProductDocument, p.Name, 0, body)
}

// readPart returns the content of a part.
func (s *Service) readPart(ctx context.Context, p part) (put []catalogue.Product, deleted []string, err error) {
	d, err := s.store.Document(ctx, messages.ProductDocument, p.Name)
	if err != nil {
		return nil, nil, err
	}
	var (
		products footfallv1.PutProductsRequest
		ids      footfallv1.DeleteProductsRequest
	)
	length, n := binary.Uvarint(d.Body)
	if n <= 0 || length > uint64(len(d.Body)-n) ||
		proto.Unmarshal(d.Body[n:][:length], &ids) != nil || proto.Unmarshal(d.Body[n:][length:], &products) != nil ||
		len(ids.GetProductIds())+len(products.GetProducts()) != p.Size {
		return nil, nil, corrupt(p.Name)
	}
	put = make([]catalogue.Product, len(products.GetProducts()))
	for i, p := range products.GetProducts() {
		put[i] = catalogue.FromProto(p)
	}
	return put, ids.GetProductIds(), nil
}

func corrupt(name string) error {
	return &messages.CorruptError{What: "document " + name + " of the product catalogue", Reason: "it is missing or damaged; restore a backup"}
}

// deleteUnlisted deletes some parts, unless a head lists them.
func (s *Service) deleteUnlisted(ctx context.Context, parts []part, h head) {
	for _, p := range parts {
		if !slices.Contains(h.Parts, p) {
			s.deleteParts(ctx, p.Name, p.Name+"~")
		}
	}
}

// deleteParts deletes a range of parts. After a failure they stay until the next rewrite.
func (s *Service) deleteParts(ctx context.Context, from, before string) {
	if err := s.store.DeleteDocuments(ctx, messages.ProductDocument, from, before); err != nil {
		s.logger.Warn("unused parts of the product catalogue were not deleted", "error", err)
	}
}
