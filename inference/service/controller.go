package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/inference"
	"footfall/inference/modelstore"
	"footfall/inference/rollout"
	"footfall/messages"
	"footfall/messages/health"
)

// States stores the roll-out states of all models, for all nodes, as documents of kind
// [messages.RolloutDocument].
type States interface {
	// Documents returns the state of every model, in order of model name.
	Documents(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error)
	// PutDocument replaces generation of a model's state by the next one; the first replaces
	// generation 0. It fails with *messages.GenerationError if the store has another generation.
	PutDocument(ctx context.Context, kind messages.DocumentKind, model string, generation uint64, body []byte) error
}

// Pool serves the versions of a plan: [inference.Pool].
type Pool interface {
	Apply(ctx context.Context, r *inference.Registry, plan rollout.Plan) error
	LoadFailure(model, version string) error
	Champion(model string) string
	Visible() []messages.ModelScores
	Figures(model string, c *rollout.Challenger) rollout.Figures
}

// ControllerConfig configures a [Controller].
type ControllerConfig struct {
	States States
	Models *modelstore.Store
	// Node names this node in decisions.
	Node string
	// Interval is the time between calls of Sync in Run, with a jitter of a quarter: 5 s by
	// default.
	Interval time.Duration
	// NewVersionShare is the share of the customers that a new version gets automatically, as a
	// canary; with 0 it waits for an operator.
	NewVersionShare float64
	// PromoteNewPeriods lets a new version that predicts another period replace the champion at
	// once; otherwise it waits for an operator. It is never a canary, because the scores of one
	// model must all have the same period.
	PromoteNewPeriods bool
	// Visible, if set, gets the versions whose scores customers see, after every Sync. It must not
	// block.
	Visible func([]messages.ModelScores)
	// Registry exports metrics, unless it is nil.
	Registry prometheus.Registerer
	// Log is discarded by default.
	Log *slog.Logger
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
}

// Controller applies the cluster's rollout decisions to a node's pool. It is safe for concurrent
// use.
//
// Sync reads the available versions and the decisions of other nodes, takes decisions that are due,
// and applies the result to the pool. If a read fails, the last known values stay valid, and the
// error is counted.
type Controller struct {
	ControllerConfig
	metrics *metrics

	// syncing is held during Sync and Change.
	syncing sync.Mutex
	pool    Pool
	// applied and registry describe the plan that the pool serves: the generation of each state,
	// and the versions. retry is set if a version was temporarily unavailable, so that the plan
	// must be applied again.
	applied  map[string]uint64
	registry *inference.Registry
	retry    bool

	mu   sync.Mutex // guards plan
	plan rollout.Plan
}

// NewController returns a controller that has read nothing yet: see Plan.
func NewController(c ControllerConfig) (*Controller, error) {
	if c.States == nil || c.Models == nil {
		return nil, errors.New("rollout: a store of states and a store of models are needed")
	}
	if c.Interval == 0 {
		c.Interval = 5 * time.Second
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return &Controller{ControllerConfig: c, metrics: newMetrics(c.Registry), plan: rollout.Plan{}}, nil
}

// Plan reads versions and decisions and returns them for the start of the pool. Errors are about
// the versions: without decisions the highest versions serve.
func (c *Controller) Plan(ctx context.Context) (*inference.Registry, rollout.Plan, error) {
	c.syncing.Lock()
	defer c.syncing.Unlock()
	c.readStates(ctx)
	r, _, err := c.Models.Refresh(ctx)
	if err != nil {
		return nil, nil, err
	}
	plan := c.currentPlan()
	c.registry, c.applied = r, generations(plan)
	return r, plan, nil
}

// SetPool sets the pool that serves the plan.
func (c *Controller) SetPool(p Pool) {
	c.syncing.Lock()
	defer c.syncing.Unlock()
	c.pool = p
}

// Run calls Sync repeatedly until ctx ends.
func (c *Controller) Run(ctx context.Context) {
	for ctx.Err() == nil {
		err := c.Sync(ctx)
		c.Health.Report(ctx, health.Models, "roll-out decisions cannot be applied", err)
		c.Health.Report(ctx, health.ModelWatch, "new versions of models and roll-outs are not seen", c.metrics.readErr())
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("roll-out decisions could not be applied", "error", err)
		}
		select {
		case <-time.After(c.Interval*3/4 + time.Duration(rand.Int64N(int64(c.Interval/2)+1))):
		case <-ctx.Done():
		}
	}
}

// Sync reads versions and decisions, decides, and applies the result. Errors are about the last
// step.
func (c *Controller) Sync(ctx context.Context) error {
	c.syncing.Lock()
	defer c.syncing.Unlock()
	return c.sync(ctx)
}

func (c *Controller) sync(ctx context.Context) error {
	c.refresh(ctx)
	c.readStates(ctx)
	c.decide(ctx)
	err := c.apply(ctx)
	if err == nil && c.decide(ctx) { // a version that was loaded just now may be broken
		err = c.apply(ctx)
	}
	if c.pool != nil {
		if c.Visible != nil {
			c.Visible(c.pool.Visible())
		}
		c.metrics.update(c.currentPlan(), c.pool.Figures)
	}
	return err
}

// refresh reads the available versions.
func (c *Controller) refresh(ctx context.Context) {
	if _, _, err := c.Models.Refresh(ctx); err != nil {
		c.readFailed("registry", err)
		return
	}
	c.metrics.succeeded("registry")
}

// readStates reads the decisions of all nodes.
func (c *Controller) readStates(ctx context.Context) {
	all, err := c.States.Documents(ctx, messages.RolloutDocument)
	if err != nil {
		c.readFailed("store", err)
		return
	}
	c.metrics.succeeded("store")
	for _, r := range all {
		s, err := rollout.Decode(r.Name, r.Generation, r.Body)
		if err != nil {
			c.readFailed("store", err)
			continue
		}
		c.setState(s)
	}
}

// readFailed counts a failed read, and logs the first one.
func (c *Controller) readFailed(source string, err error) {
	if c.metrics.failed(source, err) {
		c.Log.Warn("versions or roll-out decisions can't be read: the last known ones stay valid", "what", source, "error", err)
	}
}

func (c *Controller) setState(s rollout.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.plan[s.Model] = s
}

// State returns the roll-out state of a model, as this node has read it last.
func (c *Controller) State(model string) (rollout.State, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, ok := c.plan[model]
	return s, ok
}

func (c *Controller) currentPlan() rollout.Plan {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.plan)
}

// Keep reports whether a version must stay listed, because it serves, is on trial, or is the target
// of a rollback.
func (c *Controller) Keep(model, version string) bool {
	s, ok := c.State(model)
	return ok && (s.Champion == version || s.Previous == version || s.Challenger != nil && s.Challenger.Version == version)
}

// decide takes the decisions that are due without an operator. It reports whether there were any.
func (c *Controller) decide(ctx context.Context) (changed bool) {
	if c.pool == nil {
		return false
	}
	for _, m := range c.Models.Registry().Models() {
		next, rollback, ok := c.dueDecision(m)
		if !ok {
			continue
		}
		if err := c.put(ctx, next); err != nil {
			if _, other := errors.AsType[*messages.GenerationError](err); !other { // else another node was first
				c.readFailed("store", err)
			}
			continue
		}
		changed = true
		e := next.Events[0]
		level := slog.LevelInfo
		if rollback != "" {
			level = slog.LevelWarn
			c.metrics.rolledBack(m.Name, rollback)
		}
		c.Log.Log(ctx, level, "model roll-out", "model", m.Name, "action", e.Action, "version", e.Version, "reason", e.Reason)
	}
	return changed
}

// dueDecision returns the next state of a model, if a decision is due, and the reason of a
// rollback.
func (c *Controller) dueDecision(m inference.Model) (next rollout.State, rollback string, ok bool) {
	s, known := c.State(m.Name)
	by := rollout.By{Node: c.Node, At: time.Now()}
	if !known {
		champion := c.pool.Champion(m.Name)
		return rollout.First(m.Name, champion, by), "", champion != ""
	}
	var err error
	entering, number := c.nextVersion(m, s)
	newPeriod := c.periodChange(m.Name, s.Champion, entering.Name)
	if newPeriod != "" && c.PromoteNewPeriods {
		if by.Reason = newPeriod; s.Challenger != nil {
			next, err = s.Rollback(by) // the next decision promotes
		} else {
			next, err = s.Promote(entering.Name, by)
		}
		return next, "", err == nil
	}
	if ch := s.Challenger; ch != nil {
		v := rollout.Judge(c.pool.Figures(m.Name, ch), ch.Limits)
		if why := c.permanentLoadError(m.Name, ch.Version); why != nil {
			v = rollout.Verdict{Reason: rollout.ReasonLoad, Detail: why.Error()}
		}
		if v.Reason == "" {
			return s, "", false
		}
		by.Reason = v.Detail
		next, err = s.Refuse(ch.Version, by)
		return next, v.Reason, err == nil
	}
	if why := c.permanentLoadError(m.Name, s.Champion); why != nil && s.Previous != "" {
		by.Reason = why.Error()
		next, err = s.Refuse(s.Champion, by)
		return next, rollout.ReasonLoad, err == nil
	}
	if number == 0 || newPeriod != "" {
		return s, "", false
	}
	by.Reason = "a new version"
	next, err = s.Enter(number, c.NewVersionShare, withExpectedShift(rollout.Limits{}, entering), by)
	return next, "", err == nil
}

// nextVersion returns the highest version that may start without an operator, and its number; 0 if
// there is none.
func (c *Controller) nextVersion(m inference.Model, s rollout.State) (inference.Version, int) {
	for _, v := range m.Versions { // in descending order
		if n, isNumber := inference.VersionNumber(v.Name); isNumber && v.Err == nil && n > s.Entered && c.NewVersionShare > 0 {
			return v, n
		}
	}
	return inference.Version{}, 0
}

// periodChange describes how the period of a version differs from the champion's. It is empty
// unless both predict the same kind of outcome for different periods.
func (c *Controller) periodChange(model, champion, version string) string {
	r := c.Models.Registry()
	before, _ := r.Contract(model, champion).Label()
	after, _ := r.Contract(model, version).Label()
	if before.Kind != after.Kind || before.Days == after.Days {
		return ""
	}
	return fmt.Sprintf("version %s predicts %d days, and version %s %d", version, after.Days, champion, before.Days)
}

// withExpectedShift raises the default shift limit by twice the shift that training measured
// between the version and its champion. After customer behavior has changed, different scores are
// intended, and more customers may have changed since the training.
func withExpectedShift(l rollout.Limits, v inference.Version) rollout.Limits {
	if l.Shift != 0 || v.Contract == nil {
		return l
	}
	if expected := v.Contract.Evaluation["champion_shift"]; expected > 0 {
		l.Shift = rollout.Defaults.Shift + 2*expected
	}
	return l
}

// permanentLoadError returns the permanent error of a version that can't be loaded.
func (c *Controller) permanentLoadError(model, version string) error {
	if err := c.pool.LoadFailure(model, version); err != nil && !inference.IsTransient(err) {
		return err
	}
	return nil
}

// put stores a state as the next generation.
func (c *Controller) put(ctx context.Context, s rollout.State) error {
	body, err := s.Encode()
	if err != nil {
		return err
	}
	if err := c.States.PutDocument(ctx, messages.RolloutDocument, s.Model, s.Generation, body); err != nil {
		return err
	}
	s.Generation++
	c.setState(s)
	return nil
}

func generations(plan rollout.Plan) map[string]uint64 {
	all := make(map[string]uint64, len(plan))
	for model, s := range plan {
		all[model] = s.Generation
	}
	return all
}

// apply makes the pool serve the current plan, unless it does already.
func (c *Controller) apply(ctx context.Context) error {
	if c.pool == nil {
		return nil
	}
	r, plan := c.Models.Registry(), c.currentPlan()
	if r == c.registry && !c.retry && maps.Equal(generations(plan), c.applied) {
		return nil
	}
	if err := c.pool.Apply(ctx, r, plan); err != nil {
		return err
	}
	c.registry, c.applied, c.retry = r, generations(plan), false
	for name, s := range plan {
		versions := []string{s.Champion}
		if s.Challenger != nil {
			versions = append(versions, s.Challenger.Version)
		}
		for _, v := range versions {
			if err := c.pool.LoadFailure(name, v); err != nil && inference.IsTransient(err) {
				c.retry = true
			}
		}
	}
	return nil
}

// Change stores an operator's decision and applies it on this node; other nodes follow. If this
// node cannot load the version, nothing changes.
//
// Errors: [*rollout.UnknownError], [*rollout.StateError], [*inference.LoadError], and the store's
// errors.
func (c *Controller) Change(ctx context.Context, change rollout.Change) error {
	c.syncing.Lock()
	defer c.syncing.Unlock()
	c.refresh(ctx)
	for tries := 0; ; tries++ {
		c.readStates(ctx)
		if _, known := c.State(change.Model); !known {
			c.decide(ctx) // without Run, the first state may not exist yet
		}
		next, err := c.nextState(ctx, change)
		if err != nil {
			return err
		}
		err = c.put(ctx, next)
		if _, other := errors.AsType[*messages.GenerationError](err); other && tries < 5 {
			continue
		}
		if err != nil {
			return err
		}
		if change.Action == rollout.Rollback {
			c.metrics.rolledBack(change.Model, rollout.ReasonAsked)
		}
		c.Log.Info("model roll-out", "model", change.Model, "action", change.Action, "version", next.Events[0].Version, "reason", change.Reason)
		return c.sync(ctx)
	}
}

// nextState returns the state after a change.
func (c *Controller) nextState(ctx context.Context, change rollout.Change) (rollout.State, error) {
	models := c.Models.Registry().Models()
	i := slices.IndexFunc(models, func(m inference.Model) bool { return m.Name == change.Model })
	if i < 0 {
		return rollout.State{}, &rollout.UnknownError{Model: change.Model}
	}
	s, known := c.State(change.Model)
	if !known {
		return s, &rollout.StateError{Model: change.Model, Reason: "no version serves yet: try again"}
	}
	by := rollout.By{Node: c.Node, At: time.Now(), Reason: change.Reason}
	version := change.Version
	if version == "" && s.Challenger != nil {
		version = s.Challenger.Version
	}
	mode := rollout.VersionState(change.Action)
	trial := mode == rollout.Canary || mode == rollout.Shadow
	if version == "" && trial {
		if j := slices.IndexFunc(models[i].Versions, func(v inference.Version) bool { return v.Err == nil }); j >= 0 {
			version = models[i].Versions[j].Name
		}
	}
	if change.Action != rollout.Rollback && version != "" {
		if err := c.tryLoad(ctx, models[i], s, version); err != nil {
			return s, err
		}
	}
	switch {
	case trial:
		if why := c.periodChange(change.Model, s.Champion, version); why != "" {
			return s, &rollout.StateError{Model: change.Model, Reason: why + ", so their scores cannot be compared: promote it instead"}
		}
		v, _ := c.Models.Registry().Version(change.Model, version)
		return s.Try(version, mode, change.Share, withExpectedShift(change.Limits, v), by)
	case change.Action == rollout.Promote:
		return s.Promote(version, by)
	case change.Action == rollout.Rollback:
		return s.Rollback(by)
	}
	return s, &rollout.StateError{Model: change.Model, Reason: fmt.Sprintf("there is no action %q", change.Action)}
}

// tryLoad loads a version beside the serving ones, as a shadow without customers, so that a broken
// version is noticed before the decision.
func (c *Controller) tryLoad(ctx context.Context, m inference.Model, s rollout.State, version string) error {
	i := slices.IndexFunc(m.Versions, func(v inference.Version) bool { return v.Name == version })
	if i < 0 {
		return &rollout.UnknownError{Model: m.Name, Version: version}
	}
	if err := m.Versions[i].Err; err != nil {
		return &inference.LoadError{Model: m.Name, Version: version, Err: err}
	}
	if c.pool == nil || version == s.Champion || s.Challenger != nil {
		return nil
	}
	plan := c.currentPlan()
	s.Challenger = &rollout.Challenger{Version: version, Mode: rollout.Shadow}
	plan[m.Name] = s
	c.applied = nil // this plan is no decision: the next apply replaces it
	if err := c.pool.Apply(ctx, c.Models.Registry(), plan); err != nil {
		return err
	}
	return c.pool.LoadFailure(m.Name, version)
}
