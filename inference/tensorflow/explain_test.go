package tensorflow

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"footfall/deploy/local"
	"footfall/inference"
	"footfall/inference/oip"
	"footfall/messages"
	"footfall/messages/inferencev2"
)

// checkout has the models of the repository on a device.
type checkout struct {
	*inference.Device
	calls inference.CallScorer
}

// Infer implements oip.Backend.
func (c *checkout) Infer(ctx context.Context, r messages.ScoreRequest) (messages.ModelScores, error) {
	return c.calls.Score(ctx, r)
}

// Ready implements oip.Backend.
func (c *checkout) Ready() bool { return true }

// MaxRows implements oip.Backend.
func (c *checkout) MaxRows() int { return c.calls.MaxRows }

func startCheckout(tb testing.TB) *checkout { return checkoutWith(tb, "../testdata/models") }

func checkoutWith(tb testing.TB, models string) *checkout {
	tb.Helper()
	registry, err := inference.OpenRegistry(models)
	require.NoError(tb, err)
	metrics := inference.NewMetrics(prometheus.NewRegistry())
	quiet := slog.New(slog.DiscardHandler)
	d, err := inference.Start(tb.Context(), inference.Config{
		System:   actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return quiet })),
		Registry: registry, Runner: newRunner(tb, Options{}), Metrics: metrics,
	})
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, d.Close()) })
	return &checkout{Device: d, calls: inference.CallScorer{Offer: d.Score, Limit: d.QueueRows / 2, MaxRows: d.QueueRows / 4}}
}

func (c *checkout) contract(tb testing.TB, model string) *inference.Contract {
	tb.Helper()
	for _, contract := range c.Serving() {
		if contract.Name == model {
			return contract
		}
	}
	tb.Fatalf("%s does not serve", model)
	return nil
}

// aCustomer is a frequent customer who is two weeks late, and differs from the baseline in all
// features.
func aCustomer() (features, sequence []float32) {
	features = customers([]float32{14.5, 0, 3, 15, 4.6, 6.1, 4.7, 3.085, 7, .21})
	for day := range 10 {
		sequence = append(sequence, float32(14+4*(9-day)), float32(3+day%3), 2+float32(day)/5, float32(1+day%4), float32(day)/25)
	}
	return features, sequence
}

// With models of ten features, contributions add up and have the right sign: being late raises the
// risk of churn.
func TestExplainRealModels(t *testing.T) {
	c := startCheckout(t)
	features, sequence := aCustomer()
	explain := func(model string) (*inference.Explanation, map[string]float64) {
		e, err := inference.Explain(t.Context(), c.contract(t, model), features, sequence, c.Infer)
		require.NoError(t, err)
		of, sum := map[string]float64{}, 0.0
		for _, p := range e.Contributions {
			of[p.Feature] = p.Value
			sum += p.Value
		}
		require.InDelta(t, e.Value-e.Baseline, sum, 1e-6)
		own, err := c.Infer(t.Context(), messages.ScoreRequest{Rows: 1, Features: features, Sequences: sequence, Model: model})
		require.NoError(t, err)
		require.InDelta(t, own.Values[0], e.Value, 1e-6, "the customer's own score")
		return e, of
	}
	churn, of := explain("churn_risk")
	require.Len(t, of, 10)
	require.Positive(t, of["recency_days"]+of["overdue"])
	require.Less(t, churn.Baseline, .2, "a typical customer is not at risk")
	_, of = explain("purchase_prediction")
	require.Negative(t, of["recency_days"]+of["overdue"])
	_, of = explain("purchase_sequence")
	require.Len(t, of, 5)
	require.Negative(t, of["age_days"])
}

// The models of the demonstration score customers, and explain it by groups of features.
func TestExplainShippedModels(t *testing.T) {
	c := checkoutWith(t, "../../models")
	features, sequence := aCustomer()
	require.Len(t, c.Serving(), 7)
	for _, contract := range c.Serving() {
		if contract.Name == messages.Ranker { // it scores no customers
			continue
		}
		e, err := inference.Explain(t.Context(), contract, features, sequence, c.Infer)
		if contract.Outputs[0].Kind == inference.SegmentID {
			require.Error(t, err)
			continue
		}
		require.NoError(t, err, contract.Name)
		require.NotEmpty(t, e.Contributions)
		sum := e.Baseline
		for _, p := range e.Contributions {
			sum += p.Value
		}
		require.InDelta(t, e.Value, sum, 1e-4, contract.Name)
	}
}

// BenchmarkExplain measures the latency of single explanations.
func BenchmarkExplain(b *testing.B) {
	c := startCheckout(b)
	features, sequence := aCustomer()
	for _, model := range []string{"churn_risk", "purchase_prediction", "purchase_sequence"} {
		b.Run(model, func(b *testing.B) {
			contract := c.contract(b, model)
			waits := make([]time.Duration, 0, b.N)
			for b.Loop() {
				start := time.Now()
				_, err := inference.Explain(b.Context(), contract, features, sequence, c.Infer)
				require.NoError(b, err)
				waits = append(waits, time.Since(start))
			}
			report(b, waits)
		})
	}
	// With continuous requests for 512 rows and all models.
	b.Run("churn_risk beside shards", func(b *testing.B) {
		contract := c.contract(b, "churn_risk")
		shards := messages.ScoreRequest{Rows: 512, Features: slices.Repeat(features, 512), Sequences: slices.Repeat(sequence, 512)}
		ended := make(chan struct{})
		shards.Reply = func(messages.ScoreReply) {
			if b.Context().Err() != nil || !c.Score(&shards) {
				close(ended)
			}
		}
		require.True(b, c.Score(&shards))
		waits := make([]time.Duration, 0, b.N)
		for b.Loop() {
			start := time.Now()
			_, err := inference.Explain(b.Context(), contract, features, sequence, c.Infer)
			require.NoError(b, err)
			waits = append(waits, time.Since(start))
		}
		report(b, waits)
		b.Cleanup(func() { <-ended })
	})
	// The cost of explaining single days of a sequence: as many rows as for ten features.
	b.Run("purchase_sequence by days", func(b *testing.B) {
		rows := slices.Repeat(sequence, 1<<10)
		waits := make([]time.Duration, 0, b.N)
		for b.Loop() {
			start := time.Now()
			_, err := c.Infer(b.Context(), messages.ScoreRequest{Rows: 1 << 10, Sequences: rows, Model: "purchase_sequence", Synthetic: true})
			require.NoError(b, err)
			waits = append(waits, time.Since(start))
		}
		report(b, waits)
	})
}

func report(b *testing.B, waits []time.Duration) {
	b.Helper()
	slices.Sort(waits)
	at := func(share float64) float64 {
		i := min(int(math.Ceil(share*float64(len(waits))))-1, len(waits)-1)
		return waits[max(i, 0)].Seconds() * 1e3
	}
	b.ReportMetric(at(.5), "p50-ms")
	b.ReportMetric(at(.99), "p99-ms")
}

// BenchmarkProtocol compares calls of the device with calls by gRPC over loopback.
func BenchmarkProtocol(b *testing.B) {
	c := startCheckout(b)
	metrics := oip.NewMetrics(nil)
	server := grpc.NewServer()
	inferencev2.RegisterGRPCInferenceServiceServer(server, &oip.Server{Backend: c, Metrics: metrics})
	l, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // listens at once
	require.NoError(b, err)
	local.ServeGRPC(b, server, l)
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, conn.Close()) })
	client := oip.NewClient(conn)
	features, sequence := aCustomer()
	for _, rows := range []int{1, 64, 1024} {
		for _, model := range []string{"purchase_prediction", "purchase_sequence"} {
			r := messages.ScoreRequest{Rows: rows, Features: slices.Repeat(features, rows), Sequences: slices.Repeat(sequence, rows), Model: model}
			for way, score := range map[string]func(context.Context, messages.ScoreRequest) (messages.ModelScores, error){"device": c.Infer, "grpc": client.Score} {
				b.Run(fmt.Sprintf("%s/%d/%s", model, rows, way), func(b *testing.B) {
					waits := make([]time.Duration, 0, b.N)
					for b.Loop() {
						start := time.Now()
						_, err := score(b.Context(), r)
						require.NoError(b, err)
						waits = append(waits, time.Since(start))
					}
					report(b, waits)
				})
			}
		}
	}
}
