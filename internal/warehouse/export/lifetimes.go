package export

import (
	"encoding/csv"
	"io"

	"footfall/behavior"
)

// Summary is the input for models of customer lifetime value. It has the columns of the summary in
// the Python package lifetimes, which does not count the first purchase.
type Summary struct {
	CustomerID string
	// Frequency is the number of shopping days after the first.
	Frequency uint64
	// Recency is the time from the first to the last shopping day, and T from the first one to the
	// end of the observation. [Summaries] sets the unit.
	Recency, T float64
	// MonetaryValue is the mean spend per shopping day after the first; 0 without such days.
	MonetaryValue float64
}

// Summaries returns the summary of each customer with a purchase up to the end of day, in order of
// ID. unit is in days: 1, or 7 for weeks.
func Summaries(f *Fold, day int32, unit float64) []Summary {
	var all []Summary
	for id, rec := range f.Customers() {
		if l := rec.Lifetime(); l.Purchases > 0 {
			s := summarize(l, day, unit)
			s.CustomerID = id
			all = append(all, s)
		}
	}
	return all
}

func summarize(l behavior.Lifetime, day int32, unit float64) Summary {
	s := Summary{
		Frequency: l.ShoppingDays - 1,
		Recency:   float64(l.LastShoppingDay-l.FirstShoppingDay) / unit,
		T:         float64(day-l.FirstShoppingDay) / unit,
	}
	if s.Frequency > 0 {
		s.MonetaryValue = float64(l.Spend-l.FirstDaySpend) / 10_000 / float64(s.Frequency)
	}
	return s
}

// WriteSummaries writes summaries as CSV with a header.
func WriteSummaries(w io.Writer, all []Summary) error {
	c := csv.NewWriter(w)
	// The writer keeps the first error, and Error returns it.
	_ = c.Write([]string{"customer_id", "frequency", "recency", "T", "monetary_value"})
	for _, s := range all {
		_ = c.Write([]string{s.CustomerID, number(float64(s.Frequency)), number(s.Recency), number(s.T), number(s.MonetaryValue)})
	}
	c.Flush()
	return c.Error()
}
