package reports

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"

	"github.com/dustin/go-humanize"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/behavior"
	"footfall/internal/warehouse"
)

// Engine opens DuckDB databases. Package duckdb implements it.
type Engine interface {
	// Open opens an empty database in memory, with DuckDB's settings and further functions.
	Open(ctx context.Context, settings url.Values, functions []Function) (*sql.DB, error)
	// OutOfMemory reports whether a query failed at the limit of memory or of temporary files.
	OutOfMemory(err error) bool
}

// OneList stands for a single argument that is a list of numbers.
const OneList = -1

// Function is a SQL function of numbers that is written in Go.
type Function struct {
	Name string
	// Arguments is their number, or OneList.
	Arguments int
	// Call returns false for NULL. It must be safe for concurrent use.
	Call func(arguments []float64) (result float64, ok bool)
}

// session is a database for one query or report, with a folder for its files. A database of its own
// gives each session its own memory limit, and frees the memory afterwards.
type session struct {
	engine Engine
	db     *sql.DB
	conn   *sql.Conn
	dir    string
	memory int64
	// release returns the borrowed memory. It may be nil.
	release func()
}

// memoryError reports that a query has exceeded its memory or its temporary files.
type memoryError struct{ error }

func (e memoryError) Unwrap() error { return e.error }

// GRPCStatus keeps the message of the status as it is.
func (e memoryError) GRPCStatus() *status.Status { return status.Convert(e.error) }

// maxSpill returns the limit of the session's temporary files, in bytes.
func (s *session) maxSpill() int64 { return min(16*s.memory, 6<<30+s.memory) }

// openSession opens a session with the variables $today and $currency.
func (r *Reports) openSession(ctx context.Context, memory int64, today int32, functions []Function) (_ *session, err error) {
	s := &session{engine: r.o.Engine, memory: memory}
	if s.dir, err = os.MkdirTemp(r.o.Dir, "query-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	if r.o.Borrow != nil {
		s.release = r.o.Borrow(ctx, memory*5/4) // DuckDB does not count all of its memory
	}
	s.db, err = r.o.Engine.Open(ctx, url.Values{
		"threads":                      {strconv.Itoa(r.o.Threads)},
		"memory_limit":                 {fmt.Sprint(memory, "B")},
		"temp_directory":               {filepath.Join(s.dir, "spill")},
		"max_temp_directory_size":      {fmt.Sprint(s.maxSpill(), "B")},
		"autoinstall_known_extensions": {"false"},
		"autoload_known_extensions":    {"false"},
	}, functions)
	if err != nil {
		return nil, err
	}
	if s.conn, err = s.db.Conn(ctx); err != nil {
		return nil, err
	}
	return s, errors.Join(
		s.exec(ctx, "SET TimeZone = "+warehouse.Quote(r.o.Timezone)),
		s.exec(ctx, "SET parquet_metadata_cache = true"), // or each view and query reads every footer again
		s.setVariable(ctx, "today", "DATE", behavior.FormatDate(today)),
		s.setVariable(ctx, "currency", "VARCHAR", r.o.Currency))
}

// close ignores errors: the results are complete, and the node's next start removes leftover files.
func (s *session) close() {
	if s.conn != nil {
		_ = s.conn.Close()
	}
	if s.db != nil {
		_ = s.db.Close()
	}
	_ = os.RemoveAll(s.dir)
	if s.release != nil {
		s.release()
	}
}

func (s *session) exec(ctx context.Context, statement string, arguments ...any) error {
	_, err := s.conn.ExecContext(ctx, statement, arguments...)
	return s.explain(ctx, err)
}

// explain turns the errors that callers can avoid into advice.
func (s *session) explain(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case s.engine.OutOfMemory(err):
		return memoryError{status.Errorf(codes.FailedPrecondition,
			"the report needs more than %s of memory or %s of temporary files: choose a shorter period or coarser dimensions, or raise memory.limit",
			humanize.IBytes(uint64(s.memory)), humanize.IBytes(uint64(s.maxSpill())))}
	default:
		return err
	}
}

// setVariable defines $name. An empty value is NULL.
func (s *session) setVariable(ctx context.Context, name, sqlType, value string) error {
	return s.exec(ctx, fmt.Sprintf("SET VARIABLE %q = CAST(nullif(CAST(? AS VARCHAR), '') AS %s)", name, sqlType), value)
}

// evaluate returns the value of an expression as text; "" for NULL.
func (s *session) evaluate(ctx context.Context, expression string) (string, error) {
	var value sql.NullString
	err := s.conn.QueryRowContext(ctx, "SELECT CAST(("+withVariables(expression)+") AS VARCHAR)").Scan(&value)
	return value.String, s.explain(ctx, err)
}

// query returns the column names and the rows of a query, as text.
func (s *session) query(ctx context.Context, query string) (columns []string, out [][]sql.NullString, err error) {
	rows, err := s.conn.QueryContext(ctx, "SELECT CAST(COLUMNS(*) AS VARCHAR) FROM ("+query+")")
	if err != nil {
		return nil, nil, s.explain(ctx, err)
	}
	defer func() { err = s.explain(ctx, errors.Join(err, rows.Err(), rows.Close())) }()
	if columns, err = rows.Columns(); err != nil {
		return nil, nil, err
	}
	targets := make([]any, len(columns))
	for rows.Next() {
		row := make([]sql.NullString, len(columns))
		for i := range row {
			targets[i] = &row[i]
		}
		if err := rows.Scan(targets...); err != nil {
			return nil, nil, err
		}
		out = append(out, row)
	}
	return columns, out, nil
}

// maxPart limits the bytes of a table that nodes exchange.
const maxPart = 64 << 20

// export returns the result of a query as a Parquet file.
func (s *session) export(ctx context.Context, query string) ([]byte, error) {
	path := filepath.Join(s.dir, "result.parquet")
	if err := s.exec(ctx, fmt.Sprintf("COPY (%s\n) TO %s (COMPRESSION zstd)", query, warehouse.Quote(path))); err != nil {
		return nil, err
	}
	if info, err := os.Stat(path); err == nil && info.Size() > maxPart {
		return nil, status.Errorf(codes.FailedPrecondition, "the report has more than %d MiB of intermediate rows: choose a shorter period or coarser dimensions", maxPart>>20)
	}
	return os.ReadFile(path)
}

// load defines a table with the rows of some results of export.
func (s *session) load(ctx context.Context, table string, parts ...[]byte) error {
	paths := make([]string, len(parts))
	for i, part := range parts {
		paths[i] = filepath.Join(s.dir, fmt.Sprintf("%s-%d.parquet", table, i))
		if err := os.WriteFile(paths[i], part, 0o600); err != nil {
			return err
		}
	}
	return s.exec(ctx, warehouse.TableView(table, paths))
}
