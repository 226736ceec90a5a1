package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
)

// checkCampaigns uses the commands on a node with the customers ann and bob.
func checkCampaigns(t *testing.T, addr string) {
	t.Helper()
	run := func(args ...string) result { return footfall(t, "", append(args, "--node", addr)...) }
	succeed := func(args ...string) string {
		t.Helper()
		r := run(args...)
		require.Equal(t, cli.ExitOK, r.code, r.err)
		return r.out
	}
	events := `{"event_id":"3","customer_id":"ann","time":"2026-03-02T12:00:00Z","consent":{"purpose":"email","granted":true}}
{"event_id":"4","customer_id":"ann","time":"2026-03-02T12:00:00Z","profile":{"attributes":{"email":"ann@shop.example"}}}`
	require.Equal(t, cli.ExitOK, footfall(t, events, "publish", "-", "--wait", "--node", addr).code)
	succeed("audiences", "save", "both", "--where", "purchases > 0")

	require.Equal(t, cli.ExitUsage, run("campaigns", "start", "spring").code)
	require.Contains(t, run("campaigns", "start", "spring", "--audience", "both", "--holdout", "95%", "-o", "json").err, "holdout: 0.95 must be a share")
	require.Contains(t, succeed("campaigns", "start", "spring", "--audience", "both", "--holdout", "0", "--dry-run"), "no effect")
	require.Contains(t, succeed("campaigns"), "No campaigns yet")

	out := succeed("campaigns", "start", "spring", "--audience", "both", "--purpose", "email", "--holdout", "0")
	require.Regexp(t, `(?s)treated +1, .*held out +0, .*suppressed +1 without consent`, out)
	require.Contains(t, run("campaigns", "start", "spring", "--audience", "both", "--holdout", "0").err, `there is already a campaign "spring"`)
	file := filepath.Join(t.TempDir(), "treated.csv")
	succeed("campaigns", "download", "spring", "--out", file)
	treated, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Contains(t, string(treated), "ann,ann@shop.example")
	require.NotContains(t, string(treated), "bob")

	require.Contains(t, succeed("campaigns", "cap", "--campaigns", "1"), "at most 1 campaign in 7 days")
	out = succeed("campaigns", "start", "summer", "--audience", "both", "--purpose", "email", "--holdout", "0")
	require.Regexp(t, `suppressed +1 at the frequency cap, 1 without consent`, out)

	succeed("campaigns", "start", "autumn", "--audience", "both", "--participants", "entrants", "--holdout", "0")
	require.Contains(t, run("audiences", "delete", "both").err, "autumn")
	succeed("campaigns", "stop", "autumn")
	require.Regexp(t, `(?s)autumn +stopped +both .*spring +running +both +1 +0 +1 +0`, succeed("campaigns", "list"))
	require.Contains(t, run("campaigns", "stop", "winter").err, `there is no campaign "winter"`)
}
