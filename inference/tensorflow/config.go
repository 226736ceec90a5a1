package tensorflow

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	tf "github.com/galeone/tensorflow/tensorflow/go"
	pb "github.com/galeone/tensorflow/tensorflow/go/core/protobuf/for_core_protos_go_proto"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"footfall/inference"
)

// Options configure the library's thread pools and its use of GPUs. Each pool exists once in a
// process; the first loaded model sets its size.
type Options struct {
	// IntraOp is the number of threads that share an operation. By default one core is left for the
	// rest of the process: heartbeats must not wait for models.
	IntraOp int
	// InterOp is the number of threads for concurrent operations. Below 0, the default, each run
	// stays on the calling thread: for small models a switch of threads costs as much as the run,
	// and concurrent batches use the cores.
	InterOp int
	GPU     GPU
}

// GPU configures the use of GPUs.
type GPU struct {
	// Visible lists the numbers of the visible GPUs: with "1,3" they become GPU:0 and GPU:1. Empty
	// means all.
	Visible string
	// Memory is the usable share of each GPU's memory, up to 1. With 0 the library uses all but a
	// reserve for the system.
	Memory float64
	// Reserve allocates this memory at the start, so that no other process can.
	Reserve bool
}

// fullPrecision is a variable for NVIDIA's libraries: with 0 they never use TF32, whatever
// TensorFlow asks for.
const fullPrecision = "NVIDIA_TF32_OVERRIDE"

var visibleForm = regexp.MustCompile(`^([0-9]{1,3}(,[0-9]{1,3})*)?$`)

// Runner loads models. It is safe for concurrent use.
type Runner struct {
	options Options
	// gpus lists the GPUs, once.
	gpus func() ([]string, error)
}

var (
	_ inference.Runner            = (*Runner)(nil)
	_ inference.AcceleratorLister = (*Runner)(nil)
)

// New returns a runner.
func New(o Options) (*Runner, error) {
	o.IntraOp = cmp.Or(o.IntraOp, max(1, inference.Cores-1))
	o.InterOp = cmp.Or(o.InterOp, -1)
	switch {
	case o.IntraOp < 1 || o.IntraOp > 1024 || o.InterOp < -1 || o.InterOp > 1024:
		return nil, fmt.Errorf("tensorflow: threads: intra-op %d and inter-op %d are not from 1 to 1024 (inter-op may be -1)", o.IntraOp, o.InterOp)
	case !(o.GPU.Memory >= 0 && o.GPU.Memory <= 1):
		return nil, fmt.Errorf("tensorflow: gpu memory: %v is not a share from 0 to 1", o.GPU.Memory)
	case !visibleForm.MatchString(o.GPU.Visible):
		return nil, fmt.Errorf("tensorflow: visible gpus: %q is not a list of numbers", o.GPU.Visible)
	}
	// From Ampere on, GPUs multiply matrices with ten bits of precision by default (TF32): scores
	// would differ from the scores of other devices.
	if _, set := os.LookupEnv(fullPrecision); !set {
		if err := os.Setenv(fullPrecision, "0"); err != nil {
			return nil, err
		}
	}
	r := &Runner{options: o}
	r.gpus = sync.OnceValues(r.findGPUs)
	return r, nil
}

// withoutTFG sets RewriterConfig.disable_tfg_optimizer, which the binding does not know yet. This
// optimizer and a second iteration of all passes find nothing in models with one function, but take
// half of the time of a load.
var withoutTFG = protowire.AppendVarint(protowire.AppendTag(nil, 32, protowire.VarintType), 1)

// base returns the common configuration of all sessions: the library refuses sessions with
// different GPU options.
func (r *Runner) base() *pb.ConfigProto {
	optimise := &pb.RewriterConfig{MetaOptimizerIterations: pb.RewriterConfig_ONE}
	optimise.ProtoReflect().SetUnknown(withoutTFG)
	return &pb.ConfigProto{
		GraphOptions:              &pb.GraphOptions{RewriteOptions: optimise},
		IntraOpParallelismThreads: int32(r.options.IntraOp),
		InterOpParallelismThreads: int32(r.options.InterOp),
		GpuOptions: &pb.GPUOptions{
			VisibleDeviceList:           r.options.GPU.Visible,
			PerProcessGpuMemoryFraction: r.options.GPU.Memory,
			AllowGrowth:                 !r.options.GPU.Reserve,
		},
	}
}

// config returns the encoded configuration for sessions on a device.
func (r *Runner) config(device string) ([]byte, error) {
	kind, number, _ := strings.Cut(device, ":")
	n, err := strconv.ParseUint(number, 10, 10)
	if err != nil || kind != "CPU" && kind != "GPU" {
		return nil, fmt.Errorf("device %q is not supported: use CPU:N or GPU:N", device)
	}
	c := r.base()
	if kind == "CPU" {
		// The library creates this many CPU devices, and the model runs on the last. Without soft
		// placement another device is an error.
		c.DeviceCount = map[string]int32{"CPU": int32(n) + 1, "GPU": 0}
		c.AllowSoftPlacement = false
	} else {
		// With soft placement, a model for a missing GPU would silently run on the CPU.
		switch found, err := r.gpus(); {
		case err != nil:
			return nil, err
		case !slices.Contains(found, device):
			return nil, fmt.Errorf("device %s does not exist: this process sees %d GPUs", device, len(found))
		}
		// Operations without GPU code, such as reading variables, run on the CPU.
		c.DeviceCount = map[string]int32{"CPU": 1}
		c.AllowSoftPlacement = true
	}
	return proto.Marshal(c)
}

// Accelerators implements [inference.AcceleratorLister] with the visible GPUs.
func (r *Runner) Accelerators(context.Context) ([]string, error) {
	found, err := r.gpus()
	if err != nil {
		return nil, fmt.Errorf("tensorflow: %w", err)
	}
	return found, nil
}

func (r *Runner) findGPUs() ([]string, error) {
	text, err := proto.Marshal(r.base())
	if err != nil {
		return nil, err
	}
	s, err := tf.NewSession(tf.NewGraph(), &tf.SessionOptions{Config: text})
	if err != nil {
		return nil, fmt.Errorf("listing devices: %s", oneLine(err.Error()))
	}
	defer s.Close() //nolint:errcheck // nothing ran
	devices, err := s.ListDevices()
	if err != nil {
		return nil, fmt.Errorf("listing devices: %s", oneLine(err.Error()))
	}
	var gpus []string
	for _, d := range devices {
		// "/job:localhost/replica:0/task:0/device:GPU:0"
		if _, name, found := strings.Cut(d.Name, "/device:"); found && d.Type == "GPU" {
			gpus = append(gpus, name)
		}
	}
	return gpus, nil
}
