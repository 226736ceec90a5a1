package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"

	"footfall/deploy/local"
)

// part is a node or server of the cluster. It starts again if it ends by itself, as under systemd
// or Kubernetes, but stays down after an operator's stop or kill, and after it has shut down
// gracefully, as a drained node does.
type part struct {
	name string
	node bool
	// about says where people reach the part; log is its log file.
	about, log string
	// start returns once the part answers; it does nothing if the part runs. stop shuts it down
	// gracefully.
	start, stop func(context.Context) error
	// process returns the last process, nil before the first start. It must not be called while start
	// runs.
	process func() *local.Process
	// setFull makes the part's disk seem full, or ends that; nil if the part cannot.
	setFull func(ctx context.Context, full bool) error
	report  func(format string, args ...any)

	state atomic.Pointer[string]
	// running is the last process that has answered. crashed says that one has ended by itself.
	running atomic.Pointer[local.Process]
	crashed atomic.Bool

	mu sync.Mutex // held by commands; guards the fields below
	// unwatch ends the goroutine that starts the part again; watched is closed at its end.
	unwatch context.CancelFunc
	watched chan struct{}
}

// The delay before a restart doubles up to maxBackoff, and is reset once the part has run for
// maxBackoff.
const (
	minBackoff = time.Second
	maxBackoff = 30 * time.Second
)

// actions are the commands that operators can apply to parts.
var actions = []struct {
	name, about string
	do          func(*part, context.Context) (done string, err error)
}{
	{"kill", "end parts at once, as crashes do (SIGKILL); they stay down until you start them", (*part).kill},
	{"stop", "shut parts down gracefully (SIGTERM); nodes hand over their shards first", (*part).halt},
	{"start", "start parts, with the same data and addresses as before", (*part).run},
	{"restart", "shut parts down gracefully, then start them", (*part).restart},
	{"freeze", "pause parts, as machines that hang: connections stay open, nothing answers", (*part).freeze},
	{"thaw", "let frozen parts go on", (*part).thaw},
	{"fill", "make the disk of rabbitmq seem full", func(p *part, ctx context.Context) (string, error) { return "has no free disk", p.fill(ctx, true) }},
	{"free", "end that", func(p *part, ctx context.Context) (string, error) { return "has free disk again", p.fill(ctx, false) }},
}

func (p *part) set(format string, args ...any) {
	s := fmt.Sprintf(format, args...)
	p.state.Store(&s)
}

func (p *part) alive() bool {
	process := p.running.Load()
	return process != nil && process.Ended() == nil
}

func (p *part) errDown() error {
	return fmt.Errorf("%s does not run: build/cluster start %[1]s", p.name)
}

// watch starts the part, and again whenever it ends by itself. It sends the outcome of the first
// start to first.
func (p *part) watch(ctx context.Context, first chan<- error) {
	defer close(p.watched)
	delays := &backoff.ExponentialBackOff{InitialInterval: minBackoff, Multiplier: 2, MaxInterval: maxBackoff}
	for {
		p.set("starting")
		began := time.Now()
		err := p.start(ctx)
		process := p.process()
		if err == nil {
			p.running.Store(process)
			p.set("running")
		}
		if first != nil {
			first <- err
			first = nil
		}
		if err == nil {
			select {
			case <-process.Done():
			case <-ctx.Done():
				return
			}
			if process.ExitCode() == 0 {
				p.set("stopped by itself")
				p.report("%s has shut down gracefully, and stays down: build/cluster start %[1]s", p.name)
				return
			}
			if time.Since(began) > maxBackoff {
				delays.Reset()
			}
			err = process.Ended()
		}
		if ctx.Err() != nil {
			return
		}
		p.crashed.Store(true)
		delay := delays.NextBackOff()
		p.set("down, starts again in %v", delay)
		why, _, _ := strings.Cut(err.Error(), "; its log ")
		p.report("%s; %s starts again in %v; the log is %s", why, p.name, delay, p.log)
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
	}
}

// leave ends watch, and a start in progress. It reports whether the part was to run.
func (p *part) leave() (wanted bool) {
	if p.unwatch == nil {
		return false
	}
	select {
	case <-p.watched:
	default:
		wanted = true
	}
	p.unwatch()
	<-p.watched
	if half := p.process(); half != nil && half != p.running.Load() {
		_ = half.Kill() // the one to report is the error of the start
	}
	return wanted
}

// run starts the part and returns the outcome. If it does not start, watch keeps retrying.
func (p *part) run(ctx context.Context) (string, error) {
	p.mu.Lock()
	if p.alive() {
		p.mu.Unlock()
		return "", fmt.Errorf("%s runs already", p.name)
	}
	p.leave()
	// The part outlives the command that starts it.
	watching, unwatch := context.WithCancel(context.WithoutCancel(ctx))
	first := make(chan error, 1)
	p.unwatch, p.watched = unwatch, make(chan struct{})
	go p.watch(watching, first)
	p.mu.Unlock() // so that others can kill a process that hangs at startup
	select {
	case err := <-first:
		return "runs", err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

func (p *part) kill(context.Context) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wanted := p.leave()
	if !p.alive() {
		return p.stayDown(wanted)
	}
	p.set("killed")
	return "is killed", p.running.Load().Kill()
}

// stayDown is the outcome of ending a part that does not run, but may have been about to start.
func (p *part) stayDown(wanted bool) (string, error) {
	if !wanted {
		return "", p.errDown()
	}
	p.set("stopped")
	return "stays down", nil
}

func (p *part) halt(ctx context.Context) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wanted := p.leave()
	if !p.alive() {
		return p.stayDown(wanted)
	}
	p.set("stopping")
	defer p.set("stopped")
	// A frozen process would not see the signal.
	return "is stopped", errors.Join(p.running.Load().Thaw(), p.stop(ctx))
}

func (p *part) restart(ctx context.Context) (string, error) {
	if _, err := p.halt(ctx); err != nil {
		return "", err
	}
	return p.run(ctx)
}

func (p *part) freeze(ctx context.Context) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.alive() {
		return "", p.errDown()
	}
	p.set("frozen")
	return "is frozen", p.running.Load().Freeze(ctx)
}

func (p *part) thaw(context.Context) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.alive() {
		return "", p.errDown()
	}
	p.set("running")
	return "goes on", p.running.Load().Thaw()
}

func (p *part) fill(ctx context.Context, full bool) error {
	if p.setFull == nil {
		return fmt.Errorf("the disk of %s cannot seem full, only the disk of rabbitmq", p.name)
	}
	if !p.alive() {
		return p.errDown()
	}
	return p.setFull(ctx, full)
}
