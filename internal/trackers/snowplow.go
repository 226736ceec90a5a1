package trackers

import (
	"bytes"
	"encoding/base64"
	"strings"

	"github.com/valyala/fastjson"

	"footfall/messages"
)

// snowplowTypes has the names of the events that have no schema.
var snowplowTypes = map[string]string{"pv": "page_view", "pp": "page_ping", "tr": "transaction", "ti": "transaction_item"}

// readItems reads the items of legacy transactions, which are separate events in the same request.
func (d *decoder) readItems(parts [][]byte) {
	var (
		r      reader
		parser fastjson.Parser
	)
	for _, part := range parts {
		if len(part) > maxCallBytes || !bytes.Contains(part, []byte(`"ti_id"`)) {
			continue
		}
		if v, err := parse(&parser, part); err == nil {
			if d.items == nil {
				d.items = map[string][]propertyValues{}
			}
			if id := r.text(v.Get("ti_id")); len(d.items[id]) <= messages.MaxLines {
				d.items[id] = append(d.items[id], r.readProperties(v))
			}
		}
	}
}

// snowplow reads an event of Snowplow's trackers.
func (c *call) snowplow() {
	c.setID(c.body.Get("eid"))
	c.setTime("ttm", "dtm")
	c.setLibrary([]byte("snowplow"), c.body.GetStringBytes("tv"))
	c.key, c.url = c.text(c.body.Get("aid")), c.text(c.body.Get("url"))
	contexts := c.parseNested(&c.contextParser, "co", "cx").GetArray("data")
	user, guest := c.text(c.body.Get("uid")), c.text(c.body.Get("duid"))
	if guest == "" {
		guest = c.text(entity(contexts, "client_session").Get("userId")) // an app
	}
	if shopper := entity(contexts, "user"); user == "" && !shopper.GetBool("is_guest") {
		user = c.text(shopper.Get("id")) // of the ecommerce plugin
	}
	c.setCustomerIDs(user, guest)

	var list []propertyValues
	c.properties = c.body
	switch code := c.text(c.body.Get("e")); code {
	case "se":
		c.Name = c.text(c.body.Get("se_ac"))
		c.structuredCustom()
		return
	case "ue":
		event := c.parseNested(&c.eventParser, "ue_pr", "ue_px").Get("data")
		schema, own := schemaOf(event)
		c.Name, c.properties = schema, event.Get("data")
		if !own {
			c.trackCustom()
			return
		}
		if schema == "snowplow_ecommerce_action" {
			c.Name = c.text(c.properties.Get("type"))
			c.properties = entity(contexts, c.Name)
			list = c.products[:0]
			for _, v := range contexts {
				if name, own := schemaOf(v); own && name == "product" {
					list = append(list, c.readProperties(v.Get("data")))
				}
			}
			c.products = list
		}
		c.trackCustom()
	default:
		c.Name = snowplowTypes[code]
		list = c.items[c.text(c.body.Get("tr_id"))]
	}
	if convert, ok := snowplowConverters[c.Name]; ok {
		f := c.readProperties(c.properties)
		splitRevenue(&f)
		convert(c, &f, list)
	}
}

// splitRevenue converts Snowplow's revenue, which includes tax and shipping, to Segment's total and
// revenue.
func splitRevenue(f *propertyValues) {
	if v, ok := parseAmount(f[revenue]); ok {
		f[total], f[revenue] = f[revenue], messages.FormatMoney(v-min(max(0, v), parseCharge(f[tax])+parseCharge(f[shipping])))
	}
}

// parseNested parses JSON that is embedded in a string of the event: plain, or base64url with or
// without padding.
func (c *call) parseNested(p *fastjson.Parser, plain, encoded string) *fastjson.Value {
	raw := c.body.GetStringBytes(plain)
	if raw == nil {
		text := bytes.TrimRight(c.body.GetStringBytes(encoded), "=")
		raw = make([]byte, base64.RawURLEncoding.DecodedLen(len(text)))
		n, err := base64.RawURLEncoding.Decode(raw, text)
		if err != nil {
			return nil
		}
		raw = raw[:n]
	}
	v, err := parse(p, raw)
	if err != nil {
		return nil
	}
	return v
}

// schemaOf returns the name in a schema such as
// iglu:com.snowplowanalytics.snowplow/client_session/jsonschema/1-0-1. own reports whether it is
// one of Snowplow's; shops have others of the same names.
func schemaOf(v *fastjson.Value) (name string, own bool) {
	vendor, rest, _ := strings.Cut(string(v.GetStringBytes("schema")), "/")
	name, _, _ = strings.Cut(rest, "/")
	return name, strings.HasPrefix(vendor, "iglu:com.snowplowanalytics.")
}

// entity returns the data of the first context with a schema of Snowplow's, nil without one.
func entity(contexts []*fastjson.Value, schema string) *fastjson.Value {
	for _, v := range contexts {
		if name, own := schemaOf(v); own && name == schema {
			return v.Get("data")
		}
	}
	return nil
}
