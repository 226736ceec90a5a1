package actors

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior/catalogue"
	"footfall/messages/footfallv1"
)

// A change is undone while its comparison waits for the store, or after a crash at that point. The
// audiences must end as they began.
func TestChangeIsUndoneDuringComparison(t *testing.T) {
	const where = `orders.brand("Acme").count() > 0`
	brand := func(name string) *catalogue.Catalogue {
		return catalogue.New([]catalogue.Product{{ID: "p", Brand: name}})
	}
	for name, change := range map[string]struct {
		rules []string
		brand string
	}{
		"deleted":   {nil, "Acme"},
		"created":   {[]string{"acme", where, "new", "purchases > 0"}, "Acme"},
		"rule":      {[]string{"acme", "purchases > 1"}, "Acme"},
		"catalogue": {[]string{"acme", where}, "Zenith"},
	} {
		for _, end := range []string{"running", "crash", "checkpoint and crash"} {
			t.Run(name+"/"+end, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n, faults := newAudienceNode(t)
					n.cfg.CheckpointInterval = time.Hour
					n.audiences, n.catalogue = rules(t, "acme", where), brand("Acme")
					n.start()
					defer n.closeStore()
					var customers []string
					for i := range 20 {
						customers = append(customers, fmt.Sprint("c", i))
						n.publish(basket(customers[i], "1", day1, &footfallv1.Line{ProductId: "p", Amount: "1"}))
					}
					require.NoError(t, n.host.WaitIdle(t.Context(), true))
					require.NoError(t, n.host.Checkpoint(t.Context()))

					faults.setFault(func() (bool, error) { return true, errors.New("no answer from the database") })
					n.host.SetCatalogue(brand(change.brand))
					n.host.SetAudiences(rules(t, change.rules...))
					<-time.After(time.Second)
					all, _ := n.committed()
					require.Len(t, all, 2*len(customers), "the change has moved everybody")
					if end == "checkpoint and crash" {
						require.NoError(t, n.host.Checkpoint(t.Context()))
					}
					if end == "running" {
						n.host.SetCatalogue(n.catalogue)
						n.host.SetAudiences(n.audiences)
					} else {
						n.crash()
						n.start()
					}
					faults.setFault(nil)
					n.checkMembers(customers, func(*Answer) []string { return []string{"acme"} })
				})
			})
		}
	}
}
