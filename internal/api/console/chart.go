package console

import (
	"bytes"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/go-analyze/charts"
)

// The limits and the size of a chart. Drawing the largest one takes about a millisecond.
const (
	maxBars                 = 100
	chartWidth, chartHeight = 1000, 130
)

// themes are the colours of the bars, as in style.css.
var themes = map[string]charts.ColorPalette{
	"light": theme(charts.ColorRGB(0x09, 0x69, 0x5f)),
	"dark":  theme(charts.ColorRGB(0x45, 0xc4, 0xb3)),
}

func theme(bars charts.Color) charts.ColorPalette {
	return charts.MakeTheme(charts.ThemeOption{BackgroundColor: charts.ColorTransparent, SeriesColors: []charts.Color{bars}})
}

// serveChart draws the numbers in the query string as a bar chart:
//
//	/console/chart.svg?theme=dark&values=3,1.5,4
//
// Each bar takes the same share of the width, so that the page can place labels and tooltips.
func serveChart(w http.ResponseWriter, r *http.Request) {
	svg, err := chart(r.URL.Query())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.Header().Set("Cache-Control", "private, max-age=86400")
	w.Header().Set("Content-Type", "image/svg+xml")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'") // opened by itself, the image is a document
	w.Header().Set("X-Content-Type-Options", "nosniff")
	_, _ = w.Write(svg) // the client may be gone
}

func chart(query url.Values) ([]byte, error) {
	palette, ok := themes[query.Get("theme")]
	if !ok {
		return nil, fmt.Errorf("theme: %q is unknown: use light or dark", query.Get("theme"))
	}
	numbers := strings.Split(query.Get("values"), ",")
	if len(numbers) > maxBars {
		return nil, fmt.Errorf("values: there are %d, more than %d", len(numbers), maxBars)
	}
	values := make([]float64, len(numbers))
	for i, number := range numbers {
		var err error
		values[i], err = strconv.ParseFloat(number, 64)
		if err != nil || math.IsNaN(values[i]) || math.Abs(values[i]) > 1e15 {
			return nil, fmt.Errorf("values: %q is not a number that can be drawn", number)
		}
	}

	painter := charts.NewPainter(charts.PainterOptions{OutputFormat: charts.ChartOutputSVG, Width: chartWidth, Height: chartHeight, Theme: palette})
	options := charts.NewBarChartOptionWithData([][]float64{values})
	options.Theme = palette
	options.Padding = charts.Box{Top: 2, IsSet: true}
	options.BarSize = 0.72
	options.CategoryAxis.Show = new(false)
	options.ValueAxis = []charts.ValueAxisOption{{Show: new(false), Min: new(min(0, slices.Min(values)))}}
	if err := painter.BarChart(options); err != nil {
		return nil, err
	}
	svg, err := painter.Bytes()
	// The image takes any width that the page gives it.
	return bytes.Replace(svg, []byte("<svg "), []byte(`<svg preserveAspectRatio="none" `), 1), err
}
