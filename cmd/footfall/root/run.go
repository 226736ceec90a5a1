package root

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jedib0t/go-pretty/v6/text"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/redact"
)

// Run executes one command line and returns its exit code.
func Run(ctx context.Context, app *cli.App, args []string) int {
	defer app.Close()
	root := newRootCommand(app)
	root.SetArgs(args)
	root.SetIn(app.In)
	root.SetOut(app.Out)
	root.SetErr(app.Err)
	if !app.UseColors(app.Out) {
		text.DisableColors()
	}
	cmd, err := root.ExecuteContextC(ctx)
	var usage cli.UsageError
	safe := func(message string) string { return redact.Text(message, append(redact.Arguments(args), app.Node)...) }
	switch {
	case err == nil:
		return cli.ExitOK
	case errors.Is(err, cli.ErrReported):
		return cli.ExitFailed
	case errors.As(err, &usage) || !app.Started:
		fmt.Fprintf(app.Err, "footfall: %s (see '%s --help')\n", safe(usageErrorText(err)), cmd.CommandPath())
		return cli.ExitUsage
	default:
		fmt.Fprintf(app.Err, "footfall: %s\n", safe(errorText(ctx, app, err)))
		return cli.ExitFailed
	}
}

// usageErrorText joins several errors into one line and drops the internals of the flag parser.
func usageErrorText(err error) string {
	text, _, _ := strings.Cut(err.Error(), " flag: strconv.")
	return strings.ReplaceAll(text, "\n", "; ")
}

// errorText describes an error and its remedy in one line.
func errorText(ctx context.Context, app *cli.App, err error) string {
	if ctx.Err() != nil {
		if e, ok := errors.AsType[cli.InterruptedError](err); ok {
			return e.Error()
		}
		return "interrupted"
	}
	s, ok := status.FromError(err)
	if !ok {
		return format.OneLine(err.Error())
	}
	switch s.Code() {
	case codes.Unauthenticated:
		return fmt.Sprintf("%s; set --token or FOOTFALL_TOKEN", format.OneLine(s.Message()))
	case codes.Unavailable:
		switch text := s.Message(); {
		case strings.HasPrefix(text, "unavailable: "): // the node's error names the unavailable service
			return format.OneLine(text)
		case strings.Contains(text, "x509:"):
			return fmt.Sprintf("cannot verify the certificate of the node at %s (%s); set --ca to its CA", app.Node, format.OneLine(text))
		case strings.Contains(text, "error reading server preface"):
			return fmt.Sprintf("no gRPC server answers at %s (%s); use the grpc.listen address of the node, as https://HOST:PORT if it uses TLS", app.Node, format.OneLine(text))
		}
		return fmt.Sprintf("no node is available at %s (%s); start one with 'footfall node' or choose another with --node", app.Node, cli.DialCause(format.OneLine(s.Message())))
	case codes.DeadlineExceeded:
		return fmt.Sprintf("the node at %s did not answer in time; check 'footfall cluster shards' and try again", app.Node)
	case codes.Unimplemented:
		return fmt.Sprintf("the node at %s does not support this command (%s); use footfall and footfall-node of the same version", app.Node, format.OneLine(s.Message()))
	case codes.ResourceExhausted:
		return fmt.Sprintf("the node at %s is overloaded (%s); try again later", app.Node, format.OneLine(s.Message()))
	default:
		return format.OneLine(s.Message())
	}
}
