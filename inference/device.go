package inference

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"footfall/inference/rollout"
	"footfall/messages"
)

// DefaultDevice is used if no device is configured.
const DefaultDevice = "CPU:0"

// Cores is the number of cores that this process may use. GOMAXPROCS may be raised after the start.
var Cores = runtime.GOMAXPROCS(0)

// Config configures a device.
type Config struct {
	// System hosts the device's actor.
	System   *actor.ActorSystem
	Registry *Registry
	// Plan says which versions of the registry serve.
	Plan   rollout.Plan
	Runner Runner
	// Device is the name of the device, [DefaultDevice] by default.
	Device string

	// MaxRows limits the rows of a run: 1,024 by default.
	MaxRows int
	// MaxDelay limits howlong a request waits for others to join its batch while the device is
	// free: 2 ms by default.
	MaxDelay time.Duration
	// QueueRows limits the waiting rows: 16 × MaxRows by default.
	QueueRows int
	// InFlight is the number of concurrent batches. The default is 2, so that one batch is prepared
	// or answered while another computes. On the CPU, where a small model uses one core per run,
	// the default is the number of cores minus one, so that a backlog leaves a core to the rest.
	InFlight int
	// RunTimeout is the duration after which a run counts as hanging: 10 s by default.
	RunTimeout time.Duration
	// Failed, if set, is called once when the device hangs. From then on only Close is useful. It
	// must not block.
	Failed func(*messages.DeviceError)

	// Fetch returns the local directory of a version; by default Version.Dir. A [*FetchError] is
	// transient, other errors are permanent.
	Fetch func(ctx context.Context, model string, v Version) (dir string, err error)
	// Loading, if set, is called before a version is loaded, and done afterwards, unless the
	// process ends meanwhile.
	Loading func(model string, v Version) (done func(), err error)
	// Probe makes every version score rows that resemble its training rows before it serves.
	Probe bool

	// Metrics are unregistered by default.
	Metrics *Metrics
	// Log is discarded by default.
	Log *slog.Logger

	// stats is shared by the devices of a pool.
	stats *sharedStats
}

// sharedStats holds the statistics that outlive a device: row counts of versions, and comparisons
// of challengers.
type sharedStats struct {
	scored sync.Map // *atomic.Uint64 by *Contract

	mu     sync.Mutex // guards trials
	trials map[string]*trial
}

// trial is the comparison of a challenger with the champion, over all devices of the process.
type trial struct {
	version string
	since   time.Time
	rollout.Comparison
}

// trial returns the comparison for a model's challenger. A new challenger, or another mode, starts
// a new one.
func (s *sharedStats) trial(model string, c *rollout.Challenger) *trial {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.trials[model]
	if t == nil || t.version != c.Version || !t.since.Equal(c.Since) {
		t = &trial{version: c.Version, since: c.Since}
		s.trials[model] = t
	}
	return t
}

// rows returns the counter of rows that a version has scored.
func (s *sharedStats) rows(c *Contract) *atomic.Uint64 {
	rows, _ := s.scored.LoadOrStore(c, new(atomic.Uint64))
	return rows.(*atomic.Uint64)
}

var devicePattern = regexp.MustCompile(`^(CPU|GPU):[0-9]{1,3}$`)

// applyDefaults sets defaults and reports every invalid value.
func (c *Config) applyDefaults() error {
	if c.Device == "" {
		c.Device = DefaultDevice
	}
	if c.MaxRows == 0 {
		c.MaxRows = 1024
	}
	if c.MaxDelay == 0 {
		c.MaxDelay = 2 * time.Millisecond
	}
	if c.QueueRows == 0 {
		c.QueueRows = 16 * c.MaxRows
	}
	if c.InFlight == 0 {
		c.InFlight = inFlight(c.Device, Cores)
	}
	if c.RunTimeout == 0 {
		c.RunTimeout = 10 * time.Second
	}
	var errs []error
	check := func(valid bool, format string, args ...any) {
		if !valid {
			errs = append(errs, fmt.Errorf("inference: "+format, args...))
		}
	}
	check(c.System != nil, "an actor system is needed")
	check(c.Registry != nil, "a registry of models is needed")
	check(c.Runner != nil, "a runner is needed")
	check(devicePattern.MatchString(c.Device), "device %q is not like CPU:0 or GPU:1", c.Device)
	check(c.MaxRows >= 1 && c.MaxRows <= 1<<20, "max rows %d is not from 1 to %d", c.MaxRows, 1<<20)
	check(c.MaxDelay >= 0, "max delay %v is below 0", c.MaxDelay)
	check(c.QueueRows >= c.MaxRows, "queue rows %d is below max rows %d", c.QueueRows, c.MaxRows)
	check(c.RunTimeout >= 0, "run timeout %v is below 0", c.RunTimeout)
	check(c.InFlight >= 1 && c.InFlight <= maxInFlight, "batches in flight %d is not from 1 to %d", c.InFlight, maxInFlight)
	c.applySharedDefaults()
	return errors.Join(errs...)
}

// applySharedDefaults sets the defaults that a pool without devices needs, too.
func (c *Config) applySharedDefaults() {
	if c.stats == nil {
		c.stats = &sharedStats{trials: map[string]*trial{}}
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Metrics == nil {
		c.Metrics = NewMetrics(nil)
	}
}

// maxInFlight limits the concurrent batches.
const maxInFlight = 64

func inFlight(device string, cores int) int {
	if strings.HasPrefix(device, "CPU") {
		return min(max(1, cores-1), maxInFlight)
	}
	return 2
}

// Device is an inference actor: it owns one device and the models that are loaded there.
//
//	Start ──► loading ──► open ─────────────Close──► closing ──► closed
//	                       │                  ▲      waiting requests get ErrClosed,
//	            a run exceeds RunTimeout      │      running ones their scores
//	                       │                  │
//	                       └────► hanging ────┘
//	                              all requests get a DeviceError, new ones are refused
//
// The path of a request:
//
//	Score ─admit─► mailbox ──► waiting ──rows or delay──► batch ──► worker ──► replies
//	       (rows ≤ QueueRows)       (batcher.go)           (batch.go)
//
// Invariants:
//
//  1. queued is the number of rows between Score and the start of their batch. It never exceeds
//     QueueRows.
//  2. Once closed is set, only workers and the watchdog send to the actor, and the actor stops
//     after the last of them has reported.
//  3. At most InFlight batches run, and as many are ready.
//  4. A batch's requests are answered either by its worker or, if its run hangs, by the actor: by
//     the first that claims it.
type Device struct {
	Config
	series deviceSeries
	pid    *actor.PID

	queued atomic.Int64
	// load is the number of rows between Score and the end of their batch.
	load atomic.Int64
	// hang is set by the actor when the device hangs, and never reset; stopped when the actor
	// stops.
	hang    atomic.Pointer[messages.DeviceError]
	stopped atomic.Bool

	// work passes batches to workers. Its buffer has room for all of them.
	work    chan *batch
	workers sync.WaitGroup
	// ended is closed when the actor has stopped.
	ended chan struct{}

	// gate is read-locked while a message is sent, so that Close is ordered after the send.
	gate   sync.RWMutex
	closed bool

	// done is closed when Close has finished; closeErr is set before.
	done     chan struct{}
	closeErr error

	// loaded is the set of versions that serves. The actor stores it.
	loaded atomic.Pointer[versionSet]
	// unloading counts versions that are being closed.
	unloading sync.WaitGroup

	// applying is held while the versions are changed.
	applying sync.Mutex
	// failures maps the contract of each version that failed to load on this device to its error.
	failures sync.Map
}

// Start loads the models onto the device and opens it. A model that can't be loaded is logged and
// left out; Models shows it as failed. Errors are about the configuration or ctx.
func Start(ctx context.Context, config Config) (*Device, error) {
	if err := config.applyDefaults(); err != nil {
		return nil, err
	}
	d := &Device{
		Config: config,
		series: config.Metrics.device(config.Device),
		work:   make(chan *batch, 2*config.InFlight),
		ended:  make(chan struct{}),
		done:   make(chan struct{}),
	}
	set, err := d.prepare(ctx, config.Registry, config.Plan)
	if err != nil {
		return nil, errors.Join(err, d.unload())
	}
	for range d.InFlight {
		d.workers.Go(func() {
			for b := range d.work {
				d.queued.Add(-int64(b.rows))
				b.run()
				d.System.Root.Send(d.pid, batchDone{b})
			}
		})
	}
	// After a panic the actor must keep its state, which is the only reference to the waiting
	// requests.
	b := &batcher{device: d, credit: maxCountedRows}
	b.swap(set)
	d.pid = d.System.Root.SpawnPrefix(
		actor.PropsFromProducer(func() actor.Actor { return b }, actor.WithGuardian(actor.RestartingSupervisorStrategy())),
		"inference-"+d.Device+"-")
	return d, nil
}

// Name returns the name of the device: "CPU:0".
func (d *Device) Name() string { return d.Device }

// Load returns the number of rows that wait or run.
func (d *Device) Load() int { return int(d.load.Load()) }

// Score offers a request and never blocks. It returns false if the queue is full, or the device
// closed or hanging, and then drops the request. Otherwise the device calls Reply, also for an
// invalid request.
func (d *Device) Score(r *messages.ScoreRequest) bool {
	if d.hang.Load() != nil {
		return false
	}
	if err := checkRequest(r, d.QueueRows); err != nil {
		return d.post(&invalidRequest{request: r, err: err})
	}
	if !d.admit(int64(r.Rows)) {
		d.series.refused.Add(float64(r.Rows))
		return false
	}
	d.load.Add(int64(r.Rows))
	if !d.post(r) {
		d.queued.Add(-int64(r.Rows))
		d.load.Add(-int64(r.Rows))
		return false
	}
	return true
}

// admit reserves room in the queue.
func (d *Device) admit(rows int64) bool {
	for {
		n := d.queued.Load()
		if n+rows > int64(d.QueueRows) {
			return false
		}
		if d.queued.CompareAndSwap(n, n+rows) {
			return true
		}
	}
}

// post sends a message to the actor unless the device is closed.
func (d *Device) post(message any) bool {
	d.gate.RLock()
	defer d.gate.RUnlock()
	if d.closed {
		return false
	}
	d.System.Root.Send(d.pid, message)
	return true
}

// Close answers waiting requests with [ErrClosed], waits for running batches, and unloads the
// models. Further calls wait for the first one and return the same error.
func (d *Device) Close() error {
	d.gate.Lock()
	first := !d.closed
	d.closed = true
	d.gate.Unlock()
	if first {
		d.System.Root.Send(d.pid, closing{})
		<-d.ended
		close(d.work)
		d.workers.Wait()
		d.closeErr = d.unload()
		close(d.done)
	}
	<-d.done
	return d.closeErr
}

// unload closes all sessions and deletes the device's metrics.
func (d *Device) unload() error {
	d.unloading.Wait()
	var errs []error
	if set := d.loaded.Load(); set != nil {
		for _, v := range set.versions {
			errs = append(errs, d.close(v))
		}
	}
	d.Metrics.dropDevice(d.Device)
	return errors.Join(errs...)
}

// Serving returns the contracts of the versions that serve on the device, in order of name, the
// champion before its challenger. The caller must not change them.
func (d *Device) Serving() []*Contract {
	set := d.loaded.Load()
	all := make([]*Contract, len(set.versions))
	for i, v := range set.versions {
		all[i] = v.contract
	}
	return all
}
