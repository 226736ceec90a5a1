package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/messages/footfallv1"
)

func (a *app) drainCommand() *cobra.Command {
	var (
		watch, force bool
		timeout      time.Duration
	)
	cmd := &cobra.Command{
		Use:   "drain MEMBER…",
		Short: "Take the shards from members, and keep them out",
		Long: `Take the shards from members. The others get them, each shard in one move, also if you name several members.
The members get no shards again, even after a restart, until 'footfall cluster admit'.

A drained member still answers and forwards calls. Stop its process whenever you like. A member that has
crashed or does not answer can be drained, too.

The command waits until the shards are active on other members. You can interrupt it: the drain goes on.

It refuses to leave no active member that owns shards, because no customer would be served. --force does it
anyway.

To restart a member, do not drain it. Stop it with SIGTERM: it hands its shards over as well, and gets them
back after the restart.`,
		Example: "  footfall cluster drain n3\n  footfall cluster drain n3 n4 n5\n  footfall cluster drain n3 --watch=false",
		Args:    someArgs("MEMBER"),
		RunE: func(cmd *cobra.Command, names []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			d := &drain{Members: names, State: "draining"}
			warning, err := a.forecastDrain(cmd.Context(), c, d)
			if err != nil {
				return err
			}
			began := a.now()
			if _, err := c.DrainMembers(cmd.Context(), &footfallv1.DrainMembersRequest{Members: names, Force: force}); err != nil {
				return err
			}
			if warning != "" {
				fmt.Fprintf(a.err, "footfall: %s\n", warning)
			}
			if watch {
				if err := a.watchDrain(cmd.Context(), c, d, timeout); err != nil {
					return err
				}
				d.State, d.Seconds = "drained", a.now().Sub(began).Seconds()
			}
			if a.output == "json" {
				return a.printJSON(d)
			}
			_, err = fmt.Fprintln(a.out, d)
			return err
		},
	}
	f := cmd.Flags()
	f.BoolVar(&watch, "watch", true, "wait until the shards are active on other members")
	f.BoolVar(&force, "force", false, "drain them even if no other member can take their shards")
	f.DurationVar(&timeout, "timeout", 2*time.Minute, "how long --watch waits")
	return cmd
}

func (a *app) admitCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "admit MEMBER…",
		Short:   "Let drained members own shards again",
		Long:    "Let drained members own shards again. Those that run get their shards within seconds, the others when they start.",
		Example: "  footfall cluster admit n3",
		Args:    someArgs("MEMBER"),
		RunE: func(cmd *cobra.Command, names []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			if _, err := c.AdmitMembers(cmd.Context(), &footfallv1.AdmitMembersRequest{Members: names}); err != nil {
				return err
			}
			if a.output == "json" {
				return a.printJSON(map[string]any{"members": names, "state": "admitted"})
			}
			now, err := c.GetCluster(cmd.Context(), &footfallv1.GetClusterRequest{})
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.out, "cluster %s, %s: may own shards again; 'footfall cluster' shows when they have them\n", now.GetName(), strings.Join(names, ", "))
			return err
		},
	}
}

// drain is what 'footfall cluster drain' does and prints.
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
		return fmt.Sprintf("%s: the other members take over %s; 'footfall cluster' shows when it is done. No shard returns %s", names, plural(d.Shards, "shard"), admit)
	case d.Shards > 0:
		return fmt.Sprintf("%s: other members have taken over %s after %s. No shard returns %s.\nYou can stop the drained processes now.",
			names, plural(d.Shards, "shard"), formatSeconds(d.Seconds), admit)
	default:
		return fmt.Sprintf("%s: no shard had to move, and none comes %s", names, admit)
	}
}

// forecastDrain records which shards the members own. It returns a warning if the others lack the memory for them.
func (a *app) forecastDrain(ctx context.Context, c *client.Client, d *drain) (warning string, err error) {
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
	here := slices.DeleteFunc(owningMembers(members), func(name string) bool { return slices.Contains(d.Members, name) })
	if len(here) == 0 || d.Shards == 0 {
		return "", nil
	}
	return crowded(members, forecast(members, list, here)), nil
}

// check counts the shards that are active on other members.
func (d *drain) check(ctx context.Context, c *client.Client) (handed int, err error) {
	list, err := c.ListShards(ctx, &footfallv1.ListShardsRequest{})
	for _, s := range list.GetShards() {
		if slices.Contains(d.shards, s.GetShard()) && !slices.Contains(d.Members, s.GetOwner()) && s.GetState() == "active" {
			handed++
		}
	}
	return handed, err
}

// watchDrain waits until the shards are active on other members.
func (a *app) watchDrain(ctx context.Context, c *client.Client, d *drain, timeout time.Duration) error {
	progress := a.newProgress("shards handed over", int64(d.Shards))
	defer progress.end()
	handed := 0
	inTime, err := poll(ctx, timeout, func() (done bool, err error) {
		if handed, err = d.check(ctx, c); err == nil {
			progress.update(int64(handed), "")
		}
		return handed == d.Shards, err
	})
	switch {
	case ctx.Err() != nil:
		return interruptedError("the drain goes on; 'footfall cluster' shows it, and 'footfall cluster admit " + strings.Join(d.Members, " ") + "' ends it")
	case err != nil:
		return err
	case !inTime:
		return fmt.Errorf("after %s, %d of %s are active on other members; the drain goes on: see 'footfall cluster shards'", timeout, handed, plural(d.Shards, "shard"))
	}
	return nil
}
