package main

import (
	"fmt"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/messages/footfallv1"
)

func (a *app) clusterCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "cluster",
		Short:   "List the members and shards of the cluster, scale it and change its rules",
		Long:    "Without a subcommand, list the members of the cluster and its fixed settings.",
		Example: "  footfall cluster\n  footfall cluster shards\n  footfall cluster plan --members 5\n  footfall cluster drain n3",
		Args:    subcommands(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			cluster, err := c.GetCluster(cmd.Context(), &footfallv1.GetClusterRequest{})
			if err != nil {
				return err
			}
			if a.output == "json" {
				return a.printJSON(cluster)
			}
			return a.printCluster(cluster)
		},
	}
	cmd.AddCommand(a.shardsCommand(), a.planCommand(), a.drainCommand(), a.admitCommand(), a.rulesCommand(), a.reshardCommand())
	return cmd
}

func (a *app) printCluster(c *footfallv1.Cluster) error {
	last := c.GetLastTick()
	if last == "" {
		last = "none"
	}
	a.printOutages(int(c.GetShards()), c.GetOutages(), c.GetUnsharded())
	fmt.Fprintf(a.out, "%s: %d shards, %s, %s, clock %s, last day ended: %s, fold version %d\n\n",
		c.GetName(), c.GetShards(), c.GetTimezone(), c.GetCurrency(), clockName(c.GetClock()), last, c.GetFoldVersion())
	t := newTable("member", "state", "roles", "devices", ">shards", "http", "grpc", "version", "uptime")
	for _, m := range c.GetMembers() {
		name, up := m.GetName(), "no answer"
		if m.GetGrpcAddress() == "" {
			up = "" // it does not run
		}
		if m.GetZone() != "" {
			name += " (" + m.GetZone() + ")"
		}
		if m.GetStarted() != nil {
			up = formatDuration(max(a.now().Sub(m.GetStarted().AsTime()), 0))
		}
		t.AppendRow(table.Row{
			name, m.GetState(), strings.Join(m.GetRoles(), ","), strings.Join(m.GetDevices(), ","), m.GetShards(),
			m.GetHttpAddress(), m.GetGrpcAddress(), m.GetVersion(), up,
		})
	}
	return a.printTable(t)
}

func clockName(m footfallv1.ClockMode) string {
	return strings.ToLower(strings.TrimPrefix(m.String(), "CLOCK_MODE_"))
}
