package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"footfall/behavior"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/rabbitmq"
	"footfall/internal/rebuild"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/node/config"
	"footfall/store/pebblelog"
	"footfall/store/storage"
)

type rebuildOptions struct {
	from, oldLog, oldStore string
	to                     dataLocation
	shards                 int
	scratch                string
	acceptDifferences      bool
}

// RebuildResult is the output of 'footfall rebuild'.
type RebuildResult struct {
	rebuild.Result
	Spend   string  `json:"spend"`
	Seconds float64 `json:"seconds"`
}

// NewRebuildCommand returns the command 'footfall rebuild'.
func NewRebuildCommand(app *cli.App) *cobra.Command {
	var opts rebuildOptions
	cmd := &cobra.Command{
		Use:   "rebuild",
		Short: "Make a new node or cluster from a warehouse (nodes must be stopped)",
		Long: `Make a new log, store and warehouse from an old warehouse and whatever is left of its log. Use it
if the database, the broker or both are lost, to change the number of shards, and to upgrade to a
new fold version. Customers, reports, histories, audiences, dead letters, roll-outs and erasures
are as before.

The target is a new folder (--data), or a configuration (--config) whose log.url, store.url and
warehouse.url are empty. Stop the old nodes first. The old data do not change.

The command checks orders and spend against the old warehouse, and names the time span of the
events that are lost, if any. No node starts on the target before it has ended. If it is
interrupted, run it again to continue.

Without a complete warehouse, leave out --from: the command then copies the customers from
--old-store. That keeps the number of shards and the fold version, and reports start anew.`,
		Example: `  footfall rebuild --from ./data --data ./data-new --shards 128
  footfall rebuild --from "$OLD_WAREHOUSE" --old-log "$OLD_LOG" --config new.yaml
  footfall rebuild --from "$OLD_WAREHOUSE" --old-store "$OLD_STORE" --config new.yaml`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.ResumableError(cmd.Context(), runRebuild(cmd.Context(), app, &opts))
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&opts.from, "from", "", "old warehouse.url, or the data folder of a node with its warehouse, log and store")
	flags.StringVar(&opts.oldLog, "old-log", "", "old log.url, unless the log is lost: it has the events that are not in the warehouse yet")
	flags.StringVar(&opts.oldStore, "old-store", "", "old store.url, unless the store is lost: it has the newest transitions and dead letters")
	opts.to.addFlags(cmd, "data", "config", "the node or cluster to create")
	flags.IntVar(&opts.shards, "shards", 0, "new number of shards (default: as in --config, or as before)")
	flags.StringVar(&opts.scratch, "temp-dir", "", "folder for temporary files, about as large as the warehouse (default: --data, or the system's)")
	flags.BoolVar(&opts.acceptDifferences, "accept-differences", false, "finish even if orders or spend differ from the old warehouse")
	return cmd
}

func (o *rebuildOptions) validate() error {
	switch {
	case o.from == "" && o.oldStore == "":
		return cli.Usagef("set --from to the old warehouse; without one, set --old-store")
	case o.shards < 0 || o.shards > messages.MaxShards:
		return cli.Usagef("--shards must be from 1 to %d", messages.MaxShards)
	case o.scratch != "" && !isFolder(o.scratch):
		return cli.Usagef("--temp-dir: %s is not a folder: create it", o.scratch)
	}
	return o.to.validate()
}

// expandFolders replaces the data folders in the options by their parts. The one in --from also
// gives the log and the store, as far as they are there.
func (o *rebuildOptions) expandFolders() {
	dir, whole := dataFolder(o.from)
	if whole {
		o.from = filepath.Join(dir, "warehouse")
	}
	for part, option := range map[string]*string{"log": &o.oldLog, "store": &o.oldStore} {
		if own, ok := dataFolder(*option); ok {
			*option = filepath.Join(own, part)
		} else if whole && *option == "" && isPebble(filepath.Join(dir, part)) {
			*option = filepath.Join(dir, part)
		}
	}
}

// dataFolder returns the folder at a location, and whether it is the data folder of a node.
func dataFolder(location string) (string, bool) {
	dir := strings.TrimPrefix(strings.TrimPrefix(location, "file:"), "pebble:")
	has := func(part string) bool { return isFolder(filepath.Join(dir, part)) }
	return dir, dir != "" && !has("manifests") && slices.ContainsFunc([]string{"warehouse", "log", "store"}, has)
}

// isPebble reports whether a folder has a log or a store. Opening any other would create one there.
func isPebble(dir string) bool {
	entries, _ := os.ReadDir(dir) // then it has none
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), "MANIFEST-") })
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// rebuilder holds what the command has opened.
type rebuilder struct {
	*rebuildOptions
	rebuild.Options
	// old has the locations of the old log and store, next the configuration of the target.
	old, next *config.Config
	identity  messages.Identity // of the old data
	oldBroker *rabbitmq.Log
	opened    []io.Closer
}

func runRebuild(ctx context.Context, app *cli.App, opts *rebuildOptions) (err error) {
	if err := opts.validate(); err != nil {
		return err
	}
	opts.expandFolders()
	start := app.Now()
	r := &rebuilder{rebuildOptions: opts}
	defer func() {
		for _, c := range slices.Backward(r.opened) {
			err = errors.Join(err, c.Close())
		}
	}()
	for _, step := range []func(context.Context) error{r.loadSettings, r.openWarehouse, r.openOldStore, r.checkSettings, r.openOldLog, r.openTarget} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	var bar *cli.Progress
	endBar := func() {
		if bar != nil {
			bar.End()
		}
	}
	r.AcceptDifferences, r.Scratch = opts.acceptDifferences, cmp.Or(opts.scratch, opts.to.folder)
	r.Progress = func(step string, total int64) func(int64) {
		endBar()
		fmt.Fprintln(app.Err, "rebuild: "+step)
		bar = app.NewProgress("rebuild:", cmp.Or(total, -1))
		return func(done int64) { bar.Update(done, step) }
	}
	run := rebuild.Run
	if opts.from == "" {
		run = rebuild.CopyCheckpoints
	}
	result, err := run(ctx, r.Options)
	if endBar(); err != nil {
		return err
	}
	return r.print(app, RebuildResult{*result, messages.FormatMoney(result.Spend), app.Now().Sub(start).Seconds()})
}

// loadSettings parses the old locations, and loads the configuration of the target.
func (r *rebuilder) loadSettings(context.Context) (err error) {
	r.old = &config.Config{}
	for _, l := range []struct{ flag, key, url string }{{"old-log", "log.url", r.oldLog}, {"old-store", "store.url", r.oldStore}} {
		if l.url == "" {
			continue
		}
		if !strings.HasPrefix(l.url, "pebble:") && !strings.Contains(l.url, "://") {
			l.url = "pebble:" + l.url
		}
		if err := r.old.Set(l.key, l.url); err != nil {
			return cli.Usagef("--%s %w", l.flag, err)
		}
	}
	for _, dir := range []string{r.old.LogDir, r.old.StoreDir} {
		if dir != "" && !isPebble(dir) {
			return fmt.Errorf("%s has no log or store: correct its option, or leave it out if it is lost", dir)
		}
	}
	if r.to.folder == "" {
		r.next, err = loadConfig(r.to.config)
		return err
	}
	r.next = config.Default()
	r.next.LogDir, r.next.StoreDir = filepath.Join(r.to.folder, "log"), filepath.Join(r.to.folder, "store")
	return nil
}

func (r *rebuilder) openWarehouse(ctx context.Context) error {
	if r.from == "" {
		return nil
	}
	if info, err := os.Stat(r.from); err == nil && !info.IsDir() {
		return fmt.Errorf("--from: %s is a file, not a warehouse; for a backup, use 'footfall restore'", r.from)
	}
	w, err := warehouse.Open(ctx, r.from)
	if err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	r.opened = append(r.opened, w)
	snapshot, err := w.Snapshot(ctx)
	if err := rebuild.CheckWarehouse(w, snapshot, err); err != nil {
		return err
	}
	r.From.Warehouse, r.From.Snapshot, r.identity = w, snapshot, snapshot.Identity
	return nil
}

// openOldStore opens the old store. Without a warehouse, its identity is the one of the old data.
func (r *rebuilder) openOldStore(context.Context) error {
	if r.oldStore == "" {
		return nil
	}
	o := storage.Options{StoreDir: r.old.StoreDir, Databases: r.old.StoreDatabases, Identity: r.identity, Logger: discardLogs()}
	if r.from == "" {
		o.Identity = storage.Identity(r.next.Shards, r.next.Location, r.next.Currency)
	}
	for {
		s, err := storage.OpenStore(o)
		if err == nil {
			r.From.Store, r.identity, r.opened = s, o.Identity, append(r.opened, s)
			return nil
		}
		corrected, ok := correctIdentity(o.Identity, err)
		if ok && r.from != "" {
			return errors.New("the old store is not the one of this warehouse: name that one, or leave it out if it is lost")
		}
		if !ok || corrected == o.Identity {
			return fmt.Errorf("the old store cannot be opened; stop its nodes, or leave it out if it is lost or damaged: %w", err)
		}
		o.Identity = corrected
	}
}

// checkSettings completes the configuration of a new folder, and compares a given file with the
// old data.
func (r *rebuilder) checkSettings(context.Context) (err error) {
	next, old := r.next, r.identity
	if r.to.folder != "" {
		next.Shards, next.Currency = cmp.Or(r.shards, old.Shards), old.Currency
		if next.Location, err = time.LoadLocation(old.Timezone); err != nil {
			return err
		}
	}
	sameFolder := func(a, b string) bool {
		x, errX := os.Stat(a)
		y, errY := os.Stat(b)
		return errX == nil && errY == nil && os.SameFile(x, y)
	}
	switch {
	case r.shards != 0 && r.shards != next.Shards:
		return fmt.Errorf("--shards is %d, but %s has shards: %d; set shards: %[1]d there, because the nodes need it too", r.shards, r.to.config, next.Shards)
	case next.Location.String() != old.Timezone || next.Currency != old.Currency:
		return fmt.Errorf("%s has timezone: %s and currency: %s; set timezone: %s and currency: %s, as the old data have", r.to.config, next.Location, next.Currency, old.Timezone, old.Currency)
	case r.from == "" && next.Shards != old.Shards:
		return fmt.Errorf("the old store has %d shards, and only a rebuild from a warehouse can make %d: set --from, or keep the number", old.Shards, next.Shards)
	case r.from != "" && next.Warehouse() == "":
		return fmt.Errorf("%s has no warehouse.url: set it to an empty location, which gets the history", r.to.config)
	case sameFolder(r.old.LogDir, next.LogDir) || sameFolder(r.old.StoreDir, next.StoreDir) || sameFolder(r.from, next.Warehouse()):
		return errors.New("the target is the source: choose a new folder")
	case r.old.LogBroker != "" && r.old.LogBroker == next.LogBroker:
		return fmt.Errorf("%s has the old log.url: create an empty virtual host for the new log", r.to.config)
	case len(r.old.StoreDatabases) > 0 && slices.Equal(r.old.StoreDatabases, next.StoreDatabases):
		return fmt.Errorf("%s has the old store.url: create an empty database for the new store", r.to.config)
	}
	return nil
}

func (r *rebuilder) openOldLog(ctx context.Context) (err error) {
	switch {
	case r.old.LogDir != "":
		var log *pebblelog.Log
		if log, err = pebblelog.Open(r.old.LogDir, pebblelog.Options{Logger: discardLogs()}); err == nil {
			r.From.Log = log
		}
	case r.old.LogBroker != "":
		ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
		defer cancel()
		connection := rabbitmq.Options{URL: r.old.LogBroker, Client: "footfall rebuild", Logger: discardLogs()}
		if strings.HasPrefix(connection.URL, "amqps:") {
			connection.Files = rabbitmq.TLSFiles(r.next.LogTLS)
		}
		r.oldBroker, err = rabbitmq.OpenLog(ctx, rabbitmq.LogOptions{Connection: connection, Topology: rabbitmq.Topology{Identity: r.identity}, Existing: true})
		if err == nil {
			r.From.Log, r.From.DeadLetters = r.oldBroker, r.oldBroker.DeadLetters()
		}
	default:
		return nil
	}
	if err != nil {
		return fmt.Errorf("the old log cannot be opened; stop its nodes, or leave it out if it is lost or damaged: %w", err)
	}
	r.opened = append(r.opened, r.From.Log)
	return nil
}

func (r *rebuilder) openTarget(ctx context.Context) error {
	id := storage.Identity(r.next.Shards, r.next.Location, r.next.Currency)
	r.To = rebuild.Target{Identity: id, SingleNode: !r.next.Clustered()}
	if location := r.next.Warehouse(); location != "" {
		w, err := warehouse.Open(ctx, location)
		if err != nil {
			return fmt.Errorf("warehouse.url: %w", err)
		}
		r.To.Warehouse, r.opened = w, append(r.opened, w)
	}
	data, err := openConfigured(ctx, r.next, id)
	if used, ok := errors.AsType[*messages.IdentityError](err); ok {
		return fmt.Errorf("the target has data with %s %s, not %s: choose an empty one, or continue a rebuild with its options", used.Field, used.Have, used.Want)
	}
	if err != nil {
		return fmt.Errorf("the target needs an empty log and store: %w", err)
	}
	r.To.Storage, r.opened = data.Storage, append(r.opened, data)
	if data.broker == nil {
		return nil
	}
	r.To.PutDeadLetters = data.broker.PutDeadLetters
	if r.oldBroker != nil {
		r.To.CopyUnsharded = func(ctx context.Context) (int, error) { return r.oldBroker.CopyUnsharded(ctx, data.broker.Log()) }
	}
	return nil
}

func (r *rebuilder) print(app *cli.App, result RebuildResult) error {
	if app.Output == "json" {
		return app.PrintJSON(result)
	}
	source := "the old warehouse"
	if r.from == "" {
		source = "the old store"
	}
	lines := []string{fmt.Sprintf("Rebuilt %s in %s in %.1f s. Checked against %s: %s with a spend of %s %s.",
		format.Plural(int(result.Customers), "customer"), format.Plural(result.Shards, "shard"), result.Seconds, source,
		format.Plural(int(result.Orders), "order"), result.Spend, r.identity.Currency)}
	if r.identity.FoldVersion != behavior.FoldVersion {
		lines = append(lines, fmt.Sprintf("The fold version was %d, and is %d now.", r.identity.FoldVersion, behavior.FoldVersion))
	}
	if lost := result.Lost; lost == nil {
		lines = append(lines, "Nothing is lost.")
	} else {
		lines = append(lines, fmt.Sprintf("Lost: events that were accepted from %s until %s, if there were any, in %d of the %d old shards. Send them again; repeats count once.",
			lost.From.Format(time.RFC3339), lost.Until.Format(time.RFC3339), len(lost.Shards), r.identity.Shards))
		if r.From.Log == nil {
			lines = append(lines, "If the old log still exists, rebuild into another target with --old-log, which loses nothing.")
		}
	}
	start := "Start the nodes with " + r.to.config + ", and point publishers to its log.url."
	if r.to.folder != "" {
		start = fmt.Sprintf("Start the node with log.url: pebble:%s, store.url: pebble:%s and shards: %d.", r.next.LogDir, r.next.StoreDir, result.Shards)
	}
	_, err := fmt.Fprintln(app.Out, strings.Join(append(append(lines, result.Notes...), start), "\n"))
	return err
}
