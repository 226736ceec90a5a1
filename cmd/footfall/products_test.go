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
	"footfall/cmd/footfall/root"
	"footfall/messages/footfallv1"
)

// TestProducts imports a catalogue, changes it with a second file, and finds its names in a
// customer's orders, cart, history, favourites and recommendations.
func TestProducts(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	run := func(args ...string) result { return footfall(t, "", append(args, "--node", addr)...) }
	file := filepath.Join("testdata", "products.csv")

	r := run("import", file)
	require.Equal(t, cli.ExitFailed, r.code)
	require.Equal(t, "footfall: nothing was imported yet; to import these products, run the command again with --yes\n", r.err)
	require.Contains(t, run("products").out, "The catalogue is empty")
	r = run("import", file, "--yes")
	require.Equal(t, cli.ExitFailed, r.code, "a row has no ID")
	clitest.Golden(t, "import-products", r.out)

	flags := clitest.WriteFile(t, "flags.csv", "Nr,Hidden\nbag,yes\nmug,no\nwrap,yes\n")
	r = run("import", flags, "--kind", "products", "--yes")
	require.Contains(t, r.err, "name it in a mapping as columns.product. The columns are Nr, Hidden")
	mapping := clitest.WriteFile(t, "flags.yaml", "kind: products\ncolumns: {product: Nr, exclude_from_recommendations: Hidden}")
	r = run("import", flags, "--map", mapping, "--yes")
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Contains(t, r.out, "3 products: 1 new, 1 changed, 1 unchanged; the catalogue keeps its 1 other product\n")
	require.Contains(t, run("import", file, "--yes", "-o", "json").out, `"unchanged": 3`)
	clitest.Golden(t, "products", run("products", "--limit", "3").out)
	require.Contains(t, run("products", "acme").out, "2 of 2 products")

	events := []string{
		`{"event_id":"1","customer_id":"kim","time":"2026-01-05T10:00:00Z","purchase":{"lines":[{"product_id":"tea/1","amount":4},{"product_id":"other","amount":1}]}}`,
		`{"event_id":"2","customer_id":"kim","time":"2026-01-05T11:00:00Z","cart_add":{"product_id":"mug"}}`,
	}
	r = footfall(t, strings.Join(events, "\n"), "publish", "-", "--node", addr)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Contains(t, run("customer", "kim", "--wait-for", "2").out, "1 × Mug (mug)")
	require.Contains(t, run("customer", "kim", "--history").out, "1 × Mug (mug)")
	require.Regexp(t, `(?s)Green tea, 100 g \(tea/1\) .* other `, run("customer", "kim", "--orders").out)
	require.Regexp(t, `(?s)Favourite products.*Green tea, 100 g \(tea/1\) +4.00 +on 1 of 1 shopping day.*Favourite brands`, run("customer", "kim", "--products").out)
	require.Regexp(t, `(?s)likely to buy again.* Green tea, 100 g \(tea/1\) +bought once, today`, run("recommend", "kim").out)
	require.Contains(t, run("recommend", "nobody", "--new").out, "There is no customer with this ID")
	require.Regexp(t, `\nkim .* bought once, today`, run("customers", "--likely-to-buy", "tea/1").out)
	buyers := filepath.Join(t.TempDir(), "buyers.csv")
	require.Equal(t, cli.ExitOK, run("customers", "--likely-to-buy", "tea/1", "--out", buyers).code)
	written, err := os.ReadFile(buyers)
	require.NoError(t, err)
	require.Regexp(t, `,score,reason\nkim,.*,1[.0-9]*,"bought once, today"\n$`, string(written))

	require.Equal(t, "Deleted 1 of 2 products; the catalogue has 3.\n", run("products", "delete", "tea/1", "unknown").out)
	require.Equal(t, "No product contains \"tea\".\n", run("products", "tea").out)
}

// TestOldConsentStaysOld imports a table of customers with a corrected mapping, after one has
// withdrawn consent.
func TestOldConsentStaysOld(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	now := clitest.Now
	run := func(in string, args ...string) string {
		now = now.Add(time.Hour)
		var out strings.Builder
		a := cli.New(strings.NewReader(in), &out, &out, func(string) string { return "" })
		a.Now = func() time.Time { return now }
		require.Equal(t, cli.ExitOK, root.Run(t.Context(), a, append(args, "--node", addr)), out.String())
		return out.String()
	}
	file := clitest.WriteFile(t, "list.csv", "Customer ID,Newsletter\nkim,yes\n")
	run("", "import", file, "--yes")
	const granted = `"granted":\s*true`
	require.Regexp(t, granted, run("", "customer", "kim", "-o", "json"))
	run(`{"event_id":"no","customer_id":"kim","time":"`+now.Format(time.RFC3339Nano)+`","consent":{"purpose":"email","granted":false}}`,
		"publish", "-", "--wait")
	mapping := "{kind: customers, columns: {customer: Customer ID}, attributes: {news: Newsletter}, consent: {email: Newsletter}}"
	run("", "import", file, "--yes", "--map", clitest.WriteFile(t, "list.yaml", mapping))
	require.NotRegexp(t, granted, run("", "customer", "kim", "-o", "json"))
}
