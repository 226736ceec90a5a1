package input

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/lexicon"
)

// proposeCustomers derives the mapping of a table of customers without orders.
func (in *Input) proposeCustomers() {
	t := in.main
	id, email := t.customerColumn(), t.column("email")
	switch {
	case email == "" || email == id:
	case slices.Contains(t.Columns, "Total Spent") && slices.Contains(t.Columns, "Tax Exempt"): // Shopify's orders have no other ID
		id = email
	default:
		in.warn("%s identifies the customers. If your orders name them by %s, write that as columns.customer in a mapping.", id, email)
	}
	in.Mapping = &orders.Mapping{Columns: orders.Columns{Customer: namesOf(id), Time: namesOf(t.changeTime())}}
	in.addAttributes(t)
}

// addCustomers adds the columns of a table of customers to the mapping of orders.
func (in *Input) addCustomers(t *table) {
	m, from := in.Mapping, t.joined.From
	c := &m.Columns
	person := t.column("customer id")
	switch {
	case person != t.joined.Key && mentions(person, "unique"):
		c.Customer = namesOf(t.nameOf(person), from)
		m.Evidence = append(m.Evidence, fmt.Sprintf("%s identifies the person, who may have several values of %s.", t.nameOf(person), from))
	case len(c.Customer) == 0:
		c.Customer = namesOf(from)
	case !slices.Contains(c.Customer, from) && slices.Contains(t.Columns, c.Customer[0]):
		c.Customer = slices.Insert(c.Customer, 1, t.nameOf(c.Customer[0]))
	}
	in.addAttributes(t)
}

// Limits of proposed attributes. The shop's own events need room, too.
const (
	maxAttributes     = 32
	maxAttributeName  = 64
	maxAttributeValue = 256
)

var (
	secretName  = regexp.MustCompile(`passw|pwd|token|secret|salt|hash|iban|\bssn\b|credit card|\bcvv\b|\bcvc\b|\bpin\b|\bnotes?\b|secure key|api key`)
	refusalName = regexp.MustCompile(`unsub|opt(ed)? ?out|\bno\b|\bnot\b|\bkeine?\b|abgemeldet|abmeld|sperre|desinscri|\bbaja\b|refus|declin`)
)

// addAttributes makes the columns of a table of customers attributes and consent.
func (in *Input) addAttributes(t *table) {
	m := in.Mapping
	add := func(to *map[string]orders.Names, key, column string) {
		if *to == nil {
			*to = map[string]orders.Names{}
		}
		(*to)[key] = namesOf(append((*to)[key], t.nameOf(column))...)
	}
	email, purposes := t.column("email"), map[string]bool{}
	if email != "" {
		add(&m.Attributes, "email", email)
	}
	for _, column := range t.Columns {
		name := lexicon.Normalize(column)
		key := strings.ReplaceAll(name, " ", "_")
		purpose := "email"
		if slices.Contains(strings.Fields(name), "sms") {
			purpose = "sms"
		}
		refusal := refusalName.MatchString(name)
		switch {
		case column == email, len(t.values(column)) == 0, slices.Contains(slices.Concat(m.Columns.Customer, m.Columns.Time), t.nameOf(column)),
			t.joined != nil && column == t.joined.Key, isBareID(column), fit(column, "customer id") > 0:
		case !refusal && !purposes[purpose] && fit(strings.ReplaceAll(name, "sms", ""), "consent") > 0 && t.distinct(column) <= 8:
			add(&m.Consent, purpose, column)
			if purposes[purpose] = true; purpose == "email" { // as for orders, so that neither outlives the other
				add(&m.Attributes, orders.AcceptsMarketing, column)
			}
		case secretName.MatchString(name), key == "", len(key) > maxAttributeName, len(m.Attributes) >= maxAttributes,
			t.share(column, func(v []byte) bool { return len(v) > maxAttributeValue }) > 0:
		default:
			add(&m.Attributes, key, column)
			if strings.Contains(name, "unsub") || strings.Contains(key, "opt_out") || refusal && mentions(column, "consent", "email") {
				in.warn("%s seems to say who refuses messages. It becomes the attribute %s, but no consent.", column, key)
			}
		}
	}
}

// distinct returns the number of a column's different values in the sample.
func (t *table) distinct(column string) int {
	seen := map[string]bool{}
	for _, v := range t.values(column) {
		seen[string(v)] = true
	}
	return len(seen)
}

var (
	changeName = regexp.MustCompile(`^(date |last )?(updated|modified|changed)( at| on| date)?$`)
	isoDate    = regexp.MustCompile(`^\d{4}-\d\d-\d\d`)
)

// changeTime returns the column that says when a row was last changed, or "". The day of signing up
// is no such time: an address may be newer.
func (t *table) changeTime() string {
	for _, column := range t.Columns {
		if changeName.MatchString(lexicon.Normalize(column)) && t.share(column, isoDate.Match) == 1 {
			return column
		}
	}
	return ""
}
