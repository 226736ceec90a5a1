package actors

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/trace"

	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/actors/pacer"
	"footfall/actors/telemetry"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
)

// Config configures a [Host]. Zero durations and sizes select the defaults, which are given in
// parentheses.
type Config struct {
	// Node is the name under which shards are acquired.
	Node string
	// Shards is the number of shards of the cluster, fixed when its data are created.
	Shards   int
	Location *time.Location
	Currency string
	// Clock is the clock mode of a cluster whose log does not name one yet.
	Clock footfallv1.ClockMode
	// MemoryBudget bounds the resident customers of the owned shards together, in bytes (2 GiB),
	// until [Host.SetMemoryBudget] changes it.
	MemoryBudget int64
	// CheckpointInterval is the time between two checkpoints of a shard that has changes (10 s). A
	// busy shard may wait longer: see [limiter.Schedule].
	CheckpointInterval time.Duration
	// CheckpointBytes starts a checkpoint early once so many bytes have changed in a shard (32
	// MiB).
	CheckpointBytes int64
	// Databases is the number of databases of the store (1): shard s is in database s mod
	// Databases.
	Databases int

	// KeepOutcomes stores the outcome of each event with the checkpoints, until [Host.DropFolded]
	// deletes it. [Host.ReadFolded] requires it.
	KeepOutcomes bool

	// FeaturesAlways computes and discards the features after every event. It is for benchmarks.
	FeaturesAlways bool

	// Meaning describes the values of a model version, for metrics; it may be nil.
	Meaning func(model, version string) telemetry.Meaning

	// Features returns the expression features that the scorer needs in each row; it may be nil.
	Features func() *expression.Features

	// ReadErr returns why the log of a shard is not being read, for [Status]; it may be nil.
	ReadErr func(shard int) error

	Now    func() time.Time
	Logger *slog.Logger
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
	// Tracer creates the spans of traced calls and messages. It may be nil.
	Tracer trace.Tracer
	// Metrics receives the metrics of the shards. It may be nil.
	Metrics *Metrics

	// saturated reports whether work waits for the CPU. Only tests set it.
	saturated func() bool
}

const (
	defaultMemoryBudget       = 2 << 30
	defaultCheckpointInterval = 10 * time.Second
	defaultCheckpointBytes    = 32 << 20

	// maxQueries bounds the queries in flight per shard.
	maxQueries = 256
	// ScoreRows is the maximum number of rows in one request to the [Scorer].
	ScoreRows = 512
)

func (c Config) withDefaults() Config {
	if c.Features == nil {
		c.Features = func() *expression.Features { return nil }
	}
	if c.MemoryBudget == 0 {
		c.MemoryBudget = defaultMemoryBudget
	}
	if c.CheckpointInterval == 0 {
		c.CheckpointInterval = defaultCheckpointInterval
	}
	if c.CheckpointBytes == 0 {
		c.CheckpointBytes = defaultCheckpointBytes
	}
	if c.Clock == footfallv1.ClockMode_CLOCK_MODE_UNSPECIFIED {
		c.Clock = footfallv1.ClockMode_CLOCK_MODE_WALL
	}
	if c.saturated == nil {
		c.saturated = pacer.GoroutinesWait
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

func (c *Config) validate() error {
	var errs []error
	check := func(ok bool, text string) {
		if !ok {
			errs = append(errs, errors.New(text))
		}
	}
	check(c.Node != "", "Node is empty")
	check(c.Shards > 0 && c.Shards <= messages.MaxShards, fmt.Sprintf("Shards must be from 1 to %d", messages.MaxShards))
	check(c.Location != nil, "Location is nil")
	check(c.Now != nil, "Now is nil")
	return errors.Join(errs...)
}

func (c *Config) foldConfig() fold.Config {
	return fold.Config{Shards: c.Shards, Location: c.Location, Currency: c.Currency, Clock: c.Clock}
}
