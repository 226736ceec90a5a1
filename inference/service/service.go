// Package service is the scoring service of a node. Its main type is [Service]: shards and API
// calls get scores from it, wherever the models run.
//
//	shards, API ──► Service ──► Pool ──► devices of this node
//	                  │           └────► devices of other members, configured servers
//	                  └─ Controller: which versions serve (package rollout), from which files (package modelstore)
//
// A service without devices of its own sends all rows to remote ones. Until models are loaded, or
// while no remote device is in service, it refuses rows, and shards offer them again.
package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences/expression"
	"footfall/inference"
	"footfall/inference/modelstore"
	"footfall/inference/rollout"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
)

// Config configures a service.
type Config struct {
	// Node names this node in decisions.
	Node string

	// Models is the location of the models: file:DIR or an object store.
	Models string
	// Cache is the directory for copies from an object store, of at most CacheBytes.
	Cache      string
	CacheBytes int64
	// Watch is the polling interval for new versions and decisions. With 0, only changes made on
	// this node apply.
	Watch time.Duration
	// NewVersionShare is the share of the customers that a new version gets automatically; with 0
	// it waits for an operator.
	NewVersionShare float64
	// PromoteNewPeriods is [ControllerConfig.PromoteNewPeriods].
	PromoteNewPeriods bool
	// States stores roll-out decisions.
	States States

	// Runner runs models on the devices of this node. Without it the service has none.
	Runner inference.Runner
	// Devices are the names of the devices; by default every accelerator, or one device of the CPU.
	Devices []string
	// MaxRows and MaxDelay bound a batch. RunTimeout bounds a run, and a request to a remote
	// device.
	MaxRows    int
	MaxDelay   time.Duration
	RunTimeout time.Duration
	// ShardRows is the largest request of a shard. The queue has room for 16 of them, whatever
	// MaxRows is.
	ShardRows int

	// Servers are the addresses of inference servers that are not members.
	Servers []string
	// DialMember returns the connection to a member's address, MemberContext the context for a call
	// to a member. They are not needed without members.
	DialMember    func(address string) (grpc.ClientConnInterface, error)
	MemberContext func(ctx context.Context) context.Context
	// Visible, if set, gets the versions whose scores customers see, after every change and from
	// time to time. It must not block.
	Visible func([]messages.ModelScores)

	Registry prometheus.Registerer
	Log      *slog.Logger
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
}

// Service scores customers with the models of this node or of other nodes.
type Service struct {
	cfg    Config
	models *modelstore.Store
	// controller is nil without own devices.
	controller *Controller
	remote     *remoteDevices
	calls      inference.CallScorer
	pool       atomic.Pointer[inference.Pool] // nil until Load
	poolConfig inference.PoolConfig
	// features caches the result of Features.
	features atomic.Pointer[expression.Features]

	stop     context.CancelFunc
	watching sync.WaitGroup
	// refreshing is held while a service without devices lists the models.
	refreshing sync.Mutex
}

// New prepares a service. It refuses rows until Load.
func New(c Config) (_ *Service, err error) {
	s := &Service{cfg: c, stop: func() {}}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	m := inference.NewMetrics(c.Registry)
	s.poolConfig.Metrics, s.poolConfig.Log = m, c.Log
	if s.models, err = modelstore.Open(context.Background(), c.Models, modelstore.Options{Cache: c.Cache, CacheBytes: c.CacheBytes}); err != nil {
		return nil, err
	}
	queueRows := 16 * max(c.MaxRows, c.ShardRows)
	s.calls = inference.CallScorer{Offer: s.Score, Limit: queueRows / 2, MaxRows: queueRows / 4}
	if s.hasDevices() {
		err = s.prepareDevices(queueRows)
		if err != nil {
			return nil, err
		}
	} else if err := s.refreshModels(context.Background()); err != nil {
		s.cfg.Log.Info("models.url can't be read on this node: segments have no names here, and configured servers get no rows", "error", err)
	}
	if s.remote, err = newRemoteDevices(s, m); err != nil {
		return nil, err
	}
	return s, nil
}

// Open serves the models in a directory without a node, for tests. Without devices
// it uses the default ones.
func Open(ctx context.Context, dir string, runner inference.Runner, devices ...string) (*Service, error) {
	s, err := New(Config{
		Models: "file:" + dir, Runner: runner, Devices: devices, States: new(rollout.Memory), MaxRows: 1024,
		Registry: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	if _, err = s.Load(ctx); err == nil && len(s.Serving()) == 0 {
		err = fmt.Errorf("no model in %s can serve", dir)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Service) hasDevices() bool { return s.cfg.Runner != nil }

func (s *Service) prepareDevices(queueRows int) (err error) {
	// A new cluster has no models yet: a missing directory is created, and models that appear there
	// later serve without a restart.
	if dir, err := inference.Directory(s.cfg.Models); err == nil {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			s.cfg.Log.Warn("the directory of models can't be created", "error", err)
		}
	}
	s.controller, err = NewController(ControllerConfig{
		States: s.cfg.States, Models: s.models, Node: s.cfg.Node, Interval: s.cfg.Watch, NewVersionShare: s.cfg.NewVersionShare,
		PromoteNewPeriods: s.cfg.PromoteNewPeriods,
		Visible:           s.cfg.Visible, Registry: s.cfg.Registry, Log: s.cfg.Log, Health: s.cfg.Health,
	})
	if err != nil {
		return err
	}
	s.models.Keep(s.controller.Keep)
	s.poolConfig.Runner, s.poolConfig.Fetch, s.poolConfig.Probe = s.cfg.Runner, s.models.Fetch, true
	s.poolConfig.MaxRows, s.poolConfig.MaxDelay, s.poolConfig.RunTimeout, s.poolConfig.QueueRows = s.cfg.MaxRows, s.cfg.MaxDelay, s.cfg.RunTimeout, queueRows
	if s.cfg.Cache != "" {
		if guard, err := modelstore.NewCrashGuard(filepath.Join(s.cfg.Cache, ".loading", s.cfg.Node)); err == nil {
			s.poolConfig.Loading = guard.Loading
		} else {
			s.cfg.Log.Warn("crashes while loading a model will not be noticed", "error", err)
		}
	}
	s.cfg.Registry.MustRegister(inputShares{s.Serving})
	return nil
}

// ReadContracts reads which versions exist, so that stored scores have their meaning while Load
// still opens the devices. Load reports what fails.
func (s *Service) ReadContracts(ctx context.Context) {
	if s.hasDevices() { // else New has done it
		_, _, _ = s.controller.Plan(ctx)
	}
}

// Load loads the models and returns the names of the devices. From then on the service accepts
// rows.
func (s *Service) Load(ctx context.Context) (devices []string, err error) {
	if s.hasDevices() {
		if s.poolConfig.Devices, err = inference.Devices(ctx, s.cfg.Runner, s.cfg.Devices); err != nil {
			return nil, fmt.Errorf("inference.devices: %w", err)
		}
		s.poolConfig.System = actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return s.cfg.Log }))
		s.poolConfig.Registry, s.poolConfig.Plan, err = s.controller.Plan(ctx)
		switch {
		case ctx.Err() != nil:
			return nil, err
		case err != nil:
			s.cfg.Log.Error("the models can't be listed: customers get no scores until they can", "error", err)
			s.poolConfig.Registry = s.models.Registry()
		case len(s.poolConfig.Registry.Models()) == 0:
			s.cfg.Log.Info(noModels, "models_url", s.cfg.Models)
		}
	}
	p, err := inference.StartPool(ctx, s.poolConfig)
	if err != nil {
		return nil, err
	}
	s.remote.setPool(p)
	s.pool.Store(p)
	if s.hasDevices() {
		s.controller.SetPool(p)
		if s.cfg.Visible != nil {
			s.cfg.Visible(p.Visible())
		}
		if s.cfg.Watch > 0 {
			var watch context.Context
			watch, s.stop = context.WithCancel(context.WithoutCancel(ctx))
			s.watching.Go(func() { s.controller.Run(watch) })
		}
	}
	return s.poolConfig.Devices, nil
}

// SetMembers replaces the other members with devices. It does not block.
func (s *Service) SetMembers(members []Member) { s.remote.setMembers(members) }

// CloseRemote ends requests to remote devices. It must come before their connections are closed,
// and is idempotent.
func (s *Service) CloseRemote() { s.remote.Remotes.Close() }

// Close unloads the models. Shards must not offer rows any more.
func (s *Service) Close() error {
	var errs []error
	if s.remote != nil {
		errs = append(errs, s.remote.Close())
	}
	s.stop()
	s.watching.Wait()
	if p := s.pool.Load(); p != nil {
		errs = append(errs, p.Close())
	}
	if s.poolConfig.System != nil {
		s.poolConfig.System.Shutdown()
	}
	if s.models != nil {
		errs = append(errs, s.models.Close())
	}
	return errors.Join(errs...)
}

// Score offers rows to the devices. It returns false if there is no room, or no models are loaded
// yet.
func (s *Service) Score(r *messages.ScoreRequest) bool {
	p := s.pool.Load()
	return p != nil && p.Score(r)
}

// Infer returns the scores of one model for an API call. Rows that have come from another node stay
// on the devices of this one.
func (s *Service) Infer(ctx context.Context, r messages.ScoreRequest) (messages.ModelScores, error) {
	r.Local = s.hasDevices()
	return s.calls.Score(ctx, r)
}

// MaxRows returns the largest number of rows for Infer.
func (s *Service) MaxRows() int { return s.calls.MaxRows }

// Ready reports whether models are loaded, here or on a remote device.
func (s *Service) Ready() bool {
	if !s.hasDevices() {
		return s.remote.inService()
	}
	return s.pool.Load() != nil
}

// Serving returns the contracts of the serving versions, in order of name, the champion of each
// model first. A service without devices returns the models that another member reports and whose
// contracts it can read.
func (s *Service) Serving() (all []*inference.Contract) {
	if s.hasDevices() {
		if p := s.pool.Load(); p != nil {
			return p.Serving()
		}
		return nil
	}
	for _, m := range s.remote.report() {
		for _, v := range m.GetVersions() {
			if c := s.models.Registry().Contract(m.GetName(), v.GetVersion()); c != nil && rollout.VersionState(v.GetState()) == rollout.Serving {
				all = append(all, c)
			}
		}
	}
	return all
}

// Features returns the expression features that rows need for the serving versions, here or on
// remote devices; nil if there are none. The pointer stays the same as long as they do.
func (s *Service) Features() *expression.Features {
	needed := append(inference.ExpressionsOf(s.Serving()...), s.remote.Expressions()...)
	slices.SortFunc(needed, func(a, b messages.FeatureExpression) int {
		return cmp.Or(cmp.Compare(a.Text, b.Text), cmp.Compare(a.Missing, b.Missing))
	})
	needed = slices.Compact(needed)
	if cached := s.features.Load(); slices.Equal(cached.List(), needed) {
		return cached
	}
	compiled, _ := expression.CompileFeatures(needed) // contracts and metadata were validated
	s.features.Store(compiled)
	return compiled
}

// Explain returns how much each feature contributes to a customer's score of a model, given a
// request with the customer's row. It explains the row's version, such as a canary, if that serves,
// and else the champion.
func (s *Service) Explain(ctx context.Context, model string, row *messages.ScoreRequest) (*inference.Explanation, error) {
	explain := func(c *inference.Contract) (*inference.Explanation, error) {
		features, err := c.OwnRow(row)
		if err != nil {
			return nil, err
		}
		return inference.Explain(ctx, c, features, row.Sequences, s.Infer)
	}
	if c := s.Contract(model, row.Version); c != nil {
		if e, err := explain(c); err == nil {
			return e, nil
		}
	}
	for retried := false; ; retried = true {
		serving := s.Serving()
		i := slices.IndexFunc(serving, func(c *inference.Contract) bool { return c.Name == model })
		if i < 0 {
			return nil, &inference.NotServingError{Model: model}
		}
		e, err := explain(serving[i])
		// The version may have been replaced meanwhile: then the new one is explained.
		if _, replaced := errors.AsType[*inference.NotServingError](err); !replaced || retried {
			return e, err
		}
	}
}

// List returns the models of this node with their versions and roll-out states, in order of name.
func (s *Service) List() []*footfallv1.Model {
	if !s.hasDevices() {
		return nil
	}
	p := s.pool.Load()
	if p == nil {
		var all []*footfallv1.Model
		for _, m := range s.models.Registry().Models() {
			one := &footfallv1.Model{Name: m.Name}
			for _, v := range m.Versions {
				one.Versions = append(one.Versions, &footfallv1.ModelVersion{Version: v.Name, State: string(rollout.Loading)})
			}
			all = append(all, one)
		}
		return all
	}
	all := p.Models()
	for _, m := range all {
		if state, ok := s.controller.State(m.GetName()); ok {
			addState(m, state, p)
		}
	}
	return all
}

// addState adds the roll-out state and the figures of a trial to the description of a model.
func addState(m *footfallv1.Model, state rollout.State, p *inference.Pool) {
	m.Generation = state.Generation
	for _, e := range state.Events {
		m.Events = append(m.Events, &footfallv1.RolloutEvent{
			Time: timestamppb.New(e.At), Action: e.Action, Version: e.Version, Reason: e.Reason, Node: e.Node, Share: e.Share,
		})
	}
	for _, v := range m.GetVersions() {
		if c := state.Challenger; c != nil && v.GetVersion() == c.Version {
			f := p.Figures(m.GetName(), c)
			v.Trial = &footfallv1.ModelTrial{Since: timestamppb.New(c.Since), Rows: f.Rows, Errors: f.Errors, Shift: f.Shift()}
			if f.Rows > 0 {
				v.Trial.Difference, v.Trial.AbsoluteDifference = f.Difference/float64(f.Rows), f.Absolute/float64(f.Rows)
			}
			v.Trial.Seconds, v.Trial.ChampionSeconds = f.MeanSeconds()
		}
		if r, refused := state.Refusal(v.GetVersion()); refused && rollout.VersionState(v.GetState()) == rollout.Idle {
			v.State, v.Error = string(rollout.Refused), r.Reason
		}
	}
}

// loaded returns an error unless this node runs models.
func (s *Service) loaded(model string) error {
	switch {
	case !s.hasDevices():
		return &rollout.StateError{Reason: "this node runs no models: call a node with the role inference"}
	case s.pool.Load() == nil:
		return &rollout.StateError{Model: model, Reason: "the models are being loaded: try again"}
	}
	return nil
}

// Change applies a roll-out decision on all nodes and returns the model. It returns the errors of
// [Controller.Change].
func (s *Service) Change(ctx context.Context, c rollout.Change) (*footfallv1.Model, error) {
	if err := s.loaded(c.Model); err != nil {
		return nil, err
	}
	if err := s.controller.Change(ctx, c); err != nil {
		return nil, err
	}
	all := s.List()
	i := slices.IndexFunc(all, func(m *footfallv1.Model) bool { return m.GetName() == c.Model })
	if i < 0 {
		return nil, &rollout.UnknownError{Model: c.Model}
	}
	return all[i], nil
}

// Publish adds the model in a directory as the next version, and makes this node notice it at once.
func (s *Service) Publish(ctx context.Context, name, dir string) (version string, err error) {
	if err := s.loaded(name); err != nil {
		return "", err
	}
	if version, err = s.models.Publish(ctx, name, dir); err != nil {
		return "", err
	}
	if err := s.controller.Sync(ctx); err != nil {
		s.cfg.Log.Warn("the new version does not serve yet", "model", name, "version", version, "error", err)
	}
	return version, nil
}

// Files returns a local directory with the files of a version; by default the champion's.
func (s *Service) Files(ctx context.Context, model, version string) (dir string, err error) {
	if err := s.loaded(model); err != nil {
		return "", err
	}
	if version == "" {
		version = s.pool.Load().Champion(model)
	}
	v, ok := s.models.Registry().Version(model, version)
	if !ok {
		return "", &rollout.UnknownError{Model: model, Version: version}
	}
	return s.models.Fetch(ctx, model, v)
}
