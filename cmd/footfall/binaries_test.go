package main

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Shipped binaries contain no benchmarks, test servers or test helpers, and the command line
// contains neither TensorFlow nor DuckDB.
func TestBinariesLinkOnlyProductCode(t *testing.T) {
	const testCode = `^testing($|/)|^footfall/(deploy/local|tools)($|/)|^footfall/.*test($|/)|/httptest$|/testify/|/goleak`
	for binary, forbidden := range map[string]string{
		"footfall/cmd/footfall":      testCode + `|tensorflow|/tfgo|duckdb`,
		"footfall/cmd/footfall-node": testCode,
	} {
		cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", binary)
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		require.NoError(t, err)
		packages := strings.Fields(string(out))
		require.Contains(t, packages, "footfall/messages")
		pattern := regexp.MustCompile(forbidden)
		for _, p := range packages {
			assert.NotRegexp(t, pattern, p, "%s must not link this package", binary)
		}
	}
}
