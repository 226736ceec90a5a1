// Package audiences decides which customers are in which audience. It has no I/O and no clock: the
// owner of a shard calls [Set.Decide] for each customer that has changed or is due, stores the
// transitions, and applies them to the customer's [State].
package audiences

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
	"unicode"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/value"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// MaxAudiences bounds the audiences of a cluster, and so the size of a [State].
const MaxAudiences = 200

// Set holds the compiled audiences of a cluster. It is immutable. The zero Set is empty and changes
// no membership.
type Set struct {
	audiences []Audience  // in order of name
	rules     []*Audience // the same, in order of key
	removed   []*Audience // audiences that no longer exist, in order of key; see With
	dependent []*Audience // audiences whose rules name others, each after its parents
	needs     expression.Needs
	daily     bool
	purposes  []string             // see WithPurposes
	catalogue *catalogue.Catalogue // see WithCatalogue
	shop      *value.Shop          // see WithShop
	partial   bool                 // see Only
	complete  bool                 // nobody is in an audience that the set does not have
}

// Audience is one compiled audience.
type Audience struct {
	Name string
	// Digest changes with the rule, with the products that its categories and brands select, with
	// the shop's numbers that it reads, and with the digests of the audiences that it names.
	Digest uint64
	// Key is the hash that represents the name in a [State].
	Key uint32
	// Daily reports whether the rule reads values that drift from day to day. Its memberships are
	// then updated at each change of a customer and at the end of each day; otherwise within a
	// minute of their due time.
	Daily bool
	// Basis is the source of the rule's predictions: [BasisModel] for the score of a model,
	// [BasisForecast] for the chance of coming back, and "" if it reads facts only.
	Basis string
	// Removed says that the audience no longer exists: the cause of its transitions is [Rule].
	Removed bool
	// Err says why the rule does not compile. Nobody enters or leaves the audience then.
	Err error

	where, stay *expression.Expression // stay is nil if where alone counts
	reentry     reentry
	parents     []*Audience // the audiences that the rule names
	scored      bool        // the rule reads a score or the segment, itself or through a parent
}

// Compile compiles audiences. An audience whose rule does not compile, names an unknown audience or
// depends on itself stays in the set with its error, and nobody enters or leaves it. Each error
// names its audience.
func Compile(definitions []*footfallv1.Audience) (*Set, []error) {
	s := &Set{audiences: make([]Audience, 0, len(definitions)), complete: true}
	var errs []error
	for _, d := range definitions {
		a, invalid := compile(d)
		if invalid == nil && len(s.audiences) == MaxAudiences {
			s.complete = false
			errs = append(errs, fmt.Errorf("audience %s is ignored: there are %d already; delete some", d.GetName(), MaxAudiences))
			continue
		}
		if invalid != nil {
			a.Err = invalid
			errs = append(errs, fmt.Errorf("audience %s: %w", d.GetName(), invalid))
		}
		s.audiences = append(s.audiences, a)
	}
	slices.SortFunc(s.audiences, func(a, b Audience) int { return cmp.Compare(a.Name, b.Name) })
	g := graph{}
	for i := range s.audiences {
		g[s.audiences[i].Name] = &s.audiences[i]
	}
	wrongReferences := g.check()
	for i := range s.audiences {
		a := &s.audiences[i]
		if invalid := wrongReferences[a.Name]; invalid != nil {
			a.Err = invalid
			errs = append(errs, fmt.Errorf("audience %s: %w", a.Name, invalid))
		}
		if a.Err == nil {
			s.needs |= a.where.Needs()
			if a.stay != nil {
				s.needs |= a.stay.Needs()
			}
			s.daily = s.daily || a.Daily
		}
		s.rules = append(s.rules, a)
	}
	slices.SortFunc(s.rules, byKey)
	for i := 1; i < len(s.rules); i++ {
		if a, b := s.rules[i-1], s.rules[i]; a.Key == b.Key {
			b.Err = fmt.Errorf("its name has the same digest as %q: choose another name", a.Name)
			errs = append(errs, fmt.Errorf("audience %s: %w", b.Name, b.Err))
		}
	}
	s.rules = slices.CompactFunc(s.rules, func(a, b *Audience) bool { return a.Key == b.Key })
	dependent, inherited := g.link()
	s.dependent = dependent
	return s, append(errs, inherited...)
}

// Check validates an audience on its own, before it is saved. See also [CheckReferences].
func Check(d *footfallv1.Audience) *messages.FieldError {
	if invalid := checkName(d.GetName()); invalid != nil {
		return invalid
	}
	for _, text := range []struct {
		field, value string
		limit        int
	}{{"title", d.GetTitle(), 100}, {"description", d.GetDescription(), 1000}, {"where", d.GetWhere(), maxRule}, {"stay", d.GetStay(), maxRule}, {"order", d.GetOrder(), maxRule}} {
		if len(text.value) > text.limit {
			return &messages.FieldError{Field: text.field, Reason: fmt.Sprintf("must have at most %d bytes, not %d", text.limit, len(text.value))}
		}
	}
	if strings.ContainsFunc(d.GetTitle(), unicode.IsControl) {
		return &messages.FieldError{Field: "title", Reason: "must not contain control characters"}
	}
	if d.GetOrder() != "" {
		text, _ := expression.CutAscending(d.GetOrder())
		if _, err := expression.Column(text, expression.AnyModel); err != nil {
			return fieldError("order", err)
		}
	}
	_, invalid := compile(d)
	return invalid
}

const (
	maxName = 64
	maxRule = 10_000
)

func checkName(name string) *messages.FieldError {
	valid := len(name) > 0 && len(name) <= maxName && name[0] >= 'a' && name[0] <= 'z'
	for _, c := range []byte(name) {
		valid = valid && (c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || c == '_')
	}
	if !valid {
		return &messages.FieldError{Field: "name", Reason: fmt.Sprintf("%q must be 1 to %d lower-case letters, digits and underscores, beginning with a letter", name, maxName)}
	}
	return nil
}

func compile(d *footfallv1.Audience) (a Audience, invalid *messages.FieldError) {
	h := fnv.New64a()
	_, _ = fmt.Fprintf(h, "%q %q %q", d.GetWhere(), d.GetStay(), d.GetReentry()) // a hash does not fail
	a = Audience{Name: d.GetName(), Digest: h.Sum64(), Key: KeyOf(d.GetName())}
	var err error
	if d.GetWhere() == "" {
		return a, &messages.FieldError{Field: "where", Reason: "must not be empty"}
	}
	if a.where, err = expression.Condition(d.GetWhere(), expression.AnyModel); err != nil {
		return a, fieldError("where", err)
	}
	a.Daily = a.where.Daily()
	if d.GetStay() != "" {
		if a.stay, err = expression.Condition(d.GetStay(), expression.AnyModel); err != nil {
			return a, fieldError("stay", err)
		}
		a.Daily = a.Daily || a.stay.Daily()
	}
	if a.reentry, err = parseReentry(d.GetReentry()); err != nil {
		return a, &messages.FieldError{Field: "reentry", Reason: err.Error()}
	}
	a.Basis = a.ownBasis()
	a.scored = slices.ContainsFunc(a.expressions(), (*expression.Expression).ReadsScores)
	return a, nil
}

// fieldError returns the error of an expression, with line and column, as the error of its field.
func fieldError(field string, err error) *messages.FieldError {
	return &messages.FieldError{Field: field, Reason: err.Error()}
}

func byKey(a, b *Audience) int { return cmp.Compare(a.Key, b.Key) }

// KeyOf returns the key of an audience's name.
func KeyOf(name string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(name)) // a hash does not fail
	return h.Sum32()
}

// The values of [Audience.Basis].
const (
	BasisForecast = "forecast"
	BasisModel    = "model"
)

// ownBasis returns the basis of the rule, without the audiences that it names.
func (a *Audience) ownBasis() (basis string) {
	for _, rule := range a.expressions() {
		if len(rule.Models()) > 0 {
			return BasisModel
		}
		if rule.ReadsReturns() {
			basis = BasisForecast
		}
	}
	return basis
}

func (a *Audience) expressions() []*expression.Expression {
	return slices.DeleteFunc([]*expression.Expression{a.where, a.stay}, func(e *expression.Expression) bool { return e == nil })
}

// Audiences returns all audiences, in order of name.
func (s *Set) Audiences() []Audience { return s.audiences }

// Needs returns which facts the rules read.
func (s *Set) Needs() expression.Needs { return s.needs }

// Daily reports whether any rule needs all customers to be evaluated at the end of each day. The
// due times of [Set.Decide] do not include these moments.
func (s *Set) Daily() bool { return s.daily }

// With returns a set that also knows the names of deleted audiences. Their members leave, and the
// transition needs the name, while a [State] has only the key.
func (s *Set) With(names ...string) *Set {
	out := *s
	for _, name := range names {
		if key := KeyOf(name); find(s.rules, key) == nil && find(out.removed, key) == nil {
			out.removed = append(slices.Clone(out.removed), &Audience{Name: name, Key: key, Removed: true})
			slices.SortFunc(out.removed, byKey)
		}
	}
	if len(out.removed) == len(s.removed) {
		return s
	}
	return &out
}

// Only returns a set that evaluates only the rules for which keep returns true. Decide reads the
// memberships of the other audiences from the state, and leaves them as they are. It is for customers
// who have not changed since their last decision.
func (s *Set) Only(keep func(*Audience) bool) *Set {
	out := s.subset(func(a *Audience) bool { return a.Err == nil && keep(a) })
	out.partial = true
	return out
}

// SplitByScores returns a set with the rules that read scores, also through the audiences that they
// name, and a set with the others. Deciding by the others and then by the former equals deciding by
// all. Both are nil if no rule reads a score. churnServes says that return_probability comes from one.
func (s *Set) SplitByScores(churnServes bool) (scored, unscored *Set) {
	isScored := func(a *Audience) bool { return a.Err == nil && (a.scored || churnServes && a.Basis == BasisForecast) }
	if !slices.ContainsFunc(s.rules, isScored) {
		return nil, nil
	}
	return s.subset(isScored), s.subset(func(a *Audience) bool { return !isScored(a) })
}

func (s *Set) subset(keep func(*Audience) bool) *Set {
	out := *s
	drop := func(a *Audience) bool { return !keep(a) }
	out.rules = slices.DeleteFunc(slices.Clone(s.rules), drop)
	out.dependent = slices.DeleteFunc(slices.Clone(s.dependent), drop)
	out.needs = 0
	for _, a := range out.rules {
		for _, rule := range a.expressions() {
			out.needs |= rule.Needs()
		}
	}
	return &out
}

func find(sorted []*Audience, key uint32) *Audience {
	i, ok := slices.BinarySearchFunc(sorted, key, func(a *Audience, key uint32) int { return cmp.Compare(a.Key, key) })
	if !ok {
		return nil
	}
	return sorted[i]
}

// Rule returns the condition under which customers enter an audience; nil if there is no such
// audience or its rule is invalid.
func (s *Set) Rule(key uint32) *expression.Expression {
	if a := find(s.rules, key); a != nil {
		return a.where
	}
	return nil
}

// Of returns the audience with a key; nil if the set does not know it.
func (s *Set) Of(key uint32) *Audience {
	if a := find(s.rules, key); a != nil {
		return a
	}
	return find(s.removed, key)
}

// Has reports whether the set has a valid audience with the name and the digest of a.
func (s *Set) Has(a *Audience) bool {
	own := find(s.rules, a.Key)
	return own != nil && own.Err == nil && own.Digest == a.Digest
}

// Members returns the customer's memberships with the names of the audiences, in order of name.
func (s *Set) Members(st State) (out []Member) {
	st.Members(func(m *Member) bool {
		if a := s.Of(m.Key); a != nil {
			m.Name = a.Name
			out = append(out, *m)
		}
		return true
	})
	slices.SortFunc(out, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// Names appends the names of the customer's audiences, in order of key.
func (s *Set) Names(st State, into []string) []string {
	for e := range st.entries() {
		if a := s.Of(e.key); e.member() && a != nil {
			into = append(into, a.Name)
		}
	}
	return into
}

// Cause is the reason why a customer was evaluated. Of several causes, the highest counts.
type Cause uint8

// The causes, weakest first.
const (
	// NoCause means that nothing has changed.
	NoCause Cause = iota
	Time
	Rule
	Import
	Correction
	Merge
	Event
	Erase
	// Resync replaces the other causes in the transitions of a resynchronisation. Nobody is
	// evaluated with it.
	Resync
)

var causes = [...]string{"", "time", "rule", "import", "correction", "merge", "event", "erase", "resync"}

// String returns the name of the cause in a transition.
func (c Cause) String() string {
	if int(c) < len(causes) {
		return causes[c]
	}
	return ""
}

// Change is a customer who enters or leaves an audience.
type Change struct {
	Audience *Audience
	Entered  bool
	// Cause, if set, replaces the cause of the evaluation. See [Set.MarkRecent].
	Cause Cause
	// Since is the time of a repeated entry, in Unix milliseconds; otherwise 0. See [Set.Repeat].
	Since int64
	// Values are the variables of the rule and their values.
	Values []expression.Value
	// Routing is stored with the transition; nil if all destinations may get it.
	Routing *footfallv1.TransitionRouting
}

// NewTransitionID returns a random ID of 26 letters and digits. It need not be secret, so it comes
// from the runtime's ChaCha8 generator, which needs no system call.
func NewTransitionID() string {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
	var id [26]byte
	var bits uint64
	for i := range id {
		if i%12 == 0 {
			bits = rand.Uint64()
		}
		id[i], bits = alphabet[bits%32], bits/32
	}
	return string(id[:])
}

// SetValues stores the values of the change in its transition.
func (c *Change) SetValues(t *footfallv1.Transition) {
	for _, v := range c.Values {
		switch {
		case v.Text == "" && t.Values == nil:
			t.Values = map[string]float64{v.Name: v.Number}
		case v.Text == "":
			t.Values[v.Name] = v.Number
		case t.Texts == nil:
			t.Texts = map[string]string{v.Name: v.Text}
		default:
			t.Texts[v.Name] = v.Text
		}
	}
}

// Decide compares a customer with all audiences. It appends the changes to into, and returns the
// earliest moment at which time alone may change an audience, in Unix milliseconds; 0 for none.
//
// A rule that names an audience sees the membership that results from the same call.
func (s *Set) Decide(st State, f *expression.Facts, cal *behavior.Calendar, into []Change) (changes []Change, due int64) {
	rest, first := st, len(into)
	e := rest.next()
	var next int64
	for _, a := range s.rules {
		for ; e.key < a.Key && e.exists(); e = rest.next() {
			into = s.leaveRemoved(e, into)
		}
		var have entry
		if e.exists() && e.key == a.Key {
			have, e = e, rest.next()
		}
		if a.Err == nil && a.parents == nil {
			into, next = a.decide(have, f, cal, into)
			due = earliest(due, next)
		}
	}
	for ; e.exists(); e = rest.next() {
		into = s.leaveRemoved(e, into)
	}
	for _, a := range s.dependent {
		for _, parent := range a.parents {
			changed := indexOfChange(into[first:], parent.Key) >= 0
			f.SetMember(parent.Name, st.In(parent.Key) != changed)
		}
		into, next = a.decide(st.find(a.Key), f, cal, into)
		due = earliest(due, next)
	}
	into = s.decideRenames(st, f, into, first)
	if len(s.purposes) > 0 {
		var expires int64
		into, expires = s.decideConsent(st, f, into, first)
		due = earliest(due, expires)
	}
	routeExits(st, into[first:])
	return into, due
}

// decide appends the change of a customer with an entry, if there is one, and returns the next
// moment at which time alone may cause another; 0 for none.
func (a *Audience) decide(have entry, f *expression.Facts, cal *behavior.Calendar, into []Change) (changes []Change, next int64) {
	if have.member() {
		var stays bool
		if stays, next = a.stays(f); !stays {
			into = append(into, Change{Audience: a, Values: a.where.Values(f, nil)})
			next = a.nextEntry(have.since, f, cal)
		}
	} else if next = a.nextEntry(have.since, f, cal); next < 0 {
		into = append(into, Change{Audience: a, Entered: true, Values: a.where.Values(f, nil)})
		_, next = a.stays(f)
	}
	return into, max(next, 0)
}

// leaveRemoved appends the change of a member whose audience no longer exists.
func (s *Set) leaveRemoved(e entry, into []Change) []Change {
	if a := find(s.removed, e.key); a != nil && e.member() && s.complete {
		return append(into, Change{Audience: a})
	}
	return into
}

// Leave appends the exits from all audiences of a customer who was erased or merged into another
// ID.
func (s *Set) Leave(st State, into []Change) []Change {
	first := len(into)
	for e := range st.entries() {
		if a := s.Of(e.key); e.member() && a != nil {
			into = append(into, Change{Audience: a})
		}
	}
	routeExits(st, into[first:])
	return into
}

// stays reports whether a member stays, and the earliest moment at which time alone may make it
// leave: when every condition that holds now may have changed. 0 means never.
func (a *Audience) stays(f *expression.Facts) (stays bool, next int64) {
	never := false
	for _, condition := range [...]*expression.Expression{a.where, a.stay} {
		if condition != nil && condition.True(f) {
			at := condition.Next(f)
			stays, never, next = true, never || at == 0, max(next, at)
		}
	}
	if never {
		next = 0
	}
	return stays, next
}

// nextEntry returns when a non-member may enter by time alone: -1 means now, 0 never. entered is
// the time of the last entry, 0 if there was none.
func (a *Audience) nextEntry(entered int64, f *expression.Facts, cal *behavior.Calendar) int64 {
	if entered != 0 {
		switch allowed := a.reentry.after(entered, cal); {
		case allowed == never:
			return 0
		case allowed > f.At:
			return allowed
		}
	}
	if a.where.True(f) {
		return -1
	}
	return a.where.Next(f)
}
