package access

import (
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// limitedLogger writes at most one line a second after a burst of 20, and counts the others.
// Otherwise refused clients could fill the disk.
type limitedLogger struct {
	logger     *slog.Logger
	now        func() time.Time
	lines      *rate.Limiter
	suppressed atomic.Int64 // since the last line
}

func newLimitedLogger(l *slog.Logger, now func() time.Time) *limitedLogger {
	return &limitedLogger{logger: l, now: now, lines: rate.NewLimiter(1, 20)}
}

// Warn logs a message with the number of suppressed ones before it.
func (l *limitedLogger) Warn(message string, args ...any) {
	if !l.lines.AllowN(l.now(), 1) {
		l.suppressed.Add(1)
		return
	}
	if n := l.suppressed.Swap(0); n > 0 {
		args = append(args, "suppressed", n)
	}
	l.logger.Warn(message, args...) //nolint:sloglint // the callers pass constants
}
