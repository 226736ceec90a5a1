package cluster

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

type shardsOptions struct {
	hot   bool
	limit uint32
}

func newShardsCommand(app *cli.App) *cobra.Command {
	var opts shardsOptions
	cmd := &cobra.Command{
		Use:     "shards",
		Short:   "List all shards with owner, state, lag and load",
		Example: "  footfall cluster shards\n  footfall cluster shards --hot             # the customers with the most events\n  footfall cluster shards --output json",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runShards(cmd, app, &opts)
		},
	}
	cmd.Flags().BoolVar(&opts.hot, "hot", false, "list the customers with the most events (estimated from a sample) instead of the shards")
	cmd.Flags().Uint32Var(&opts.limit, "limit", 20, "with --hot: maximum number of customers")
	return cmd
}

func runShards(cmd *cobra.Command, app *cli.App, opts *shardsOptions) error {
	if cmd.Flags().Changed("limit") && !opts.hot {
		return cli.Usagef("--limit needs --hot")
	}
	c, err := app.Dial()
	if err != nil {
		return err
	}
	if opts.hot {
		return printHotCustomers(cmd.Context(), app, c, opts.limit)
	}
	list, err := c.ListShards(cmd.Context(), &footfallv1.ListShardsRequest{})
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(list)
	}
	printOutages(app, len(list.GetShards()), list.GetOutages(), list.GetUnsharded())
	return app.PrintTable(shardsTable(app, list.GetShards()))
}

// printOutages prints the unavailable shards with start time and reason, and the backlog of
// unrouted events. It prints nothing for a healthy cluster.
func printOutages(app *cli.App, shards int, outages []*footfallv1.Outage, unsharded *footfallv1.UnshardedQueue) {
	for _, o := range outages {
		if len(o.GetShards()) == 0 {
			fmt.Fprintln(app.Out, format.OneLine(o.GetReason()))
			continue
		}
		since, are := "", "are"
		if len(o.GetShards()) == 1 {
			are = "is"
		}
		if o.GetSince() != nil {
			at := o.GetSince().AsTime()
			since = fmt.Sprintf(" since %s (%s)", at.Local().Format(time.TimeOnly), format.Duration(max(app.Now().Sub(at), 0)))
		}
		fmt.Fprintf(app.Out, "%d of %s %s not served%s: %s\n", len(o.GetShards()), format.Plural(shards, "shard"), are, since, format.OneLine(o.GetReason()))
	}
	oldest := time.Duration(unsharded.GetOldestSeconds() * float64(time.Second))
	waiting := unsharded.GetWaiting() > 0 || oldest > maxNormalWait
	if waiting {
		fmt.Fprintf(app.Out, "events of publishers that name no shard wait: %s, the oldest for %s\n", format.Plural(int(unsharded.GetWaiting()), "message"), format.Duration(oldest))
	}
	if waiting || len(outages) > 0 {
		fmt.Fprintln(app.Out)
	}
}

// maxNormalWait is the longest normal delay until an unrouted event reaches its shard.
const maxNormalWait = time.Second

// printHotCustomers lists the customers with the most events.
func printHotCustomers(ctx context.Context, app *cli.App, c *client.Client, limit uint32) error {
	if limit == 0 {
		return cli.Usagef("--limit must be 1 or more")
	}
	list, err := c.ListHotCustomers(ctx, &footfallv1.ListHotCustomersRequest{Limit: limit})
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(list)
	}
	if len(list.GetCustomers()) == 0 && len(list.GetMissing()) == 0 {
		_, err = fmt.Fprintln(app.Out, "No customer had many events in the last two minutes.")
		return err
	}
	t := format.NewTable("customer", ">shard", "owner", ">events/s", ">events", ">error up to")
	for _, h := range list.GetCustomers() {
		t.AppendRow(table.Row{format.Printable(h.GetCustomerId()), h.GetShard(), h.GetOwner(), format.Rate(h.GetRate()), format.Count(h.GetEvents()), format.Count(h.GetError())})
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}
	if n := len(list.GetMissing()); n > 0 {
		_, err = fmt.Fprintf(app.Out, "No data from %s; 'footfall cluster shards' shows their state.\n", format.Plural(n, "shard"))
	}
	return err
}

func shardsTable(app *cli.App, shards []*footfallv1.Shard) table.Writer {
	t := format.NewTable(">shard", "owner", "state", ">epoch", ">offset", ">lag", ">customers", ">in memory", ">memory", ">events",
		">events/s", ">CPU", ">queries/s", ">unscored", "last day ended", ">checkpoint", "error")
	var sum footfallv1.Shard
	for _, s := range shards {
		state := s.GetState()
		if s.GetSweeping() {
			state += ", sweeping"
		}
		t.AppendRow(table.Row{
			s.GetShard(), s.GetOwner(), state, s.GetEpoch(), format.Count(s.GetOffset()), formatLag(s.GetLag()), format.Count(s.GetCustomers()),
			format.Count(s.GetResident()), format.Bytes(s.GetResidentBytes()), format.Count(s.GetEvents()), format.Rate(s.GetRate()), percentOfCore(s.GetApplyShare()), format.Rate(s.GetQueryRate()), format.Count(s.GetUnscored()),
			s.GetLastTick(), checkpointAge(app, s), format.OneLine(s.GetError()),
		})
		if s.GetLag() < 0 || sum.GetLag() < 0 {
			sum.Lag = -1
		} else {
			sum.Lag += s.GetLag()
		}
		sum.Customers += s.GetCustomers()
		sum.Resident += s.GetResident()
		sum.ResidentBytes += s.GetResidentBytes()
		sum.Events += s.GetEvents()
		sum.Rate += s.GetRate()
		sum.ApplyShare += s.GetApplyShare()
		sum.QueryRate += s.GetQueryRate()
		sum.Unscored += s.GetUnscored()
	}
	t.AppendFooter(table.Row{
		len(shards), "shards", "", "", "", formatLag(sum.GetLag()), format.Count(sum.GetCustomers()), format.Count(sum.GetResident()),
		format.Bytes(sum.GetResidentBytes()), format.Count(sum.GetEvents()), format.Rate(sum.GetRate()), percentOfCore(sum.GetApplyShare()), format.Rate(sum.GetQueryRate()), format.Count(sum.GetUnscored()), "", "", "",
	})
	return t
}

// formatLag formats a lag, which is negative if it is not known.
func formatLag(lag int64) string {
	if lag < 0 {
		return "unknown"
	}
	return format.Count(lag)
}

// checkpointAge formats the time since the last checkpoint of a shard.
func checkpointAge(app *cli.App, s *footfallv1.Shard) string {
	at := s.GetLastCheckpoint()
	if at == nil || at.GetSeconds() <= 0 {
		return "never"
	}
	return app.Ago(at)
}

// percentOfCore formats the CPU time of a shard as a share of one core.
func percentOfCore(s float64) string { return strconv.FormatFloat(s*100, 'f', 1, 64) + "%" }
