// Footfall-node runs one node of Footfall. It accepts events, computes the behaviour of every
// customer, scores it with TensorFlow models, and answers over HTTP and gRPC.
//
// Its configuration is a YAML file; environment variables override the file, and flags override
// both. --help lists all keys, and --print-config prints the result.
//
// SIGINT or SIGTERM shuts the node down gracefully; a second signal stops it immediately. SIGHUP
// reloads tokens and certificates. The exit codes are 0 after a graceful shutdown, 1 after a
// failure or an immediate stop, and 2 for a wrong flag or configuration.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	_ "time/tzdata" // machines without a time zone database

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"

	"footfall/inference"
	"footfall/inference/tensorflow"
	"footfall/internal/uploads"
	"footfall/internal/warehouse/duckdb"
	"footfall/messages/redact"
	"footfall/node"
	"footfall/node/config"
	"footfall/node/tracing"
)

// version is set by the linker.
var version = "unknown"

// The exit codes.
const (
	exitOK = iota
	exitFailed
	exitUsage
	exitNoGPU
)

// spareProcessors is by how much GOMAXPROCS exceeds the number of cores. A goroutine that waits for
// the disk keeps its processor of the Go scheduler for up to 10 ms. On two cores, two such
// goroutines would stop the whole node for that long.
const spareProcessors = 2

func main() {
	uploads.WorkerMain()
	tuneMalloc()
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(inference.Cores + spareProcessors)
	}
	ctx, stop := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-signals
		stop()
		<-signals
		os.Exit(exitFailed)
	}()
	os.Exit(run(ctx, os.Args[1:], os.Environ(), os.Stdout, os.Stderr))
}

func run(ctx context.Context, args, environ []string, out, errs io.Writer) int {
	if len(args) > 0 && args[0] == "gpu-check" {
		return runGPUCheck(ctx, args[1:], out, errs)
	}
	report := func(format string, a ...any) {
		fmt.Fprintln(errs, "footfall-node:", redact.Text(fmt.Sprintf(format, a...), redact.Arguments(args)...))
	}
	flags := pflag.NewFlagSet("footfall-node", pflag.ContinueOnError)
	flags.SetOutput(out)
	file := flags.String("config", "", "YAML configuration file (default "+config.DefaultFile+", if it exists)")
	printConfig := flags.Bool("print-config", false, "print the configuration that results from the flags, the environment and the file")
	printVersion := flags.Bool("version", false, "print the version")
	config.AddFlags(flags)
	flags.Usage = func() {
		fmt.Fprintf(out, "Run one node of Footfall until SIGINT or SIGTERM.\n\nUsage: footfall-node [flags]\n\n%s\n", flags.FlagUsagesWrapped(110))
		fmt.Fprint(out, "Each flag is also a key of the file and an environment variable: --http-listen is http.listen and\nFOOTFALL_HTTP_LISTEN.\n")
	}
	switch err := flags.Parse(args); {
	case errors.Is(err, pflag.ErrHelp):
		return exitOK
	case err != nil:
		report("%v (see footfall-node --help)", err)
		return exitUsage
	case flags.NArg() > 0:
		report("unexpected argument %q (see footfall-node --help)", flags.Arg(0))
		return exitUsage
	case *printVersion:
		fmt.Fprintln(out, version)
		return exitOK
	}
	cfg, err := config.Load(config.Sources{File: *file, Environ: environ, Flags: flags})
	if err != nil {
		report("%v", err)
		return exitUsage
	}
	if *printConfig {
		if err := cfg.WriteYAML(out); err != nil {
			report("%v", err)
			return exitFailed
		}
		return exitOK
	}
	logger := newLogger(cfg, errs)
	if err := serve(ctx, cfg, logger); err != nil {
		logger.Error("the node failed", "error", err)
		return exitFailed
	}
	return exitOK
}

func serve(ctx context.Context, cfg *config.Config, logger *slog.Logger) error {
	var runner inference.Runner
	if cfg.Roles.Has(config.RoleInference) {
		tf, err := tensorflow.New(tensorflow.Options{
			IntraOp: cfg.InferenceThreads,
			GPU:     tensorflow.GPU{Visible: cfg.GPUVisible, Memory: gpuShare(cfg.GPUMemory), Reserve: cfg.GPUReserve},
		})
		if err != nil {
			return err
		}
		runner = tf
		logger.Info("models run with", "library", tf.Version())
	}
	n, err := node.New(node.Options{
		Config:     cfg,
		Version:    version,
		Runner:     runner,
		SQL:        duckdb.Engine{},
		TrimMalloc: trimMalloc,
		Logger:     logger,
		Registry:   prometheus.NewRegistry(),
	})
	if err != nil {
		return err
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer close(hangups)
	defer signal.Stop(hangups)
	go func() {
		for range hangups {
			n.Reload()
		}
	}()
	return n.Run(ctx)
}

// gpuShare converts a percentage to the option of TensorFlow, where 0 means the default: all
// memory.
func gpuShare(percent int) float64 {
	if percent == 100 {
		return 0
	}
	return float64(percent) / 100
}

func newLogger(cfg *config.Config, w io.Writer) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(cfg.LogLevel)); err != nil {
		level = slog.LevelInfo // unreachable: the configuration accepts only valid levels
	}
	o := &slog.HandlerOptions{Level: level, ReplaceAttr: redact.Attr}
	if cfg.LogFormat == "json" {
		// A collector has the lines of many nodes in one place.
		return slog.New(tracing.LogHandler{Handler: slog.NewJSONHandler(w, o)}).With("cluster", cfg.ClusterName, "node", cfg.Name)
	}
	return slog.New(tracing.LogHandler{Handler: slog.NewTextHandler(w, o)})
}
