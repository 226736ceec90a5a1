package chaos

import (
	"fmt"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"
)

// visualize writes the checker's diagram of a customer's history to FOOTFALL_CHAOS_LOGS, and
// returns its path.
func visualize(t *testing.T, customer string, info porcupine.LinearizationInfo) string {
	t.Helper()
	dir := os.Getenv("FOOTFALL_CHAOS_LOGS")
	if dir == "" {
		return "set FOOTFALL_CHAOS_LOGS to a folder for a diagram"
	}
	require.NoError(t, os.MkdirAll(dir, 0o755))
	path := filepath.Join(dir, customer+".html")
	require.NoError(t, porcupine.VisualizePath(model, info, path))
	return path
}

// String names the orders of a change.
func (c change) String() string {
	switch first := bits.TrailingZeros64(uint64(c.adds | c.withdraws)); {
	case c.withdraws != 0:
		return fmt.Sprintf("withdrawal of %b", c.withdraws)
	case c.hides != 0:
		return fmt.Sprintf("end of %s", change{adds: c.hides})
	case first >= perCustomer:
		return fmt.Sprintf("correction %d", first-perCustomer)
	default:
		return fmt.Sprintf("order %d", first)
	}
}

// String lists the writes and reads in order of time.
func (p *record) String() string {
	type line struct {
		at   int64
		text string
	}
	var lines []line
	for c, w := range p.writes {
		lines = append(lines, line{w.called, fmt.Sprintf("%s by %d, confirmed at %.3f", c, w.client, float64(w.confirmedAt)/1e9)})
	}
	last := set(0)
	slices.SortFunc(p.reads, func(a, b read) int { return int(a.returned - b.returned) })
	for i, r := range p.reads {
		if i > 0 && i+1 < len(p.reads) && r.orders == last && p.reads[i+1].orders == last {
			continue // same answer as before and after it
		}
		note := ""
		if gone := last &^ r.orders; gone != 0 {
			note = fmt.Sprintf(", without %d orders of the previous answer", bits.OnesCount64(uint64(gone)))
		}
		last = r.orders
		lines = append(lines, line{r.returned, fmt.Sprintf("read %040b, called at %.3f by %d%s", r.orders, float64(r.called)/1e9, r.client, note)})
	}
	slices.SortStableFunc(lines, func(a, b line) int { return int(a.at - b.at) })
	var b strings.Builder
	for _, l := range lines {
		fmt.Fprintf(&b, "%9.3f %s\n", float64(l.at)/1e9, l.text)
	}
	return b.String()
}
