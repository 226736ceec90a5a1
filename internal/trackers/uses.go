package trackers

import "strings"

// use adds the events that a call means to Footfall. list has the products that the call is about, if it names several.
type use func(c *call, f *facts, list []facts)

// segmentUses has the track calls of Segment and RudderStack. Case, blanks, hyphens and underscores in their names do not matter.
var segmentUses = map[string]use{
	"Order Completed":                    (*call).purchase,
	"Order Refunded":                     (*call).refund,
	"Order Cancelled":                    (*call).void,
	"Product Added":                      (*call).cartAdd,
	"Product Removed":                    (*call).cartRemove,
	"Product Viewed":                     (*call).productView,
	"Segment Consent Preference Updated": (*call).consent,
	"Consent Management Interaction":     (*call).consent,
}

// earlierNames has other names of the same calls: the names in Segment's first specification, and another spelling.
var earlierNames = map[string]string{
	"Completed Order": "Order Completed",
	"Added Product":   "Product Added",
	"Removed Product": "Product Removed",
	"Viewed Product":  "Product Viewed",
	"Order Canceled":  "Order Cancelled",
}

// snowplowUses has Snowplow's own events: the types of ecommerce actions, the names of schemas, and those in snowplowTypes.
var snowplowUses = map[string]use{
	"transaction":         (*call).purchase,
	"refund":              (*call).refund,
	"add_to_cart":         (*call).cartAdd,
	"remove_from_cart":    (*call).cartRemove,
	"product_view":        (*call).productView,
	"page_view":           (*call).pageView,
	"screen_view":         (*call).pageView,
	"consent_preferences": (*call).consent,
}

// normalUses are the segmentUses by the [normal] form of all their names.
var normalUses = func() map[string]use {
	all := map[string]use{}
	for name, use := range segmentUses {
		all[normal(name)] = use
	}
	for earlier, name := range earlierNames {
		all[normal(earlier)] = segmentUses[name]
	}
	return all
}()

func segmentUse(name string) (use, bool) {
	if use, ok := segmentUses[name]; ok {
		return use, true
	}
	use, ok := normalUses[normal(name)]
	return use, ok
}

// normal returns a name in lower case, without blanks, hyphens and underscores.
func normal(name string) string {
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
