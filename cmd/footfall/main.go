// Footfall is the command line of Footfall. It starts nodes, sends events to them, queries
// customers, shards and models, and operates a cluster.
//
// It does not link TensorFlow, so it is small and starts fast; `footfall node` runs the separate
// binary footfall-node, which does.
//
// Every command has --help and --output table or json. It exits with 0 on success, 1 on failure and
// 2 on wrong usage. An error is one line that names the remedy.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/root"
)

// version is set by the linker.
var version = "unknown"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	app := cli.New(os.Stdin, os.Stdout, os.Stderr, os.Getenv)
	app.Version = version
	code := root.Run(ctx, app, os.Args[1:])
	stop()
	os.Exit(code)
}
