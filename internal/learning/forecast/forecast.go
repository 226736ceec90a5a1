// Package forecast keeps the horizons, thresholds and forecast models of the shop up to date for
// all nodes of a cluster.
//
// The owner of shard 0 fits them to the customers of its shards and saves them as a document, which
// all nodes read. Customers are hashed to shards, so one node's customers are a fair sample.
package forecast

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"footfall/actors"
	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
	"footfall/internal/learning/refit"
	"footfall/messages"
	"footfall/messages/health"
	"footfall/store"
)

// Host has the customers of a node. *actors.Host implements it.
type Host interface {
	Status() []actors.Status
	Buyers(ctx context.Context, shard int, visit func(v *behavior.View, hash uint64, today int32)) error
	BeginFit() (end func())
	SetShop(s *value.Shop)
}

// Config configures a [Service].
type Config struct {
	Host     Host
	Store    store.DocumentStore
	Settings cycle.Settings
	Logger   *slog.Logger
	Now      func() time.Time
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
}

// Service keeps the shop of one node up to date. It is safe for concurrent use.
type Service struct {
	Config
	loaded atomic.Bool

	// busy admits one update at a time, and guards the fields below.
	busy *semaphore.Weighted
	// known is the time of change of the last document that was read, and current its shop.
	known    int64
	current  *value.Shop
	schedule refit.Schedule
}

// fitted is the body of the document.
type fitted struct {
	Shop     *value.Shop    `json:"shop"`
	Settings cycle.Settings `json:"settings"`
	refit.Fit
}

const (
	document = "forecasts"
	// readEvery is the number of polls after which the document is read again.
	readEvery = 3
	// largeChange is the change of events or customers that calls for a fit.
	largeChange = 1. / 16
	// minEditionEvents is the number of new events below which a fit is no new edition.
	minEditionEvents = 100
)

// New returns a service, and gives the host the defaults.
func New(c Config) *Service {
	// After two quiet polls, the fit begins before the shards evaluate imported customers.
	schedule := refit.Schedule{Policy: refit.Policy{QuietPolls: 2, LargeChange: largeChange}, Now: c.Now}
	s := &Service{Config: c, busy: semaphore.NewWeighted(1), current: value.NewShop(c.Settings), schedule: schedule}
	c.Host.SetShop(s.current)
	return s
}

// Load reads the document unless it has been read before.
func (s *Service) Load(ctx context.Context) error {
	if s.loaded.Load() {
		return nil
	}
	return s.exclusively(ctx, func() error { return s.read(ctx) })
}

// Run reads the document every few seconds until ctx ends. It fits the shop after each day, and
// after an import.
func (s *Service) Run(ctx context.Context) error {
	ticks := time.NewTicker(refit.PollInterval)
	defer ticks.Stop()
	var err error
	for n := 0; ; n++ {
		if failed := err != nil; !failed || n%readEvery == 0 {
			err = s.exclusively(ctx, func() error { return s.update(ctx, n%readEvery == 0, false) })
			s.Health.Report(ctx, health.Forecasts, "the parameters of forecasts are not up to date", err)
			if err != nil && !failed && ctx.Err() == nil {
				s.Logger.Warn("the parameters of forecasts are not up to date: the node tries again every few seconds", "error", err)
			}
		}
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// Refresh gives the host the newest fit at once. The owner of shard 0 first makes one if the stored
// fit is out of date. It is for callers who have finished loading events.
func (s *Service) Refresh(ctx context.Context) error {
	return s.exclusively(ctx, func() error { return s.update(ctx, true, true) })
}

func (s *Service) exclusively(ctx context.Context, do func() error) error {
	if err := s.busy.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.busy.Release(1)
	return do()
}

// update reads the document if read is set, and then fits the shop if that is due.
func (s *Service) update(ctx context.Context, read, awaited bool) error {
	if read {
		if err := s.read(ctx); err != nil {
			return err
		}
	}
	shards := s.Host.Status()
	return s.schedule.Poll(ctx, shards, awaited, func(ctx context.Context, now refit.Fit) error {
		own := slices.DeleteFunc(slices.Clone(shards), func(st actors.Status) bool { return st.State != messages.ShardActive })
		return s.fit(ctx, own, now)
	})
}

// read gives the host the stored fit if it has changed. A fit that is missing or damaged in the
// store counts as out of date.
func (s *Service) read(ctx context.Context) error {
	documents, err := s.Store.Documents(ctx, messages.ClusterDocument)
	if err != nil {
		return err
	}
	defer s.loaded.Store(true)
	var stored messages.Document
	for _, d := range documents {
		if d.Name == document {
			stored = d
		}
	}
	if stored.Changed == s.known {
		return nil
	}
	var read fitted
	if s.known = stored.Changed; json.Unmarshal(stored.Body, &read) != nil || read.Shop == nil || read.Shop.Long == 0 {
		s.Logger.Warn("the stored parameters of forecasts are missing or damaged; they are fitted again")
		s.schedule.Last = refit.Fit{}
		return nil
	}
	s.current, s.schedule.Last, s.schedule.Obsolete = read.Shop, read.Fit, read.Settings != s.Settings
	s.Host.SetShop(read.Shop)
	return nil
}

// fit fits the shop to the customers of some shards, and stores it.
func (s *Service) fit(ctx context.Context, own []actors.Status, now refit.Fit) error {
	defer s.Host.BeginFit()()
	previous, then := s.current, s.schedule.Last.Progress
	customers, err := readSample(ctx, s.Host, own)
	if err != nil {
		return err
	}
	shop, err := customers.fit(previous, s.Settings)
	if err != nil {
		s.Logger.Warn("expected orders and revenue are missing until the next fit", "error", err)
	}
	newEvents := math.Abs(now.Progress.Events-then.Events) * float64(len(own))
	if shop.Edition = previous.Edition; shop.Edition == 0 || shop.Long != previous.Long || (shop.Value == nil) != (previous.Value == nil) ||
		now.Progress.Change(then) >= largeChange && newEvents >= minEditionEvents {
		shop.Edition++
	}
	now.Took = s.Now().Sub(now.Time)
	body, err := json.Marshal(fitted{shop, s.Settings, now})
	if err != nil {
		return err
	}
	if err := store.ChangeDocument(ctx, s.Store, messages.ClusterDocument, document, func([]byte) ([]byte, error) { return body, nil }); err != nil {
		return fmt.Errorf("the fit cannot be stored: %w", err)
	}
	s.Logger.Debug("fitted the parameters of forecasts", "customers", shop.Buyers, "seconds", now.Took.Seconds())
	if shop.Horizons != previous.Horizons {
		s.Logger.Info("the horizons have changed", "cycle_days", shop.Cycle, "horizon_days", shop.Long, "basis", shop.Basis)
	}
	return s.read(ctx)
}
