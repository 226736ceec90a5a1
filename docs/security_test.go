package docs_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestSecurity runs every console block of secure.md in order, in one folder: first the blocks that
// create files, then, with a node that uses them, the others.
func TestSecurity(t *testing.T) {
	text := read(t, "operate/secure.md")
	bin := binDir(t)
	t.Chdir(t.TempDir())
	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	first, then, ok := strings.Cut(text, "<!-- node: start -->\n")
	require.True(t, ok)
	ran := 0
	run := func(part string, toNode, fromNode *strings.Replacer) {
		for _, block := range blocks(part, "console") {
			for _, c := range commands(block) {
				cmd := exec.CommandContext(t.Context(), "bash", "-c", toNode.Replace(c.text))
				out, err := cmd.CombinedOutput()
				var exit *exec.ExitError
				require.True(t, err == nil || errors.As(err, &exit), "%s: %v", c.text, err)
				got := fromNode.Replace(string(out))
				want := c.output
				if strings.HasPrefix(c.text, "footfall auth token") && want != "" {
					want += "…"
				}
				require.Regexp(t, pattern(want), squeeze(got), "$ %s\nprinted\n%s", c.text, got)
				ran++
			}
		}
	}
	none := strings.NewReplacer()
	run(first, none, none)
	n := runNode(t, blocks(text, "yaml")[0])
	require.Eventually(t, func() bool {
		return exec.CommandContext(t.Context(), filepath.Join(bin, "footfall"), "health", "--ready", "--http", n.HTTPAddr()).Run() == nil
	}, 30*time.Second, 50*time.Millisecond)
	run(then, strings.NewReplacer(httpDefault, n.HTTPAddr(), grpcDefault, n.GRPCAddr()), strings.NewReplacer(n.HTTPAddr(), httpDefault, n.GRPCAddr(), grpcDefault))
	require.Greater(t, ran, 10)
}
