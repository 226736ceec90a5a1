package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/messages/footfallv1"
)

func TestErase(t *testing.T) {
	addr, stop := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	defer stop()
	r := footfall(t, clitest.ViewLine("a", "900", "2017-01-01T12:00:00Z"), "publish", "-", "--node", addr)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	lifetimeOf(t, addr, "900", "a")

	r = footfall(t, "", "erase", "900", "--dry-run", "--node", addr)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Contains(t, r.out, "was not erased: this is a dry run")
	lifetimeOf(t, addr, "900", "a")
	r = footfall(t, "", "erase", "900", "--node", addr)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Contains(t, r.out, "Customer 900 was erased.")
	require.Contains(t, r.out, "erase the customer again")
	t.Log(r.out)
	r = footfall(t, "", "customer", "900", "--node", addr)
	require.Equal(t, cli.ExitFailed, r.code)
	r = footfall(t, "", "erase", "901", "--dry-run", "--node", addr)
	require.Contains(t, r.out, "Nothing is known about customer 901.")
}
