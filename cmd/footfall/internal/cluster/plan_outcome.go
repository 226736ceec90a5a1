package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"footfall/client"
	"footfall/cluster"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// planOutcome compares a plan with the cluster after scaling.
type planOutcome struct {
	Reached bool `json:"reached"`
	// Elapsed is the time from the first move to the last, in seconds. Only --watch measures it.
	Elapsed  float64 `json:"elapsed_seconds,omitempty"`
	Planned  float64 `json:"planned_seconds"`
	Moves    int     `json:"planned_moves"`
	Missing  int     `json:"missing_moves"`
	HandOver int     `json:"hand_overs"`
	// SlowestHandOver is the duration of the slowest hand-over, in seconds.
	SlowestHandOver float64        `json:"slowest_hand_over_seconds"`
	Shares          []outcomeShare `json:"shares"`
}

type outcomeShare struct {
	Member  string    `json:"member"`
	Planned planLoads `json:"planned"`
	Now     planLoads `json:"now"`
}

// comparePlan compares a plan with the cluster. With wait it first waits until the cluster matches
// the plan.
func comparePlan(ctx context.Context, app *cli.App, c *client.Client, p *scalePlan, wait bool, timeout time.Duration) error {
	var (
		first, last time.Time
		o           *planOutcome
	)
	progress := app.NewProgress("shards moved", int64(len(p.Moves)))
	defer progress.End()
	inTime, err := cli.Poll(ctx, timeout, func() (bool, error) {
		list, err := c.ListShards(ctx, &footfallv1.ListShardsRequest{})
		if err != nil {
			return false, err
		}
		if o, err = compareWithPlan(p, list.GetShards()); err != nil {
			return false, err
		}
		progress.Update(int64(o.Moves-o.Missing), "")
		if now := app.Now(); o.HandOver > 0 {
			if first.IsZero() {
				first = now
			}
			if last.IsZero() && o.Reached {
				last = now
			}
		}
		return o.Reached || !wait, nil
	})
	if err != nil {
		return err
	}
	progress.End()
	if !inTime {
		return errors.Join(printOutcome(app, p, o), fmt.Errorf("the cluster does not match the plan after %s: %d of %d shards have not moved", timeout, o.Missing, o.Moves))
	}
	if wait && !first.IsZero() {
		o.Elapsed = last.Sub(first).Seconds()
	}
	return printOutcome(app, p, o)
}

func compareWithPlan(p *scalePlan, shards []*footfallv1.Shard) (*planOutcome, error) {
	if len(shards) != len(p.Owners) {
		return nil, fmt.Errorf("the plan has %d shards, but the cluster has %d", len(p.Owners), len(shards))
	}
	o := &planOutcome{Planned: p.Duration, Moves: len(p.Moves), Reached: true}
	loads := map[string]cluster.Share{}
	for i, s := range shards {
		loads[s.GetOwner()] = loads[s.GetOwner()].Plus(loadOf(s))
		if s.GetEpoch() > p.Epochs[i] {
			o.HandOver += int(s.GetEpoch() - p.Epochs[i])
			o.SlowestHandOver = max(o.SlowestHandOver, s.GetTookOverSeconds())
		}
		if s.GetOwner() != p.Owners[i] || s.GetState() != "active" {
			o.Reached = false
		}
	}
	for _, m := range p.Moves {
		if shards[m.Shard].GetOwner() != m.To {
			o.Missing++
		}
	}
	for _, s := range p.Shares {
		o.Shares = append(o.Shares, outcomeShare{s.Member, s.After, planLoads(loads[s.Member])})
		delete(loads, s.Member)
	}
	for _, name := range slices.Sorted(maps.Keys(loads)) {
		o.Shares = append(o.Shares, outcomeShare{Member: cmp.Or(name, "(no owner)"), Now: planLoads(loads[name])})
	}
	return o, nil
}

func printOutcome(app *cli.App, p *scalePlan, o *planOutcome) error {
	if app.Output == "json" {
		return app.PrintJSON(o)
	}
	var b strings.Builder
	if o.Reached {
		b.WriteString("the cluster matches the plan")
	} else {
		fmt.Fprintf(&b, "the cluster does not match the plan: %d of %d moves are missing", o.Missing, o.Moves)
	}
	fmt.Fprintf(&b, ": %d hand-overs for %d planned moves", o.HandOver, o.Moves)
	if o.Elapsed > 0 {
		fmt.Fprintf(&b, ", in %s (planned: %s)", format.Seconds(o.Elapsed), format.Seconds(p.Duration))
	}
	if o.SlowestHandOver > 0 {
		fmt.Fprintf(&b, ", the slowest in %.0f ms", o.SlowestHandOver*1000)
	}
	fmt.Fprintf(app.Out, "%s\n\n", b.String())
	t := format.NewTable("member", ">shards", ">planned", ">customers", ">planned", ">memory", ">planned", ">events/s", ">planned")
	for _, s := range o.Shares {
		t.AppendRow(table.Row{
			s.Member, s.Now.Shards, s.Planned.Shards, format.Count(s.Now.Customers), format.Count(s.Planned.Customers),
			format.Bytes(s.Now.Bytes), format.Bytes(s.Planned.Bytes), format.Rate(s.Now.Rate), format.Rate(s.Planned.Rate),
		})
	}
	return app.PrintTable(t)
}
