package node

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"footfall/inference"
	"footfall/inference/oip"
	"footfall/messages"
	"footfall/messages/inferencev2"
	"footfall/node/config"
)

// linearRunner runs models that return (visit_days_7 + visit_days_28) / 100.
type linearRunner struct{ fixedRunner }

func (linearRunner) Load(context.Context, string, *inference.Contract, string) (inference.Session, error) {
	return linearSession{}, nil
}

type linearSession struct{ fixedSession }

func (linearSession) Run(in inference.Batch, out []float32) error {
	i := 0
	for _, piece := range in.Features {
		for ; len(piece) > 0; piece = piece[10:] {
			out[i] = piece[1]/100 + piece[2]/100
			i++
		}
	}
	return nil
}

// TestExplainAndModelInfer checks that the models that the shards use also explain a customer's
// score, and score rows for other programs.
func TestExplainAndModelInfer(t *testing.T) {
	c := testConfig(t.TempDir())
	c.Roles = config.Roles{config.RoleShards, config.RoleInference}
	writeModel(t, c.ModelsDir, "churn_risk", "    kind: probability")
	contract := filepath.Join(c.ModelsDir, "churn_risk", "1", "model.yaml")
	text, err := os.ReadFile(contract)
	require.NoError(t, err)
	baseline := "baseline: {recency_days: 1, visit_days_7: 3, visit_days_28: 1, visit_days_84: 1, log_spend_28: 1, log_spend_84: 1, gap_ewma: 1, overdue: 1, departments_28: 1, discount_share_84: 1}\n"
	require.NoError(t, os.WriteFile(contract, append(text, baseline...), 0o600))
	n := startNode(t, c, withRunner(linearRunner{}))
	n.publish(t, purchase("7", "b", monday, "1"))
	n.waitIdle(t)

	var got struct {
		Scores      []struct{ Value float64 }
		Explanation struct {
			Model, Version string
			Value          float64
			Baseline       float64 `json:"baseline_value"`
			Contributions  map[string]float64
			Reasons        []struct{ Sentence string }
		}
	}
	require.Equal(t, http.StatusOK, n.get(t, customerPath("7")+"?explain=churn_risk", &got))
	e := got.Explanation
	require.Equal(t, "churn_risk", e.Model)
	require.Equal(t, .02, e.Value)
	require.Equal(t, got.Scores[0].Value, e.Value)
	require.Equal(t, .04, e.Baseline)
	for feature, contribution := range e.Contributions {
		want := 0.0
		if feature == "visit_days_7" {
			want = -.02
		}
		require.InDelta(t, want, contribution, 1e-7, feature)
	}
	require.Len(t, e.Contributions, 10)
	require.Len(t, e.Reasons, 1)
	require.Regexp(t, `^The customer had 1 shopping day in the last 12 weeks \(typical: 1\) and 1 in the last 7 days \(typical: 3\); this .* by 2 points\.$`, e.Reasons[0].Sentence)

	conn, err := grpc.NewClient(n.GRPCAddr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	width := inference.Width(inference.Features)
	rows := messages.ScoreRequest{Model: "churn_risk", Rows: 5000, Features: make([]float32, 5000*width)}
	for i := range rows.Rows {
		rows.Features[i*width+1] = float32(i % 100)
	}
	scores, err := oip.NewClient(conn).Score(t.Context(), rows)
	require.NoError(t, err)
	require.Equal(t, "1", scores.Version)
	for i, v := range scores.Values {
		require.Equal(t, float32(i%100)/100, v)
	}
	_, err = inferencev2.NewGRPCInferenceServiceClient(conn).ModelInfer(t.Context(), &inferencev2.ModelInferRequest{
		ModelName: "churn_risk", Inputs: []*inferencev2.ModelInferRequest_InferInputTensor{{Name: "features", Datatype: "FP32", Shape: []int64{4097, 10}}},
	})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	require.ErrorContains(t, err, "inputs[0].shape: has 4097 rows: 1 to 4096 are possible")
}
