package inference

import (
	"fmt"

	"footfall/messages"
)

// checkRequest validates the shape of a request.
func checkRequest(r *messages.ScoreRequest, maxRows int) error {
	switch {
	case r.Rows < 1:
		return &RequestError{Field: "rows", Reason: fmt.Sprintf("is %d: at least 1 is needed", r.Rows)}
	case r.Rows > maxRows:
		return &RequestError{Field: "rows", Reason: fmt.Sprintf("is %d, more than the queue ever holds (%d)", r.Rows, maxRows)}
	case len(r.Customers) != 0 && len(r.Customers) != r.Rows:
		return &RequestError{Field: "customers", Reason: fmt.Sprintf("has %d values for %d rows", len(r.Customers), r.Rows)}
	}
	for _, input := range []string{Features, Sequence, Candidates} {
		name, have := MatrixOf(r, input)
		if want := r.Rows * RowWidth(r, input); len(have) != want && (len(have) > 0 || r.Model == "" && input != Candidates) {
			return &RequestError{Field: name, Reason: fmt.Sprintf("has %d values, where %d rows have %d", len(have), r.Rows, want)}
		}
	}
	return nil
}

// MatrixOf returns the matrix of a request for a contract's input, and the name of its field.
func MatrixOf(r *messages.ScoreRequest, input string) (field string, values []float32) {
	switch input {
	case Sequence:
		return "sequences", r.Sequences
	case Candidates:
		return "candidates", r.Candidates
	default:
		return "features", r.Features
	}
}
