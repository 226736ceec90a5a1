package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"footfall/behavior"
	"footfall/internal/backup"
)

// copyResult is what backup, restore and reshard print.
type copyResult struct {
	Shards    int     `json:"shards"`
	Customers uint64  `json:"customers"`
	Bytes     int64   `json:"bytes,omitempty"`
	Seconds   float64 `json:"seconds"`
}

func (a *app) printCopyResult(sum copyResult, what string) error {
	if a.output == "json" {
		return a.printJSON(sum)
	}
	_, err := fmt.Fprintf(a.out, "%s, %s in %.1f s: %s\n", plural(sum.Shards, "shard"), plural(int(sum.Customers), "customer"), sum.Seconds, what)
	return err
}

// copyProgress shows the progress of one pass over all shards and counts them in sum.
func (a *app) copyProgress(what string, shards int, sum *copyResult) (backup.Progress, func()) {
	p := a.newProgress(what, int64(shards))
	return func(done int, customers uint64) {
		sum.Shards, sum.Customers = done, customers
		p.update(int64(done), plural(int(customers), "customer"))
	}, p.end
}

// writeData copies all shards from a source into new data.
func (a *app) writeData(ctx context.Context, from backup.Source, to *offlineData, sum *copyResult) error {
	progress, end := a.copyProgress("write", from.Identity().Shards, sum)
	defer end()
	return backup.Write(ctx, from, to.Storage, progress)
}

// compareData reads the new data back and compares it with the source.
func (a *app) compareData(ctx context.Context, from backup.Source, to *offlineData, sum *copyResult) error {
	progress, end := a.copyProgress("compare", from.Identity().Shards, sum)
	defer end()
	_, err := backup.Compare(ctx, from, to.Storage, progress)
	return err
}

func (a *app) backupCommand() *cobra.Command {
	var (
		from  dataLocation
		noLog bool
	)
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Back up all customers to a file (nodes must be stopped)",
		Long: `Back up the state of all customers and the dead letters to one file. 'footfall restore' creates a node
or a cluster from it that continues at the same point. Stop all nodes first. The file appears only once
it is complete.

The backup does not contain the log. If the log has messages that no checkpoint covers yet, the command
fails and names them. With --no-log it does not read the log and saves the last checkpoints: use this for
a copy of the database if the broker is lost.`,
		Example: `  footfall backup monday.footfall --data ./data
  footfall backup monday.footfall --config footfall.yaml
  footfall backup monday.footfall --config footfall.yaml --no-log`,
		Args: exactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := from.check(); err != nil {
				return err
			}
			if noLog && from.folder != "" {
				return usagef("--no-log needs --config")
			}
			began := a.now()
			source, err := a.openSource(cmd.Context(), from, noLog)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, source.Close()) }()
			var sum copyResult
			progress, end := a.copyProgress("backup", source.id.Shards, &sum)
			header := backup.Header{Created: a.now().UTC().Format(time.RFC3339), By: version}
			err = backup.WriteArchive(cmd.Context(), source.stored(), args[0], header, progress)
			end()
			if err != nil {
				return err
			}
			info, err := os.Stat(args[0])
			if err != nil {
				return err
			}
			sum.Bytes, sum.Seconds = info.Size(), a.now().Sub(began).Seconds()
			return a.printCopyResult(sum, args[0]+", "+size(uint64(info.Size())))
		},
	}
	from.flags(cmd, "data", "config", "the node to back up")
	cmd.Flags().BoolVar(&noLog, "no-log", false, "do not read the log; save the last checkpoints")
	return cmd
}

func (a *app) restoreCommand() *cobra.Command {
	var into dataLocation
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a backup into a new node or cluster",
		Long: `Restore a backup into a new node (--data, a folder that does not exist yet) or a new cluster (--config, a
configuration whose log and store are empty). The command then reads the new data back and compares it
with the backup byte for byte.

If the command is interrupted, run it again to continue.`,
		Example: `  footfall restore monday.footfall --data ./restored
  footfall restore monday.footfall --config new-cluster.yaml`,
		Args: exactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := into.check(); err != nil {
				return err
			}
			began := a.now()
			// The file can only be read from start to end, so there is one pass to write and one to compare.
			pass := func(do func(*backup.Archive) error) error {
				archive, err := backup.OpenArchive(args[0])
				if err != nil {
					return err
				}
				return errors.Join(do(archive), archive.Close())
			}
			var (
				target *offlineData
				sum    copyResult
				header backup.Header
			)
			err := pass(func(archive *backup.Archive) (err error) {
				header = archive.Header
				if v := archive.Identity().FoldVersion; v != behavior.FoldVersion {
					return fmt.Errorf("%s has fold version %d, and this program has %d: restore it with the version of Footfall that wrote it (%s)",
						args[0], v, behavior.FoldVersion, header.By)
				}
				if target, err = a.openTarget(cmd.Context(), into, fmt.Sprintf("restore %+v", header), archive.Identity()); err != nil {
					return err
				}
				return a.writeData(cmd.Context(), archive, target, &sum)
			})
			if target == nil {
				return err
			}
			if err == nil {
				err = pass(func(archive *backup.Archive) error { return a.compareData(cmd.Context(), archive, target, &sum) })
			}
			if err != nil {
				return continues(cmd.Context(), errors.Join(err, target.Close()))
			}
			if err := target.done(); err != nil {
				return err
			}
			sum.Seconds = a.now().Sub(began).Seconds()
			return a.printCopyResult(sum, "verified against the backup of "+header.Created)
		},
	}
	into.flags(cmd, "data", "config", "the node to create")
	return cmd
}
