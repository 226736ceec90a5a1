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
func (s *Store) Documents(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error) {
	return s.documents(ctx, kind, "body")
}

// ListDocuments implements store.DocumentRestorer.
func (s *Store) ListDocuments(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error) {
	return s.documents(ctx, kind, "NULL::bytea")
}

// documents returns the documents of a kind. body is the SQL expression for their bodies.
func (s *Store) documents(ctx context.Context, kind messages.DocumentKind, body string) (out []messages.Document, err error) {
	if err := checkKind(kind); err != nil {
		return nil, err
	}
	db := s.databases[0]
	err = db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
		rows, err := conn.Query(ctx, `SELECT name, generation, changed, `+body+` FROM footfall_documents WHERE kind = $1 ORDER BY name COLLATE "C"`, string(kind))
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (messages.Document, error) {
			d := messages.Document{Kind: kind}
			err := row.Scan(&d.Name, &d.Generation, &d.Changed, &d.Body)
			return d, err
		})
		return err
	})
	return out, err
}

// nowMicros is the database's time in Unix microseconds.
const nowMicros = `(extract(epoch FROM clock_timestamp()) * 1000000)::bigint`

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
	return db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
		sql := `UPDATE footfall_documents SET generation = $3 + 1, write_id = $4, body = $5, changed = greatest(changed + 1, ` + nowMicros + `)
			WHERE kind = $1 AND name = $2 AND generation = $3`
		if generation == 0 {
			sql = `INSERT INTO footfall_documents (kind, name, generation, write_id, body, changed) VALUES ($1, $2, $3 + 1, $4, $5, ` + nowMicros + `)
				ON CONFLICT (kind, name) DO NOTHING`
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
	err := db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
		d.Generation, d.Changed, d.Body = 0, 0, nil
		err := conn.QueryRow(ctx, `SELECT generation, changed, body FROM footfall_documents WHERE kind = $1 AND name = $2`, string(kind), name).Scan(&d.Generation, &d.Changed, &d.Body)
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
	return db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
		_, err := conn.Exec(ctx, `DELETE FROM footfall_documents WHERE kind = $1 AND name COLLATE "C" >= $2 AND name COLLATE "C" < $3`, string(kind), from, before)
		return err
	})
}

// RestoreDocument implements store.DocumentRestorer.
func (s *Store) RestoreDocument(ctx context.Context, d messages.Document) error {
	if err := checkKind(d.Kind); err != nil {
		return err
	}
	if d.Body == nil {
		d.Body = []byte{} // the column allows no NULL
	}
	db := s.databases[0]
	return db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
		_, err := conn.Exec(ctx, `
			INSERT INTO footfall_documents AS d (kind, name, generation, changed, write_id, body) VALUES ($1, $2, $3, $4, 0, $5)
			ON CONFLICT (kind, name) DO UPDATE
			SET generation = greatest(excluded.generation, d.generation + 1), changed = excluded.changed, write_id = 0, body = excluded.body
			WHERE d.changed < excluded.changed`, string(d.Kind), d.Name, int64(d.Generation), d.Changed, d.Body)
		return err
	})
}
