package audiences

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// CheckReferences returns an error for each audience whose rule names an audience that is not among
// the definitions, or depends on itself. Other errors are left to [Check]. Of several definitions
// with one name, the last counts.
func CheckReferences(definitions []*footfallv1.Audience) map[string]*messages.FieldError {
	return compileGraph(definitions).check()
}

// Dependents returns the names of the audiences whose rules name an audience.
func Dependents(definitions []*footfallv1.Audience, name string) (out []string) {
	for _, a := range compileGraph(definitions).sorted() {
		if slices.Contains(a.references(), name) {
			out = append(out, a.Name)
		}
	}
	return out
}

// SortByDependency sorts definitions so that each follows the audiences that its rule names. They
// can then be saved one at a time.
func SortByDependency(definitions []*footfallv1.Audience) {
	position := map[string]int{}
	for i, a := range compileGraph(definitions).sorted() {
		position[a.Name] = i
	}
	slices.SortStableFunc(definitions, func(a, b *footfallv1.Audience) int { return position[a.GetName()] - position[b.GetName()] })
}

// graph holds audiences by name. Its edges lead from an audience to the audiences that its rule
// names.
type graph map[string]*Audience

func compileGraph(definitions []*footfallv1.Audience) graph {
	g := graph{}
	for _, d := range definitions {
		a, invalid := compile(d)
		if invalid != nil {
			a.Err = invalid
		}
		g[a.Name] = &a
	}
	return g
}

// references returns the names of the audiences that a valid rule names.
func (a *Audience) references() (out []string) {
	if a.Err != nil {
		return nil
	}
	for _, rule := range a.expressions() {
		out = append(out, rule.Audiences()...)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// check returns the errors of unknown names and cycles, by audience.
func (g graph) check() map[string]*messages.FieldError {
	errs, names := map[string]*messages.FieldError{}, slices.Sorted(maps.Keys(g))
	for name, a := range g {
		if a.Err != nil {
			continue
		}
		for i, rule := range a.expressions() {
			field := [...]string{"where", "stay"}[i]
			if err := rule.CheckAudiences(names); err != nil {
				errs[name] = fieldError(field, err)
				break
			}
			if path := g.findPath(rule.Audiences(), name, map[string]bool{}); path != nil {
				errs[name] = &messages.FieldError{Field: field, Reason: "an audience cannot depend on itself: " +
					name + " → " + strings.Join(path, " → ") + "; write the condition itself in one of these rules"}
				break
			}
		}
	}
	return errs
}

// findPath returns a chain of references that begins with one of from and ends with to; nil if
// there is none.
func (g graph) findPath(from []string, to string, visited map[string]bool) []string {
	for _, name := range from {
		if name == to {
			return []string{to}
		}
		if a := g[name]; a != nil && !visited[name] {
			visited[name] = true
			if path := g.findPath(a.references(), to, visited); path != nil {
				return append([]string{name}, path...)
			}
		}
	}
	return nil
}

// sorted returns all audiences, each after the audiences that it names, unless they form a cycle.
func (g graph) sorted() (out []*Audience) {
	visited := map[string]bool{}
	var visit func(names []string)
	visit = func(names []string) {
		for _, name := range names {
			if a := g[name]; a != nil && !visited[name] {
				visited[name] = true
				visit(a.references())
				out = append(out, a)
			}
		}
	}
	visit(slices.Sorted(maps.Keys(g)))
	return out
}

// link connects each audience with the audiences that it names, and returns the audiences that name
// any, in the order in which to evaluate them. The audiences that fail check must have an Err. An
// audience that names an invalid one becomes invalid, too, since its parent's members are not current.
//
// An audience inherits its parents' digests. So the transitions that a parent's new rule causes
// have the cause [Rule], too, which destinations do not get by default.
func (g graph) link() (dependent []*Audience, errs []error) {
	for _, a := range g.sorted() {
		names := a.references()
		if len(names) == 0 {
			continue
		}
		if i := slices.IndexFunc(names, func(name string) bool { return g[name].Err != nil }); i >= 0 {
			a.Err = fmt.Errorf("it names the audience %s, which has an error; fix that one", names[i])
			errs = append(errs, fmt.Errorf("audience %s: %w", a.Name, a.Err))
			continue
		}
		digests := binary.BigEndian.AppendUint64(nil, a.Digest)
		for _, name := range names {
			parent := g[name]
			a.parents = append(a.parents, parent)
			a.Daily, a.Basis = a.Daily || parent.Daily, strongerBasis(a.Basis, parent.Basis)
			a.scored = a.scored || parent.scored
			digests = binary.BigEndian.AppendUint64(digests, parent.Digest)
		}
		h := fnv.New64a()
		_, _ = h.Write(digests) // a hash does not fail
		a.Digest = h.Sum64()
		dependent = append(dependent, a)
	}
	return dependent, errs
}

// strongerBasis returns the basis of a rule that combines two bases.
func strongerBasis(a, b string) string {
	if a == "" || b == BasisModel {
		return b
	}
	return a
}
