package oip

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/behavior"
	"footfall/inference"
	"footfall/messages"
	pb "footfall/messages/inferencev2"
)

// The client gets the scores that the server's backend computes.
func TestClient(t *testing.T) {
	s := serve(t, someModels())
	c := NewClient(s.conn)
	ready, err := c.Ready(t.Context())
	require.NoError(t, err)
	require.True(t, ready)

	for model, want := range map[string]messages.ModelScores{
		"dense":  {Model: "dense", Version: "3", Values: []float32{.5, .25}},
		"lstm":   {Model: "lstm", Version: "1", Values: []float32{.5, .25}},
		"both":   {Model: "both", Version: "1", Values: []float32{1, .5}},
		"groups": {Model: "groups", Version: "1", Values: []float32{50, 25}},
	} {
		have, err := c.Score(t.Context(), rows(model, 50, 25))
		require.NoError(t, err)
		require.Equal(t, want, have)
	}
	old := rows("dense", 1)
	old.Version = "2"
	have, err := c.Score(t.Context(), old)
	require.NoError(t, err)
	require.Equal(t, "2", have.Version)

	_, err = c.Score(t.Context(), rows("gpt", 7))
	var none *inference.NotServingError
	require.ErrorAs(t, err, &none)
}

// Many rows are sent in parts; all scores come from one version.
func TestClientParts(t *testing.T) {
	s := serve(t, someModels())
	c := NewClient(s.conn)
	values := make([]float32, 3*maxRowsSent+7)
	want := make([]float32, len(values))
	for i := range values {
		values[i] = float32(i % 100)
		want[i] = values[i] / 100
	}
	have, err := c.Score(t.Context(), rows("dense", values...))
	require.NoError(t, err)
	require.Equal(t, want, have.Values)
	require.Len(t, s.asked, 4)

	// The version is replaced after two parts: the new one scores all rows.
	s.set(func() {
		parts := 0
		s.before = func(messages.ScoreRequest) error {
			if parts++; parts == 3 {
				s.set(func() {
					s.serving = []*inference.Contract{contract("dense", 9, inference.Probability, inference.Features)}
				})
			}
			return nil
		}
	})
	have, err = c.Score(t.Context(), rows("dense", values...))
	require.NoError(t, err)
	require.Equal(t, "9", have.Version)
	require.Equal(t, want, have.Values)
}

func TestClientErrors(t *testing.T) {
	s := serve(t, someModels())
	c := NewClient(s.conn)
	var bad *inference.RequestError
	for _, r := range []messages.ScoreRequest{{Model: "dense"}, {Rows: 1}, {Model: "dense", Rows: 1, Features: make([]float32, 9)}, {Model: "lstm", Rows: 1, Features: make([]float32, inference.Width(inference.Features))}} {
		_, err := c.Score(t.Context(), r)
		require.ErrorAs(t, err, &bad)
	}
	s.set(func() { s.before = func(messages.ScoreRequest) error { return inference.ErrBusy } })
	_, err := c.Score(t.Context(), rows("dense", 1))
	require.ErrorIs(t, err, inference.ErrBusy)
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	s.set(func() { s.before = nil })
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = c.Score(gone, rows("dense", 1))
	require.Equal(t, codes.Canceled, status.Code(err))

	// After a model's inputs have changed, the client reads its metadata again.
	s.set(func() {
		s.serving = []*inference.Contract{contract("dense", 4, inference.Probability, inference.Features, inference.Sequence)}
	})
	have, err := c.Score(t.Context(), rows("dense", 1))
	require.NoError(t, err)
	require.Equal(t, []float32{.02}, have.Values)
}

func TestClientFromManyGoroutines(t *testing.T) {
	s := serve(t, someModels())
	c := NewClient(s.conn)
	var wg sync.WaitGroup
	for i := range 16 {
		wg.Go(func() {
			for range 20 {
				for _, model := range []string{"dense", "lstm"} {
					have, err := c.Score(t.Context(), rows(model, float32(i)))
					if err != nil || have.Values[0] != float32(i)/100 {
						t.Errorf("%s %d: %v, %v", model, i, have, err)
						return
					}
				}
			}
		})
	}
	wg.Wait()
}

// foreign is another implementation of the protocol, possibly with invalid responses.
type foreign struct {
	pb.UnimplementedGRPCInferenceServiceServer
	meta   *pb.ModelMetadataResponse
	answer *pb.ModelInferResponse
}

func (f *foreign) ModelMetadata(context.Context, *pb.ModelMetadataRequest) (*pb.ModelMetadataResponse, error) {
	return f.meta, nil
}

func (f *foreign) ModelInfer(context.Context, *pb.ModelInferRequest) (*pb.ModelInferResponse, error) {
	return f.answer, nil
}

func tensorOf(name, datatype string, shape ...int64) *pb.ModelMetadataResponse_TensorMetadata {
	return &pb.ModelMetadataResponse_TensorMetadata{Name: name, Datatype: datatype, Shape: shape}
}

func TestClientOfOtherServers(t *testing.T) {
	f := &foreign{}
	conn := dial(t, f)
	c := NewClient(conn)
	width := inference.Width(inference.Features) // a model that names no features reads all
	meta := func() *pb.ModelMetadataResponse {
		return &pb.ModelMetadataResponse{
			Name: "m", Versions: []string{"7"}, Inputs: []*pb.ModelMetadataResponse_TensorMetadata{tensorOf("features", "FP32", -1, int64(width))},
			Outputs: []*pb.ModelMetadataResponse_TensorMetadata{tensorOf("y", "FP64", -1)},
		}
	}
	out := func(datatype string, contents *pb.InferTensorContents, shape ...int64) *pb.ModelInferResponse {
		return &pb.ModelInferResponse{Outputs: []*pb.ModelInferResponse_InferOutputTensor{{Name: "x"}, {Name: "y", Datatype: datatype, Shape: shape, Contents: contents}}}
	}
	raw := func(datatype string, b []byte) *pb.ModelInferResponse {
		r := out(datatype, nil, 2, 1)
		r.RawOutputContents = [][]byte{nil, b}
		return r
	}
	le := binary.LittleEndian
	good := map[string]*pb.ModelInferResponse{
		"FP32":      out("FP32", &pb.InferTensorContents{Fp32Contents: []float32{1, -2}}, 2, 1),
		"FP64":      out("FP64", &pb.InferTensorContents{Fp64Contents: []float64{1, -2}}, 2),
		"INT32":     out("INT32", &pb.InferTensorContents{IntContents: []int32{1, -2}}, 2, 1),
		"INT64":     out("INT64", &pb.InferTensorContents{Int64Contents: []int64{1, -2}}, 2, 1),
		"raw FP32":  raw("FP32", bytesOf(1, -2)),
		"raw FP64":  raw("FP64", le.AppendUint64(le.AppendUint64(nil, math.Float64bits(1)), math.Float64bits(-2))),
		"raw INT32": raw("INT32", le.AppendUint32(le.AppendUint32(nil, 1), math.MaxUint32-1)),
		"raw INT64": raw("INT64", le.AppendUint64(le.AppendUint64(nil, 1), math.MaxUint64-1)),
	}
	f.meta = meta()
	for name, answer := range good {
		f.answer = answer
		have, err := c.Score(t.Context(), rows("m", 1, 2))
		require.NoError(t, err, name)
		require.Equal(t, messages.ModelScores{Model: "m", Version: "7", Values: []float32{1, -2}}, have, name)
	}

	var unusable *ServerError
	for want, answer := range map[string]*pb.ModelInferResponse{
		`its output has shape [3 1], but needs one value for each of 2 rows`: out("FP32", &pb.InferTensorContents{Fp32Contents: make([]float32, 3)}, 3, 1),
		`its output has shape [2 2], but`:                                    out("FP32", &pb.InferTensorContents{Fp32Contents: make([]float32, 4)}, 2, 2),
		`its output has shape [2 1 1], but`:                                  out("FP32", &pb.InferTensorContents{Fp32Contents: make([]float32, 2)}, 2, 1, 1),
		`its output has shape [], but`:                                       out("FP32", &pb.InferTensorContents{Fp32Contents: make([]float32, 2)}),
		`its output does not hold 2 elements`:                                out("FP32", &pb.InferTensorContents{Fp32Contents: make([]float32, 1)}, 2, 1),
		`its output has the datatype "BYTES"`:                                out("BYTES", &pb.InferTensorContents{}, 2, 1),
		`its raw output does not hold 2 elements of 4 bytes`:                 raw("FP32", make([]byte, 9)),
		`its raw output does not hold 2 elements of 8 bytes`:                 raw("FP64", make([]byte, 8)),
		`the value of row 1 is NaN, not a finite number`:                     out("FP32", &pb.InferTensorContents{Fp32Contents: []float32{0, float32(math.NaN())}}, 2, 1),
		`the value of row 0 is +Inf, not a finite number`:                    out("FP64", &pb.InferTensorContents{Fp64Contents: []float64{1e300, 0}}, 2, 1),
		`it is from version "6", but "7" was requested`:                      {ModelVersion: "6"},
		`it has no output "y"`:                                               {ModelVersion: "7"},
	} {
		f.answer = answer
		r := rows("m", 1, 2)
		r.Version = "7"
		_, err := c.Score(t.Context(), r)
		require.ErrorAs(t, err, &unusable, want)
		require.ErrorContains(t, err, want)
	}

	for want, change := range map[string]func(*pb.ModelMetadataResponse){
		`its input is "images", but rows have features and sequence`:                     func(m *pb.ModelMetadataResponse) { m.Inputs[0].Name = "images" },
		fmt.Sprintf("its features is FP16 [-1 %d], but rows are FP32 [-1 %[1]d]", width): func(m *pb.ModelMetadataResponse) { m.Inputs[0].Datatype = "FP16" },
		fmt.Sprintf("its features is FP32 [-1 9], but rows are FP32 [-1 %d]", width):     func(m *pb.ModelMetadataResponse) { m.Inputs[0].Shape[1] = 9 },
		`it has 0 inputs and 1 outputs`:                                                  func(m *pb.ModelMetadataResponse) { m.Inputs = nil },
		`it has 1 inputs and 2 outputs`: func(m *pb.ModelMetadataResponse) {
			m.Outputs = append(m.Outputs, m.Outputs[0])
		},
	} {
		f.meta = meta()
		change(f.meta)
		_, err := NewClient(conn).Score(t.Context(), rows("m", 1))
		require.ErrorAs(t, err, &unusable)
		require.ErrorContains(t, err, want)
	}
}

// A model may read any features.
func TestClientPicksFeatures(t *testing.T) {
	other := contract("dense", 4, inference.Probability, inference.Features)
	other.Inputs[0].Shape, other.Inputs[0].Features = []int{-1, 3}, []string{"log_away", "recency_days", "overdue"}
	m := someModels()
	m.serving = []*inference.Contract{other}
	s := serve(t, m)
	c := NewClient(s.conn)
	q := rows("dense", 10, 20)
	q.Features[behavior.FeatureIndex("log_away")] = 5
	have, err := c.Score(t.Context(), q)
	require.NoError(t, err)
	require.Equal(t, "4", have.Version)
	require.Equal(t, q.Features[behavior.RecencyDays], s.asked[0].Features[behavior.RecencyDays])
	require.Equal(t, float32(5), s.asked[0].Features[behavior.FeatureIndex("log_away")])

	// The next version reads as many features, but others.
	next := contract("dense", 5, inference.Probability, inference.Features)
	next.Inputs[0].Shape, next.Inputs[0].Features = []int{-1, 3}, []string{"recency_days", "log_away", "overdue"}
	s.set(func() { s.serving = []*inference.Contract{next} })
	have, err = c.Score(t.Context(), q)
	require.NoError(t, err)
	require.Equal(t, "5", have.Version)
	require.Equal(t, float32(5), s.asked[1].Features[behavior.FeatureIndex("log_away")])
}
