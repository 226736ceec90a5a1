package main

import (
	"context"
	"errors"
	"iter"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"footfall/actors"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/storage"
)

// engine is the shards of a node with their log and store, without API and cluster.
type engine struct {
	storage *storage.Storage
	host    *actors.Host
}

func (s *Suite) hostConfig() actors.Config {
	return actors.Config{
		Node: "bench", Shards: shards, Location: time.UTC, Currency: "USD",
		Clock: footfallv1.ClockMode_CLOCK_MODE_DRIVEN, MemoryBudget: 8 << 30, Now: time.Now, Logger: s.Logger,
	}
}

func (s *Suite) openStorage(dir string) (*storage.Storage, error) {
	return storage.Open(storage.Options{
		LogDir: filepath.Join(dir, "log"), StoreDir: filepath.Join(dir, "store"),
		Identity: storage.Identity(shards, time.UTC, "USD"), Logger: s.Logger,
	})
}

func (s *Suite) open(ctx context.Context, dir string) (*engine, error) {
	return s.openWith(ctx, dir, s.hostConfig())
}

func (s *Suite) openWith(ctx context.Context, dir string, cfg actors.Config) (_ *engine, err error) {
	r := &engine{}
	if r.storage, err = s.openStorage(dir); err != nil {
		return nil, err
	}
	if r.host, err = actors.NewHost(cfg, r.storage.Log, r.storage.Store, nil); err != nil {
		return nil, errors.Join(err, r.storage.Close())
	}
	return r, r.host.Start(ctx)
}

func (r *engine) close(ctx context.Context) error {
	return errors.Join(r.host.Stop(ctx), r.storage.Close())
}

// applied returns the number of events that the shards have applied.
func applied(h *actors.Host) (events uint64) {
	for _, st := range h.Status() {
		events += st.Events
	}
	return events
}

// appenders is the number of goroutines that append concurrently.
const appenders = 32

// publish appends messages to the log concurrently. Each goroutine has its own shards, so that the
// messages of each shard keep their order.
func publish(ctx context.Context, log store.Log, msgs iter.Seq[shardMessage]) error {
	queues := make([]chan shardMessage, appenders)
	var (
		wg     sync.WaitGroup
		failed atomic.Pointer[error]
	)
	for i := range queues {
		queues[i] = make(chan shardMessage, 8)
		wg.Go(func() {
			for m := range queues[i] {
				if failed.Load() != nil {
					continue
				}
				err := log.Append(ctx, m.shard, []messages.Record{{
					Type: messages.BatchRecord, FromNode: true, Time: time.Now().UnixMilli(), Body: m.body,
				}})
				if err != nil {
					failed.Store(&err)
				}
			}
		})
	}
	for m := range msgs {
		queues[m.shard%appenders] <- m
	}
	for _, q := range queues {
		close(q)
	}
	wg.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return ctx.Err()
}
