package main

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/messages"
)

// printJSON prints v as indented JSON.
func (a *app) printJSON(v any) error {
	if m, ok := v.(proto.Message); ok {
		raw, err := messageJSON(m)
		if err != nil {
			return err
		}
		v = raw
	}
	enc := json.NewEncoder(a.out)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// messageJSON encodes a message as the HTTP API does.
func messageJSON(m proto.Message) (json.RawMessage, error) {
	return messages.Marshaler{FeatureIndex: behavior.FeatureIndex}.Marshal(m)
}

// newTable creates a table in the style of all commands. A leading ">" in a column name aligns the column
// to the right.
func newTable(columns ...string) table.Writer {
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

func (a *app) printTable(t table.Writer) error {
	_, err := fmt.Fprintln(a.out, t.Render())
	return err
}

// count formats a whole number with thousands separators.
func count[T ~int | ~int64 | ~uint64 | ~uint32](n T) string {
	s := strconv.FormatInt(int64(n), 10)
	sign := ""
	if s[0] == '-' {
		sign, s = "-", s[1:]
	}
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return sign + s
}

// size formats a number of bytes.
func size(n uint64) string {
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	v, units := float64(n)/1024, []string{"KiB", "MiB", "GiB", "TiB"}
	for len(units) > 1 && v >= 1024 {
		v, units = v/1024, units[1:]
	}
	return fmt.Sprintf("%.1f %s", v, units[0])
}

// bar draws a share from 0 to 1 as a bar of at most width characters, padded to width.
func bar(share float64, width int) string {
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

// spark draws values as a row of small bars, scaled to the highest value.
func spark(values []float64) string {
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

// formatDuration formats a duration in one unit that fits its length.
func formatDuration(d time.Duration) string {
	switch {
	case d < 0:
		return "-" + formatDuration(-d)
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

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

// plural returns "1 shard" or "2 shards".
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%s %ss", count(n), noun)
}

func formatTime(t *timestamppb.Timestamp, loc *time.Location) string {
	if t == nil {
		return "-"
	}
	return t.AsTime().In(loc).Format("2006-01-02 15:04:05")
}

// formatValue formats whole numbers without decimals and others with three.
func formatValue(v float64) string {
	if v == math.Trunc(v) && math.Abs(v) < 1e9 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3f", v)
}

// rate formats a rate per second; small rates have one decimal.
func rate(r float64) string {
	if r > 0 && r < 10 {
		return strconv.FormatFloat(r, 'f', 1, 64)
	}
	return count(int64(r + .5))
}

func formatSeconds(s float64) string { return strconv.FormatFloat(s, 'f', 1, 64) + " s" }
