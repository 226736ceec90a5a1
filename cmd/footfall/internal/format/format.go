// Package format formats numbers, times and tables for a terminal.
package format

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// JSON encodes a message as the HTTP API does.
func JSON(m proto.Message) (json.RawMessage, error) {
	return messages.Marshaler{FeatureIndex: behavior.FeatureIndex}.Marshal(m)
}

// NewTable creates a table in the style of all commands. A leading ">" in a column name aligns the
// column to the right.
func NewTable(columns ...string) table.Writer {
	t := table.NewWriter()
	style := table.StyleLight
	style.Options = table.Options{SeparateHeader: true, SeparateFooter: true}
	style.Box.PaddingLeft, style.Box.PaddingRight = "", "  "
	style.Format = table.FormatOptions{Header: text.FormatDefault, Footer: text.FormatDefault, Row: text.FormatDefault}
	style.Color.Header = text.Colors{text.Bold}
	style.Color.Footer = text.Colors{text.Bold}
	t.SetStyle(style)
	header := make(table.Row, len(columns))
	configs := make([]table.ColumnConfig, 0, len(columns))
	for i, name := range columns {
		name, right := strings.CutPrefix(name, ">")
		header[i] = name
		if right {
			configs = append(configs, table.ColumnConfig{Number: i + 1, Align: text.AlignRight, AlignHeader: text.AlignRight, AlignFooter: text.AlignRight})
		}
	}
	t.AppendHeader(header)
	t.SetColumnConfigs(configs)
	t.SuppressTrailingSpaces()
	return t
}

// Count formats a whole number with thousands separators.
func Count[T ~int | ~int64 | ~uint64 | ~uint32](n T) string {
	return humanize.Comma(int64(n))
}

// Bytes formats a size, such as "4.0 MiB".
func Bytes(n uint64) string { return humanize.IBytes(n) }

// Bar draws a share from 0 to 1 as a bar of at most width characters, padded to width.
func Bar(share float64, width int) string {
	if math.IsNaN(share) {
		share = 0
	}
	eighths := int(math.Round(min(max(share, 0), 1) * float64(width) * 8))
	s := strings.Repeat("█", eighths/8)
	if rest := eighths % 8; rest > 0 {
		s += string([]rune(" ▏▎▍▌▋▊▉")[rest])
	}
	return s + strings.Repeat(" ", width-text.StringWidthWithoutEscSequences(s))
}

// Sparkline draws values as a row of small bars, scaled to the highest value.
func Sparkline(values []float64) string {
	high := 0.
	for _, v := range values {
		high = max(high, v)
	}
	var s strings.Builder
	for _, v := range values {
		if v <= 0 || high == 0 {
			s.WriteRune('·')
			continue
		}
		s.WriteRune([]rune("▁▂▃▄▅▆▇█")[min(int(v/high*8), 7)])
	}
	return s.String()
}

// Duration formats a duration in one unit that fits its length.
func Duration(d time.Duration) string {
	switch {
	case d < 0:
		return "-" + Duration(-d)
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.0f h", d.Hours())
	default:
		return fmt.Sprintf("%.0f d", d.Hours()/24)
	}
}

// OneLine replaces each run of white space with one space.
func OneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

// Product returns "Mug (sku-1)", or only the ID of a product that has no other name.
func Product(id, name string) string {
	if name == "" || name == id {
		return id
	}
	return name + " (" + id + ")"
}

// Plural returns "1 shard" or "2 shards".
func Plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%s %ss", Count(n), noun)
}

// Time formats a timestamp in a time zone, or returns "-" for nil.
func Time(t *timestamppb.Timestamp, loc *time.Location) string {
	if t == nil {
		return "-"
	}
	return t.AsTime().In(loc).Format("2006-01-02 15:04:05")
}

// Value formats whole numbers without decimals and others with three.
func Value(v float64) string {
	if v == math.Trunc(v) && math.Abs(v) < 1e9 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3f", v)
}

// Rate formats a rate per second; small rates have one decimal.
func Rate(r float64) string {
	if r > 0 && r < 10 {
		return strconv.FormatFloat(r, 'f', 1, 64)
	}
	return Count(int64(r + .5))
}

// Seconds formats seconds with one decimal.
func Seconds(s float64) string { return strconv.FormatFloat(s, 'f', 1, 64) + " s" }

// ClockName returns the name of a clock mode as the configuration spells it.
func ClockName(m footfallv1.ClockMode) string {
	return strings.ToLower(strings.TrimPrefix(m.String(), "CLOCK_MODE_"))
}

// Timezone returns the cluster's time zone, or UTC if this machine does not know the zone.
func Timezone(c *footfallv1.Cluster) *time.Location {
	if loc, err := time.LoadLocation(c.GetTimezone()); err == nil {
		return loc
	}
	return time.UTC
}

// Printable quotes text that contains control characters. Such text comes from publishers, and a
// terminal would interpret it.
func Printable(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }) {
		return strconv.Quote(s)
	}
	return s
}

// Days formats a number of days to follow "every".
func Days(v float64) string {
	if v < 1.5 {
		return "day"
	}
	return fmt.Sprintf("%.0f days", v)
}
