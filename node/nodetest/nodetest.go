// Package nodetest lets a test binary act as a node without TensorFlow, which starts much faster
// than footfall-node. TestMain passes [Serve] to local.NodeMain.
package nodetest

import (
	"context"
	"log/slog"
	"os"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/node"
	"footfall/node/config"
)

// Serve runs a node with a configuration file until ctx ends. It logs to standard error.
func Serve(ctx context.Context, configFile string) error {
	c, err := config.Load(config.Sources{File: configFile})
	if err != nil {
		return err
	}
	logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
	n, err := node.New(node.Options{Config: c, Version: "v-test", Logger: logger, Registry: prometheus.NewRegistry()})
	if err != nil {
		return err
	}
	return n.Run(ctx)
}
