package expression

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/operators"

	"footfall/messages/footfallv1"
)

// maxTreeNodes bounds the work for a tree. The text of a larger one would exceed maxLength.
const maxTreeNodes = maxLength / 4

// FormatTree returns the text of a tree; "" for a root without parts. It sets the error of each
// invalid condition in the tree, and clears the others. It fails if the tree is malformed or too
// large.
func FormatTree(root *footfallv1.RuleNode) (string, error) {
	if root.GetJoin() != "" && len(root.GetParts()) == 0 {
		return "", nil
	}
	var f formatter
	source, _, err := f.format(root)
	return source, err
}

// formatter counts the nodes of a tree while it formats them.
type formatter struct{ nodes int }

// format returns the text of a node, and whether it needs brackets as a part of a group.
func (f *formatter) format(n *footfallv1.RuleNode) (source string, compound bool, err error) {
	if f.nodes++; f.nodes > maxTreeNodes {
		return "", false, fmt.Errorf("has more than %d nodes; split it into several audiences", maxTreeNodes)
	}
	switch {
	case n.GetJoin() != "":
		return f.formatGroup(n)
	case n.GetSubject() != "":
		source, compound = formatCondition(n), n.GetOrMissing()
		if n.GetOrMissing() {
			source = formatAttribute(n.GetName()) + ` == "" || ` + source
		}
	default:
		source, compound = strings.TrimSpace(n.GetExpression()), true
		if parsed, err := parse(source); err == nil {
			function, _ := globalCall(parsed.Expr())
			compound = slices.Contains([]string{operators.LogicalAnd, operators.LogicalOr, operators.Conditional}, function)
		}
		if strings.Contains(source, "//") { // a comment must not swallow the next condition
			source += "\n"
		}
	}
	n.Error = conditionError(source)
	return source, compound, nil
}

func (f *formatter) formatGroup(n *footfallv1.RuleNode) (source string, compound bool, err error) {
	symbol := map[string]string{joinAll: " && ", joinAny: " || "}[n.GetJoin()]
	switch {
	case symbol == "":
		return "", false, fmt.Errorf("has the join %.20q; write all or any", n.GetJoin())
	case len(n.GetParts()) == 0:
		return "", false, errors.New("has a group without parts; add a condition or remove the group")
	case len(n.GetParts()) == 1:
		return f.format(n.GetParts()[0])
	}
	parts := make([]string, len(n.GetParts()))
	for i, part := range n.GetParts() {
		if parts[i], compound, err = f.format(part); err != nil {
			return "", false, err
		}
		if compound {
			parts[i] = "(" + parts[i] + ")"
		}
	}
	return strings.Join(parts, symbol), true, nil
}

// conditionError returns why a condition is invalid on its own; "" if it is valid.
func conditionError(source string) string {
	_, err := Condition(source, AnyModel)
	if invalid, ok := errors.AsType[*Error](err); ok {
		return invalid.Reason
	}
	return ""
}

func formatCondition(n *footfallv1.RuleNode) string {
	subject, values := formatSubject(n), formatValues(n.GetValues())
	var source string
	isCall := false
	switch operator := n.GetOperator(); {
	case operator == "":
		source, isCall = subject, n.GetSubject() != "audiences"
	case operator == "contains", operator == "startsWith", operator == "endsWith":
		source, isCall = subject+"."+operator+"("+values+")", true
	case operator == "in":
		source = subject + " in [" + values + "]"
	case testsMissing(n) && n.GetNegated() && isFieldName(n.GetName()):
		return "has(" + subject + ")"
	default:
		source = subject + " " + operator + " " + values
	}
	switch {
	case !n.GetNegated():
		return source
	case isCall:
		return "!" + source
	default:
		return "!(" + source + ")"
	}
}

func formatSubject(n *footfallv1.RuleNode) string {
	source := n.GetSubject()
	switch source {
	case "since":
		return "since(" + n.GetName() + ")"
	case "audiences":
		return strconv.Quote(n.GetName()) + " in audiences"
	case "attributes":
		if len(n.GetValues()) > 0 && !isText(n.GetValues()[0]) {
			return "double(" + formatAttribute(n.GetName()) + ")"
		}
		return formatAttribute(n.GetName())
	case "consent", "received", "custom":
		source += "(" + strconv.Quote(n.GetName()) + ")"
	}
	for _, filter := range n.GetFilters() {
		args := formatValues(filter.GetValues())
		if len(filter.GetValues()) > 1 && filter.GetName() != "between" {
			args = "[" + args + "]"
		}
		source += "." + filter.GetName() + "(" + args + ")"
	}
	if n.GetAggregate() != "" {
		source += "." + n.GetAggregate() + "()"
	}
	return source
}

var identifier = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// isFieldName reports whether a name may follow a dot.
func isFieldName(name string) bool {
	return identifier.MatchString(name) && !slices.Contains([]string{"in", "true", "false", "null"}, name)
}

func formatAttribute(name string) string {
	if isFieldName(name) {
		return "attributes." + name
	}
	return "attributes[" + strconv.Quote(name) + "]"
}

func formatValues(values []*footfallv1.RuleValue) string {
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = formatValue(v)
	}
	return strings.Join(texts, ", ")
}

func formatValue(v *footfallv1.RuleValue) string {
	if isText(v) {
		return strconv.Quote(v.GetText())
	}
	source := strconv.FormatFloat(v.GetNumber(), 'f', -1, 64)
	if math.Abs(v.GetNumber()) >= 1e18 { // too large for an integer literal
		source = shown(v.GetNumber())
	}
	if v.GetTimes() != "" {
		source = strings.TrimPrefix(source+" * "+v.GetTimes(), "1 * ")
	}
	if v.GetUnit() != "" {
		source = v.GetUnit() + "(" + source + ")"
	}
	return source
}
