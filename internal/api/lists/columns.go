package lists

import (
	"slices"
	"strings"

	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
)

// SplitColumns splits each item at the commas that are outside of brackets and quotes.
func SplitColumns(items []string) (columns []string) {
	for _, item := range items {
		var (
			start, depth int
			quote        byte
		)
		for i := 0; i < len(item); i++ {
			switch c := item[i]; {
			case quote != 0 && c == '\\':
				i++
			case c == quote:
				quote = 0
			case quote != 0:
			case c == '"' || c == '\'':
				quote = c
			case c == '(' || c == '[':
				depth++
			case c == ')' || c == ']':
				depth--
			case c == ',' && depth == 0:
				columns, start = append(columns, strings.TrimSpace(item[start:i])), i+1
			}
		}
		columns = append(columns, strings.TrimSpace(item[start:]))
	}
	return slices.DeleteFunc(columns, func(c string) bool { return c == "" })
}

// DefaultColumns returns the headings and the expressions of a file without chosen columns: a
// summary, the e-mail address, and the variables of the request.
func DefaultColumns(r *listing.Request) (names, expressions []string) {
	names = []string{"customer_id", "last_purchase", "purchases", "spend", "spend_84", "segment", "audiences", "email"}
	for _, e := range []*expression.Expression{r.Where, r.Order} {
		if e == nil {
			continue
		}
		for _, name := range e.Variables() {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	if r.LikelyToBuy != nil {
		names = append(names, listing.ScoreColumn, listing.ReasonColumn)
	}
	for _, name := range names {
		if key, ok := strings.CutPrefix(name, "attributes."); ok {
			name = expression.AttributeColumn(key)
		}
		expressions = append(expressions, name)
	}
	return names, expressions
}
