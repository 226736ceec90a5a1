package rabbitmq

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"footfall/deploy/local"
)

// shared is the broker of all tests that neither stop nor configure one. Each test uses names with
// a prefix of its own.
var shared struct {
	sync.Once
	dir    string
	broker *local.Broker
	err    error
}

// sharedBroker returns the shared broker, and starts it for the first test.
func sharedBroker(t testing.TB) *local.Broker {
	t.Helper()
	shared.Do(func() {
		// The broker outlives the first test, so its directory and context must, too.
		if shared.dir, shared.err = os.MkdirTemp("", "footfall-test-"); shared.err == nil { //nolint:usetesting // see above
			shared.broker, shared.err = local.StartBroker(context.Background(), local.BrokerOptions{Dir: filepath.Join(shared.dir, "rabbitmq")}) //nolint:usetesting // see above
		}
	})
	require.NoError(t, shared.err)
	return shared.broker
}

func TestMain(m *testing.M) {
	firstWriteDelay = 0
	code := m.Run()
	if shared.broker != nil {
		if err := shared.broker.Stop(context.Background()); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	_ = os.RemoveAll(shared.dir)
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}
