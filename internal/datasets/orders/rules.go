package orders

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"footfall/internal/datasets/tables"
)

// rule holds a mapping's patterns for one column.
type rule struct {
	column   int
	patterns []string // in lower case
	// text describes the rule: "status is cancelled or failed".
	text string
}

// ruleSet is the rules of one kind. A row is selected if one of them matches it. Many exports give
// the values of an order only in its first row, so a rule that matches a row also selects the other
// rows of the order that have no value in the rule's column.
type ruleSet []rule

// maxRules bounds the columns with rules: a row has a bit for each.
const maxRules = 32

func compileRules(r Rules, columns []string) ruleSet {
	set := ruleSet{}
	for _, name := range slices.Sorted(maps.Keys(r)) {
		set = append(set, rule{column: slices.Index(columns, name), text: name + " is " + oneOf(r[name])})
		last := &set[len(set)-1]
		for _, p := range r[name] {
			last.patterns = append(last.patterns, strings.ToLower(strings.TrimSpace(p)))
		}
	}
	return set
}

// oneOf lists patterns: "cancelled, failed or trash".
func oneOf(patterns []string) string {
	const maxShown = 4
	if slices.Equal(patterns, []string{"*"}) {
		return "given"
	}
	if n := len(patterns); n > maxShown {
		return strings.Join(patterns[:maxShown-1], ", ") + fmt.Sprintf(" or one of %d others", n-maxShown+1)
	}
	if n := len(patterns); n > 1 {
		return strings.Join(patterns[:n-1], ", ") + " or " + patterns[n-1]
	}
	return strings.Join(patterns, "")
}

// match returns a bit for each rule that matches a row, and one for each whose column has no value
// there.
func (s ruleSet) match(row *tables.Row) (matched, blank uint32) {
	for i := range s {
		value := bytes.TrimSpace(row.Fields[s[i].column])
		if len(value) == 0 {
			blank |= 1 << i
			continue
		}
		lower := ""
		for _, p := range s[i].patterns {
			if value[0] < utf8.RuneSelf && p != "" && p[0] != '*' && p[0] != value[0] && p[0] != value[0]|0x20 {
				continue // by far the most values
			}
			if lower == "" {
				lower = strings.ToLower(string(value))
			}
			if like(lower, p) {
				matched |= 1 << i
				break
			}
		}
	}
	return matched, blank
}

// like reports whether a text has the form of a pattern, in which * stands for any characters.
func like(text, pattern string) bool {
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
