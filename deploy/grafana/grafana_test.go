package grafana_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/cog/plugins"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"go.yaml.in/yaml/v3"

	"footfall/deploy/grafana"
)

func TestMain(m *testing.M) {
	plugins.RegisterDefaultPlugins() // what decodes options of panels, and queries
	goleak.VerifyTestMain(m)
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(b)
}

type model = dashboard.Dashboard //nolint:staticcheck // see model in the package grafana

// loaded reads the committed dashboards strictly into Grafana's own types.
func loaded(t *testing.T) (all []model) {
	t.Helper()
	files, err := filepath.Glob("dashboards/*.json")
	require.NoError(t, err)
	for _, file := range files {
		d, err := decode(read(t, file))
		require.NoError(t, err, file)
		all = append(all, d)
	}
	return all
}

// decode returns an error for unknown fields and invalid values.
func decode(text string) (d model, err error) {
	var faults cog.BuildErrors
	if err := decodeFolded(text); err != nil {
		return d, err
	}
	if err := d.UnmarshalJSONStrict([]byte(text)); err != nil && (!errors.As(err, &faults) || len(faults) > 0) {
		return d, err
	}
	// The SDK returns an empty list of errors as an error, and then without all panels.
	d = model{}
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		return d, err
	}
	return d, d.Validate()
}

// decodeFolded checks the panels of folded rows, which the SDK does not check.
func decodeFolded(text string) error {
	var rows struct {
		Panels []struct {
			Panels []json.RawMessage `json:"panels"`
		} `json:"panels"`
	}
	if err := json.Unmarshal([]byte(text), &rows); err != nil {
		return err
	}
	for _, r := range rows.Panels {
		for _, text := range r.Panels {
			var (
				p      dashboard.Panel
				faults cog.BuildErrors
			)
			if err := p.UnmarshalJSONStrict(text); err != nil && (!errors.As(err, &faults) || len(faults) > 0) {
				return err
			}
		}
	}
	return nil
}

// decode finds a misspelled key.
func TestDecodingIsStrict(t *testing.T) {
	text := read(t, "dashboards/footfall-operations.json")
	for _, key := range []string{"gridPos", "expr", "schemaVersion", "reduceOptions", "lineWidth", "allValue"} {
		require.Contains(t, text, `"`+key+`":`)
		_, err := decode(strings.Replace(text, `"`+key+`":`, `"`+key+`s":`, 1))
		require.Error(t, err, key)
	}
}

// panels returns all panels of a dashboard, including panels in folded rows.
func panels(d model) (all []dashboard.Panel) {
	for _, p := range d.Panels {
		if p.Panel != nil {
			all = append(all, *p.Panel)
		}
		if p.RowPanel != nil {
			all = append(all, p.RowPanel.Panels...)
		}
	}
	return all
}

func exprs(p dashboard.Panel) (all []string) {
	for _, target := range p.Targets {
		if q, ok := target.(*prometheus.Dataquery); ok {
			all = append(all, q.Expr)
		}
	}
	return all
}

// The committed files are what the code generates.
func TestCommittedFiles(t *testing.T) {
	all, err := grafana.Dashboards(grafana.DefaultRunbooks)
	require.NoError(t, err)
	var names []string
	for _, d := range all {
		same := string(d.JSON) == read(t, filepath.Join("dashboards", d.File)) // a diff of thousands of lines would not help
		require.True(t, same, "%s is not what the code generates: run make generate", d.File)
		names = append(names, filepath.Join("dashboards", d.File))
	}
	files, err := filepath.Glob("dashboards/*")
	require.NoError(t, err)
	require.ElementsMatch(t, names, files)
}

// The address of the runbooks can be changed.
func TestAddressOfRunbooks(t *testing.T) {
	all, err := grafana.Dashboards("https://example.org/runbooks")
	require.NoError(t, err)
	for _, d := range all {
		require.Contains(t, string(d.JSON), `"query": "https://example.org/runbooks"`)
		require.NotContains(t, string(d.JSON), `"`+grafana.DefaultRunbooks+`"`)
	}
}

// Every panel has a title, a description, a unit, and links to existing runbooks.
func TestPanelsAreDescribed(t *testing.T) {
	uids, titles := map[string]bool{}, map[string]bool{}
	for _, d := range loaded(t) {
		require.False(t, uids[*d.Uid] || titles[*d.Title], *d.Title)
		uids[*d.Uid], titles[*d.Title] = true, true
		require.Contains(t, d.Tags, "footfall", *d.Title) // links between dashboards use the tag
		require.Len(t, d.Links, 2, *d.Title)
		require.NotEmpty(t, d.Description)
		require.GreaterOrEqual(t, len(panels(d)), 10, *d.Title)
		require.LessOrEqual(t, len(panels(d)), 50, "%s has too many panels", *d.Title)
		seen := map[string]bool{}
		ids := map[uint32]bool{}
		for _, p := range panels(d) {
			name := *d.Title + ": " + *p.Title
			require.False(t, seen[*p.Title] || ids[*p.Id], name)
			seen[*p.Title], ids[*p.Id] = true, true
			require.Greater(t, len(*p.Description), 30, name)
			require.True(t, strings.HasSuffix(*p.Description, "."), name)
			require.NotEmpty(t, *p.FieldConfig.Defaults.Unit, name)
			require.NotEmpty(t, p.Targets, name)
			for _, l := range p.Links {
				page := strings.TrimPrefix(*l.Url, "${runbooks}/") + ".md"
				require.FileExists(t, filepath.Join("../../docs/operate/runbooks", page), name)
			}
		}
	}
	require.Len(t, uids, 4)
}

// No panel is wider than 24 columns, and none overlaps another.
func TestPanelsFit(t *testing.T) {
	for _, d := range loaded(t) {
		taken := map[[2]uint32]string{}
		for _, p := range panels(d) {
			g := p.GridPos
			require.LessOrEqual(t, g.X+g.W, uint32(24), *p.Title)
			for x := g.X; x < g.X+g.W; x++ {
				for y := g.Y; y < g.Y+g.H; y++ {
					require.Empty(t, taken[[2]uint32{x, y}], "%s: %s", *d.Title, *p.Title)
					taken[[2]uint32{x, y}] = *p.Title
				}
			}
		}
	}
}

// Queries use series that nodes have or rules record, and variables of their dashboard.
func TestQueriesUseExistingSeries(t *testing.T) {
	known := map[string]bool{}
	for _, m := range regexp.MustCompile("`(footfall_[a-z0-9_]+)").FindAllStringSubmatch(read(t, "../../docs/reference/metrics.md"), -1) {
		known[m[1]] = true
	}
	for _, m := range regexp.MustCompile(`record: (\S+)`).FindAllStringSubmatch(read(t, "../prometheus/rules/recording.yml"), -1) {
		known[m[1]] = true
	}
	metric := regexp.MustCompile(`\bfootfall[:_][a-z0-9_:]+`)
	variable := regexp.MustCompile(`\$\{?([a-z]+)\b`)
	for _, d := range loaded(t) {
		has := map[string]bool{}
		queries := []string{}
		for _, v := range d.Templating.List {
			has[v.Name] = true
			if v.Query != nil && v.Query.Map != nil {
				queries = append(queries, v.Query.Map["query"].(string))
			}
		}
		for _, p := range panels(d) {
			queries = append(queries, exprs(p)...)
		}
		for _, query := range queries {
			for _, m := range metric.FindAllString(query, -1) {
				base := strings.TrimSuffix(strings.TrimSuffix(m, "_bucket"), "_count")
				require.True(t, known[m] || known[base], "%s uses %s, which does not exist", *d.Title, m)
			}
			for _, m := range variable.FindAllStringSubmatch(query, -1) {
				require.True(t, has[m[1]] || strings.HasPrefix(m[1], "__"), "%s has no variable %s", *d.Title, m[1])
			}
		}
		for _, must := range []string{"datasource", "cluster", "runbooks"} {
			require.True(t, has[must], "%s has no variable %s", *d.Title, must)
		}
	}
}

// An import puts thousands of customers into audiences at once, and their series begin with that number. The panels count them, and do so once.
func TestFirstTransitionsCount(t *testing.T) {
	for _, d := range loaded(t) {
		for _, p := range panels(d) {
			if *p.Title != "Entered, by cause" {
				continue
			}
			expr := strings.NewReplacer("$cluster", "shop", "$audience", ".*", "$__range", "1h").Replace(exprs(p)[0])
			file := filepath.Join(t.TempDir(), "test.yml")
			require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `
tests:
  - interval: 1m
    input_series:
      - {series: 'footfall_audience_transitions_total{cluster="shop",audience="a",change="entered",cause="import"}', values: '_x9 5000x200'}
      - {series: 'footfall_audience_transitions_total{cluster="shop",audience="a",change="entered",cause="event"}', values: '0+1x200'}
      - {series: 'footfall_audience_transitions_total{cluster="shop",audience="a",change="left",cause="event"}', values: '7x200'}
    promql_expr_test:
      - {expr: %[1]q, eval_time: 30m, exp_samples: [{labels: '{cause="import"}', value: 5000}, {labels: '{cause="event"}', value: 30}]}
      - {expr: %[1]q, eval_time: 100m, exp_samples: [{labels: '{cause="event"}', value: 60}, {labels: '{cause="import"}', value: 0}]}
`, expr), 0o600))
			out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", file).CombinedOutput()
			require.NoError(t, err, "%s\nmake prometheus-install installs promtool", out)
			return
		}
	}
	t.Fatal("there is no such panel")
}

// A minute after all nodes have stopped, no stat panel shows a number, although the series of the
// last minutes are still there.
func TestNumbersEndWithNodes(t *testing.T) {
	chosen := strings.NewReplacer("$__rate_interval", "5m", "$__range", "1h", "$cluster", "shop", "$node", ".*", "$shard", ".*", "$model", ".*", "$version", ".*")
	tests, running := "", map[string]int{"Nodes ready": 1, "Dead letters, 24 h": 0, "Alerts": 0, "Sales per hour": 60}
	for _, d := range loaded(t) {
		for _, p := range panels(d) {
			if p.Type != "stat" {
				continue
			}
			require.True(t, *p.Targets[0].(*prometheus.Dataquery).Instant, *p.Title)
			require.Equal(t, "no data", *p.FieldConfig.Defaults.NoValue, *p.Title)
			expr := chosen.Replace(exprs(p)[0])
			tests += fmt.Sprintf("      - {expr: %q, eval_time: 11m, exp_samples: []}\n", expr)
			if value, ok := running[*p.Title]; ok {
				tests += fmt.Sprintf("      - {expr: %q, eval_time: 9m, exp_samples: [{labels: '{}', value: %d}]}\n", "round("+expr+")", value)
			}
		}
	}
	require.Greater(t, strings.Count(tests, "\n"), 25)
	file := filepath.Join(t.TempDir(), "test.yml")
	require.NoError(t, os.WriteFile(file, []byte(`
tests:
  - interval: 1m
    input_series:
      - {series: 'footfall_ready{cluster="shop"}', values: '1x9 stale'}
      - {series: 'footfall_ready{cluster="other"}', values: '1x20'}
      - {series: 'footfall_shard_dead_letters_total{cluster="shop"}', values: '0x9 stale'}
      - {series: 'footfall_inference_errors_total{cluster="shop"}', values: '0x9 stale'}
      - {series: 'footfall_sales_total{cluster="shop"}', values: '0+1x9 stale'}
      - {series: 'footfall_events_applied_total{cluster="shop",kind="purchase"}', values: '0+1x9 stale'}
      - {series: 'footfall:events_rejected:ratio_rate5m{cluster="shop"}', values: '0x14'}
    promql_expr_test:
`+tests), 0o600))
	out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", file).CombinedOutput()
	require.NoError(t, err, string(out))
}

// The row "no alert" has no value while an alert fires, nor while no node answers.
func TestRowWithoutAlerts(t *testing.T) {
	for _, d := range loaded(t) {
		for _, p := range panels(d) {
			if *p.Title != "Firing alerts" {
				continue
			}
			file := filepath.Join(t.TempDir(), "test.yml")
			require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `
tests:
  - interval: 1m
    input_series:
      - {series: 'footfall_ready{cluster="shop"}', values: '1x5 stale'}
      - {series: 'ALERTS{cluster="shop",alertname="FootfallNoFeed",alertstate="firing",severity="warning"}', values: '_ _ 1 1 stale'}
    promql_expr_test:
      - {expr: %[1]q, eval_time: 1m, exp_samples: [{labels: '{alertname="no alert"}', value: 0}]}
      - {expr: %[1]q, eval_time: 3m, exp_samples: [{labels: '{alertname="FootfallNoFeed"}', value: 2}]}
      - {expr: %[1]q, eval_time: 7m, exp_samples: []}
`, strings.ReplaceAll(exprs(p)[0], "$cluster", "shop")), 0o600))
			out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", file).CombinedOutput()
			require.NoError(t, err, string(out))
			return
		}
	}
	t.Fatal("there is no such panel")
}

// All colours are from the palette.
func TestColors(t *testing.T) {
	allowed := []string{"#0072B2", "#E69F00", "#D55E00", "#56B4E9", "#009E73", "#F0E442", "#CC79A7", "#8E8E8E"}
	color := regexp.MustCompile(`"(?:color|fixedColor|iconColor)": "([^"]+)"`)
	files, err := filepath.Glob("dashboards/*.json")
	require.NoError(t, err)
	for _, file := range files {
		for _, m := range color.FindAllStringSubmatch(read(t, file), -1) {
			require.Contains(t, allowed, m[1], file)
		}
	}
}

// The provisioning files are valid, and refer to the dashboards and to Prometheus.
func TestProvisioning(t *testing.T) {
	var sources struct {
		APIVersion  int `yaml:"apiVersion"`
		Datasources []struct{ Name, UID, Type, URL string }
	}
	require.NoError(t, yaml.Unmarshal([]byte(read(t, "provisioning/datasources/prometheus.yml")), &sources))
	require.Equal(t, 1, sources.APIVersion)
	require.Len(t, sources.Datasources, 1)
	require.Equal(t, "prometheus", sources.Datasources[0].Type)
	var boards struct {
		APIVersion int `yaml:"apiVersion"`
		Providers  []struct {
			Type    string
			Options struct{ Path string }
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(read(t, "provisioning/dashboards/footfall.yml")), &boards))
	require.Equal(t, 1, boards.APIVersion)
	require.Equal(t, "file", boards.Providers[0].Type)
	require.Equal(t, "${DASHBOARDS}", boards.Providers[0].Options.Path)
}
