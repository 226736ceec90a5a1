package oip

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/actors/audiences/expression"
	"footfall/inference"
	"footfall/messages"
	pb "footfall/messages/inferencev2"
)

// Client scores rows on an inference server: another node, or any server whose models have the same
// names and inputs. It may be used from several goroutines.
//
// The client reads the metadata of a model once and compares them with the rows of customers. It
// reads them again after the server has refused a request that matched them.
type Client struct {
	conn grpc.ClientConnInterface
	stub pb.GRPCInferenceServiceClient

	mu     sync.Mutex
	models map[[2]string]*metadata // by name and requested version
}

// metadata describes a model of a server.
type metadata struct {
	inputs []string
	// features picks the features that the model reads.
	features *inference.Picker
	// version is the version that reads these features. Requests name it, because the next version
	// may read other features.
	version  string
	output   string
	versions []string
}

// maxRowsSent limits the rows of a call: within the limits of every server, and enough for a batch.
const maxRowsSent = 1024

// NewClient returns a client for a connection, which the caller closes.
func NewClient(conn grpc.ClientConnInterface) *Client {
	return &Client{conn: conn, stub: pb.NewGRPCInferenceServiceClient(conn), models: map[[2]string]*metadata{}}
}

// Ready reports whether the server is ready.
func (c *Client) Ready(ctx context.Context) (bool, error) {
	r, err := c.stub.ServerReady(ctx, &pb.ServerReadyRequest{})
	return r.GetReady(), fromStatus(err, "", "")
}

// Score returns the scores of the model that the request names, all from the version in the result.
// It ignores Reply.
//
// It returns a [*inference.RequestError], a [*inference.NotServingError], [inference.ErrBusy], a
// [*ServerError] for an invalid response, or another gRPC status unchanged.
func (c *Client) Score(ctx context.Context, r messages.ScoreRequest) (messages.ModelScores, error) {
	if r.Model == "" || r.Rows < 1 {
		return messages.ModelScores{}, &inference.RequestError{Field: "model, rows", Reason: "a model and at least one row are needed"}
	}
	scores, err := c.score(ctx, r)
	if isNotServing(err) && r.Version == "" {
		// The version that scored the first rows was replaced meanwhile, or the model is new: use
		// the version that serves now.
		return c.score(ctx, r)
	}
	return scores, err
}

// score is one attempt of Score.
func (c *Client) score(ctx context.Context, r messages.ScoreRequest) (messages.ModelScores, error) {
	m, err := c.model(ctx, r.Model, r.Version)
	if err != nil {
		return messages.ModelScores{}, err
	}
	if err := m.features.Check(&r); err != nil {
		return messages.ModelScores{}, err
	}
	for _, in := range m.inputs {
		if have, want := len(matrix(r, in)), r.Rows*inference.RowWidth(&r, in); have != want {
			return messages.ModelScores{}, &inference.RequestError{Field: in, Reason: fmt.Sprintf("has %d values, where %d rows have %d", have, r.Rows, want)}
		}
	}
	scores := messages.ModelScores{Model: r.Model, Version: r.Version, Values: make([]float32, 0, r.Rows)}
	for from := 0; from < r.Rows; from += maxRowsSent {
		to := min(from+maxRowsSent, r.Rows)
		response, err := c.stub.ModelInfer(ctx, c.request(m, r, cmp.Or(scores.Version, m.version), from, to))
		if err != nil {
			c.invalidate(r.Model, r.Version, err)
			return messages.ModelScores{}, fromStatus(err, r.Model, scores.Version)
		}
		if err := m.read(response, to-from, &scores); err != nil {
			return messages.ModelScores{}, &ServerError{r.Model, err.Error()}
		}
	}
	return scores, nil
}

// ServerError reports an invalid response of a server.
type ServerError struct{ Model, Reason string }

func (e *ServerError) Error() string {
	return fmt.Sprintf("oip: invalid response for %s: %s", e.Model, e.Reason)
}

func matrix(r messages.ScoreRequest, input string) []float32 {
	_, values := inference.MatrixOf(&r, input)
	return values
}

// shape returns the shape of an input.
func (m *metadata) shape(input string, rows int) []int64 {
	switch input {
	case inference.Features:
		return []int64{int64(rows), int64(m.features.Len())}
	case inference.Candidates:
		return []int64{int64(rows), int64(inference.Width(input))}
	default:
		return []int64{int64(rows), inference.SequenceDays, int64(len(inference.Columns(input)))}
	}
}

// model returns the metadata of a model, from the cache if possible.
func (c *Client) model(ctx context.Context, name, version string) (*metadata, error) {
	key := [2]string{name, version}
	c.mu.Lock()
	m := c.models[key]
	c.mu.Unlock()
	if m != nil {
		return m, nil
	}
	meta, err := c.stub.ModelMetadata(ctx, &pb.ModelMetadataRequest{Name: name, Version: version})
	if err != nil {
		return nil, fromStatus(err, name, version)
	}
	m = &metadata{versions: meta.GetVersions()}
	features := inference.Columns(inference.Features) // the default for a model that names none
	if names := meta.GetProperties()[inference.Features]; names != "" {
		features = strings.Split(names, ",")
		if version == "" && len(m.versions) > 0 {
			m.version = m.versions[0] // nodes name the one that serves first
		}
	}
	if names := meta.GetProperties()[inference.Candidates]; names != "" && names != strings.Join(inference.Columns(inference.Candidates), ",") {
		return nil, &ServerError{name, "its candidates have other features than this version of Footfall sends"}
	}
	defined, err := expressionsOf(features, meta.GetProperties())
	if err != nil {
		return nil, &ServerError{name, err.Error()}
	}
	if m.features, err = inference.NewPicker(features, defined); err != nil {
		return nil, &ServerError{name, fmt.Sprintf("it reads %.80s", err)}
	}
	for _, in := range meta.GetInputs() {
		input := in.GetName()
		if input != inference.Features && input != inference.Sequence && input != inference.Candidates {
			return nil, &ServerError{name, fmt.Sprintf("its input is %.80q, but rows have %s and %s", input, inference.Features, inference.Sequence)}
		}
		if want := m.shape(input, -1); in.GetDatatype() != fp32 || !slices.Equal(in.GetShape(), want) {
			return nil, &ServerError{name, fmt.Sprintf("its %s is %.20s %s, but rows are %s %v", input, in.GetDatatype(), formatShape(in.GetShape()), fp32, want)}
		}
		m.inputs = append(m.inputs, input)
	}
	if len(m.inputs) == 0 || len(meta.GetOutputs()) != 1 {
		return nil, &ServerError{name, fmt.Sprintf("it has %d inputs and %d outputs, but needs one output", len(m.inputs), len(meta.GetOutputs()))}
	}
	m.output = meta.GetOutputs()[0].GetName()
	c.mu.Lock()
	defer c.mu.Unlock()
	// Callers choose the names, so the map must be bounded.
	if len(c.models) >= 1024 {
		clear(c.models)
	}
	c.models[key] = m
	return m, nil
}

// expressionsOf returns the expression features that the properties of a model define.
func expressionsOf(features []string, properties map[string]string) (defined inference.ExpressionFeatures, err error) {
	for _, name := range features {
		text, ok := properties[expressionProperty+name]
		if !ok {
			continue
		}
		missing, err := strconv.ParseFloat(properties[missingProperty+name], 32)
		if err != nil || math.IsNaN(missing) || math.IsInf(missing, 0) {
			return nil, fmt.Errorf("its property %s%.80s is not a finite number", missingProperty, name)
		}
		if _, err := expression.Feature(text); err != nil {
			return nil, fmt.Errorf("its property %s%.80s: %w", expressionProperty, name, err)
		}
		defined = append(defined, inference.ExpressionFeature{Name: name, Expression: text, Missing: float32(missing)})
	}
	return defined, nil
}

// expressions returns the expression features of a model, if its metadata are cached.
func (c *Client) expressions(name, version string) []messages.FeatureExpression {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m := c.models[[2]string{name, version}]; m != nil {
		return m.features.Expressions()
	}
	return nil
}

// invalidate drops the metadata of a model after an error that suggests that they have changed.
func (c *Client) invalidate(name, version string, err error) {
	switch status.Code(err) {
	case codes.NotFound, codes.InvalidArgument:
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.models, [2]string{name, version})
	default:
	}
}

// request makes the request for some of the rows. Once a version has scored some, it must score the
// rest.
func (c *Client) request(m *metadata, r messages.ScoreRequest, version string, from, to int) *pb.ModelInferRequest {
	q := &pb.ModelInferRequest{ModelName: r.Model, ModelVersion: version}
	for _, in := range m.inputs {
		w := inference.RowWidth(&r, in)
		values := matrix(r, in)[from*w : to*w]
		if in == inference.Features {
			values = m.features.Pick(nil, &r, from, to)
		}
		q.Inputs = append(q.Inputs, &pb.ModelInferRequest_InferInputTensor{Name: in, Datatype: fp32, Shape: m.shape(in, to-from)})
		q.RawInputContents = append(q.RawInputContents, appendRaw(make([]byte, 0, 4*len(values)), values))
	}
	q.Outputs = []*pb.ModelInferRequest_InferRequestedOutputTensor{{Name: m.output}}
	return q
}

// read appends the scores of a response. Servers without versions name none.
func (m *metadata) read(r *pb.ModelInferResponse, rows int, into *messages.ModelScores) error {
	version := r.GetModelVersion()
	if version == "" && into.Version == "" && len(m.versions) == 1 {
		version = m.versions[0]
	}
	switch {
	case into.Version == "":
		into.Version = version
	case version != "" && version != into.Version:
		return fmt.Errorf("it is from version %.80q, but %q was requested", version, into.Version)
	}
	i := slices.IndexFunc(r.GetOutputs(), func(t *pb.ModelInferResponse_InferOutputTensor) bool { return t.GetName() == m.output })
	if i < 0 {
		return fmt.Errorf("it has no output %q", m.output)
	}
	out := r.GetOutputs()[i]
	if s := out.GetShape(); len(s) == 0 || s[0] != int64(rows) || len(s) > 2 || len(s) == 2 && s[1] != 1 {
		return fmt.Errorf("its output has shape %s, but needs one value for each of %d rows", formatShape(s), rows)
	}
	values, err := elements(out, r.GetRawOutputContents(), i, rows)
	if err != nil {
		return err
	}
	for row, v := range values {
		if d := float64(v); math.IsNaN(d) || math.IsInf(d, 0) {
			return fmt.Errorf("the value of row %d is %v, not a finite number", row, v)
		}
	}
	into.Values = append(into.Values, values...)
	return nil
}

// elements reads the i-th output, which must have count elements.
func elements(out *pb.ModelInferResponse_InferOutputTensor, raw [][]byte, i, count int) ([]float32, error) {
	values := make([]float32, count)
	size := map[string]int{fp32: 4, fp64: 8, i32: 4, i64: 8}[out.GetDatatype()]
	if size == 0 {
		return nil, fmt.Errorf("its output has the datatype %.20q", out.GetDatatype())
	}
	if len(raw) > 0 {
		if i >= len(raw) || len(raw[i]) != size*count {
			return nil, fmt.Errorf("its raw output does not hold %d elements of %d bytes", count, size)
		}
		for j := range values {
			b := raw[i][size*j:]
			switch out.GetDatatype() {
			case fp32:
				values[j] = math.Float32frombits(binary.LittleEndian.Uint32(b))
			case fp64:
				values[j] = float32(math.Float64frombits(binary.LittleEndian.Uint64(b)))
			case i32:
				values[j] = float32(int32(binary.LittleEndian.Uint32(b)))
			default:
				values[j] = float32(int64(binary.LittleEndian.Uint64(b)))
			}
		}
		return values, nil
	}
	var ok bool
	switch c := out.GetContents(); out.GetDatatype() {
	case fp32:
		ok = widen(values, c.GetFp32Contents())
	case fp64:
		ok = widen(values, c.GetFp64Contents())
	case i32:
		ok = widen(values, c.GetIntContents())
	default:
		ok = widen(values, c.GetInt64Contents())
	}
	if !ok {
		return nil, fmt.Errorf("its output does not hold %d elements", count)
	}
	return values, nil
}

func widen[N float32 | float64 | int32 | int64](into []float32, from []N) bool {
	if len(from) != len(into) {
		return false
	}
	for i, v := range from {
		into[i] = float32(v)
	}
	return true
}

// fromStatus returns the error for a status.
func fromStatus(err error, model, version string) error {
	switch status.Code(err) {
	case codes.OK:
		return nil
	case codes.NotFound:
		return &inference.NotServingError{Model: model, Version: version}
	case codes.ResourceExhausted:
		return fmt.Errorf("%w (%w)", inference.ErrBusy, err)
	default:
		return fmt.Errorf("oip: %w", err)
	}
}
