package reports

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"footfall/internal/warehouse"
)

// The tables that make up a report. Only rowsTable is required.
const (
	rowsTable = "report_rows"
	// notesTable has the column note.
	notesTable = "report_notes"
	// errorsTable has the columns field and reason. A row refuses the call.
	errorsTable = "report_errors"
)

// nodePrefix begins the names of the tables that every node computes for its own shards.
const nodePrefix = "node_"

// productsTable is the catalogue. Every node has all of it.
const productsTable = warehouse.ProductsTable

// kind says where a definition gets its rows.
type kind int

const (
	// inline is a view or macro. It is defined wherever a query uses it.
	inline kind = iota
	// computed is a table of the node that was called.
	computed
	// gathered is a table with the rows that the owners of all shards have computed.
	gathered
	// stored is a table of the warehouse.
	stored
	// provided is a table that a node makes from its memory.
	provided
	// selected is the table of the live customers of a node's shards.
	selected
)

// definition is a named statement.
type definition struct {
	name string
	kind kind
	// sql is the statement of a view or macro, and the query of a table.
	sql string
	// uses has the names that sql may refer to.
	uses []string
}

// script has definitions by name.
type script map[string]*definition

// warehouseScript returns the tables and views of the warehouse.
func warehouseScript() script {
	s := script{}
	for _, name := range warehouse.TableNames() {
		s[name] = &definition{name: name, kind: stored}
	}
	s[productsTable] = &definition{name: productsTable, kind: provided}
	s[rankerTable] = &definition{name: rankerTable, kind: provided}
	s[campaignsTable] = &definition{name: campaignsTable, kind: provided}
	s[selectionTable] = &definition{name: selectionTable, kind: selected}
	if err := s.add(warehouse.ValidViews); err != nil {
		panic(err) // the text is part of the program
	}
	return s
}

func (s script) clone() script { return maps.Clone(s) }

var (
	commentPattern   = regexp.MustCompile(`(?m)(^|\s)--( .*)?$`)
	statementPattern = regexp.MustCompile(`(?s)^CREATE (?:OR REPLACE TEMPORARY )?(VIEW|MACRO|TABLE) (\w+)(?:\s+AS\s(.*))?`)
	endPattern       = regexp.MustCompile(`(?m);[ \t]*$`)
	usePattern       = regexp.MustCompile(`(?:FROM|JOIN)\s+(\w+)|(\w+)\(`)
	variablePattern  = regexp.MustCompile(`\$([a-z][a-z_0-9]*)`)
)

// add adds the statements of a file. Each ends with a semicolon at the end of a line.
func (s script) add(text string) error {
	for _, statement := range endPattern.Split(commentPattern.ReplaceAllString(text, ""), -1) {
		if statement = strings.TrimSpace(statement); statement == "" {
			continue
		}
		m := statementPattern.FindStringSubmatch(statement)
		if m == nil || m[1] == "TABLE" && m[3] == "" {
			return fmt.Errorf("a statement must be CREATE VIEW, CREATE MACRO or CREATE TABLE name AS, not %.40q", statement)
		}
		d := &definition{name: m[2], sql: withVariables(statement)}
		if s[d.name] != nil {
			return fmt.Errorf("%s is already defined", d.name)
		}
		if m[1] == "TABLE" {
			d.kind, d.sql = computed, withVariables(m[3])
			if strings.HasPrefix(d.name, nodePrefix) {
				d.kind = gathered
			}
		}
		d.uses = namesIn(d.sql)
		s[d.name] = d
	}
	return nil
}

// namesIn returns the names of the tables, views and macros that some SQL may refer to.
func namesIn(sql string) (names []string) {
	for _, use := range usePattern.FindAllStringSubmatch(sql, -1) {
		names = append(names, use[1]+use[2])
	}
	return names
}

// withVariables replaces each $name by its variable. Unlike parameters of prepared statements,
// variables also work in views and macros.
func withVariables(sql string) string {
	return variablePattern.ReplaceAllString(sql, "getvariable('$1')")
}

// needs returns the definitions that a table's query uses, directly or through views and macros.
// Each comes after the definitions that it uses.
func (s script) needs(table *definition) (out []*definition) {
	visited := []string{table.name}
	var visit func(*definition)
	visit = func(d *definition) {
		for _, name := range d.uses {
			used := s[name]
			if used == nil || slices.Contains(visited, name) {
				continue
			}
			if visited = append(visited, name); used.kind == inline {
				visit(used)
			}
			out = append(out, used)
		}
	}
	visit(table)
	return out
}
