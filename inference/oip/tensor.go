package oip

import (
	"encoding/binary"
	"fmt"
	"math"

	"footfall/inference"
	"footfall/messages"
	pb "footfall/messages/inferencev2"
)

// The supported datatypes. The server reads FP32 and writes FP32 and INT32; the client reads all of
// them.
const (
	fp32 = "FP32"
	fp64 = "FP64"
	i32  = "INT32"
	i64  = "INT64"
)

// datatypeOf returns the datatype of an output.
func datatypeOf(k inference.Kind) string {
	if k == inference.SegmentID {
		return i32
	}
	return fp32
}

func shapeOf(shape []int) []int64 {
	s := make([]int64, len(shape))
	for i, n := range shape {
		s[i] = int64(n)
	}
	return s
}

// tensor is an undecoded input.
type tensor struct {
	name, datatype string
	shape          []int64
	// values returns the elements, which must be count many. Errors do not name the field.
	values func(count int) ([]float32, error)
}

// inferRequest is a decoded request, not yet checked against a contract.
type inferRequest struct {
	model, version string
	inputs         []tensor
	// outputs are the requested outputs; none means all.
	outputs []string
}

// bind checks the request against a contract and returns the rows to score.
func (q *inferRequest) bind(c *inference.Contract, maxRows int) (*messages.ScoreRequest, error) {
	r := &messages.ScoreRequest{Model: c.Name, Version: c.VersionString()}
	taken := map[string]bool{}
	for i, in := range q.inputs {
		field := fmt.Sprintf("inputs[%d]", i)
		want := input(c, in.name)
		if want == nil {
			return nil, invalidArgument(field+".name", "%s has no input %.80q; it has %s", c.Name, in.name, list(names(c)))
		}
		if taken[in.name] {
			return nil, invalidArgument(field+".name", "%q is a duplicate", in.name)
		}
		taken[in.name] = true
		if in.datatype != fp32 {
			return nil, invalidArgument(field+".datatype", "is %.80q, but %s of %s is %s", in.datatype, in.name, c.Name, fp32)
		}
		if !shapeMatches(in.shape, want.Shape) {
			return nil, invalidArgument(field+".shape", "is %v, but %s of %s is %v", formatShape(in.shape), in.name, c.Name, want.Shape)
		}
		switch rows := in.shape[0]; {
		case rows < 1 || rows > int64(maxRows):
			return nil, invalidArgument(field+".shape", "has %d rows: 1 to %d are possible", rows, maxRows)
		case r.Rows != 0 && rows != int64(r.Rows):
			return nil, invalidArgument(field+".shape", "has %d rows, but %s has %d", rows, q.inputs[0].name, r.Rows)
		default:
			r.Rows = int(rows)
		}
		width := want.Width()
		values, err := in.values(r.Rows * width)
		if err != nil {
			return nil, invalidArgument(field+".data", "%s", err)
		}
		for j, v := range values {
			if d := float64(v); math.IsNaN(d) || math.IsInf(d, 0) {
				return nil, invalidArgument(field+".data", "row %d: %s is %v, not a finite number", j/width, want.Features[j%len(want.Features)], v)
			}
		}
		switch in.name {
		case inference.Sequence:
			r.Sequences = values
		case inference.Candidates:
			r.Candidates = values
		default:
			features, err := inference.NewPicker(want.Features, c.Expressions)
			if err != nil {
				return nil, invalidArgument(field, "%s", err)
			}
			features.Place(r, values)
		}
	}
	for _, in := range c.Inputs {
		if !taken[in.Name] {
			return nil, invalidArgument("inputs", "%s is missing, but %s reads it", in.Name, c.Name)
		}
	}
	for i, name := range q.outputs {
		if name != c.Outputs[0].Name {
			return nil, invalidArgument(fmt.Sprintf("outputs[%d].name", i), "%s has no output %.80q; it has %s", c.Name, name, c.Outputs[0].Name)
		}
		if i > 0 {
			return nil, invalidArgument(fmt.Sprintf("outputs[%d].name", i), "%q is a duplicate", name)
		}
	}
	return r, nil
}

func input(c *inference.Contract, name string) *inference.Input {
	for i := range c.Inputs {
		if c.Inputs[i].Name == name {
			return &c.Inputs[i]
		}
	}
	return nil
}

func names(c *inference.Contract) []string {
	all := make([]string, len(c.Inputs))
	for i, in := range c.Inputs {
		all[i] = in.Name
	}
	return all
}

// shapeMatches reports whether a shape is the shape of the contract, except for the rows.
func shapeMatches(shape []int64, want []int) bool {
	if len(shape) != len(want) {
		return false
	}
	for i, n := range want[1:] {
		if shape[i+1] != int64(n) {
			return false
		}
	}
	return true
}

// formatShape formats a shape for errors; clients may send shapes of any length.
func formatShape(shape []int64) string {
	if len(shape) > 8 {
		return fmt.Sprintf("of %d dimensions", len(shape))
	}
	return fmt.Sprint(shape)
}

// inferResponse has the scores of a request.
type inferResponse struct {
	contract *inference.Contract
	values   []float32
}

// output returns the description of the output tensor.
func (r *inferResponse) output() (name, datatype string, shape []int64) {
	out := r.contract.Outputs[0]
	shape = shapeOf(out.Shape)
	shape[0] = int64(len(r.values))
	return out.Name, datatypeOf(out.Kind), shape
}

// raw returns the scores in binary.
func (r *inferResponse) raw() []byte {
	if r.contract.Outputs[0].Kind == inference.SegmentID {
		b := make([]byte, 0, 4*len(r.values))
		for _, v := range r.values {
			b = binary.LittleEndian.AppendUint32(b, uint32(int32(v)))
		}
		return b
	}
	return appendRaw(make([]byte, 0, 4*len(r.values)), r.values)
}

func appendRaw(b []byte, values []float32) []byte {
	for _, v := range values {
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(v))
	}
	return b
}

// fromRaw decodes a binary tensor of count FP32 elements.
func fromRaw(raw []byte, count int) ([]float32, error) {
	if len(raw) != 4*count {
		return nil, fmt.Errorf("has %d bytes, but the shape needs %d elements of 4 bytes", len(raw), count)
	}
	values := make([]float32, count)
	for i := range values {
		values[i] = math.Float32frombits(binary.LittleEndian.Uint32(raw[4*i:]))
	}
	return values, nil
}

// fromGRPC decodes a request, except for the contents of its tensors, which bind decodes.
func fromGRPC(r *pb.ModelInferRequest) (*inferRequest, error) {
	q := &inferRequest{model: r.GetModelName(), version: r.GetModelVersion()}
	raw := r.GetRawInputContents()
	if len(raw) > 0 && len(raw) != len(r.GetInputs()) {
		return nil, invalidArgument("raw_input_contents", "has %d elements, but inputs has %d: either all inputs are raw, or none", len(raw), len(r.GetInputs()))
	}
	if err := rejectUnsupported("parameters", keys(r.GetParameters())); err != nil {
		return nil, err
	}
	for i, in := range r.GetInputs() {
		if err := rejectUnsupported(fmt.Sprintf("inputs[%d].parameters", i), keys(in.GetParameters())); err != nil {
			return nil, err
		}
		t := tensor{name: in.GetName(), datatype: in.GetDatatype(), shape: in.GetShape()}
		contents := in.GetContents().GetFp32Contents()
		if len(raw) > 0 {
			if in.GetContents() != nil {
				return nil, invalidArgument(fmt.Sprintf("inputs[%d].contents", i), "is set beside raw_input_contents")
			}
			t.values = func(count int) ([]float32, error) { return fromRaw(raw[i], count) }
		} else {
			t.values = func(count int) ([]float32, error) {
				if len(contents) != count {
					return nil, fmt.Errorf("has %d elements in fp32_contents, but the shape needs %d", len(contents), count)
				}
				return contents, nil
			}
		}
		q.inputs = append(q.inputs, t)
	}
	for i, out := range r.GetOutputs() {
		if err := rejectUnsupported(fmt.Sprintf("outputs[%d].parameters", i), keys(out.GetParameters())); err != nil {
			return nil, err
		}
		q.outputs = append(q.outputs, out.GetName())
	}
	return q, nil
}

func keys[V any](parameters map[string]V) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		for key := range parameters {
			if !yield(key) {
				return
			}
		}
	}
}

// rejectUnsupported reports unsupported parameters that would change the meaning of a response. A
// server may ignore all others.
func rejectUnsupported(field string, parameters func(yield func(string) bool)) error {
	for key := range parameters {
		switch key {
		case "classification", "shared_memory_region", "sequence_id":
			return invalidArgument(field+"."+key, "is not supported")
		}
	}
	return nil
}

// grpc encodes the response.
func (r *inferResponse) grpc(id string, raw bool) *pb.ModelInferResponse {
	name, datatype, shape := r.output()
	out := &pb.ModelInferResponse_InferOutputTensor{Name: name, Datatype: datatype, Shape: shape}
	response := &pb.ModelInferResponse{
		ModelName: r.contract.Name, ModelVersion: r.contract.VersionString(), Id: id,
		Outputs: []*pb.ModelInferResponse_InferOutputTensor{out},
	}
	switch {
	case raw:
		response.RawOutputContents = [][]byte{r.raw()}
	case datatype == i32:
		out.Contents = &pb.InferTensorContents{IntContents: make([]int32, len(r.values))}
		for i, v := range r.values {
			out.Contents.IntContents[i] = int32(v)
		}
	default:
		out.Contents = &pb.InferTensorContents{Fp32Contents: r.values}
	}
	return response
}
