package ingest

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"footfall/behavior"
	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/datasets"
	"footfall/internal/datasets/replay"
	"footfall/internal/imports"
	"footfall/messages/footfallv1"
)

// NewReplayCommand returns the command 'footfall replay'.
func NewReplayCommand(app *cli.App) *cobra.Command {
	opts := replayOptions{synthetic: map[string]*int64{}}
	cmd := &cobra.Command{
		Use:   "replay completejourney|cdnow|synthetic|FILE",
		Short: "Replay a history of retail events, day by day",
		Long: `Replay a history of retail events: publish them in order of time. On a node with 'clock: driven' the
replay also ends each day once all its events are in the log. Replaying a history again changes
nothing. If a replay is interrupted, run it again to continue.

Histories:
  completejourney  one year of 2,469 households of a grocery chain (downloads 32 MB)
  cdnow            purchases of 23,570 customers of a record shop (downloads the data)
  synthetic        generated customers and events; the same seed gives the same history
  FILE             events as JSON, in any form that 'footfall publish' reads`,
		Example: `  footfall replay completejourney --shift-to now --then wall
  footfall replay completejourney --until 2017-06-30 --speed 86400      # one day per second
  footfall replay synthetic --customers 100000 --events 2000000 --seed 7`,
		Args: cli.ExactArgs("the history (completejourney, cdnow, synthetic or a file)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runReplay(cmd, app, &opts, args)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&opts.speed, "speed", "max", "how many times faster than real time, or max")
	flags.StringVar(&opts.shiftTo, "shift-to", "", "now: move the history by whole weeks so that it ends within the last seven days")
	flags.IntVar(&opts.shiftDays, "shift-days", 0, "move the history by this number of days, a multiple of 7")
	flags.StringVar(&opts.then, "then", "", "clock of the cluster after the replay: wall or driven")
	flags.StringVar(&opts.until, "until", "", "last day to replay, such as 2017-12-31")
	flags.BoolVar(&opts.strict, "strict", false, "exit with 1 if the node rejects an event")
	flags.StringVar(&opts.timezone, "timezone", "UTC", "time zone of a file or of synthetic")
	flags.StringVar(&opts.currency, "currency", "USD", "currency of a file or of synthetic")
	for name, usage := range map[string]string{
		"customers": "synthetic: number of customers",
		"events":    "synthetic: number of events",
		"seed":      "synthetic: seed of the random numbers",
		"days":      "synthetic: number of days",
	} {
		opts.synthetic[name] = flags.Int64(name, 0, usage)
	}
	return cmd
}

func runReplay(cmd *cobra.Command, app *cli.App, opts *replayOptions, args []string) error {
	for name := range opts.synthetic {
		if cmd.Flags().Changed(name) && args[0] != "synthetic" {
			return cli.Usagef("--%s needs the history synthetic", name)
		}
		if !cmd.Flags().Changed(name) {
			delete(opts.synthetic, name)
		}
	}
	if err := opts.validate(); err != nil {
		return err
	}
	return replayHistory(cmd.Context(), app, args[0], opts)
}

type replayOptions struct {
	speed, shiftTo, then, until, timezone, currency string
	shiftDays                                       int
	strict                                          bool
	// synthetic has the parameters that are set.
	synthetic map[string]*int64

	options replay.Options
}

func (f *replayOptions) validate() error {
	if f.speed != "max" {
		speed, err := strconv.ParseFloat(f.speed, 64)
		if err != nil || !(speed > 0) {
			return cli.Usagef("--speed %s: use a number above 0, or max", f.speed)
		}
		f.options.Speed = speed
	}
	switch f.then {
	case "":
	case "wall":
		f.options.ClockAfter = footfallv1.ClockMode_CLOCK_MODE_WALL
	case "driven":
		f.options.ClockAfter = footfallv1.ClockMode_CLOCK_MODE_DRIVEN
	default:
		return cli.Usagef("--then %s: use wall or driven", f.then)
	}
	if f.shiftTo != "" && f.shiftTo != "now" {
		return cli.Usagef("--shift-to %s: use now", f.shiftTo)
	}
	if f.shiftTo != "" && f.shiftDays != 0 {
		return cli.Usagef("use either --shift-to or --shift-days")
	}
	if f.shiftDays%7 != 0 {
		return cli.Usagef("--shift-days %d: use whole weeks, a multiple of 7", f.shiftDays)
	}
	if f.until != "" {
		day, err := behavior.ParseDate(f.until)
		if err != nil {
			return cli.Usagef("--until %s: write a date such as 2017-12-31", f.until)
		}
		f.options.Until = day
	}
	return nil
}

// ReplayResult is the output of 'footfall replay'.
type ReplayResult struct {
	Source   string `json:"source"`
	Accepted uint64 `json:"accepted"`
	// Repeated counts the accepted events that changed nothing, because the shards knew them.
	Repeated  uint64            `json:"repeated"`
	Rejected  uint64            `json:"rejected"`
	Reasons   map[string]uint64 `json:"reasons"`
	First     string            `json:"first_day"`
	Last      string            `json:"last_day"`
	Ticks     int               `json:"ticks"`
	Clock     string            `json:"clock"`
	Seconds   float64           `json:"seconds"`
	Rate      float64           `json:"events_per_second"`
	ShiftDays int               `json:"shift_days"`
}

func replayHistory(ctx context.Context, app *cli.App, name string, f *replayOptions) error {
	if len(f.synthetic) > 0 {
		query := url.Values{}
		for key, value := range f.synthetic {
			query.Set(key, strconv.FormatInt(*value, 10))
		}
		name += "?" + query.Encode()
	}
	data, err := app.OpenDataset(ctx, name, f.timezone, f.currency, func(o *datasets.Options) {
		o.ShiftDays = f.shiftDays
		if f.shiftTo == "now" {
			o.ShiftTo = app.Now()
		}
	})
	if err != nil {
		return err
	}
	c, err := app.Dial()
	if err != nil {
		return err
	}
	before, err := countRepeated(ctx, c)
	if err != nil {
		return err
	}
	report, err := ReplayInto(ctx, app, c, data, f.options)
	if ctx.Err() != nil {
		fmt.Fprintf(app.Err, "footfall: interrupted after %s; run the same command again%s to continue\n", format.Plural(int(report.Sent), "event"), resumeHint(data))
		return cli.ErrReported
	}
	if err != nil {
		return err
	}
	if err := app.WaitIdle(ctx, c, false); err != nil {
		return err
	}
	after, err := countRepeated(ctx, c)
	if err != nil {
		return err
	}
	seconds := max(report.Elapsed.Seconds(), 1e-9)
	result := ReplayResult{
		Source: data.Name, Accepted: report.Accepted, Repeated: min(after-before, report.Accepted), Rejected: report.Rejected, Reasons: report.Reasons,
		First: behavior.FormatDate(report.First), Last: behavior.FormatDate(report.Last), Ticks: report.DaysEnded,
		Clock: format.ClockName(report.Clock), Seconds: seconds, Rate: float64(report.Sent) / seconds, ShiftDays: data.Shift,
	}
	if app.Output == "json" {
		err = app.PrintJSON(result)
	} else {
		err = printReplayResult(app, &result)
	}
	if err != nil || report.Rejected == 0 {
		return err
	}
	fmt.Fprintf(app.Err, "footfall: %s rejected, the first: %v\n", format.Plural(int(report.Rejected), "event"), report.FirstRejected)
	if f.strict {
		return cli.ErrReported
	}
	return nil
}

// resumeHint names the flag that continues a shifted replay in another week.
func resumeHint(data *datasets.Dataset) string {
	if data.Shift == 0 {
		return ""
	}
	return fmt.Sprintf(" (next week with --shift-days %d instead of --shift-to)", data.Shift)
}

// ReplayInto replays a data set and reports the progress.
func ReplayInto(ctx context.Context, app *cli.App, c *client.Client, data *datasets.Dataset, o replay.Options) (*replay.Report, error) {
	p := app.NewProgress("replay", data.Total)
	defer p.End()
	o.Progress = func(at replay.Progress) { p.Update(int64(at.Rows), behavior.FormatDate(at.Day)) }
	report, err := replay.Run(ctx, c, replay.History{Location: data.Location, Events: data.Events(ctx)}, o)
	if err != nil {
		return report, err
	}
	return report, imports.FlushWarehouse(ctx, c)
}

func printReplayResult(app *cli.App, r *ReplayResult) error {
	fmt.Fprintf(app.Out, "%s: %s accepted in %s (%s/s), %s to %s\n", r.Source, format.Plural(int(r.Accepted), "event"),
		format.Duration(time.Duration(r.Seconds*float64(time.Second))), format.Rate(r.Rate), r.First, r.Last)
	if r.Repeated > 0 {
		fmt.Fprintf(app.Out, "%s of them were repeated and changed nothing\n", format.Count(r.Repeated))
	}
	if r.Clock == "wall" {
		fmt.Fprintln(app.Out, "the node runs with 'clock: wall' and ends days itself")
	} else {
		fmt.Fprintf(app.Out, "%s ended\n", format.Plural(r.Ticks, "day"))
	}
	for _, reason := range slices.Sorted(maps.Keys(r.Reasons)) {
		fmt.Fprintf(app.Out, "%s rejected: %s\n", format.Count(r.Reasons[reason]), strings.TrimPrefix(reason, ": "))
	}
	return nil
}

// countRepeated returns how many repeated events the shards have recognised so far.
func countRepeated(ctx context.Context, c *client.Client) (n uint64, err error) {
	var list *footfallv1.ListShardsResponse
	err = client.Retry(ctx, client.DefaultRetryTimeout, func(ctx context.Context) (err error) {
		list, err = c.ListShards(ctx, &footfallv1.ListShardsRequest{})
		return err
	})
	for _, s := range list.GetShards() {
		n += s.GetRepeated()
	}
	return n, err
}
