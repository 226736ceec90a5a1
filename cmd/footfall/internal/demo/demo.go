// Package demo implements 'footfall demo', which starts a node and loads sample data or the user's
// orders into it.
package demo

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/behavior"
	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/cmd/footfall/internal/node"
	"footfall/internal/datasets"
	"footfall/internal/datasets/replay"
	"footfall/internal/warehouse/export"
	"footfall/messages/footfallv1"
)

type demoOptions struct {
	data   string
	once   bool
	orders ingest.ImportOptions
}

// NewCommand returns the command 'footfall demo'.
func NewCommand(app *cli.App) *cobra.Command {
	var opts demoOptions
	cmd := &cobra.Command{
		Use:   "demo [FILE…]",
		Short: "Try Footfall: start a node with real retail data, or with your own orders",
		Long: `Try Footfall. The demo starts a node, replays 45 weeks of 2,469 households of a grocery chain into it, and
prints a summary with customers to look at. It moves the data by whole weeks, so that they reach up to now. It
also saves the model scores of a Sunday four weeks ago, and shows how well they predicted what happened.
On that Sunday it starts a campaign with half of the buyers held out. Its effect is simulated, and labelled so.

While the demo runs, the shop keeps selling the next five weeks of the data in real time, and then repeats them.
These orders are spread evenly over each day, so that there are some at any hour.

With files, it loads your own orders instead, as 'footfall import' does, and says who is about to leave. Orders
of an old export move by whole weeks, too, as if it were from today. The node takes its time zone and currency
from the files. It has its own folder for each content of the files, and no models: the demo's models know only that
grocery chain. A further file with products gives them names, categories and brands.

Then the node keeps running until Ctrl-C. Start the demo again to continue with the same data at once; the
grocery chain then catches up on the orders that it has missed.

All settings of 'footfall node' can be set in the environment, such as FOOTFALL_HTTP_LISTEN and
FOOTFALL_GRPC_LISTEN.`,
		Example: `  footfall demo
  footfall demo --once --data demo-data
  footfall demo orders.csv
  footfall demo orders.csv products.csv
  FOOTFALL_CURRENCY=EUR FOOTFALL_TIMEZONE=Europe/Berlin footfall demo orders.csv --map mapping.yaml`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return runDemo(cmd, app, &opts, args)
		},
	}
	opts.orders.AddFlags(cmd)
	cmd.Flags().StringVar(&opts.data, "data", filepath.Join("data", "demo"), "folder for the data and the log file of the node")
	cmd.Flags().BoolVar(&opts.once, "once", false, "stop after the summary")
	return cmd
}

func runDemo(cmd *cobra.Command, app *cli.App, opts *demoOptions, args []string) error {
	d := demo{App: app, dir: opts.data, once: opts.once, began: app.Now()}
	if len(args) > 0 {
		opts.orders.Files = args
		d.orders = &ingest.Importer{App: app, ImportOptions: &opts.orders}
		if err := d.openOrders(cmd.Flags().Changed("data")); err != nil {
			return err
		}
	} else if opts.orders.MappingName != "" {
		return cli.Usagef("--map needs a file with orders")
	}
	return d.run(cmd.Context())
}

// demoState is the content of DIR/demo.json. It lets an interrupted demo continue, and keeps the
// scores of one Sunday for the summary, because nodes store only the latest scores.
type demoState struct {
	// FoldVersion is the fold version of the node's data.
	FoldVersion int    `json:"fold_version"`
	Digest      string `json:"digest"`
	// Shift is the number of days by which the history is moved. A demo that continues next week
	// needs the same.
	Shift int `json:"shift_days"`
	// Sunday is the day at whose end Scores were saved, by model and customer. Scores is empty if
	// the node had no models, and null if the demo could not save them.
	Sunday string                        `json:"sunday"`
	Scores map[string]map[string]float64 `json:"scores"`
	// Replayed is set once the whole history has been replayed.
	Replayed *ingest.ReplayResult `json:"replayed,omitempty"`
	// Timezone and Currency are the node's settings for the user's own files.
	Timezone string `json:"timezone,omitempty"`
	Currency string `json:"currency,omitempty"`
	// Imported is set once the orders of the user's own files have been imported.
	Imported *ingest.ImportResult `json:"imported,omitempty"`
}

// demo is one run of the command.
type demo struct {
	*cli.App
	dir   string
	once  bool
	began time.Time

	http, grpc string
	node       *nodeProcess
	client     *client.Client
	data       *datasets.Dataset
	// orders imports the user's files; nil for the demo data.
	orders           *ingest.Importer
	digest           string // of the files and the mapping
	state            demoState
	firstAnswerAfter time.Duration // since began; 0 before the first answer
}

func (d *demo) run(ctx context.Context) (err error) {
	if err := d.prepare(ctx); err != nil {
		return err
	}
	defer func() {
		d.step("stopping the node")
		// An earlier error explains more than one from stopping.
		if stopErr := d.node.stop(); err == nil {
			err = stopErr
		}
	}()
	nodeCtx, cancel := d.node.watch(ctx)
	defer cancel(nil)
	err = d.present(nodeCtx)
	if err == nil && !d.once {
		<-nodeCtx.Done()
	}
	// If the node ended by itself, that is the cause of all other errors.
	if ctx.Err() == nil && nodeCtx.Err() != nil {
		return context.Cause(nodeCtx)
	}
	if err != nil && ctx.Err() != nil {
		d.step("interrupted; start the demo again to continue")
	}
	return err
}

// prepare starts the node.
func (d *demo) prepare(ctx context.Context) error {
	path, err := node.FindBinary()
	if err != nil {
		return err
	}
	d.http = cmp.Or(d.Getenv("FOOTFALL_HTTP_LISTEN"), "127.0.0.1:8080")
	d.grpc = cmp.Or(d.Getenv("FOOTFALL_GRPC_LISTEN"), "127.0.0.1:8081")
	for _, l := range []struct{ key, addr, env, other string }{
		{"http.listen", d.http, "FOOTFALL_HTTP_LISTEN", "127.0.0.1:9080"},
		{"grpc.listen", d.grpc, "FOOTFALL_GRPC_LISTEN", "127.0.0.1:9081"},
	} {
		if err := checkFree(ctx, l.addr); err != nil {
			return fmt.Errorf("%s is in use (%s); stop the other program or choose another address with %s=%s", l.addr, l.key, l.env, l.other)
		}
	}
	if err := os.MkdirAll(d.dir, 0o755); err != nil {
		return err
	}
	if err := d.loadState(); err != nil {
		return err
	}
	args := []string{
		"--log-url", "pebble:" + filepath.Join(d.dir, "log"), "--store-url", "pebble:" + filepath.Join(d.dir, "store"),
	}
	if d.orders != nil {
		settings, err := d.ordersArgs(ctx)
		if err != nil {
			return err
		}
		args = append(args, settings...)
	} else {
		args = append(args, "--clock", "driven", "--timezone", demoTimezone, "--currency", "USD")
		if models := d.models(path); models != "" {
			args = append(args, "--models-url", "file:"+models)
		}
	}
	log := filepath.Join(d.dir, "node.log")
	d.step("starting a node with data in %s and its log in %s", d.dir, log)
	d.node, err = startProcess(path, args, log)
	return err
}

// models returns the directory of the demo models, from the working directory or next to the
// binaries. It returns "" if there is none or if the environment names other models. Only the demo
// uses these models.
func (d *demo) models(node string) string {
	if d.Getenv("FOOTFALL_MODELS_URL") != "" {
		return ""
	}
	for _, dir := range []string{"models", filepath.Join(filepath.Dir(node), "..", "models")} {
		if _, err := os.Stat(dir); err == nil {
			return dir
		}
	}
	return ""
}

// checkFree returns an error if another program listens on the address.
func checkFree(ctx context.Context, addr string) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if errors.Is(err, syscall.EADDRINUSE) {
		return err
	}
	if err == nil {
		return l.Close()
	}
	return nil // the node reports other errors of the address
}

// present waits for the node, replays the history if necessary, prints the summary, and keeps
// selling.
func (d *demo) present(ctx context.Context) error {
	var err error
	d.Node = d.grpc
	if d.client, err = d.Dial(); err != nil {
		return err
	}
	if d.orders != nil {
		return d.presentOrders(ctx)
	}
	d.data, err = d.OpenDataset(ctx, "completejourney", demoTimezone, "USD", func(o *datasets.Options) {
		if d.state.Digest == "" { // today falls into the first live week
			o.ShiftTo = d.Now().In(o.Location).AddDate(0, 0, reservedDays)
		}
		o.ShiftDays = d.state.Shift
	})
	if err != nil {
		return err
	}
	if d.state.Digest != "" && (d.state.Digest != d.data.Digest || d.state.Sunday != behavior.FormatDate(d.scoresDay())) {
		return fmt.Errorf("%s contains another version of the data; delete the folder or choose another one with --data", d.dir)
	}
	if err := d.awaitActive(ctx); err != nil {
		return err
	}
	if err := d.loadProducts(ctx); err != nil {
		return err
	}
	if d.state.Replayed == nil {
		if err := d.replayHistory(ctx); err != nil {
			return err
		}
	} else if err := d.firstAnswer(ctx); err != nil {
		return err
	}
	return d.sell(ctx)
}

const (
	demoTimezone = "America/New_York"
	// reservedDays is the end of the data that the demo does not replay as history. It begins on a
	// Monday, four weeks after the first Sunday that the demo's models were not trained on.
	reservedDays = 49
	// liveWeeks is the part of the reserved days that the shop sells live. It ends before
	// Christmas, when the shop was closed.
	liveWeeks = 5
)

// firstLiveDay returns the first of the reserved days.
func (d *demo) firstLiveDay() int32 { return d.data.LastDay - reservedDays + 1 }

// scoresDay returns the Sunday whose scores the summary evaluates.
func (d *demo) scoresDay() int32 { return d.firstLiveDay() - 1 - 28 }

// sell publishes the orders since the end of the history, prints the summary, and then publishes
// further orders as their time comes, unless the demo runs only once.
func (d *demo) sell(ctx context.Context) error {
	last, err := behavior.ParseDate(d.state.Replayed.Last)
	if err != nil {
		return fmt.Errorf("%s: last_day: %w", d.statePath(), err)
	}
	cluster, err := d.client.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	// A restart publishes all of these again, and the shards ignore the ones that they have.
	since := behavior.NewCalendar(d.data.Location).EndOfDay(last)
	events := func(yield func(*footfallv1.Event, error) bool) {
		for ev, err := range d.data.Endless(ctx, d.firstLiveDay(), liveWeeks) {
			if (err != nil || !ev.GetTime().AsTime().Before(since)) && !yield(ev, err) {
				return
			}
		}
	}
	d.step("publishing the orders up to now")
	presented := false
	err = replay.Live(ctx, d.client, int(cluster.GetShards()), events, func() (bool, error) {
		err := d.presentSummary(ctx)
		presented = err == nil
		return !d.once, err
	})
	if presented && ctx.Err() != nil {
		return nil // Ctrl-C is the normal end
	}
	return err
}

func (d *demo) presentSummary(ctx context.Context) error {
	d.step("waiting for the last model scores")
	if err := d.WaitIdle(ctx, d.client, true); err != nil {
		return err
	}
	s, err := d.summarize(ctx)
	if err != nil {
		return err
	}
	if d.Output == "json" {
		return d.PrintJSON(s)
	}
	return d.printSummary(s)
}

// awaitActive waits until every shard is active.
func (d *demo) awaitActive(ctx context.Context) error {
	return client.Retry(ctx, client.DefaultRetryTimeout, func(ctx context.Context) error {
		cluster, err := d.client.GetCluster(ctx, &footfallv1.GetClusterRequest{})
		if err == nil && (len(cluster.GetMembers()) == 0 || cluster.GetMembers()[0].GetState() != "active") {
			return status.Error(codes.Unavailable, "the node is starting")
		}
		return err
	})
}

// replayHistory replays the history up to yesterday and saves the scores at the end of the Sunday.
func (d *demo) replayHistory(ctx context.Context) error {
	sunday, yesterday := d.scoresDay(), behavior.NewCalendar(d.data.Location).DayOf(d.Now())-1
	if d.state.Digest == "" {
		d.state = demoState{Digest: d.data.Digest, Shift: d.data.Shift, Sunday: behavior.FormatDate(sunday)}
		if err := d.saveState(); err != nil {
			return err
		}
	}
	d.step("replaying the orders of %s households, %s to %s", format.Count(d.data.Customers), behavior.FormatDate(d.data.FirstDay), behavior.FormatDate(yesterday))
	history, err := d.data.EndlessUntil(ctx, d.firstLiveDay(), liveWeeks, yesterday)
	if err != nil {
		return err
	}
	report, err := ingest.ReplayInto(ctx, d.App, d.client, history, replay.Options{
		ClockAfter: footfallv1.ClockMode_CLOCK_MODE_WALL,
		DayEnded: func(ctx context.Context, day int32) error {
			if d.firstAnswerAfter == 0 {
				if err := d.firstAnswer(ctx); err != nil {
					return err
				}
			}
			if day != sunday {
				return nil
			}
			if err := d.captureScores(ctx); err != nil {
				return err
			}
			return d.startCampaign(ctx)
		},
	})
	if err != nil {
		return err
	}
	if report.Rejected > 0 {
		return fmt.Errorf("%s rejected, the first: %v", format.Plural(int(report.Rejected), "event"), report.FirstRejected)
	}
	seconds := max(report.Elapsed.Seconds(), 1e-9)
	d.state.Replayed = &ingest.ReplayResult{
		Source: d.data.Name, Accepted: report.Accepted, First: behavior.FormatDate(report.First), Last: behavior.FormatDate(report.Last),
		Ticks: report.DaysEnded, Clock: format.ClockName(report.Clock), Seconds: seconds, Rate: float64(report.Sent) / seconds, ShiftDays: d.data.Shift,
		Reasons: report.Reasons,
	}
	return d.saveState()
}

// firstAnswer queries the first customer until there is an answer, and records the time since the
// start.
func (d *demo) firstAnswer(ctx context.Context) error {
	id := ""
	for ev, err := range d.data.Events(ctx) {
		if err != nil {
			return err
		}
		id = ev.GetCustomerId()
		break
	}
	err := client.Retry(ctx, client.DefaultRetryTimeout, func(ctx context.Context) error {
		_, err := d.client.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: id})
		if status.Code(err) == codes.NotFound { // its first event is in the log, but not applied yet
			return status.Error(codes.Unavailable, err.Error())
		}
		return err
	})
	d.firstAnswerAfter = d.Now().Sub(d.began)
	return err
}

// captureScores saves the model scores at the end of the Sunday. If an earlier run of the demo has
// already passed that day, it keeps the saved scores or none.
func (d *demo) captureScores(ctx context.Context) error {
	if d.state.Scores != nil {
		return nil
	}
	if now, err := d.isEndOfSunday(ctx); err != nil || !now {
		return err
	}
	if err := d.WaitIdle(ctx, d.client, true); err != nil {
		return err
	}
	labels, err := datasets.NewLabels(ctx, d.data)
	if err != nil {
		return err
	}
	customers, err := getCustomers(ctx, d.client, labels.Customers())
	if err != nil {
		return err
	}
	scores := map[string]map[string]float64{}
	for _, c := range customers {
		for _, s := range c.GetScores() {
			if scores[s.GetModel()] == nil {
				scores[s.GetModel()] = map[string]float64{}
			}
			scores[s.GetModel()][c.GetCustomerId()] = s.GetValue()
		}
	}
	d.state.Scores = scores
	return d.saveState()
}

// isEndOfSunday reports whether the Sunday is the last day that has ended on the node.
func (d *demo) isEndOfSunday(ctx context.Context) (bool, error) {
	// The log has the end of the Sunday, but GetCluster reports only the days that the shards have
	// processed.
	if err := d.WaitIdle(ctx, d.client, false); err != nil {
		return false, err
	}
	cluster, err := d.client.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	return cluster.GetLastTick() == d.state.Sunday, err
}

// getCustomers fetches customers in batches, and omits unknown IDs.
func getCustomers(ctx context.Context, c *client.Client, ids []string) ([]*footfallv1.Customer, error) {
	const batchSize = 1_000
	var all []*footfallv1.Customer
	for len(ids) > 0 {
		n := min(len(ids), batchSize)
		err := client.Retry(ctx, client.DefaultRetryTimeout, func(ctx context.Context) error {
			batch, err := c.BatchGetCustomers(ctx, &footfallv1.BatchGetCustomersRequest{CustomerIds: ids[:n]})
			if err == nil {
				all = append(all, batch.GetCustomers()...)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		ids = ids[n:]
	}
	return all, nil
}

const stateFile = "demo.json"

func (d *demo) statePath() string { return filepath.Join(d.dir, stateFile) }

// loadState reads the state of an earlier run. It sets data of another fold version aside, so the
// node must not be running yet.
func (d *demo) loadState() error {
	body, err := os.ReadFile(d.statePath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(body, &d.state)
	}
	if err != nil {
		return fmt.Errorf("cannot read %s; delete the folder %s to start over: %w", d.statePath(), d.dir, err)
	}
	if d.state.FoldVersion != behavior.FoldVersion {
		d.state = demoState{}
		return d.setDataAside()
	}
	return nil
}

// setDataAside moves the node's data into a new subfolder, so that the demo starts over.
func (d *demo) setDataAside() error {
	aside, err := os.MkdirTemp(d.dir, "previous-")
	if err != nil {
		return err
	}
	// The state comes last, so that the next start completes an interrupted move.
	for _, name := range []string{"log", "store", "warehouse", stateFile} {
		if err := os.Rename(filepath.Join(d.dir, name), filepath.Join(aside, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	d.step("another version of Footfall wrote the data in %s: making new data; the previous data are in %s, which you can delete", d.dir, aside)
	return nil
}

func (d *demo) saveState() error {
	d.state.FoldVersion = behavior.FoldVersion
	return export.WriteFile(d.statePath(), func(w io.Writer) error { return json.NewEncoder(w).Encode(&d.state) })
}

// step prints the current step.
func (d *demo) step(format string, args ...any) { fmt.Fprintf(d.Err, "▸ "+format+"\n", args...) }
