package inference

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"footfall/inference/rollout"
	"footfall/messages"
)

// Target takes requests for one device: a [Device] of this process, or a remote server.
type Target interface {
	// Name is the name of the device: "CPU:0".
	Name() string
	// Load is the number of rows that wait or run there.
	Load() int
	// Score works like [Device.Score]: it must not block. DeviceErr in a reply means that another
	// device may succeed.
	Score(*messages.ScoreRequest) bool
}

var _ Target = (*Device)(nil)

// PoolConfig configures a pool.
type PoolConfig struct {
	// Config applies to each device; the pool sets Device and Failed. Without a Runner the pool has
	// no devices of its own: it uses only remote ones, and ignores the registry.
	Config
	// Devices are the names of the devices, [DefaultDevice] by default.
	Devices []string
}

const (
	// defaultDeadline is how long requests without a deadline are retried.
	defaultDeadline = 30 * time.Second
	// maxFailures is the number of consecutive failed runs that take a device out of service.
	maxFailures = 3
	// minBackoff is the initial delay before a failed device is restarted. It doubles with each
	// failure up to maxBackoff, and resets after the device has served for maxBackoff.
	minBackoff = time.Second
	maxBackoff = time.Minute
	// closeTimeout limits howlong Close waits for hanging runs.
	closeTimeout = 10 * time.Second
)

func (c *PoolConfig) applyDefaults() error {
	if c.Runner == nil && len(c.Devices) == 0 {
		c.applySharedDefaults()
		return nil
	}
	if len(c.Devices) == 0 {
		c.Devices = []string{DefaultDevice}
	}
	inFlight := c.InFlight
	err := c.Config.applyDefaults()
	c.InFlight = inFlight // the default depends on the device
	for i, name := range c.Devices {
		switch {
		case !devicePattern.MatchString(name):
			err = errors.Join(err, fmt.Errorf("inference: device %q is not like CPU:0 or GPU:1", name))
		case slices.Index(c.Devices, name) < i:
			err = errors.Join(err, fmt.Errorf("inference: device %s is named twice", name))
		}
	}
	return err
}

// Pool spreads requests over devices. It sends each request to the least loaded device of this
// process, or to a remote one if none of this process has room. A supervisor for each device
// restarts it after failures; an [attempt] moves requests of a failed device to others.
//
// Invariants:
//
//  1. Every accepted request is answered exactly once, also when the pool closes.
//  2. A request is on one device at a time, and never twice on the same device.
//  3. All devices in service have the same versions: a device that has fewer or older ones is out
//     of service.
//  4. A model that fails on all devices takes none of them out of service.
type Pool struct {
	PoolConfig
	supervisors []*supervisor
	// remote are the remote devices; setting is held while they change.
	remote  atomic.Pointer[[]*instance]
	setting sync.Mutex

	// desired holds the versions that the devices should serve; applying is held while it changes.
	desired  atomic.Pointer[desired]
	applying sync.Mutex
	// entering is held while a device enters service.
	entering sync.Mutex
	// noRetryUntil is the time, in Unix nanoseconds, until which single failed models are not
	// retried on other devices, because the last such retry failed everywhere.
	noRetryUntil atomic.Int64

	ctx     context.Context //nolint:containedctx // ends the supervisors, which outlive StartPool
	stop    context.CancelFunc
	running sync.WaitGroup
	// delayed counts attempts that wait for room.
	delayed sync.WaitGroup

	closing  sync.Once
	closed   atomic.Bool
	closeErr error
}

// desired is a registry with the plan for its versions.
type desired struct {
	registry *Registry
	plan     rollout.Plan
}

// StartPool loads the models onto all devices in parallel. It returns when one device serves, or
// when all have failed. Errors are about the configuration or ctx.
func StartPool(ctx context.Context, config PoolConfig) (*Pool, error) {
	if err := config.applyDefaults(); err != nil {
		return nil, err
	}
	p := &Pool{PoolConfig: config}
	p.desired.Store(&desired{p.Registry, p.Plan})
	p.ctx, p.stop = context.WithCancel(context.WithoutCancel(ctx))
	started := make(chan bool, len(p.Devices))
	for _, name := range p.Devices {
		p.supervisors = append(p.supervisors, newSupervisor(p, name))
	}
	for _, s := range p.supervisors {
		p.running.Go(func() { s.run(func(serves bool) { started <- serves }) })
	}
	for range p.supervisors {
		select {
		case serves := <-started:
			if serves {
				return p, nil
			}
		case <-ctx.Done():
			return nil, errors.Join(fmt.Errorf("inference: loading models: %w", context.Cause(ctx)), p.Close())
		}
	}
	return p, nil
}

// SetRemote replaces the remote devices. They get requests that no device of this process takes.
func (p *Pool) SetRemote(targets []Target) {
	p.setting.Lock()
	defer p.setting.Unlock()
	var before []*instance
	if remote := p.remote.Load(); remote != nil {
		before = *remote
	}
	instances := make([]*instance, len(targets))
	for i, t := range targets {
		// A target that stays keeps its instance, by which attempts know where they have failed.
		if j := slices.IndexFunc(before, func(in *instance) bool { return in.target == t }); j >= 0 {
			instances[i] = before[j]
		} else {
			instances[i] = &instance{target: t}
		}
	}
	p.remote.Store(&instances)
}

// Score offers a request, like [Device.Score]: false means that no device has room. If none is in
// service, the reply is [ErrNoDevice]; but a pool without devices of its own returns false then,
// since remote ones come and go.
func (p *Pool) Score(r *messages.ScoreRequest) bool {
	if p.closed.Load() {
		return false
	}
	switch newAttempt(p, r).offer() {
	case offerTaken:
		return true
	case offerFull:
		return false
	default:
		if len(p.Devices) == 0 {
			return false
		}
		r.Reply(messages.ScoreReply{Err: ErrNoDevice})
		return true
	}
}

// leastLoaded returns the least loaded device that is in neither list, preferably of this process;
// nil if there is none.
func (p *Pool) leastLoaded(local bool, failed, full []*instance) *instance {
	var best *instance
	load := 0
	consider := func(in *instance) {
		if in == nil || slices.Contains(failed, in) || slices.Contains(full, in) {
			return
		}
		if n := in.target.Load(); best == nil || n < load {
			best, load = in, n
		}
	}
	for _, s := range p.supervisors {
		consider(s.serving.Load())
	}
	if remote := p.remote.Load(); best == nil && remote != nil && !local {
		for _, in := range *remote {
			consider(in)
		}
	}
	return best
}

// Close takes all devices out of service, answers waiting requests with [ErrClosed], and unloads
// the models. It waits a limited time for hanging runs. Further calls wait for the first one and
// return the same error.
func (p *Pool) Close() error {
	p.closing.Do(func() {
		p.closed.Store(true)
		p.stop()
		done := make(chan struct{})
		go func() {
			p.running.Wait()
			p.delayed.Wait()
			close(done)
		}()
		late := time.NewTimer(closeTimeout)
		defer late.Stop()
		select {
		case <-done:
			for _, s := range p.supervisors {
				p.closeErr = errors.Join(p.closeErr, s.closeErr)
			}
		case <-late.C:
			p.closeErr = fmt.Errorf("inference: a run did not end within %v: its model can't be closed", closeTimeout)
		}
		for _, s := range p.supervisors {
			p.Metrics.dropSupervised(s.name)
		}
	})
	return p.closeErr
}

// Status returns the status of each device, in the order of the configuration.
func (p *Pool) Status() []DeviceStatus {
	all := make([]DeviceStatus, len(p.supervisors))
	for i, s := range p.supervisors {
		all[i] = s.Status()
	}
	return all
}

// inService returns the serving devices of this process.
func (p *Pool) inService() []*instance {
	var all []*instance
	for _, s := range p.supervisors {
		if in := s.serving.Load(); in != nil {
			all = append(all, in)
		}
	}
	return all
}

// bestSet returns the best set of versions that a device serves; nil if none is in service.
func (p *Pool) bestSet() *versionSet {
	var best *versionSet
	for _, in := range p.inService() {
		if set := in.device.loaded.Load(); best == nil || set.compare(best) > 0 {
			best = set
		}
	}
	return best
}

// Serving returns the contracts of the serving versions, in order of name, each champion before its
// challenger. The caller must not change them.
func (p *Pool) Serving() []*Contract {
	var all []*Contract
	if set := p.bestSet(); set != nil {
		for _, v := range set.versions {
			all = append(all, v.contract)
		}
	}
	return all
}

// Champion returns the version that serves a model, except for a canary's customers; "" if none
// does.
func (p *Pool) Champion(model string) string {
	if v := p.bestSet().champion(model); v != nil {
		return v.version
	}
	return ""
}

// Visible names the versions whose scores customers see: champions and canaries.
func (p *Pool) Visible() []messages.ModelScores {
	set := p.bestSet()
	if set == nil {
		return nil
	}
	var all []messages.ModelScores
	for _, v := range set.champions {
		if v.scoresCustomers() {
			all = append(all, messages.ModelScores{Model: v.contract.Name, Version: v.version})
		}
	}
	for _, c := range set.challengers {
		if !c.shadow && c.scoresCustomers() {
			all = append(all, messages.ModelScores{Model: c.contract.Name, Version: c.version, Share: c.share})
		}
	}
	return all
}

// Figures returns the figures of a model's challenger on this node.
func (p *Pool) Figures(model string, c *rollout.Challenger) rollout.Figures {
	return p.stats.trial(model, c).Figures()
}

// LoadFailure returns why a version can't be loaded: a [*LoadError], if it failed on every device
// in service. Transient failures, for which [IsTransient] is true, are retried by the next Apply.
func (p *Pool) LoadFailure(model, version string) error {
	v, ok := p.desired.Load().registry.Version(model, version)
	if !ok {
		return nil
	}
	if v.Err != nil {
		return &LoadError{Model: model, Version: version, Err: v.Err}
	}
	var failed error
	for _, in := range p.inService() {
		err := in.device.failure(v.Contract)
		if err == nil {
			return nil
		}
		failed = err
	}
	return failed
}

// Apply makes the versions of a plan serve on all devices. One device after the other loads and
// warms up new versions beside the serving ones, to limit the impact on running requests. Then all
// devices swap between two batches. A device that can't load a version that another one can load is
// taken out of service.
//
// A version that no device can load replaces nothing: see [Pool.LoadFailure]. Errors are ctx's;
// then nothing has changed.
func (p *Pool) Apply(ctx context.Context, r *Registry, plan rollout.Plan) error {
	p.applying.Lock()
	defer p.applying.Unlock()
	before := p.desired.Load()
	p.desired.Store(&desired{r, plan})
	instances := p.inService()
	sets := make([]*versionSet, len(instances))
	for i, in := range instances {
		in.device.applying.Lock()
		defer in.device.applying.Unlock()
		var err error
		if sets[i], err = in.device.prepare(ctx, r, plan); err != nil {
			p.desired.Store(before)
			for j := range i {
				err = errors.Join(err, instances[j].device.discard(sets[j]))
			}
			return err
		}
	}
	best := 0
	for i := range sets {
		if sets[i].compare(sets[best]) > 0 {
			best = i
		}
	}
	p.entering.Lock()
	defer p.entering.Unlock()
	for i, in := range instances {
		if err := in.device.install(sets[i]); err != nil {
			continue // it is closing
		}
		if sets[i].compare(sets[best]) < 0 {
			in.fail(in.device.missingVersion(sets[i], instances[best].device, sets[best]))
		}
	}
	return nil
}

// enterService puts a device into service. If two devices have different versions, the one with
// fewer or older versions fails, because a customer's scores must not depend on the device. It
// returns the new device's error.
func (p *Pool) enterService(in *instance) *messages.DeviceError {
	p.entering.Lock()
	defer p.entering.Unlock()
	own := in.device.loaded.Load()
	for _, other := range p.inService() {
		others := other.device.loaded.Load()
		switch c := own.compare(others); {
		case c < 0:
			return in.device.missingVersion(own, other.device, others)
		case c > 0:
			other.fail(other.device.missingVersion(others, in.device, own))
		}
	}
	s := in.supervisor
	if len(own.versions) == 0 && s.served {
		return &messages.DeviceError{Device: s.name, Reason: messages.DeviceLoadFailed, Err: errors.New("it has served models, but can't load any now")}
	}
	s.served = s.served || len(own.versions) > 0
	s.serving.Store(in)
	return nil
}

// missingVersion describes a version that another device has and this one does not.
func (d *Device) missingVersion(own *versionSet, other *Device, others *versionSet) *messages.DeviceError {
	e := &messages.DeviceError{Device: d.Device, Reason: messages.DeviceLoadFailed}
	for _, v := range others.versions {
		if slices.ContainsFunc(own.versions, func(own *loadedVersion) bool { return own.contract == v.contract }) {
			continue
		}
		e.Err = fmt.Errorf("it lacks %s %s, which %s serves", v.contract.Name, v.version, other.Device)
		if why := d.failure(v.contract); why != nil {
			e.Err = fmt.Errorf("%w: %w", e.Err, why)
		}
		break
	}
	return e
}
