package main

import (
	"encoding/csv"
	"encoding/json"
	"os"
	"path/filepath"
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
	require.Empty(t, r.err)
	clitest.Golden(t, "import", strings.ReplaceAll(r.out, skipped, "orders-skipped.csv"))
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
	require.Equal(t, map[string]int64{"repeated": 6}, again.Outcomes)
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
	require.Equal(t, first, second)

	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(string(text), "customer: Kunde", "customer: Käufer", 1)), 0o600))
	r := footfall(t, "", "import", orders, "--node", addr, "--map", path)
	require.Contains(t, r.err, `columns.customer: there is no column "Käufer"; the columns are "Bestellnr", "Kunde"`)
	r = footfall(t, "", "import", orders, "--node", addr, "--map", "magento")
	require.Equal(t, cli.ExitUsage, r.code)
	require.Contains(t, r.err, "magento is neither a file nor one of the mappings ga4, shopify, uci-online-retail, woocommerce")
}

// pandas wrote the same orders in five formats. After the first file, all of them are known.
func TestImportFormats(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_WALL)
	for i, name := range []string{"pandas.parquet", "pandas.xlsx", "pandas.ndjson", "pandas.jsonl.zst", "pandas.csv.gz"} {
		r := footfall(t, "", "import", filepath.Join("testdata", name), "--yes", "--node", addr, "--skipped", filepath.Join(t.TempDir(), "skipped.csv"))
		require.Equal(t, cli.ExitOK, r.code, "%s: %s", name, r.err)
		require.Contains(t, r.out, "3 orders of 2 customers, 2026-01-05 to 2026-02-21\n1 order cancelled\n1 more customer had only cancelled orders; lists have them with 0 orders\n", name)
		require.Contains(t, r.out, "total         3  1072.47     0.00                 12.50\n", name)
		if i == 0 {
			require.Contains(t, r.out, "4 events: 4 new\n", name)
		} else {
			require.Contains(t, r.out, "4 events: 4 known before\n", name)
		}
	}
	require.Contains(t, footfall(t, "", "customer", "8", "--node", addr).out, "27.47 USD spent, 0.00 saved, from 2026-02-06 to 2026-02-20")
}
