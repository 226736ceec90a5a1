package main

import (
	"encoding/csv"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/messages/footfallv1"
)

// Without a terminal and without --yes, the command shows what it would do, and does nothing.
func TestImport(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_WALL)
	skipped := filepath.Join(t.TempDir(), "skipped.csv")
	args := []string{"import", filepath.Join("testdata", "orders.csv"), "--node", addr, "--skipped", skipped}

	r := footfall(t, "", args...)
	require.Equal(t, cli.ExitFailed, r.code)
	require.Equal(t, "footfall: nothing was imported yet; to import these orders, run the command again with --yes\n", r.err)
	clitest.Golden(t, "import-preview", r.out)
	require.Contains(t, footfall(t, "", "customer", "k-1", "--node", addr).err, "there is no customer")

	r = footfall(t, "", append(args, "--yes")...)
	require.Equal(t, cli.ExitFailed, r.code, "a row cannot be read")
	require.Equal(t, "footfall: the import has run, but 2 rows could not be read\n", r.err)
	out := regexp.MustCompile(`undo \w+ --node .*`).ReplaceAllString(r.out, "undo ID")
	clitest.Golden(t, "import", strings.ReplaceAll(out, skipped, "orders-skipped.csv"))
	require.Contains(t, footfall(t, "", "customer", "k-1", "--node", addr).out, "1025.00 USD spent, 20.00 saved, from 2026-01-05 to 2026-01-05")
	require.Contains(t, footfall(t, "", "customer", "k-3", "--node", addr).out, "45.00 USD spent, 0.00 saved, from 2026-02-08 to 2026-02-08")

	f, err := os.Open(skipped)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	rows, err := csv.NewReader(f).ReadAll()
	require.NoError(t, err)
	require.Equal(t, []string{"file", "line", "reason", "Bestellnr", "Kunde", "Datum", "Artikel", "Warengruppe", "Menge", "Einzelpreis", "Rabatt", "Status", "Lager"}, rows[0])
	require.Equal(t, []string{filepath.Join("testdata", "orders.csv"), "9", "Datum is not a time", "1006", "k-1", "31.02.2026 11:00"}, rows[2][:6])
	require.Len(t, rows, 5)

	r = footfall(t, "", append(args, "--yes", "--output", "json")...)
	var again ingest.ImportResult
	require.NoError(t, json.Unmarshal([]byte(r.out), &again), r.err)
	require.Zero(t, again.Sent)
	require.EqualValues(t, 4, again.Orders)
	require.Equal(t, []string{"2 rows could not be read"}, again.Failures)
}

// A mapping that was saved reads the file as the proposal does, and can be corrected.
func TestImportMapping(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_WALL)
	orders := filepath.Join("testdata", "orders.csv")
	path := filepath.Join(t.TempDir(), "mapping.yaml")
	first := footfall(t, "", "import", orders, "--node", addr, "--save", path)
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	clitest.Golden(t, "import-mapping", string(text))
	second := footfall(t, "", "import", orders, "--node", addr, "--map", path)
	evidence := regexp.MustCompile(`(?s)What the values show\n.*?\n\n`) // only a proposal has it
	require.Equal(t, evidence.ReplaceAllString(first.out, ""), evidence.ReplaceAllString(second.out, ""))

	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(string(text), "customer: Kunde", "customer: Käufer", 1)), 0o600))
	r := footfall(t, "", "import", orders, "--node", addr, "--map", path)
	require.Contains(t, r.err, `columns.customer: there is no column "Käufer"; the columns are "Bestellnr", "Kunde"`)
	r = footfall(t, "", "import", orders, "--node", addr, "--map", "magento")
	require.Equal(t, cli.ExitUsage, r.code)
	require.Regexp(t, "magento is neither a file nor one of the mappings .*shopify", r.err)
}

// pandas wrote the same orders in five formats. After the first file, all of them are known.
func TestImportFormats(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_WALL)
	for i, name := range []string{"pandas.parquet", "pandas.xlsx", "pandas.ndjson", "pandas.jsonl.zst", "pandas.csv.gz"} {
		r := footfall(t, "", "import", filepath.Join("testdata", name), "--yes", "--node", addr, "--skipped", filepath.Join(t.TempDir(), "skipped.csv"))
		require.Equal(t, cli.ExitOK, r.code, "%s: %s", name, r.err)
		require.Contains(t, r.out, "3 orders of 2 customers, 2026-01-05 to 2026-02-21\n", name)
		require.Contains(t, r.out, "1 order cancelled\n1 more customer had only cancelled orders; lists have them with 0 orders\n", name)
		require.Regexp(t, `total +3 +1072\.47 .* 12\.50 `, r.out, name)
		if i == 0 {
			require.Contains(t, r.out, "4 events: 4 new\n", name)
		} else {
			require.Contains(t, r.out, "4 events: 4 known before\n", name)
		}
	}
	require.Contains(t, footfall(t, "", "customer", "8", "--node", addr).out, "27.47 USD spent, 0.00 saved, from 2026-02-06 to 2026-02-20")
}

// A token that may only ingest can import and undo, and the output says that nothing was compared.
func TestImportWithoutRoleRead(t *testing.T) {
	t.Chdir(t.TempDir())
	tokens := map[string]string{}
	for _, role := range []string{"ingest", "read"} {
		var made struct{ Token string }
		require.NoError(t, json.Unmarshal([]byte(footfall(t, "", "auth", "token", role, "--roles", role, "--file", "tokens.yaml", "-o", "json").out), &made))
		tokens[role] = " --token " + made.Token
	}
	c := clitest.NodeConfig(t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_WALL)
	c.TokensFile = "tokens.yaml"
	n, _ := clitest.RunNode(t, c)
	s := &shopSession{t: t, dir: ".", addr: n.GRPCAddr()}
	line := s.export("a.csv", "1,ann,2026-03-01,10") + tokens["ingest"]
	s.ok(line, `not compared with the cluster`, `2026-03 +1 +10\.00`)
	r := s.imported(cli.ExitOK, line)
	require.Nil(t, r.Closing)
	s.ok("customer ann"+tokens["read"], `10\.00 USD spent`)
	s.ok("imports undo "+r.ID+tokens["ingest"], "withdrawn from 1 customer")
}
