package health

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

// A failure lasts until its own worker succeeds or ends.
func TestFailuresOfSeveralWorkers(t *testing.T) {
	const what = "the warehouse cannot be written"
	var m Monitor
	first, release := context.WithCancel(t.Context())
	second, stop := context.WithCancel(t.Context())
	defer stop()
	denied, full := errors.New("access denied"), errors.New("disk full")

	m.Report(first, Warehouse, what, denied)
	m.Report(second, Warehouse, what, full)
	require.Equal(t, []Failure{{Warehouse, what, denied}}, m.Failures())
	m.Report(second, Warehouse, what, nil)
	m.Report(first, Warehouse, "other work", nil)
	require.Equal(t, []Failure{{Warehouse, what, denied}}, m.Failures())

	release()
	require.Empty(t, m.Failures())
	m.Report(first, Warehouse, what, context.Canceled)
	require.Empty(t, m.Failures())
}
