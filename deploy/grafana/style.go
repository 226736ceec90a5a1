package grafana

import (
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
)

// The palette of Okabe and Ito without black: people with any colour vision can distinguish these
// colours.
const (
	blue      = "#0072B2"
	orange    = "#E69F00"
	vermilion = "#D55E00"
	sky       = "#56B4E9"
	green     = "#009E73"
	yellow    = "#F0E442"
	purple    = "#CC79A7"
	grey      = "#8E8E8E"
)

// The colours of thresholds.
const (
	well  = blue
	watch = orange
	wrong = vermilion
)

// palette holds the colours in the order in which the queries of a panel get them.
var palette = []string{blue, orange, green, purple, sky, vermilion, yellow, grey}

// Grafana's names of units.
const (
	unitShort   = "short"
	unitSeconds = "s"
	unitBytes   = "bytes"
	unitShare   = "percentunit"
	unitEvents  = "eps"
	unitRows    = "rowsps"
	unitCalls   = "reqps"
	unitMessage = "mps"
	unitGrouped = "locale" // with separators of thousands
	unitHourly  = "suffix:per hour"
	unitCores   = "suffix:cores"
)

// step is a threshold: values from there on have this colour.
type step struct {
	from  float64
	color string
}

// thresholds sets colours by value: first below the first step.
func thresholds(first string, steps ...step) *dashboard.ThresholdsConfig {
	c := &dashboard.ThresholdsConfig{Mode: dashboard.ThresholdsModeAbsolute, Steps: []dashboard.Threshold{{Color: first}}}
	for _, s := range steps {
		c.Steps = append(c.Steps, dashboard.Threshold{Value: new(s.from), Color: s.color})
	}
	return c
}

// state is a word and a colour for a value.
type state struct{ value, word, color string }

func mappings(states []state) []dashboard.ValueMapping {
	m := &dashboard.ValueMap{Type: dashboard.MappingTypeValueToText, Options: map[string]dashboard.ValueMappingResult{}}
	for i, s := range states {
		m.Options[s.value] = dashboard.ValueMappingResult{Text: new(s.word), Color: new(s.color), Index: new(int32(i))}
	}
	return []dashboard.ValueMapping{{ValueMap: m}}
}

// noData is the text of a number that is missing.
const noData = "no data"

// noDataMappings show a missing number in grey. Otherwise it would have the first threshold's colour.
func noDataMappings() []dashboard.ValueMapping {
	return []dashboard.ValueMapping{{SpecialValueMap: &dashboard.SpecialValueMap{
		Type: dashboard.MappingTypeSpecialValue,
		Options: dashboard.DashboardSpecialValueMapOptions{
			Match: dashboard.SpecialValueMatchNullAndNan, Result: dashboard.ValueMappingResult{Text: new(noData), Color: new(grey), Index: new(int32(0))},
		},
	}}}
}

// upOrOut returns the states of a gauge that is 1 while something works, and else 0.
func upOrOut(up, out string) []state { return []state{{"1", up, well}, {"0", out, wrong}} }

func fixed(color string) dashboard.DynamicConfigValue {
	return dashboard.DynamicConfigValue{Id: "color", Value: map[string]any{"mode": "fixed", "fixedColor": color}}
}
