package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/root"
)

// TestTrain runs the command with a script in the place of Python, which records its arguments.
func TestTrain(t *testing.T) {
	dir := t.TempDir()
	python := filepath.Join(dir, "python")
	require.NoError(t, os.WriteFile(python, []byte(`#!/bin/sh
echo "$@" > "$RECORD"
while [ "$1" != --results ]; do shift; done
cat > "$2" <<END
[{"model": "churn_risk", "accepted": true, "label": "churn_182d", "reasons": ["log-loss .31, version 1 .32"], "folder": "out/churn_risk/2", "evaluation": {"auc": 0.88, "log_loss": 0.31}, "champion": {"auc": 0.87, "log_loss": 0.32}, "data": {"rows": 47209}},
 {"model": "redemption", "accepted": false, "reasons": ["40 days are too few"], "folder": null, "evaluation": {}, "champion": null, "data": {}}]
END
`), 0o755))
	record := filepath.Join(dir, "arguments")
	t.Setenv("RECORD", record)
	train := func(env string, args ...string) result {
		var out, errs bytes.Buffer
		a := cli.New(strings.NewReader(""), &out, &errs, func(name string) string { return map[string]string{"FOOTFALL_PYTHON": env}[name] })
		code := root.Run(t.Context(), a, append([]string{"train", "--source", "rows.parquet", "--out", "out"}, args...))
		return result{code, out.String(), errs.String()}
	}

	r := train(python, "churn_risk", "redemption", "--set", "seed=8", "--through", "2026-09-30")
	require.Zero(t, r.code, r.err)
	require.Equal(t, `model       predicts                  result                         auc  before  log_loss  before
────────────────────────────────────────────────────────────────────────────────────────────────────
churn_risk  no order within 182 days  written to out/churn_risk/2  0.880   0.870     0.310   0.320
redemption                            not trained

churn_risk: log-loss .31, version 1 .32
redemption: 40 days are too few
`, r.out)
	args, err := os.ReadFile(record)
	require.NoError(t, err)
	require.Contains(t, string(args), "-m training all churn_risk redemption --source rows.parquet --champions out --out out --work ")
	require.Contains(t, string(args), " --set splits.through=2026-09-30 --set seed=8\n")

	require.Contains(t, train(python, "-o", "json").out, `"reasons": [
      "40 days are too few"
    ]`)
	require.Equal(t, result{cli.ExitFailed, "", "footfall: run /none/python: fork/exec /none/python: no such file or directory\n"}, train("/none/python"))
	require.Contains(t, train("").err, "the Python package 'training' is not here: run the command in a checkout")
}
