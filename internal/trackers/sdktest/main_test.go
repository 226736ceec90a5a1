// Package sdktest_test connects the real SDKs of Segment, RudderStack and Snowplow to a real node, with the lines of docs/trackers.md, and
// checks that outages cost no event and double none.
package sdktest_test

import (
	"context"
	"log/slog"
	"os"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/deploy/local"
	"footfall/node"
	"footfall/node/config"
)

func TestMain(m *testing.M) {
	local.NodeMain(func(ctx context.Context, configFile string) error {
		c, err := config.Load(config.Sources{File: configFile})
		if err != nil {
			return err
		}
		n, err := node.New(node.Options{Config: c, Version: "v-test", Registry: prometheus.NewRegistry(), Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))})
		if err != nil {
			return err
		}
		return n.Run(ctx)
	})
	os.Exit(m.Run())
}
