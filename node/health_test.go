package node

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/health"
	"footfall/store"
)

// awaitFailing waits until exactly these parts fail.
func (n *testNode) awaitFailing(t *testing.T, parts ...health.Part) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		failing := slices.DeleteFunc(health.Parts(), func(p health.Part) bool { return n.metric(t, "footfall_part_failing", string(p)) == 0 })
		require.ElementsMatch(c, parts, failing, n.Ready().Notes)
	}, time.Minute, 20*time.Millisecond)
}

// Work that has never succeeded has a note and its gauge, until its cause is repaired.
func TestPartsThatFailFromTheStart(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := testConfig(t.TempDir())
	c.ModelsWatch = 50 * time.Millisecond
	n := startNode(t, c)
	n.awaitFailing(t)
	damaged := map[messages.DocumentKind]string{messages.ClusterDocument: "forecasts", messages.TrainingDocument: "trainings"}
	put := func(body map[messages.DocumentKind]string) {
		for kind, name := range damaged {
			require.NoError(t, store.ChangeDocument(t.Context(), n.storage.Store, kind, name, func([]byte) ([]byte, error) { return []byte(body[kind]), nil }))
		}
	}
	put(map[messages.DocumentKind]string{messages.ClusterDocument: "\xff", messages.TrainingDocument: "\xff"})
	n.stop(t)

	c.AudiencesFile = filepath.Join(t.TempDir(), "audiences.yaml")
	n = startNode(t, c)
	n.awaitFailing(t, health.Audiences, health.Retraining) // damaged forecasts are fitted again
	ready := n.Ready()
	require.True(t, ready.Ready)
	for _, cause := range []string{"audiences.file", "document trainings"} {
		require.Contains(t, strings.Join(ready.Notes, "\n"), cause)
	}

	require.NoError(t, os.WriteFile(c.AudiencesFile, nil, 0o600))
	put(map[messages.DocumentKind]string{messages.ClusterDocument: "{}", messages.TrainingDocument: ""})
	n.awaitFailing(t)
	require.Empty(t, n.Ready().Notes)
}
