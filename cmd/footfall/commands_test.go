package main

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/root"
	"footfall/messages/footfallv1"
)

// The output of the commands as tables and as JSON.
func TestOutput(t *testing.T) {
	addr := clitest.Serve(t, clitest.Example())
	for name, args := range map[string]string{
		"shards": "cluster shards", "shards-json": "cluster shards -o json",
		"hot": "cluster shards --hot", "hot-json": "cluster shards --hot --limit 2 -o json",
		"shop":     "shop",
		"trackers": "trackers", "trackers-json": "trackers -o json",
		"models": "models", "models-json": "models -o json",
		"cluster": "cluster", "cluster-json": "cluster -o json",
		"deadletters": "deadletters list", "deadletters-json": "deadletters list -o json",
		"report": "report rfm --show-rules", "report-grid": "report rfm --by cell", "report-csv": "report rfm -o csv", "report-json": "report rfm -o json",
		"rules": "cluster rules", "rules-json": "cluster rules -o json",
		"customer": "customer 900", "customer-json": "customer 900 -o json",
		"history": "customer 900 --history", "history-json": "customer 900 --history -o json",
		"explain": "customer 900 --explain churn_risk", "explain-json": "customer 900 --explain churn_risk -o json",
		"orders": "customer 900 --orders", "orders-json": "customer 900 --orders --limit 1 -o json",
		"export": "customer export 900", "stale": "customer 900 --allow-stale",
		"verify": "verify", "verify-json": "verify -o json",
	} {
		t.Run(name, func(t *testing.T) {
			r := footfall(t, "", append(strings.Fields(args), "--node", addr)...)
			require.Equal(t, cli.ExitOK, r.code, r.err)
			clitest.Golden(t, name, r.out)
		})
	}
}

func TestVerifyFailsIfStatesDiffer(t *testing.T) {
	f := clitest.Example()
	f.VerifyProgress[1].Differences = []string{`customer "900": checkpoint 80 bytes, log 81 bytes`}
	r := footfall(t, "", "verify", "--node", clitest.Serve(t, f))
	require.Equal(t, cli.ExitFailed, r.code)
	require.Equal(t, "shard 1: customer \"900\": checkpoint 80 bytes, log 81 bytes\n2 shards, 34 customers, 1,234 events: not equal; stop the node and keep its data folder for a diagnosis\n", r.out)
	require.Empty(t, r.err)
}

func TestNoTrackers(t *testing.T) {
	r := footfall(t, "", "trackers", "--node", clitest.Serve(t, &clitest.Fake{Trackers: &footfallv1.ListTrackersResponse{}}))
	require.Equal(t, result{cli.ExitOK, "No tracker has sent events in the last seven days. docs/start/connect-a-shop.md shows how to connect one.\n", ""}, r)
}

func TestNoHotCustomers(t *testing.T) {
	r := footfall(t, "", "cluster", "shards", "--hot", "--node", clitest.Serve(t, &clitest.Fake{Hot: &footfallv1.ListHotCustomersResponse{}}))
	require.Equal(t, result{cli.ExitOK, "No customer had many events in the last two minutes.\n", ""}, r)
}

// Before the second shopping day there is no time between purchases.
func TestCustomerWithOneShoppingDay(t *testing.T) {
	f := clitest.Example()
	f.Customer.Lifetime.ShoppingDays, f.Customer.Rhythm = 1, &footfallv1.Rhythm{RecencyDays: 400}
	r := footfall(t, "", "customer", "900", "--node", clitest.Serve(t, f))
	require.Regexp(t, `recency_days +400  days since the last purchase\n`, r.out)
	require.NotContains(t, r.out, "usual_gap")
	require.NotContains(t, r.out, "overdue")
}

func TestCustomerAt(t *testing.T) {
	f := clitest.Example()
	addr := clitest.Serve(t, f)
	for given, want := range map[string]string{
		"2017-03-11":                "2017-03-12T04:59:59.999Z", // the day before clocks change in New York
		"2017-03-12":                "2017-03-13T03:59:59.999Z",
		"2017-03-12T18:00:00+01:00": "2017-03-12T17:00:00Z",
	} {
		require.Equal(t, cli.ExitOK, footfall(t, "", "customer", "900", "--at", given, "--node", addr).code)
		require.Equal(t, want, f.LastQuery.GetAt().AsTime().Format(time.RFC3339Nano), given)
	}
	f.Customer.AsOf.Partial = new(true)
	require.Contains(t, footfall(t, "", "customer", "900", "--at", "2017-03-11", "--node", addr).out, "partial: the warehouse lacks earlier events")
}

func TestSetRules(t *testing.T) {
	f := clitest.Example()
	addr := clitest.Serve(t, f)
	date := "2005-01-01"
	for args, want := range map[string]*footfallv1.SetRulesRequest{
		"--earliest-date 2005-01-01":      {EarliestDate: &date},
		"--missing-ids nan,unknown":       {MissingIds: []string{"nan", "unknown"}, SetMissingIds: true},
		"--missing-ids=":                  {SetMissingIds: true},
		"--update-timezone":               {UpdateTimezone: true},
		"--add-custom a,b --add-custom c": {AddCustom: []string{"a,b", "c"}},
		"--remove-custom c":               {RemoveCustom: []string{"c"}},
	} {
		require.Equal(t, cli.ExitOK, footfall(t, "", append(strings.Fields("cluster rules "+args), "--node", addr)...).code)
		require.True(t, proto.Equal(want, f.LastSetRules), "%s: %v", args, f.LastSetRules)
	}
}

// TestOutages checks that the commands for a cluster begin with what is not served.
func TestOutages(t *testing.T) {
	outages := []*footfallv1.Outage{
		{Shards: []uint32{0, 1, 2}, Since: timestamppb.New(clitest.Now.Add(-2 * time.Minute)), Reason: "database db:5432/shop: it does not answer"},
		{Shards: []uint32{3}, Reason: "n3 does not answer"},
		{Reason: "n1 accepts no events: no connection"},
	}
	unsharded := &footfallv1.UnshardedQueue{Waiting: 1234, OldestSeconds: 23.2, Member: "n2"}
	shards := []*footfallv1.Shard{{State: "lapsed"}, {Shard: 1, State: "lapsed"}, {Shard: 2, State: "lapsed"}, {Shard: 3, State: "unknown"}}
	addr := clitest.Serve(t, &clitest.Fake{
		Cluster: &footfallv1.Cluster{Shards: 4, Outages: outages, Unsharded: unsharded},
		Shards:  &footfallv1.ListShardsResponse{Shards: shards, Outages: outages, Unsharded: unsharded},
	})
	want := "3 of 4 shards are not served since " + clitest.Now.Add(-2*time.Minute).Local().Format(time.TimeOnly) + ` (2 min): database db:5432/shop: it does not answer
1 of 4 shards is not served: n3 does not answer
n1 accepts no events: no connection
events of publishers that name no shard wait: 1,234 messages, the oldest for 23 s

`
	for _, command := range []string{"cluster", "cluster shards"} {
		out := footfall(t, "", append(strings.Fields(command), "--node", addr)...)
		require.Equal(t, cli.ExitOK, out.code, out.err)
		require.True(t, strings.HasPrefix(out.out, want), out.out)
	}
}

func TestClusterListsMembers(t *testing.T) {
	f := &clitest.Fake{Cluster: &footfallv1.Cluster{Members: []*footfallv1.Member{
		{Name: "n1", State: "active", Zone: "east", GrpcAddress: "n1:8081"}, {Name: "n2", State: "missing"},
	}}}
	out := footfall(t, "", "cluster", "--node", clitest.Serve(t, f)).out
	require.Regexp(t, `n1 \(east\)  active .* no answer`, out)
	require.Regexp(t, `n2         missing +0 *\n`, out)
}

// An error is one line that names the remedy. The exit code is 2 for wrong usage and 1 for a
// failure.
func TestErrors(t *testing.T) {
	addr := clitest.Serve(t, &clitest.Fake{Cluster: &footfallv1.Cluster{Shards: 4, Timezone: "UTC"}})
	for _, tt := range []struct {
		args string
		code int
		want string
	}{
		{"bogus", 2, "footfall: unknown command 'footfall bogus' (see 'footfall --help')\n"},
		{"drift", 2, "footfall: unknown command 'footfall drift' (see 'footfall --help')\n"},
		{"cluster drain", 2, "footfall: MEMBER is missing (see 'footfall cluster drain --help')\n"},
		{"cluster drain n1", 1, "footfall: there is no member n1: 'footfall cluster' lists the members\n"},
		{"cluster bogus", 2, "footfall: unknown command 'footfall cluster bogus' (see 'footfall cluster --help')\n"},
		{"models canary", 2, "footfall: NAME is missing (see 'footfall models canary --help')\n"},
		{"models promote churn_risk 2 3", 2, "footfall: unexpected argument \"3\" (see 'footfall models promote --help')\n"},
		{"models canary churn_risk --share 2", 2, "footfall: --share \"2\" is not a share; write 10% or 0.1 (see 'footfall models canary --help')\n"},
		{"models canary churn_risk --max-errors 0", 2, "footfall: --max-errors 0: use a number above 0, or leave the flag out for the default (see 'footfall models canary --help')\n"},
		{"models shadow churn_risk --min-rows 0", 2, "footfall: --min-rows 0: use a number above 0, or leave the flag out for the default (see 'footfall models shadow --help')\n"},
		{"deadletters bogus", 2, "footfall: unknown command 'footfall deadletters bogus' (see 'footfall deadletters --help')\n"},
		{"deadletters show", 2, "footfall: the dead letter ID is missing (see 'footfall deadletters show --help')\n"},
		{"deadletters replay", 2, "footfall: the dead letter ID is missing; use IDs or --all (see 'footfall deadletters replay --help')\n"},
		{"deadletters replay 1-2-3 --all", 2, "footfall: use either IDs or --all, not both (see 'footfall deadletters replay --help')\n"},
		{"deadletters replay 1-2-3 --reason time", 2, "footfall: --reason, --customer and --source need --all (see 'footfall deadletters replay --help')\n"},
		{"deadletters drop --all", 2, "footfall: --all deletes all matching dead letters permanently; check them with 'footfall deadletters list', then add --yes (see 'footfall deadletters drop --help')\n"},
		{"deadletters fix 1-2-3", 2, "footfall: set the correction: either --set FIELD=VALUE and --unset FIELD, or --file FILE (see 'footfall deadletters fix --help')\n"},
		{"deadletters fix 1-2-3 --file x --set a=b", 2, "footfall: set the correction: either --set FIELD=VALUE and --unset FIELD, or --file FILE (see 'footfall deadletters fix --help')\n"},
		{"deadletters fix 1-2-3 --set time", 2, "footfall: --set time: write FIELD=VALUE (see 'footfall deadletters fix --help')\n"},
		{"deadletters fix 1-2-3 --set lines[=1", 2, "footfall: --set lines[=1: write a number or a name in the brackets, such as lines[0] (see 'footfall deadletters fix --help')\n"},
		{"deadletters fix 1-2-3 --unset a..b", 2, "footfall: --unset a..b: a field name is missing after the dot (see 'footfall deadletters fix --help')\n"},
		{"verify --shard x", 2, "footfall: invalid argument \"x\" for \"--shard\" (see 'footfall verify --help')\n"},
		{"rebuild --data x", 2, "footfall: set --from to the old warehouse; without one, set --old-store (see 'footfall rebuild --help')\n"},
		{"rebuild --from x", 2, "footfall: set either --data or --config (see 'footfall rebuild --help')\n"},
		{"cluster plan", 2, "footfall: set --members, --with or --without (see 'footfall cluster plan --help')\n"},
		{"cluster plan --members 2 --compare x", 2, "footfall: --compare reads the plan from its file; leave out --members, --with, --without and --save (see 'footfall cluster plan --help')\n"},
		{"cluster plan --compare no/such", 1, "footfall: open no/such: no such file or directory\n"},
		{"cluster shards --bogus", 2, "footfall: unknown flag: --bogus (see 'footfall cluster shards --help')\n"},
		{"cluster shards --limit 3", 2, "footfall: --limit needs --hot (see 'footfall cluster shards --help')\n"},
		{"cluster shards --hot --limit 0", 2, "footfall: --limit must be 1 or more (see 'footfall cluster shards --help')\n"},
		{"cluster shards extra", 2, "footfall: unexpected argument \"extra\" (see 'footfall cluster shards --help')\n"},
		{"cluster shards -o xml", 2, "footfall: --output xml: use table or json; reports also have csv (see 'footfall cluster shards --help')\n"},
		{"customer", 2, "footfall: the customer ID is missing (see 'footfall customer --help')\n"},
		{"customer 1 --at noon", 2, "footfall: --at noon: write a time such as 2017-12-31T18:00:00Z or a date such as 2017-12-31 (see 'footfall customer --help')\n"},
		{"customer 1 --history --at 2017-01-01", 2, "footfall: --history cannot be combined with --at, --wait-for, --explain or --allow-stale (see 'footfall customer --help')\n"},
		{"customer 1 --orders --history", 2, "footfall: --orders cannot be combined with --history, --at, --wait-for, --explain or --allow-stale (see 'footfall customer --help')\n"},
		{"customer 1 --page x", 2, "footfall: --page needs --orders (see 'footfall customer --help')\n"},
		{"features completejourney", 2, "footfall: --out FILE is missing (see 'footfall features --help')\n"},
		{"features node --out x --currency EUR", 2, "footfall: --currency cannot be set for the source node, which has its own (see 'footfall features --help')\n"},
		{"features completejourney --out x --from 2017-02-01 --to 2017-01-01", 2, "footfall: --from 2017-02-01 is after --to 2017-01-01 (see 'footfall features --help')\n"},
		{"replay completejourney --speed 0", 2, "footfall: --speed 0: use a number above 0, or max (see 'footfall replay --help')\n"},
		{"replay completejourney --seed 1", 2, "footfall: --seed needs the history synthetic (see 'footfall replay --help')\n"},
		{"replay completejourney --shift-days 3", 2, "footfall: --shift-days 3: use whole weeks, a multiple of 7 (see 'footfall replay --help')\n"},
		{"replay no/such/file", 1, "footfall: no/such/file is neither a file nor one of completejourney, cdnow, cdnow-sample, synthetic\n"},
		{"publish no/such/file", 1, "footfall: open no/such/file: no such file or directory\n"},
		{"verify --data no/such", 1, "footfall: no/such is not the data folder of a node: no/such/log does not exist\n"},
		{"customer 1 --wait-for never", 1, "footfall: event \"never\" of customer \"1\" was not applied in time; check both IDs, and the lag in 'footfall cluster shards'\n"},
		{"customer 1 --wait-for e", 1, "footfall: there is no customer \"1\"\n"},
	} {
		t.Run(tt.args, func(t *testing.T) {
			if strings.Contains(tt.args, "--wait-for e") {
				addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
				r := footfall(t, "", "customer", "1", "--node", addr)
				require.Equal(t, result{tt.code, "", tt.want}, r)
				return
			}
			r := footfall(t, "", append(strings.Fields(tt.args), "--node", addr)...)
			require.Equal(t, result{tt.code, "", tt.want}, r)
		})
	}
}

func TestNodeNotAvailable(t *testing.T) {
	for _, node := range []string{"", "shop", "https://shop/"} {
		require.Equal(t, result{cli.ExitUsage, "", "footfall: --node: " + strconv.Quote(node) + " is not an address; write HOST:PORT, for example 127.0.0.1:8081 (see 'footfall cluster shards --help')\n"},
			footfall(t, "", "cluster", "shards", "--node", node))
	}
	r := footfall(t, "", "cluster", "shards", "--node", "127.0.0.1:1")
	require.Equal(t, cli.ExitFailed, r.code)
	require.Contains(t, r.err, "footfall: no node is available at 127.0.0.1:1 (connection refused); start one with")
	require.Contains(t, r.err, "); start one with 'footfall node' or choose another with --node\n")
}

// Every command has a description and an example.
func TestHelp(t *testing.T) {
	top := root.NewCommand()
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		if c != top {
			require.NotEmpty(t, c.Short, c.CommandPath())
			require.NotEmpty(t, c.Example, c.CommandPath())
		}
		c.Flags().VisitAll(func(f *pflag.Flag) { require.NotContains(t, f.Name, "_", c.CommandPath()) })
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(top)
	r := footfall(t, "", "--help")
	require.Equal(t, cli.ExitOK, r.code)
	clitest.Golden(t, "help", r.out)
}

func TestWarehouseFiles(t *testing.T) {
	node := clitest.Serve(t, &clitest.Fake{})
	r := footfall(t, "", "warehouse", "files", "events", "--node", node)
	require.Zero(t, r.code, r.err)
	require.Contains(t, r.out, "events/month=2026-12/a.parquet")
	require.Contains(t, r.out, "2 files in /data")
	r = footfall(t, "", "warehouse", "files", "events", "--sql", "--node", node)
	require.Equal(t, "['/data/events/month=2026-12/a.parquet', '/data/events/month=2026-12/b.parquet']\n", r.out)
}
