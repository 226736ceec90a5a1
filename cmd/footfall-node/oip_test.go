package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/inference"
	"footfall/inference/service"
	"footfall/inference/tensorflow"
	"footfall/messages"
)

// tritonclient, an independent client of the Open Inference Protocol, gets the same scores over
// HTTP and gRPC as the models return in this process.
func TestInferenceProtocolWithTritonClient(t *testing.T) {
	local.SkipUnlessHeavy(t)
	python := os.Getenv("FOOTFALL_OIP_PYTHON")
	if python == "" {
		local.SkipMissing(t, "FOOTFALL_OIP_PYTHON must name a Python with tritonclient: run make oip-client")
	}
	const rows = 70
	width := inference.Width(inference.Features)
	matrix := &messages.ScoreRequest{Rows: rows, Features: make([]float32, width*rows), Sequences: make([]float32, 50*rows)}
	question := struct {
		// Inputs has the rows of each model by input.
		Inputs   map[string]map[string]any `json:"inputs"`
		Versions map[string]string         `json:"versions"`
	}{map[string]map[string]any{}, map[string]string{}}
	var sequences [][][]float32
	for r := range rows {
		f, s := matrix.Features[r*width:(r+1)*width], matrix.Sequences[r*50:(r+1)*50]
		for i := range f {
			f[i] = float32((r*7+i*3)%11) / 2
		}
		var days [][]float32
		for d := range 10 {
			day := s[d*5 : (d+1)*5]
			copy(day, []float32{float32((9 - d) * (1 + r%8)), float32(1 + r%8), float32(r%6) / 1.5, float32(1 + r%4), float32(r%5) / 10})
			days = append(days, day)
		}
		sequences = append(sequences, days)
	}

	models, err := filepath.Abs("../../inference/testdata/models")
	require.NoError(t, err)
	cmd, addr, lines := process(t, "--node-roles=shards,inference", "--models-url=file:"+models)
	resp, err := http.Get("http://" + addr + "/v1/cluster") //nolint:noctx // it answers
	require.NoError(t, err)
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	var cluster struct {
		Members []struct {
			GRPCAddress string `json:"grpc_address"`
		}
	}
	require.NoError(t, json.Unmarshal(text, &cluster))

	want := map[string][]float32{}
	for _, m := range scored(t, models, matrix) {
		want[m.Model], question.Versions[m.Model] = m.Values, m.Version
		c, err := inference.ReadContract(filepath.Join(models, m.Model, m.Version))
		require.NoError(t, err)
		question.Inputs[m.Model] = map[string]any{inference.Sequence: sequences}
		for _, in := range c.Inputs {
			if in.Name != inference.Features {
				continue
			}
			p, err := inference.NewPicker(in.Features, nil)
			require.NoError(t, err)
			question.Inputs[m.Model][in.Name] = slices.Collect(slices.Chunk(p.Pick(nil, matrix, 0, matrix.Rows), p.Len()))
		}
	}
	require.NotEmpty(t, want)
	input, err := json.Marshal(question)
	require.NoError(t, err)
	client := exec.CommandContext(t.Context(), python, "testdata/oip_client.py", addr, cluster.Members[0].GRPCAddress)
	var errs bytes.Buffer
	client.Stdin, client.Stderr = bytes.NewReader(input), &errs
	out, err := client.Output()
	require.NoError(t, err, errs.String())
	var have map[string]map[string][]float32
	require.NoError(t, json.Unmarshal(out, &have))
	require.Len(t, have, len(want))
	for model, ways := range have {
		require.Len(t, ways, 3)
		for way, values := range ways {
			require.InDeltaSlice(t, want[model], values, 1e-6, "%s by %s", model, way)
		}
	}
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	for range lines { //nolint:revive // drains the output
	}
	require.NoError(t, cmd.Wait())
}

// scored scores rows in this process with the models of a directory.
func scored(t *testing.T, models string, r *messages.ScoreRequest) []messages.ModelScores {
	t.Helper()
	require.Len(t, r.Features, r.Rows*len(behavior.FeatureNames))
	runner, err := tensorflow.New(tensorflow.Options{})
	require.NoError(t, err)
	scorer, err := service.Open(t.Context(), models, runner)
	require.NoError(t, err)
	replies := make(chan messages.ScoreReply, 1)
	r.Reply = func(answer messages.ScoreReply) { replies <- answer }
	require.True(t, scorer.Score(r))
	answer := <-replies
	require.NoError(t, answer.Err)
	require.NoError(t, scorer.Close())
	return answer.Models
}
