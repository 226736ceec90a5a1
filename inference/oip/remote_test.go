package oip

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/inference"
	"footfall/messages"
)

// fleet has servers by address, and a pool that uses them.
type fleet struct {
	*Remotes
	pool *inference.Pool
	reg  *prometheus.Registry

	mu    sync.Mutex
	conns map[string]grpc.ClientConnInterface
}

func newFleet(t *testing.T, change func(*RemotesConfig)) *fleet {
	t.Helper()
	f := &fleet{reg: prometheus.NewPedanticRegistry(), conns: map[string]grpc.ClientConnInterface{}}
	metrics := inference.NewMetrics(f.reg)
	var err error
	f.pool, err = inference.StartPool(t.Context(), inference.PoolConfig{Config: inference.Config{Metrics: metrics}})
	require.NoError(t, err)
	c := RemotesConfig{
		Changed: f.pool.SetRemote, Metrics: metrics, Backoff: time.Millisecond, ProbeInterval: 10 * time.Millisecond,
		Dial: func(address string) (grpc.ClientConnInterface, error) {
			f.mu.Lock()
			defer f.mu.Unlock()
			if c := f.conns[address]; c != nil {
				return c, nil
			}
			return nil, errors.New("no such server")
		},
	}
	if change != nil {
		change(&c)
	}
	f.Remotes, err = NewRemotes(c)
	require.NoError(t, err)
	t.Cleanup(func() {
		f.Close()
		f.Close()
		require.NoError(t, f.pool.Close())
	})
	return f
}

func (f *fleet) at(address string, conn grpc.ClientConnInterface) Endpoint {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conns[address] = conn
	return Endpoint{Name: address, Address: address, Models: ReadyModels(func() []string { return []string{"dense", "gpt", "lstm"} })}
}

// up waits until n servers are in service.
func (f *fleet) up(t *testing.T, n int) {
	t.Helper()
	require.Eventually(t, func() bool {
		serving := 0
		for _, s := range f.Status() {
			if s.State == inference.DeviceServing {
				serving++
			}
		}
		return serving == n
	}, 30*time.Second, time.Millisecond)
}

// ask scores a request with the pool.
func (f *fleet) ask(t *testing.T, r messages.ScoreRequest) messages.ScoreReply {
	t.Helper()
	replies := make(chan messages.ScoreReply, 2)
	r.Reply = func(reply messages.ScoreReply) { replies <- reply }
	require.Eventually(t, func() bool { return f.pool.Score(&r) }, 30*time.Second, time.Millisecond)
	reply := <-replies
	require.Empty(t, replies)
	return reply
}

func TestRemotesScore(t *testing.T) {
	f := newFleet(t, nil)
	require.False(t, f.pool.Score(&messages.ScoreRequest{Rows: 1}), "no server is in service yet")
	a, b := serve(t, someModels()), serve(t, someModels())
	f.Set([]Endpoint{f.at("a", a.conn), f.at("b", b.conn)})
	f.up(t, 2)
	reply := f.ask(t, rows("", 50, 25))
	require.NoError(t, reply.Err)
	require.Equal(t, []messages.ModelScores{
		{Model: "dense", Version: "3", Values: []float32{.5, .25}},
		{Model: "lstm", Version: "1", Values: []float32{.5, .25}},
	}, reply.Models, "the ready models")
	one := rows("both", 10)
	require.Equal(t, []float32{.2}, f.ask(t, one).Models[0].Values, "requests may name other models")
	here := rows("", 1)
	here.Local = true
	require.False(t, f.pool.Score(&here), "rows of other nodes are not forwarded")

	// A server that is down goes out of service, and its rows move to the other one.
	a.set(func() {
		a.before = func(messages.ScoreRequest) error { return status.Error(codes.Unavailable, "gone") }
	})
	b.set(func() { b.before = nil })
	for range 50 {
		reply := f.ask(t, rows("", 50))
		require.NoError(t, reply.Err)
		require.Len(t, reply.Models, 2)
	}
	retried, err := testutil.GatherAndCount(f.reg, "footfall_inference_retried_rows_total")
	require.NoError(t, err)
	require.Equal(t, 2, retried)
	require.Positive(t, f.count(t, "footfall_inference_device_failures_total", "a"))
	require.Positive(t, f.count(t, "footfall_inference_retried_rows_total", "a"))
	require.Zero(t, f.count(t, "footfall_inference_device_failures_total", "b"))
	require.Positive(t, f.count(t, "footfall_inference_remote_rows_total", "b"))

	// All servers are removed, and a new one is added.
	f.Set(nil)
	f.up(t, 0)
	require.False(t, f.pool.Score(&messages.ScoreRequest{Rows: 1}))
	require.Zero(t, f.count(t, "footfall_inference_remote_rows_total", ""), "the series are deleted")
	f.Set([]Endpoint{f.at("c", b.conn)})
	f.up(t, 1)
	require.Len(t, f.ask(t, rows("", 1)).Models, 2)
}

// Customers get the scores of a canary by the same rule as on a node with devices.
func TestRemoteCanary(t *testing.T) {
	f := newFleet(t, nil)
	s := serve(t, someModels())
	p := f.at("a", s.conn)
	p.Models = func(context.Context, grpc.ClientConnInterface) ([]Model, error) {
		return []Model{{Name: "dense", Canary: "2", Share: .3}, {Name: "lstm"}}, nil
	}
	f.Set([]Endpoint{p})
	f.up(t, 1)
	q := rows("", slices.Repeat([]float32{10, 20, 30, 40}, 50)...)
	want := []uint32{}
	for i := range q.Rows {
		q.Customers = append(q.Customers, messages.CustomerHash([]byte{byte(i)}))
		if messages.InShare(q.Customers[i], messages.ModelHash("dense"), .3) {
			want = append(want, uint32(i))
		}
	}
	require.InDelta(t, 60, len(want), 30)
	reply := f.ask(t, q)
	require.NoError(t, reply.Err)
	require.True(t, reply.Whole)
	require.Len(t, reply.Models, 3)
	champion, canary := reply.Models[0], reply.Models[1]
	require.Equal(t, "3", champion.Version)
	require.Nil(t, champion.Rows)
	require.Len(t, champion.Values, q.Rows)
	require.Equal(t, "2", canary.Version)
	require.Equal(t, want, canary.Rows)
	for i, row := range canary.Rows {
		require.Equal(t, q.Features[inference.Width(inference.Features)*int(row)]/100, canary.Values[i])
	}
	q.Customers = nil
	require.Len(t, f.ask(t, q).Models, 2, "the customers are unknown")

	// Without the canary the champion still scores all rows.
	s.set(func() {
		s.serving = slices.DeleteFunc(s.serving, func(c *inference.Contract) bool { return c.Version == 2 })
	})
	q.Customers = make([]uint64, q.Rows)
	for i := range q.Customers {
		q.Customers[i] = messages.CustomerHash([]byte{byte(i)})
	}
	reply = f.ask(t, q)
	require.NoError(t, reply.Err)
	require.Len(t, reply.Models, 2)
	require.False(t, reply.Whole)
}

// count returns the sum of a metric, for one device or all.
func (f *fleet) count(t *testing.T, name, device string) (sum float64) {
	t.Helper()
	families, err := f.reg.Gather()
	require.NoError(t, err)
	for _, family := range families {
		if family.GetName() != name {
			continue
		}
		for _, m := range family.GetMetric() {
			for _, l := range m.GetLabel() {
				if l.GetName() == "device" && (device == "" || l.GetValue() == device) {
					sum += m.GetCounter().GetValue()
				}
			}
		}
	}
	return sum
}

// Requests to a busy server keep their slots, and further ones are refused.
func TestRemotesAreBounded(t *testing.T) {
	f := newFleet(t, func(c *RemotesConfig) { c.MaxCalls = 2 })
	s := serve(t, someModels())
	full, release := make(chan struct{}), make(chan struct{})
	var once sync.Once
	s.before = func(messages.ScoreRequest) error {
		select {
		case <-release:
			return nil
		default:
			once.Do(func() { close(full) })
			return inference.ErrBusy
		}
	}
	f.Set([]Endpoint{f.at("a", s.conn)})
	f.up(t, 1)
	replies := make(chan messages.ScoreReply, 3)
	offer := func() bool {
		r := rows("dense", 1)
		r.Reply = func(reply messages.ScoreReply) { replies <- reply }
		return f.pool.Score(&r)
	}
	require.True(t, offer())
	require.True(t, offer())
	<-full
	require.False(t, offer())
	require.Equal(t, 2, f.Status()[0].Load)
	close(release)
	for range 2 {
		require.NoError(t, (<-replies).Err)
	}
	require.Eventually(t, offer, 30*time.Second, time.Millisecond)
	require.NoError(t, (<-replies).Err)
}

// A request to a hanging server ends with its timeout, or when the remotes close.
func TestRemotesThatHang(t *testing.T) {
	f := newFleet(t, func(c *RemotesConfig) { c.Timeout, c.MaxFailures = 20*time.Millisecond, 1 })
	hung := make(chan struct{})
	slow, well := serve(t, someModels()), serve(t, someModels())
	slow.before = func(messages.ScoreRequest) error { <-hung; return nil }
	t.Cleanup(func() { close(hung) })
	f.Set([]Endpoint{f.at("a", slow.conn)})
	f.up(t, 1)
	reply := f.ask(t, rows("dense", 1))
	require.Equal(t, codes.DeadlineExceeded, status.Code(reply.Err))
	require.Eventually(t, func() bool { return f.count(t, "footfall_inference_device_failures_total", "a") > 0 }, 30*time.Second, time.Millisecond)
	f.Set([]Endpoint{f.at("a", slow.conn), f.at("b", well.conn)})
	f.up(t, 2)
	require.NoError(t, f.ask(t, rows("dense", 1)).Err)
	require.NoError(t, f.ask(t, rows("dense", 1)).Err)

	g := newFleet(t, nil)
	g.Set([]Endpoint{g.at("a", slow.conn)})
	g.up(t, 1)
	replies := make(chan messages.ScoreReply, 1)
	r := rows("dense", 1)
	r.Reply = func(reply messages.ScoreReply) { replies <- reply }
	require.True(t, g.pool.Score(&r))
	g.Close()
	require.Error(t, (<-replies).Err)
	require.False(t, g.pool.Score(&r))
}

// A server that is unreachable, not ready or without known models gets no rows, and is probed
// again.
func TestRemotesThatDoNotServe(t *testing.T) {
	f := newFleet(t, nil)
	s := serve(t, &models{loading: true})
	names := []Model{}
	f.Set([]Endpoint{{Name: "a", Address: "a", Models: func(context.Context, grpc.ClientConnInterface) ([]Model, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return names, nil
	}}})
	why := func(text string) {
		t.Helper()
		require.Eventually(t, func() bool {
			st := f.Status()[0]
			return st.State == inference.DeviceOut && st.Err != nil && st.Err.Error() == text
		}, 30*time.Second, time.Millisecond, text)
	}
	why("no such server")
	f.at("a", s.conn)
	why("it is not ready")
	s.set(func() { s.loading, s.serving = false, someModels().serving })
	why("it serves none of the known models")
	s.set(func() { names = []Model{{Name: "dense"}} })
	f.up(t, 1)
	require.NoError(t, f.ask(t, rows("", 1)).Err)

	// Changes of the server's models are noticed.
	s.set(func() {
		names = []Model{{Name: "lstm"}}
		s.serving = []*inference.Contract{contract("lstm", 1, inference.Probability, inference.Sequence)}
	})
	require.Eventually(t, func() bool {
		reply := f.ask(t, rows("", 7))
		return reply.Err == nil && len(reply.Models) == 1 && reply.Models[0].Model == "lstm"
	}, 30*time.Second, time.Millisecond)
}

// A node without devices learns from a server's metadata which expression features rows need. The
// champion and its canary may define one name differently.
func TestRemoteExpressionFeatures(t *testing.T) {
	champion, canary := messages.FeatureExpression{Text: "orders.count()", Missing: -1}, messages.FeatureExpression{Text: "spend / purchases", Missing: .1}
	m := &models{}
	for i, e := range []messages.FeatureExpression{champion, canary} {
		c := contract("dense", 1+i, inference.Probability, inference.Features)
		c.Inputs[0].Features, c.Inputs[0].Shape = []string{"own"}, []int{-1, 1}
		c.Expressions = inference.ExpressionFeatures{{Name: "own", Expression: e.Text, Missing: e.Missing}}
		m.serving = append(m.serving, c)
	}
	f := newFleet(t, nil)
	p := f.at("a", serve(t, m).conn)
	p.Models = func(context.Context, grpc.ClientConnInterface) ([]Model, error) {
		return []Model{{Name: "dense", Canary: "2", Share: 1}}, nil
	}
	f.Set([]Endpoint{p})
	f.up(t, 1)
	q := rows("", 0)
	q.Customers = []uint64{7}
	reply := f.ask(t, q)
	require.ErrorContains(t, reply.Err, `lacks the expression "orders.count()"`)
	require.Nil(t, reply.DeviceErr, "the server is not at fault")
	require.ElementsMatch(t, []messages.FeatureExpression{champion, canary}, f.Expressions())

	q.Expressions, q.Features = []messages.FeatureExpression{canary, champion}, append(q.Features, 20, 10)
	require.Len(t, f.ask(t, q).Models, 2)
	got := map[messages.FeatureExpression]float32{}
	m.set(func() {
		for _, r := range m.asked {
			got[r.Expressions[0]] = r.Features[inference.Width(inference.Features)]
		}
	})
	require.Equal(t, map[messages.FeatureExpression]float32{champion: 10, canary: 20}, got)
}

// A server's ranker gets only the requests that name it, and its canary only its own customers.
func TestRemoteRanker(t *testing.T) {
	m, width := someModels(), inference.Width(inference.Candidates)
	for version := 1; version <= 2; version++ {
		c := contract(messages.Ranker, version, inference.Relevance)
		c.Inputs = []inference.Input{{Name: inference.Candidates, Shape: []int{-1, width}, Features: inference.Columns(inference.Candidates)}}
		m.serving = append(m.serving, c)
	}
	f := newFleet(t, nil)
	p := f.at("a", serve(t, m).conn)
	p.Models = func(context.Context, grpc.ClientConnInterface) ([]Model, error) {
		return []Model{{Name: "dense"}, {Name: messages.Ranker, Canary: "2", Share: 1}}, nil
	}
	f.Set([]Endpoint{p})
	f.up(t, 1)
	reply := f.ask(t, rows("", 1))
	require.True(t, reply.Whole)
	require.Len(t, reply.Models, 1)

	q := messages.ScoreRequest{Model: messages.Ranker, Rows: 2, Candidates: make([]float32, 2*width), Customers: []uint64{7, 7}}
	q.Candidates[width] = .5
	reply = f.ask(t, q)
	require.Len(t, reply.Models, 2)
	for i, version := range []string{"1", "2"} {
		require.Equal(t, []any{version, []float32{0, .5}}, []any{reply.Models[i].Version, reply.Models[i].Values})
	}
}
