package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"footfall/internal/backup"
)

func (a *app) reshardCommand() *cobra.Command {
	var from, into dataLocation
	cmd := &cobra.Command{
		Use:   "reshard",
		Short: "Double the number of shards (nodes must be stopped)",
		Long: `Double the number of shards, so that more nodes can share the work. Stop all nodes first. The command
writes a new copy of the data, in which shard s of n has become the shards s and s + n, and leaves the old
data unchanged. Then set the new number of shards and the new location in the configuration of every node.

It verifies the old data first, as 'footfall verify' does, and compares every customer of the new data
with the old state byte for byte. If the command is interrupted, run it again to continue.

Each new log begins with a base snapshot. Customer histories and feature exports start there, so keep the
old data for as long as you need earlier ones.`,
		Example: `  footfall cluster reshard --data ./data --into ./data-128
  footfall cluster reshard --config footfall.yaml --into-config footfall-128.yaml`,
		Args: exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := errors.Join(from.check(), into.check()); err != nil {
				return err
			}
			ctx, began := cmd.Context(), a.now()
			source, err := a.openSource(ctx, from, false)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, source.Close()) }()
			before, err := a.verifyAllShards(ctx, source)
			if err != nil {
				return err
			}
			split := backup.Split{From: source.stored()}
			target, err := a.openTarget(ctx, into, "reshard "+source.name+" "+before.digest, split.Identity())
			if err != nil {
				return err
			}
			var sum copyResult
			err = a.writeData(ctx, split, target, &sum)
			if err == nil {
				err = a.compareData(ctx, split, target, &sum)
			}
			if err == nil && sum.Customers != before.customers {
				err = fmt.Errorf("the new data has %[2]d customers, but the old data has %[1]d", before.customers, sum.Customers)
			}
			if err == nil {
				_, err = a.verifyAllShards(ctx, target)
			}
			if err != nil {
				return continues(ctx, errors.Join(err, target.Close()))
			}
			if err := target.done(); err != nil {
				return err
			}
			sum.Seconds = a.now().Sub(began).Seconds()
			return a.printCopyResult(sum, fmt.Sprintf("verified against the old %s; now set shards: %d in the configuration", plural(source.id.Shards, "shard"), sum.Shards))
		},
	}
	from.flags(cmd, "data", "config", "the node to reshard")
	into.flags(cmd, "into", "into-config", "the node to create")
	return cmd
}

// verifiedState identifies a verified state of all shards.
type verifiedState struct {
	customers uint64
	// digest changes with every message that a shard folds.
	digest string
}

// verifyAllShards fails at the first shard whose state does not match its log.
func (a *app) verifyAllShards(ctx context.Context, d *offlineData) (verifiedState, error) {
	var (
		all  verifiedState
		sum  copyResult
		hash = sha256.New()
	)
	progress, end := a.copyProgress("verify", d.id.Shards, &sum)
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
