package offline

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/backup"
)

type reshardOptions struct {
	from dataLocation
	into dataLocation
}

// NewReshardCommand returns the command 'footfall cluster reshard'.
func NewReshardCommand(app *cli.App) *cobra.Command {
	var opts reshardOptions
	cmd := &cobra.Command{
		Use:   "reshard",
		Short: "Double the number of shards (nodes must be stopped)",
		Long: `Double the number of shards, so that more nodes can share the work. Stop all nodes first. The
command writes a new copy of the data, in which shard s of n has become the shards s and s + n, and
leaves the old data unchanged. Then set the new number of shards and the new location in the
configuration of every node.

It verifies the old data first, as 'footfall verify' does, and compares every customer of the new
data with the old state byte for byte. If the command is interrupted, run it again to continue.

Each new log begins with a base snapshot. Customer histories and feature exports start there, so
keep the old data for as long as you need earlier ones.`,
		Example: `  footfall cluster reshard --data ./data --into ./data-128
  footfall cluster reshard --config footfall.yaml --into-config footfall-128.yaml`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runReshard(cmd.Context(), app, &opts)
		},
	}
	opts.from.addFlags(cmd, "data", "config", "the node to reshard")
	opts.into.addFlags(cmd, "into", "into-config", "the node to create")
	return cmd
}

func runReshard(ctx context.Context, app *cli.App, opts *reshardOptions) (err error) {
	if err := errors.Join(opts.from.validate(), opts.into.validate()); err != nil {
		return err
	}
	start := app.Now()
	source, err := openSource(ctx, opts.from, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, source.Close()) }()
	before, err := verifyAllShards(ctx, app, source)
	if err != nil {
		return err
	}
	split := backup.Split{From: source.backupSource()}
	target, err := openTarget(ctx, opts.into, "reshard "+source.name+" "+before.digest, split.Identity())
	if err != nil {
		return err
	}
	var sum CopyResult
	err = writeData(ctx, app, split, target, &sum)
	if err == nil {
		err = compareData(ctx, app, split, target, &sum)
	}
	if err == nil && sum.Customers != before.customers {
		err = fmt.Errorf("the new data has %[2]d customers, but the old data has %[1]d", before.customers, sum.Customers)
	}
	if err == nil {
		_, err = verifyAllShards(ctx, app, target)
	}
	if err != nil {
		return cli.ResumableError(ctx, errors.Join(err, target.Close()))
	}
	if err := target.finish(); err != nil {
		return err
	}
	sum.Seconds = app.Now().Sub(start).Seconds()
	return printCopyResult(app, sum, fmt.Sprintf("verified against the old %s; now set shards: %d in the configuration", format.Plural(source.id.Shards, "shard"), sum.Shards))
}

// verifiedState identifies a verified state of all shards.
type verifiedState struct {
	customers uint64
	// digest changes with every message that a shard folds.
	digest string
}

// verifyAllShards fails at the first shard whose state does not match its log.
func verifyAllShards(ctx context.Context, app *cli.App, d *offlineData) (verifiedState, error) {
	var (
		all  verifiedState
		sum  CopyResult
		hash = sha256.New()
	)
	progress, end := copyProgress(app, "verify", d.id.Shards, &sum)
	defer end()
	for shard := range d.id.Shards {
		v, err := verifyShard(ctx, d.Storage, d.id, shard)
		if err != nil {
			return all, fmt.Errorf("shard %d: %w", shard, err)
		}
		if len(v.Differences) > 0 {
			diff := v.Differences[0]
			return all, fmt.Errorf("shard %d does not match its log: customer %q: %s", shard, diff.CustomerID, diff.What)
		}
		all.customers += v.Customers
		fmt.Fprintln(hash, shard, v.Next, v.Customers)
		progress(shard+1, all.customers)
	}
	all.digest = fmt.Sprintf("%x", hash.Sum(nil))
	return all, nil
}
