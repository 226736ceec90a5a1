package node

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestScratch checks that a starting node removes the temporary files of a killed node, and no others.
func TestScratch(t *testing.T) {
	parent := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(parent, "store"), 0o755))
	open := func() *scratch {
		s, err := openScratch(parent)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, "spill"), nil, 0o600))
		return s
	}
	running, killed := open(), open()
	require.NoError(t, killed.lock.Close())
	require.NoError(t, open().Close())
	require.NoDirExists(t, killed.dir)
	require.FileExists(t, filepath.Join(running.dir, "spill"))
	require.NoError(t, running.Close())
	left, err := filepath.Glob(filepath.Join(parent, "*"))
	require.NoError(t, err)
	require.Equal(t, []string{filepath.Join(parent, "store")}, left)
}
