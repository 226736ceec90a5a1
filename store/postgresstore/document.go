package postgresstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/jackc/pgx/v5"

	"footfall/messages"
)

func checkKind(kind messages.DocumentKind) error {
	if !slices.Contains(messages.DocumentKinds(), kind) {
		return fmt.Errorf("store documents: there is no kind %q", kind)
	}
	return nil
}

// Documents implements store.DocumentStore. The first database keeps all documents.
func (s *Store) Documents(ctx context.Context, kind messages.DocumentKind) (out []messages.Document, err error) {
	if err := checkKind(kind); err != nil {
		return nil, err
	}
	db := s.databases[0]
	err = db.retry(ctx, db.pool, func(ctx context.Context, conn *pgx.Conn, _ int) error {
		rows, err := conn.Query(ctx, `SELECT name, generation, body FROM footfall_documents WHERE kind = $1 ORDER BY name COLLATE "C"`, string(kind))
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (messages.Document, error) {
			d := messages.Document{Kind: kind}
			err := row.Scan(&d.Name, &d.Generation, &d.Body)
			return d, err
		})
		return err
	})
	return out, err
}

// PutDocument implements store.DocumentStore.
func (s *Store) PutDocument(ctx context.Context, kind messages.DocumentKind, name string, generation uint64, body []byte) error {
	if err := checkKind(kind); err != nil {
		return err
	}
	db := s.databases[0]
	id := rand.Int64()
	if body == nil {
		body = []byte{} // the column allows no NULL
	}
	return db.retry(ctx, db.pool, func(ctx context.Context, conn *pgx.Conn, _ int) error {
		sql := `UPDATE footfall_documents SET generation = $3 + 1, write_id = $4, body = $5 WHERE kind = $1 AND name = $2 AND generation = $3`
		if generation == 0 {
			sql = `INSERT INTO footfall_documents (kind, name, generation, write_id, body) VALUES ($1, $2, $3 + 1, $4, $5) ON CONFLICT (kind, name) DO NOTHING`
		}
		done, err := conn.Exec(ctx, sql, string(kind), name, int64(generation), id, body)
		if err != nil || done.RowsAffected() > 0 {
			return err
		}
		var have uint64
		var wrote int64
		err = conn.QueryRow(ctx, `SELECT generation, write_id FROM footfall_documents WHERE kind = $1 AND name = $2`, string(kind), name).Scan(&have, &wrote)
		switch {
		case errors.Is(err, pgx.ErrNoRows):
		case err != nil:
			return err
		case wrote == id:
			return nil // an earlier attempt succeeded, but its answer was lost
		}
		return &messages.GenerationError{Kind: kind, Name: name, Want: generation, Have: have}
	})
}

// Document implements store.LargeDocumentStore.
func (s *Store) Document(ctx context.Context, kind messages.DocumentKind, name string) (messages.Document, error) {
	d := messages.Document{Kind: kind, Name: name}
	if err := checkKind(kind); err != nil {
		return d, err
	}
	db := s.databases[0]
	err := db.retry(ctx, db.pool, func(ctx context.Context, conn *pgx.Conn, _ int) error {
		d.Generation, d.Body = 0, nil
		err := conn.QueryRow(ctx, `SELECT generation, body FROM footfall_documents WHERE kind = $1 AND name = $2`, string(kind), name).Scan(&d.Generation, &d.Body)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		return err
	})
	return d, err
}

// DeleteDocuments implements store.LargeDocumentStore.
func (s *Store) DeleteDocuments(ctx context.Context, kind messages.DocumentKind, from, before string) error {
	if err := checkKind(kind); err != nil {
		return err
	}
	db := s.databases[0]
	return db.retry(ctx, db.pool, func(ctx context.Context, conn *pgx.Conn, _ int) error {
		_, err := conn.Exec(ctx, `DELETE FROM footfall_documents WHERE kind = $1 AND name COLLATE "C" >= $2 AND name COLLATE "C" < $3`, string(kind), from, before)
		return err
	})
}
