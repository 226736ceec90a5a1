package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/messages/footfallv1"
)

// TestAudiences uses the commands on a real node.
func TestAudiences(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	run := func(args ...string) result { return footfall(t, "", append(args, "--node", addr)...) }
	events := `{"event_id":"1","customer_id":"ann","time":"2026-03-02T12:00:00Z","purchase":{"lines":[{"amount":20}]}}
{"event_id":"2","customer_id":"bob","time":"2026-03-02T12:00:00Z","purchase":{"lines":[{"amount":200}]}}`
	require.Equal(t, cli.ExitOK, footfall(t, events, "publish", "-", "--wait", "--node", addr).code)

	r := run("audiences", "test", "spend > 100")
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Contains(t, r.out, "1 of 2 customers (50.0%). As an audience it changes at each event, and at most a minute after time alone changes the rule.\n")
	require.Contains(t, r.out, "bob       2026-03-02          1     200.00      200.00") // the node may have decided about audiences by now
	r = run("audiences", "test", "spend >> 100")
	require.Equal(t, cli.ExitFailed, r.code)
	require.Contains(t, r.err, "where: line 1, column ")

	r = run("audiences", "save", "spenders", "--title", "Spenders")
	require.Equal(t, cli.ExitUsage, r.code)
	require.Contains(t, r.err, "--where is missing: which customers are in spenders?")
	r = run("audiences", "save", "spenders", "--title", "Spenders", "--where", "spend > 100")
	require.Equal(t, result{cli.ExitOK, "Saved spenders. 'footfall audiences show spenders' shows its customers.\n", ""}, r)
	require.Equal(t, cli.ExitOK, run("audiences", "save", "spenders", "--stay", "spend > 90").code)
	require.Eventually(t, func() bool { return strings.Contains(run("audiences", "show", "spenders").out, "bob ") }, 20*time.Second, 10*time.Millisecond)
	r = run("audiences", "show", "spenders")
	for _, line := range []string{"spenders   Spenders\n", "where      spend > 100\n", "stay       spend > 90\n", "customers  1\n", "source     saved\n"} {
		require.Contains(t, r.out, line)
	}
	require.Regexp(t, `spenders +1  Spenders +saved`, run("audiences").out)
	require.Regexp(t, `spenders +20.*  a new rule  spend 200`, run("customer", "bob").out)

	t.Run("campaigns", func(t *testing.T) { checkCampaigns(t, addr) })

	file := filepath.Join(t.TempDir(), "audiences.yaml")
	require.NoError(t, os.WriteFile(file, []byte("audiences:\n  - {name: a, where: purchases > 1}\n  - {name: b, where: purchases >}"), 0o600))
	require.Contains(t, run("audiences", "save", "--file", file).err, "b: where: line 1, column 12: ")
	require.NotRegexp(t, `(?m)^a `, run("audiences").out, "all are checked before the first is saved")

	// A rule may name an audience that comes later in the file.
	require.NoError(t, os.WriteFile(file, []byte(`audiences:
  - {name: modest, where: '"buyers" in audiences && !("spenders" in audiences)'}
  - {name: buyers, where: purchases > 0}`), 0o600))
	r = run("audiences", "save", "--file", file)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Eventually(t, func() bool { return strings.Contains(run("audiences", "show", "modest").out, "ann ") }, 20*time.Second, 10*time.Millisecond)
	require.NotContains(t, run("audiences", "show", "modest").out, "bob ")
	require.Equal(t, cli.ExitOK, run("audiences", "save", "spenders", "--where", "spend > 10").code)
	require.Eventually(t, func() bool { return strings.Contains(run("audiences", "show", "modest").out, "customers  0\n") }, 20*time.Second, 10*time.Millisecond)
	require.Contains(t, run("audiences", "save", "buyers", "--where", `"modest" in audiences`).err, "cannot depend on itself: buyers → modest → buyers")
	require.Contains(t, run("audiences", "delete", "spenders").err, "spenders is used by modest")
	require.Contains(t, run("customers", "--where", `"spender" in audiences`).err, `there is no audience "spender"; did you mean spenders or big_spender_back?`)
	require.Contains(t, run("customers", "--where", `store_id == "7"`).err, "there is no store_id")
	require.Equal(t, cli.ExitOK, run("audiences", "delete", "modest").code)

	require.Equal(t, cli.ExitOK, run("audiences", "delete", "spenders").code)
	require.Contains(t, run("audiences", "delete", "spenders").err, `there is no audience "spenders"`)
	require.Equal(t, cli.ExitOK, run("audiences", "delete", "overdue").code)
	require.Equal(t, cli.ExitOK, run("audiences", "save", "overdue", "--restore").code)
	require.Contains(t, run("audiences", "show", "overdue", "-o", "json").out, `"source": "shipped"`)
}
