package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"footfall/behavior"
	"footfall/internal/backup"
	"footfall/store"
	"footfall/store/storage"
)

func (a *app) upgradeCommand() *cobra.Command {
	var (
		data         dataLocation
		commit, back bool
		sure         *confirmation
	)
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Upgrade the state of all customers after a new fold version (nodes must be stopped)",
		Long: `Convert the state of all customers to the fold version of this program. You need this once after an
installation of a version with a new fold version; its nodes refuse to start until then. Stop all nodes
first. The command says how long it will take and how much disk space it needs before it begins. If it
is interrupted, run it again to continue, or start the nodes of the old version again.

The log does not change, and the old state is kept. With --back the nodes of the old version can use it
again: they fold all events since then from the log. With --commit it is deleted. A running node deletes
it 7 days after the upgrade.`,
		Example: `  footfall upgrade --data ./data
  footfall upgrade --config footfall.yaml
  footfall upgrade --config footfall.yaml --back     # return to the old version
  footfall upgrade --config footfall.yaml --commit   # delete the old state now`,
		Args: exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := data.check(); err != nil {
				return err
			}
			if commit && back {
				return usagef("set either --commit or --back")
			}
			s, err := a.openForUpgrade(data)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, s.Close()) }()
			switch {
			case commit:
				return a.commitUpgrade(cmd.Context(), s, sure)
			case back:
				return a.undoUpgrade(cmd.Context(), s)
			default:
				return a.upgrade(cmd.Context(), s)
			}
		},
	}
	data.flags(cmd, "data", "config", "the node or cluster to upgrade")
	sure = a.confirmation(cmd)
	cmd.Flags().BoolVar(&commit, "commit", false, "delete the old state")
	cmd.Flags().BoolVar(&back, "back", false, "return to the old state")
	return cmd
}

// openForUpgrade opens the store of a stopped node or cluster.
func (a *app) openForUpgrade(l dataLocation) (store.UpgradeStore, error) {
	o := storage.Options{StoreDir: filepath.Join(l.folder, "store"), Logger: discardLogs()}
	if l.config != "" {
		cfg, err := a.configuration(l.config)
		if err != nil {
			return nil, err
		}
		o.StoreDir, o.Databases = cfg.StoreDir, cfg.StoreDatabases
	}
	if o.StoreDir != "" {
		// Open would create a missing folder.
		info, err := os.Stat(o.StoreDir)
		if errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("%s does not exist: name the data folder of a node, which has the folders log and store", o.StoreDir)
		}
		if err != nil {
			return nil, err
		}
		// New files belong to root then, and the node could not open them.
		if owner, ok := info.Sys().(*syscall.Stat_t); ok && owner.Uid != 0 && os.Geteuid() == 0 {
			return nil, fmt.Errorf("%[1]s belongs to the user with the ID %[2]d: run this command as that user, for example with sudo -u '#%[2]d'", o.StoreDir, owner.Uid)
		}
	}
	return storage.OpenForUpgrade(o)
}

func (a *app) upgrade(ctx context.Context, s store.UpgradeStore) error {
	began := a.now()
	id, upgraded, err := s.Identity(ctx)
	switch {
	case err != nil:
		return err
	case id.FoldVersion == 0:
		return errors.New("the store has no state: there is nothing to upgrade")
	case id.FoldVersion > behavior.FoldVersion:
		return fmt.Errorf("the state has fold version %d, and this program knows versions up to %d: use the newer program that wrote it", id.FoldVersion, behavior.FoldVersion)
	case id.FoldVersion == behavior.FoldVersion:
		text := fmt.Sprintf("the state already has fold version %d", id.FoldVersion)
		if !upgraded.IsZero() {
			text += "; the old state of " + upgraded.Format(time.DateOnly) + " is kept: delete it with --commit, or return to it with --back"
		}
		return a.printUpgraded(text, copyResult{Shards: id.Shards})
	}
	u, err := backup.NewUpgrade(ctx, s)
	if err != nil {
		return err
	}
	e, err := u.Estimate(ctx)
	if err != nil {
		return fmt.Errorf("%w; the old state is unchanged", err)
	}
	text := fmt.Sprintf("upgrade %s in %s: takes about %s and %s of disk space", plural(int(e.Customers), "customer"), plural(id.Shards, "shard"), formatDuration(e.Time), size(uint64(e.Bytes)))
	if e.Free >= 0 {
		text += fmt.Sprintf("; %s are free", size(uint64(e.Free)))
	}
	fmt.Fprintln(a.err, text)
	if e.Free >= 0 && e.Free < e.Bytes {
		return fmt.Errorf("the disk has too little space: free another %s, then run the command again; the old state is unchanged", size(uint64(e.Bytes-e.Free)))
	}
	sum := copyResult{Shards: id.Shards}
	p := a.newProgress("upgrade", int64(u.Customers()))
	sum.Customers, err = u.Run(ctx, a.now(), func(n uint64) { p.update(int64(n), "customers") })
	p.end()
	if err != nil {
		return continues(ctx, fmt.Errorf("%w; the old state is unchanged: run the command again to continue", err))
	}
	sum.Seconds = a.now().Sub(began).Seconds()
	return a.printUpgraded(fmt.Sprintf("%s, %s in %.1f s: start the nodes of this version; the old state is kept for 7 days, or until --commit",
		plural(sum.Shards, "shard"), plural(int(sum.Customers), "customer"), sum.Seconds), sum)
}

func (a *app) printUpgraded(text string, sum copyResult) error {
	if a.output == "json" {
		return a.printJSON(sum)
	}
	_, err := fmt.Fprintln(a.out, text)
	return err
}

// commitUpgrade deletes the old state. Nodes may run meanwhile if they share the store.
func (a *app) commitUpgrade(ctx context.Context, s store.UpgradeStore, sure *confirmation) error {
	id, upgraded, err := s.Identity(ctx)
	switch {
	case err != nil:
		return err
	case id.FoldVersion < behavior.FoldVersion:
		return errors.New("the upgrade is not complete: run 'footfall upgrade' without --commit first")
	case upgraded.IsZero():
		return a.printUpgraded("there is no old state any more", copyResult{Shards: id.Shards})
	}
	if err := sure.confirm(ctx, "Delete the state from before the upgrade of "+upgraded.Format(time.DateOnly)+"? There is no way back after that."); err != nil {
		return err
	}
	if err := s.DeleteOld(ctx); err != nil {
		return err
	}
	return a.printUpgraded("deleted the old state", copyResult{Shards: id.Shards})
}

func (a *app) undoUpgrade(ctx context.Context, s store.UpgradeStore) error {
	if err := backup.CheckStopped(ctx, s); err != nil {
		return err
	}
	if err := s.SwitchBack(ctx); err != nil {
		return err
	}
	id, _, err := s.Identity(ctx)
	if err != nil {
		return err
	}
	return a.printUpgraded("the state has fold version "+strconv.Itoa(id.FoldVersion)+" again: start the nodes of the old version", copyResult{Shards: id.Shards})
}
