package tensorflow

/*
#cgo LDFLAGS: -ltensorflow
#include "tensorflow/c/c_api.h"

static void footfall_delete_tensor(void *t) { TF_DeleteTensor((TF_Tensor *)t); }
*/
import "C"

import (
	"fmt"
	"io"
	"reflect"
	"runtime"
	"unsafe"

	tf "github.com/galeone/tensorflow/tensorflow/go"
)

// tensorHandle finds the C pointer in a tensor of the binding. The binding frees tensors in
// finalizers. But the garbage collector does not know their size, so gigabytes could accumulate
// before a collection. This package frees them itself.
var tensorHandle = findHandle[tf.Tensor]("c")

// handle is the offset of an unexported pointer in a type of the binding.
type handle struct {
	offset uintptr
	err    error
}

func findHandle[T any](name string) (h handle) {
	t := reflect.TypeFor[T]()
	f, ok := t.FieldByName(name)
	if !ok || f.Type.Kind() != reflect.Pointer {
		h.err = fmt.Errorf("%v has no pointer named %s: use the versions in go.mod", t, name)
	}
	h.offset = f.Offset
	return h
}

// at returns the address of the pointer in the value at p; of returns the pointer.
func (h handle) at(p unsafe.Pointer) *unsafe.Pointer {
	return (*unsafe.Pointer)(unsafe.Add(p, h.offset))
}

func (h handle) of(p unsafe.Pointer) unsafe.Pointer { return *h.at(p) }

// free deletes an unused tensor.
func free(t *tf.Tensor) {
	runtime.SetFinalizer(t, nil)
	p := tensorHandle.at(unsafe.Pointer(t))
	C.footfall_delete_tensor(*p)
	*p = nil
}

// bytesOf returns the memory of values as bytes.
func bytesOf(values []float32) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(values))), 4*len(values))
}

// pieceReader reads the bytes of several pieces as one tensor.
type pieceReader struct {
	pieces [][]float32
	// offset is the position in the first piece, in bytes.
	offset int
}

func (r *pieceReader) Read(p []byte) (n int, err error) {
	for len(r.pieces) > 0 && n < len(p) {
		bytes := bytesOf(r.pieces[0])
		k := copy(p[n:], bytes[r.offset:])
		n, r.offset = n+k, r.offset+k
		if r.offset == len(bytes) {
			r.pieces, r.offset = r.pieces[1:], 0
		}
	}
	if n == 0 && len(p) > 0 {
		return 0, io.EOF
	}
	return n, nil
}

// write copies an output tensor, which must have one value per row, to out.
func write(tensor unsafe.Pointer, out []float32) error {
	t := (*C.TF_Tensor)(tensor)
	shape := make([]int64, max(C.TF_NumDims(t), 0))
	for i := range shape {
		shape[i] = int64(C.TF_Dim(t, C.int(i)))
	}
	if len(shape) < 1 || len(shape) > 2 || shape[0] != int64(len(out)) || len(shape) == 2 && shape[1] != 1 {
		return fmt.Errorf("the model returned a tensor of shape %v for %d rows", shape, len(out))
	}
	p := unsafe.Slice((*byte)(C.TF_TensorData(t)), C.TF_TensorByteSize(t))
	switch kind := tf.DataType(C.TF_TensorType(t)); kind {
	case tf.Float:
		copy(bytesOf(out), p)
	case tf.Int32:
		convert[int32](out, p)
	case tf.Int64:
		convert[int64](out, p)
	default:
		return fmt.Errorf("the model returned values of type %d", kind)
	}
	return nil
}

// convert copies integers as float32. The library aligns their memory.
func convert[T int32 | int64](out []float32, p []byte) {
	size := int(unsafe.Sizeof(T(0)))
	for i, v := range unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(p))), min(len(p)/size, len(out))) {
		out[i] = float32(v)
	}
}
