package inference

import (
	"context"
	"slices"
)

// Runner loads models onto devices. It is safe for concurrent use.
type Runner interface {
	// Load opens a session of the SavedModel in dir and places its operations on the device
	// ("CPU:0"). Errors have one line.
	Load(ctx context.Context, dir string, contract *Contract, device string) (Session, error)
	// Version names the library that runs the models.
	Version() string
}

// BackgroundLoader is a [Runner] that can load a model without slowing down the serving ones.
type BackgroundLoader interface {
	// LoadInBackground is Load on threads of low priority. Runs of the session and Close have low
	// priority, too, except while the model serves, which the caller reports by setServing.
	LoadInBackground(ctx context.Context, dir string, contract *Contract, device string) (s Session, setServing func(bool), err error)
}

// AcceleratorLister is a [Runner] that can list the machine's accelerators.
type AcceleratorLister interface {
	// Accelerators returns the names of the devices that are faster than the CPU, such as "GPU:0".
	Accelerators(ctx context.Context) ([]string, error)
}

// Devices resolves the configured device names: "auto" or nothing means every accelerator, or
// [DefaultDevice] if there is none.
func Devices(ctx context.Context, runner Runner, names []string) ([]string, error) {
	if len(names) > 0 && !slices.Equal(names, []string{"auto"}) {
		return names, nil
	}
	if l, ok := runner.(AcceleratorLister); ok {
		found, err := l.Accelerators(ctx)
		if err != nil || len(found) > 0 {
			return found, err
		}
	}
	return []string{DefaultDevice}, nil
}

// Session is a loaded model version.
type Session interface {
	// Run writes one score for each row of the batch to scores, which has that length. It may be
	// called concurrently.
	Run(in Batch, scores []float32) error
	// Close waits for active runs and frees the model's memory.
	Close() error
}

// Batch holds the rows of one run. The matrices are row-major and split into pieces, one for each
// request; a piece holds whole rows.
type Batch struct {
	Rows       int
	Features   [][]float32
	Sequences  [][]float32
	Candidates [][]float32
}

// Input returns the pieces for a contract's input.
func (b *Batch) Input(name string) [][]float32 {
	return *b.input(name)
}

// SetInput replaces the pieces for a contract's input.
func (b *Batch) SetInput(name string, pieces ...[]float32) { *b.input(name) = pieces }

func (b *Batch) input(name string) *[][]float32 {
	switch name {
	case Sequence:
		return &b.Sequences
	case Candidates:
		return &b.Candidates
	default:
		return &b.Features
	}
}
