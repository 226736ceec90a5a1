package orders

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// RowKind says what a row stands for.
type RowKind string

// The kinds of rows.
const (
	// SaleRow is an order, or a line item of one, that counts.
	SaleRow RowKind = "sale"
	// RefundRow is money that was paid back, whatever the sign of its amount.
	RefundRow RowKind = "refund"
	// CancelledRow is an order that was withdrawn.
	CancelledRow RowKind = "cancelled"
	// UnpaidRow is an order that is no sale now, but may become one.
	UnpaidRow RowKind = "unpaid"
	// SkipRow is no order at all, such as a fee or a test.
	SkipRow RowKind = "skip"
	// ViewRow, CartAddRow and CartRemoveRow become the events page_view, cart_add and cart_remove.
	ViewRow       RowKind = "view"
	CartAddRow    RowKind = "cart_add"
	CartRemoveRow RowKind = "cart_remove"
)

var rowKinds = []RowKind{SaleRow, RefundRow, CancelledRow, UnpaidRow, SkipRow, ViewRow, CartAddRow, CartRemoveRow}

// Rule gives a kind to the rows that meet all its conditions. In YAML and JSON it is an object with
// one key: {cancelled: {Status: [void, failed]}}.
type Rule struct {
	Kind RowKind
	When Conditions
}

// Conditions lists, by column, the values of which a row must have one. A value may have * for any
// characters; "*" alone is any value at all, and "" is none. Case does not matter.
type Conditions map[string]Names

// String describes the conditions: "Status is pending or expired and Paid at is empty".
func (c Conditions) String() string {
	if len(c) == 0 {
		return "no other rule applies"
	}
	var parts []string
	for _, column := range slices.Sorted(maps.Keys(c)) {
		parts = append(parts, column+" is "+OneOf(c[column]))
	}
	return strings.Join(parts, " and ")
}

func (r Rule) object() map[RowKind]Conditions {
	if r.When == nil {
		r.When = Conditions{}
	}
	return map[RowKind]Conditions{r.Kind: r.When}
}

func (r *Rule) setObject(object map[RowKind]Conditions) error {
	if len(object) != 1 {
		return fmt.Errorf("rows: a rule has %d kinds; write each on its own line, such as - cancelled: {Status: void}", len(object))
	}
	for kind, when := range object {
		r.Kind, r.When = kind, when
	}
	return nil
}

// MarshalYAML implements yaml.Marshaler. A rule takes one line.
func (r Rule) MarshalYAML() (any, error) {
	node := new(yaml.Node)
	if err := node.Encode(r.object()); err != nil {
		return nil, err
	}
	node.Content[1].Style = yaml.FlowStyle
	return node, nil
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (r *Rule) UnmarshalYAML(node *yaml.Node) error {
	var object map[RowKind]Conditions
	if node.Decode(&object) != nil {
		return fmt.Errorf("rows: line %d is no rule; write a kind, a column and its values, such as - cancelled: {Status: [void, failed]}", node.Line)
	}
	return r.setObject(object)
}

// MarshalJSON implements json.Marshaler.
func (r Rule) MarshalJSON() ([]byte, error) { return json.Marshal(r.object()) }

// UnmarshalJSON implements json.Unmarshaler.
func (r *Rule) UnmarshalJSON(text []byte) error {
	var object map[RowKind]Conditions
	if err := json.Unmarshal(text, &object); err != nil {
		return err
	}
	return r.setObject(object)
}

// OneOf lists patterns: "cancelled, failed or trash".
func OneOf(patterns []string) string {
	const maxShown = 4
	shown := slices.Clone(patterns)
	for i, p := range shown {
		switch p {
		case "*":
			shown[i] = "given"
		case "":
			shown[i] = "empty"
		}
	}
	switch n := len(shown); {
	case n > maxShown:
		return strings.Join(shown[:maxShown-1], ", ") + fmt.Sprintf(" or one of %d others", n-maxShown+1)
	case n > 1:
		return strings.Join(shown[:n-1], ", ") + " or " + shown[n-1]
	}
	return strings.Join(shown, "")
}

// ruleColumns returns the columns that the rules test, each once.
func (m *Mapping) ruleColumns() (columns []string) {
	for _, r := range m.Rows {
		for _, name := range slices.Sorted(maps.Keys(r.When)) {
			if !slices.Contains(columns, name) {
				columns = append(columns, name)
			}
		}
	}
	return columns
}

// Like reports whether a text has the form of a pattern, in which * stands for any characters.
func Like(text, pattern string) bool {
	before, after, found := strings.Cut(pattern, "*")
	if !found {
		return text == pattern
	}
	if text, found = strings.CutPrefix(text, before); !found {
		return false
	}
	for {
		part, rest, more := strings.Cut(after, "*")
		if !more {
			return strings.HasSuffix(text, part)
		}
		i := strings.Index(text, part)
		if i < 0 {
			return false
		}
		text, after = text[i+len(part):], rest
	}
}

// matchesAny reports whether a value has the form of one of the patterns, ignoring case.
func matchesAny(value string, patterns []string) bool {
	value = strings.ToLower(value)
	return slices.ContainsFunc(patterns, func(p string) bool {
		p = strings.ToLower(strings.TrimSpace(p))
		return (value == "") == (p == "") && Like(value, p)
	})
}
