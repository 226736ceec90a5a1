package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"
)

// Command describes a child process.
type Command struct {
	// Title names the process in errors.
	Title string
	// Path is the program. Env is its whole environment, Dir its working directory.
	Path string
	Args []string
	Env  []string
	Dir  string
	// Log is the file that the process appends its output to.
	Log string
	// OrphanSignal is sent to the process if this one dies without stopping it (on Linux); by
	// default it is SIGKILL.
	OrphanSignal syscall.Signal
	// User is the user that the process runs as; nil is the user of this process.
	User *syscall.Credential
}

// Process is a child process. It has a process group of its own: Ctrl-C reaches only this process,
// which then shuts the child down gracefully. On Linux the child does not outlive this process,
// even if that is killed.
type Process struct {
	title, log string
	cmd        *exec.Cmd
	// done is closed once the process has ended; err is the result of Wait, valid from then on.
	done chan struct{}
	err  error
}

// StartProcess starts a child process.
func StartProcess(c Command) (*Process, error) {
	out, err := os.OpenFile(c.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(c.Path, c.Args...) //nolint:noctx // the process outlives the call; Stop and Kill end it
	cmd.Env, cmd.Dir = c.Env, c.Dir
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: c.User}
	orphan := c.OrphanSignal
	if orphan == 0 {
		orphan = syscall.SIGKILL
	}
	dieWithParent(cmd.SysProcAttr, orphan)
	p := &Process{title: c.Title, log: c.Log, cmd: cmd, done: make(chan struct{})}
	started := make(chan error)
	go func() {
		// For the kernel the parent is the thread that starts the process: dieWithParent needs that
		// thread to stay.
		runtime.LockOSThread()
		defer func() { _ = out.Close() }()
		err := cmd.Start()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
			close(p.done)
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Title, err)
	}
	return p, nil
}

// Pid returns the process ID.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Done is closed once the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// ExitCode returns the exit status of a process that has ended; -1 if a signal ended it.
func (p *Process) ExitCode() int { return p.cmd.ProcessState.ExitCode() }

// Ended returns an error that says how the process ended, with the last lines of its log; nil while
// it runs.
func (p *Process) Ended() error {
	select {
	case <-p.done:
	default:
		return nil
	}
	how := "exit status 0"
	if p.err != nil {
		how = p.err.Error()
	}
	return fmt.Errorf("%s has ended (%s); its log %s ends with:\n%s", p.title, how, p.log, Tail(p.log))
}

// Kill ends the process with SIGKILL and waits for its end.
func (p *Process) Kill() error {
	if err := p.signal(syscall.SIGKILL); err != nil {
		return err
	}
	<-p.done
	return nil
}

// Stop sends a signal to the process and waits for its end. If ctx ends first, Stop kills the
// process and returns an error. It does nothing to a process that has ended.
func (p *Process) Stop(ctx context.Context, sig syscall.Signal) error {
	if err := p.signal(sig); err != nil {
		return err
	}
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
		err := p.Kill()
		return errors.Join(fmt.Errorf("%s did not stop in time and was killed (%w); its log %s ends with:\n%s",
			p.title, context.Cause(ctx), p.log, Tail(p.log)), err)
	}
}

// Freeze pauses the process and its children with SIGSTOP, and returns once all of them have
// stopped. Their connections stay open, as on a machine that hangs. Kill ends a frozen process,
// Stop does not.
func (p *Process) Freeze(ctx context.Context) error {
	// The process comes first: then it starts no more children.
	if err := p.signal(syscall.SIGSTOP); err != nil {
		return err
	}
	if err := Await(ctx, func(context.Context) error { return paused(p.Pid()) }); err != nil {
		return err
	}
	for _, pid := range children(p.Pid()) {
		_ = syscall.Kill(pid, syscall.SIGSTOP) // it may have ended
	}
	return nil
}

// Thaw resumes a frozen process and its children.
func (p *Process) Thaw() error {
	for _, pid := range children(p.Pid()) {
		_ = syscall.Kill(pid, syscall.SIGCONT) // it may have ended
	}
	return p.signal(syscall.SIGCONT)
}

// Watch returns a context that ends with ctx or with the process; its cause is then the error of
// Ended.
func (p *Process) Watch(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-p.done:
			cancel(p.Ended())
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

func (p *Process) signal(sig syscall.Signal) error {
	if err := p.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("%s: %w", p.title, err)
	}
	return nil
}

// Tail returns the last lines of a log, or why it cannot be read.
func Tail(path string) string {
	const enough, lines = 8 << 10, 20
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = f.Close() }()
	if info, err := f.Stat(); err == nil && info.Size() > enough {
		_, _ = f.Seek(-enough, io.SeekEnd) // if it fails, the loop below still finds the last lines
	}
	body, _ := io.ReadAll(f)
	body = bytes.TrimSpace(body)
	for i, n := len(body)-1, 0; i >= 0; i-- {
		if body[i] == '\n' {
			if n++; n == lines {
				body = body[i+1:]
				break
			}
		}
	}
	return string(body)
}
