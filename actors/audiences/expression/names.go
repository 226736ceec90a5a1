package expression

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/agnivade/levenshtein"
	"github.com/cespare/xxhash/v2"

	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/messages"
)

// nameDistance reports whether a candidate is worth suggesting for a name, ignoring case: it is
// near, or contains the name. If so, it also returns their edit distance.
func nameDistance(name, candidate string) (distance int, similar bool) {
	name, candidate = strings.ToLower(name), strings.ToLower(candidate)
	maxDistance := max(1, len(name)/3)
	longer := utf8.RuneCountInString(candidate) - utf8.RuneCountInString(name)
	switch {
	case len(name) >= 4 && strings.Contains(candidate, name):
		return longer, true
	case max(longer, -longer) > maxDistance: // the distance is at least the difference
		return 0, false
	}
	distance = levenshtein.ComputeDistance(name, candidate)
	return distance, distance <= maxDistance
}

// SuggestNames returns up to three names that resemble an unknown name, as a question; "" if
// there is none.
func SuggestNames(name string, all []string) string {
	type candidate struct {
		name     string
		distance int
	}
	var best []candidate
	for _, n := range all {
		if d, similar := nameDistance(name, n); similar {
			best = append(best, candidate{n, d})
		}
	}
	slices.SortStableFunc(best, func(a, b candidate) int { return cmp.Compare(a.distance, b.distance) })
	names := make([]string, 0, 3)
	for _, c := range best[:min(len(best), 3)] {
		names = append(names, c.name)
	}
	switch len(names) {
	case 0:
		return ""
	case 1:
		return "did you mean " + names[0] + "?"
	default:
		return "did you mean " + strings.Join(names[:len(names)-1], ", ") + " or " + names[len(names)-1] + "?"
	}
}

// RuleName is a name from the shop's data that an expression uses.
type RuleName struct {
	// Kind is the name of a filter of orders, such as product, or attribute.
	Kind, Name string
}

const attributeKind = "attribute"

// InCatalogue reports whether only the catalogue has names of this kind.
func (n RuleName) InCatalogue() bool { return n.Kind == "category" || n.Kind == "brand" }

// TooLong reports whether no event or product can have the name.
func (n RuleName) TooLong() bool {
	return len(n.Name) > messages.MaxName || n.Kind == attributeKind && len(n.Name) > messages.MaxAttributeKey
}

// RuleNames returns the names from the shop's data that the expression uses, except empty ones,
// which stand for a missing value.
func (e *Expression) RuleNames() []RuleName {
	return slices.DeleteFunc(slices.Clone(e.names), func(n RuleName) bool { return n.Name == "" })
}

// NameFinder looks for names among the values that are offered to it, and keeps the nearest value
// for each name. Its memory does not depend on the number of values. It is safe for concurrent use.
type NameFinder struct {
	mu       sync.Mutex
	searches []nameSearch
	// The lists have the searches of a kind that have not found their name.
	products, departments, categories, brands, stores, channels, attributes []*nameSearch
	// compared is a direct-mapped cache of the hashes of values whose distances were computed.
	compared []uint64
	// budget is the number of pairs of bytes that distances may still cost in the current call.
	budget int
	orders []behavior.Order
	lines  []behavior.OrderLine
}

type nameSearch struct {
	RuleName
	nearest  string
	distance int
}

const (
	// comparedValues is the size of NameFinder.compared.
	comparedValues = 1 << 18
	// customerBudget bounds the distances for one customer to about a millisecond, because a shard
	// waits for them. Further values are only checked for equality.
	customerBudget = 1 << 18
)

// NewNameFinder returns a finder for distinct names. It skips names that are too long.
func NewNameFinder(names []RuleName) *NameFinder {
	f := &NameFinder{searches: make([]nameSearch, len(names))}
	for i, n := range names {
		f.searches[i].RuleName = n
		if open := f.open(n.Kind); open != nil && !n.TooLong() {
			*open = append(*open, &f.searches[i])
		}
	}
	return f
}

func (f *NameFinder) open(kind string) *[]*nameSearch {
	return map[string]*[]*nameSearch{
		"product": &f.products, "department": &f.departments, "category": &f.categories, "brand": &f.brands,
		"store": &f.stores, "channel": &f.channels, attributeKind: &f.attributes,
	}[kind]
}

// Offer offers a value, such as the result of another finder.
func (f *NameFinder) Offer(n RuleName) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.budget = math.MaxInt
	if open := f.open(n.Kind); open != nil {
		f.offer(open, n.Name)
	}
}

func (f *NameFinder) offer(open *[]*nameSearch, value string) {
	if len(*open) == 0 || value == "" {
		return
	}
	if i := slices.IndexFunc(*open, func(s *nameSearch) bool { return s.Name == value }); i >= 0 {
		found := (*open)[i]
		found.nearest, *open = found.Name, slices.Delete(*open, i, i+1)
	}
	if len(*open) == 0 || f.budget <= 0 {
		return
	}
	if f.compared == nil {
		f.compared = make([]uint64, comparedValues)
	}
	hash := xxhash.Sum64String(value) ^ xxhash.Sum64String((*open)[0].Kind)
	if f.compared[hash%comparedValues] == hash {
		return
	}
	f.compared[hash%comparedValues] = hash
	for _, s := range *open {
		f.budget -= len(s.Name) * len(value)
		d, similar := nameDistance(s.Name, value)
		if similar && (s.nearest == "" || d < s.distance || d == s.distance && value < s.nearest) {
			s.nearest, s.distance = strings.Clone(value), d
		}
	}
}

// NeedsCustomers reports whether a name that a customer may have was not found yet.
func (f *NameFinder) NeedsCustomers() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.products)+len(f.departments)+len(f.stores)+len(f.channels)+len(f.attributes) > 0
}

// OfferCustomer offers the values of a customer's orders and the names of the attributes. It skips
// the pages of a shared ID, which may hold a million orders.
func (f *NameFinder) OfferCustomer(h behavior.History) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.budget = customerBudget
	if len(f.attributes) > 0 {
		for _, a := range h.Record.Attributes() {
			f.offer(&f.attributes, a.Key)
		}
	}
	if len(f.products)+len(f.departments)+len(f.stores)+len(f.channels) == 0 {
		return
	}
	if h.Record.Shared() {
		h.Pages = nil
	}
	f.orders = h.Orders(f.orders[:0])
	for i := range f.orders {
		o := &f.orders[i]
		f.offer(&f.stores, o.Store)
		f.offer(&f.channels, o.Channel)
		if len(f.products)+len(f.departments) == 0 {
			continue
		}
		f.lines = o.Lines(f.lines)
		for j := range f.lines {
			f.offer(&f.products, f.lines[j].ProductID)
			f.offer(&f.departments, f.lines[j].Department)
		}
	}
}

// OfferCatalogue offers the IDs, categories and brands of all products, or returns the error of
// ctx.
func (f *NameFinder) OfferCatalogue(ctx context.Context, c *catalogue.Catalogue) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.budget = math.MaxInt
	for p := range c.All() {
		if len(f.products)+len(f.categories)+len(f.brands) == 0 {
			break
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		f.offer(&f.products, p.ID)
		f.offer(&f.categories, p.Category)
		f.offer(&f.brands, p.Brand)
	}
	return nil
}

// Nearest returns for each name the name itself if it was offered, else the nearest similar value,
// or "".
func (f *NameFinder) Nearest() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := make([]string, len(f.searches))
	for i := range f.searches {
		out[i] = f.searches[i].nearest
	}
	return out
}

// Warning says that nobody has the name, and suggests the nearest one unless that is empty.
func (n RuleName) Warning(nearest string) string {
	place := "no order"
	switch {
	case n.InCatalogue():
		place = "no product in the catalogue"
	case n.Kind == attributeKind:
		place = "no customer"
	}
	remedy := "check the spelling"
	if nearest != "" {
		remedy = fmt.Sprintf("did you mean %q?", nearest)
	}
	return fmt.Sprintf("%s has the %s %.100q; %s", place, n.Kind, n.Name, remedy)
}
