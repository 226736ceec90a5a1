package wording

import (
	"fmt"
	"math"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
)

func (w *writer) money(v float64) string {
	return humanize.FormatFloat("#,###.##", v) + " " + w.currency
}

// logMoney formats a feature that is ln(1 + money).
func (w *writer) logMoney(v float64) string { return w.money(math.Expm1(v)) }

// Chance formats a probability. It never rounds to a certainty.
func Chance(v float64) string {
	switch {
	case v < .005:
		return "under 1%"
	case v >= .995:
		return "over 99%"
	}
	return share(v)
}

func share(v float64) string { return fmt.Sprintf("%.0f%%", 100*v) }

func count(v float64) string { return humanize.Comma(int64(math.Round(v))) }

// number formats a value with at most two decimals.
func number(v float64) string { return humanize.Commaf(math.Round(100*v) / 100) }

func plural(v float64, noun string) string {
	if math.Round(v) != 1 {
		noun += "s"
	}
	return count(v) + " " + noun
}

// points formats the size of a change of a probability.
func points(change float64) string { return plural(100*math.Abs(change), "point") }

// every formats a gap in days, such as "every day" or "every 3 days".
func every(days float64) string { return "every " + strings.TrimPrefix(plural(days, "day"), "1 ") }

// span formats a time in completed days, as the console does.
func span(days float64) string {
	if days < 1 {
		return "less than a day"
	}
	return plural(math.Floor(days), "day")
}

func capitalize(s string) string {
	first, size := utf8.DecodeRuneInString(s)
	return string(unicode.ToUpper(first)) + s[size:]
}
