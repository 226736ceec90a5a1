package trackers

import (
	"math"
	"strconv"

	"github.com/valyala/fastjson"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// custom adds a custom event if the shop has listed the name of the call, and otherwise returns
// nil. A value that is no number counts as 0.
func (c *call) custom(value *fastjson.Value) *footfallv1.Custom {
	if !c.Rules.IsCustom(c.Name) {
		return nil
	}
	custom := &footfallv1.Custom{Name: c.Name, Properties: map[string]string{}}
	if v, err := strconv.ParseFloat(c.text(value), 64); err == nil && !math.IsInf(v, 0) && !math.IsNaN(v) {
		custom.Value = v
	}
	c.event(c.callID).Kind = &footfallv1.Event_Custom{Custom: custom}
	return custom
}

// trackCustom adds a listed call as a custom event, with its first properties.
func (c *call) trackCustom() {
	if custom := c.custom(c.properties.Get("value")); custom != nil {
		c.flatten(custom.Properties, "", c.properties, messages.MaxProperties)
	}
}

// structuredProperties names the members of Snowplow's structured events.
var structuredProperties = map[string]string{"se_ca": "category", "se_la": "label", "se_pr": "property"}

// structuredCustom adds a structured event of Snowplow as a custom event, if its action is listed.
func (c *call) structuredCustom() {
	custom := c.custom(c.body.Get("se_va"))
	if custom == nil {
		return
	}
	for member, name := range structuredProperties {
		if value := c.text(c.body.Get(member)); value != "" && messages.ValidAttribute(name, value) {
			custom.Properties[name] = value
		}
	}
}
