package orders

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"footfall/internal/datasets/tables"
)

// Mapping assigns meanings to the columns of a table of orders.
type Mapping struct {
	// Name is set only for built-in mappings.
	Name string `yaml:"name,omitempty" json:"name,omitempty"`
	// Source is the page on which the vendor describes the columns.
	Source string `yaml:"source,omitempty" json:"source,omitempty"`
	// Has and Lines describe a JSON or Parquet export in which a row is a whole order: see
	// [tables.Layout].
	Has     Names   `yaml:"has,omitempty" json:"has,omitempty"`
	Lines   string  `yaml:"lines,omitempty" json:"lines,omitempty"`
	Columns Columns `yaml:"columns" json:"columns"`

	// Only selects the rows that are read at all. Without it, these are all rows.
	Only Rules `yaml:"only,omitempty" json:"only,omitempty"`
	// Refunds selects refund rows, Cancelled the rows of cancelled orders, and Skip rows that are
	// not orders.
	Refunds   Rules `yaml:"refunds,omitempty" json:"refunds,omitempty"`
	Cancelled Rules `yaml:"cancelled,omitempty" json:"cancelled,omitempty"`
	Skip      Rules `yaml:"skip,omitempty" json:"skip,omitempty"`

	// Dates says how to read 03/04/2026. Other dates need no setting.
	Dates DateOrder `yaml:"dates,omitempty" json:"dates,omitempty"`
	// guessed is set if the sample allowed both orders.
	guessed bool
	// DecimalComma reports whether 1,50 is one and a half. Not given, each file is examined.
	DecimalComma *bool `yaml:"decimal_comma,omitempty" json:"decimal_comma,omitempty"`
	// Timezone applies to times without one; the default is the cluster's.
	Timezone string `yaml:"timezone,omitempty" json:"timezone,omitempty"`
	// Currency applies to orders without a currency column; the default is the cluster's.
	Currency string `yaml:"currency,omitempty" json:"currency,omitempty"`
	// NetTotal says that the total is without shipping and tax.
	NetTotal bool `yaml:"net_total,omitempty" json:"net_total,omitempty"`
	// Guests keeps orders without a customer, each under a new guest ID. Otherwise they are
	// skipped.
	Guests bool `yaml:"guests,omitempty" json:"guests,omitempty"`
}

// Columns has the names of the columns for each meaning.
//
// The values of several columns for Order or Time belong together, such as a date and a time of
// day. Those for shipping and tax are added up. For all others, the first column with a value counts.
type Columns struct {
	// The following columns describe the whole order. A row without a value takes it from the order's
	// other rows.

	Order    Names `yaml:"order,omitempty" json:"order,omitempty"`
	Customer Names `yaml:"customer,omitempty" json:"customer,omitempty"`
	// Guest is the ID of a browser. Orders without a customer belong to this guest, who joins the
	// customer that later orders there.
	Guest    Names `yaml:"guest,omitempty" json:"guest,omitempty"`
	Time     Names `yaml:"time,omitempty" json:"time,omitempty"`
	Currency Names `yaml:"currency,omitempty" json:"currency,omitempty"`
	Store    Names `yaml:"store,omitempty" json:"store,omitempty"`
	Channel  Names `yaml:"channel,omitempty" json:"channel,omitempty"`
	// Total is the amount paid, including Shipping and Tax. OrderDiscount is a discount on the whole
	// order, which is spread over its lines, and Refunded the amount refunded so far.
	Total         Names `yaml:"total,omitempty" json:"total,omitempty"`
	Shipping      Names `yaml:"shipping,omitempty" json:"shipping,omitempty"`
	Tax           Names `yaml:"tax,omitempty" json:"tax,omitempty"`
	OrderDiscount Names `yaml:"order_discount,omitempty" json:"order_discount,omitempty"`
	Refunded      Names `yaml:"refunded,omitempty" json:"refunded,omitempty"`

	// The following columns describe a line.

	Product    Names `yaml:"product,omitempty" json:"product,omitempty"`
	Department Names `yaml:"department,omitempty" json:"department,omitempty"`
	Quantity   Names `yaml:"quantity,omitempty" json:"quantity,omitempty"`
	// Price is the unit price before discounts, and Amount the amount paid for the line item. One
	// of them is enough, or Total.
	Price    Names `yaml:"price,omitempty" json:"price,omitempty"`
	Amount   Names `yaml:"amount,omitempty" json:"amount,omitempty"`
	Discount Names `yaml:"discount,omitempty" json:"discount,omitempty"`
	// LineShipping and LineTax are added up for an order without Shipping and Tax.
	LineShipping Names `yaml:"line_shipping,omitempty" json:"line_shipping,omitempty"`
	LineTax      Names `yaml:"line_tax,omitempty" json:"line_tax,omitempty"`
}

// role is a meaning of columns, as it is named in a mapping.
type role struct {
	name  string
	names func(*Columns) *Names
}

var roles = []role{
	{"order", func(c *Columns) *Names { return &c.Order }},
	{"customer", func(c *Columns) *Names { return &c.Customer }},
	{"guest", func(c *Columns) *Names { return &c.Guest }},
	{"time", func(c *Columns) *Names { return &c.Time }},
	{"currency", func(c *Columns) *Names { return &c.Currency }},
	{"store", func(c *Columns) *Names { return &c.Store }},
	{"channel", func(c *Columns) *Names { return &c.Channel }},
	{"total", func(c *Columns) *Names { return &c.Total }},
	{"shipping", func(c *Columns) *Names { return &c.Shipping }},
	{"tax", func(c *Columns) *Names { return &c.Tax }},
	{"order_discount", func(c *Columns) *Names { return &c.OrderDiscount }},
	{"refunded", func(c *Columns) *Names { return &c.Refunded }},
	{"product", func(c *Columns) *Names { return &c.Product }},
	{"department", func(c *Columns) *Names { return &c.Department }},
	{"quantity", func(c *Columns) *Names { return &c.Quantity }},
	{"price", func(c *Columns) *Names { return &c.Price }},
	{"amount", func(c *Columns) *Names { return &c.Amount }},
	{"discount", func(c *Columns) *Names { return &c.Discount }},
	{"line_shipping", func(c *Columns) *Names { return &c.LineShipping }},
	{"line_tax", func(c *Columns) *Names { return &c.LineTax }},
}

// Names are the names of columns. YAML may have one name instead of a list.
type Names []string

// UnmarshalYAML implements yaml.Unmarshaler.
func (n *Names) UnmarshalYAML(node *yaml.Node) error {
	var one string
	if node.Kind == yaml.ScalarNode && node.Decode(&one) == nil {
		*n = Names{one}
		return nil
	}
	return node.Decode((*[]string)(n))
}

// MarshalYAML implements yaml.Marshaler.
func (n Names) MarshalYAML() (any, error) {
	if len(n) == 1 {
		return n[0], nil
	}
	return []string(n), nil
}

// Rules select rows: by column, the texts of which the row has one. A text may have * for any
// characters; "*" alone is any value at all. Case does not matter.
type Rules map[string]Names

// DateOrder is the order of day and month in dates such as 03/04/2026.
type DateOrder string

// The orders of day and month.
const (
	DayFirst   DateOrder = "day first"
	MonthFirst DateOrder = "month first"
)

// other returns the other order. Without one, the day is first.
func (d DateOrder) other() DateOrder {
	if d == MonthFirst {
		return DayFirst
	}
	return MonthFirst
}

//go:embed mappings/*.yaml
var ready embed.FS

// Layouts returns the layouts of the built-in mappings preceded by the layout of m, which may be
// nil.
func Layouts(m *Mapping) (all []tables.Layout) {
	if m != nil && len(m.Has) > 0 {
		all = append(all, m.layout())
	}
	for _, name := range Ready() {
		if m := loadReady(name); len(m.Has) > 0 {
			all = append(all, m.layout())
		}
	}
	return all
}

func (m *Mapping) layout() tables.Layout {
	l := tables.Layout{Has: m.Has, Lines: m.Lines}
	add := func(name string) {
		if !slices.Contains(l.Columns, name) {
			l.Columns = append(l.Columns, name)
		}
	}
	for _, r := range roles {
		for _, name := range *r.names(&m.Columns) {
			add(name)
		}
	}
	for _, r := range m.ruleKinds() {
		for _, name := range slices.Sorted(maps.Keys(r.rules)) {
			add(name)
		}
	}
	return l
}

// ruleKind is the rules of a mapping with one effect, as a mapping names them.
type ruleKind struct {
	name, text string
	rules      Rules
}

func (m *Mapping) ruleKinds() []ruleKind {
	return []ruleKind{{"only", "rows to read", m.Only}, {"refunds", "refunds", m.Refunds}, {"cancelled", "cancelled orders", m.Cancelled}, {"skip", "rows to skip", m.Skip}}
}

// Ready returns the names of the built-in mappings.
func Ready() []string {
	files, err := fs.Glob(ready, "mappings/*.yaml")
	if err != nil {
		panic(err)
	}
	for i, f := range files {
		files[i] = strings.TrimSuffix(path.Base(f), ".yaml")
	}
	return files
}

// Load returns a built-in mapping by its name, or reads one from a file.
func Load(name string) (*Mapping, error) {
	if slices.Contains(Ready(), name) {
		return loadReady(name), nil
	}
	text, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s is neither a file nor one of the mappings %s", name, strings.Join(Ready(), ", "))
	}
	if err != nil {
		return nil, err
	}
	m, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return m, nil
}

func loadReady(name string) *Mapping {
	text, err := ready.ReadFile("mappings/" + name + ".yaml")
	var m *Mapping
	if err == nil {
		m, err = Parse(text)
	}
	if err != nil {
		panic(fmt.Sprintf("mapping %s: %v", name, err))
	}
	m.Name = name
	return m
}

// Parse reads a mapping in YAML.
func Parse(text []byte) (*Mapping, error) {
	m := new(Mapping)
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(m); err != nil {
		return nil, err
	}
	switch m.Dates {
	case "", DayFirst, MonthFirst:
	default:
		return nil, fmt.Errorf("dates: %q is unknown; use %q or %q", m.Dates, DayFirst, MonthFirst)
	}
	if _, err := m.location(time.UTC); err != nil {
		return nil, err
	}
	return m, nil
}

// YAML returns the mapping in the form that [Parse] reads.
func (m *Mapping) YAML() []byte {
	var b bytes.Buffer
	b.WriteString("# What the columns of a table of orders mean: see docs/start/import-orders.md\n")
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	if err := errors.Join(e.Encode(m), e.Close()); err != nil {
		panic(err) // it has only texts
	}
	return b.Bytes()
}

// location returns the time zone of times without one.
func (m *Mapping) location(cluster *time.Location) (*time.Location, error) {
	if m.Timezone == "" {
		return cluster, nil
	}
	loc, err := time.LoadLocation(m.Timezone)
	if err != nil {
		return nil, fmt.Errorf("timezone: %q is unknown; use a name such as Europe/Berlin", m.Timezone)
	}
	return loc, nil
}

// limitTo drops the names of columns that a table does not have. Built-in mappings know more
// columns than each version of an export has.
func (m *Mapping) limitTo(columns []string) {
	missing := func(name string) bool { return !slices.Contains(columns, name) }
	for _, r := range roles {
		names := r.names(&m.Columns)
		*names = slices.DeleteFunc(*names, missing)
	}
	for _, r := range m.ruleKinds() {
		maps.DeleteFunc(r.rules, func(name string, _ Names) bool { return missing(name) })
	}
}

// check returns an error if the mapping does not suffice for a table.
func (m *Mapping) check(columns []string) error {
	used := func(where, name string) error {
		if slices.Contains(columns, name) {
			return nil
		}
		return fmt.Errorf("%s: there is no column %q; the columns are %s", where, name, quoted(columns))
	}
	for _, r := range roles {
		for _, name := range *r.names(&m.Columns) {
			if err := used("columns."+r.name, name); err != nil {
				return err
			}
		}
	}
	for _, r := range m.ruleKinds() {
		for name := range r.rules {
			if err := used(r.name, name); err != nil {
				return err
			}
		}
	}
	c := &m.Columns
	switch {
	case len(c.Time) == 0:
		return fmt.Errorf("no column says when an order was made; name it in a mapping as columns.time. The columns are %s", quoted(columns))
	case len(c.Price)+len(c.Amount)+len(c.Total) == 0:
		return fmt.Errorf("no column says what was paid; name it in a mapping as columns.price (one piece), amount (the whole line) or total "+
			"(the whole order). The columns are %s", quoted(columns))
	case len(c.Customer) == 0 && !m.Guests:
		return fmt.Errorf("no column says who the customer is; name it in a mapping as columns.customer. The columns are %s", quoted(columns))
	case len(c.Order) == 0 && len(c.Customer) == 0:
		return fmt.Errorf("no column has the number of the order; name it in a mapping as columns.order. The columns are %s", quoted(columns))
	}
	return nil
}

func quoted(names []string) string {
	const maxShown = 40
	list := make([]string, 0, min(len(names), maxShown)+1)
	for i, n := range names {
		if i == maxShown {
			list = append(list, fmt.Sprintf("and %d more", len(names)-i))
			break
		}
		list = append(list, fmt.Sprintf("%q", n))
	}
	return strings.Join(list, ", ")
}

// CurrencyOf returns the currency of the orders as far as mapping and rows tell it, otherwise "".
func (m *Mapping) CurrencyOf(t *tables.Table, sample []tables.Row) string {
	for _, name := range m.Columns.Currency {
		i := slices.Index(t.Columns, name)
		for r := range sample {
			if v := bytes.TrimSpace(sample[r].Fields[i]); len(v) == 3 {
				return strings.ToUpper(string(v))
			}
		}
	}
	return m.Currency
}
