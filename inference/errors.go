package inference

import (
	"context"
	"errors"
	"fmt"
)

var (
	// ErrClosed answers requests that a closing device did not run.
	ErrClosed = errors.New("inference: the device is closed")
	// ErrNoDevice answers requests while no device is in service.
	ErrNoDevice = errors.New("inference: no device is in service")
	// ErrBusy is returned while the limit of [CallScorer] is reached. A retry may succeed.
	ErrBusy = errors.New("inference: too many rows are being scored: retry later")
)

// NotServingError reports a request for a model, or a version of it, that does not serve on the
// device.
type NotServingError struct{ Model, Version string }

func (e *NotServingError) Error() string {
	if e.Version == "" {
		return fmt.Sprintf("inference: no model %q serves", e.Model)
	}
	return fmt.Sprintf("inference: no version %q of a model %q serves", e.Version, e.Model)
}

// RequestError reports an invalid request.
type RequestError struct {
	Field  string
	Reason string
}

func (e *RequestError) Error() string {
	return fmt.Sprintf("inference: request.%s %s", e.Field, e.Reason)
}

// ScoreError reports that a model gave no usable scores.
type ScoreError struct {
	Model, Version, Device string
	// Row is the first unusable row; -1 if the whole run failed.
	Row int
	// Reason is "run" (the session failed) or "value" (Err describes the score).
	Reason string
	Err    error
}

func (e *ScoreError) Error() string {
	where := ""
	if e.Row >= 0 {
		where = fmt.Sprintf(", row %d", e.Row)
	}
	return fmt.Sprintf("inference: %s %s on %s%s: %v", e.Model, e.Version, e.Device, where, e.Err)
}

func (e *ScoreError) Unwrap() error { return e.Err }

// LoadError reports why a version can't serve: it does not load, does not run the warm-up rows, or
// gives them invalid scores.
type LoadError struct {
	Model, Version string
	Err            error
}

func (e *LoadError) Error() string { return e.Err.Error() }
func (e *LoadError) Unwrap() error { return e.Err }

// FetchError reports that the files of a version are temporarily unavailable. The load is retried.
type FetchError struct{ Err error }

func (e *FetchError) Error() string { return e.Err.Error() }
func (e *FetchError) Unwrap() error { return e.Err }

// IsTransient reports whether a load failed for a reason outside the version, so that a retry may
// succeed.
func IsTransient(err error) bool {
	_, fetch := errors.AsType[*FetchError](err)
	return fetch || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}
