package recommend

import (
	"strings"

	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/productstats"
)

// Kind is the kind of a [Target].
type Kind string

// The kinds of targets. They have the names of the filters in expressions.
const (
	KindProduct    Kind = "product"
	KindCategory   Kind = "category"
	KindBrand      Kind = "brand"
	KindDepartment Kind = "department"
	KindStore      Kind = "store"
)

// Target is something that a customer can like: a product, a group of products, or a store.
type Target struct {
	Kind Kind
	// ID is the ID of a product or store, or the name of a group.
	ID string
}

// ParseTarget parses a product or group, such as "category:Coffee". A text that begins with no kind
// is the ID of a product.
func ParseTarget(text string) Target {
	kind, id, found := strings.Cut(text, ":")
	if k := Kind(kind); found && (k == KindProduct || k == KindCategory || k == KindBrand || k == KindDepartment) {
		return Target{k, id}
	}
	return Target{KindProduct, text}
}

// includes reports whether a line is the product, or belongs to the group.
func (t Target) includes(l *behavior.OrderLine, c *catalogue.Catalogue) bool {
	switch t.Kind {
	case KindCategory:
		product, _ := c.Get(l.ProductID)
		return product.Category == t.ID
	case KindBrand:
		product, _ := c.Get(l.ProductID)
		return product.Brand == t.ID
	case KindDepartment:
		return l.Department == t.ID
	default:
		return l.ProductID == t.ID
	}
}

// share returns the target's share of all purchases in the shop; 0 for a store, and without
// statistics.
func (t Target) share(s *productstats.Stats, c *catalogue.Catalogue) float64 {
	if s == nil || s.Purchases == 0 {
		return 0
	}
	switch t.Kind {
	case KindProduct:
		return float64(s.Get(t.ID).Purchases) / s.Purchases
	case KindCategory:
		return s.Shares(c).Category[t.ID]
	case KindBrand:
		return s.Shares(c).Brand[t.ID]
	case KindDepartment:
		return s.Shares(c).Department[t.ID]
	default:
		return 0
	}
}

// wasBought is [productstats.IsPurchase] for lines that may lack a product, which still have a
// department.
func wasBought(l *behavior.OrderLine) bool { return l.Counts() && l.Amount >= 0 }
