package demo

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNodeThatExitsIsReportedWithItsLog(t *testing.T) {
	p, err := startProcess("sh", []string{"-c", "echo no space left; exit 3"}, filepath.Join(t.TempDir(), "node.log"))
	require.NoError(t, err)
	ctx, cancel := p.watch(t.Context())
	defer cancel(nil)
	<-ctx.Done()
	require.ErrorContains(t, context.Cause(ctx), "exit status 3")
	require.ErrorContains(t, p.stop(), "no space left")
}

func TestNodeShutsDownGracefully(t *testing.T) {
	log := filepath.Join(t.TempDir(), "node.log")
	p, err := startProcess("sh", []string{"-c", "trap 'exit 0' TERM; echo ready; while :; do sleep 0.05; done"}, log)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		text, _ := os.ReadFile(log)
		return len(text) > 0
	}, time.Minute, 10*time.Millisecond)
	require.NoError(t, p.stop())
}
