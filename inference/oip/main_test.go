package oip

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"footfall/deploy/local"
	"footfall/inference"
	"footfall/messages"
	pb "footfall/messages/inferencev2"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// models is a backend that scores a row with a hundredth of the sum of its first values; a segment
// is the sum itself.
type models struct {
	mu      sync.Mutex
	loading bool
	serving []*inference.Contract
	// before is called before each run, without the lock. Its error is returned.
	before func(messages.ScoreRequest) error
	asked  []messages.ScoreRequest
}

const maxRows = 2000

func contract(name string, version int, kind inference.Kind, inputs ...string) *inference.Contract {
	c := &inference.Contract{Name: name, Version: version, Outputs: []inference.Output{{Name: "p", Tensor: "output_0", Shape: []int{-1, 1}, Kind: kind}}}
	for _, in := range inputs {
		input := inference.Input{Name: in, Tensor: "x", Shape: []int{-1, 10}, Features: inference.Columns(in)}
		if in == inference.Sequence {
			input.Shape = []int{-1, 10, 5}
		} else {
			input.Features = input.Features[:10]
		}
		c.Inputs = append(c.Inputs, input)
	}
	return c
}

func someModels() *models {
	return &models{serving: []*inference.Contract{
		contract("both", 1, inference.Probability, inference.Features, inference.Sequence),
		contract("dense", 3, inference.Probability, inference.Features),
		contract("dense", 2, inference.Probability, inference.Features),
		contract("groups", 1, inference.SegmentID, inference.Features),
		contract("lstm", 1, inference.Probability, inference.Sequence),
	}}
}

func (m *models) Ready() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.loading
}

func (m *models) MaxRows() int { return maxRows }

func (m *models) Serving() []*inference.Contract {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.loading {
		return nil
	}
	return m.serving
}

func (m *models) set(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

func (m *models) Infer(_ context.Context, r messages.ScoreRequest) (messages.ModelScores, error) {
	m.mu.Lock()
	m.asked = append(m.asked, r)
	before := m.before
	m.mu.Unlock()
	if before != nil {
		if err := before(r); err != nil {
			return messages.ModelScores{}, err
		}
	}
	for _, c := range m.Serving() {
		if c.Name != r.Model || c.VersionString() != r.Version {
			continue
		}
		s := messages.ModelScores{Model: r.Model, Version: r.Version, Values: make([]float32, r.Rows)}
		for row := range s.Values {
			for _, in := range c.Inputs {
				v := matrix(r, in.Name)
				s.Values[row] += v[row*len(v)/r.Rows]
			}
			if c.Outputs[0].Kind == inference.Probability {
				s.Values[row] /= 100
			}
		}
		return s, nil
	}
	return messages.ModelScores{}, &inference.NotServingError{Model: r.Model, Version: r.Version}
}

// rows returns a request with the values in the first columns.
func rows(model string, values ...float32) messages.ScoreRequest {
	r := messages.ScoreRequest{Model: model, Rows: len(values), Features: make([]float32, inference.Width(inference.Features)*len(values)), Sequences: make([]float32, 50*len(values))}
	for i, v := range values {
		r.Features[i*inference.Width(inference.Features)], r.Sequences[i*50] = v, v
	}
	return r
}

// read returns the features that the models read, as clients send them.
func read(rows []float32) []float32 {
	p, err := inference.NewPicker(inference.Columns(inference.Features)[:10], nil)
	if err != nil {
		panic(err)
	}
	return p.Pick(nil, &messages.ScoreRequest{Features: rows}, 0, len(rows)/inference.Width(inference.Features))
}

// served is a server with both transports.
type served struct {
	*models
	server *Server
	conn   *grpc.ClientConn
	stub   pb.GRPCInferenceServiceClient
	url    string
	reg    *prometheus.Registry
}

func serve(tb testing.TB, m *models) *served {
	tb.Helper()
	reg := prometheus.NewPedanticRegistry()
	metrics := NewMetrics(reg)
	s := &Server{Backend: m, Version: "v-test", Timeout: time.Minute, Metrics: metrics}
	h := &Handler{Server: s, Log: slog.New(slog.DiscardHandler), Body: func(w http.ResponseWriter, r *http.Request) ([]byte, func(), error) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 4<<20))
		return body, func() {}, err
	}}
	web := httptest.NewServer(h.Mux())
	tb.Cleanup(web.Close)
	conn := dial(tb, s)
	return &served{models: m, server: s, conn: conn, stub: pb.NewGRPCInferenceServiceClient(conn), url: web.URL, reg: reg}
}

// dial serves any implementation of the protocol and returns a connection to it.
func dial(tb testing.TB, impl pb.GRPCInferenceServiceServer) *grpc.ClientConn {
	tb.Helper()
	server := grpc.NewServer(grpc.MaxRecvMsgSize(16 << 20))
	pb.RegisterGRPCInferenceServiceServer(server, impl)
	pipe := bufconn.Listen(1 << 20)
	local.ServeGRPC(tb, server, pipe)
	conn, err := grpc.NewClient("passthrough:///server", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return pipe.DialContext(ctx) }))
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, conn.Close()) })
	return conn
}
