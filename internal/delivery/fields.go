package delivery

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/messages/footfallv1"
)

// The fields that are no attributes.
const (
	emailField           = "email"
	cartField            = "cart"
	recommendationsField = "recommendations"
	newProductsField     = "new_products"
	consentsField        = "consents"
)

// recommendedProducts is the length of a list of recommendations in a call.
const recommendedProducts = 5

// message is a transition as it is sent.
type message struct {
	*footfallv1.Transition
	// fields has the chosen fields of the customer; nil if none are sent.
	fields map[string]any
	// address is the customer's e-mail address; empty if it is unknown or not needed.
	address string
}

type cartItem struct {
	ProductID string  `json:"product_id"`
	Name      string  `json:"name"`
	Quantity  float64 `json:"quantity"`
}

type recommendation struct {
	ProductID string `json:"product_id"`
	Name      string `json:"name"`
	Category  string `json:"category"`
	Brand     string `json:"brand"`
}

// readFields returns a message with the current fields of a transition's customer, and without the
// transition. They are read for each call, so the stored transitions have no copy that an erase
// would miss. An exit gets only the address, which the receiver needs to find the customer.
func (d *destination) readFields(ctx context.Context, t *footfallv1.Transition) (m message, err error) {
	wantsAddress := d.Tool != "" || slices.Contains(d.Fields, emailField)
	if t.GetChange() == audiences.Resynced || !wantsAddress && (len(d.Fields) == 0 || !isEntry(t)) {
		return m, nil
	}
	c, err := d.profile(ctx, t.GetRecordId())
	if err != nil || c == nil {
		return m, err
	}
	if d.Tool != "" && !isEntry(t) {
		if err := d.checkMergedExit(ctx, t, c); err != nil {
			return m, err
		}
	}
	m.fields = map[string]any{}
	if wantsAddress {
		ids := append([]string{c.GetCustomerId(), t.GetCustomerId(), t.GetRecordId()}, c.GetAlsoKnownAs()...)
		if !isEntry(t) { // the receiver has the ID of the entry
			ids[0], ids[1] = ids[1], ids[0]
		}
		m.address = addressOf(c.GetAttributes()[emailField], ids)
	}
	for _, name := range d.Fields {
		if name != emailField && !isEntry(t) {
			continue
		}
		switch name {
		case emailField:
			if m.address != "" {
				m.fields[name] = m.address
			}
		case cartField:
			cart := []cartItem{}
			for _, item := range c.GetCart() {
				cart = append(cart, cartItem{item.GetProductId(), item.GetName(), item.GetQuantity()})
			}
			m.fields[name] = cart
		case recommendationsField, newProductsField:
			if m.fields[name], err = d.readRecommendations(ctx, t.GetRecordId(), name == newProductsField); err != nil {
				return m, err
			}
		case consentsField:
			m.fields[name] = consentsOf(c)
		default:
			if value, ok := c.GetAttributes()[name]; ok { // null would clear a value in the receiver
				m.fields[name] = value
			}
		}
	}
	return m, nil
}

// checkMergedExit suppresses the exit of a record that was merged into a member. A mail tool knows
// both by one address, and would remove the member.
func (d *destination) checkMergedExit(ctx context.Context, t *footfallv1.Transition, person *footfallv1.Customer) error {
	isMember := slices.ContainsFunc(person.GetAudiences(), func(m *footfallv1.Membership) bool { return m.GetAudience() == t.GetAudience() })
	if !isMember || !consentsOf(person)[d.Purpose] {
		return nil
	}
	a, err := d.customers.Ask(ctx, t.GetRecordId())
	if _, unknown := errors.AsType[*actors.NotFoundError](err); unknown {
		return nil
	}
	if err == nil && a.Redirect != "" {
		return merged
	}
	return err
}

func (d *destination) readRecommendations(ctx context.Context, id string, onlyNew bool) ([]recommendation, error) {
	list, err := d.recommend(ctx, &footfallv1.RecommendRequest{CustomerId: id, New: onlyNew, Limit: recommendedProducts})
	out := []recommendation{}
	for _, p := range list.GetProducts() {
		out = append(out, recommendation{p.GetProductId(), p.GetName(), p.GetCategory(), p.GetBrand()})
	}
	return out, err
}

// consentsOf reports for each purpose that a customer has decided whether the consent holds now.
func consentsOf(c *footfallv1.Customer) map[string]bool {
	out, now := map[string]bool{}, c.GetAsOf().GetTime().AsTime()
	for _, consent := range c.GetConsents() {
		out[consent.GetPurpose()] = consent.GetGranted() && (consent.GetUntil() == nil || consent.GetUntil().AsTime().After(now))
	}
	return out
}

// addressOf returns a customer's e-mail address in lower case; "" if it is missing or malformed,
// because mail tools refuse a whole batch for one such address.
func addressOf(attribute string, ids []string) string {
	address := strings.ToLower(strings.TrimSpace(expression.Email(attribute, ids)))
	if addressForm.FindString(address) != address {
		return ""
	}
	return address
}

// complete adds the screened transition to a message. It returns a [suppression] if a mail tool
// cannot use the message.
func (d *destination) complete(m message, screened *footfallv1.Transition) (message, error) {
	m.Transition = screened
	isErased := screened.GetCause() == audiences.Erase.String()
	if isErased { // the fields may belong to a new customer with the same ID
		m.fields, m.address = nil, addressOf("", []string{screened.GetCustomerId()})
	}
	switch {
	case d.Tool == "":
		return m, nil
	case isErased && !tools[d.Tool].keepsList: // an event would create the profile again
		return m, erased
	case m.address == "":
		return m, noAddress
	}
	return m, nil
}

// encodeMessage returns a message as JSON: the transition, with the fields in "customer".
func encodeMessage(m message, encode func(*footfallv1.Transition) ([]byte, error)) ([]byte, error) {
	data, err := encode(m.Transition)
	if err != nil || m.fields == nil {
		return data, err
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal(data, &object); err != nil {
		return nil, err
	}
	if object["customer"], err = json.Marshal(m.fields); err != nil {
		return nil, err
	}
	return json.Marshal(object)
}

const (
	// testChange is the change and the cause of a test call.
	testChange = "test"
	// testAddress is in a domain that is reserved for examples.
	testAddress = "footfall-test@example.com"
)

// testMessage returns a message about an invented customer. Mail tools treat it as an exit, which
// adds nobody to a list.
func (d *destination) testMessage(now time.Time) message {
	at := timestamppb.New(now)
	m := message{address: testAddress, Transition: &footfallv1.Transition{
		Id: "test-" + rand.Text(), Audience: "test", CustomerId: "footfall-test", RecordId: "footfall-test",
		Change: testChange, Cause: testChange, Time: at, AsOf: at,
	}}
	if len(d.Fields) > 0 {
		m.fields = map[string]any{}
	}
	for _, name := range d.Fields {
		switch name {
		case emailField:
			m.fields[name] = testAddress
		case cartField:
			m.fields[name] = []cartItem{{"sku-1", "Example product", 2}}
		case recommendationsField, newProductsField:
			m.fields[name] = []recommendation{{"sku-2", "Example product", "Example category", "Example brand"}}
		case consentsField:
			m.fields[name] = map[string]bool{"email": true}
		default:
			m.fields[name] = "example"
		}
	}
	return m
}
