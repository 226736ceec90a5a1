// Package duckdb links DuckDB into a program. It is the only package that does: linking it takes
// seconds and adds 80 MB, so the command line and most tests go without it.
package duckdb

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net/url"

	"github.com/duckdb/duckdb-go/v2"

	"footfall/internal/warehouse/reports"
)

// Engine implements [reports.Engine].
type Engine struct{}

// Open opens an empty database in memory.
func (Engine) Open(ctx context.Context, settings url.Values, functions []reports.Function) (db *sql.DB, err error) {
	connector, err := duckdb.NewConnector(":memory:?"+settings.Encode(), nil)
	if err != nil {
		return nil, err
	}
	db = sql.OpenDB(connector)
	if err := register(ctx, db, functions); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// OutOfMemory reports whether a query failed at the limit of memory or of temporary files.
func (Engine) OutOfMemory(err error) bool {
	failure, ok := errors.AsType[*duckdb.Error](err)
	return ok && failure.Type == duckdb.ErrorTypeOutOfMemory
}

func register(ctx context.Context, db *sql.DB, functions []reports.Function) (err error) {
	double, err := duckdb.NewTypeInfo(duckdb.TYPE_DOUBLE)
	if err != nil {
		return err
	}
	list, err := duckdb.NewListInfo(double)
	if err != nil {
		return err
	}
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	for _, f := range functions {
		if err := duckdb.RegisterScalarUDF(conn, f.Name, &function{f, double, list}); err != nil {
			return fmt.Errorf("function %s: %w", f.Name, err)
		}
	}
	return nil
}

// function implements duckdb.ScalarFunc.
type function struct {
	reports.Function
	double, list duckdb.TypeInfo
}

func (f *function) Config() duckdb.ScalarFuncConfig {
	c := duckdb.ScalarFuncConfig{ResultTypeInfo: f.double}
	if f.Arguments == reports.OneList {
		c.InputTypeInfos = []duckdb.TypeInfo{f.list}
	}
	for range f.Arguments {
		c.InputTypeInfos = append(c.InputTypeInfos, f.double)
	}
	return c
}

func (f *function) Executor() duckdb.ScalarFuncExecutor {
	return duckdb.ScalarFuncExecutor{RowExecutor: func(values []driver.Value) (any, error) {
		arguments := make([]float64, 0, len(values))
		for _, v := range values {
			elements, isList := v.([]any)
			if !isList {
				elements = []any{v}
			}
			for _, e := range elements {
				number, _ := e.(float64) // DuckDB makes no call with NULL
				arguments = append(arguments, number)
			}
		}
		if result, ok := f.Call(arguments); ok {
			return result, nil
		}
		return nil, nil
	}}
}
