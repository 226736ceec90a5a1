package offline

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"footfall/behavior"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/backup"
)

// CopyResult is the output of backup, restore and reshard.
type CopyResult struct {
	Shards    int     `json:"shards"`
	Customers uint64  `json:"customers"`
	Bytes     int64   `json:"bytes,omitempty"`
	Seconds   float64 `json:"seconds"`
}

func printCopyResult(app *cli.App, sum CopyResult, detail string) error {
	if app.Output == "json" {
		return app.PrintJSON(sum)
	}
	_, err := fmt.Fprintf(app.Out, "%s, %s in %.1f s: %s\n", format.Plural(sum.Shards, "shard"), format.Plural(int(sum.Customers), "customer"), sum.Seconds, detail)
	return err
}

// copyProgress shows the progress of one pass over all shards and counts them in sum.
func copyProgress(app *cli.App, label string, shards int, sum *CopyResult) (backup.Progress, func()) {
	p := app.NewProgress(label, int64(shards))
	return func(done int, customers uint64) {
		sum.Shards, sum.Customers = done, customers
		p.Update(int64(done), format.Plural(int(customers), "customer"))
	}, p.End
}

// writeData copies all shards from a source into new data.
func writeData(ctx context.Context, app *cli.App, from backup.Source, to *offlineData, sum *CopyResult) error {
	progress, end := copyProgress(app, "write", from.Identity().Shards, sum)
	defer end()
	return backup.Write(ctx, from, to.Storage, progress)
}

// compareData reads the new data back and compares it with the source.
func compareData(ctx context.Context, app *cli.App, from backup.Source, to *offlineData, sum *CopyResult) error {
	progress, end := copyProgress(app, "compare", from.Identity().Shards, sum)
	defer end()
	_, err := backup.Compare(ctx, from, to.Storage, progress)
	return err
}

type backupOptions struct {
	from  dataLocation
	noLog bool
}

// NewBackupCommand returns the command 'footfall backup'.
func NewBackupCommand(app *cli.App) *cobra.Command {
	var opts backupOptions
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Back up all customers to a file (nodes must be stopped)",
		Long: `Back up the state of all customers and the dead letters to one file. 'footfall restore' creates a
node or a cluster from it that continues at the same point. Stop all nodes first. The file appears
only once it is complete.

The backup does not contain the log. If the log has messages that no checkpoint covers yet, the
command fails and names them. With --no-log it does not read the log and saves the last checkpoints:
use this for a copy of the database if the broker is lost.`,
		Example: `  footfall backup monday.footfall --data ./data
  footfall backup monday.footfall --config footfall.yaml
  footfall backup monday.footfall --config footfall.yaml --no-log`,
		Args: cli.ExactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runBackup(cmd.Context(), app, &opts, args)
		},
	}
	opts.from.addFlags(cmd, "data", "config", "the node to back up")
	cmd.Flags().BoolVar(&opts.noLog, "no-log", false, "do not read the log; save the last checkpoints")
	return cmd
}

func runBackup(ctx context.Context, app *cli.App, opts *backupOptions, args []string) (err error) {
	if err := opts.from.validate(); err != nil {
		return err
	}
	if opts.noLog && opts.from.folder != "" {
		return cli.Usagef("--no-log needs --config")
	}
	start := app.Now()
	source, err := openSource(ctx, opts.from, opts.noLog)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, source.Close()) }()
	var sum CopyResult
	progress, end := copyProgress(app, "backup", source.id.Shards, &sum)
	header := backup.Header{Created: app.Now().UTC().Format(time.RFC3339), By: app.Version}
	err = backup.WriteArchive(ctx, source.backupSource(), args[0], header, progress)
	end()
	if err != nil {
		return err
	}
	info, err := os.Stat(args[0])
	if err != nil {
		return err
	}
	sum.Bytes, sum.Seconds = info.Size(), app.Now().Sub(start).Seconds()
	return printCopyResult(app, sum, args[0]+", "+format.Bytes(uint64(info.Size())))
}

// NewRestoreCommand returns the command 'footfall restore'.
func NewRestoreCommand(app *cli.App) *cobra.Command {
	var opts dataLocation
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a backup into a new node or cluster",
		Long: `Restore a backup into a new node (--data, a folder that does not exist yet) or a new cluster
(--config, a configuration whose log and store are empty). The command then reads the new data back
and compares it with the backup byte for byte.

If the command is interrupted, run it again to continue.`,
		Example: `  footfall restore monday.footfall --data ./restored
  footfall restore monday.footfall --config new-cluster.yaml`,
		Args: cli.ExactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runRestore(cmd.Context(), app, &opts, args)
		},
	}
	opts.addFlags(cmd, "data", "config", "the node to create")
	return cmd
}

func runRestore(ctx context.Context, app *cli.App, opts *dataLocation, args []string) error {
	if err := opts.validate(); err != nil {
		return err
	}
	start := app.Now()
	// The file can only be read from start to end, so there is one pass to write and one to
	// compare.
	readArchive := func(do func(*backup.Archive) error) error {
		archive, err := backup.OpenArchive(args[0])
		if err != nil {
			return err
		}
		return errors.Join(do(archive), archive.Close())
	}
	var (
		target *offlineData
		sum    CopyResult
		header backup.Header
	)
	err := readArchive(func(archive *backup.Archive) (err error) {
		header = archive.Header
		if v := archive.Identity().FoldVersion; v != behavior.FoldVersion {
			return fmt.Errorf("%s has fold version %d, and this program has %d: restore it with the version of Footfall that wrote it (%s)",
				args[0], v, behavior.FoldVersion, header.By)
		}
		if target, err = openTarget(ctx, *opts, fmt.Sprintf("restore %+v", header), archive.Identity()); err != nil {
			return err
		}
		return writeData(ctx, app, archive, target, &sum)
	})
	if target == nil {
		return err
	}
	if err == nil {
		err = readArchive(func(archive *backup.Archive) error { return compareData(ctx, app, archive, target, &sum) })
	}
	if err != nil {
		return cli.ResumableError(ctx, errors.Join(err, target.Close()))
	}
	if err := target.finish(); err != nil {
		return err
	}
	sum.Seconds = app.Now().Sub(start).Seconds()
	return printCopyResult(app, sum, "verified against the backup of "+header.Created)
}
