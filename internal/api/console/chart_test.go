package console

import (
	"encoding/xml"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChart(t *testing.T) {
	draw := func(theme, values string) ([]byte, error) {
		return chart(url.Values{"theme": {theme}, "values": {values}})
	}
	for _, values := range []string{"0", "0,0,0", "1.5,-2,1e9", strings.Repeat("7,", 99) + "1"} {
		svg, err := draw("dark", values)
		require.NoError(t, err, values)
		require.NoError(t, xml.Unmarshal(svg, new(struct{})), values)
	}
	for _, wrong := range [][2]string{
		{"pink", "1"},
		{"dark", ""},
		{"dark", "NaN"},
		{"dark", "1e300"},
		{"dark", "1,<b>"},
		{"dark", strings.Repeat("1,", 100) + "1"},
	} {
		_, err := draw(wrong[0], wrong[1])
		require.Error(t, err, wrong)
	}
}

func BenchmarkChart(b *testing.B) {
	query := url.Values{"theme": {"light"}, "values": {strings.Repeat("7,", 99) + "1"}}
	for b.Loop() {
		_, _ = chart(query)
	}
}
