package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"footfall/inference"
	"footfall/inference/tensorflow"
	"footfall/node/config"
)

const (
	// checkedRows is the number of rows that both devices score. No layer of a model has as many
	// units, so that a trace shows which operations compute rows.
	checkedRows = 1021
	// maxDifference is the largest allowed difference between the scores of two devices.
	maxDifference = 1e-5
)

// runGPUCheck is `footfall-node gpu-check`, which `make gpu-check` runs: it proves that every model
// runs on every GPU with the CPU's scores, and measures the throughput.
func runGPUCheck(ctx context.Context, args []string, out, errs io.Writer) int {
	flags := pflag.NewFlagSet("footfall-node gpu-check", pflag.ContinueOnError)
	flags.SetOutput(out)
	models := flags.String("models", "models", "folder with the models")
	devices := flags.StringSlice("device", nil, "devices to check, such as GPU:1 or CPU:1 (default: every GPU)")
	flags.Usage = func() {
		fmt.Fprintf(out, `Check that every model runs on the GPUs, with the same scores as on the CPU.

Usage: footfall-node gpu-check [flags]

%s
Exit codes: 0 all is well, 1 a check failed, 2 wrong arguments, 3 there is no GPU
`, flags.FlagUsages())
	}
	switch err := flags.Parse(args); {
	case errors.Is(err, pflag.ErrHelp):
		return exitOK
	case err != nil:
		fmt.Fprintf(errs, "footfall-node: %v: see footfall-node gpu-check --help\n", err)
		return exitUsage
	}
	runner, err := tensorflow.New(tensorflow.Options{IntraOp: config.Default().InferenceThreads})
	if err == nil && len(*devices) == 0 {
		if *devices, err = runner.Accelerators(ctx); err == nil && len(*devices) == 0 {
			fmt.Fprintln(errs, "footfall-node: no GPU:", explainMissingGPU(runner.Version()))
			return exitNoGPU
		}
	}
	var registry *inference.Registry
	if err == nil {
		registry, err = inference.OpenRegistry(*models)
	}
	if err != nil {
		fmt.Fprintf(errs, "footfall-node: gpu-check: %v\n", err)
		return exitFailed
	}
	fmt.Fprintf(out, "%d cores, %s; %s; Footfall %s; %s\n\n", inference.Cores, cmp.Or(gpuNames(), "no GPU"), runner.Version(), version, time.Now().Format(time.DateOnly))
	const line = "| %-6s | %-21s | %-17s | %-18s | %12s | %12s |\n"
	fmt.Fprintf(out, line, "device", "model", "operations on it", "largest difference", "rows/s", "against CPU")
	fmt.Fprintf(out, line, "---", "---", "---", "---", "---:", "---:")
	var failed []error
	for _, device := range *devices {
		for _, model := range registry.Models() {
			r, err := checkModel(ctx, runner, model, device)
			rate, share := fmt.Sprintf("%.0f", r.rate), fmt.Sprintf("%.2f", r.rate/r.cpuRate)
			if err != nil {
				failed = append(failed, fmt.Errorf("%s on %s: %w", model.Name, device, err))
				rate, share = "failed", ""
			}
			fmt.Fprintf(out, line, device, model.Name, fmt.Sprintf("%d of %d", r.placed, r.operations), fmt.Sprintf("%.1g", r.difference), rate, share)
		}
	}
	fmt.Fprint(out, "\noperations: only operations that compute rows. difference: from the scores of the CPU\n")
	if err := errors.Join(failed...); err != nil {
		fmt.Fprintf(errs, "footfall-node: gpu-check failed:\n%v\n", err)
		return exitFailed
	}
	return exitOK
}

// gpuNames returns the models of the GPUs that NVIDIA's driver knows.
func gpuNames() string {
	var names []string
	files, _ := filepath.Glob("/proc/driver/nvidia/gpus/*/information") // the pattern is valid
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // without a name the GPU still works
		}
		for line := range strings.Lines(string(text)) {
			if name, ok := strings.CutPrefix(line, "Model:"); ok {
				names = append(names, strings.TrimSpace(name))
			}
		}
	}
	return strings.Join(names, ", ")
}

// explainMissingGPU explains why no GPU is available and how to fix that.
func explainMissingGPU(library string) string {
	if gpuNames() == "" {
		return "there is no NVIDIA driver (/proc/driver/nvidia/gpus is missing or empty). Install the driver of your GPU, " +
			"or pass the GPU to the container (docker run --gpus all). Then run: TENSORFLOW=gpu make gpu-check"
	}
	return fmt.Sprintf("the driver knows %s, but %s does not find it. It may lack the CUDA libraries. Run: TENSORFLOW=gpu make gpu-check",
		gpuNames(), library)
}

// checkResult is the result for a model on a device.
type checkResult struct {
	// placed of the operations that compute rows ran on the device.
	placed, operations int
	difference         float64
	// rate and cpuRate are rows per second on the device and on the CPU.
	rate, cpuRate float64
}

// checkModel compares the newest version of a model on a device with the same one on the CPU.
func checkModel(ctx context.Context, runner *tensorflow.Runner, model inference.Model, device string) (r checkResult, err error) {
	if model.Err != nil {
		return r, model.Err
	}
	v := model.Versions[0]
	if v.Err != nil {
		return r, v.Err
	}
	var sessions [2]inference.Session
	for i, on := range []string{inference.DefaultDevice, device} {
		if sessions[i], err = runner.Load(ctx, v.Dir, v.Contract, on); err != nil {
			return r, err
		}
		defer func() { err = errors.Join(err, sessions[i].Close()) }()
	}
	rows := randomRows(v.Contract)
	if err := r.checkPlacement(sessions[1], rows, device); err != nil {
		return r, err
	}
	var scores [2][]float32
	for i, s := range sessions {
		scores[i] = make([]float32, rows.Rows)
		if err := s.Run(rows, scores[i]); err != nil {
			return r, err
		}
	}
	for i, want := range scores[0] {
		r.difference = max(r.difference, math.Abs(float64(scores[1][i]-want)))
	}
	if !(r.difference <= maxDifference) { // also if it is no number
		return r, fmt.Errorf("scores differ from the CPU's by %g, more than %g", r.difference, maxDifference)
	}
	if r.cpuRate, err = measureRate(sessions[0], rows); err != nil {
		return r, err
	}
	r.rate, err = measureRate(sessions[1], rows)
	return r, err
}

// randomRows returns checkedRows input rows for a model, distributed roughly like real features.
func randomRows(c *inference.Contract) inference.Batch {
	rnd := rand.New(rand.NewPCG(1, 1))
	batch := inference.Batch{Rows: checkedRows}
	for _, in := range c.Inputs {
		values := make([]float32, checkedRows*in.Width())
		for i := range values {
			values[i] = float32(rnd.ExpFloat64() * 8)
		}
		batch.SetInput(in.Name, values)
	}
	return batch
}

// measureRate scores a batch repeatedly for half a second and returns rows per second.
func measureRate(s inference.Session, batch inference.Batch) (float64, error) {
	scores, rows, start := make([]float32, batch.Rows), 0, time.Now()
	for time.Since(start) < 500*time.Millisecond {
		if err := s.Run(batch, scores); err != nil {
			return 0, err
		}
		rows += batch.Rows
	}
	return float64(rows) / time.Since(start).Seconds(), nil
}

// checkPlacement counts the operations that compute rows, and returns an error unless all of them
// run on the device.
func (r *checkResult) checkPlacement(s inference.Session, rows inference.Batch, device string) error {
	ran, err := tensorflow.Trace(s, rows)
	if err != nil {
		return err
	}
	ran = slices.DeleteFunc(ran, func(o tensorflow.Operation) bool { return !o.Rows })
	r.operations = len(ran)
	elsewhere := slices.DeleteFunc(ran, func(o tensorflow.Operation) bool { return o.Device == device })
	r.placed = r.operations - len(elsewhere)
	switch {
	case r.operations == 0:
		return errors.New("the trace shows no operation that computes rows")
	case len(elsewhere) > 0:
		return fmt.Errorf("%d of %d operations ran elsewhere, such as %s on %s", len(elsewhere), r.operations, elsewhere[0].Name, elsewhere[0].Device)
	}
	return nil
}
