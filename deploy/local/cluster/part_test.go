package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// fake is a part whose process is a shell script in place of a server.
type fake struct {
	*part
	mu      sync.Mutex // guards reports
	reports strings.Builder
}

func newFake(t *testing.T, name, script string) *fake {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	var process *local.Process
	f := &fake{}
	f.part = &part{
		name: name, log: log, process: func() *local.Process { return process },
		start: func(context.Context) (err error) {
			process, err = local.StartProcess(local.Command{Title: name, Path: "/bin/sh", Args: []string{"-c", script}, Env: os.Environ(), Log: log})
			return err
		},
		stop: func(ctx context.Context) error { return process.Stop(ctx, syscall.SIGTERM) },
		report: func(format string, args ...any) {
			f.mu.Lock()
			defer f.mu.Unlock()
			fmt.Fprintf(&f.reports, format+"\n", args...)
		},
	}
	f.set("not started")
	t.Cleanup(func() {
		f.leave()
		if process != nil {
			require.NoError(t, process.Kill())
		}
	})
	return f
}

func (f *fake) await(t *testing.T, state string) {
	t.Helper()
	require.NoError(t, local.Await(t.Context(), func(context.Context) error {
		if got := *f.state.Load(); got != state {
			return errors.New(got)
		}
		return nil
	}))
}

func (f *fake) reported() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reports.String()
}

const forever = "while :; do sleep 0.05; done"

func TestPartStartsAgainOnlyAfterACrash(t *testing.T) {
	t.Parallel()
	f := newFake(t, "n1", forever)
	_, err := f.run(t.Context())
	require.NoError(t, err)
	first := f.running.Load()
	require.NoError(t, syscall.Kill(first.Pid(), syscall.SIGKILL))
	f.await(t, "down, starts again in 1s")
	require.Contains(t, f.reported(), "n1 has ended (signal: killed); n1 starts again in 1s; the log is "+f.log)
	f.await(t, "running")
	require.NotEqual(t, first.Pid(), f.running.Load().Pid())
	require.True(t, f.crashed.Load())

	for _, end := range []func(context.Context) (string, error){f.kill, f.halt} {
		_, err := end(t.Context())
		require.NoError(t, err)
		<-f.watched // nothing starts it again
		require.False(t, f.alive())
		_, err = end(t.Context())
		require.ErrorContains(t, err, "n1 does not run: build/cluster start n1")
		_, err = f.run(t.Context())
		require.NoError(t, err)
	}
	_, err = f.run(t.Context())
	require.ErrorContains(t, err, "n1 runs already")
}

func TestPartThatLeavesInOrderStaysDown(t *testing.T) {
	t.Parallel()
	f := newFake(t, "n1", "exit 0")
	_, err := f.run(t.Context())
	require.NoError(t, err)
	<-f.watched
	require.Contains(t, f.reported(), "n1 has shut down gracefully, and stays down")
	require.False(t, f.crashed.Load())
}

func TestFrozenPartShutsDownGracefully(t *testing.T) {
	t.Parallel()
	f := newFake(t, "n1", "trap 'exit 0' TERM; "+forever)
	_, err := f.run(t.Context())
	require.NoError(t, err)
	_, err = f.freeze(t.Context())
	require.NoError(t, err)
	f.await(t, "frozen")
	_, err = f.halt(t.Context())
	require.NoError(t, err)
}

// Commands of other terminals reach the running cluster by its socket.
func TestCommands(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	call := func(args ...string) (string, error) {
		root := commands()
		var out bytes.Buffer
		root.SetOut(&out)
		root.SetArgs(args)
		err := root.ExecuteContext(t.Context())
		return out.String(), err
	}
	_, err := call("status")
	require.ErrorContains(t, err, "no cluster runs: start one with make cluster")

	c := &cluster{}
	c.dir = t.TempDir()
	for _, name := range []string{"n1", "n2", "rabbitmq"} {
		f := newFake(t, name, forever)
		f.node = name != "rabbitmq"
		c.parts = append(c.parts, f.part)
	}
	stop, err := c.control(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, stop()) }()
	info, err := os.Stat(socket(c.dir))
	require.NoError(t, err)
	require.Zero(t, info.Mode().Perm()&0o077, "other users may not connect")

	out, err := call("start", "n1", "rabbitmq")
	require.NoError(t, err)
	require.Regexp(t, `^n1 runs \(.*\)\nrabbitmq runs \(.*\)\n$`, out)
	out, err = call("freeze", "nodes")
	require.NoError(t, err)
	require.Regexp(t, `^n1 is frozen \(.*\)\n$`, out, "n2 has never run")
	out, err = call("status")
	require.NoError(t, err)
	require.Regexp(t, `(?m)^n1 +frozen +pid \d+ `, out)
	require.Regexp(t, `(?m)^n2 +not started `, out)
	_, err = call("kill", "n2")
	require.ErrorContains(t, err, "n2 does not run: build/cluster start n2")
	_, err = call("kill", "n9")
	require.ErrorContains(t, err, `"n9" is no part of the cluster: use n1, n2, rabbitmq, or nodes`)
	_, err = call("kill")
	require.ErrorContains(t, err, "name the parts to kill")

	// A second cluster runs beside it.
	second := &cluster{}
	second.dir = t.TempDir()
	stopSecond, err := second.control(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, stopSecond()) }()
	_, err = call("status")
	require.ErrorContains(t, err, "2 clusters run; choose one with --dir: ")
	out, err = call("status", "--dir", c.dir)
	require.NoError(t, err)
	require.Contains(t, out, "rabbitmq")
	require.Len(t, runningClusters(t.Context()), 2)
	_, err = client{socket(c.dir)}.call(t.Context(), http.MethodGet, "nonsense", nil)
	require.Error(t, err)
}
