package audiences

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"footfall/behavior"
)

// reentry says when a customer who has left an audience may enter it again.
type reentry struct {
	once  bool
	hours int64 // after the last entry
	days  int32 // calendar days after the day of the last entry
}

// never is the time of a re-entry that is not allowed.
const never = math.MaxInt64

// maxReentryDays bounds the days between two entries.
const maxReentryDays = 3660

func parseReentry(text string) (reentry, error) {
	switch text {
	case "", "always":
		return reentry{}, nil
	case "once":
		return reentry{once: true}, nil
	case "daily":
		return reentry{days: 1}, nil
	}
	digits := text[:len(text)-len(strings.TrimLeft(text, "0123456789"))]
	n, err := strconv.Atoi(digits)
	if err == nil && n > 0 {
		switch strings.TrimSpace(text[len(digits):]) {
		case "h", "hour", "hours":
			if n <= maxReentryDays*24 {
				return reentry{hours: int64(n)}, nil
			}
		case "day", "days":
			if n <= maxReentryDays {
				return reentry{days: int32(n)}, nil
			}
		}
	}
	return reentry{}, fmt.Errorf("%q must be always, once, daily, or a time after the last entry such as 48h or 30 days, at most %d days", text, maxReentryDays)
}

// after returns the earliest time of the next entry. Days begin at midnight in the shop's time
// zone: with 30 days, a customer who entered on 15 February may enter again from the start of 17
// March.
func (r reentry) after(entered int64, cal *behavior.Calendar) int64 {
	switch {
	case r.once:
		return never
	case r.days > 0:
		return cal.EndOfDay(cal.Day(entered) + r.days - 1).UnixMilli()
	default:
		return entered + r.hours*3_600_000
	}
}
