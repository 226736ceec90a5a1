package actors

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestRelaysWithFaults has the log refuse relays, store a part of them, or store them long after it
// has refused them, while owners crash, release their shards, or go on beside the next owner.
// Everything that a person did under several IDs counts once. The views and most of the orders are
// so old that a record does not know them one by one: a relay that was folded twice would show.
func TestRelaysWithFaults(t *testing.T) {
	for seed := range local.Size[uint64](5, 40) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 5))
			n := newTestNode(t, nil)
			var (
				mu     sync.Mutex // guards faults and refused
				errs   = rand.New(rand.NewPCG(seed, 6))
				late   sync.WaitGroup
				failed int
			)
			n.log.onAppend = func(shard int, records []messages.Record) (stored int, err error) {
				var c footfallv1.Control
				if records[0].Type != messages.ControlRecord || c.UnmarshalVT(records[0].Body) != nil || c.GetRelay() == nil {
					return len(records), nil
				}
				mu.Lock()
				defer mu.Unlock()
				refused := errors.New("no connection to the broker")
				failed++
				switch errs.IntN(6) {
				case 0:
					return 0, refused
				case 1:
					return errs.IntN(len(records) + 1), refused
				case 2:
					delay := time.Duration(errs.IntN(10_000)) * time.Millisecond
					late.Go(func() {
						<-time.After(delay)
						n.log.store(shard, records)
					})
					return 0, refused
				default:
					failed--
					return len(records), nil
				}
			}
			n.start()
			var previous []*Host
			ids := []string{"anna", "guest:x", "zoe"}
			views, orders := uint64(0), uint64(0)
			merges := map[int]*footfallv1.Event{
				rnd.IntN(100): identify("guest:x", "i1", "zoe", day1, false),
				rnd.IntN(100): identify("zoe", "i2", "anna", day1, true),
			}
			for i := range 100 {
				id, at := ids[rnd.IntN(len(ids))], day1.Add(time.Duration(i)*36*time.Hour)
				if i%3 == 0 {
					n.publish(purchase(id, fmt.Sprint(i), at, "1.00"))
					orders++
				} else {
					n.publish(&footfallv1.Event{EventId: fmt.Sprint(i), CustomerId: id, Time: timestamppb.New(at), Kind: &footfallv1.Event_PageView{PageView: &footfallv1.PageView{}}})
					views++
				}
				if ev := merges[i]; ev != nil {
					n.publish(ev)
				}
				switch rnd.IntN(12) {
				case 0:
					n.crash()
					n.start()
				case 1:
					n.stop()
					n.start()
				case 2:
					previous = append(previous, n.host)
					n.start()
				case 3:
					<-time.After(time.Duration(rnd.IntN(3000)) * time.Millisecond)
				}
			}
			n.publish(identify("guest:x", "i3", "zoe", day1, false), identify("zoe", "i4", "anna", day1, true)) // both may have had one place
			settle(t, n.host)
			late.Wait()
			settle(t, n.host)
			for _, id := range ids {
				l := n.askPerson(id).Record.Lifetime()
				require.Equal(t, [2]uint64{views, orders}, [2]uint64{l.PageViews, l.Purchases}, "seed %d, %s", seed, id)
				require.EqualValues(t, orders*messages.MoneyScale, l.Spend)
			}
			require.NotZero(t, failed)
			n.verify()
			n.stop()
			for _, host := range previous {
				require.NoError(t, host.Stop(t.Context()))
			}
		})
	}
}

// TestRelayBeforeRules has an erase of another ID arrive in a log before its first owner has
// written the rules, which have the key of the hashes that remain of erased customers.
func TestRelayBeforeRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		erase := &footfallv1.Event{EventId: "e", CustomerId: "guest:x", Time: timestamppb.New(day1.AddDate(0, 0, 3)), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}}
		body, err := (&footfallv1.Control{Kind: &footfallv1.Control_Relay{Relay: &footfallv1.Relay{
			Source: uint32(messages.ShardOf("guest:x", n.cfg.Shards)), Sequence: 1, CustomerId: "anna", From: "guest:x", Event: erase,
		}}}).MarshalVT()
		require.NoError(t, err)
		n.log.store(messages.ShardOf("anna", n.cfg.Shards), []messages.Record{{Type: messages.ControlRecord, FromNode: true, Body: body}})
		n.start()
		defer n.stop()
		n.publish(purchase("anna", "late", day1, "1.00"), purchase("anna", "new", day1.AddDate(0, 0, 4), "2.00"))
		n.settle()
		require.EqualValues(t, 20_000, n.askPerson("anna").Record.Lifetime().Spend)
		n.verify()
	})
}

// TestLargeEventIsNotPassedOn publishes an event with so many unknown fields that it fits into a
// record, but not into a relay. The events after it reach their customer.
func TestLargeEventIsNotPassedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer n.stop()
		n.publish(identify("guest:x", "i", "anna", day1, false))
		large := purchase("guest:x", "large", day1, "1.00")
		large.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, 900, protowire.BytesType), make([]byte, 16<<20-200)))
		n.publish(large)
		n.publish(purchase("guest:x", "small", day1, "2.00"))
		n.settle()
		require.EqualValues(t, 20_000, n.askPerson("anna").Record.Lifetime().Spend)
		n.stop()
		require.Len(t, n.store.dead, 1)
		n.start()
	})
}
