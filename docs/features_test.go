package docs_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// TestAddAFeature follows add-a-feature.md with the built programs, in a shop whose customers buy
// in the weeks after they have opened e-mails. Then it changes the feature, and trains again.
func TestAddAFeature(t *testing.T) {
	local.SkipUnlessHeavy(t)
	page, checkout, bin := read(t, "guides/add-a-feature.md"), local.Checkout(t), binDir(t)
	t.Chdir(t.TempDir())
	require.NoError(t, os.CopyFS("training", os.DirFS(filepath.Join(checkout, "training"))))
	t.Setenv("FOOTFALL_PYTHON", filepath.Join(checkout, ".venv", "bin", "python"))
	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	n := local.TestNode(t, local.NodeOptions{Name: "n1", Command: local.BuiltNode(t)})
	require.NoError(t, n.Start(t.Context()))
	require.NoError(t, n.AwaitReady(t.Context()))
	t.Setenv("FOOTFALL_NODE", n.GRPC)
	writeShopWithOpens(t)
	output(t, "footfall", "publish", "orders.ndjson", "--wait")

	const file, placeholder = "training/config.yaml", "\nfeatures:\n"
	configure := func(features string) {
		original := read(t, filepath.Join(checkout, file))
		require.Contains(t, original, placeholder)
		require.NoError(t, os.WriteFile(file, []byte(strings.Replace(original, placeholder, "\n"+features, 1)), 0o600))
	}
	features := blocks(page, "yaml")[0]
	configure(features)
	for _, block := range blocks(page, "console") {
		for _, c := range commands(block) {
			out := output(t, "bash", "-c", c.text)
			t.Logf("$ %s\n%s", c.text, out)
			require.Regexp(t, pattern(c.output), squeeze(out))
		}
	}

	// New events change the feature and the score at once.
	score := func(opens float64) float64 {
		t.Helper()
		_, err := n.WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{Scored: true})
		require.NoError(t, err)
		c, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: "sleeper"})
		require.NoError(t, err)
		require.Equal(t, opens, c.GetFeatures()["emails_opened"])
		require.Len(t, c.GetScores(), 1)
		return c.GetScores()[0].GetValue()
	}
	before := score(0)
	var opens strings.Builder
	for i := range 4 {
		opens.WriteString(eventLine("sleeper", time.Now().AddDate(0, 0, -i), opened))
	}
	require.NoError(t, os.WriteFile("new.ndjson", []byte(opens.String()), 0o600))
	output(t, "footfall", "publish", "new.ndjson", "--wait")
	require.Less(t, score(4), before-.2)

	// The serving version keeps its own definition of the feature, and so remains the better one.
	configure(strings.Replace(features, "days(30)", "days(300)", 1))
	require.Regexp(t, `(?s)churn_risk .*rejected.*version 1`, output(t, "footfall", "train", "churn_risk"))
}

const opened = `"custom":{"name":"Email Opened"}`

func eventLine(customer string, at time.Time, kind string) string {
	return fmt.Sprintf(`{"event_id":"%d","customer_id":%q,"time":%q,%s}`+"\n", at.Unix(), customer, at.Format(time.RFC3339), kind)
}

// writeShopWithOpens writes a year of orders and opened e-mails. Customers switch between phases of
// interest, in which they open e-mails, and of none. They buy every few days from the fifth week of
// a phase until four weeks after it.
func writeShopWithOpens(t *testing.T) {
	t.Helper()
	const days, lag, order = 364, 28, `"purchase":{"lines":[{"product_id":"tea","amount":"12"}]}`
	var orders, opens strings.Builder
	rnd, start := rand.New(rand.NewPCG(1, 2)), time.Now().AddDate(0, 0, -days)
	for id := 1000; id < 1400; id++ {
		interested := []bool{rnd.IntN(2) == 0}
		for day := range days {
			interested = append(interested, interested[day] != (rnd.IntN(70) == 0))
			if at := start.AddDate(0, 0, day); day == 0 || interested[max(0, day-lag)] && rnd.IntN(6) == 0 {
				orders.WriteString(eventLine(fmt.Sprint(id), at, order))
			} else if interested[day] && rnd.IntN(6) == 0 {
				opens.WriteString(eventLine(fmt.Sprint(id), at, opened))
			}
		}
	}
	for week := range 46 {
		orders.WriteString(eventLine("sleeper", start.AddDate(0, 0, 7*week), order))
	}
	require.NoError(t, os.WriteFile("orders.ndjson", []byte(orders.String()), 0o600))
	require.NoError(t, os.WriteFile("opens.ndjson", []byte(opens.String()), 0o600))
}
