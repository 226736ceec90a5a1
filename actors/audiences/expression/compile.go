package expression

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/parser"

	"footfall/behavior"
	"footfall/messages"
)

// maxLength is the longest expression, in characters.
const maxLength = 10_000

// kind is the type of a value in an expression.
type kind uint8

const (
	truth kind = iota
	number
	duration // in milliseconds
	text
)

func (k kind) String() string {
	return [...]string{"true or false", "a number", "a duration", "a text"}[k]
}

// example returns a comparison of a value of this type.
func (k kind) example(name string) string {
	return name + [...]string{"", " > 100", " > days(30)", ` == "..."`}[k]
}

// node is a part of an expression, with the functions that evaluate it.
type node struct {
	typ  kind
	expr ast.Expr
	info *ast.SourceInfo
	// number returns a number or a duration; NaN if a value is missing.
	number func(*Facts) float64
	// text returns a text; false if it is missing.
	text func(*Facts) (string, bool)
	// is evaluates a condition.
	is condition

	// constant: the node is a number, duration or text without variables. value is the number.
	constant bool
	value    float64
	// ofShop: the node is a number or duration that depends on the shop's numbers alone.
	ofShop bool
	// index is the position of a plain variable in Facts; -1 for other nodes.
	index int
	// name identifies a number or duration for the range check; "" for other nodes. span is the
	// range of its values, and whole is set for an integer.
	name  string
	span  span
	whole bool
	// date: the node is a text that holds a date, such as first_shopping_day.
	date bool
	// assumed: the node is an unknown name, which [AnyModel] takes for the score of a model.
	assumed bool
	// slope says how fast a duration grows, in milliseconds per millisecond.
	slope float64

	// op and args describe a condition for the range check.
	op   string
	args []*node
}

// String returns the text of a node, shortened.
func (n *node) String() string {
	s, err := parser.Unparse(n.expr, n.info, parser.WrapOnColumn(maxLength))
	if err != nil {
		return "this"
	}
	if r := []rune(s); len(r) > 60 {
		s = string(r[:57]) + "..."
	}
	return s
}

// usedVariable is a variable that an expression reads.
type usedVariable struct {
	name  string
	value func(*Facts) (Value, bool)
}

// compiler compiles one expression.
type compiler struct {
	Expression
	info   *ast.SourceInfo
	models []string
	// comparisons are all comparisons, for checkRanges.
	comparisons []*node
}

// hasMacro is CEL's macro for has(attributes.NAME). It leaves has(NAME) a call, which CEL refuses.
var hasMacro = parser.NewGlobalMacro(operators.Has, 1, func(h parser.ExprHelper, target ast.Expr, args []ast.Expr) (ast.Expr, *common.Error) {
	if args[0].Kind() != ast.SelectKind {
		return nil, nil
	}
	return parser.MakeHas(h, target, args)
})

var celParser = sync.OnceValues(func() (*parser.Parser, error) {
	return parser.NewParser(parser.Macros(hasMacro), parser.PopulateMacroCalls(true), parser.ExpressionSizeCodePointLimit(maxLength),
		parser.MaxRecursionDepth(100), parser.ErrorReportingLimit(1))
})

// parse returns the syntax tree of an expression, or an *Error.
func parse(source string) (*ast.AST, error) {
	if strings.TrimSpace(source) == "" {
		return nil, &Error{1, 1, "the expression is empty"}
	}
	if len(source) > utf8.UTFMax*maxLength { // the parser counts characters, which takes long for a large text
		return nil, tooLong
	}
	p, err := celParser()
	if err != nil {
		return nil, err
	}
	parsed, errs := p.Parse(common.NewTextSource(source))
	if all := errs.GetErrors(); len(all) > 0 {
		return nil, syntaxError(source, all[0])
	}
	return parsed, nil
}

func compile(source string, models []string) (*compiler, error) {
	parsed, err := parse(source)
	if err != nil {
		return nil, err
	}
	c := &compiler{Expression: Expression{text: source}, info: parsed.SourceInfo(), models: models}
	if c.root, err = c.build(parsed.Expr()); err != nil {
		return nil, err
	}
	return c, nil
}

// errorAt returns an error at the beginning of a node.
func (c *compiler) errorAt(n *node, format string, args ...any) *Error {
	at := c.start(n.expr)
	return &Error{at.Line(), at.Column() + 1, fmt.Sprintf(format, args...)}
}

// start returns the location of an expression's first character. The parser locates a call at its
// operator or bracket.
func (c *compiler) start(e ast.Expr) common.Location {
	at := c.info.GetStartLocation(e.ID())
	first := func(sub ast.Expr) {
		if s := c.start(sub); s.Line() > 0 && (s.Line() < at.Line() || s.Line() == at.Line() && s.Column() < at.Column()) {
			at = s
		}
	}
	switch e.Kind() {
	case ast.CallKind:
		call := e.AsCall()
		if _, operator := operators.FindReverse(call.FunctionName()); call.IsMemberFunction() {
			first(call.Target())
		} else if operator {
			first(call.Args()[0])
		} else { // the parser has located the bracket
			at = common.NewLocation(at.Line(), max(0, at.Column()-len(call.FunctionName())))
		}
	case ast.SelectKind:
		first(e.AsSelect().Operand())
	default:
	}
	return at
}

func (c *compiler) node(e ast.Expr, typ kind) *node {
	return &node{typ: typ, expr: e, info: c.info, index: -1, span: span{math.Inf(-1), math.Inf(1)}}
}

func (c *compiler) build(e ast.Expr) (*node, error) {
	switch e.Kind() {
	case ast.LiteralKind:
		return c.literal(e)
	case ast.IdentKind:
		return c.variable(e)
	case ast.SelectKind:
		s := e.AsSelect()
		if s.Operand().Kind() == ast.IdentKind && s.Operand().AsIdent() == "attributes" {
			return c.attribute(e, s.FieldName(), s.IsTestOnly()), nil
		}
	case ast.CallKind:
		return c.call(e)
	case ast.ListKind:
		return nil, c.errorAt(c.node(e, text), `a list can only stand after "in", such as segment in ["lapsing", "lapsed"]`)
	default:
	}
	n := c.node(e, text)
	return nil, c.errorAt(n, "%s cannot be used here", n)
}

func (c *compiler) literal(e ast.Expr) (*node, error) {
	n := c.node(e, number)
	switch v := e.AsLiteral().(type) {
	case types.Int:
		n.setConstant(float64(v))
	case types.Double:
		n.setConstant(float64(v))
	case types.String:
		n.typ, n.constant = text, true
		s := string(v)
		n.text = func(*Facts) (string, bool) { return s, true }
	case types.Bool:
		n.typ = truth
		value := answerOf(bool(v))
		n.is = func(*Facts) answer { return value }
	default:
		return nil, c.errorAt(n, "%s cannot be used here; write a number or a text", n)
	}
	return n, nil
}

func (n *node) setConstant(v float64) {
	n.constant, n.value, n.span = true, v, span{v, v}
	n.number = func(*Facts) float64 { return v }
}

// read records that the expression reads a variable.
func (c *compiler) read(name string, needs Needs, daily bool, value func(*Facts) (Value, bool)) {
	c.needs |= needs
	c.daily = c.daily || daily
	if !slices.ContainsFunc(c.reads, func(r usedVariable) bool { return r.name == name }) {
		c.reads = append(c.reads, usedVariable{name, value})
	}
}

// variable compiles a name.
func (c *compiler) variable(e ast.Expr) (*node, error) {
	name := e.AsIdent()
	for i := range known {
		if known[i].name == name {
			return c.known(e, i), nil
		}
	}
	for i := range shopVariables {
		if shopVariables[i].name == name {
			return c.shopVariable(e, i), nil
		}
	}
	n := c.node(e, number)
	n.name = name
	switch {
	case name == "customer_id":
		n.typ = text
		n.text = func(f *Facts) (string, bool) {
			visible, record := f.IDs()
			return visible, record != ""
		}
		c.read(name, 0, false, n.showText)
	case name == "segment":
		n.typ = text
		n.text = func(f *Facts) (string, bool) { return f.source.Segment, f.source.Segment != "" }
		c.read(name, 0, true, n.showText)
	case slices.Contains(c.models, name), slices.Contains(c.models, AnyModel[0]) && !mistyped(name):
		n.number = func(f *Facts) float64 { return f.score(name) }
		n.assumed = !slices.Contains(c.models, name)
		n.span = span{0, math.Inf(1)} // a probability, or an amount of money
		if !slices.Contains(c.scores, name) {
			c.scores = append(c.scores, name)
		}
		c.read(name, 0, true, func(f *Facts) (Value, bool) { return shownNumber(f.score(name)) })
	default:
		return nil, c.unknown(n)
	}
	return n, nil
}

// unknown returns the error for a name that does not exist.
func (c *compiler) unknown(n *node) *Error {
	switch n.name {
	case "attributes":
		return c.errorAt(n, "attributes needs the name of one, such as attributes.city")
	case "consent":
		return c.errorAt(n, `consent needs a purpose, such as consent("email")`)
	case "orders":
		return c.errorAt(n, `orders needs an aggregate, such as orders.count() or orders.product("sku-1").spend()`)
	case "audiences":
		return c.errorAt(n, `audiences can only stand after "in", such as "first_order" in audiences`)
	}
	for _, s := range sinces {
		if s.name == n.name {
			return c.errorAt(n, "%s is a kind of event; since(%s) is the time since the last one", n.name, n.name)
		}
	}
	names := fixedNames()
	for _, m := range c.models {
		if m != AnyModel[0] {
			names = append(names, m)
		}
	}
	return c.errorAt(n, "there is no %s; %s", n, cmp.Or(SuggestNames(n.name, names), "the names are in docs/reference/expressions.md"))
}

// known compiles a variable of the table.
func (c *compiler) known(e ast.Expr, i int) *node {
	v := &known[i]
	if v.date {
		n := c.node(e, text)
		n.date = true
		n.text = func(f *Facts) (string, bool) {
			if day := f.numbers[i]; !math.IsNaN(day) {
				return behavior.FormatDate(int32(day)), true
			}
			return "", false
		}
		c.read(v.name, v.need, v.daily, n.showText)
		return n
	}
	n := c.node(e, number)
	n.index, n.name, n.span, n.whole = i, v.name, v.span(), v.whole
	n.number = func(f *Facts) float64 { return f.numbers[i] }
	c.read(v.name, v.need, v.daily, func(f *Facts) (Value, bool) { return shownNumber(f.numbers[i]) })
	return n
}

func (n *node) showText(f *Facts) (Value, bool) {
	s, ok := n.text(f)
	return Value{Text: strings.Clone(s)}, ok
}

// showDays shows a duration as days.
func (n *node) showDays(f *Facts) (Value, bool) { return shownNumber(max(0, n.number(f)) / dayMillis) }

// shownNumber rounds a number to three decimals. An infinite one is the age of an event that never
// happened.
func shownNumber(v float64) (Value, bool) {
	if math.IsInf(v, 1) {
		return Value{Text: "never"}, true
	}
	return Value{Number: math.Round(v*1000) / 1000}, !math.IsNaN(v)
}

// attribute compiles an attribute, or the test has(attributes.NAME).
func (c *compiler) attribute(e ast.Expr, key string, test bool) *node {
	get := func(f *Facts) (string, bool) {
		v := f.source.Record.Attribute(key)
		return v, v != ""
	}
	n := c.node(e, text)
	n.text = get
	c.names = append(c.names, RuleName{attributeKind, key})
	c.read("attributes."+key, 0, false, n.showText)
	if test {
		n = c.node(e, truth)
		n.is = func(f *Facts) answer { _, ok := get(f); return answerOf(ok) }
	}
	return n
}

// has compiles the test whether a name has a value, such as has(churn_risk).
func (c *compiler) has(e ast.Expr, args []*node) (*node, error) {
	n := c.node(e, truth)
	if len(args) != 1 || args[0].expr.Kind() != ast.IdentKind {
		return nil, c.errorAt(n, "has needs a name, such as has(churn_risk) or has(attributes.city)")
	}
	if name := args[0]; name.typ == text {
		n.is = func(f *Facts) answer { _, ok := name.text(f); return answerOf(ok) }
	} else {
		n.is = func(f *Facts) answer { return answerOf(!math.IsNaN(name.number(f))) }
	}
	return n, nil
}

// call compiles an operator or a function.
func (c *compiler) call(e ast.Expr) (*node, error) {
	call := e.AsCall()
	name, args := call.FunctionName(), call.Args()
	if source, steps := chainOf(e); source != nil {
		return c.chain(e, source, steps)
	}
	switch name {
	case "since":
		return c.since(e, args)
	case operators.In:
		return c.in(e, args)
	case operators.Index:
		if args[0].Kind() == ast.IdentKind && args[0].AsIdent() == "attributes" && args[1].Kind() == ast.LiteralKind {
			if key, ok := args[1].AsLiteral().(types.String); ok {
				return c.attribute(e, string(key), false), nil
			}
		}
	}
	var all []*node
	if call.IsMemberFunction() {
		args = append([]ast.Expr{call.Target()}, args...)
	}
	for _, a := range args {
		n, err := c.build(a)
		if err != nil {
			return nil, err
		}
		all = append(all, n)
	}
	if name == "double" || call.IsMemberFunction() { // they need texts, so an unknown name is no score
		if i := slices.IndexFunc(all, func(n *node) bool { return n.assumed }); i >= 0 {
			return nil, c.unknown(all[i])
		}
	}
	switch name {
	case operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot:
		return c.logic(e, name, all)
	case operators.Conditional:
		return c.conditional(e, all)
	case operators.Equals, operators.NotEquals, operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
		return c.compare(e, name, all[0], all[1])
	case operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Negate:
		return c.arithmetic(e, name, all)
	case "days", "hours", "minutes":
		if !call.IsMemberFunction() {
			return c.duration(e, name, all)
		}
	case operators.Has:
		if !call.IsMemberFunction() {
			return c.has(e, all)
		}
	case "received", "treated", "held_out":
		if !call.IsMemberFunction() {
			return c.campaign(name, e, all)
		}
	case "consent":
		if !call.IsMemberFunction() {
			return c.consent(e, all)
		}
	case "double":
		if !call.IsMemberFunction() && len(all) == 1 && all[0].typ == text {
			return c.double(e, all[0]), nil
		}
	case "startsWith", "endsWith", "contains":
		if call.IsMemberFunction() && len(all) == 2 && all[0].typ == text && all[1].typ == text {
			return c.search(e, name, all[0], all[1]), nil
		}
	}
	n := c.node(e, truth)
	if symbol, ok := operators.FindReverse(name); ok && symbol != "" {
		return nil, c.errorAt(n, "%s cannot be used here: there is no such operator for these values", n)
	}
	return nil, c.errorAt(n, "%s cannot be used here; the functions are since, days, hours, minutes, has, double, consent, received, treated, held_out, custom, the filters and aggregates of orders, and startsWith, endsWith and contains of texts", n)
}

// since compiles since(purchase).
func (c *compiler) since(e ast.Expr, args []ast.Expr) (*node, error) {
	n := c.node(e, duration)
	names := make([]string, 0, len(sinces))
	for i, s := range sinces {
		names = append(names, s.name)
		if len(args) != 1 || args[0].Kind() != ast.IdentKind || args[0].AsIdent() != s.name {
			continue
		}
		n.name, n.span, n.whole, n.slope = "since("+s.name+")", span{0, math.Inf(1)}, true, 1
		n.number = func(f *Facts) float64 { return f.since(i) }
		c.read(n.name, needLifetime, false, n.showDays)
		return n, nil
	}
	return nil, c.errorAt(n, "since() needs a kind of event: %s", strings.Join(names, ", "))
}

// consent compiles consent("email"). It is false, not missing, for a customer who has not decided.
func (c *compiler) consent(e ast.Expr, args []*node) (*node, error) {
	n := c.node(e, truth)
	var purpose string
	if len(args) == 1 && args[0].constant && args[0].typ == text {
		purpose, _ = args[0].text(nil)
	}
	if purpose == "" || len(purpose) > messages.MaxPurpose {
		return nil, c.errorAt(n, `consent() needs a purpose of 1 to %d bytes in quotes, such as consent("email")`, messages.MaxPurpose)
	}
	n.is = func(f *Facts) answer {
		granted, _ := f.Consent(purpose)
		return answerOf(granted)
	}
	now := func(f *Facts) float64 { return float64(f.At) }
	expiry := func(f *Facts) float64 {
		if _, until := f.Consent(purpose); until > 0 {
			return float64(until)
		}
		return math.NaN()
	}
	c.moments = append(c.moments, moment{now, expiry, operators.Less, 1})
	c.read(fmt.Sprintf("consent(%q)", purpose), 0, false, func(f *Facts) (Value, bool) {
		return Value{Text: strconv.FormatBool(n.is(f) == yes)}, true
	})
	return n, nil
}

// campaign compiles received("spring"), treated("spring") and held_out("spring").
func (c *compiler) campaign(function string, e ast.Expr, args []*node) (*node, error) {
	n := c.node(e, truth)
	if len(args) != 1 || !args[0].constant || args[0].typ != text {
		return nil, c.errorAt(n, `%s() needs the ID of a campaign in quotes, such as %s("spring")`, function, function)
	}
	id, _ := args[0].text(nil)
	n.is = func(f *Facts) answer {
		if rec := f.source.Record; function == "received" && rec.Received(id) || rec.Group(id).String() == function {
			return yes
		}
		return no
	}
	c.read(fmt.Sprintf("%s(%q)", function, id), 0, false, func(f *Facts) (Value, bool) {
		return Value{Text: strconv.FormatBool(n.is(f) == yes)}, true
	})
	return n, nil
}

// date returns the day of a constant such as "2026-11-29".
func (c *compiler) date(n *node) (int32, error) {
	date, _ := n.text(nil)
	day, err := behavior.ParseDate(date)
	if err != nil {
		return 0, c.errorAt(n, "%s is not a date such as \"2026-11-29\"", n)
	}
	return day, nil
}

var units = [...]struct {
	name   string
	millis float64
}{{"days", dayMillis}, {"hours", 3_600_000}, {"minutes", 60_000}}

// duration compiles days(30). Durations are whole milliseconds.
func (c *compiler) duration(e ast.Expr, unit string, args []*node) (*node, error) {
	n := c.node(e, duration)
	if len(args) != 1 || args[0].typ != number {
		return nil, c.errorAt(n, "%s() needs a number, such as %s(30)", unit, unit)
	}
	var millis float64
	for _, u := range units {
		if u.name == unit {
			millis = u.millis
		}
	}
	a := args[0].number
	if args[0].constant {
		n.setConstant(math.Round(args[0].value * millis))
		return n, nil
	}
	n.number, n.ofShop = func(f *Facts) float64 { return math.Round(a(f) * millis) }, args[0].ofShop
	return n, nil
}

// double compiles double(attributes.age). A text that is not a number is missing.
func (c *compiler) double(e ast.Expr, of *node) *node {
	n := c.node(e, number)
	n.number = func(f *Facts) float64 {
		if s, ok := of.text(f); ok {
			if v, err := strconv.ParseFloat(s, 64); err == nil {
				return v
			}
		}
		return math.NaN()
	}
	return n
}

func (c *compiler) search(e ast.Expr, name string, in, part *node) *node {
	find := map[string]func(s, part string) bool{"startsWith": strings.HasPrefix, "endsWith": strings.HasSuffix, "contains": strings.Contains}[name]
	n := c.node(e, truth)
	n.is = textCondition(in, part, find)
	return n
}

// in compiles x in [a, b] and "name" in audiences.
func (c *compiler) in(e ast.Expr, args []ast.Expr) (*node, error) {
	n := c.node(e, truth)
	if args[1].Kind() == ast.IdentKind && args[1].AsIdent() == "audiences" {
		var name types.String
		if args[0].Kind() == ast.LiteralKind {
			name, _ = args[0].AsLiteral().(types.String)
		}
		if name == "" {
			return nil, c.errorAt(n, `write the name of the audience in quotes: "first_order" in audiences`)
		}
		c.needs |= Audiences
		at := c.start(args[0])
		c.audiences = append(c.audiences, audienceName{string(name), at.Line(), at.Column() + 1})
		n.is = func(f *Facts) answer { return answerOf(slices.Contains(f.audiences, string(name))) }
		return n, nil
	}
	if args[1].Kind() != ast.ListKind || args[1].AsList().Size() == 0 {
		return nil, c.errorAt(n, `after "in" write a list, such as segment in ["lapsing", "lapsed"], or audiences`)
	}
	left, err := c.build(args[0])
	if err != nil {
		return nil, err
	}
	// The ranges see a chain of comparisons. Its evaluation looks at the left side only once.
	before := c.comparisons
	var chain *node
	var numbers []float64
	var texts []string
	for _, element := range args[1].AsList().Elements() {
		right, err := c.build(element)
		if err != nil {
			return nil, err
		}
		if !right.constant {
			return nil, c.errorAt(right, "%s cannot stand in a list; write numbers or texts", right)
		}
		equal, err := c.compare(e, operators.Equals, left, right)
		if err != nil {
			return nil, err
		}
		if right.typ == text {
			s, _ := right.text(nil)
			texts = append(texts, s)
		}
		numbers = append(numbers, right.value)
		if chain == nil {
			chain = equal
		} else if chain, err = c.logic(e, operators.LogicalOr, []*node{chain, equal}); err != nil {
			return nil, err
		}
	}
	c.comparisons = before
	if left.typ == text {
		chain.is = func(f *Facts) answer {
			s, ok := left.text(f)
			if !ok {
				return missing
			}
			return answerOf(slices.Contains(texts, s))
		}
		return chain, nil
	}
	chain.is = func(f *Facts) answer {
		v := left.number(f)
		if math.IsNaN(v) {
			return missing
		}
		return answerOf(slices.Contains(numbers, v))
	}
	return chain, nil
}
