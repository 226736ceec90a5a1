// Package offline implements the commands that open the log and the store of a stopped node:
// backup, restore, rebuild and verify, which can also check a running cluster.
package offline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"footfall/actors/fold"
	"footfall/cmd/footfall/internal/cli"
	"footfall/internal/rabbitmq"
	"footfall/internal/rabbitmq/broker"
	"footfall/messages"
	"footfall/node/config"
	"footfall/store/storage"
)

// dataLocation names the log and the store of a stopped node or cluster: a data folder, or the
// configuration file of a node.
type dataLocation struct {
	folder, config         string
	folderFlag, configFlag string
}

// addFlags adds the two flags. subject completes "folder of …" in their help texts.
func (l *dataLocation) addFlags(cmd *cobra.Command, folder, config, subject string) {
	l.folderFlag, l.configFlag = folder, config
	cmd.Flags().StringVar(&l.folder, folder, "", "data folder of "+subject)
	cmd.Flags().StringVar(&l.config, config, "", "node configuration file with the log.url and store.url of "+subject)
}

func (l *dataLocation) validate() error {
	if (l.folder == "") == (l.config == "") {
		return cli.Usagef("set either --%s or --%s", l.folderFlag, l.configFlag)
	}
	return nil
}

// offlineData is the open log and store of a stopped node or cluster.
type offlineData struct {
	*storage.Storage
	broker *broker.Broker // nil unless the log is on a broker
}

// Close closes the log and the store.
func (d *offlineData) Close() error {
	err := d.Storage.Close()
	if d.broker != nil {
		err = errors.Join(err, d.broker.Close())
	}
	return err
}

// brokerTimeout limits the wait for a connection to the broker.
const brokerTimeout = 30 * time.Second

// loadConfig loads a configuration as a node would, including the environment.
func loadConfig(file string) (*config.Config, error) {
	return config.Load(config.Sources{File: file, Environ: os.Environ()})
}

// openConfigured opens the log and the store that a configuration names.
func openConfigured(ctx context.Context, cfg *config.Config, id messages.Identity) (*offlineData, error) {
	d := &offlineData{}
	o := storage.Options{LogDir: cfg.LogDir, StoreDir: cfg.StoreDir, Databases: cfg.StoreDatabases, Identity: id, Logger: discardLogs()}
	if cfg.LogBroker != "" {
		ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
		defer cancel()
		retention := rabbitmq.Retention{MaxAge: cfg.LogAge, MaxBytes: cfg.LogSize}
		if retention.MaxAge == 0 {
			retention.MaxAge = -1 // keep everything
		}
		var err error
		d.broker, err = broker.Open(ctx, broker.Options{
			URL: cfg.LogBroker, Files: rabbitmq.TLSFiles(cfg.LogTLS), Node: "footfall", Identity: id, Retention: retention,
			CopyDeadLetters: cfg.Warehouse() != "", Logger: discardLogs(), Registry: prometheus.NewRegistry(),
		})
		if err != nil {
			return nil, err
		}
		o.Log = d.broker.Log()
	}
	var err error
	if d.Storage, err = storage.Open(o); err != nil {
		if d.broker != nil {
			err = errors.Join(err, d.broker.Close())
		}
		return nil, err
	}
	return d, nil
}

// discardLogs returns a logger for packages whose log messages would only repeat their errors.
func discardLogs() *slog.Logger { return slog.New(slog.DiscardHandler) }

// offlineConfig returns the settings that a shard needs to fold the log of these data.
func offlineConfig(id messages.Identity, loc *time.Location) fold.Config {
	return fold.Config{Shards: id.Shards, Location: loc, Currency: id.Currency}
}

// openFolder opens the log and the store in the data folder of a stopped node, and returns the
// identity with which they were created.
func openFolder(dir string) (*storage.Storage, messages.Identity, error) {
	o := storage.Options{
		LogDir: filepath.Join(dir, "log"), StoreDir: filepath.Join(dir, "store"),
		Identity: storage.Identity(64, time.UTC, "USD"),
	}
	// storage.Open would create missing folders.
	for _, sub := range []string{o.LogDir, o.StoreDir} {
		if _, err := os.Stat(sub); err != nil {
			return nil, o.Identity, fmt.Errorf("%s is not the data folder of a node: %s does not exist", dir, sub)
		}
	}
	// Each failed attempt corrects one field of the identity, and there are fewer than eight.
	for range 8 {
		data, err := storage.Open(o)
		if err == nil {
			return data, o.Identity, nil
		}
		corrected, ok := correctIdentity(o.Identity, err)
		if !ok {
			return nil, o.Identity, err
		}
		o.Identity = corrected
	}
	return nil, o.Identity, fmt.Errorf("%s: the log and the store were created with different settings", dir)
}

// correctIdentity updates id with the stored value that an IdentityError reports. It returns false
// for the fold version, which cannot be chosen.
func correctIdentity(id messages.Identity, err error) (messages.Identity, bool) {
	var fixed *messages.IdentityError
	if !errors.As(err, &fixed) {
		return id, false
	}
	switch fixed.Field {
	case "shards":
		n, err := strconv.Atoi(fixed.Have)
		if err != nil {
			return id, false
		}
		id.Shards = n
		return id, true
	case "currency":
		id.Currency = fixed.Have
		return id, true
	case "timezone":
		loc, err := time.LoadLocation(fixed.Have)
		if err != nil {
			return id, false
		}
		return storage.Identity(id.Shards, loc, id.Currency), true
	}
	return id, false
}
