package api

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	protobuf "google.golang.org/protobuf/proto"

	"footfall/messages/footfallv1"
)

// codec encodes gRPC messages as protobuf. It uses the generated, reflection-free encoder of a
// message if there is one.
type codec struct{}

// Codec is the codec for clients of nodes.
var Codec encoding.CodecV2 = codec{}

type fastMessage interface {
	SizeVT() int
	MarshalToSizedBufferVT([]byte) (int, error)
	UnmarshalVT([]byte) error
}

// Name implements encoding.CodecV2.
func (codec) Name() string { return proto.Name }

// Marshal implements encoding.CodecV2.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	if m, ok := v.(fastMessage); ok {
		pool := mem.DefaultBufferPool()
		buf := pool.Get(m.SizeVT())
		if _, err := m.MarshalToSizedBufferVT(*buf); err != nil {
			pool.Put(buf)
			return nil, err
		}
		return mem.BufferSlice{mem.NewBuffer(buf, pool)}, nil
	}
	m, ok := v.(protobuf.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a protobuf message", v)
	}
	b, err := protobuf.Marshal(m)
	if err != nil {
		return nil, err
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}, nil
}

// Unmarshal implements encoding.CodecV2. The message does not refer to data afterwards.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	if batch, ok := v.(*footfallv1.EventBatch); ok {
		keepEncoded(batch, data.Materialize())
		return nil
	}
	buf := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buf.Free()
	if m, ok := v.(fastMessage); ok {
		return m.UnmarshalVT(buf.ReadOnlyData())
	}
	m, ok := v.(protobuf.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", v)
	}
	return protobuf.Unmarshal(buf.ReadOnlyData(), m)
}

// keepEncoded makes an empty batch hold encoded events, which marshaling returns unchanged. Most
// events reach the log without being decoded: see [messages.Validator.ScanEvents].
func keepEncoded(batch *footfallv1.EventBatch, encoded []byte) {
	batch.ProtoReflect().SetUnknown(encoded)
}

// encodingOf returns the encoding of a batch, without a copy after [keepEncoded].
func encodingOf(batch *footfallv1.EventBatch) ([]byte, error) {
	if len(batch.GetEvents()) == 0 {
		return batch.ProtoReflect().GetUnknown(), nil
	}
	return batch.MarshalVT()
}

// copyInto copies a message into another of the same type.
func copyInto(into, from any) error {
	to, ok1 := into.(protobuf.Message)
	m, ok2 := from.(protobuf.Message)
	if !ok1 || !ok2 {
		return fmt.Errorf("cannot copy %T to %T", from, into)
	}
	protobuf.Reset(to)
	protobuf.Merge(to, m)
	return nil
}
