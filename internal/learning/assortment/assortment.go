// Package assortment keeps the statistics of the shop's products up to date for all nodes of a
// cluster.
//
// The owner of shard 0 samples the purchases of all shards, computes [productstats.Stats], and
// stores them as a document. A small second document, the head, says when they were computed. Every
// node polls the head, and reads the statistics when it has changed.
package assortment

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"footfall/actors"
	"footfall/behavior"
	"footfall/behavior/productstats"
	"footfall/internal/learning/refit"
	"footfall/messages"
	"footfall/messages/health"
	"footfall/store"
)

// Store is the part of the checkpoint store that the service uses.
type Store interface {
	store.DocumentStore
	store.LargeDocumentStore
}

// Config configures a [Service].
type Config struct {
	// Status returns the state of every shard of the cluster on this node, in order.
	Status func() []actors.Status
	// SampleShard adds the purchases of a shard to a sample, and extends that to the shard's day.
	SampleShard func(ctx context.Context, shard int, into *productstats.Sample) error
	Store       Store
	Logger      *slog.Logger
	Now         func() time.Time
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
}

// Service keeps the statistics of one node up to date. It is safe for concurrent use.
type Service struct {
	Config
	stats atomic.Pointer[productstats.Stats]
	// refreshes has the requests of Refresh. Run closes each when it is done.
	refreshes chan chan struct{}

	// The fields below belong to Run. head is the one that was last read.
	head     messages.Document
	schedule refit.Schedule
}

const (
	headName, statsName = "head", "products"

	// refreshTimeout bounds the wait of Refresh, because a shard may be unavailable.
	refreshTimeout = 20 * time.Second
)

// New returns a service that has no statistics yet.
func New(c Config) *Service {
	policy := refit.Policy{QuietPolls: 3, LargeChange: 1. / 3, SmallChanges: true}
	return &Service{Config: c, refreshes: make(chan chan struct{}), schedule: refit.Schedule{Policy: policy, Now: c.Now}}
}

// Stats returns the current statistics, or nil before the first ones.
func (s *Service) Stats() *productstats.Stats { return s.stats.Load() }

// Run follows the stored statistics, and replaces them when they are out of date, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	ticks := time.NewTicker(refit.PollInterval)
	defer ticks.Stop()
	var (
		previous error
		awaited  chan struct{}
	)
	for {
		err := s.update(ctx, awaited != nil)
		s.Health.Report(ctx, health.Forecasts, "the statistics of products are not up to date", err)
		if err != nil && previous == nil && ctx.Err() == nil {
			s.Logger.Warn("the statistics of products are not up to date; retrying", "error", err)
		}
		if previous = err; awaited != nil {
			close(awaited)
		}
		select {
		case <-ticks.C:
			awaited = nil
		case awaited = <-s.refreshes:
		case <-ctx.Done():
			return nil
		}
	}
}

// Refresh is for callers who have finished loading events. It waits until the node has read the
// stored statistics, which the owner of shard 0 first replaces if they are out of date. After a
// failure or a timeout it returns nevertheless, and Run continues.
func (s *Service) Refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	done := make(chan struct{})
	select {
	case s.refreshes <- done:
		select {
		case <-done:
		case <-ctx.Done():
		}
	case <-ctx.Done():
	}
}

func (s *Service) update(ctx context.Context, awaited bool) error {
	if err := s.read(ctx); err != nil {
		return err
	}
	return s.schedule.Poll(ctx, s.Status(), awaited, s.fit)
}

// read loads the stored statistics if the head has changed. If either document is missing or
// damaged, the node keeps the statistics that it has, and they count as out of date.
func (s *Service) read(ctx context.Context) error {
	head, err := s.Store.Document(ctx, messages.StatisticsDocument, headName)
	if err != nil || head.Changed == s.head.Changed {
		return err
	}
	stored, err := s.Store.Document(ctx, messages.StatisticsDocument, statsName)
	if err != nil {
		return err
	}
	var last refit.Fit
	stats, err := productstats.DecodeStats(stored.Body)
	if err == nil {
		err = json.Unmarshal(head.Body, &last)
	}
	if s.head, s.schedule.Last = head, last; err != nil {
		s.Logger.Warn("the stored statistics of products are missing or damaged; they are computed again", "error", err)
		return nil
	}
	s.stats.Store(stats)
	return nil
}

// fit computes and stores the statistics.
func (s *Service) fit(ctx context.Context, last refit.Fit) error {
	sample, err := s.Sample(ctx)
	if err != nil {
		return err
	}
	stats := sample.Fit(sample.Day())
	last.Took = s.Now().Sub(last.Time)
	if err := s.write(ctx, stats, last); err != nil {
		return fmt.Errorf("they cannot be stored: %w", err)
	}
	s.Logger.Debug("computed the statistics of products", "day", behavior.FormatDate(stats.Day), "share", stats.Share,
		"half_life_days", stats.Formula().HalfLife, "power", stats.Formula().Power, "seconds", last.Took.Seconds())
	return s.read(ctx)
}

// write stores the statistics and then the head, so a crash in between leads to another fit. It
// fails if another node has replaced the head meanwhile.
func (s *Service) write(ctx context.Context, stats *productstats.Stats, last refit.Fit) error {
	body, err := stats.Encode()
	if err != nil {
		return err
	}
	head, err := json.Marshal(last)
	if err != nil {
		return err
	}
	previous, err := s.Store.Document(ctx, messages.StatisticsDocument, statsName)
	if err != nil {
		return err
	}
	if err := s.Store.PutDocument(ctx, messages.StatisticsDocument, statsName, previous.Generation, body); err != nil {
		return err
	}
	return s.Store.PutDocument(ctx, messages.StatisticsDocument, headName, s.head.Generation, head)
}

// Sample returns the purchases of the shop's customers up to the current day. Customers are hashed
// to shards, so in a large shop it reads only the first shards.
func (s *Service) Sample(ctx context.Context) (*productstats.Sample, error) {
	all, shards := productstats.NewSample(0), len(s.Status())
	for shard := range shards {
		if err := s.SampleShard(ctx, shard, all); err != nil {
			return nil, fmt.Errorf("shard %d cannot be read: %w", shard, err)
		}
		read := float64(shard + 1)
		if all.Offered = read / float64(shards); all.Fill()*(read+1)/read > 1 {
			break
		}
	}
	return all, nil
}
