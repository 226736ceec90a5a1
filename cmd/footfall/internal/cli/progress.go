package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/schollz/progressbar/v3"

	"footfall/cmd/footfall/internal/format"
)

// Progress reports the progress of a command on standard error: as a bar on a terminal, otherwise
// as a line every few seconds. It is not safe for concurrent use.
type Progress struct {
	w        io.Writer
	label    string
	bar      *progressbar.ProgressBar // nil if w is not a terminal
	total    int64
	now      func() time.Time
	start    time.Time
	lastLine time.Time
}

// lineInterval is the time between two lines.
const lineInterval = 5 * time.Second

// NewProgress starts a progress report; total is -1 if it is unknown.
func (a *App) NewProgress(label string, total int64) *Progress {
	return a.NewProgressOf(label, total, "events")
}

// NewProgressOf is NewProgress for another unit than events.
func (a *App) NewProgressOf(label string, total int64, unit string) *Progress {
	p := &Progress{w: a.Err, label: label, total: total, now: a.Now, start: a.Now()}
	p.lastLine = p.start
	width, ok := terminalWidth(a.Err)
	if !ok {
		return p
	}
	p.bar = progressbar.NewOptions64(total,
		progressbar.OptionSetWriter(a.Err),
		progressbar.OptionSetDescription(label),
		progressbar.OptionSetWidth(min(max(width-90, 10), 40)),
		progressbar.OptionThrottle(100*time.Millisecond),
		progressbar.OptionSetPredictTime(true),
		progressbar.OptionShowCount(),
		progressbar.OptionShowIts(),
		progressbar.OptionSetItsString(unit),
		progressbar.OptionSetTheme(progressbar.Theme{Saucer: "━", SaucerHead: "╸", SaucerPadding: " ", BarStart: "", BarEnd: ""}),
		progressbar.OptionClearOnFinish(),
	)
	return p
}

// Update reports that n of the total are done. detail is the current date, shard or the like.
func (p *Progress) Update(n int64, detail string) {
	if p.bar != nil {
		p.bar.Describe(p.label + " " + detail)
		_ = p.bar.Set64(n)
		return
	}
	now := p.now()
	if now.Sub(p.lastLine) < lineInterval {
		return
	}
	p.lastLine = now
	elapsed := now.Sub(p.start)
	line := fmt.Sprintf("%s %s: %s", p.label, detail, format.Count(n))
	if p.total > 0 {
		line += fmt.Sprintf(" of %s (%d%%)", format.Count(p.total), 100*n/p.total)
	}
	if s := elapsed.Seconds(); s > 0 && n > 0 {
		line += fmt.Sprintf(", %s/s", format.Rate(float64(n)/s))
		if p.total > n {
			line += ", " + format.Duration(time.Duration(float64(elapsed)*float64(p.total-n)/float64(n))) + " left"
		}
	}
	fmt.Fprintln(p.w, line)
}

// End removes the bar.
func (p *Progress) End() {
	if p.bar != nil {
		_ = p.bar.Clear()
		_ = p.bar.Exit()
	}
}
