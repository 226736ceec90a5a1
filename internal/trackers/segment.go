package trackers

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/valyala/fastjson"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// segment reads a call of Segment's and RudderStack's SDKs.
func (c *call) segment() {
	c.setID(c.body.Get("messageId"))
	c.setCustomerIDs(c.text(c.body.Get("userId")), c.text(c.body.Get("anonymousId")))
	c.setTime("timestamp", "originalTimestamp")
	if c.envelope == nil {
		c.key = c.text(c.body.Get("writeKey"))
	}
	library := c.context("library")
	c.setLibrary(library.GetStringBytes("name"), library.GetStringBytes("version"))
	kind := c.text(c.body.Get("type"))
	if kind == "" {
		kind = c.kind
	}
	if kind != "identify" && kind != "alias" && c.guest != "" && string(library.GetStringBytes("name")) == "analytics.js" && c.sentLate() {
		c.user = ""
	}
	c.Name, c.properties = kind, c.body.Get("properties")
	switch kind {
	case "track":
		c.Name = c.text(c.body.Get("event"))
		if convert, ok := segmentConverter(c.Name); ok {
			c.url = c.page()
			f := c.readProperties(c.properties)
			convert(c, &f, c.readProducts(c.properties.Get("products")))
		}
		c.trackCustom()
	case "page", "screen":
		if c.url = c.page(); c.url == "" {
			c.url = c.text(c.body.Get("name"))
		}
		f := c.readProperties(c.properties)
		f[category] = cmp.Or(f[category], c.text(c.body.Get("category")))
		c.pageView(&f, nil)
	case "identify":
		traits := c.body.Get("traits")
		if traits == nil {
			traits = c.context("traits")
		}
		c.profile(traits)
		return
	case "alias":
		c.alias(c.normalizeID(c.text(c.body.Get("previousId"))))
	}
	if c.user != "" && string(library.GetStringBytes("name")) == "analytics-go" && string(c.body.GetStringBytes("channel")) == "server" {
		c.guest = "" // RudderStack's Go SDK gives each of these calls a random anonymous ID
	}
}

// sentLate reports whether a browser sent the call long after it was made, as after an outage.
// Segment's SDK adds the user who is logged in at the time of sending; on a shared device, that may
// be someone else. The anonymous ID is still correct.
func (c *call) sentLate() bool {
	made, _ := c.readTime(c.body.Get("timestamp"))
	sent, ok := c.readTime(c.body.Get("sentAt"))
	return ok && sent.Sub(made) > time.Second || c.body.Get("_metadata", "retryCount") != nil
}

// context returns a part of the context of the call or, as Segment's Go SDK sends it, of the whole
// request.
func (c *call) context(name string) *fastjson.Value {
	if v := c.body.Get("context", name); v != nil {
		return v
	}
	return c.envelope.Get("context", name)
}

// page returns the address of the page on which a browser has made the call.
func (c *call) page() string {
	if url := c.text(c.properties.Get("url")); url != "" {
		return url
	}
	return c.text(c.context("page").Get("url"))
}

// readProducts reads the products of a call. PHP writes lists with gaps as objects, and tag
// managers write them as text.
func (c *call) readProducts(v *fastjson.Value) []propertyValues {
	if v == nil {
		return nil
	}
	list := c.products[:0]
	switch v.Type() {
	case fastjson.TypeArray:
		all := v.GetArray()
		for _, v := range all[:min(len(all), messages.MaxLines+1)] { // the validator refuses more
			list = append(list, c.readProperties(v))
		}
	case fastjson.TypeObject:
		v.GetObject().Visit(func(_ []byte, v *fastjson.Value) {
			if v.Type() == fastjson.TypeObject && len(list) <= messages.MaxLines {
				list = append(list, c.readProperties(v))
			}
		})
		if len(list) == 0 {
			list = append(list, c.readProperties(v))
		}
	case fastjson.TypeString:
		if v, err := parse(&c.eventParser, v.GetStringBytes()); err == nil && v.Type() != fastjson.TypeString {
			return c.readProducts(v)
		}
	default: // no products
	}
	c.products = list
	return list
}

// profile adds the traits of a person as attributes. Nested traits get names such as address.city.
// A trait that is not a valid attribute is skipped.
func (c *call) profile(traits *fastjson.Value) {
	attributes := map[string]string{}
	c.flatten(attributes, "", traits, messages.MaxAttributes)
	if len(attributes) > 0 {
		c.event(c.callID).Kind = &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: attributes}}
	}
}

// flatten adds the members of an object that are valid attributes, until there are limit.
func (c *call) flatten(to map[string]string, prefix string, object *fastjson.Value, limit int) {
	object.GetObject().Visit(func(key []byte, v *fastjson.Value) {
		if len(to) == limit || len(prefix)+len(key) > messages.MaxAttributeKey {
			return
		}
		name, value := prefix+string(key), c.text(v)
		if v.Type() == fastjson.TypeObject {
			c.flatten(to, name+".", v, limit)
			return
		}
		removes := v.Type() == fastjson.TypeNull || v.Type() == fastjson.TypeString
		if (value != "" || removes) && messages.ValidAttribute(name, value) {
			to[name] = value
		}
	})
}

// alias merges a previous ID into the user. It is the anonymous ID of a guest or, from a server,
// possibly one of the shop's own IDs.
func (c *call) alias(previous string) {
	if previous == "" || c.user == "" || c.guest == guestID(previous) { // identifyGuests merges them
		return
	}
	c.addIdentify(guestID(previous), &c.person)
	if previous = messages.NormalizeID(previous); !c.Browser && previous != c.user {
		c.addIdentify(previous, &c.person).Revision = nil // the API lets it merge two known customers, if the key has the role
	}
}

// consent adds a visitor's consent choices, one event for each purpose.
func (c *call) consent(*propertyValues, []propertyValues) {
	choices := map[string]bool{}
	choose := func(purposes []*fastjson.Value, granted bool) {
		for _, v := range purposes {
			choices[c.text(v)] = granted
		}
	}
	c.context("consent").GetObject("categoryPreferences").Visit(func(purpose []byte, v *fastjson.Value) { // Segment
		choices[string(purpose)] = c.text(v) == "true"
	})
	management := c.context("consentManagement") // RudderStack
	choose(management.GetArray("allowedConsentIds"), true)
	choose(management.GetArray("deniedConsentIds"), false)
	switch scopes := c.properties.GetArray("consentScopes"); c.text(c.properties.Get("eventType")) { // Snowplow
	case "allow_all", "allow_selected", "implicit_consent":
		choose(scopes, true)
	case "deny_all", "withdrawn", "expired":
		choose(scopes, false)
	}
	purposes := slices.Sorted(maps.Keys(choices))
	for _, purpose := range purposes[:min(len(purposes), messages.MaxAttributes)] { // the maximum in a customer's record
		if purpose != "" && len(purpose) <= messages.MaxPurpose {
			c.event(c.callID + "-" + purpose).Kind = &footfallv1.Event_Consent{Consent: &footfallv1.Consent{Purpose: purpose, Granted: new(choices[purpose])}}
		}
	}
}
