package oip

import (
	"context"
	"math"
	"net/http"
	"strconv"
	"time"
)

// timeoutHeader has the timeout of the caller in the format of gRPC: 100m is 100 ms.
const timeoutHeader = "Grpc-Timeout"

var timeoutUnits = map[byte]time.Duration{
	'H': time.Hour, 'M': time.Minute, 'S': time.Second, 'm': time.Millisecond, 'u': time.Microsecond, 'n': time.Nanosecond,
}

// withDeadline returns the context of the request with the deadline of its header.
func withDeadline(r *http.Request) (context.Context, context.CancelFunc, error) {
	text := r.Header.Get(timeoutHeader)
	if text == "" {
		return r.Context(), func() {}, nil
	}
	unit := timeoutUnits[text[len(text)-1]]
	n, err := strconv.ParseUint(text[:len(text)-1], 10, 27) // eight digits
	if err != nil || unit == 0 {
		return nil, nil, invalidArgument(timeoutHeader, "is %.40q: write a number and a unit (H, M, S, m, u, n)", text)
	}
	// 99999999H exceeds the range of a Duration.
	ctx, cancel := context.WithTimeout(r.Context(), min(time.Duration(n), math.MaxInt64/unit)*unit)
	return ctx, cancel, nil
}
