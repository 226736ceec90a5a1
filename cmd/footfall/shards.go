package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/messages/footfallv1"
)

func (a *app) shardsCommand() *cobra.Command {
	var (
		hot   bool
		limit uint32
	)
	cmd := &cobra.Command{
		Use:     "shards",
		Short:   "List all shards with owner, state, lag and load",
		Example: "  footfall cluster shards\n  footfall cluster shards --hot             # the customers with the most events\n  footfall cluster shards --output json",
		Args:    exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("limit") && !hot {
				return usagef("--limit needs --hot")
			}
			c, err := a.dial()
			if err != nil {
				return err
			}
			if hot {
				return a.hotCustomers(cmd.Context(), c, limit)
			}
			list, err := c.ListShards(cmd.Context(), &footfallv1.ListShardsRequest{})
			if err != nil {
				return err
			}
			if a.output == "json" {
				return a.printJSON(list)
			}
			a.printOutages(len(list.GetShards()), list.GetOutages(), list.GetUnsharded())
			return a.printTable(a.shardsTable(list.GetShards()))
		},
	}
	cmd.Flags().BoolVar(&hot, "hot", false, "list the customers with the most events (estimated from a sample) instead of the shards")
	cmd.Flags().Uint32Var(&limit, "limit", 20, "with --hot: maximum number of customers")
	return cmd
}

// printOutages prints what is not served, since when and why, and whether events without a shard wait. It prints nothing if all is well.
func (a *app) printOutages(shards int, outages []*footfallv1.Outage, unsharded *footfallv1.UnshardedQueue) {
	for _, o := range outages {
		if len(o.GetShards()) == 0 {
			fmt.Fprintln(a.out, oneLine(o.GetReason()))
			continue
		}
		since, are := "", "are"
		if len(o.GetShards()) == 1 {
			are = "is"
		}
		if o.GetSince() != nil {
			at := o.GetSince().AsTime()
			since = fmt.Sprintf(" since %s (%s)", at.Local().Format(time.TimeOnly), formatDuration(max(a.now().Sub(at), 0)))
		}
		fmt.Fprintf(a.out, "%d of %s %s not served%s: %s\n", len(o.GetShards()), plural(shards, "shard"), are, since, oneLine(o.GetReason()))
	}
	oldest := time.Duration(unsharded.GetOldestSeconds() * float64(time.Second))
	waits := unsharded.GetWaiting() > 0 || oldest > normalWait
	if waits {
		fmt.Fprintf(a.out, "events of publishers that name no shard wait: %s, the oldest for %s\n", plural(int(unsharded.GetWaiting()), "message"), formatDuration(oldest))
	}
	if waits || len(outages) > 0 {
		fmt.Fprintln(a.out)
	}
}

// normalWait is how long an event without a shard may take to its log.
const normalWait = time.Second

// hotCustomers lists the customers with the most events.
func (a *app) hotCustomers(ctx context.Context, c *client.Client, limit uint32) error {
	if limit == 0 {
		return usagef("--limit must be 1 or more")
	}
	list, err := c.ListHotCustomers(ctx, &footfallv1.ListHotCustomersRequest{Limit: limit})
	if err != nil {
		return err
	}
	if a.output == "json" {
		return a.printJSON(list)
	}
	if len(list.GetCustomers()) == 0 && len(list.GetMissing()) == 0 {
		_, err = fmt.Fprintln(a.out, "No customer had many events in the last two minutes.")
		return err
	}
	t := newTable("customer", ">shard", "owner", ">events/s", ">events", ">error up to")
	for _, h := range list.GetCustomers() {
		t.AppendRow(table.Row{printable(h.GetCustomerId()), h.GetShard(), h.GetOwner(), rate(h.GetRate()), count(h.GetEvents()), count(h.GetError())})
	}
	if err := a.printTable(t); err != nil {
		return err
	}
	if n := len(list.GetMissing()); n > 0 {
		_, err = fmt.Fprintf(a.out, "No data from %s; 'footfall cluster shards' shows their state.\n", plural(n, "shard"))
	}
	return err
}

func (a *app) shardsTable(shards []*footfallv1.Shard) table.Writer {
	t := newTable(">shard", "owner", "state", ">epoch", ">offset", ">lag", ">customers", ">in memory", ">memory", ">events",
		">events/s", ">CPU", ">queries/s", ">unscored", "last day ended", ">checkpoint", "error")
	var sum footfallv1.Shard
	for _, s := range shards {
		state := s.GetState()
		if s.GetSweeping() {
			state += ", sweeping"
		}
		t.AppendRow(table.Row{
			s.GetShard(), s.GetOwner(), state, s.GetEpoch(), count(s.GetOffset()), count(s.GetLag()), count(s.GetCustomers()),
			count(s.GetResident()), size(s.GetResidentBytes()), count(s.GetEvents()), rate(s.GetRate()), percentOfCore(s.GetApplyShare()), rate(s.GetQueryRate()), count(s.GetUnscored()),
			s.GetLastTick(), a.checkpointAge(s), oneLine(s.GetError()),
		})
		sum.Lag += s.GetLag()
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
		len(shards), "shards", "", "", "", count(sum.GetLag()), count(sum.GetCustomers()), count(sum.GetResident()),
		size(sum.GetResidentBytes()), count(sum.GetEvents()), rate(sum.GetRate()), percentOfCore(sum.GetApplyShare()), rate(sum.GetQueryRate()), count(sum.GetUnscored()), "", "", "",
	})
	return t
}

// checkpointAge formats the time since the last checkpoint of a shard.
func (a *app) checkpointAge(s *footfallv1.Shard) string {
	at := s.GetLastCheckpoint()
	if at == nil || at.GetSeconds() <= 0 {
		return "never"
	}
	return a.ago(at)
}

// percentOfCore formats the CPU time of a shard as a share of one core.
func percentOfCore(s float64) string { return strconv.FormatFloat(s*100, 'f', 1, 64) + "%" }
