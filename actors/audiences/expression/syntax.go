package expression

import (
	"strconv"
	"strings"
	"unicode"

	"cel.dev/cel-go/common"
)

func shown(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) }

// corrections maps common non-CEL syntax to its CEL form.
var corrections = []struct{ wrong, right string }{
	{"<>", "!="},
	{"=", "=="},
	{"&", "&&"},
	{"|", "||"},
	{"“", `"`},
	{"”", `"`},
	{"„", `"`},
	{"’", "'"},
	{"‘", "'"},
	{"and", "&&"},
	{"or", "||"},
	{"not", "!"},
	{"is", "=="},
}

var tooLong = &Error{1, 1, "the expression is too long or too deeply nested"}

// syntaxError explains an error of the parser.
func syntaxError(source string, err *common.Error) *Error {
	out := &Error{max(1, err.Location.Line()), max(0, err.Location.Column()) + 1, ""}
	lines := strings.Split(source, "\n")
	line := []rune(lines[min(out.Line, len(lines))-1])
	at := min(out.Column-1, len(line))
	rest := strings.TrimSpace(string(line[at:]))
	word := rest
	if i := strings.IndexFunc(rest, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' }); i > 0 {
		word = rest[:i]
	} else if i == 0 {
		word = string([]rune(rest)[:1])
	}
	for _, m := range corrections {
		if strings.EqualFold(word, m.wrong) || len(m.wrong) == 2 && strings.HasPrefix(rest, m.wrong) && !unicode.IsLetter(rune(m.wrong[0])) {
			out.Reason = "write " + m.right + " instead of " + m.wrong
			return out
		}
	}
	switch {
	case strings.HasPrefix(err.Message, "expression code point size"), strings.Contains(err.Message, "recursion"):
		return tooLong
	case rest == "":
		out.Reason = "the expression ends too early; a value or a closing bracket is missing"
	case word == "," && at > 0 && unicode.IsDigit(line[at-1]):
		out.Reason = "write decimals with a point, such as 0.5"
	default:
		out.Reason = strconv.Quote(word) + " is not expected here"
	}
	return out
}
