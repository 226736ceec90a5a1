// Package clitest has the test helpers of the commands: golden files, a fake node and a real one.
package clitest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var rewrite = flag.Bool("rewrite", false, "update the golden files")

// Now is the current time for commands under test.
var Now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// Golden compares text with a file in testdata.
func Golden(t *testing.T, name, have string) {
	t.Helper()
	path := filepath.Join("testdata", name+".golden")
	if *rewrite {
		require.NoError(t, os.WriteFile(path, []byte(have), 0o644))
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err, "create it with -rewrite")
	require.Equal(t, string(want), have, "if the new output is right, run the test with -rewrite")
}

// WriteFile writes a file in a temporary directory and returns its path.
func WriteFile(t *testing.T, name, body string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(body), 0o600))
	return path
}

// ViewLine returns the JSON of a page view.
func ViewLine(id, customer, time string) string {
	return fmt.Sprintf(`{"event_id":%q,"customer_id":%q,"time":%q,"page_view":{"url":"/"}}`, id, customer, time)
}
