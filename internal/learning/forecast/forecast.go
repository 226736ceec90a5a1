// Package forecast keeps the parameters of forecasts up to date for all nodes of a cluster.
//
// The owner of shard 0 fits them to the customers of its shards and saves them as a document, which
// all nodes read. Customers are hashed to shards, so one node's customers are a fair sample.
package forecast

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"time"

	"footfall/actors"
	"footfall/behavior/value"
	"footfall/messages"
	"footfall/messages/health"
	"footfall/store"
)

// Host has the customers of a node. *actors.Host implements it.
type Host interface {
	Status() []actors.Status
	Buyers(ctx context.Context, shard int) ([]value.Buyer, []value.Tried, error)
	SetValue(m *value.Model)
}

// enoughBuyers is the number of customers from which a fit reads no further shard. Shards are random
// samples, so more would cost memory and CPU time, and hardly change a forecast.
const enoughBuyers = 50_000

// Service keeps the parameters of one node up to date.
type Service struct {
	Host   Host
	Store  store.DocumentStore
	Logger *slog.Logger
	Now    func() time.Time
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor

	known   uint64 // the generation of the last document that was read
	current parameters
	next    time.Time // earliest time of the next fit
}

// parameters is the body of the document.
type parameters struct {
	Model *value.Model `json:"model"`
	// LastTick is the last day that had ended, and Events the mean number of events per shard. They
	// determine when to refit.
	LastTick string  `json:"last_tick"`
	Events   float64 `json:"events"`
}

const (
	document = "forecasts"
	interval = 5 * time.Second
	// growth is the factor by which a shard's events must grow to trigger a refit, as after an
	// import.
	growth = 1.2
	// idleFactor limits the CPU share: the next fit waits this many times as long as the last one
	// took.
	idleFactor = 20
)

// Run reads the parameters every few seconds until ctx ends, and learns new ones after each day and
// after an import.
func (s *Service) Run(ctx context.Context) error {
	ticks := time.NewTicker(interval)
	defer ticks.Stop()
	for {
		err := errors.Join(s.read(ctx), s.learn(ctx))
		s.Health.Report(ctx, health.Forecasts, "the parameters of forecasts are not up to date", err)
		if err != nil && ctx.Err() == nil {
			s.Logger.Warn("the parameters of forecasts are not up to date: the node tries again in a few seconds", "error", err)
		}
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *Service) read(ctx context.Context) error {
	documents, err := s.Store.Documents(ctx, messages.ClusterDocument)
	if err != nil {
		return err
	}
	for _, d := range documents {
		if d.Name != document || d.Generation == s.known {
			continue
		}
		var read parameters
		if err := json.Unmarshal(d.Body, &read); err != nil {
			return &messages.CorruptError{What: "document " + document, Reason: err.Error()}
		}
		s.known, s.current = d.Generation, read
		s.Host.SetValue(read.Model)
	}
	return nil
}

// learn replaces the parameters if this node owns shard 0 and they are out of date.
func (s *Service) learn(ctx context.Context) error {
	began := s.Now()
	if began.Before(s.next) {
		return nil
	}
	own := slices.DeleteFunc(s.Host.Status(), func(st actors.Status) bool { return st.State != messages.ShardActive })
	if len(own) == 0 || own[0].Shard != 0 {
		return nil
	}
	now := parameters{LastTick: own[0].LastTick}
	for i := range own {
		now.Events += float64(own[i].Events) / float64(len(own))
	}
	if now.LastTick == s.current.LastTick && now.Events <= growth*s.current.Events {
		return nil
	}
	var (
		all   []value.Buyer
		tried []value.Tried
	)
	for i := 0; i < len(own) && len(all) < enoughBuyers; i++ {
		buyers, some, err := s.Host.Buyers(ctx, own[i].Shard)
		if err != nil {
			return err
		}
		all, tried = append(all, buyers...), append(tried, some...)
	}
	var err error
	if now.Model, err = value.Fit(all); err == nil {
		now.Model.Widen(tried)
	}
	took := s.Now().Sub(began)
	s.next = s.Now().Add(idleFactor * took)
	if errors.Is(err, value.ErrTooFew) {
		return nil
	}
	if err != nil {
		return err
	}
	s.Logger.Debug("learned the parameters of forecasts", "customers", len(all), "seconds", took.Seconds())
	body, err := json.Marshal(now)
	if err != nil {
		return err
	}
	return errors.Join(store.ChangeDocument(ctx, s.Store, messages.ClusterDocument, document, func([]byte) ([]byte, error) { return body, nil }), s.read(ctx))
}
