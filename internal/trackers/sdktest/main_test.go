// Package sdktest_test connects the real SDKs of Segment, RudderStack and Snowplow to a real node,
// with the lines of docs/start/connect-a-shop.md, and checks that outages cost no event and double
// none.
package sdktest_test

import (
	"os"
	"testing"

	"footfall/deploy/local"
	"footfall/node/nodetest"
)

func TestMain(m *testing.M) {
	local.NodeMain(nodetest.Serve)
	os.Exit(m.Run())
}
