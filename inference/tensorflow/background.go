package tensorflow

/*
#include <stdlib.h>
#include "background.h"

static void footfall_to_load(footfall_call *c) { c->make = footfall_load; }
static void footfall_to_run(footfall_call *c) { c->make = footfall_run; }
static void footfall_to_delete(footfall_call *c) { c->make = footfall_delete; }
static void footfall_make(footfall_call *c) { c->make(c); }
*/
import "C"

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	tf "github.com/galeone/tensorflow/tensorflow/go"
	tg "github.com/galeone/tfgo"

	"footfall/inference"
)

// lowPriority limits how long a call runs at low priority, so that it finishes and releases its
// locks even on a busy machine.
const lowPriority = 500 * time.Millisecond

// call is a library call, made on the current thread or on a low-priority C thread. The Go runtime
// does not manage that thread and waits for it on a pipe, so a starved thread neither holds a
// runtime lock nor blocks a goroutine.
type call struct {
	*cCall
	// owned is memory that free releases.
	owned []unsafe.Pointer
}

// cCall is the call in C.
type cCall C.footfall_call

func newCall() *call {
	c := &call{cCall: (*cCall)(C.calloc(1, C.sizeof_footfall_call))}
	c.status = C.TF_NewStatus()
	return c
}

// alloc returns zeroed memory that free releases.
func (c *call) alloc(n int, size uintptr) unsafe.Pointer {
	p := C.calloc(C.size_t(n), C.size_t(size))
	c.owned = append(c.owned, p)
	return p
}

func (c *call) text(s string) *C.char {
	p := C.CString(s)
	c.owned = append(c.owned, unsafe.Pointer(p))
	return p
}

func (c *call) free() {
	for _, p := range c.owned {
		C.free(p)
	}
	if c.options != nil {
		C.TF_DeleteSessionOptions(c.options)
	}
	if c.result != nil {
		C.TF_DeleteTensor(c.result)
	}
	C.TF_DeleteStatus(c.status)
	C.free(unsafe.Pointer(c.cCall))
}

// run makes the call and returns the library's error.
func (c *call) run(background bool) error {
	if !background {
		c.done = -1
		C.footfall_make((*C.footfall_call)(c.cCall))
	} else if err := c.wait(); err != nil {
		return err
	}
	return c.err()
}

func (c *call) err() error {
	if C.TF_GetCode(c.status) == C.TF_OK {
		return nil
	}
	return errors.New(oneLine(C.GoString(C.TF_Message(c.status))))
}

// wait runs the call on a thread and waits for its end. After an error the call was not made.
func (c *call) wait() error {
	var ends [2]int
	if err := syscall.Pipe2(ends[:], syscall.O_CLOEXEC|syscall.O_NONBLOCK); err != nil {
		return fmt.Errorf("preparing a background call: %w", err)
	}
	done := os.NewFile(uintptr(ends[0]), "background call")
	defer done.Close() //nolint:errcheck // only read
	c.done = C.int(ends[1])
	if errno := C.footfall_start((*C.footfall_call)(c.cCall)); errno != 0 {
		return errors.Join(fmt.Errorf("starting a thread for a background call: %w", syscall.Errno(errno)), syscall.Close(ends[1]))
	}
	err := waitForEnd(done, lowPriority)
	for errors.Is(err, os.ErrDeadlineExceeded) {
		C.footfall_raise((*C.footfall_call)(c.cCall))
		err = waitForEnd(done, lowPriority)
	}
	if err != nil {
		// The thread still uses the memory of the call, so it can't be freed.
		panic(fmt.Sprintf("tensorflow: waiting for a background call failed: %v", err))
	}
	return nil
}

// waitForEnd returns when the thread has closed its end of the pipe, or after the limit.
func waitForEnd(done *os.File, limit time.Duration) error {
	if err := done.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, done)
	return err
}

// openModel loads a directory.
func openModel(folder string, config []byte, background bool) (*tg.Model, error) {
	c := newCall()
	defer c.free()
	graph := tf.NewGraph()
	c.graph = (*C.TF_Graph)(graphHandle.of(unsafe.Pointer(graph)))
	c.options = C.TF_NewSessionOptions()
	C.TF_SetConfig(c.options, unsafe.Pointer(unsafe.SliceData(config)), C.size_t(len(config)), c.status)
	if err := c.err(); err != nil {
		return nil, err
	}
	c.folder, c.tag = c.text(folder), c.text(tag)
	C.footfall_to_load((*C.footfall_call)(c.cCall))
	if err := c.run(background); err != nil {
		return nil, err
	}
	session, model := new(tf.Session), new(tg.Model)
	*sessionHandle.at(unsafe.Pointer(session)) = unsafe.Pointer(c.session)
	*savedHandle.at(unsafe.Pointer(model)) = unsafe.Pointer(&tf.SavedModel{Session: session, Graph: graph})
	return model, nil
}

// closeModel frees a model's memory. The garbage collector does not know its size, and would free
// it late.
func closeModel(m *tg.Model, background bool) error {
	saved := (*tf.SavedModel)(savedHandle.of(unsafe.Pointer(m)))
	session, graph := sessionHandle.at(unsafe.Pointer(saved.Session)), graphHandle.at(unsafe.Pointer(saved.Graph))
	c := newCall()
	defer c.free()
	c.session, c.graph = (*C.TF_Session)(*session), (*C.TF_Graph)(*graph)
	runtime.SetFinalizer(saved.Graph, nil)
	*session, *graph = nil, nil
	C.footfall_to_delete((*C.footfall_call)(c.cCall))
	return c.run(background)
}

// runInBackground is run on a thread of low priority.
func (s *session) runInBackground(in inference.Batch, out []float32) error {
	c := newCall()
	defer c.free()
	saved := (*tf.SavedModel)(savedHandle.of(unsafe.Pointer(s.model)))
	c.session = (*C.TF_Session)(sessionHandle.of(unsafe.Pointer(saved.Session)))
	c.n, c.output = C.int(len(s.inputs)), outputOf(s.fetches[0])
	c.inputs = (*C.TF_Output)(c.alloc(len(s.inputs), C.sizeof_TF_Output))
	c.values = (**C.TF_Tensor)(c.alloc(len(s.inputs), unsafe.Sizeof(uintptr(0))))
	for i, p := range s.inputs {
		t, err := p.read(in)
		if err != nil {
			return err
		}
		defer free(t)
		unsafe.Slice(c.inputs, len(s.inputs))[i] = outputOf(p.tensor)
		unsafe.Slice(c.values, len(s.inputs))[i] = (*C.TF_Tensor)(tensorHandle.of(unsafe.Pointer(t)))
	}
	C.footfall_to_run((*C.footfall_call)(c.cCall))
	if err := c.run(true); err != nil {
		return err
	}
	return write(unsafe.Pointer(c.result), out)
}
