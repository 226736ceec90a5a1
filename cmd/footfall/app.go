package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The exit codes.
const (
	exitOK = iota
	exitFailed
	exitUsage
)

// app holds what all commands share: the standard streams, the environment and the global flags.
type app struct {
	in       io.Reader
	out, err io.Writer
	getenv   func(string) string
	now      func() time.Time

	node   string
	ca     string
	token  string
	output string

	// started is set after cobra has accepted the flags and arguments. Earlier errors are usage errors.
	started bool
	conns   []io.Closer
}

func newApp(in io.Reader, out, err io.Writer, getenv func(string) string) *app {
	return &app{in: in, out: out, err: err, getenv: getenv, now: time.Now}
}

// usageError reports wrong flags or arguments; the command exits with exitUsage.
type usageError struct{ error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// errReported makes a command exit with exitFailed without another message, because it has already printed one.
var errReported = errors.New("failed")

// interruptedError is the error of a command that was interrupted, and says what goes on without it.
type interruptedError string

func (e interruptedError) Error() string { return "interrupted: " + string(e) }

// continues returns the error of a command that continues where it was interrupted if it runs again.
func continues(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return interruptedError("nothing is lost; run the command again to continue")
	}
	return err
}

// run executes one command line and returns its exit code.
func run(ctx context.Context, a *app, args []string) int {
	defer a.close()
	root := a.rootCommand()
	root.SetArgs(args)
	root.SetIn(a.in)
	root.SetOut(a.out)
	root.SetErr(a.err)
	if !a.colours(a.out) {
		text.DisableColors()
	}
	cmd, err := root.ExecuteContextC(ctx)
	var usage usageError
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, errReported):
		return exitFailed
	case errors.As(err, &usage) || !a.started:
		fmt.Fprintf(a.err, "footfall: %s (see '%s --help')\n", usageErrorText(err), cmd.CommandPath())
		return exitUsage
	default:
		fmt.Fprintf(a.err, "footfall: %s\n", a.errorText(ctx, err))
		return exitFailed
	}
}

// usageErrorText joins several errors into one line and drops the internals of the flag parser.
func usageErrorText(err error) string {
	text, _, _ := strings.Cut(err.Error(), " flag: strconv.")
	return strings.ReplaceAll(text, "\n", "; ")
}

// errorText describes an error in one line and says what to do about it.
func (a *app) errorText(ctx context.Context, err error) string {
	if ctx.Err() != nil {
		if e, ok := errors.AsType[interruptedError](err); ok {
			return e.Error()
		}
		return "interrupted"
	}
	s, ok := status.FromError(err)
	if !ok {
		return oneLine(err.Error())
	}
	switch s.Code() {
	case codes.Unauthenticated:
		return fmt.Sprintf("%s; set --token or FOOTFALL_TOKEN", oneLine(s.Message()))
	case codes.Unavailable:
		switch text := s.Message(); {
		case strings.Contains(text, "x509:"):
			return fmt.Sprintf("cannot verify the certificate of the node at %s (%s); set --ca to its CA", a.node, oneLine(text))
		case strings.Contains(text, "error reading server preface"):
			return fmt.Sprintf("no gRPC server answers at %s (%s); use the grpc.listen address of the node, as https://HOST:PORT if it uses TLS", a.node, oneLine(text))
		}
		return fmt.Sprintf("no node is available at %s (%s); start one with 'footfall node' or choose another with --node", a.node, dialCause(oneLine(s.Message())))
	case codes.DeadlineExceeded:
		return fmt.Sprintf("the node at %s did not answer in time; check 'footfall cluster shards' and try again", a.node)
	case codes.Unimplemented:
		return fmt.Sprintf("the node at %s does not support this command (%s); use footfall and footfall-node of the same version", a.node, oneLine(s.Message()))
	case codes.ResourceExhausted:
		return fmt.Sprintf("the node at %s is overloaded (%s); try again later", a.node, oneLine(s.Message()))
	default:
		return oneLine(s.Message())
	}
}

// dialCause returns the cause in gRPC's text about a failed connection, such as "connection refused".
func dialCause(text string) string {
	if _, cause, ok := strings.Cut(text, "Error while dialing: "); ok {
		text = strings.TrimSuffix(cause, `"`)
	}
	if _, cause, ok := strings.Cut(text, ": connect: "); ok {
		text = cause
	}
	return text
}

func (a *app) close() {
	for _, c := range a.conns {
		_ = c.Close()
	}
	a.conns = nil
}

// terminalWidth returns the width of w; ok is false if w is not a terminal.
func terminalWidth(w io.Writer) (width int, ok bool) {
	f, isFile := w.(*os.File)
	if !isFile || !term.IsTerminal(int(f.Fd())) {
		return 0, false
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil || width <= 0 {
		width = 80
	}
	return width, true
}

// colours reports whether to write colours to w.
func (a *app) colours(w io.Writer) bool {
	_, ok := terminalWidth(w)
	return ok && a.getenv("NO_COLOR") == "" && a.getenv("TERM") != "dumb"
}

// exactArgs requires one argument for each name. The error names the one that is missing.
func exactArgs(names ...string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return usagef("%s is missing", names[len(args)])
		}
		if len(args) > len(names) {
			return usagef("unexpected argument %q", args[len(names)])
		}
		return nil
	}
}

// someArgs requires one or more arguments with a name.
func someArgs(name string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return usagef("%s is missing", name)
		}
		return nil
	}
}

// optionalArg is exactArgs with an optional last argument.
func optionalArg(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == len(names)-1 {
			return nil
		}
		return exactArgs(names...)(cmd, args)
	}
}

// subcommands rejects the arguments of a command that only has subcommands: cobra has already
// matched the known ones.
func subcommands() cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return usagef("unknown command '%s %s'", cmd.CommandPath(), args[0])
		}
		return nil
	}
}
