package postgresstore

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"footfall/messages"
)

//go:embed migrations/*.sql
var migrationFiles embed.FS

// migration updates the tables to a version. Its statements can run twice, since not every server
// runs them in a transaction.
type migration struct {
	version int
	sql     string
}

// migrations returns all migrations in order of version.
func migrations() []migration {
	files, err := fs.Glob(migrationFiles, "migrations/*.sql")
	if err != nil {
		panic(err) // the pattern is a constant
	}
	var out []migration
	for _, f := range files {
		number, _, _ := strings.Cut(path.Base(f), "_")
		version, err := strconv.Atoi(number)
		if err != nil {
			panic(f + " has no version") // files are compiled in
		}
		sql, err := migrationFiles.ReadFile(f)
		if err != nil {
			panic(err)
		}
		out = append(out, migration{version, string(sql)})
	}
	slices.SortFunc(out, func(a, b migration) int { return cmp.Compare(a.version, b.version) })
	return out
}

// migrate updates the tables. Each migration is a transaction that locks the row with the version.
// migrate refuses tables that are older than the first migration, and tables that are newer than
// the last one unless they allow older programs. It does not change tables that it refuses.
func (db *database) migrate(ctx context.Context, all []migration) error {
	newest := all[len(all)-1].version
	for {
		var have int
		err := db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) (err error) {
			have, err = db.migrateOnce(ctx, conn, all)
			return err
		})
		if err != nil {
			return err
		}
		if tooOld(have, all) {
			return &messages.UnavailableError{
				What:   "store",
				Reason: fmt.Sprintf("database %s: its tables have version %d, and this program needs version %d or later: run the version that created them, or use an empty database", db.name, have, all[0].version),
			}
		}
		if have > newest {
			from, err := db.usableFrom(ctx)
			if err != nil {
				return err
			}
			if from > 0 && from <= newest {
				db.store.options.Logger.Info("the tables of the store are from a newer version, which this one can use",
					"database", db.name, "version", have, "known", newest)
				return nil
			}
			return &messages.UnavailableError{
				What:   "store",
				Reason: fmt.Sprintf("database %s: its tables have version %d, and this program knows versions up to %d: run the version that created them, or a newer one", db.name, have, newest),
			}
		}
		if have == newest {
			return nil
		}
	}
}

// tooOld reports whether no migration starts from a version. Version 0 is an empty database.
func tooOld(version int, all []migration) bool { return version > 0 && version < all[0].version }

// usableKey names the row of footfall_identity that holds the lowest schema version that a program
// must know to use the tables. Without the row, no older program can use them. A migration that
// does not disturb older programs (a new table, a column with a default) keeps the row or creates
// it. Then a rolling upgrade can start with any node.
const usableKey = "tables usable from version"

// usableFrom returns the value of usableKey; 0 without one.
func (db *database) usableFrom(ctx context.Context) (version int, err error) {
	err = db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
		var text string
		err := conn.QueryRow(ctx, `SELECT value FROM footfall_identity WHERE name = $1`, usableKey).Scan(&text)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		if err == nil {
			version, err = strconv.Atoi(text)
		}
		return err
	})
	return version, err
}

// migrateOnce runs the first migration that is missing, and returns the version of the tables after
// it.
func (db *database) migrateOnce(ctx context.Context, conn *connection, all []migration) (version int, err error) {
	const selectVersion = `SELECT version FROM footfall_schema WHERE one = 1`
	err = conn.QueryRow(ctx, selectVersion).Scan(&version)
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == "42P01" || errors.Is(err, pgx.ErrNoRows) {
		err = db.createVersion(ctx, conn)
	}
	if err != nil || version >= all[len(all)-1].version || tooOld(version, all) {
		return version, err
	}
	err = conn.inTx(ctx, pgx.ReadCommitted, func(tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, selectVersion+` FOR UPDATE`).Scan(&version); err != nil || tooOld(version, all) {
			return err
		}
		for _, m := range all {
			if m.version <= version {
				continue
			}
			if _, err := tx.Exec(ctx, m.sql, pgx.QueryExecModeSimpleProtocol); err != nil {
				return fmt.Errorf("migration %d of the tables: %w", m.version, err)
			}
			if _, err := tx.Exec(ctx, `UPDATE footfall_schema SET version = $1 WHERE one = 1`, m.version); err != nil {
				return err
			}
			version = m.version
			db.store.options.Logger.Info("migrated the tables of the store", "database", db.name, "version", version)
			return nil
		}
		return nil
	})
	return version, err
}

// createVersion creates the row that holds the version of the tables.
func (db *database) createVersion(ctx context.Context, conn *connection) error {
	const create = `CREATE TABLE IF NOT EXISTS footfall_schema (one int PRIMARY KEY, version int NOT NULL)`
	if _, err := conn.Exec(ctx, create); err != nil {
		// If two nodes create the table at the same time, PostgreSQL reports to one of them that
		// the name exists.
		pg, ok := errors.AsType[*pgconn.PgError](err)
		if !ok || pg.Code != "23505" && pg.Code != "42P07" && pg.Code != "42710" {
			return err
		}
	}
	_, err := conn.Exec(ctx, `INSERT INTO footfall_schema (one, version) VALUES (1, 0) ON CONFLICT (one) DO NOTHING`)
	return err
}
