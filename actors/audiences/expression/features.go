package expression

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// Never is the value of a feature that is the age of an event that never happened, in days.
	Never = 10_000
	// maxFeature bounds the magnitude of a feature, so that one absurd attribute cannot overflow a
	// model and spoil the scores of a whole request.
	maxFeature = 1e15
	// clockSkew is how far an event may be dated after the time of a row and still count, in
	// milliseconds. A customer is scored when an event arrives, and its sender's clock may be ahead.
	clockSkew = 60_000
)

// Feature compiles an expression that is an input of a model: a number, a duration in days, or a
// condition as 1 or 0. It may only read values that an export can compute for a past day. Errors
// are *Error.
func Feature(source string) (*Expression, error) {
	c, err := compile(source, AnyModel)
	if err != nil {
		return nil, err
	}
	var refused *Error
	ast.PreOrderVisit(c.root.expr, ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() != ast.IdentKind || refused != nil {
			return
		}
		if reason := whyNoFeature(e.AsIdent()); reason != "" {
			refused = c.errorAt(c.node(e, number), "a feature cannot use %s: %s", e.AsIdent(), reason)
		}
	}))
	switch {
	case refused != nil:
		return nil, refused
	case c.root.typ == text:
		return nil, c.errorAt(c.root, `%s is a text, but models read numbers; write double(%[1]s), or a condition such as %s`, c.root, text.example(c.root.String()))
	case c.root.typ == truth:
		err = c.checkRanges()
	}
	if err != nil {
		return nil, err
	}
	return &c.Expression, nil
}

// pastNeeds are the groups of variables that follow from a customer's own past events alone.
const pastNeeds = needOrders | needFeatures | needLifetime | needBaskets

// whyNoFeature returns why a feature must not read a name, with a remedy; "" if it may.
func whyNoFeature(name string) string {
	switch name {
	case "orders", "attributes":
		return ""
	case "events", "event", "cart_items":
		return "an export cannot compute it for past days; use one kind of event, such as cart_adds or since(page_view)"
	case "audiences":
		return "memberships are not computed for past days, and may depend on the model itself; write the audience's rule instead"
	case "customer_id":
		return "a model must also work for new customers; use an attribute instead"
	}
	i := slices.IndexFunc(known[:], func(v variable) bool { return v.name == name })
	switch {
	case i >= 0 && known[i].need != 0 && known[i].need&^pastNeeds == 0, slices.ContainsFunc(sinces[:], func(s sinceName) bool { return s.name == name }):
		return ""
	case i >= 0 || slices.Contains(fixedNames(), name):
		return "it is fitted to the shop's whole history, so past rows would know their future; use the customer's own orders, or a fixed number"
	default:
		return "it is no value of a customer's history; scores and other features are not allowed, so write the expression itself"
	}
}

// Features are the compiled expression features of some models. They are immutable and safe for
// concurrent use. Nil has no features.
type Features struct {
	list        []messages.FeatureExpression
	expressions []*Expression
	needs       Needs
	// variables are the names that the expressions read.
	variables []string
	// kinds and customs are the kinds of events and the names of custom events for [Features.Reads].
	kinds, customs []string
}

// eventKinds maps the beginning of a variable's name to the kind of the events that it depends on,
// unless [behavior.History.Past] has them.
var eventKinds = map[string]string{
	"attributes.": "profile", "consent(": "consent",
	"page_views": "page_view", "since(page_view)": "page_view",
	"cart_adds": "cart_add", "since(cart_add)": "cart_add",
	"cart_removes": "cart_remove", "since(cart_remove)": "cart_remove",
}

// CompileFeatures compiles a list of features; an empty one gives nil. Errors come from [Feature].
func CompileFeatures(list []messages.FeatureExpression) (*Features, error) {
	if len(list) == 0 {
		return nil, nil //nolint:nilnil // nil is valid
	}
	f := &Features{list: slices.Clone(list)}
	for _, one := range list {
		e, err := Feature(one.Text)
		if err != nil {
			return nil, err
		}
		f.expressions, f.needs, f.customs = append(f.expressions, e), f.needs|e.needs, append(f.customs, e.customs...)
		f.variables = append(f.variables, e.Variables()...)
	}
	for prefix, kind := range eventKinds {
		if slices.ContainsFunc(f.variables, func(name string) bool { return strings.HasPrefix(name, prefix) }) {
			f.kinds = append(f.kinds, kind)
		}
	}
	slices.Sort(f.customs)
	f.customs = slices.Compact(f.customs)
	return f, nil
}

// List returns the features in the order of their values. The caller must not change it.
func (f *Features) List() []messages.FeatureExpression { return cmp.Or(f, &noFeatures).list }

var noFeatures Features

// ReadsOrders reports whether a feature reads the order history, which may lie in pages.
func (f *Features) ReadsOrders() bool { return f != nil && f.needs&History != 0 }

// UsesCatalogue reports whether a feature filters by category or brand.
func (f *Features) UsesCatalogue() bool {
	return f != nil && slices.ContainsFunc(f.expressions, (*Expression).UsesCatalogue)
}

// CustomNames returns the sorted names of the custom events that the features read.
func (f *Features) CustomNames() []string { return cmp.Or(f, &noFeatures).customs }

// ReadsEvents reports whether [Features.Reads] is true for any event.
func (f *Features) ReadsEvents() bool { return f != nil && len(f.kinds)+len(f.customs) > 0 }

// Reads reports whether the features depend on an event that is no order, refund, campaign or
// coupon. An export has to fold these events, too.
func (f *Features) Reads(ev *footfallv1.Event) bool {
	if custom := ev.GetCustom(); custom != nil {
		return slices.Contains(f.customs, custom.GetName())
	}
	return slices.Contains(f.kinds, messages.KindName(ev))
}

// Settings returns the attributes and consents of an event that the features read, as expressions
// name them, such as attributes.city.
func (f *Features) Settings(ev *footfallv1.Event) (names []string) {
	for key := range ev.GetProfile().GetAttributes() {
		names = append(names, "attributes."+key)
	}
	if c := ev.GetConsent(); c != nil {
		names = append(names, fmt.Sprintf("consent(%q)", c.GetPurpose()))
	}
	return slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(f.variables, name) })
}

// Evaluate writes the features of a customer at s.At to the beginning of values. They are finite.
// Events that are dated later do not count. facts is a buffer. Shards, the API and exports all call
// it, so that models are served with the values that they were trained on.
func (f *Features) Evaluate(values []float32, facts *Facts, s *Source) {
	if f == nil {
		return
	}
	source := *s
	if until := s.At + clockSkew; len(s.Record) > 0 && s.Record.LastEvent() > until {
		source.History = s.Until(until, s.Calendar)
	}
	facts.Load(f.needs, &source)
	for i, e := range f.expressions {
		switch v := e.featureValue(facts); {
		case math.IsNaN(v):
			values[i] = f.list[i].Missing
		case math.IsInf(v, 0):
			values[i] = float32(math.Copysign(Never, v))
		default:
			values[i] = float32(min(max(v, -maxFeature), maxFeature))
		}
	}
}

// featureValue returns the result of a number or a condition; NaN if it is missing.
func (e *Expression) featureValue(f *Facts) float64 {
	if e.root.typ == truth {
		return [...]float64{no: 0, missing: math.NaN(), yes: 1}[e.root.is(f)]
	}
	v, _ := e.Value(f)
	return v
}
