package uploads

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"footfall/internal/datasets/orders"
	"footfall/internal/imports"
)

// Meaning is a key of a mapping that can name columns, with the columns that it names.
type Meaning struct {
	// Key is rows, columns.ROLE, attributes.NAME or consent.PURPOSE.
	Key     string   `json:"key"`
	Columns []string `json:"columns"`
}

// Assignment gives a column one meaning. The columns that had the meaning lose it, unless Add is
// set, as for a time of day beside a date.
type Assignment struct {
	Column string `json:"column"`
	// Meaning is a [Meaning].Key, or empty for none.
	Meaning string `json:"meaning"`
	Add     bool   `json:"add,omitempty"`
}

// excludeRole is the only meaning that a table of orders cannot have.
const excludeRole = "exclude_from_recommendations"

// meanings lists the meanings that suit a kind of table, and all others that the mapping uses.
func meanings(m *orders.Mapping, kind imports.Kind) (all []Meaning) {
	roles := slices.DeleteFunc(orders.Roles(), func(role string) bool { return role == excludeRole })
	switch kind {
	case imports.Customers:
		roles = []string{"customer", "time"}
	case imports.Products:
		roles = []string{"product", "product_name", "department", "category", "brand", excludeRole}
	default:
	}
	for _, role := range roles {
		all = append(all, Meaning{"columns." + role, []string{}})
	}
	if kind == imports.Orders {
		all = append(all, Meaning{"rows", []string{}})
	}
	if kind != imports.Products {
		all = append(all, Meaning{"attributes.email", []string{}}, Meaning{"consent.email", []string{}})
	}
	if likeliest, err := m.Likeliest(); err == nil { // otherwise the preview has the problem
		m = likeliest
	}
	for key, column := range m.UsedColumns() {
		i := slices.IndexFunc(all, func(known Meaning) bool { return known.Key == key })
		if i < 0 {
			i, all = len(all), append(all, Meaning{Key: key})
		}
		all[i].Columns = append(all[i].Columns, column)
	}
	return all
}

// apply changes a mapping.
func (a Assignment) apply(m *orders.Mapping) error {
	column, key := a.Column, a.Meaning
	group, name, _ := strings.Cut(key, ".")
	// The choice answers a doubt about this meaning, whose first reading would otherwise override it.
	for i, v := range slices.Backward(m.Doubts) {
		if group == "columns" && isAbout(v, name) {
			if err := m.Choose(i, 0); err != nil {
				return err
			}
		}
	}
	unassign(m, column)
	set := func(names orders.Names) orders.Names {
		if a.Add {
			return append(names, column)
		}
		return orders.Names{column}
	}
	setIn := func(byName *map[string]orders.Names) {
		if *byName == nil {
			*byName = map[string]orders.Names{}
		}
		(*byName)[name] = set((*byName)[name])
	}
	switch role := m.Columns.Of(name); {
	case key == "":
	case key == "rows": // each other value of the column is an unknown state, which is a doubt
		m.Rows = slices.DeleteFunc(m.Rows, func(r orders.Rule) bool { return r.Kind == orders.SaleRow })
		m.Rows = append(m.Rows, orders.Rule{Kind: orders.SaleRow, When: orders.Conditions{column: {"paid"}}})
	case group == "columns" && role != nil:
		*role = set(*role)
	case group == "attributes" && name != "":
		setIn(&m.Attributes)
	case group == "consent" && name != "":
		setIn(&m.Consent)
	default:
		return fmt.Errorf("meaning: %.40q is unknown; use a key such as columns.total, attributes.email or consent.email", key)
	}
	m.Name = "" // it is no longer the ready mapping
	return nil
}

// unassign removes a column from a mapping, with the rules that depend on it.
func unassign(m *orders.Mapping, column string) {
	without := func(names orders.Names) orders.Names {
		return slices.DeleteFunc(names, func(name string) bool { return name == column })
	}
	for _, role := range orders.Roles() {
		names := m.Columns.Of(role)
		*names = without(*names)
	}
	for _, byName := range []map[string]orders.Names{m.Attributes, m.Consent} {
		for name, names := range byName {
			byName[name] = without(names)
		}
		maps.DeleteFunc(byName, func(_ string, names orders.Names) bool { return len(names) == 0 })
	}
	m.Rows = slices.DeleteFunc(m.Rows, func(r orders.Rule) bool {
		_, uses := r.When[column]
		return uses
	})
}

// isAbout reports whether each reading of a doubt that changes anything chooses a role's columns.
func isAbout(d orders.Doubt, role string) (about bool) {
	for _, r := range d.Readings {
		if len(r.Set) == 0 {
			continue
		}
		var columns map[string]any
		switch c := r.Set["columns"].(type) {
		case orders.Patch: // YAML decodes inner objects like the outer one
			columns = c
		case map[string]any:
			columns = c
		}
		if _, about = columns[role]; !about {
			return false
		}
	}
	return about
}
