package actors

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

func erase(customer, id string, at time.Time) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: id, CustomerId: customer, Time: timestamppb.New(at), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}},
	}
}

// TestEraseDropsWaitingEvents erases a customer one of whose events waits for its day.
func TestEraseDropsWaitingEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer func() { n.stop() }()
		tick := func(days int) {
			_, err := n.host.Tick(t.Context(), day1.AddDate(0, 0, days).Format(time.DateOnly))
			require.NoError(t, err)
		}
		tick(0)
		week := day1.AddDate(0, 0, 7)
		n.publish(purchase("900", "o1", day1, "1.00"), purchase("900", "o2", week, "1.00"), purchase("901", "o2", week, "1.00"))
		n.publish(erase("900", "e", day1.Add(time.Hour)))
		n.settle()
		require.NoError(t, n.host.Checkpoint(t.Context()))
		n.crash()
		n.start()
		tick(7)
		n.settle()
		require.EqualValues(t, 1, n.askPerson("901").Record.Lifetime().Purchases)
		_, err := n.host.Ask(t.Context(), "900")
		var notFound *NotFoundError
		require.ErrorAs(t, err, &notFound)
		n.verify()
	})
}

// heldScorer keeps requests until a test answers them.
type heldScorer struct{ requests chan *messages.ScoreRequest }

func (s heldScorer) Score(r *messages.ScoreRequest) bool {
	s.requests <- r
	return true
}

// TestEraseWhileScoring erases a customer while its features are at the scorer. The scores must not
// belong to the new customer.
func TestEraseWhileScoring(t *testing.T) {
	for _, again := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			scorer := heldScorer{make(chan *messages.ScoreRequest, 100)}
			n := newTestNode(t, scorer)
			n.start()
			defer func() { n.stop() }()
			n.publish(purchase("900", "o1", day1, "1.00"))
			first := <-scorer.requests
			n.publish(erase("900", "e", day1), purchase("900", "o2", day1.Add(time.Hour), "1.00"))
			n.settle()
			require.Empty(t, scorer.requests, "a customer is in one request at a time")
			answer := func(r *messages.ScoreRequest, value float32) {
				reply := messages.ScoreReply{Models: []messages.ModelScores{{Model: "churn_risk", Version: "1", Values: []float32{value}}}}
				if again && value == 1 {
					reply = messages.ScoreReply{Err: errors.New("no device")}
				}
				r.Reply(reply)
			}
			answer(first, 1)
			synctest.Wait()
			require.Empty(t, n.askPerson("900").Scores)
			answer(<-scorer.requests, 2)
			synctest.Wait()
			require.Len(t, n.askPerson("900").Scores, 1)
			require.EqualValues(t, 2, n.askPerson("900").Scores[0].Value)
		})
	}
}

// TestEraseDropsDeadLetters erases a customer before the next checkpoint stores its dead letters.
func TestEraseDropsDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.cfg.CheckpointInterval = time.Hour
		n.start()
		defer func() { n.stop() }()
		n.publish(purchase("900", "o1", day1, "1,00"), purchase("901", "o1", day1, "1,00"), erase("900", "e", day1))
		n.settle()
		require.NoError(t, n.host.Checkpoint(t.Context()))
		require.Len(t, n.store.dead, 1)
		require.Equal(t, "901", n.store.dead[0].CustomerID)
		// Sent again, the event leaves nothing either. A later one creates a new customer.
		n.publish(purchase("900", "o1", day1, "1,00"), purchase("900", "o2", day1.Add(time.Hour), "1,00"))
		n.settle()
		require.NoError(t, n.host.Checkpoint(t.Context()))
		require.Len(t, n.store.dead, 2)
		require.Equal(t, "o2", n.store.dead[1].EventID)
		n.verify()
	})
}
