package demo

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/internal/customers"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/messages/footfallv1"
)

// The demo shifts old orders to the current date. After a restart it prints the same summary.
func TestDemoWithOrders(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_WALL)
	path := clitest.WriteFile(t, "old.csv", `order,customer,date,amount
1,ann,2011-12-01,10.00
2,bob,2011-12-02,20.00
3,ann,2011-12-09,30.00
`)
	dir := t.TempDir()
	start := func() string {
		var out bytes.Buffer
		a := cli.New(nil, &out, io.Discard, os.Getenv)
		a.Now, a.Node, a.Output = func() time.Time { return clitest.Now }, addr, "table"
		defer a.Close()
		d := demo{App: a, dir: dir, once: true, http: "127.0.0.1:8080", grpc: addr, orders: &ingest.Importer{App: a, ImportOptions: &ingest.ImportOptions{Files: []string{path}}}}
		require.NoError(t, d.openOrders(true))
		require.NoError(t, d.loadState())
		var err error
		d.client, err = a.Dial()
		require.NoError(t, err)
		require.NoError(t, d.presentOrders(t.Context()))
		return out.String()
	}
	require.Contains(t, start(), "These orders are old. They move by 742 weeks, as if the files were from today.")
	// The last order was on a Friday, and so it is now.
	var ann bytes.Buffer
	a := cli.New(nil, &ann, io.Discard, os.Getenv)
	a.Node = addr
	defer a.Close()
	show := customers.NewShowCommand(a)
	show.SetArgs([]string{"ann"})
	require.NoError(t, show.ExecuteContext(t.Context()))
	require.Contains(t, ann.String(), "40.00 USD spent, 0.00 saved, from 2026-02-19 to 2026-02-27")
	again := start()
	require.NotContains(t, again, "These orders")
	require.Regexp(t, `2011-12 +3 +60\.00 +60\.00\n`, again)

	require.NoError(t, os.WriteFile(path, []byte("order,customer,date,amount\n1,ann,2011-12-01,10.00\n"), 0o600))
	d := demo{App: cli.New(nil, io.Discard, io.Discard, os.Getenv), dir: dir, orders: &ingest.Importer{App: cli.New(nil, io.Discard, io.Discard, os.Getenv), ImportOptions: &ingest.ImportOptions{Files: []string{path}}}}
	require.NoError(t, d.openOrders(true))
	require.NoError(t, d.loadState())
	require.ErrorContains(t, d.presentOrders(t.Context()), "contains other orders")
}

// The models of the demonstration never score customers of another shop, even if the environment
// names them.
func TestDemoWithOrdersHasNoModels(t *testing.T) {
	env := map[string]string{"FOOTFALL_MODELS_URL": "file:models", "FOOTFALL_CURRENCY": "CHF"}
	a := cli.New(nil, io.Discard, io.Discard, func(name string) string { return env[name] })
	d := demo{App: a, dir: "data/demo", orders: &ingest.Importer{App: a, ImportOptions: &ingest.ImportOptions{Files: []string{filepath.Join("..", "..", "testdata", "orders.csv")}}}}
	require.NoError(t, d.openOrders(false))
	require.Regexp(t, `^data/orders-[0-9a-f]{8}$`, d.dir)
	args, err := d.ordersArgs(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"--clock", "wall", "--models-url", "file:" + d.dir + "/models", "--timezone", "UTC"}, args)

	// A node keeps the time zone of its first start, so another one needs another directory.
	first := d.dir
	env["FOOTFALL_TIMEZONE"] = "Europe/Berlin"
	require.NoError(t, d.openOrders(false))
	require.NotEqual(t, first, d.dir)
}

func TestDemoTakesZoneAndCurrencyFromFiles(t *testing.T) {
	path := clitest.WriteFile(t, "orders.csv", `order,customer,date,amount,currency
1,ann,2025-01-10 10:00:00 +0100,10.00,EUR
2,bob,2025-07-10 10:00:00 +0200,20.00,EUR
`)
	a := cli.New(nil, io.Discard, io.Discard, func(string) string { return "" })
	d := demo{App: a, orders: &ingest.Importer{App: a, ImportOptions: &ingest.ImportOptions{Files: []string{path}}}}
	args, err := d.ordersArgs(t.Context())
	require.NoError(t, err)
	require.Regexp(t, `--timezone Europe/\w+ --currency EUR$`, strings.Join(args, " "))
}

// Somebody who came every week and then stayed away is about to leave, for the demonstration and
// for each later import.
func TestWhoIsAboutToLeave(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_WALL)
	var orders strings.Builder
	orders.WriteString("order,customer,date,amount\n")
	for week := range 16 {
		day := time.Date(2011, 1, 3+7*week, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
		fmt.Fprintf(&orders, "a%d,ann,%s,10.00\n", week, day)
		if week < 10 {
			fmt.Fprintf(&orders, "c%d,cem,%s,10.00\n", week, day)
		}
	}
	var out bytes.Buffer
	a := cli.New(nil, &out, io.Discard, os.Getenv)
	a.Node, a.Output = addr, "table"
	defer a.Close()
	files := []string{clitest.WriteFile(t, "weekly.csv", orders.String())}
	d := demo{App: a, dir: t.TempDir(), once: true, grpc: addr, orders: &ingest.Importer{App: a, ImportOptions: &ingest.ImportOptions{Files: files}}}
	require.NoError(t, d.openOrders(true))
	var err error
	d.client, err = a.Dial()
	require.NoError(t, err)
	require.NoError(t, d.presentOrders(t.Context()))
	_, answer, _ := strings.Cut(out.String(), "Who is about to leave\n")
	answer, _, _ = strings.Cut(answer, "\n\n")
	require.Regexp(t, `^customer +USD at stake +in all +why\n─+\ncem +\d+\.\d\d +100\.00  usually buys every 7 days, last order 4[2-9] days ago; \d+% chance to come back within 4 weeks$`, answer)
}
