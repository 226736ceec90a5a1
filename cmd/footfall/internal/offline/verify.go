package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"footfall/actors/logscan"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store/storage"
)

type verifyOptions struct {
	shards []uint
	data   string
}

// NewVerifyCommand returns the command 'footfall verify'.
func NewVerifyCommand(app *cli.App) *cobra.Command {
	var opts verifyOptions
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Verify that the state of every customer matches the log",
		Long: `Verify that the state of every customer matches the log. Each shard writes a checkpoint; then its
log is folded again from its base snapshot, or from the beginning if it has none, and both results
are compared byte for byte. The command lists every difference and exits with 1 if there is one.

The cluster keeps serving meanwhile. With --data the command verifies the data folder of a stopped
node.`,
		Example: `  footfall verify
  footfall verify --shard 3,17
  footfall verify --data ./data          # the node must be stopped`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runVerify(cmd.Context(), app, &opts)
		},
	}
	cmd.Flags().UintSliceVar(&opts.shards, "shard", nil, "verify only these shards")
	cmd.Flags().StringVar(&opts.data, "data", "", "verify the data folder of a stopped node instead of a running cluster")
	return cmd
}

func runVerify(ctx context.Context, app *cli.App, opts *verifyOptions) error {
	selected := make([]uint32, len(opts.shards))
	for i, s := range opts.shards {
		selected[i] = uint32(s)
	}
	return printVerification(app, func(report func(*footfallv1.VerifyProgress)) error {
		if opts.data != "" {
			return verifyFolder(ctx, opts.data, selected, report)
		}
		return verifyCluster(ctx, app, selected, report)
	})
}

// verifyResult sums up all shards.
type verifyResult struct {
	Shards      int          `json:"shards"`
	Customers   uint64       `json:"customers"`
	Events      uint64       `json:"events"`
	Equal       bool         `json:"equal"`
	Differences []difference `json:"differences"`
}

type difference struct {
	Shard uint32 `json:"shard"`
	What  string `json:"what"`
}

// maxDifferences is the maximum number of differences in the table output.
const maxDifferences = 20

// printVerification calls run, which reports one VerifyProgress for each shard, and prints the
// totals.
func printVerification(app *cli.App, run func(report func(*footfallv1.VerifyProgress)) error) error {
	sum := verifyResult{Equal: true, Differences: []difference{}}
	var p *cli.Progress
	err := run(func(s *footfallv1.VerifyProgress) {
		if p == nil {
			p = app.NewProgress("verify", int64(s.GetTotal()))
		}
		p.Update(int64(s.GetDone()), fmt.Sprintf("shard %d", s.GetShard()))
		sum.Shards++
		sum.Customers += s.GetCustomers()
		sum.Events += s.GetEvents()
		for _, d := range s.GetDifferences() {
			sum.Equal = false
			sum.Differences = append(sum.Differences, difference{s.GetShard(), d})
		}
	})
	if p != nil {
		p.End()
	}
	if err != nil {
		return err
	}
	if app.Output == "json" {
		if err := app.PrintJSON(sum); err != nil {
			return err
		}
	} else {
		printVerifyResult(app, &sum)
	}
	if !sum.Equal {
		return cli.ErrReported
	}
	return nil
}

func printVerifyResult(app *cli.App, r *verifyResult) {
	for _, d := range r.Differences[:min(len(r.Differences), maxDifferences)] {
		fmt.Fprintf(app.Out, "shard %d: %s\n", d.Shard, format.OneLine(d.What))
	}
	if more := len(r.Differences) - maxDifferences; more > 0 {
		fmt.Fprintf(app.Out, "and %s more; --output json lists all\n", format.Count(more))
	}
	outcome := "equal"
	if !r.Equal {
		outcome = "not equal; stop the node and keep its data folder for a diagnosis"
	}
	fmt.Fprintf(app.Out, "%s, %s, %s: %s\n", format.Plural(r.Shards, "shard"), format.Plural(int(r.Customers), "customer"), format.Plural(int(r.Events), "event"), outcome)
}

// verifyCluster asks the owners to verify the given shards, or all if there are none.
func verifyCluster(ctx context.Context, app *cli.App, shards []uint32, report func(*footfallv1.VerifyProgress)) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	stream, err := c.Verify(ctx, &footfallv1.VerifyRequest{Shards: shards})
	if err != nil {
		return err
	}
	for {
		p, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		report(p)
	}
}

// verifyFolder verifies the data folder of a stopped node in this process. No shards means all.
func verifyFolder(ctx context.Context, dir string, shards []uint32, report func(*footfallv1.VerifyProgress)) (err error) {
	data, id, err := openFolder(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, data.Close()) }()
	if len(shards) == 0 {
		for i := range id.Shards {
			shards = append(shards, uint32(i))
		}
	}
	for i, shard := range shards {
		if int(shard) >= id.Shards {
			return cli.Usagef("--shard %d: this data has the shards 0 to %d", shard, id.Shards-1)
		}
		v, err := verifyShard(ctx, data, id, int(shard))
		if err != nil {
			return fmt.Errorf("shard %d: %w", shard, err)
		}
		p := &footfallv1.VerifyProgress{
			Shard: shard, Events: v.Events, Customers: v.Customers, Offset: int64(v.Next) - 1,
			Done: uint32(i + 1), Total: uint32(len(shards)),
		}
		for _, d := range v.Differences {
			p.Differences = append(p.Differences, fmt.Sprintf("customer %q: %s", d.CustomerID, d.What))
		}
		report(p)
	}
	return nil
}

// verifyShard folds the log of one shard again and compares the result with its checkpoint.
func verifyShard(ctx context.Context, data *storage.Storage, id messages.Identity, shard int) (*logscan.Verification, error) {
	_, epoch, err := data.Store.Owner(ctx, shard)
	if err != nil {
		return nil, err
	}
	if epoch == 0 { // the shard never had an owner, so it has no state
		return &logscan.Verification{Shard: shard}, nil
	}
	meta, err := data.Store.Load(ctx, shard, epoch)
	if err != nil {
		return nil, err
	}
	loc, err := time.LoadLocation(id.Timezone)
	if err != nil {
		return nil, err
	}
	config := offlineConfig(id, loc)
	config.Clock = meta.GetClock()
	return logscan.Verify(ctx, config, shard, epoch, data.Log, data.Store)
}
