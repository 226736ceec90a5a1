package api

import (
	"footfall/behavior"
	"footfall/messages"
)

// marshaler writes the JSON of the REST API, with features in the order that models take them.
var marshaler = messages.Marshaler{FeatureIndex: behavior.FeatureIndex}
