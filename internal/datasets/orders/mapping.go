package orders

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"footfall/internal/datasets/tables"
	"footfall/messages"
)

// Mapping assigns meanings to the columns of a table of orders.
type Mapping struct {
	// Name is set only for built-in mappings.
	Name string `yaml:"name,omitempty" json:"name,omitempty"`
	// Source is the page on which the vendor describes the columns.
	Source string `yaml:"source,omitempty" json:"source,omitempty"`
	// Recognize lists the columns by which [FindReady] knows a built-in mapping's export. A table
	// must have one name of each entry.
	Recognize []Names `yaml:"recognize,omitempty" json:"recognize,omitempty"`
	// Others lists further columns of that export with money or states, which the mapping ignores on
	// purpose; * stands for any characters. A table with any other such column is not that export.
	Others Names `yaml:"others,omitempty" json:"others,omitempty"`
	// Kind says what the table lists. The default is orders.
	Kind Kind `yaml:"kind,omitempty" json:"kind,omitempty"`
	// Has and Lines describe a JSON or Parquet export in which a row is a whole order: see
	// [tables.Layout].
	Has   Names  `yaml:"has,omitempty" json:"has,omitempty"`
	Lines string `yaml:"lines,omitempty" json:"lines,omitempty"`
	// Joins add the columns of other tables to each row.
	Joins []tables.Join `yaml:"joins,omitempty" json:"joins,omitempty"`
	// IgnoreTables names tables of the files that are left out without a warning or a doubt.
	IgnoreTables Names   `yaml:"ignore_tables,omitempty" json:"ignore_tables,omitempty"`
	Columns      Columns `yaml:"columns" json:"columns"`

	// Rows gives each row a kind: the first rule that matches decides. A row without a value in a
	// rule's column takes it from the other rows of its order. A row that matches no rule is a sale,
	// unless there is a rule for sales: then its state is unknown, which is a doubt.
	Rows []Rule `yaml:"rows,omitempty" json:"rows,omitempty"`
	// Attributes has the column for each attribute of the customer, and Consent the column for each
	// purpose. The customer's newest order with a value counts.
	Attributes map[string]Names `yaml:"attributes,omitempty" json:"attributes,omitempty"`
	Consent    map[string]Names `yaml:"consent,omitempty" json:"consent,omitempty"`
	// UnclearConsent says what a value of consent means that is neither yes nor no. Not given, such
	// a value is a doubt.
	UnclearConsent UnclearConsent `yaml:"unclear_consent,omitempty" json:"unclear_consent,omitempty"`

	// Dates says how to read 03/04/2026. Not given, [Convert] looks for a date that decides.
	Dates DateOrder `yaml:"dates,omitempty" json:"dates,omitempty"`
	// TimeFormat is the format of times as in strftime. Usual formats need none.
	TimeFormat string `yaml:"time_format,omitempty" json:"time_format,omitempty"`
	// Rates says how to read a rate without a per cent sign. The default is Fraction.
	Rates RateUnit `yaml:"rates,omitempty" json:"rates,omitempty"`
	// DecimalComma reports whether 1,50 is one and a half. Not given, each file is examined.
	DecimalComma *bool `yaml:"decimal_comma,omitempty" json:"decimal_comma,omitempty"`
	// Cents says that amounts are in hundredths: 1250 is 12.50.
	Cents bool `yaml:"cents,omitempty" json:"cents,omitempty"`
	// Timezone applies to times without one; the default is the cluster's.
	Timezone string `yaml:"timezone,omitempty" json:"timezone,omitempty"`
	// Currency applies to orders without a currency column; the default is the cluster's.
	Currency string `yaml:"currency,omitempty" json:"currency,omitempty"`
	// ExchangeRates has the value of one unit of each other currency, in the cluster's currency.
	ExchangeRates map[string]float64 `yaml:"exchange_rates,omitempty" json:"exchange_rates,omitempty"`
	// SkipCurrencies lists the currencies whose orders are skipped. Orders in a currency that is
	// neither the cluster's, nor listed, nor has a rate, are a doubt.
	SkipCurrencies Names `yaml:"skip_currencies,omitempty" json:"skip_currencies,omitempty"`
	// NetTotal says that the total is without shipping and tax.
	NetTotal bool `yaml:"net_total,omitempty" json:"net_total,omitempty"`
	// ExcessIsTax says that the tax is what the total has beyond the line items, less the order's
	// discount, and shipping. Marketplaces collect tax that no column shows.
	ExcessIsTax bool `yaml:"excess_is_tax,omitempty" json:"excess_is_tax,omitempty"`
	// Guests keeps orders without a customer, each under a new guest ID. Otherwise they are
	// skipped.
	Guests bool `yaml:"guests,omitempty" json:"guests,omitempty"`
	// NoCustomer lists placeholders for a missing customer, such as 0. The next column of
	// Columns.Customer counts instead.
	NoCustomer Names `yaml:"no_customer,omitempty" json:"no_customer,omitempty"`
	// Numbers says within what an order's number is unique. Not given, a number on several days or
	// in several stores is a doubt.
	Numbers Numbering `yaml:"numbers,omitempty" json:"numbers,omitempty"`
	// Repeats says what several rows of one order mean if they are no line items. Not given, they
	// are a doubt if it matters.
	Repeats Repeats `yaml:"repeats,omitempty" json:"repeats,omitempty"`
	// Overlap says what it means if several files have line items of one order. Not given, their
	// products and totals decide.
	Overlap Overlap `yaml:"overlap,omitempty" json:"overlap,omitempty"`
	// Trust says what counts if an order's parts do not add up to its total. Not given, the total
	// counts, and it is a doubt if many orders differ.
	Trust Trust `yaml:"trust,omitempty" json:"trust,omitempty"`

	// Doubts are the open questions. [Convert] takes the first reading of each.
	Doubts []Doubt `yaml:"doubts,omitempty" json:"doubts,omitempty"`
	// Evidence has sentences for the preview about how the mapping was found. It is not saved.
	Evidence []string `yaml:"-" json:"-"`
}

// Kind says what a table lists.
type Kind string

// The kinds of tables.
const (
	OrdersKind    Kind = "orders"
	CustomersKind Kind = "customers"
	ProductsKind  Kind = "products"
)

// UnclearConsent says what a value of consent means that is neither yes nor no.
type UnclearConsent string

// The meanings of such values. None grants consent.
const (
	SkipUnclear   UnclearConsent = "skip"
	RefuseUnclear UnclearConsent = "refuse"
)

// RateUnit says whether a quarter is written as 0.25 or as 25.
type RateUnit string

// The units of rates.
const (
	Fraction RateUnit = "fraction"
	Percent  RateUnit = "percent"
)

// Numbering says within what an order's number is unique. Store and day then become part of the
// order's event_id.
type Numbering string

// The kinds of numbering.
const (
	Unique         Numbering = "unique"
	PerDay         Numbering = "per day"
	PerStore       Numbering = "per store"
	PerStoreAndDay Numbering = "per store and day"
)

// Repeats says what several rows with one order number mean if they are no line items.
type Repeats string

// The meanings of repeated numbers.
const (
	// AddRepeats adds the rows up: they are parts or payments of the order.
	AddRepeats Repeats = "add"
	// FirstRepeat and LastRepeat count one row: they are copies or versions of the order.
	FirstRepeat Repeats = "first"
	LastRepeat  Repeats = "last"
)

// Overlap says what it means if several files have line items of one order.
type Overlap string

// The meanings of overlapping files.
const (
	// ReplaceOverlap counts the order as the newest file has it, and AddOverlap the rows of all.
	ReplaceOverlap Overlap = "replace"
	AddOverlap     Overlap = "add"
)

// Trust says what counts if an order's parts do not add up to its total.
type Trust string

// The amounts to trust.
const (
	TrustTotal Trust = "total"
	// TrustLines counts the line items less discounts, plus shipping and tax.
	TrustLines Trust = "lines"
)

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
	Guest Names `yaml:"guest,omitempty" json:"guest,omitempty"`
	Time  Names `yaml:"time,omitempty" json:"time,omitempty"`
	// Timezone has the zone of the time, such as PDT, +01:00 or Europe/Berlin.
	Timezone Names `yaml:"timezone,omitempty" json:"timezone,omitempty"`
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
	// OrderDiscountRate is a discount on the whole order as a share of its line items.
	OrderDiscountRate Names `yaml:"order_discount_rate,omitempty" json:"order_discount_rate,omitempty"`
	// RefundOf is the number of the order that a refund with a number of its own belongs to.
	RefundOf Names `yaml:"refund_of,omitempty" json:"refund_of,omitempty"`
	// RefundCustomer replaces Customer in the rows that a rule calls refunds.
	RefundCustomer Names `yaml:"refund_customer,omitempty" json:"refund_customer,omitempty"`

	// The following columns describe a line.

	// Line tells the line items of an order apart. Rows that repeat one count once, as in a table
	// that was joined with payments.
	Line       Names `yaml:"line,omitempty" json:"line,omitempty"`
	Product    Names `yaml:"product,omitempty" json:"product,omitempty"`
	Department Names `yaml:"department,omitempty" json:"department,omitempty"`
	Quantity   Names `yaml:"quantity,omitempty" json:"quantity,omitempty"`
	// Price is the unit price before discounts, and Amount the amount paid for the line item. One
	// of them is enough, or Total.
	Price    Names `yaml:"price,omitempty" json:"price,omitempty"`
	Amount   Names `yaml:"amount,omitempty" json:"amount,omitempty"`
	Discount Names `yaml:"discount,omitempty" json:"discount,omitempty"`
	// LineShipping and LineTax are added up, and come on top of Shipping and Tax.
	LineShipping Names `yaml:"line_shipping,omitempty" json:"line_shipping,omitempty"`
	LineTax      Names `yaml:"line_tax,omitempty" json:"line_tax,omitempty"`
	// DiscountRate is the line's discount as a share of price × quantity.
	DiscountRate Names `yaml:"discount_rate,omitempty" json:"discount_rate,omitempty"`

	// The following columns describe the line's product, for the catalogue.

	ProductName Names `yaml:"product_name,omitempty" json:"product_name,omitempty"`
	Category    Names `yaml:"category,omitempty" json:"category,omitempty"`
	Brand       Names `yaml:"brand,omitempty" json:"brand,omitempty"`
	// Exclude says whether recommendations leave the product out. Only a table of products has it.
	Exclude Names `yaml:"exclude_from_recommendations,omitempty" json:"exclude_from_recommendations,omitempty"`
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
	{"timezone", func(c *Columns) *Names { return &c.Timezone }},
	{"order_discount_rate", func(c *Columns) *Names { return &c.OrderDiscountRate }},
	{"refund_of", func(c *Columns) *Names { return &c.RefundOf }},
	{"refund_customer", func(c *Columns) *Names { return &c.RefundCustomer }},
	{"line", func(c *Columns) *Names { return &c.Line }},
	{"discount_rate", func(c *Columns) *Names { return &c.DiscountRate }},
	{"product_name", func(c *Columns) *Names { return &c.ProductName }},
	{"category", func(c *Columns) *Names { return &c.Category }},
	{"brand", func(c *Columns) *Names { return &c.Brand }},
	{"exclude_from_recommendations", func(c *Columns) *Names { return &c.Exclude }},
}

// Roles returns the meanings of columns, as a mapping names them: order, customer and so on.
func Roles() []string {
	names := make([]string, len(roles))
	for i, r := range roles {
		names[i] = r.name
	}
	return names
}

// Of returns the columns with one of [Roles], which the caller may change, or nil for another name.
func (c *Columns) Of(role string) *Names {
	for _, r := range roles {
		if r.name == role {
			return r.names(c)
		}
	}
	return nil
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

// UnmarshalJSON implements json.Unmarshaler.
func (n *Names) UnmarshalJSON(text []byte) error {
	var one string
	if bytes.HasPrefix(text, []byte{'"'}) && json.Unmarshal(text, &one) == nil {
		*n = Names{one}
		return nil
	}
	return json.Unmarshal(text, (*[]string)(n))
}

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
	for _, name := range m.UsedColumns() {
		if !slices.Contains(l.Columns, name) {
			l.Columns = append(l.Columns, name)
		}
	}
	return l
}

// UsedColumns yields each column that the mapping names, after the key that names it, such as
// columns.total, rows or attributes.email.
func (m *Mapping) UsedColumns() iter.Seq2[string, string] {
	return func(yield func(key, column string) bool) {
		more := true
		each := func(key string, names []string) {
			for _, name := range names {
				more = more && yield(key, name)
			}
		}
		for _, r := range roles {
			each("columns."+r.name, *r.names(&m.Columns))
		}
		each("rows", m.ruleColumns())
		for _, name := range slices.Sorted(maps.Keys(m.Attributes)) {
			each("attributes."+name, m.Attributes[name])
		}
		for _, purpose := range slices.Sorted(maps.Keys(m.Consent)) {
			each("consent."+purpose, m.Consent[purpose])
		}
	}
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

// FindReady returns the built-in mapping for a table with these columns, or nil if there is none.
func FindReady(columns []string) *Mapping {
	has := func(name string) bool { return slices.Contains(columns, name) }
	for _, name := range Ready() {
		if m := loadReady(name); !slices.ContainsFunc(m.Recognize, func(names Names) bool { return !slices.ContainsFunc(names, has) }) {
			return m
		}
	}
	return nil
}

// Knows reports whether the mapping uses a column, or ignores it on purpose.
func (m *Mapping) Knows(column string) bool {
	for _, name := range m.UsedColumns() {
		if name == column {
			return true
		}
	}
	return matchesAny(column, m.Others)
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

// Parse reads a mapping in YAML or JSON, and settles the doubts that have a choice.
func Parse(text []byte) (*Mapping, error) {
	m, err := decode(text)
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(m.Doubts); {
		if choice := m.Doubts[i].Choose; choice == nil {
			i++
		} else if err := m.Choose(i, *choice-1); err != nil {
			return nil, fmt.Errorf("doubts: %w", err)
		}
	}
	if err := m.validate(); err != nil {
		return nil, err
	}
	return m, nil
}

var unknownKey = regexp.MustCompile(`field (.*) not found in type \S+`)

func decode(text []byte) (*Mapping, error) {
	m := new(Mapping)
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	err := d.Decode(m)
	if errors.Is(err, io.EOF) {
		return nil, errors.New("the mapping is empty; see docs/reference/mappings.md")
	}
	if invalid, ok := errors.AsType[*yaml.TypeError](err); ok {
		reasons := unknownKey.ReplaceAllString(strings.Join(invalid.Errors, "; "), "the key $1 is unknown")
		return nil, fmt.Errorf("%s; see docs/reference/mappings.md", reasons)
	}
	return m, err
}

// validate returns an error for a value that no table could make valid.
func (m *Mapping) validate() error {
	_, err := m.location(time.UTC)
	errs := []error{
		err,
		checkWord("kind", m.Kind, OrdersKind, CustomersKind, ProductsKind),
		checkWord("dates", m.Dates, DayFirst, MonthFirst),
		checkWord("unclear_consent", m.UnclearConsent, SkipUnclear, RefuseUnclear),
		checkWord("rates", m.Rates, Fraction, Percent),
		checkWord("numbers", m.Numbers, Unique, PerDay, PerStore, PerStoreAndDay),
		checkWord("repeats", m.Repeats, AddRepeats, FirstRepeat, LastRepeat),
		checkWord("overlap", m.Overlap, ReplaceOverlap, AddOverlap),
		checkWord("trust", m.Trust, TrustTotal, TrustLines),
	}
	for _, r := range m.Rows {
		errs = append(errs, checkWord("rows", cmp.Or(r.Kind, " "), rowKinds...))
		for column, values := range r.When {
			if len(values) == 0 {
				errs = append(errs, fmt.Errorf(`rows: %s has no value; write "" for an empty one, or "*" for any`, column))
			}
		}
	}
	if n := len(m.Attributes); n > messages.MaxAttributes {
		errs = append(errs, fmt.Errorf("attributes: there are %d; a customer may have %d", n, messages.MaxAttributes))
	}
	for currency, rate := range m.ExchangeRates {
		if !(rate > 0 && rate <= 1e6) {
			errs = append(errs, fmt.Errorf("exchange_rates.%s: %v is no rate; write the value of 1 %[1]s in the cluster's currency", currency, rate))
		}
	}
	for _, d := range m.Doubts {
		if len(d.Readings) == 0 {
			errs = append(errs, fmt.Errorf("doubts: %q has no readings; remove it", d.Question))
		}
	}
	return errors.Join(errs...)
}

// checkWord returns an error if a key has a value that is not one of the allowed words.
func checkWord[T ~string](key string, value T, allowed ...T) error {
	if value == "" || slices.Contains(allowed, value) {
		return nil
	}
	words := make([]string, len(allowed))
	for i, word := range allowed {
		words[i] = string(word)
	}
	return fmt.Errorf("%s: %q is unknown; use one of %s", key, value, quoted(words))
}

// Clone returns a copy that shares no memory with m.
func (m *Mapping) Clone() *Mapping {
	c, err := decode(m.YAML())
	if err != nil {
		panic(err) // YAML wrote it
	}
	c.Evidence = slices.Clone(m.Evidence)
	return c
}

// YAML returns the mapping in the form that [Parse] reads.
func (m *Mapping) YAML() []byte {
	var b bytes.Buffer
	b.WriteString("# What the columns of a table of orders mean: see docs/reference/mappings.md\n")
	if len(m.Doubts) > 0 {
		b.WriteString("# To answer a question under doubts, write the number of a reading after choose: 1 is the first.\n")
	}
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

// LimitTo drops the names of columns that a table does not have, and the rules that need them.
// Built-in mappings know more columns than each version of an export has.
func (m *Mapping) LimitTo(columns []string) {
	missing := func(name string) bool { return !slices.Contains(columns, name) }
	m.Recognize, m.Others = nil, nil
	for _, r := range roles {
		names := r.names(&m.Columns)
		*names = slices.DeleteFunc(*names, missing)
	}
	for _, named := range []map[string]Names{m.Attributes, m.Consent} {
		for key, names := range named {
			if named[key] = slices.DeleteFunc(names, missing); len(named[key]) == 0 {
				delete(named, key)
			}
		}
	}
	m.Rows = slices.DeleteFunc(m.Rows, func(r Rule) bool {
		maps.DeleteFunc(r.When, func(name string, values Names) bool { return missing(name) && slices.Contains(values, "") })
		return slices.ContainsFunc(slices.Collect(maps.Keys(r.When)), missing)
	})
}

// CheckColumns returns an error if the mapping names another column than these.
func (m *Mapping) CheckColumns(columns []string) error {
	for key, name := range m.UsedColumns() {
		if !slices.Contains(columns, name) {
			return fmt.Errorf("%s: there is no column %q; the columns are %s", key, name, quoted(columns))
		}
	}
	return nil
}

// Check returns an error if the mapping does not suffice for a table of orders with these columns.
func (m *Mapping) Check(columns []string) error {
	if err := m.CheckColumns(columns); err != nil {
		return err
	}
	c := &m.Columns
	switch {
	case m.Kind == CustomersKind && len(c.Customer) == 0:
		return fmt.Errorf("no column says who the customer is; name it in a mapping as columns.customer. The columns are %s", quoted(columns))
	case m.Kind == CustomersKind && len(m.Attributes)+len(m.Consent) == 0:
		return fmt.Errorf("no column says anything about the customers; name some in a mapping under attributes or consent. The columns are %s", quoted(columns))
	case m.Kind == CustomersKind:
	case len(c.Time) == 0:
		return fmt.Errorf("no column says when an order was made; name it in a mapping as columns.time. The columns are %s", quoted(columns))
	case len(c.Price)+len(c.Amount)+len(c.Total) == 0 && !slices.ContainsFunc(m.Rows, func(r Rule) bool { return isActivity(r.Kind) }):
		return fmt.Errorf("no column says what was paid; name it in a mapping as columns.price (one piece), amount (the whole line) or total "+
			"(the whole order). The columns are %s", quoted(columns))
	case len(c.Customer)+len(c.Guest) == 0 && !m.Guests:
		return fmt.Errorf("no column says who the customer is; name it in a mapping as columns.customer, or write guests: true there "+
			"to give each order to a new guest. The columns are %s", quoted(columns))
	case len(c.Order)+len(c.Customer)+len(c.Guest) == 0:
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
