// Package cluster implements 'footfall cluster' and its subcommands.
package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// NewCommand returns the command 'footfall cluster'.
func NewCommand(app *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "cluster",
		Short:   "List the members and shards of the cluster, scale it and change its rules",
		Long:    "Without a subcommand, list the members of the cluster and its fixed settings.",
		Example: "  footfall cluster\n  footfall cluster shards\n  footfall cluster plan --members 5\n  footfall cluster drain n3",
		Args:    cli.SubcommandsOnly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runCluster(cmd.Context(), app)
		},
	}
	cmd.AddCommand(newShardsCommand(app), newPlanCommand(app), newDrainCommand(app), newAdmitCommand(app), newRulesCommand(app))
	return cmd
}

func runCluster(ctx context.Context, app *cli.App) error {
	request := &footfallv1.GetClusterRequest{}
	return cli.Call(ctx, app, (*client.Client).GetCluster, request, func(cluster *footfallv1.Cluster) error {
		return printCluster(app, cluster)
	})
}

func printCluster(app *cli.App, c *footfallv1.Cluster) error {
	last := c.GetLastTick()
	if last == "" {
		last = "none"
	}
	printOutages(app, int(c.GetShards()), c.GetOutages(), c.GetUnsharded())
	fmt.Fprintf(app.Out, "%s: %d shards, %s, %s, clock %s, last day ended: %s, fold version %d\n\n",
		c.GetName(), c.GetShards(), c.GetTimezone(), c.GetCurrency(), format.ClockName(c.GetClock()), last, c.GetFoldVersion())
	t := format.NewTable("member", "state", "roles", "devices", ">shards", "http", "grpc", "version", "uptime")
	for _, m := range c.GetMembers() {
		name, up := m.GetName(), "no answer"
		if m.GetGrpcAddress() == "" {
			up = "" // the member is not running
		}
		if m.GetZone() != "" {
			name += " (" + m.GetZone() + ")"
		}
		if m.GetStarted() != nil {
			up = format.Duration(max(app.Now().Sub(m.GetStarted().AsTime()), 0))
		}
		t.AppendRow(table.Row{
			name, m.GetState(), strings.Join(m.GetRoles(), ","), strings.Join(m.GetDevices(), ","), m.GetShards(),
			m.GetHttpAddress(), m.GetGrpcAddress(), m.GetVersion(), up,
		})
	}
	return app.PrintTable(t)
}
