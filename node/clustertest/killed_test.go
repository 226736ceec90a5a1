package clustertest_test

import (
	"context"
	"fmt"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// TestKilledNode repeatedly kills one of three nodes under load. No query may fail: the other nodes
// hold it until the shard has a new owner. The benchmark "cluster" measures how long that takes.
func TestKilledNode(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := newCluster(t)
	n1 := c.member(t, "n1").start(t)
	n2, n3 := c.member(t, "n2", n1).start(t), c.member(t, "n3", n1).start(t)
	awaitBalance(t, n1, n2, n3)
	c.publishAll(t, n1, n2, n3)
	for range 10 {
		l := c.load(t, n1, n2)
		require.NoError(t, n3.Kill())
		var all sync.WaitGroup
		for i := range customers {
			all.Go(func() {
				if _, err := []*member{n1, n2}[i%2].GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer(i)}); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		l.end(t, "n3 is killed")
		n3.start(t)
		awaitBalance(t, n1, n2, n3)
	}
}

// TestLeasesOnBusyMachine keeps all cores busy with other programs and with events. No node may
// lose its lease.
func TestLeasesOnBusyMachine(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := newCluster(t)
	n1 := c.member(t, "n1").start(t)
	n2, n3 := c.member(t, "n2", n1).start(t), c.member(t, "n3", n1).start(t)
	awaitBalance(t, n1, n2, n3)
	ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute)
	defer stop()
	var busy sync.WaitGroup
	for i, m := range []*member{n1, n2, n3} { // the nodes themselves are busy, too
		busy.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				b := &footfallv1.EventBatch{}
				for e := range 1000 {
					b.Events = append(b.Events, view(fmt.Sprintf("busy-%d-%d", i, e), fmt.Sprintf("b-%d", n), monday))
				}
				_, _ = m.Publish(ctx, b) // it may be refused
			}
		})
	}
	for range 2 * runtime.NumCPU() {
		busy.Go(func() { _ = exec.CommandContext(ctx, "sh", "-c", "while :; do :; done").Run() })
	}
	busy.Wait()
	for _, m := range []*member{n1, n2, n3} {
		for line := range strings.Lines(m.get(t, "/metrics")) {
			if name, value, _ := strings.Cut(line, " "); strings.HasPrefix(name, "footfall_cluster_lease_lapses_total") {
				lapses, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
				require.NoError(t, err)
				require.Zero(t, lapses, "lapses of %s", m.Name)
			}
		}
	}
}
