package store

import (
	"context"
	"errors"

	"footfall/messages"
)

// ChangeDocument replaces a document by what change returns for its present body, which is nil if there is no document yet. If change returns nil, the
// document stays as it is. If another node replaces the document at the same time, ChangeDocument starts again.
func ChangeDocument(ctx context.Context, s DocumentStore, kind messages.DocumentKind, name string, change func(body []byte) ([]byte, error)) error {
	for {
		documents, err := s.Documents(ctx, kind)
		if err != nil {
			return err
		}
		var present messages.Document
		for _, d := range documents {
			if d.Name == name {
				present = d
			}
		}
		body, err := change(present.Body)
		if err != nil || body == nil {
			return err
		}
		err = s.PutDocument(ctx, kind, name, present.Generation, body)
		if _, replaced := errors.AsType[*messages.GenerationError](err); !replaced {
			return err
		}
	}
}
