package warehouse

import (
	"cmp"
	_ "embed" // for the views
	"fmt"
	"maps"
	"slices"
	"strings"
)

// ValidViews defines the views over the tables, such as valid_orders, for DuckDB and Spark.
//
//go:embed views.sql
var ValidViews string

// TableNames returns the names of all tables, in order.
func TableNames() []string { return slices.Sorted(maps.Keys(layouts)) }

//go:embed manifests.sql
var readManifests string

// Views returns SQL that defines the tables and views of docs/reference/tables.md for DuckDB.
// location is a folder or a URL without options. The SQL reads the manifests each time it runs.
func Views(location string) string {
	var out strings.Builder
	fmt.Fprintf(&out, "SET VARIABLE warehouse = %s;\n\n%s\n", Quote(location), readManifests)
	for _, table := range TableNames() {
		// DuckDB refuses to read an empty list of files.
		files := fmt.Sprintf("getvariable('warehouse_files')[%s]", Quote(table))
		fmt.Fprintf(&out, "CREATE OR REPLACE TEMPORARY VIEW %s AS FROM query(CASE WHEN len(%s) > 0\n  THEN $$FROM read_parquet(%s)$$\n  ELSE $$%s$$ END);\n",
			table, files, files, selectNothing(table))
	}
	return out.String() + "\n" + ValidViews
}

// TableView returns the statement that defines a table over some files for DuckDB. Without files,
// the table must be one of the warehouse. A file that lacks a column fails the query; with
// union_by_name, its rows would silently drop out of joins and filters.
func TableView(table string, files []string) string {
	if len(files) == 0 {
		return emptyView(table)
	}
	return fmt.Sprintf("CREATE OR REPLACE TEMPORARY VIEW %s AS SELECT * FROM read_parquet([\n  %s\n]);\n", table, quoted(files, ",\n  "))
}

// SparkViews returns the tables and views for Spark, over fixed files: paths or URLs, by table. They
// must be in a folder for each month, in one for each table. Days begin at midnight in the time
// zone.
func SparkViews(files map[string][]string, timezone string) string {
	var out strings.Builder
	fmt.Fprintf(&out, "SET TIME ZONE %s;\n", Quote(timezone))
	for _, table := range slices.Sorted(maps.Keys(files)) {
		// Spark takes one pattern, so this lists the alternatives. With basePath, it knows the
		// month from the folder.
		base, _, _ := strings.Cut(files[table][0], "/month=")
		var names []string
		for _, f := range files[table] {
			names = append(names, strings.TrimPrefix(f, base+"/"))
		}
		fmt.Fprintf(&out, "CREATE OR REPLACE TEMPORARY VIEW %s USING parquet OPTIONS (basePath %s, path %s);\n",
			table, Quote(base), Quote(base+"/{"+strings.Join(names, ",")+"}"))
	}
	return out.String() + "\n" + sparkTypes.Replace(withoutRows(files)) + ValidViews
}

// withoutRows defines the tables that have no file yet, so that queries for them work from the
// first day.
func withoutRows(files map[string][]string) string {
	var out strings.Builder
	for _, table := range TableNames() {
		if len(files[table]) == 0 {
			out.WriteString(emptyView(table))
		}
	}
	return out.String()
}

func emptyView(table string) string {
	return fmt.Sprintf("CREATE OR REPLACE TEMPORARY VIEW %s AS %s;\n", table, selectNothing(table))
}

// selectNothing returns a query with the columns of a table and no rows.
func selectNothing(table string) string {
	var columns []string
	for _, f := range layouts[table].schema.Fields() {
		columns = append(columns, fmt.Sprintf("CAST(NULL AS %s) AS %s", cmp.Or(types[table+"."+f.Name()], types[f.GoType().String()], types[f.Type().String()], f.Type().String()), f.Name()))
	}
	return "SELECT " + strings.Join(columns, ", ") + " WHERE false"
}

// types maps types of Parquet and Go, and single columns, to the names that DuckDB uses. sparkTypes
// replaces the names that Spark writes differently.
var (
	types = map[string]string{
		"INT(32,true)": "INTEGER", "INT(64,true)": "BIGINT", "BYTE_ARRAY": "BINARY", "TIMESTAMP(isAdjustedToUTC=true,unit=MICROS)": "TIMESTAMPTZ",
		"LIST": "STRING[]", "map[string]string": "MAP(STRING, STRING)", "map[string]float64": "MAP(STRING, DOUBLE)",
		"refunds.lines": refundLines,
	}
	sparkTypes = strings.NewReplacer("TIMESTAMPTZ", "TIMESTAMP", "STRING[]", "ARRAY<STRING>", "MAP(STRING, STRING)", "MAP<STRING, STRING>", "MAP(STRING, DOUBLE)", "MAP<STRING, DOUBLE>",
		refundLines, "ARRAY<STRUCT<product_id: STRING, quantity: DECIMAL(18, 3), amount: DECIMAL(18, 4)>>")
)

const refundLines = "STRUCT(product_id STRING, quantity DECIMAL(18, 3), amount DECIMAL(18, 4))[]"

func quoted(texts []string, separator string) string {
	out := make([]string, len(texts))
	for i, s := range texts {
		out[i] = Quote(s)
	}
	return strings.Join(out, separator)
}

// Quote returns a text as a SQL literal.
func Quote(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
