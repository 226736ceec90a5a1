package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

type drainOptions struct {
	watch   bool
	force   bool
	timeout time.Duration
}

func newDrainCommand(app *cli.App) *cobra.Command {
	var opts drainOptions
	cmd := &cobra.Command{
		Use:   "drain MEMBER…",
		Short: "Move all shards off members, until they are admitted again",
		Long: `Move all shards off members. Each shard moves once, even if you name several members. Drained
members get no shards, even after a restart, until 'footfall cluster admit'.

A drained member still answers and forwards calls. You can stop its process at any time. A member
that has crashed or does not answer can be drained, too.

The command waits until the shards are active on other members. If you interrupt it, the drain
continues.

It refuses to drain the last active member that owns shards, because no customer would be served.
--force overrides this check.

To restart a member, do not drain it. Stop it with SIGTERM: it hands its shards over as well, and
gets them back after the restart.`,
		Example: "  footfall cluster drain n3\n  footfall cluster drain n3 n4 n5\n  footfall cluster drain n3 --watch=false",
		Args:    cli.OneOrMoreArgs("MEMBER"),
		RunE: func(cmd *cobra.Command, names []string) error {
			return runDrain(cmd.Context(), app, &opts, names)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&opts.watch, "watch", true, "wait until the shards are active on other members")
	f.BoolVar(&opts.force, "force", false, "drain them even if no other member can take their shards")
	f.DurationVar(&opts.timeout, "timeout", 2*time.Minute, "maximum time that --watch waits")
	return cmd
}

func runDrain(ctx context.Context, app *cli.App, opts *drainOptions, names []string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	d := &drain{Members: names, State: "draining"}
	warning, err := forecastDrain(ctx, c, d)
	if err != nil {
		return err
	}
	start := app.Now()
	if _, err := c.DrainMembers(ctx, &footfallv1.DrainMembersRequest{Members: names, Force: opts.force}); err != nil {
		return err
	}
	if warning != "" {
		fmt.Fprintf(app.Err, "footfall: %s\n", warning)
	}
	if opts.watch {
		if err := watchDrain(ctx, app, c, d, opts.timeout); err != nil {
			return err
		}
		d.State, d.Seconds = "drained", app.Now().Sub(start).Seconds()
	}
	if app.Output == "json" {
		return app.PrintJSON(d)
	}
	_, err = fmt.Fprintln(app.Out, d)
	return err
}

func newAdmitCommand(app *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "admit MEMBER…",
		Short:   "Let drained members own shards again",
		Long:    "Let drained members own shards again. Running members get their shards within seconds, the others when they start.",
		Example: "  footfall cluster admit n3",
		Args:    cli.OneOrMoreArgs("MEMBER"),
		RunE: func(cmd *cobra.Command, names []string) error {
			return runAdmit(cmd.Context(), app, names)
		},
	}
}

func runAdmit(ctx context.Context, app *cli.App, names []string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	if _, err := c.AdmitMembers(ctx, &footfallv1.AdmitMembersRequest{Members: names}); err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(map[string]any{"members": names, "state": "admitted"})
	}
	info, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(app.Out, "cluster %s, %s: may own shards again; 'footfall cluster' shows when they have them\n", info.GetName(), strings.Join(names, ", "))
	return err
}

// drain is the state and the output of 'footfall cluster drain'.
type drain struct {
	Cluster string   `json:"cluster"`
	Members []string `json:"members"`
	State   string   `json:"state"`
	// Shards counts the shards that the members owned before.
	Shards  int     `json:"shards"`
	Seconds float64 `json:"seconds"`

	shards []uint32
}

func (d *drain) String() string {
	names, admit := "cluster "+d.Cluster+", "+strings.Join(d.Members, ", "), "until 'footfall cluster admit "+strings.Join(d.Members, " ")+"'"
	switch {
	case d.State == "draining" && d.Shards > 0:
		return fmt.Sprintf("%s: the other members take over %s; 'footfall cluster' shows when it is done. No shard returns %s", names, format.Plural(d.Shards, "shard"), admit)
	case d.Shards > 0:
		return fmt.Sprintf("%s: other members have taken over %s after %s. No shard returns %s.\nYou can stop the drained processes now.",
			names, format.Plural(d.Shards, "shard"), format.Seconds(d.Seconds), admit)
	default:
		return fmt.Sprintf("%s: no shard had to move, and none comes %s", names, admit)
	}
}

// forecastDrain records which shards the members own. It returns a warning if the others lack the
// memory for them.
func forecastDrain(ctx context.Context, c *client.Client, d *drain) (warning string, err error) {
	members, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return "", err
	}
	d.Cluster = members.GetName()
	list, err := c.ListShards(ctx, &footfallv1.ListShardsRequest{})
	if err != nil {
		return "", err
	}
	for _, s := range list.GetShards() {
		if slices.Contains(d.Members, s.GetOwner()) {
			d.shards = append(d.shards, s.GetShard())
		}
	}
	d.Shards = len(d.shards)
	remaining := slices.DeleteFunc(owningMembers(members), func(name string) bool { return slices.Contains(d.Members, name) })
	if len(remaining) == 0 || d.Shards == 0 {
		return "", nil
	}
	return memoryWarning(members, forecast(members, list, remaining)), nil
}

// countHandedOver counts the shards that are active on other members.
func (d *drain) countHandedOver(ctx context.Context, c *client.Client) (handed int, err error) {
	list, err := c.ListShards(ctx, &footfallv1.ListShardsRequest{})
	for _, s := range list.GetShards() {
		if slices.Contains(d.shards, s.GetShard()) && !slices.Contains(d.Members, s.GetOwner()) && s.GetState() == "active" {
			handed++
		}
	}
	return handed, err
}

// watchDrain waits until the shards are active on other members.
func watchDrain(ctx context.Context, app *cli.App, c *client.Client, d *drain, timeout time.Duration) error {
	progress := app.NewProgress("shards handed over", int64(d.Shards))
	defer progress.End()
	handed := 0
	inTime, err := cli.Poll(ctx, timeout, func() (done bool, err error) {
		if handed, err = d.countHandedOver(ctx, c); err == nil {
			progress.Update(int64(handed), "")
		}
		return handed == d.Shards, err
	})
	switch {
	case ctx.Err() != nil:
		return cli.InterruptedError("the drain continues; 'footfall cluster' shows it, and 'footfall cluster admit " + strings.Join(d.Members, " ") + "' ends it")
	case err != nil:
		return err
	case !inTime:
		return fmt.Errorf("after %s, %d of %s are active on other members; the drain continues: see 'footfall cluster shards'", timeout, handed, format.Plural(d.Shards, "shard"))
	}
	return nil
}
