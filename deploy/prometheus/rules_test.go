package prometheus_test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"footfall/deploy/local"
	"footfall/messages/health"
)

// rule has the fields of a rule that the tests check.
type rule struct {
	Alert, Record, Expr string
	Labels, Annotations map[string]string
}

func rules(t *testing.T) (all []rule) {
	t.Helper()
	files, err := filepath.Glob("rules/*.yml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		var doc struct {
			Groups []struct{ Rules []rule }
		}
		require.NoError(t, yaml.Unmarshal(read(t, file), &doc), file)
		for _, g := range doc.Groups {
			all = append(all, g.Rules...)
		}
	}
	return all
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	return b
}

// Each alert has a summary, a description, a runbook, and a test in which it fires.
func TestAlerts(t *testing.T) {
	var tests struct {
		Tests []struct {
			AlertRuleTest []struct {
				Alertname string
				ExpAlerts []struct {
					ExpAnnotations map[string]string `yaml:"exp_annotations"`
				} `yaml:"exp_alerts"`
			} `yaml:"alert_rule_test"`
		}
	}
	fires, waits := map[string]bool{}, map[string]bool{}
	require.NoError(t, yaml.Unmarshal(read(t, "tests/alerts.yml"), &tests))
	short := tests.Tests
	require.NoError(t, yaml.Unmarshal(read(t, "tests/days.yml"), &tests))
	tests.Tests = append(tests.Tests, short...)
	for _, test := range tests.Tests {
		for _, a := range test.AlertRuleTest {
			if len(a.ExpAlerts) == 0 {
				waits[a.Alertname] = true
				continue
			}
			fires[a.Alertname] = true
			for _, e := range a.ExpAlerts {
				require.NotRegexp(t, `\{\{|<no value>|NaN|Inf|^\s*$`, strings.Join([]string{e.ExpAnnotations["summary"], e.ExpAnnotations["description"]}, "\n"), a.Alertname)
			}
		}
	}
	pages := map[string]bool{"README.md": true}
	index := string(read(t, "../../docs/operate/runbooks/README.md"))
	for _, r := range rules(t) {
		if r.Alert == "" {
			continue
		}
		require.Contains(t, []string{"critical", "warning", "info"}, r.Labels["severity"], r.Alert)
		require.NotEmpty(t, r.Annotations["summary"], r.Alert)
		require.NotEmpty(t, r.Annotations["description"], r.Alert)
		require.Regexp(t, `^\{\{ \$labels\.(cluster|namespace) \}\}: `, r.Annotations["summary"], r.Alert)
		require.Equal(t, "http://127.0.0.1:8080/runbooks/"+r.Alert, r.Annotations["runbook_url"])
		page := string(read(t, "../../docs/operate/runbooks/"+r.Alert+".md"))
		require.True(t, strings.HasPrefix(page, "# "+r.Alert+"\nSeverity: "+r.Labels["severity"]+"."), r.Alert)
		require.Contains(t, page, "\n## Diagnose\n", r.Alert)
		require.Contains(t, page, "\n## Fix\n", r.Alert)
		require.Contains(t, page, "\n**Impact:** ", r.Alert)
		require.Equal(t, r.Labels["severity"] == "critical", strings.Contains(page, "\n## Escalate\n"), r.Alert)
		for _, command := range regexp.MustCompile("(?m)^footfall .*|`footfall [^`]*`").FindAllString(page, -1) {
			require.Regexp(t, "--(node|data) ", command, "%s: in the night, nobody knows the default", r.Alert)
		}
		require.Contains(t, index, "["+r.Alert+"]("+r.Alert+".md) | "+r.Labels["severity"]+" |", "docs/operate/runbooks/README.md")
		require.True(t, fires[r.Alert], "%s: tests/alerts.yml has no test in which it fires", r.Alert)
		require.True(t, waits[r.Alert], "%s: tests/alerts.yml does not check that it waits before it fires", r.Alert)
		pages[r.Alert+".md"] = true
	}
	entries, err := os.ReadDir("../../docs/operate/runbooks")
	require.NoError(t, err)
	for _, e := range entries {
		require.True(t, pages[e.Name()], "docs/operate/runbooks/%s belongs to no alert", e.Name())
	}
}

// Rules use only series that exist: metrics of docs/reference/metrics.md, and series that other rules
// record.
func TestRulesUseExistingSeries(t *testing.T) {
	known := map[string]bool{}
	for _, m := range regexp.MustCompile("`(footfall_[a-z0-9_]+)").FindAllStringSubmatch(string(read(t, "../../docs/reference/metrics.md")), -1) {
		known[m[1]] = true
	}
	all := rules(t)
	for _, r := range all {
		known[r.Record] = true
	}
	name := regexp.MustCompile(`\bfootfall[:_][a-z0-9_:]+`)
	for _, r := range all {
		for _, m := range name.FindAllString(r.Expr, -1) {
			base := strings.TrimSuffix(strings.TrimSuffix(m, "_bucket"), "_count")
			require.True(t, known[m] || known[base], "%s%s uses %s, which does not exist", r.Alert, r.Record, m)
		}
	}
}

// Each part of a node has its row in the runbook, and each counter of errors leads to an alert: a
// rule reads it, or the gauge of its part.
func TestFailuresAlert(t *testing.T) {
	runbook := string(read(t, "../../docs/operate/runbooks/FootfallPartFailing.md"))
	for _, part := range health.Parts() {
		require.Contains(t, runbook, "`"+string(part)+"`")
	}
	var all strings.Builder
	for _, r := range rules(t) {
		all.WriteString(r.Expr + "\n")
	}
	expressions := all.String()
	through := map[string]string{
		"footfall_warehouse_errors_total":          "footfall_part_failing",
		"footfall_store_errors_total":              "footfall_store_failures_total", // the calls whose retries fail, too
		"footfall_inference_device_failures_total": "footfall_inference_device_up",
	}
	counters := regexp.MustCompile(`footfall_\w+_(?:errors|failures)_total`).FindAllString(string(read(t, "../../docs/reference/metrics.md")), -1)
	require.NotEmpty(t, counters)
	for _, name := range counters {
		require.Contains(t, expressions, cmp.Or(through[name], name))
	}
}

// promtool accepts the configuration and passes the tests of the alerts.
func TestPromtool(t *testing.T) {
	path, err := exec.LookPath("promtool")
	if err != nil {
		t.Fatal("promtool is missing: run make prometheus-install") // a skipped check would look like a passed one
	}
	files := []string{"tests/healthy.yml", "tests/alerts.yml"}
	if local.Heavy() {
		files = append(files, besideHealthy(t, "tests/alerts.yml"), besideHealthy(t, "tests/days.yml"))
	}
	for _, args := range [][]string{{"check", "config", "prometheus.yml"}, append([]string{"test", "rules"}, files...)} {
		out, err := exec.CommandContext(t.Context(), path, args...).CombinedOutput()
		require.NoError(t, err, string(out))
	}
	for _, targets := range []string{"targets.yml", "targets.compose.yml"} {
		var groups []struct {
			Targets []string
			Labels  map[string]string
		}
		require.NoError(t, yaml.Unmarshal(read(t, targets), &groups))
		require.NotEmpty(t, groups)
		for _, g := range groups {
			require.Len(t, g.Targets, 1)
			require.NotEmpty(t, g.Labels["instance"], "dashboards and alerts need the label instance")
			require.NotEmpty(t, g.Labels["cluster"], "dashboards and alerts need the label cluster")
		}
	}
}

// besideHealthy adds the series of the healthy cluster, production, to each test of a file: its
// nodes, shards and models have the same names as in the broken cluster. So each alert fires for
// one cluster only, and the other does not hide it.
func besideHealthy(t *testing.T, file string) string {
	t.Helper()
	type test = map[string]any
	var healthy, broken struct {
		RuleFiles          []string `yaml:"rule_files"`
		EvaluationInterval string   `yaml:"evaluation_interval"`
		GroupEvalOrder     []string `yaml:"group_eval_order,omitempty"`
		Tests              []test
	}
	require.NoError(t, yaml.Unmarshal(read(t, "tests/healthy.yml"), &healthy))
	require.NoError(t, yaml.Unmarshal(read(t, file), &broken))
	for i, name := range broken.RuleFiles {
		path, err := filepath.Abs(filepath.Join("tests", name))
		require.NoError(t, err)
		broken.RuleFiles[i] = path
	}
	for _, b := range broken.Tests {
		b["input_series"] = slices.Concat(b["input_series"].([]any), healthy.Tests[0]["input_series"].([]any))
	}
	text, err := yaml.Marshal(broken)
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), filepath.Base(file))
	require.NoError(t, os.WriteFile(path, text, 0o600))
	return path
}
