package cli

import (
	"io"
	"time"
)

// App holds what all commands share: the standard streams, the environment and the global flags.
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

	// Started is set after cobra has accepted the flags and arguments. Earlier errors are usage errors.
	Started bool
	conns   []io.Closer
}

func New(in io.Reader, out, err io.Writer, getenv func(string) string) *App {
	return &App{In: in, Out: out, Err: err, Getenv: getenv, Now: time.Now, Version: "unknown"}
}

func (a *App) Close() {
	for _, c := range a.conns {
		_ = c.Close()
	}
	a.conns = nil
}
