package tensorflow

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	shapepb "github.com/galeone/tensorflow/tensorflow/go/core/framework/tensor_shape_go_proto"
	"github.com/galeone/tensorflow/tensorflow/go/core/framework/types_go_proto"
	pb "github.com/galeone/tensorflow/tensorflow/go/core/protobuf/for_core_protos_go_proto"

	"footfall/inference"
)

// tensorRef identifies a tensor: an output of an operation.
type tensorRef struct {
	operation string
	index     int
}

// bind finds the tensors of the contract in the signature.
func bind(g *pb.MetaGraphDef, c *inference.Contract) (*session, error) {
	sig, ok := g.GetSignatureDef()[c.Signature]
	if !ok {
		return nil, fmt.Errorf("signature: the model has no %q; it has %s", c.Signature, names(g.GetSignatureDef()))
	}
	s := &session{name: c.Name}
	fed := map[string]bool{}
	for i, in := range c.Inputs {
		key := fmt.Sprintf("inputs[%d]", i)
		info, ok := sig.GetInputs()[in.Tensor]
		if !ok {
			return nil, fmt.Errorf("%s.tensor: signature %q has no input %q; it has %s", key, c.Signature, in.Tensor, names(sig.GetInputs()))
		}
		if info.GetDtype() != types_go_proto.DataType_DT_FLOAT {
			return nil, fmt.Errorf("%s: the model needs %s, not float32", key, typeName(info.GetDtype()))
		}
		p, err := findTensor(key, info, in.Shape)
		if err != nil {
			return nil, err
		}
		width := 1
		for _, n := range in.Shape[1:] {
			width *= n
		}
		s.inputs = append(s.inputs, input{name: in.Name, tensorRef: p, shape: in.Shape[1:], width: width})
		fed[in.Tensor] = true
	}
	for _, name := range slices.Sorted(maps.Keys(sig.GetInputs())) {
		if !fed[name] {
			return nil, fmt.Errorf("inputs: the model also needs %q, which the contract lacks", name)
		}
	}

	out := c.Outputs[0]
	info, ok := sig.GetOutputs()[out.Tensor]
	if !ok {
		return nil, fmt.Errorf("outputs[0].tensor: signature %q has no output %q; it has %s", c.Signature, out.Tensor, names(sig.GetOutputs()))
	}
	switch t := info.GetDtype(); {
	case t == types_go_proto.DataType_DT_FLOAT:
	case out.Kind == inference.SegmentID && (t == types_go_proto.DataType_DT_INT32 || t == types_go_proto.DataType_DT_INT64):
	default:
		return nil, fmt.Errorf("outputs[0]: the model returns %s, which can't be a %s", typeName(t), out.Kind)
	}
	p, err := findTensor("outputs[0]", info, out.Shape)
	s.output = p
	return s, err
}

// findTensor returns a reference to a tensor, if its shape is as expected.
func findTensor(key string, info *pb.TensorInfo, want []int) (tensorRef, error) {
	if have := info.GetTensorShape(); !matches(have, want) {
		return tensorRef{}, fmt.Errorf("%s.shape: is %v, but the model has %v", key, want, sizes(have))
	}
	operation, index, found := strings.Cut(info.GetName(), ":")
	i, err := strconv.ParseUint(index, 10, 16)
	if !found || err != nil {
		return tensorRef{}, fmt.Errorf("%s: the model names an invalid tensor %q", key, info.GetName())
	}
	return tensorRef{operation: operation, index: int(i)}, nil
}

// matches reports whether a tensor can have the shape; -1 in the model means any size.
func matches(have *shapepb.TensorShapeProto, want []int) bool {
	if have.GetUnknownRank() {
		return true
	}
	dims := sizes(have)
	if len(dims) != len(want) {
		return false
	}
	for i, n := range dims {
		if n != -1 && n != int64(want[i]) {
			return false
		}
	}
	return true
}

func sizes(s *shapepb.TensorShapeProto) []int64 {
	dims := make([]int64, len(s.GetDim()))
	for i, d := range s.GetDim() {
		dims[i] = d.GetSize()
	}
	return dims
}

// names lists the keys of a map for an error.
func names[T any](m map[string]T) string {
	if len(m) == 0 {
		return "none"
	}
	return strings.Join(slices.Sorted(maps.Keys(m)), ", ")
}

func typeName(t types_go_proto.DataType) string {
	return strings.ToLower(strings.TrimPrefix(t.String(), "DT_"))
}
