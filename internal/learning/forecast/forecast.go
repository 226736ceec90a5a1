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
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"footfall/actors"
	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
	"footfall/messages"
	"footfall/messages/health"
	"footfall/store"
)

// Host has the customers of a node. *actors.Host implements it.
type Host interface {
	Status() []actors.Status
	Buyers(ctx context.Context, shard int, visit func(v *behavior.View, hash uint64, today int32)) error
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
	// known is the time of change of the last document that was read, and current its body.
	known   int64
	current fitted
	// polled is the progress at the last poll, and quiet the number of polls since it last moved.
	polled progress
	quiet  int
	// staleSince is when the fit became out of date; zero while it is current. next is the
	// earliest time of the next fit in the background.
	staleSince, next time.Time
}

// fitted is the body of the document.
type fitted struct {
	Shop     *value.Shop    `json:"shop"`
	Settings cycle.Settings `json:"settings"`
	Progress progress       `json:"progress"`
}

// progress says how far the shards of a node have come. It determines when to refit.
type progress struct {
	// LastTick is the last day that has ended.
	LastTick string `json:"last_tick"`
	// Events and Customers are means per shard, so that they hardly change when shards move.
	Events    float64 `json:"events"`
	Customers float64 `json:"customers"`
}

// change returns the share by which the events or the customers differ from earlier ones.
func (p progress) change(earlier progress) float64 {
	share := func(a, b float64) float64 { return math.Abs(a-b) / max(a, b, math.SmallestNonzeroFloat64) }
	return max(share(p.Events, earlier.Events), share(p.Customers, earlier.Customers))
}

const (
	document = "forecasts"
	// pollInterval is the time between two looks at the shards. The document is read at every
	// readEvery-th.
	pollInterval = time.Second
	readEvery    = 3
	// A fit waits until the shards have changed by less than quietChange in each of quietPolls
	// polls, so that it follows an import or a replay, but at most for maxDelay. It is usually done
	// before the shards evaluate the imported customers.
	quietChange = .0005
	quietPolls  = 2
	maxDelay    = 10 * time.Minute
	// largeChange is the change of events or customers that triggers a fit, and awaitedChange the
	// one that does if a caller waits.
	largeChange   = 1. / 16
	awaitedChange = .005
	// minEditionEvents is the number of new events below which a fit is no new edition.
	minEditionEvents = 100
	// idleFactor limits the CPU share: the next fit in the background waits this many times as long
	// as the last one took.
	idleFactor = 20
)

// New returns a service, and gives the host the defaults.
func New(c Config) *Service {
	s := &Service{Config: c, busy: semaphore.NewWeighted(1), current: fitted{Shop: value.NewShop(c.Settings), Settings: c.Settings}}
	c.Host.SetShop(s.current.Shop)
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
	ticks := time.NewTicker(pollInterval)
	defer ticks.Stop()
	var err error
	for n := 0; ; n++ {
		if failed := err != nil; !failed || n%readEvery == 0 {
			err = s.exclusively(ctx, func() error { return s.poll(ctx, n%readEvery == 0) })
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
	return s.exclusively(ctx, func() error {
		if err := s.read(ctx); err != nil {
			return err
		}
		if own, now := s.ownShards(); own != nil && s.isStale(now, awaitedChange) {
			return s.fit(ctx, own, now)
		}
		return nil
	})
}

func (s *Service) exclusively(ctx context.Context, do func() error) error {
	if err := s.busy.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.busy.Release(1)
	return do()
}

// poll fits the shop if this node owns shard 0, the fit is out of date, and the shards are quiet.
func (s *Service) poll(ctx context.Context, read bool) error {
	if read {
		if err := s.read(ctx); err != nil {
			return err
		}
	}
	own, now := s.ownShards()
	if s.quiet++; own == nil || now.LastTick != s.polled.LastTick || now.change(s.polled) >= quietChange {
		s.quiet = 0
	}
	s.polled = now
	if own == nil || !s.isStale(now, largeChange) {
		s.staleSince = time.Time{}
		return nil
	}
	at := s.Now()
	if s.staleSince.IsZero() {
		s.staleSince = at
	}
	if at.Before(s.next) || s.quiet < quietPolls && at.Sub(s.staleSince) < maxDelay {
		return nil
	}
	return s.fit(ctx, own, now)
}

// ownShards returns the active shards of this node and their progress. It returns none unless
// shard 0 is among them and no shard is starting.
func (s *Service) ownShards() (own []actors.Status, p progress) {
	all := s.Host.Status()
	for i := range all {
		switch st := &all[i]; {
		case st.State == messages.ShardActive:
			own = append(own, *st)
			p.Events, p.Customers = p.Events+float64(st.Events), p.Customers+float64(st.Customers)
		case st.Shard == 0, st.State == messages.ShardAcquiring, st.State == messages.ShardRecovering:
			return nil, progress{}
		}
	}
	if len(own) == 0 {
		return nil, progress{}
	}
	return own, progress{own[0].LastTick, p.Events / float64(len(own)), p.Customers / float64(len(own))}
}

// isStale reports whether the current fit is of another day or other settings, or whether the
// shards have changed by a share since.
func (s *Service) isStale(now progress, change float64) bool {
	then := s.current.Progress
	return s.Settings != s.current.Settings || now.Events+then.Events > 0 && (now.LastTick != then.LastTick || now.change(then) >= change)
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
		s.current.Progress = progress{}
		return nil
	}
	s.current = read
	s.Host.SetShop(read.Shop)
	return nil
}

// fit fits the shop to the customers of some shards, and stores it.
func (s *Service) fit(ctx context.Context, own []actors.Status, now progress) error {
	began, previous := s.Now(), s.current.Shop
	defer func() { s.next = s.Now().Add(idleFactor * s.Now().Sub(began)) }()
	customers, err := readSample(ctx, s.Host, own)
	if err != nil {
		return err
	}
	shop, err := customers.fit(previous, s.Settings)
	if err != nil {
		s.Logger.Warn("expected orders and revenue are missing until the next fit", "error", err)
	}
	newEvents := math.Abs(now.Events-s.current.Progress.Events) * float64(len(own))
	if shop.Edition = previous.Edition; shop.Edition == 0 || shop.Long != previous.Long || (shop.Value == nil) != (previous.Value == nil) ||
		now.change(s.current.Progress) >= largeChange && newEvents >= minEditionEvents {
		shop.Edition++
	}
	body, err := json.Marshal(fitted{shop, s.Settings, now})
	if err != nil {
		return err
	}
	if err := store.ChangeDocument(ctx, s.Store, messages.ClusterDocument, document, func([]byte) ([]byte, error) { return body, nil }); err != nil {
		return fmt.Errorf("the fit cannot be stored: %w", err)
	}
	s.staleSince = time.Time{}
	s.Logger.Debug("fitted the parameters of forecasts", "customers", shop.Buyers, "seconds", s.Now().Sub(began).Seconds())
	if shop.Horizons != previous.Horizons {
		s.Logger.Info("the horizons have changed", "cycle_days", shop.Cycle, "horizon_days", shop.Long, "basis", shop.Basis)
	}
	return s.read(ctx)
}
