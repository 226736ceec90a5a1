package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/root"
)

func TestMain(m *testing.M) {
	text.DisableColors()
	goleak.VerifyTestMain(m)
}

// result is the exit code and the output of a command.
type result struct {
	code     int
	out, err string
}

// footfall runs one command line.
func footfall(t *testing.T, in string, args ...string) result {
	t.Helper()
	var out, errs bytes.Buffer
	a := cli.New(strings.NewReader(in), &out, &errs, func(string) string { return "" })
	a.Now = func() time.Time { return clitest.Now }
	code := root.Run(t.Context(), a, args)
	return result{code, out.String(), errs.String()}
}

// lifetimeOf returns the lifetime totals of a customer.
func lifetimeOf(t *testing.T, addr, customer, waitFor string) (events, views uint64) {
	t.Helper()
	r := footfall(t, "", "customer", customer, "--wait-for", waitFor, "-o", "json", "--node", addr)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	var c struct {
		Lifetime struct {
			Events    uint64
			PageViews uint64 `json:"page_views"`
		}
	}
	require.NoError(t, json.Unmarshal([]byte(r.out), &c))
	return c.Lifetime.Events, c.Lifetime.PageViews
}
