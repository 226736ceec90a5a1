package delivery

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// commitRounds commits n transitions of each customer in alternation, one round at a time.
func commitRounds(o *owner, shard int, after uint64, from, n int, customers ...string) uint64 {
	for i := from; i < from+n; i++ {
		var round []*footfallv1.Transition
		for _, customer := range customers {
			round = append(round, transition(customer, i))
		}
		after = o.commit(shard, after, round...)
	}
	return after
}

// Whatever a receiver does, it gets all transitions, in order for each customer.
func TestReceivers(t *testing.T) {
	hijack := func(w http.ResponseWriter) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			_ = conn.Close()
		}
	}
	for name, answer := range map[string]func(w http.ResponseWriter, r *http.Request, n int64) (accept bool){
		"accepts at once": nil,
		"answers slowly": func(_ http.ResponseWriter, r *http.Request, n int64) bool {
			if n%3 == 0 {
				select {
				case <-time.After(20 * time.Millisecond):
				case <-r.Context().Done():
				}
			}
			return true
		},
		"fails": func(w http.ResponseWriter, _ *http.Request, n int64) bool {
			if n%2 == 0 {
				http.Error(w, "database is away", http.StatusInternalServerError)
			}
			return n%2 != 0
		},
		"has too many calls": func(w http.ResponseWriter, _ *http.Request, n int64) bool {
			if n%4 == 0 {
				w.Header().Set("Retry-After", "0")
				w.WriteHeader(http.StatusTooManyRequests)
			}
			return n%4 != 0
		},
		"closes connections": func(w http.ResponseWriter, _ *http.Request, n int64) bool {
			if n%5 == 0 {
				hijack(w)
			}
			return n%5 != 0
		},
		"closes connections after it has accepted": func(w http.ResponseWriter, _ *http.Request, n int64) bool {
			if n%5 == 0 {
				hijack(w)
			}
			return true
		},
	} {
		t.Run(name, func(t *testing.T) {
			var calls atomic.Int64
			r := receive(t, func(w http.ResponseWriter, r *http.Request, _ call) bool {
				return answer == nil || answer(w, r, calls.Add(1))
			})
			o := own(t, openStore(t), 2, nil, r.destination("crm"))
			commitRounds(o, 0, 0, 0, 30, "ann", "bob", "cid")
			commitRounds(o, 1, 0, 0, 30, "dan", "eve")
			r.awaitAll(t, 30, "ann", "bob", "cid", "dan", "eve")
		})
	}
}

func TestSelection(t *testing.T) {
	r := receive(t, nil)
	d := r.destination("crm")
	d.Audiences, d.Changes = []string{"about_to_leave"}, []string{"entered"}
	o := own(t, openStore(t), 1, nil, d)
	imported, rule, left, other := transition("ann", 0), transition("ann", 1), transition("ann", 2), transition("ann", 3)
	imported.Cause, rule.Cause, left.Change, other.Audience = "import", "rule", "left", "lapsed"
	o.commit(0, 0, imported, rule, left, other, transition("ann", 4))
	require.Eventually(t, func() bool { return len(r.got("ann")) > 0 }, within, time.Millisecond)
	require.Equal(t, []string{"ann-0004"}, r.got("ann"))
	require.Equal(t, "audience.entered", r.accepted[0].Type)
	require.Eventually(t, func() bool { return o.service.Destinations()[0].GetWaiting() == 0 }, within, time.Millisecond)
}

// A refused call is set aside, the queue goes on, the customer's next call names it, and an
// operator can send it again.
func TestRefusedCall(t *testing.T) {
	var repaired atomic.Bool
	r := receive(t, func(w http.ResponseWriter, _ *http.Request, c call) bool {
		if repaired.Load() {
			return true
		}
		switch c.ID {
		case "ann-0001":
			http.Error(w, "ann has gone", http.StatusGone)
			return false
		case "bob-0000":
			http.Error(w, "bob breaks everything", http.StatusInternalServerError)
			return false
		}
		return true
	})
	s := openStore(t)
	o := own(t, s, 1, nil, r.destination("crm"))
	after := commitRounds(o, 0, 0, 0, 4, "ann", "bob")
	aside := func() int {
		calls, _, err := o.service.Failed(t.Context(), "crm", 100)
		require.NoError(t, err)
		return len(calls)
	}
	// bob's call counts as refused only while the receiver accepts others.
	for i := 4; aside() < 2; i++ {
		after = commitRounds(o, 0, after, i, 1, "cid")
		require.Eventually(t, func() bool { return slices.Contains(r.got("cid"), transition("cid", i).GetId()) }, within, time.Millisecond)
	}
	require.Eventually(t, func() bool { return len(r.got("ann")) == 3 && len(r.got("bob")) == 3 }, within, time.Millisecond)
	require.Equal(t, []string{"ann-0000", "ann-0002", "ann-0003"}, r.got("ann"))
	for _, c := range r.accepted {
		switch c.ID {
		case "ann-0002":
			require.Equal(t, []string{"ann-0001"}, c.Missed)
		case "bob-0001":
			require.Equal(t, []string{"bob-0000"}, c.Missed)
		default:
			require.Empty(t, c.Missed, c.ID)
		}
	}

	o.stop() // the next owner knows them, too
	o = own(t, s, 1, nil, r.destination("crm"))
	calls, more, err := o.service.Failed(t.Context(), "crm", 1)
	require.NoError(t, err)
	require.True(t, more)
	require.Equal(t, "ann-0001", calls[0].GetTransition().GetId())
	require.Equal(t, "about_to_leave", calls[0].GetTransition().GetAudience())
	require.Equal(t, "HTTP 410 Gone: ann has gone", calls[0].GetReason())

	repaired.Store(true)
	n, err := o.service.Retry("crm", []string{"bob-0000"})
	require.NoError(t, err)
	require.EqualValues(t, 1, n)
	require.Eventually(t, func() bool { return slices.Contains(r.got("bob"), "bob-0000") }, within, time.Millisecond)
	n, err = o.service.Retry("crm", nil)
	require.NoError(t, err)
	require.EqualValues(t, 1, n)
	require.Eventually(t, func() bool { return slices.Contains(r.got("ann"), "ann-0001") }, within, time.Millisecond)
	require.Zero(t, aside())
}

// An outage sets nothing aside and delays no other destination.
func TestDeadDestination(t *testing.T) {
	dead := receive(t, func(w http.ResponseWriter, _ *http.Request, _ call) bool {
		w.WriteHeader(http.StatusServiceUnavailable)
		return false
	})
	alive := receive(t, nil)
	gone := Destination{Name: "gone", URL: "http://127.0.0.1:1", Secret: testSecret}
	o := own(t, openStore(t), 1, nil, dead.destination("dead"), alive.destination("alive"), gone)
	commitRounds(o, 0, 0, 0, 100, "ann", "bob")
	alive.awaitAll(t, 100, "ann", "bob")
	require.Eventually(t, func() bool {
		all := o.service.Destinations()
		return all[0].GetState() == "failing" && all[1].GetState() == "running" && all[2].GetState() == "failing"
	}, within, time.Millisecond)
	status := o.service.Destinations()[0]
	require.EqualValues(t, 200, status.GetWaiting())
	require.Positive(t, status.GetOldestSeconds())
	require.Equal(t, "HTTP 503 Service Unavailable", status.GetLastError())
	require.Zero(t, status.GetFailed())

	dead.change(nil)
	dead.awaitAll(t, 100, "ann", "bob")
	require.Eventually(t, func() bool { return o.service.Destinations()[0].GetState() == "running" }, within, time.Millisecond)
}

// crashingStore loses all writes of positions after a crash, and refuses everything.
type crashingStore struct {
	store.CheckpointStore
	crashed atomic.Bool
}

var errCrashed = errors.New("the process has ended")

func (s *crashingStore) AppendTransitions(ctx context.Context, batches []messages.ShardTransitions) []error {
	if s.crashed.Load() && len(batches[0].Rows) == 0 {
		return slices.Repeat([]error{errCrashed}, len(batches))
	}
	return s.CheckpointStore.AppendTransitions(ctx, batches)
}

// After a crash between a call and the write of the position, the next owner sends the same IDs
// again. A receiver that drops repeated IDs sees every transition once, in order for each customer.
// The old owner, which may still run, cannot move the position.
func TestCrash(t *testing.T) {
	r := receive(t, nil)
	s := openStore(t)
	customers := []string{"ann", "bob", "cid", "dan"}
	after := uint64(0)
	for round := range 5 {
		crashing := &crashingStore{CheckpointStore: s}
		o := own(t, crashing, 1, nil, r.destination("crm"))
		after = commitRounds(o, 0, after, round*20, 10, customers...)
		crashing.crashed.Store(true)
		after = commitRounds(o, 0, after, round*20+10, 10, customers...)
		r.awaitAll(t, (round+1)*20, customers[0])
		if round%2 == 0 {
			o.stop()
		}
	}
	own(t, s, 1, nil, r.destination("crm"))
	r.awaitAll(t, 100, customers...)
	r.mu.Lock()
	defer r.mu.Unlock()
	require.Greater(t, len(r.accepted), 400, "no call was repeated: the test has lost its point")
}

func TestPauseAndReplay(t *testing.T) {
	r := receive(t, nil)
	s := openStore(t)
	o := own(t, s, 1, nil, r.destination("crm"))
	after := uint64(0)
	commitOld := func(from int) { // three transitions of an hour ago
		for i := from; i < from+3; i++ {
			old := transition("ann", i)
			old.Time = timestamppb.New(time.Now().Add(-time.Hour))
			after = o.commit(0, after, old)
		}
	}
	commitOld(0)
	r.awaitAll(t, 3, "ann")

	require.NoError(t, o.service.Pause(t.Context(), "crm"))
	commitOld(3)
	require.Eventually(t, func() bool { return o.service.Destinations()[0].GetWaiting() == 3 }, within, time.Millisecond)
	o.stop()
	o = own(t, s, 1, nil, r.destination("crm")) // the pause outlasts the node
	require.Eventually(t, func() bool { return o.service.Destinations()[0].GetOldestSeconds() > 0 }, within, time.Millisecond)
	require.Equal(t, "paused", o.service.Destinations()[0].GetState())
	require.Len(t, r.got("ann"), 3)

	require.NoError(t, o.service.Resume(t.Context(), "crm"))
	r.awaitAll(t, 6, "ann")

	after = commitRounds(o, 0, after, 6, 2, "ann")
	r.awaitAll(t, 8, "ann")
	r.mu.Lock()
	r.accepted = nil
	r.mu.Unlock()
	require.NoError(t, o.service.Replay(t.Context(), "crm", time.Now().Add(-time.Minute)))
	require.Eventually(t, func() bool { return len(r.got("ann")) == 2 }, within, time.Millisecond)
	require.Equal(t, []string{"ann-0006", "ann-0007"}, r.got("ann"))
	commitRounds(o, 0, after, 8, 1, "ann")
	require.Eventually(t, func() bool { return len(r.got("ann")) == 3 }, within, time.Millisecond)

	_, isFieldError := errors.AsType[*messages.FieldError](o.service.Pause(t.Context(), "cmr"))
	require.True(t, isFieldError)
}

// A position may name a replay that its owner does not know, after a hand-over or a failover of the
// store. That repeats nothing, and the next replay works.
func TestPositionAheadOfState(t *testing.T) {
	r := receive(t, nil)
	s := openStore(t)
	o := own(t, s, 1, nil) // without destinations, so that it writes no position
	after := commitRounds(o, 0, 0, 0, 2, "ann")
	position, err := (&footfallv1.Delivery{Through: after, Replay: 1}).MarshalVT()
	require.NoError(t, err)
	require.NoError(t, s.AppendTransitions(t.Context(), []messages.ShardTransitions{
		{Epoch: o.epochs[0], Deliveries: []messages.DeliveryRow{{Destination: "crm", Body: position}}},
	})[0])
	o.stop()

	o = own(t, s, 1, nil, r.destination("crm"))
	commitRounds(o, 0, after, 2, 1, "ann")
	require.Eventually(t, func() bool { return len(r.got("ann")) > 0 }, within, time.Millisecond)
	require.Equal(t, []string{"ann-0002"}, r.got("ann"))

	require.NoError(t, o.service.Replay(t.Context(), "crm", time.Now().Add(-time.Hour)))
	require.Eventually(t, func() bool { return len(r.got("ann")) == 3 }, within, time.Millisecond)
}

// Transitions are deleted after their retention. What a paused destination loses by that is
// counted.
func TestRetention(t *testing.T) {
	r := receive(t, nil)
	s := openStore(t)
	o := own(t, s, 1, nil, r.destination("crm"))
	after := uint64(0)
	commitOld := func(from, n int) {
		for i := from; i < from+n; i++ {
			old := transition("ann", i)
			old.Time = timestamppb.New(time.Now().Add(-2 * time.Hour))
			after = o.commit(0, after, old)
		}
	}
	commitOld(0, 3)
	r.awaitAll(t, 3, "ann")
	require.NoError(t, o.service.Pause(t.Context(), "crm"))
	commitOld(3, 4)
	term := o.service.ownedTerms()[0]

	require.NoError(t, o.service.expire(t.Context(), term))
	found, err := s.Transitions(t.Context(), 0, o.epochs[0], 0, 100)
	require.NoError(t, err)
	require.Len(t, found, 7, "no checkpoint contains them yet")

	require.NoError(t, s.Checkpoint(t.Context(), &messages.Checkpoint{Shard: 0, Epoch: o.epochs[0], Meta: &footfallv1.CheckpointMeta{Transitions: after}}))
	require.NoError(t, o.service.expire(t.Context(), term))
	found, err = s.Transitions(t.Context(), 0, o.epochs[0], 0, 100)
	require.NoError(t, err)
	require.Empty(t, found)
	require.EqualValues(t, 4, o.service.Destinations()[0].GetLost())
	require.Zero(t, o.service.Destinations()[0].GetWaiting())

	require.NoError(t, o.service.Resume(t.Context(), "crm"))
	commitRounds(o, 0, after, 7, 1, "ann")
	require.Eventually(t, func() bool { return slices.Contains(r.got("ann"), "ann-0007") }, within, time.Millisecond)
	require.Len(t, r.got("ann"), 4)
}

// Read merges the shards, begins at the end, and continues at any position.
func TestRead(t *testing.T) {
	o := own(t, openStore(t), 2, nil)
	old := commitRounds(o, 0, 0, 0, 300, "ann") // more than stay in memory
	at := []*footfallv1.TransitionPosition{{Shard: 0, End: true}, {Shard: 1, End: true}}
	read := func() (ids []string) {
		r, err := o.service.Read(t.Context(), &footfallv1.ReadTransitionsRequest{After: at})
		require.NoError(t, err)
		at = r.GetNext()
		for _, found := range r.GetTransitions() {
			ids = append(ids, found.GetId())
		}
		return ids
	}
	require.Empty(t, read())
	require.Equal(t, old, at[0].GetSequence())
	var wait sync.WaitGroup
	wait.Go(func() { require.Equal(t, []string{"bob-0000"}, read()) })
	o.commit(1, 0, transition("bob", 0))
	wait.Wait()

	at = []*footfallv1.TransitionPosition{{Shard: 0}}
	var all []string
	for len(all) < 300 {
		all = append(all, read()...)
	}
	require.Len(t, all, 300)
	require.True(t, slices.IsSorted(all))

	r, err := o.service.Read(t.Context(), &footfallv1.ReadTransitionsRequest{After: []*footfallv1.TransitionPosition{{Shard: 7}}})
	require.NoError(t, err)
	require.Empty(t, r.GetNext(), "the node does not own the shard")
}
