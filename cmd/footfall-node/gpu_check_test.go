package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/inference"
	"footfall/inference/tensorflow"
)

// Machines without a GPU run the check with a second device of the CPU.
func TestGPUCheck(t *testing.T) {
	const model = "purchase_prediction"
	models := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(models, model), os.DirFS(filepath.Join("..", "..", "models", model))))
	var out, errs bytes.Buffer
	require.Equal(t, exitOK, runGPUCheck(t.Context(), []string{"--models", models, "--device", "CPU:1"}, &out, &errs), "%s", &errs)
	require.Regexp(t, `(?m)^\| CPU:1 +\| purchase_prediction +\| (\d+) of \d+ +\| \S+ +\| +\d{4,} \| +\d+\.\d\d \|$`, out.String())
	require.Empty(t, errs.String())

	if gpuNames() == "" {
		require.Equal(t, exitNoGPU, runGPUCheck(t.Context(), []string{"--models", models}, &out, &errs))
		require.Contains(t, errs.String(), "no GPU: there is no NVIDIA driver")
		require.Contains(t, errs.String(), "TENSORFLOW=gpu make gpu-check")
	}

	// Operations on another device are found.
	registry, err := inference.OpenRegistry(models)
	require.NoError(t, err)
	runner, err := tensorflow.New(tensorflow.Options{})
	require.NoError(t, err)
	v := registry.Models()[0].Versions[0]
	s, err := runner.Load(t.Context(), v.Dir, v.Contract, "CPU:0")
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	var r checkResult
	require.ErrorContains(t, r.checkPlacement(s, randomRows(v.Contract), "CPU:1"), "operations ran elsewhere, such as")
	require.Zero(t, r.placed)
}
