package docs_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// metricName matches the name of a metric as a Go string literal.
var metricName = regexp.MustCompile(`"(footfall_[a-z0-9_]*[a-z0-9])"`)

// metric is the declaration of a metric.
type metric struct {
	name, kind, help string
	labels           []string
}

// generateMetrics lists the metrics that the source code declares. It parses the code because no
// single node exports all metrics.
func generateMetrics(t *testing.T) string {
	metrics := map[string]metric{}
	for _, file := range written(t) {
		if !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") ||
			strings.HasPrefix(file, root+"/deploy/") || strings.HasPrefix(file, root+"/tools/") {
			continue
		}
		source := read(t, file)
		if !strings.Contains(source, "client_golang/prometheus") {
			continue
		}
		syntax, err := parser.ParseFile(token.NewFileSet(), file, source, parser.SkipObjectResolution)
		require.NoError(t, err)
		variables := initialValues(syntax)
		for node := range ast.Preorder(syntax) {
			if call, ok := node.(*ast.CallExpr); ok {
				m, ok := parseMetric(call, variables)
				if _, known := metrics[m.name]; ok && !known {
					metrics[m.name] = m
				}
			}
		}
		require.NotRegexp(t, `"footfall_[a-z0-9_]*" *\+`, source, "%s: write each metric name as one literal", file)
		for _, m := range metricName.FindAllStringSubmatch(source, -1) {
			require.NotEmpty(t, metrics[m[1]].help, "%s: declare %s with a literal help text", file, m[1])
		}
	}
	var out strings.Builder
	out.WriteString("| metric | type | labels | meaning |\n|---|---|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(metrics)) {
		m := metrics[name]
		fmt.Fprintf(&out, "| `%s` | %s | %s | %s |\n", m.name, m.kind, codeList(m.labels...), inline(m.help))
	}
	return out.String()
}

// parseMetric reads a call of the form f(prometheus.KindOpts{…}, labels) or f(name, help, labels).
func parseMetric(call *ast.CallExpr, variables map[string]ast.Expr) (m metric, ok bool) {
	if len(call.Args) == 0 {
		return m, false
	}
	text := func(e ast.Expr) string { return strings.Join(stringsOf(e, variables), "") }
	labels := call.Args[1:]
	if options, ok := call.Args[0].(*ast.CompositeLit); ok {
		if typ, ok := options.Type.(*ast.SelectorExpr); ok {
			m.kind = strings.ToLower(strings.TrimSuffix(typ.Sel.Name, "Opts"))
		}
		for _, element := range options.Elts {
			if field, ok := element.(*ast.KeyValueExpr); ok {
				switch fmt.Sprint(field.Key) {
				case "Name":
					m.name = text(field.Value)
				case "Help":
					m.help = text(field.Value)
				}
			}
		}
	} else if len(call.Args) > 1 {
		m.name, m.help, labels = text(call.Args[0]), text(call.Args[1]), call.Args[2:]
		m.kind = "gauge"
		if strings.HasSuffix(m.name, "_total") {
			m.kind = "counter"
		}
	}
	for _, e := range labels {
		m.labels = append(m.labels, stringsOf(e, variables)...)
	}
	return m, metricName.MatchString(strconv.Quote(m.name))
}

// initialValues returns the variables and constants that a file initialises with a literal.
func initialValues(file *ast.File) map[string]ast.Expr {
	values := map[string]ast.Expr{}
	add := func(name, value ast.Expr) {
		switch value.(type) {
		case *ast.BasicLit, *ast.CompositeLit:
			values[fmt.Sprint(name)] = value
		}
	}
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.ValueSpec:
			for i, value := range n.Values {
				add(n.Names[i], value)
			}
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				add(n.Lhs[i], value)
			}
		}
	}
	return values
}

// stringsOf returns the string literals of a literal, a concatenation, a slice or a variable.
func stringsOf(e ast.Expr, variables map[string]ast.Expr) (all []string) {
	switch e := e.(type) {
	case *ast.BasicLit:
		if s, err := strconv.Unquote(e.Value); err == nil {
			return []string{s}
		}
	case *ast.BinaryExpr:
		return append(stringsOf(e.X, variables), stringsOf(e.Y, variables)...)
	case *ast.CompositeLit:
		for _, element := range e.Elts {
			all = append(all, stringsOf(element, nil)...)
		}
	case *ast.Ident:
		return stringsOf(variables[e.Name], nil)
	}
	return all
}
