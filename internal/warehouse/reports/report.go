package reports

import (
	"bytes"
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"text/template"

	"go.yaml.in/yaml/v3"

	"footfall/messages"
)

//go:embed sql
var shipped embed.FS

// Shipped returns the reports of Footfall, in the order of lists.
var Shipped = sync.OnceValue(func() []*Report {
	files, err := fs.Sub(shipped, "sql")
	all, failed := Load(files)
	if err := errors.Join(err, failed); err != nil {
		panic(err) // the files are part of the program, and every test of reports loads them
	}
	return all
})

// Report is a report's file.
type Report struct {
	Name string
	// Header is the header as it reads without parameters.
	Header

	text *template.Template
	// shared has the definitions that all reports may use.
	shared script
}

// Header is the YAML comment at the start of a report's file.
type Header struct {
	Title string `yaml:"title"`
	// Description says in a sentence or two which question the report answers.
	Description string `yaml:"description"`
	// Example has the flags of an example for the command line.
	Example string `yaml:"example"`
	// Position sorts the list of reports.
	Position   int         `yaml:"position"`
	Parameters []Parameter `yaml:"parameters"`
	// Columns describes every column that the table report_rows may have.
	Columns []Column `yaml:"columns"`
	// Grid and Chart are footfallv1.ReportGrid and footfallv1.ReportChart.
	Grid *struct {
		Rows, Columns string
		Cells         []string
	} `yaml:"grid"`
	Chart *struct {
		Kind, Labels, Series string
		Values               []string
	} `yaml:"chart"`
	// EndOfDay is set if the report reads tables that nodes write at the end of a day. It waits for
	// these rows, and its gauges use the last day that was written as the parameter date.
	EndOfDay bool `yaml:"end_of_day"`
	// Gauges is set if [Gauges] exports the report with its default parameters.
	Gauges *struct {
		// Row and Column name the columns that become labels; Column may be empty.
		Row, Column string
		Values      []string
	} `yaml:"gauges"`
}

// Column describes a column, as footfallv1.ReportColumn does.
type Column struct {
	Name, Title          string
	Type                 Type
	Main                 bool
	Compares, Identifies string
	// Optional leaves the column out if no row has a value in it.
	Optional bool
}

// Type says how to show a column.
type Type string

// The types of columns.
const (
	Text   Type = "text"
	Count  Type = "count"
	Number Type = "number"
	Amount Type = "money"
	Share  Type = "share" // 1 is all
	Date   Type = "date"
	// Where has an expression for customers of the row, as lists of customers and audiences take
	// it. It selects the customers that the last column of type Count before it counts.
	Where Type = "where"
)

// Load reads a report from each file NAME.sql, and their common definitions from shared/*.sql.
func Load(files fs.FS) (all []*Report, err error) {
	shared := warehouseScript()
	err = eachFile(files, "shared/*.sql", func(_, text string) error { return shared.add(text) })
	if err != nil {
		return nil, err
	}
	err = eachFile(files, "*.sql", func(name, text string) error {
		r, err := parseReport(name, text, shared)
		all = append(all, r)
		return err
	})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(all, func(a, b *Report) int { return cmp.Compare(a.Position, b.Position) })
	return all, nil
}

func eachFile(files fs.FS, pattern string, do func(name, text string) error) error {
	paths, err := fs.Glob(files, pattern)
	if err != nil {
		return err
	}
	for _, p := range paths {
		text, err := fs.ReadFile(files, p)
		if err == nil {
			err = do(strings.TrimSuffix(path.Base(p), ".sql"), string(text))
		}
		if err != nil {
			return fmt.Errorf("report file %s: %w", p, err)
		}
	}
	return nil
}

// templateFunctions are the functions that report files may call.
var templateFunctions = template.FuncMap{
	// has reports whether a parameter of type choices has one of some values.
	"has": func(list []string, values ...string) bool {
		return slices.ContainsFunc(values, func(v string) bool { return slices.Contains(list, v) })
	},
	// without returns the other values of such a parameter.
	"without": func(list []string, values ...string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(v string) bool { return slices.Contains(values, v) })
	},
}

func parseReport(name, text string, shared script) (r *Report, err error) {
	r = &Report{Name: name, shared: shared}
	if r.text, err = template.New(name).Funcs(templateFunctions).Option("missingkey=error").Parse(text); err != nil {
		return nil, err
	}
	// The template needs the parameters, so they come from the text before its first action.
	static, _, _ := strings.Cut(text, "{{")
	static, _, _ = strings.Cut(static, "\ncolumns:")
	if _, err := parseHeader(static+"\n*/", &r.Header); err != nil {
		return nil, err
	}
	for i := range r.Parameters {
		if err := r.Parameters[i].check(); err != nil {
			return nil, err
		}
	}
	p, err := r.render(nil)
	if err != nil {
		return nil, err
	}
	r.Header = p.Header
	return r, nil
}

// parseHeader reads the header of a report's file, and returns the SQL after it.
func parseHeader(text string, into *Header) (sql string, err error) {
	text, begins := strings.CutPrefix(text, "/*\n")
	header, sql, ends := strings.Cut(text, "\n*/")
	if !begins || !ends {
		return "", errors.New("the file must begin with a header between the lines /* and */")
	}
	decoder := yaml.NewDecoder(strings.NewReader(header))
	decoder.KnownFields(true)
	return sql, decoder.Decode(into)
}

// plan is a report for certain parameters.
type plan struct {
	Header
	script script
}

// render executes the report's template. values must be valid.
func (r *Report) render(values map[string]string) (*plan, error) {
	data := map[string]any{}
	for _, p := range r.Parameters {
		data[p.Name] = p.templateValue(values[p.Name])
	}
	var text bytes.Buffer
	if err := r.text.Execute(&text, data); err != nil {
		return nil, err
	}
	p := &plan{script: r.shared.clone()}
	sql, err := parseHeader(text.String(), &p.Header)
	if err != nil {
		return nil, err
	}
	if err := p.script.add(sql); err != nil {
		return nil, err
	}
	if p.script[rowsTable] == nil {
		return nil, errors.New("the file must create the table " + rowsTable)
	}
	return p, nil
}

// find returns a report by name.
func find(all []*Report, name string) (*Report, error) {
	names := make([]string, len(all))
	for i, r := range all {
		if r.Name == name {
			return r, nil
		}
		names[i] = r.Name
	}
	return nil, &messages.FieldError{Field: "name", Reason: fmt.Sprintf("there is no report %q; there are %s", name, strings.Join(names, ", "))}
}
