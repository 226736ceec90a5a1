package tensorflow

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"unsafe"

	tf "github.com/galeone/tensorflow/tensorflow/go"
	tg "github.com/galeone/tfgo"

	"footfall/inference"
)

// errClosed is the error of runs after Close.
var errClosed = errors.New("tensorflow: the session is closed")

// input is an input tensor of a model.
type input struct {
	name string
	tensorRef
	tensor tf.Output
	// shape is the shape of a row, width the number of its values.
	shape []int
	width int
}

// session is a loaded model. The library supports concurrent runs.
type session struct {
	name    string
	inputs  []input
	output  tensorRef
	fetches []tf.Output

	// background is set while runs and Close have low priority.
	background atomic.Bool

	// mu is held for reading during runs.
	mu    sync.RWMutex
	model *tg.Model
}

// Run implements [inference.Session].
func (s *session) Run(in inference.Batch, out []float32) error {
	if err := s.run(in, out); err != nil {
		return fmt.Errorf("tensorflow: %w", err)
	}
	return nil
}

func (s *session) run(in inference.Batch, out []float32) error {
	if in.Rows < 1 || len(out) != in.Rows {
		return fmt.Errorf("a batch of %d rows for %d values", in.Rows, len(out))
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.model == nil {
		return errClosed
	}
	if s.background.Load() {
		return s.runInBackground(in, out)
	}
	feeds := make(map[tf.Output]*tf.Tensor, len(s.inputs))
	defer func() {
		for _, t := range feeds {
			free(t)
		}
	}()
	for _, p := range s.inputs {
		t, err := p.read(in)
		if err != nil {
			return err
		}
		feeds[p.tensor] = t
	}
	var results []*tf.Tensor
	if err := recoverError(func() { results = s.model.Exec(s.fetches, feeds) }); err != nil {
		return err
	}
	defer free(results[0])
	return write(tensorHandle.of(unsafe.Pointer(results[0])), out)
}

// read makes a tensor from the pieces of a batch.
func (p *input) read(in inference.Batch) (*tf.Tensor, error) {
	pieces := in.Input(p.name)
	values := 0
	for _, piece := range pieces {
		values += len(piece)
	}
	if values != in.Rows*p.width {
		return nil, fmt.Errorf("%s: %d values, but %d rows have %d", p.name, values, in.Rows, in.Rows*p.width)
	}
	shape := make([]int64, 1, 1+len(p.shape))
	shape[0] = int64(in.Rows)
	for _, n := range p.shape {
		shape = append(shape, int64(n))
	}
	return tf.ReadTensor(tf.Float, shape, &pieceReader{pieces: pieces})
}

// Close implements [inference.Session].
func (s *session) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.model == nil {
		return nil
	}
	m := s.model
	s.model, s.inputs, s.fetches = nil, nil, nil
	if err := closeModel(m, s.background.Load()); err != nil {
		return fmt.Errorf("tensorflow: %w", err)
	}
	return nil
}
