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

// Usagef returns a [UsageError] with a formatted message.
func Usagef(format string, args ...any) error { return UsageError{fmt.Errorf(format, args...)} }

// ErrReported makes a command exit with ExitFailed without another message, because it has already
// printed one.
var ErrReported = errors.New("failed")

// InterruptedError reports an interrupted command. Its text says which work continues, or how to
// resume.
type InterruptedError string

func (e InterruptedError) Error() string { return "interrupted: " + string(e) }

// ResumableError returns err, or a hint to run the command again if ctx has ended.
func ResumableError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return InterruptedError("nothing is lost; run the command again to continue")
	}
	return err
}

// DialCause returns the cause in gRPC's text about a failed connection, such as "connection
// refused".
func DialCause(text string) string {
	if _, cause, ok := strings.Cut(text, "Error while dialing: "); ok {
		text = strings.TrimSuffix(cause, `"`)
	}
	if _, cause, ok := strings.Cut(text, ": connect: "); ok {
		text = cause
	}
	return text
}

// MissingShardsError returns an error if a list lacks the customers of any shard, and otherwise
// nil.
func MissingShardsError(missing []uint32) error {
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("the customers of %s are missing, because no node answered for them: see 'footfall cluster shards'", format.Plural(len(missing), "shard"))
}

// CheckWarehouseComplete returns an error if a list lacks the files of any shard.
func CheckWarehouseComplete(list *footfallv1.ListWarehouseFilesResponse) error {
	if missing := len(list.GetMissing()); missing > 0 {
		return fmt.Errorf("the list is not complete: the owners of %s did not answer; 'footfall cluster shards' shows why", format.Plural(missing, "shard"))
	}
	return nil
}
