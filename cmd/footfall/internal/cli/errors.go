package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// The exit codes.
const (
	ExitOK = iota
	ExitFailed
	ExitUsage
)

// UsageError reports wrong flags or arguments; the command exits with ExitUsage.
type UsageError struct{ error }

func Usagef(format string, args ...any) error { return UsageError{fmt.Errorf(format, args...)} }

// ErrReported makes a command exit with ExitFailed without another message, because it has already printed one.
var ErrReported = errors.New("failed")

// InterruptedError is the error of a command that was interrupted, and says what goes on without it.
type InterruptedError string

func (e InterruptedError) Error() string { return "interrupted: " + string(e) }

// ResumableError returns the error of a command that continues where it was interrupted if it runs again.
func ResumableError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return InterruptedError("nothing is lost; run the command again to continue")
	}
	return err
}

// DialCause returns the cause in gRPC's text about a failed connection, such as "connection refused".
func DialCause(text string) string {
	if _, cause, ok := strings.Cut(text, "Error while dialing: "); ok {
		text = strings.TrimSuffix(cause, `"`)
	}
	if _, cause, ok := strings.Cut(text, ": connect: "); ok {
		text = cause
	}
	return text
}

// MissingShardsError is the error of a list without the customers of some shards.
func MissingShardsError(missing []uint32) error {
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("the customers of %s are missing, because no node answered for them: see 'footfall cluster shards'", format.Plural(len(missing), "shard"))
}

// CheckWarehouseComplete returns an error if files are missing in a list.
func CheckWarehouseComplete(list *footfallv1.ListWarehouseFilesResponse) error {
	if missing := len(list.GetMissing()); missing > 0 {
		return fmt.Errorf("the list is not complete: the owners of %s did not answer; 'footfall cluster shards' shows why", format.Plural(missing, "shard"))
	}
	return nil
}
