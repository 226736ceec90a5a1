// Package cli has the parts that all commands share: global flags, the connection to a node,
// output, progress, prompts and errors.
//
// A command consists of an options struct, a constructor that binds the flags to it, and a run
// function. Both functions take the [App].
package cli

import (
	"io"
	"time"
)

// App holds the standard streams, the environment and the global flags.
type App struct {
	In       io.Reader
	Out, Err io.Writer
	Getenv   func(string) string
	Now      func() time.Time
	Version  string

	Node   string
	CA     string
	Token  string
	Output string

	// Started is set after cobra has accepted the flags and arguments. Earlier errors are usage
	// errors.
	Started bool
	conns   []io.Closer
}

// New returns an App with empty global flags.
func New(in io.Reader, out, err io.Writer, getenv func(string) string) *App {
	return &App{In: in, Out: out, Err: err, Getenv: getenv, Now: time.Now, Version: "unknown"}
}

// Close closes all connections that Dial has opened.
func (a *App) Close() {
	for _, c := range a.conns {
		_ = c.Close()
	}
	a.conns = nil
}
