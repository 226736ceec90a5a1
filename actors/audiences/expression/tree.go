package expression

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/parser"

	"footfall/messages/footfallv1"
)

// The joins of a group in a tree.
const (
	joinAll = "all"
	joinAny = "any"
)

// ParseTree converts the text of a rule to a tree of conditions, whose root is a group. The root
// has no parts if the text is empty or true. [FormatTree] returns a text with the same meaning, but
// without comments.
//
// A part that the tree's fields cannot describe becomes a node with its text. So does an invalid
// part, which also gets its error. ParseTree itself only fails for wrong syntax, with an *Error.
func ParseTree(source string) (*footfallv1.RuleNode, error) {
	if s := strings.TrimSpace(source); s == "" || s == "true" {
		return &footfallv1.RuleNode{Join: joinAll}, nil
	}
	parsed, err := parse(source)
	if err != nil {
		return nil, err
	}
	root, err := buildTree(parsed.Expr(), parsed.SourceInfo())
	if err == nil && root.GetJoin() == "" {
		root = &footfallv1.RuleNode{Join: joinAll, Parts: []*footfallv1.RuleNode{root}}
	}
	return root, err
}

func buildTree(e ast.Expr, info *ast.SourceInfo) (*footfallv1.RuleNode, error) {
	function, args := globalCall(e)
	join := map[string]string{operators.LogicalAnd: joinAll, operators.LogicalOr: joinAny}[function]
	if join == "" {
		return buildLeaf(e, info)
	}
	group := &footfallv1.RuleNode{Join: join}
	for _, arg := range args {
		part, err := buildTree(arg, info)
		if err != nil {
			return nil, err
		}
		if part.GetJoin() == join {
			group.Parts = append(group.Parts, part.GetParts()...)
		} else {
			group.Parts = append(group.Parts, part)
		}
	}
	if join == joinAny {
		group.Parts = mergeMissing(group.GetParts())
	}
	if len(group.GetParts()) == 1 {
		return group.GetParts()[0], nil
	}
	return group, nil
}

// mergeMissing replaces "the attribute is missing, or is not x" among alternatives by one condition.
func mergeMissing(parts []*footfallv1.RuleNode) (out []*footfallv1.RuleNode) {
	for _, p := range parts {
		excludes := p.GetOperator() == "!=" && isText(p.GetValues()[0]) || p.GetNegated() && p.GetOperator() != "=="
		if last := len(out) - 1; last >= 0 && excludes && p.GetSubject() == "attributes" &&
			testsMissing(out[last]) && !out[last].GetNegated() && out[last].GetName() == p.GetName() {
			p.OrMissing, out = true, out[:last]
		}
		out = append(out, p)
	}
	return out
}

// testsMissing reports whether a condition compares an attribute with "", which means no value.
func testsMissing(n *footfallv1.RuleNode) bool {
	return n.GetSubject() == "attributes" && n.GetOperator() == "==" && len(n.GetValues()) == 1 &&
		isText(n.GetValues()[0]) && n.GetValues()[0].GetText() == ""
}

func buildLeaf(e ast.Expr, info *ast.SourceInfo) (*footfallv1.RuleNode, error) {
	source, err := parser.Unparse(e, info, parser.WrapOnColumn(maxLength))
	if err != nil {
		return nil, &Error{1, 1, err.Error()}
	}
	// The functions below rely on the types and arguments of a condition that compiles.
	var n *footfallv1.RuleNode
	if _, err := (&compiler{info: info, models: AnyModel}).build(e); err == nil {
		n = readCondition(e)
	}
	if n == nil {
		n = &footfallv1.RuleNode{Expression: source}
	}
	n.Error = conditionError(source)
	return n, nil
}

// readCondition returns the fields of a condition; nil if they cannot describe it.
func readCondition(e ast.Expr) *footfallv1.RuleNode {
	if name, ok := attributeName(e); ok && e.Kind() == ast.SelectKind && e.AsSelect().IsTestOnly() {
		return &footfallv1.RuleNode{Subject: "attributes", Name: name, Operator: "==", Values: []*footfallv1.RuleValue{textValue("")}, Negated: true}
	}
	if e.Kind() != ast.CallKind {
		return nil
	}
	call := e.AsCall()
	function, args := call.FunctionName(), call.Args()
	switch function {
	case operators.LogicalNot:
		n := readCondition(args[0])
		if n == nil || len(n.GetValues()) > 0 && !isText(n.GetValues()[0]) {
			return nil
		}
		n.Negated = !n.GetNegated()
		return n
	case "consent", "received":
		return namedSubject(function, args[0])
	case "contains", "startsWith", "endsWith":
		return readComparison(call.Target(), function, args...)
	case operators.In:
		if args[1].Kind() == ast.IdentKind {
			return namedSubject("audiences", args[0])
		}
		if n := readComparison(args[0], "in", args[1].AsList().Elements()...); n != nil && isText(n.GetValues()[0]) {
			return n
		}
	case operators.Equals, operators.NotEquals, operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
		if args[0].Kind() == ast.LiteralKind {
			function, args = mirrored[function], []ast.Expr{args[1], args[0]}
		}
		symbol, _ := operators.FindReverse(function)
		return readComparison(args[0], symbol, args[1])
	}
	return nil
}

func readComparison(left ast.Expr, operator string, right ...ast.Expr) *footfallv1.RuleNode {
	n, values := readSubject(left), readValues(right)
	if n == nil || values == nil {
		return nil
	}
	n.Operator, n.Values = operator, values
	return n
}

// readSubject returns a condition with only its left side; nil if the fields cannot describe it.
func readSubject(e ast.Expr) *footfallv1.RuleNode {
	if source, steps := chainOf(e); source != nil && len(steps) > 0 {
		return readChain(source, steps)
	}
	switch function, args := globalCall(e); function {
	case "since":
		return &footfallv1.RuleNode{Subject: function, Name: args[0].AsIdent()}
	case "double":
		e = args[0] // the type of the value says that the attribute is a number
	default:
		// A model may have the name of a function.
		if name := e.AsIdent(); name != "" && !slices.Contains([]string{"since", "custom", "received"}, name) {
			return &footfallv1.RuleNode{Subject: name}
		}
	}
	if name, ok := attributeName(e); ok {
		return &footfallv1.RuleNode{Subject: "attributes", Name: name}
	}
	return nil
}

func readChain(source ast.Expr, steps []ast.Expr) *footfallv1.RuleNode {
	n := &footfallv1.RuleNode{Subject: "orders"}
	if function, args := globalCall(source); function != "" {
		n = namedSubject(function, args[0])
	}
	periods := 0
	for _, step := range steps[:len(steps)-1] {
		name, args := step.AsCall().FunctionName(), step.AsCall().Args()
		if args[0].Kind() == ast.ListKind {
			args = args[0].AsList().Elements()
		}
		if name == "within" || name == "between" {
			periods++
		}
		values := readValues(args)
		if values == nil || periods > 1 {
			return nil
		}
		n.Filters = append(n.Filters, &footfallv1.RuleFilter{Name: name, Values: values})
	}
	n.Aggregate = steps[len(steps)-1].AsCall().FunctionName()
	return n
}

// readValues returns nil unless all expressions are values.
func readValues(all []ast.Expr) (values []*footfallv1.RuleValue) {
	for _, e := range all {
		v := readValue(e)
		if v == nil {
			return nil
		}
		values = append(values, v)
	}
	return values
}

func readValue(e ast.Expr) *footfallv1.RuleValue {
	switch literal := e.AsLiteral().(type) {
	case types.String:
		return textValue(string(literal))
	case types.Int:
		return numberValue(float64(literal))
	case types.Double:
		return numberValue(float64(literal))
	}
	if name := e.AsIdent(); isNumberVariable(name) {
		v := numberValue(1)
		v.Times = name
		return v
	}
	switch function, args := globalCall(e); function {
	case "days", "hours", "minutes":
		if v := readValue(args[0]); v != nil {
			v.Unit = function
			return v
		}
	case operators.Multiply:
		if name := args[1].AsIdent(); args[0].Kind() == ast.LiteralKind && isNumberVariable(name) {
			v := readValue(args[0])
			v.Times = name
			return v
		}
	}
	return nil
}

func isNumberVariable(name string) bool {
	return slices.ContainsFunc(known[:], func(v variable) bool { return v.name == name && !v.date }) ||
		slices.ContainsFunc(shopVariables[:], func(v shopVariable) bool { return v.name == name })
}

// namedSubject returns a condition whose name is a text literal.
func namedSubject(subject string, name ast.Expr) *footfallv1.RuleNode {
	return &footfallv1.RuleNode{Subject: subject, Name: readValue(name).GetText()}
}

// attributeName returns NAME for attributes.NAME and attributes["NAME"] in a valid expression.
func attributeName(e ast.Expr) (string, bool) {
	if function, args := globalCall(e); function == operators.Index {
		return readValue(args[1]).GetText(), true
	}
	return e.AsSelect().FieldName(), e.Kind() == ast.SelectKind
}

// globalCall returns the name and the arguments of an operator or a function without a receiver;
// "" for other expressions.
func globalCall(e ast.Expr) (function string, args []ast.Expr) {
	if e.Kind() != ast.CallKind || e.AsCall().IsMemberFunction() {
		return "", nil
	}
	return e.AsCall().FunctionName(), e.AsCall().Args()
}

func textValue(s string) *footfallv1.RuleValue {
	return &footfallv1.RuleValue{Value: &footfallv1.RuleValue_Text{Text: s}}
}

func numberValue(v float64) *footfallv1.RuleValue {
	return &footfallv1.RuleValue{Value: &footfallv1.RuleValue_Number{Number: v}}
}

func isText(v *footfallv1.RuleValue) bool {
	_, ok := v.GetValue().(*footfallv1.RuleValue_Text)
	return ok
}
