package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// stopTimeout limits a graceful shutdown. The limit that the node sets itself is shorter.
const stopTimeout = 45 * time.Second

// nodeProcess is the demo's node, a child process. It has its own process group, so Ctrl-C reaches
// only the demo, which then shuts the node down.
type nodeProcess struct {
	log       string
	terminate context.CancelFunc
	done      chan struct{}
	state     *os.ProcessState // valid once done is closed
}

// startProcess starts a node that writes its output to a new file log.
func startProcess(path string, args []string, log string) (*nodeProcess, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = out.Close() }() // the child has its own descriptor

	ctx, cancel := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = out, out, processAttributes()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = stopTimeout
	p := &nodeProcess{log: log, terminate: cancel, done: make(chan struct{})}
	started := make(chan error)
	go func() {
		// Linux sends the parent-death signal when the starting thread ends, so keep that thread.
		runtime.LockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // ProcessState has the result
			p.state = cmd.ProcessState
			close(p.done)
		}
	}()
	if err := <-started; err != nil {
		cancel()
		return nil, fmt.Errorf("start the node: %w", err)
	}
	return p, nil
}

// watch returns a context that also ends when the node exits. Its cause then describes the exit.
func (p *nodeProcess) watch(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-p.done:
			cancel(p.exitError())
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// stop shuts the node down gracefully, and kills it after stopTimeout.
func (p *nodeProcess) stop() error {
	p.terminate()
	<-p.done
	if p.state.Success() {
		return nil
	}
	return p.exitError()
}

// exitError describes how the node exited, with the last lines of its log.
func (p *nodeProcess) exitError() error {
	const maxLines = 20
	text, err := os.ReadFile(p.log)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	tail := strings.Join(lines[max(len(lines)-maxLines, 0):], "\n")
	return errors.Join(fmt.Errorf("the node has ended (%s); its log %s ends with:\n%s", p.state, p.log, tail), err)
}
