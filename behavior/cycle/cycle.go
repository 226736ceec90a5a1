// Package cycle derives a shop's purchase cycle, the horizons of its forecasts and its money
// thresholds from the orders of its customers. It is pure, as package behavior is.
//
// Add customers to a [Sample], and call [Sample.Choose]. The reasons for the rules are in
// docs/design/decisions/horizons.md.
package cycle

import (
	"fmt"
	"strconv"
)

// Horizons are the periods of a shop's forecasts, in days.
type Horizons struct {
	// Cycle is the typical time between two shopping days of a customer.
	Cycle int `json:"cycle"`
	// Long is the time within which most returning customers are back: the period of the chance to
	// return. It is longer than Cycle and than [Horizons.Short].
	Long int `json:"long"`
}

// Default are the horizons of a shop without orders. They suit a grocer.
var Default = Horizons{Cycle: 7, Long: 28}

// Short returns the period of the chance to buy soon: the cycle, but at least a week, so that the
// weekday does not matter.
func (h Horizons) Short() int { return max(week, h.Cycle) }

const week = 7

// The bounds of the long horizon and of the cycle, in days.
const (
	MinHorizon = 14
	MaxHorizon = 730
	MaxCycle   = 365
)

// Settings override the derived horizons, in days; 0 derives a value. If both are set, Horizon must
// be longer than Cycle.
type Settings struct {
	Cycle   int `json:"cycle,omitempty"`
	Horizon int `json:"horizon,omitempty"`
}

// Apply returns the horizons that result from the settings and the derived horizons. A cycle alone
// makes the horizon four cycles long, but no longer than a year unless two cycles are. A horizon
// alone limits the cycle to half of it.
func (s Settings) Apply(derived Horizons) Horizons {
	switch {
	case s.Cycle > 0 && s.Horizon > 0:
		return Horizons{s.Cycle, s.Horizon}
	case s.Cycle > 0:
		return Horizons{s.Cycle, max(MinHorizon, 2*s.Cycle, min(4*s.Cycle, steps[len(steps)-1]))}
	case s.Horizon > 0:
		return Horizons{min(derived.Cycle, s.Horizon/2), s.Horizon}
	default:
		return derived
	}
}

// Basis says where a shop's horizons come from.
type Basis string

// The values of [Basis].
const (
	// NoOrders means that the horizons are the default ones.
	NoOrders Basis = "no_orders"
	// FewRepeats means that too few customers have come back to measure the cycle.
	FewRepeats Basis = "few_repeats"
	// ShortHistory means that the history is too short to show the longer gaps.
	ShortHistory Basis = "short_history"
	// Gaps means that the horizons follow the gaps between shopping days.
	Gaps Basis = "gaps"
	// Setting means that [Settings] override the derived horizons.
	Setting Basis = "setting"
)

// Shop has the periods and amounts that suit a shop, and the measurements behind them.
type Shop struct {
	Horizons
	Basis Basis `json:"basis"`
	// Derived are the horizons without the settings.
	Derived Horizons `json:"derived"`
	// OrderValue is about the median of the buyers' average orders, and TopSpend about the lifetime
	// spend that a fifth of the buyers reach. Both are in units of the currency, and at most the
	// exact values; 0 if nobody has paid anything.
	OrderValue float64 `json:"order_value"`
	TopSpend   float64 `json:"top_spend"`

	// MedianGap and LongGap are the estimated days within which half, and four fifths, of the
	// returning customers are back; 0 if too few have come back.
	MedianGap int `json:"median_gap"`
	LongGap   int `json:"long_gap"`
	// Buyers counts the customers of the sample, RepeatBuyers the ones with two shopping days.
	Buyers       int `json:"buyers"`
	RepeatBuyers int `json:"repeat_buyers"`
	// HistoryDays is the length of the order history, and LastDay its end: see [EndOfHistory].
	HistoryDays int   `json:"history_days"`
	LastDay     int32 `json:"last_day"`
}

// Describe says in a few sentences which horizons were chosen, and why.
func (s *Shop) Describe() string {
	cycle, horizon := FormatDays(s.Cycle), FormatDays(s.Long)
	chosen := fmt.Sprintf("The purchase cycle is %s, and forecasts look %s ahead", cycle, horizon)
	measured := fmt.Sprintf("half of the customers who come back do so within %s, and four in five within %s", countOf(s.MedianGap, "day"), countOf(s.LongGap, "day"))
	switch {
	case s.Basis == Setting && s.MedianGap > 0:
		return fmt.Sprintf("%s, by the node's settings. The orders suggest %s and %s: %s.", chosen, FormatDays(s.Derived.Cycle), FormatDays(s.Derived.Long), measured)
	case s.Basis == Setting:
		return chosen + ", by the node's settings."
	case s.Basis == Gaps:
		return chosen + ": " + measured + "."
	case s.Basis == ShortHistory:
		return fmt.Sprintf("%s for now. The orders cover only %s, so both may change. By estimate, %s.", chosen, countOf(s.HistoryDays, "day"), measured)
	case s.Basis == FewRepeats:
		return fmt.Sprintf("%s for now. Both are assumed, because too few customers have bought again: %d of %d.", chosen, s.RepeatBuyers, s.Buyers)
	default:
		return chosen + " for now. Both are defaults until the shop's orders have been measured."
	}
}

// FormatDays returns a period for people, such as "7 days", "4 weeks" or "6 months". It uses months
// only for multiples of a quarter of a year.
func FormatDays(days int) string {
	const quarter = 13 * week
	switch {
	case days > 0 && days%quarter == 0 && days <= 8*quarter:
		return countOf(3*days/quarter, "month")
	case days > 0 && days%(4*quarter) == 0:
		return countOf(days/(4*quarter), "year")
	case days > week && days%week == 0:
		return countOf(days/week, "week")
	default:
		return countOf(days, "day")
	}
}

func countOf(n int, unit string) string {
	if n != 1 {
		unit += "s"
	}
	return strconv.Itoa(n) + " " + unit
}
