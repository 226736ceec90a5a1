package chaos

import (
	"testing"

	"go.uber.org/goleak"

	"footfall/deploy/local"
	"footfall/node/nodetest"
)

func TestMain(m *testing.M) {
	receiverMain()
	local.NodeMain(nodetest.Serve)
	goleak.VerifyTestMain(m)
}
