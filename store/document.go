package store

import (
	"context"
	"errors"

	"footfall/messages"
)

// ChangeDocument replaces a document with the result of change. change gets the current body, or
// nil if the document does not exist; if it returns nil, nothing is written. ChangeDocument retries
// if another node replaces the document concurrently.
func ChangeDocument(ctx context.Context, s DocumentStore, kind messages.DocumentKind, name string, change func(body []byte) ([]byte, error)) error {
	for {
		documents, err := s.Documents(ctx, kind)
		if err != nil {
			return err
		}
		var current messages.Document
		for _, d := range documents {
			if d.Name == name {
				current = d
			}
		}
		body, err := change(current.Body)
		if err != nil || body == nil {
			return err
		}
		err = s.PutDocument(ctx, kind, name, current.Generation, body)
		if _, replaced := errors.AsType[*messages.GenerationError](err); !replaced {
			return err
		}
	}
}
