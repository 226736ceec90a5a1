package pacer

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// One late reply must not make a later import, which has no live changes, count as an overload.
func TestOverloadEndsWithoutLiveChanges(t *testing.T) {
	o := Overload{Logger: slog.New(slog.DiscardHandler), Saturated: func() bool { return true }}
	o.NoteScoreDelay(2 * lateAfter)
	for range lateSamples {
		o.Sample(time.Now())
	}
	require.True(t, o.Active())
	o.Sample(time.Now())
	require.False(t, o.Active())
}
