package inference

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"

	"footfall/messages"
)

// DeviceState is the state of a device in a pool.
type DeviceState string

// The states of a device: see [supervisor].
const (
	DeviceLoading DeviceState = "loading"
	DeviceServing DeviceState = "serving"
	DeviceOut     DeviceState = "out"
)

// DeviceStatus describes a device.
type DeviceStatus struct {
	Name  string
	State DeviceState
	// Since is the start of the state. Retry is the time of the next start of a failed device; zero
	// while a run still hangs there.
	Since, Retry time.Time
	// Err is why the device is out of service.
	Err error
	// Load is the number of rows that wait or run.
	Load int
}

// String returns the name, with the state of a device that is not in service: "GPU:1 (out)".
func (s DeviceStatus) String() string {
	if s.State == DeviceServing {
		return s.Name
	}
	return fmt.Sprintf("%s (%s)", s.Name, s.State)
}

// supervisor restarts a device of a pool with exponential backoff. Each start creates a new
// [Device] with its own sessions.
//
//	loading ──► serving ──fails──► out
//	   ▲  │                         │ runs have ended, and the backoff is over
//	   │  └───can't load───────────►│
//	   └────────────────────────────┘
//
// A device fails after maxFailures consecutive runs that fail on any rows, after one hanging run,
// or when it lacks a version that another device serves.
//
// Invariants:
//
//  1. At most one instance exists. The next one starts after the last one has closed, so that
//     hanging runs do not accumulate.
//  2. Several failures of one instance take it out of service once.
type supervisor struct {
	pool   *Pool
	name   string
	series supervisedSeries
	// serving takes requests; nil while no instance is in service.
	serving atomic.Pointer[instance]

	// served is set once models have served here; the pool's entering guards it.
	served bool
	// closeErr is set when the supervisor ends.
	closeErr error

	mu     sync.Mutex
	status DeviceStatus
}

// instance is one start of a device, or a remote device, which has no supervisor.
type instance struct {
	target     Target
	device     *Device
	supervisor *supervisor
	// failures counts consecutive failed runs.
	failures atomic.Int32
	// failed gets the error that took the instance out of service.
	failed chan *messages.DeviceError
}

func newSupervisor(p *Pool, name string) *supervisor {
	s := &supervisor{pool: p, name: name, series: p.Metrics.supervised(name)}
	s.set(DeviceStatus{State: DeviceLoading})
	return s
}

// Status returns the status of the device.
func (s *supervisor) Status() DeviceStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := s.status
	if in := s.serving.Load(); in != nil {
		status.Load = in.target.Load()
	}
	return status
}

func (s *supervisor) set(status DeviceStatus) {
	status.Name, status.Since = s.name, time.Now()
	s.series.setUp(status.State == DeviceServing)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status = status
}

// run starts and restarts the device until the pool closes. It calls started once, after the first
// start.
func (s *supervisor) run(started func(serves bool)) {
	p := s.pool
	retry := &backoff.ExponentialBackOff{InitialInterval: minBackoff, Multiplier: 2, MaxInterval: maxBackoff}
	for p.ctx.Err() == nil {
		s.set(DeviceStatus{State: DeviceLoading})
		in, deviceErr := s.start()
		if p.ctx.Err() != nil {
			deviceErr = nil // the pool closes: that is the cause
		} else if deviceErr == nil {
			began := time.Now()
			s.set(DeviceStatus{State: DeviceServing})
			started(true)
			started = func(bool) {}
			select {
			case deviceErr = <-in.failed:
			case <-p.ctx.Done():
			}
			s.serving.CompareAndSwap(in, nil)
			if time.Since(began) >= maxBackoff {
				retry.Reset()
			}
		}
		var delay time.Duration
		if deviceErr != nil {
			delay = retry.NextBackOff()
			s.series.failures[deviceErr.Reason].Inc()
			p.Log.Error("device is out of service", "device", s.name, "reason", deviceErr.Reason, "error", deviceErr, "backoff", delay)
			s.set(DeviceStatus{State: DeviceOut, Err: deviceErr})
			started(false)
			started = func(bool) {}
		}
		if in != nil {
			// This waits for a hanging run.
			if err := in.device.Close(); err != nil {
				s.closeErr = err
				p.Log.Warn("device could not be closed", "device", s.name, "error", err)
			}
		}
		if deviceErr != nil {
			s.set(DeviceStatus{State: DeviceOut, Err: deviceErr, Retry: time.Now().Add(delay)})
			select {
			case <-time.After(delay):
			case <-p.ctx.Done():
			}
		}
	}
}

// start makes an instance and puts it into service. The caller closes its device, if there is one,
// also after an error.
func (s *supervisor) start() (*instance, *messages.DeviceError) {
	p := s.pool
	in := &instance{supervisor: s, failed: make(chan *messages.DeviceError, 1)}
	config := p.Config
	config.Device, config.Failed = s.name, in.fail
	want := p.desired.Load()
	config.Registry, config.Plan = want.registry, want.plan
	d, err := Start(p.ctx, config)
	if err != nil {
		return nil, &messages.DeviceError{Device: s.name, Reason: messages.DeviceLoadFailed, Err: err}
	}
	in.device, in.target = d, d
	// Other versions may be desired meanwhile. From here on such a change waits for this device.
	p.applying.Lock()
	defer p.applying.Unlock()
	if now := p.desired.Load(); now != want {
		if err := d.Apply(p.ctx, now.registry, now.plan); err != nil {
			return in, &messages.DeviceError{Device: s.name, Reason: messages.DeviceLoadFailed, Err: err}
		}
	}
	return in, p.enterService(in)
}

// fail takes the instance out of service, once.
func (in *instance) fail(e *messages.DeviceError) {
	if in.supervisor != nil && in.supervisor.serving.CompareAndSwap(in, nil) {
		in.failed <- e
	}
}

// runFailed counts a failed run.
func (in *instance) runFailed(e *messages.DeviceError) {
	if in.supervisor == nil {
		return // the owner of a remote device decides about it
	}
	if n := in.failures.Add(1); n >= maxFailures {
		in.fail(&messages.DeviceError{Device: e.Device, Reason: e.Reason, Err: fmt.Errorf("%d consecutive runs failed: %w", n, errors.Unwrap(e))})
	}
}

// runSucceeded resets the count.
func (in *instance) runSucceeded() {
	if in.failures.Load() != 0 {
		in.failures.Store(0)
	}
}
