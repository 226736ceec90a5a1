// Package productfile reads a product catalogue from tables, including the product exports of
// Shopify and WooCommerce. Products get the IDs that package orders gives to line items.
package productfile

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"footfall/behavior/catalogue"
	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/tables"
)

// List is the content of some files.
type List struct {
	// Entries are the valid products, with distinct IDs, in the order of the files.
	Entries []Entry
	Rows    int64
	// Columns says which column each field comes from.
	Columns []Use
	// Notes explain how the rows are read.
	Notes []string
	// Skipped counts the invalid rows by reason.
	Skipped []Skip

	index map[string]int // in Entries, by ID
}

// Use names the column of a field.
type Use struct {
	Field  string `json:"field"`
	Column string `json:"column"`
}

// Skip is a reason why rows are not imported, and the first such row.
type Skip struct {
	Reason string `json:"reason"`
	Rows   int64  `json:"rows"`
	File   string `json:"file"`
	Line   int64  `json:"line"`
}

// Entry is a product of a file.
type Entry struct {
	catalogue.Product
	layout *layout
	line   int64
}

// Update returns the product with the values of a previous one in the fields for which its file
// has no column.
func (e *Entry) Update(previous catalogue.Product) catalogue.Product {
	p := e.Product
	for field, text := range texts(&p) {
		if len(e.layout.fields[field]) == 0 {
			*text = *texts(&previous)[field]
		}
	}
	if len(e.layout.fields[fieldExclude]) == 0 {
		p.ExcludeFromRecommendations = previous.ExcludeFromRecommendations
	}
	return p
}

// texts returns the fields of a product that are texts, in the order of Roles.
func texts(p *catalogue.Product) [fieldExclude]*string {
	return [...]*string{&p.ID, &p.Name, &p.Department, &p.Category, &p.Brand}
}

// Source is a table with products, and its mapping. Columns that the table cannot have are ignored,
// so it may be a part of a table of orders.
type Source struct {
	Table   *tables.Table
	Mapping *orders.Mapping
}

// Read reads the products of some tables.
func Read(ctx context.Context, sources ...Source) (*List, error) {
	list := &List{index: map[string]int{}}
	for _, s := range sources {
		if err := list.read(ctx, s); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func (list *List) read(ctx context.Context, s Source) error {
	t := s.Table
	layouts := make([]*layout, len(t.Files))
	for i := range t.Files {
		if !t.IsMain(i) {
			continue
		}
		var err error
		if layouts[i], err = s.findLayout(&t.Files[i]); err != nil {
			return err
		}
		list.describe(t, layouts[i])
	}
	type variation struct {
		Entry
		parent string
	}
	var (
		// parents has the products whose variants have rows: by handle for Shopify, and by SKU and
		// "id:12" for WooCommerce.
		parents    = map[string]catalogue.Product{}
		variations []variation
	)
	err := t.Rows(ctx, func(row *tables.Row) error {
		list.Rows++
		e := Entry{layout: layouts[row.File], line: row.Line}
		if row.Error == tables.Footer {
			return nil
		} else if row.Error != "" {
			list.skip(&e, "the row "+string(row.Error))
			return nil
		}
		if reason := e.parse(row); reason != "" {
			list.skip(&e, reason)
			return nil
		}
		switch l := e.layout; {
		case l.shopify:
			handle := value(row, l.handle)
			if parent, ok := parents[handle]; ok {
				inherit(&e.Product, parent)
			} else {
				parents[handle] = e.Product
			}
			if !e.nameVariant(row) {
				return nil
			}
		case l.wooCommerce && value(row, l.parent) != "":
			parent, _ := orders.ProductID(row.Fields[l.parent])
			variations = append(variations, variation{e, parent}) // the parent may follow
			return nil
		case l.wooCommerce:
			parents[e.ID], parents["id:"+value(row, l.postID)] = e.Product, e.Product
		}
		list.add(e)
		if len(list.Entries) > catalogue.MaxProducts {
			return fmt.Errorf("the files have more than %d products, the limit of a catalogue; leave out those that were never sold", catalogue.MaxProducts)
		}
		return nil
	})
	for _, v := range variations {
		inherit(&v.Product, parents[v.parent])
		list.add(v.Entry)
	}
	return err
}

// describe adds the columns and notes of a file, unless another file has the same.
func (list *List) describe(t *tables.Table, l *layout) {
	for field, columns := range l.fields {
		for _, i := range columns {
			if use := (Use{Roles[field], t.Columns[i]}); !slices.Contains(list.Columns, use) {
				list.Columns = append(list.Columns, use)
			}
		}
	}
	note := func(applies bool, text string) {
		if applies && !slices.Contains(list.Notes, text) {
			list.Notes = append(list.Notes, text)
		}
	}
	note(l.shopify, "This is an export of Shopify: each variant is a product, and rows with only an image are left out.")
	note(l.shopify && len(l.fields[fieldCategory]) > 1, "A product without a Type gets the last part of its Product Category.")
	note(l.wooCommerce, "This is an export of WooCommerce: variations get the category and brand of their parent.")
	note(l.shopify || l.wooCommerce, "A product without an SKU has its name as ID, as in the shop's export of orders.")
	note(l.lists[fieldCategory], "Of several categories, the most specific one counts.")
	note(slices.Equal(l.fields[fieldID], l.fields[fieldName]), "There is no column with IDs, so line items must name their products in the same way.")
}

// first returns the first value of some columns, which may be -1.
func first(row *tables.Row, columns []int) []byte {
	for _, column := range columns {
		if column >= 0 && len(bytes.TrimSpace(row.Fields[column])) > 0 {
			return row.Fields[column]
		}
	}
	return nil
}

// value returns the first value of some columns as one line of text.
func value(row *tables.Row, columns ...int) string {
	return strings.Join(strings.FieldsFunc(string(first(row, columns)), func(r rune) bool { return r == ' ' || unicode.IsControl(r) }), " ")
}

// parse reads the product of a row. It returns the reason if that is impossible.
func (e *Entry) parse(row *tables.Row) (reason string) {
	l := e.layout
	for field, text := range texts(&e.Product) {
		*text = value(row, l.fields[field]...)
	}
	var rounded bool
	if e.ID, rounded = orders.ProductID(first(row, l.fields[fieldID])); rounded {
		return "product_id was rounded by a spreadsheet, such as 1.23E+12: export it again, and do not save it with the spreadsheet"
	}
	e.Category = mostSpecific(e.Category, l.lists[fieldCategory])
	e.Brand = mostSpecific(e.Brand, l.lists[fieldBrand])
	switch strings.ToLower(value(row, l.fields[fieldExclude]...)) {
	case "true", "yes", "y", "1", "x":
		e.ExcludeFromRecommendations = true
	case "false", "no", "n", "0", "":
	default:
		return Roles[fieldExclude] + " is neither true nor false"
	}
	return ""
}

// mostSpecific returns the last part of a path such as "Clothing > Shirts". Of a list of paths, it
// takes the first of the longest.
func mostSpecific(text string, isList bool) string {
	const separator = " > "
	if isList {
		paths := strings.Split(strings.ReplaceAll(text, `\,`, "\x00"), ",")
		text = slices.MaxFunc(paths, func(a, b string) int { return strings.Count(a, separator) - strings.Count(b, separator) })
		text = strings.ReplaceAll(text, "\x00", ",")
	}
	if i := strings.LastIndex(text, separator); i >= 0 {
		text = text[i+len(separator):]
	}
	return strings.TrimSpace(text)
}

// inherit fills the empty fields of a variant, except for its ID.
func inherit(p *catalogue.Product, parent catalogue.Product) {
	for field, text := range texts(p) {
		if field != fieldID && *text == "" {
			*text = *texts(&parent)[field]
		}
	}
}

// nameVariant adds the options of a Shopify variant to its name, as the line items of an order do:
// "Shirt - M / Blue". It returns false if the row is no variant.
func (e *Entry) nameVariant(row *tables.Row) bool {
	var options []string
	for _, column := range e.layout.options {
		if v := value(row, column); v != "" {
			options = append(options, v)
		}
	}
	if name := strings.Join(options, " / "); name != "" && name != "Default Title" && e.Name != "" {
		e.Name += " - " + name
	}
	return len(options) > 0 || e.ID != "" || value(row, e.layout.fields[fieldName]...) != ""
}

func (list *List) add(e Entry) {
	if e.ID == "" && (e.layout.shopify || e.layout.wooCommerce) {
		e.ID, _ = orders.ProductID([]byte(e.Name))
	}
	if f := e.Validate(); f != nil {
		if strings.HasPrefix(f.Reason, "has ") { // without the length, so that these rows are counted together
			_, limit, _ := strings.Cut(f.Reason, ", ")
			f.Reason = "has too many bytes, " + limit
		}
		list.skip(&e, f.Field+" "+f.Reason)
		return
	}
	if i, ok := list.index[e.ID]; ok {
		if list.Entries[i].Product != e.Product {
			list.skip(&e, "an earlier row has the same product_id with other values")
		}
		return
	}
	list.index[e.ID] = len(list.Entries)
	list.Entries = append(list.Entries, e)
}

// Find returns the entry with an ID, or nil.
func (list *List) Find(id string) *Entry {
	if i, ok := list.index[id]; ok {
		return &list.Entries[i]
	}
	return nil
}

func (list *List) skip(e *Entry, reason string) {
	i := slices.IndexFunc(list.Skipped, func(s Skip) bool { return s.Reason == reason })
	if i < 0 {
		i, list.Skipped = len(list.Skipped), append(list.Skipped, Skip{Reason: reason, File: e.layout.path, Line: e.line})
	}
	list.Skipped[i].Rows++
}
