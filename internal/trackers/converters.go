package trackers

import "strings"

// converter adds the events that a call maps to. list has the call's products, if it has a list.
type converter func(c *call, f *propertyValues, list []propertyValues)

// segmentConverters maps the names of Segment's and RudderStack's track calls. Case, spaces,
// hyphens and underscores in the names are ignored.
var segmentConverters = map[string]converter{
	"Order Completed":                    (*call).purchase,
	"Order Refunded":                     (*call).refund,
	"Order Cancelled":                    (*call).void,
	"Product Added":                      (*call).cartAdd,
	"Product Removed":                    (*call).cartRemove,
	"Product Viewed":                     (*call).productView,
	"Segment Consent Preference Updated": (*call).consent,
	"Consent Management Interaction":     (*call).consent,
}

// segmentAliases maps other names of the same calls: the names in Segment's first specification,
// and a variant spelling.
var segmentAliases = map[string]string{
	"Completed Order": "Order Completed",
	"Added Product":   "Product Added",
	"Removed Product": "Product Removed",
	"Viewed Product":  "Product Viewed",
	"Order Canceled":  "Order Cancelled",
}

// snowplowConverters maps Snowplow's own events: ecommerce action types, schema names, and the
// values of snowplowTypes.
var snowplowConverters = map[string]converter{
	"transaction":         (*call).purchase,
	"refund":              (*call).refund,
	"add_to_cart":         (*call).cartAdd,
	"remove_from_cart":    (*call).cartRemove,
	"product_view":        (*call).productView,
	"page_view":           (*call).pageView,
	"screen_view":         (*call).pageView,
	"consent_preferences": (*call).consent,
}

// normalizedConverters has the segmentConverters under the normalized form of all their names.
var normalizedConverters = func() map[string]converter {
	all := map[string]converter{}
	for name, convert := range segmentConverters {
		all[normalizeName(name)] = convert
	}
	for earlier, name := range segmentAliases {
		all[normalizeName(earlier)] = segmentConverters[name]
	}
	return all
}()

func segmentConverter(name string) (converter, bool) {
	if convert, ok := segmentConverters[name]; ok {
		return convert, true
	}
	convert, ok := normalizedConverters[normalizeName(name)]
	return convert, ok
}

// normalizeName returns a name in lower case, without blanks, hyphens and underscores.
func normalizeName(name string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ' || r == '_' || r == '-':
			return -1
		case 'A' <= r && r <= 'Z':
			return r + 'a' - 'A'
		}
		return r
	}, name)
}
