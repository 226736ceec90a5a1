package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"footfall/actors/resync"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/backup"
	"footfall/internal/warehouse"
	"footfall/messages/footfallv1"
)

// BackupResult is the output of backup and restore.
type BackupResult struct {
	Shards int `json:"shards"`
	// Created is a time such that the backup has every event that was accepted before it.
	Created time.Time `json:"created"`
	// Warehouse reports whether the backup has one.
	Warehouse bool `json:"warehouse"`
	// Bytes is the size of the file.
	Bytes int64 `json:"bytes"`
	// Erased counts the IDs that a restore has erased again.
	Erased  int     `json:"erased,omitempty"`
	Seconds float64 `json:"seconds"`
}

func newBackupResult(app *cli.App, file string, h backup.Header, start time.Time) (BackupResult, error) {
	info, err := os.Stat(file)
	if err != nil {
		return BackupResult{}, err
	}
	return BackupResult{Shards: h.Identity.Shards, Created: h.Created, Warehouse: h.Warehouse, Bytes: info.Size(), Seconds: app.Now().Sub(start).Seconds()}, nil
}

// describe returns what a backup has.
func (r *BackupResult) describe() string {
	parts := "log, store and warehouse"
	if !r.Warehouse {
		parts = "log and store, but no warehouse,"
	}
	return fmt.Sprintf("%s of %s as of %s", parts, format.Plural(r.Shards, "shard"), r.Created.Format(time.RFC3339))
}

// byteProgress shows the progress of one pass over the files of a backup.
func byteProgress(app *cli.App, label string) (update backup.Progress, end func()) {
	var p *cli.Progress
	update = func(done, total int64) {
		if p == nil {
			p = app.NewProgressOf(label, total>>20+1, "MiB")
		}
		p.Update(done>>20, "MiB")
	}
	return update, func() {
		if p != nil {
			p.End()
		}
	}
}

// NewBackupCommand returns the command 'footfall backup'.
func NewBackupCommand(app *cli.App) *cobra.Command {
	var data string
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Back up a single node to a file, while it runs",
		Long: `Back up the log, the store and the warehouse of a single node to one file. The node keeps accepting
events. The token needs the roles operate and read. For a node that is stopped, use --data.

The file is compressed and has a checksum. It appears only after the command has read it back.
'footfall restore' makes a data folder from it.

A cluster needs no such file: keep a copy of its warehouse, and see 'footfall rebuild'.`,
		Example: `  footfall backup monday.footfall
  footfall backup monday.footfall --data ./data`,
		Args: cli.ExactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error { return runBackup(cmd.Context(), app, args[0], data) },
	}
	cmd.Flags().StringVar(&data, "data", "", "data folder of a stopped node")
	return cmd
}

func runBackup(ctx context.Context, app *cli.App, file, data string) error {
	start := app.Now()
	checking, endChecking := byteProgress(app, "check")
	h, err := backup.Save(ctx, file, func(out io.Writer) error {
		progress, end := byteProgress(app, "backup")
		defer end()
		if data != "" {
			return backUpFolder(ctx, app, data, out, progress)
		}
		return backUpNode(ctx, app, out, progress)
	}, checking)
	if endChecking(); err != nil {
		return err
	}
	result, err := newBackupResult(app, file, h, start)
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(result)
	}
	_, err = fmt.Fprintf(app.Out, "%s has %s: %s in %.1f s\n", file, result.describe(), format.Bytes(uint64(result.Bytes)), result.Seconds)
	return err
}

func backUpNode(ctx context.Context, app *cli.App, out io.Writer, progress backup.Progress) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.Backup(ctx, &footfallv1.BackupRequest{})
	if err != nil {
		return err
	}
	for {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if _, err := out.Write(chunk.GetArchive()); err != nil {
			return err
		}
		if chunk.GetTotalBytes() > 0 {
			progress(int64(chunk.GetDoneBytes()), int64(chunk.GetTotalBytes()))
		}
	}
}

func backUpFolder(ctx context.Context, app *cli.App, dir string, out io.Writer, progress backup.Progress) (err error) {
	data, id, err := openFolder(dir)
	if err != nil {
		return fmt.Errorf("%w (for a node that runs, leave out --data)", err)
	}
	defer func() { err = errors.Join(err, data.Close()) }()
	w, err := warehouse.Open(ctx, filepath.Join(dir, "warehouse"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	snapshot, err := backup.Take(ctx, backup.Header{Identity: id, Created: app.Now().UTC(), By: app.Version}, data, w)
	if err != nil {
		return err
	}
	return errors.Join(snapshot.Write(ctx, out, progress), snapshot.Close())
}

type restoreOptions struct{ data, erasures string }

// NewRestoreCommand returns the command 'footfall restore'.
func NewRestoreCommand(app *cli.App) *cobra.Command {
	var opts restoreOptions
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Make the data folder of a single node from a backup",
		Long: `Make the data folder of a single node from a file of 'footfall backup'. The node then continues at
the time of the backup, and resynchronises its destinations. Later events are lost.

If the node's warehouse has survived, 'footfall rebuild' loses less. If rebuild refuses it, name it
with --erasures: the customers who were erased after the backup are then erased again.

If the command is interrupted, run it again.`,
		Example: `  footfall restore monday.footfall --data ./restored
  footfall restore monday.footfall --data ./restored --erasures ./data/warehouse`,
		Args: cli.ExactArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error { return runRestore(cmd.Context(), app, &opts, args[0]) },
	}
	cmd.Flags().StringVar(&opts.data, "data", "", "data folder to create")
	cmd.Flags().StringVar(&opts.erasures, "erasures", "", "folder or `URL` of the warehouse that the node has written since the backup")
	return cmd
}

func runRestore(ctx context.Context, app *cli.App, opts *restoreOptions, file string) (err error) {
	if opts.data == "" {
		return cli.Usagef("--data is missing: name the data folder to create")
	}
	start := app.Now()
	var (
		later  *backup.Erasures
		erased int
	)
	if opts.erasures != "" {
		if dir, ok := dataFolder(opts.erasures); ok {
			opts.erasures = filepath.Join(dir, "warehouse")
		}
		if later, err = backup.ReadErasures(ctx, opts.erasures); err != nil {
			return fmt.Errorf("--erasures: %w", err)
		}
	}
	progress, end := byteProgress(app, "restore")
	h, err := backup.Restore(ctx, file, opts.data, progress, func(dir string, h backup.Header) error {
		data, _, err := openFolder(dir)
		if err != nil {
			return err
		}
		if later != nil {
			erased, err = later.Repeat(ctx, dir, data, h)
		}
		if err == nil {
			err = resync.Mark(ctx, data.Store, h.Identity.Shards, start)
		}
		return errors.Join(err, data.Close())
	})
	if end(); err != nil {
		return err
	}
	result, err := newBackupResult(app, file, h, start)
	if err != nil {
		return err
	}
	if result.Erased = erased; app.Output == "json" {
		return app.PrintJSON(result)
	}
	fmt.Fprintf(app.Out, "%s has %s: restored in %.1f s\n", opts.data, result.describe(), result.Seconds)
	fmt.Fprintf(app.Out, "Lost: events that were accepted from %s until %s, and later changes of audiences, catalogue and roll-outs.\n",
		h.Created.Format(time.RFC3339), start.UTC().Add(time.Second).Format(time.RFC3339))
	if later == nil {
		_, err = fmt.Fprintln(app.Out, "Customers who were erased after the backup are back: erase them again, or restore with --erasures.")
	} else {
		_, err = fmt.Fprintf(app.Out, "The node repeats the erasures after the backup as it starts: %s.\n", format.Plural(erased, "ID"))
	}
	return err
}
