package check

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/stretchr/testify/require"
	"github.com/yannh/kubeconform/pkg/validator"
	"helm.sh/helm/v4/pkg/chart/common"
	commonutil "helm.sh/helm/v4/pkg/chart/common/util"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/lint"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	apps "k8s.io/api/apps/v1"
	autoscaling "k8s.io/api/autoscaling/v2"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"
)

var update = flag.Bool("rewrite", false, "write the golden files")

// Helm logs each symbolic link of a chart that it follows.
func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	os.Exit(m.Run())
}

// valueSets names the files in testdata/values with which the tests render the chart.
var valueSets = []string{"minimal", "production", "gpu", "keda", "hpa", "insecure-dev"}

// kubernetes is the version for which the tests render the chart.
const kubernetes = "v1.34.0"

func chartDir(t *testing.T) string { return filepath.Join(top(t), "deploy/helm/footfall") }

func values(t *testing.T, set string) map[string]any {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata/values", set+".yaml"))
	require.NoError(t, err)
	v := map[string]any{}
	require.NoError(t, yaml.UnmarshalStrict(b, &v))
	return v
}

// render validates values against the schema and renders the templates, like helm template.
func render(t *testing.T, v map[string]any) (files map[string]string, err error) {
	t.Helper()
	return renderAs(t, "shop", v)
}

func renderAs(t *testing.T, name string, v map[string]any) (files map[string]string, err error) {
	t.Helper()
	chart, err := loader.LoadDir(chartDir(t))
	require.NoError(t, err)
	return renderChart(chart, name, v)
}

func renderChart(chart *chartv2.Chart, name string, v map[string]any) (files map[string]string, err error) {
	caps := common.DefaultCapabilities.Copy()
	caps.KubeVersion = common.KubeVersion{Version: kubernetes, Major: "1", Minor: "34"}
	release := common.ReleaseOptions{Name: name, Namespace: "crm", Revision: 1, IsInstall: true}
	all, err := commonutil.ToRenderValuesWithSchemaValidation(chart, v, release, caps, false)
	if err != nil {
		return nil, err
	}
	files, err = engine.Render(chart, all)
	maps.DeleteFunc(files, func(name, body string) bool { return strings.HasSuffix(name, ".tpl") || strings.TrimSpace(body) == "" })
	return files, err
}

// manifests joins the rendered files, except for the notes.
func manifests(files map[string]string) string {
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !strings.HasSuffix(name, "NOTES.txt") {
			out.WriteString("---\n# Source: " + name + "\n" + strings.TrimSpace(files[name]) + "\n")
		}
	}
	return out.String()
}

// documents returns the rendered objects, each as YAML.
func documents(t *testing.T, text string) (docs []string) {
	t.Helper()
	r := utilyaml.NewDocumentDecoder(io.NopCloser(strings.NewReader(text)))
	defer r.Close()
	buf := make([]byte, 4<<20)
	for {
		n, err := r.Read(buf)
		if errors.Is(err, io.EOF) {
			return docs
		}
		require.NoError(t, err)
		var some any
		require.NoError(t, yaml.Unmarshal(buf[:n], &some))
		if some != nil {
			docs = append(docs, string(buf[:n]))
		}
	}
}

func TestChartGolden(t *testing.T) {
	for _, set := range valueSets {
		t.Run(set, func(t *testing.T) {
			files, err := render(t, values(t, set))
			require.NoError(t, err)
			text := manifests(files)
			// Dashboards and rules have their own tests, and change often.
			text = shorten(text)
			golden := filepath.Join("testdata/rendered", set+".yaml")
			if *update {
				require.NoError(t, os.MkdirAll("testdata/rendered", 0o755))
				require.NoError(t, os.WriteFile(golden, []byte(text), 0o644))
			}
			want, err := os.ReadFile(golden)
			require.NoError(t, err)
			require.Equal(t, string(want), text, "if the change is right, run go test -run TestChartGolden -rewrite")
		})
	}
}

// shorten removes dashboards and rules.
func shorten(text string) string {
	var out []string
	skip := false
	for line := range strings.Lines(withoutDashboards(text)) {
		if skip && (strings.HasPrefix(line, "    ") || strings.TrimSpace(line) == "") {
			continue
		}
		skip = false
		if line == "  groups:\n" {
			skip = true
			line = "  groups: # of deploy/prometheus/rules\n"
		}
		out = append(out, line)
	}
	return strings.Join(out, "")
}

func withoutDashboards(text string) string {
	docs := strings.SplitAfter(text, "\n---\n")
	return strings.Join(slices.DeleteFunc(docs, func(doc string) bool { return strings.Contains(doc, "\n    grafana_folder: ") }), "")
}

// The chart has a ConfigMap for each dashboard, with the label that Grafana's sidecar looks for.
func TestChartDashboards(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(top(t), "deploy/grafana/dashboards/*.json"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	have := map[string]string{}
	for _, m := range decode[core.ConfigMap](t, "production", "ConfigMap") {
		if m.Labels["grafana_dashboard"] == "1" {
			require.Len(t, m.Data, 1)
			maps.Copy(have, m.Data)
		}
	}
	require.Len(t, have, len(files))
	// Alerts and dashboards link to the runbooks at monitoring.runbookURL.
	rendered, err := render(t, values(t, "production"))
	require.NoError(t, err)
	require.Contains(t, manifests(rendered), "runbook_url: https://wiki.example.com/runbooks/FootfallNodeDown\n")
	require.NotContains(t, manifests(rendered), "127.0.0.1:8080/runbooks")
	for _, file := range files {
		want, err := os.ReadFile(file)
		require.NoError(t, err)
		want = bytes.ReplaceAll(want, []byte("http://127.0.0.1:8080/runbooks"), []byte("https://wiki.example.com/runbooks"))
		require.JSONEq(t, string(want), have[filepath.Base(file)])
	}
}

func TestChartLint(t *testing.T) {
	for _, set := range valueSets {
		t.Run(set, func(t *testing.T) {
			version := common.KubeVersion{Version: kubernetes, Major: "1", Minor: "34"}
			result := lint.RunAll(chartDir(t), values(t, set), "crm", lint.WithKubeVersion(&version))
			for _, m := range result.Messages {
				// Only catalogues show an icon.
				if !strings.Contains(m.Err.Error(), "icon is recommended") {
					require.Fail(t, "lint", "%s", m)
				}
			}
		})
	}
}

// typed returns a value of the Go type for each kind of object in the chart. Kinds with nil are
// only validated against their schema.
var typed = map[string]func() any{
	"ConfigMap":               func() any { return &core.ConfigMap{} },
	"Service":                 func() any { return &core.Service{} },
	"ServiceAccount":          func() any { return &core.ServiceAccount{} },
	"StatefulSet":             func() any { return &apps.StatefulSet{} },
	"Deployment":              func() any { return &apps.Deployment{} },
	"PodDisruptionBudget":     func() any { return &policy.PodDisruptionBudget{} },
	"NetworkPolicy":           func() any { return &networking.NetworkPolicy{} },
	"HorizontalPodAutoscaler": func() any { return &autoscaling.HorizontalPodAutoscaler{} },
	"ServiceMonitor":          func() any { return &monitoring.ServiceMonitor{} },
	"PrometheusRule":          func() any { return &monitoring.PrometheusRule{} },
	"PersistentVolumeClaim":   func() any { return &core.PersistentVolumeClaim{} },
	"CronJob":                 func() any { return &batch.CronJob{} },
	"Ingress":                 func() any { return &networking.Ingress{} },
	"HTTPRoute":               nil,
	"GRPCRoute":               nil,
	"BackendTLSPolicy":        nil,
	"ScaledObject":            nil,
}

// Every object has only fields of its type, and is valid by its schema.
func TestChartObjects(t *testing.T) {
	schemas, err := validator.New([]string{"schemas/{{ .ResourceKind }}{{ .KindSuffix }}.json"}, validator.Opts{Strict: true})
	require.NoError(t, err)
	seen := map[string]bool{}
	for _, set := range valueSets {
		files, err := render(t, values(t, set))
		require.NoError(t, err)
		for _, doc := range documents(t, manifests(files)) {
			var meta struct {
				Kind     string `json:"kind"`
				Metadata struct {
					Name   string            `json:"name"`
					Labels map[string]string `json:"labels"`
				} `json:"metadata"`
			}
			require.NoError(t, yaml.Unmarshal([]byte(doc), &meta))
			at := set + ": " + meta.Kind + " " + meta.Metadata.Name
			require.Contains(t, typed, meta.Kind, at)
			seen[meta.Kind] = true
			if into := typed[meta.Kind]; into != nil {
				require.NoError(t, yaml.UnmarshalStrict([]byte(doc), into()), at)
			}
			if set == "hpa" || set == "production" {
				rejectsUnknownField(t, schemas, at, doc)
			}
			if meta.Kind == "StatefulSet" {
				var s apps.StatefulSet
				require.NoError(t, yaml.Unmarshal([]byte(doc), &s))
				require.Equal(t, "shop", s.Spec.Template.Labels["app.kubernetes.io/instance"], at)
			}
			require.Equal(t, "shop", meta.Metadata.Labels["app.kubernetes.io/instance"], at)
			require.LessOrEqual(t, len(doc), 1<<20, at)
			for _, r := range schemas.Validate(at, io.NopCloser(strings.NewReader(doc))) {
				require.Equal(t, validator.Valid, r.Status, "%s: %v %v", at, r.Err, r.ValidationErrors)
			}
		}
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(typed)), slices.Collect(maps.Keys(seen)), "each kind must be in a set of values")
}

// rejectsUnknownField checks that the schema of an object rejects unknown fields.
func rejectsUnknownField(t *testing.T, schemas validator.Validator, at, doc string) {
	t.Helper()
	var o map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(doc), &o))
	if spec, ok := o["spec"].(map[string]any); ok {
		spec["replicasOrSo"] = 3
	} else {
		o["replicasOrSo"] = 3
	}
	b, err := yaml.Marshal(o)
	require.NoError(t, err)
	for _, r := range schemas.Validate(at, io.NopCloser(strings.NewReader(string(b)))) {
		require.Equal(t, validator.Invalid, r.Status, at)
	}
}

// decode returns the objects of a kind that the chart renders with a set of values.
func decode[T any](t *testing.T, set, kind string) (all []T) {
	t.Helper()
	files, err := render(t, values(t, set))
	require.NoError(t, err)
	for _, doc := range documents(t, manifests(files)) {
		var o struct {
			Kind string `json:"kind"`
		}
		require.NoError(t, yaml.Unmarshal([]byte(doc), &o))
		if o.Kind == kind {
			var v T
			require.NoError(t, yaml.UnmarshalStrict([]byte(doc), &v))
			all = append(all, v)
		}
	}
	return all
}

// Pods run without privileges, have time for a graceful shutdown, and get secrets only by
// reference.
func TestChartPods(t *testing.T) {
	for _, set := range valueSets {
		for _, s := range decode[apps.StatefulSet](t, set, "StatefulSet") {
			at := set + ": " + s.Name
			pod := s.Spec.Template.Spec
			c := pod.Containers[0]
			require.True(t, *pod.SecurityContext.RunAsNonRoot, at)
			require.Equal(t, core.SeccompProfileTypeRuntimeDefault, pod.SecurityContext.SeccompProfile.Type, at)
			require.True(t, *c.SecurityContext.ReadOnlyRootFilesystem, at)
			require.False(t, *c.SecurityContext.AllowPrivilegeEscalation, at)
			require.Equal(t, []core.Capability{"ALL"}, c.SecurityContext.Capabilities.Drop, at)
			require.False(t, *pod.AutomountServiceAccountToken, at)
			require.Equal(t, apps.ParallelPodManagement, s.Spec.PodManagementPolicy, at)

			// Kubernetes waits longer than the node takes, which says at once that it is not ready.
			files, err := render(t, values(t, set))
			require.NoError(t, err)
			drain := regexp.MustCompile(`drain\.timeout: (\d+)s`).FindStringSubmatch(files["footfall/templates/configmap.yaml"])
			require.Len(t, drain, 2, at)
			seconds, err := strconv.Atoi(drain[1])
			require.NoError(t, err)
			require.Greater(t, *pod.TerminationGracePeriodSeconds, int64(seconds), at)
			require.Nil(t, c.Lifecycle, at)
			require.Equal(t, "/readyz", c.ReadinessProbe.HTTPGet.Path, at)
			require.EqualValues(t, 1, c.ReadinessProbe.FailureThreshold, at)
			require.Equal(t, "/healthz", c.LivenessProbe.HTTPGet.Path, "%s: an outage of the broker must not restart pods", at)
			require.NotNil(t, c.StartupProbe, at)
			require.NotEmpty(t, s.Spec.Template.Annotations["checksum/config"], at)

			// The pod's specification contains no secret.
			for _, e := range c.Env {
				if strings.HasSuffix(e.Name, "_URL") {
					require.Empty(t, e.Value, at)
					require.NotNil(t, e.ValueFrom.SecretKeyRef, at)
				}
			}
			mounted := map[string]bool{}
			for _, m := range c.VolumeMounts {
				mounted[m.Name] = true
				require.True(t, m.ReadOnly || m.MountPath == "/tmp" || m.MountPath == "/var/lib/footfall", at)
			}
			for _, v := range pod.Volumes {
				require.True(t, mounted[v.Name], "%s: %s is not mounted", at, v.Name)
			}
		}
	}
}

func TestChartGPU(t *testing.T) {
	sets := decode[apps.StatefulSet](t, "gpu", "StatefulSet")
	require.Len(t, sets, 2)
	for _, s := range sets {
		gpus := s.Spec.Template.Spec.Containers[0].Resources.Limits["nvidia.com/gpu"]
		roles := ""
		for _, e := range s.Spec.Template.Spec.Containers[0].Env {
			if e.Name == "FOOTFALL_NODE_ROLES" {
				roles = e.Value
			}
		}
		if strings.HasSuffix(s.Name, "-inference") {
			require.EqualValues(t, 1, gpus.Value())
			require.Equal(t, "inference", roles)
			require.Equal(t, "nvidia.com/gpu", s.Spec.Template.Spec.Tolerations[0].Key)
		} else {
			require.Zero(t, gpus.Value())
			require.Equal(t, "shards", roles)
		}
	}
}

// The StatefulSet has no number of replicas if an autoscaler sets it.
func TestChartAutoscaling(t *testing.T) {
	for _, set := range valueSets {
		scaled := len(decode[autoscaling.HorizontalPodAutoscaler](t, set, "HorizontalPodAutoscaler")) + len(decode[map[string]any](t, set, "ScaledObject"))
		s := decode[apps.StatefulSet](t, set, "StatefulSet")[0]
		if set == "hpa" || set == "keda" {
			require.Equal(t, 1, scaled, set)
			require.Nil(t, s.Spec.Replicas, set)
		} else {
			require.Zero(t, scaled, set)
			require.NotNil(t, s.Spec.Replicas, set)
		}
	}
}

// extraEnv cannot override environment variables that the chart sets.
func TestChartEnvironment(t *testing.T) {
	for _, set := range valueSets {
		for _, s := range decode[apps.StatefulSet](t, set, "StatefulSet") {
			extra := []string{"TF_NUM_INTEROP_THREADS", "GOOGLE_APPLICATION_CREDENTIALS"}
			for _, e := range s.Spec.Template.Spec.Containers[0].Env {
				if slices.Contains(extra, e.Name) {
					continue
				}
				v := values(t, "minimal")
				v["nodes"] = map[string]any{"extraEnv": []any{map[string]any{"name": e.Name, "value": "x"}}}
				_, err := render(t, v)
				require.ErrorContains(t, err, e.Name)
			}
		}
	}
}

// Names are valid for any name of the release. A service needs at most 63 bytes, no dots, and a
// letter first. A StatefulSet needs at most 52 bytes, since Kubernetes appends a hyphen and ten
// bytes in a label of 63.
func TestChartNames(t *testing.T) {
	for name, want := range map[string]string{
		"shop":                  "shop-footfall",
		"shop.crm":              "shop-crm-footfall",
		"footfall":              "footfall",
		strings.Repeat("a", 53): strings.Repeat("a", 42),
		"1shop":                 "",
	} {
		t.Run(name, func(t *testing.T) {
			v := values(t, "gpu")
			files, err := renderAs(t, name, v)
			if want == "" {
				require.ErrorContains(t, err, "fullnameOverride: 1shop-footfall is no valid name for a service")
				v["fullnameOverride"] = "shop"
				_, err = renderAs(t, name, v)
				require.NoError(t, err)
				return
			}
			require.NoError(t, err)
			seen := 0
			for _, doc := range documents(t, manifests(files)) {
				var o struct {
					Kind     string
					Metadata struct{ Name string }
				}
				require.NoError(t, yaml.Unmarshal([]byte(doc), &o))
				require.True(t, strings.HasPrefix(o.Metadata.Name, want), o.Metadata.Name)
				switch o.Kind {
				case "StatefulSet":
					seen++
					require.LessOrEqual(t, len(o.Metadata.Name), 52)
				case "Service":
					seen++
					require.Regexp(t, `^[a-z]([-a-z0-9]{0,61}[a-z0-9])?$`, o.Metadata.Name)
				}
			}
			require.Equal(t, 4, seen)
		})
	}
}

// The data volume is larger than models.cache_size.
func TestChartScratch(t *testing.T) {
	for _, s := range decode[apps.StatefulSet](t, "minimal", "StatefulSet") {
		for _, v := range s.Spec.Template.Spec.Volumes {
			if v.Name == "data" {
				require.Greater(t, v.EmptyDir.SizeLimit.Value(), int64(4<<30), "models.cache_size is 4GiB")
				return
			}
		}
	}
	require.Fail(t, "the pod has no volume data")
}

// A change of the configuration restarts the pods: it changes their checksum annotation.
func TestChartChecksum(t *testing.T) {
	sum := func(v map[string]any) string {
		files, err := render(t, v)
		require.NoError(t, err)
		var s apps.StatefulSet
		require.NoError(t, yaml.UnmarshalStrict([]byte(files["footfall/templates/nodes.yaml"]), &s))
		return s.Spec.Template.Annotations["checksum/config"]
	}
	v := values(t, "minimal")
	before := sum(v)
	require.Equal(t, before, sum(values(t, "minimal")))
	v["config"] = map[string]any{"memory.limit": "3GiB"}
	require.NotEqual(t, before, sum(v))
}

// The chart rejects invalid values, with their names in the error.
func TestChartRejectsInvalidValues(t *testing.T) {
	for name, c := range map[string]struct {
		change func(map[string]any)
		want   string
	}{
		"no log":               {func(v map[string]any) { delete(v, "log") }, "log.secretName"},
		"no store":             {func(v map[string]any) { delete(v, "store") }, "store.secretName"},
		"incomplete security":  {func(v map[string]any) { delete(v, "auth") }, "auth.tokensSecretName"},
		"insecure with TLS":    {func(v map[string]any) { v["insecure"] = true }, "insecure"},
		"two certificates":     {func(v map[string]any) { v["tls"].(map[string]any)["secretName"] = "x" }, "tls.secretName"},
		"a typing error":       {func(v map[string]any) { v["replicas"] = 3 }, "replicas"},
		"a typing error deep":  {func(v map[string]any) { v["nodes"] = map[string]any{"replica": 3} }, "replica"},
		"shards":               {func(v map[string]any) { v["cluster"] = map[string]any{"shards": 2001} }, "shards"},
		"too few shards":       {func(v map[string]any) { v["cluster"] = map[string]any{"shards": 4} }, "cluster.shards"},
		"no shards role":       {func(v map[string]any) { v["nodes"] = map[string]any{"roles": []any{"inference"}} }, "roles"},
		"two pools score":      {func(v map[string]any) { v["inference"] = map[string]any{"enabled": true} }, "nodes.roles"},
		"keda without address": {func(v map[string]any) { v["autoscaling"] = map[string]any{"kind": "keda"} }, "prometheusAddress"},
		"unknown autoscaler":   {func(v map[string]any) { v["autoscaling"] = map[string]any{"kind": "both"} }, "kind"},
		"maxReplicas below minReplicas": {func(v map[string]any) {
			v["autoscaling"] = map[string]any{"kind": "hpa", "minReplicas": 5, "maxReplicas": 4}
		}, "maxReplicas"},
		"an object store without egress rule": {func(v map[string]any) { v["config"] = map[string]any{"models.url": "s3://models"} }, "networkPolicy.extraEgress"},
		"a section that is empty":             {func(v map[string]any) { v["nodes"] = nil }, "missing property 'nodes'"},
		"a limit that is empty":               {func(v map[string]any) { v["shutdown"] = map[string]any{"drainSeconds": nil} }, "missing property 'drainSeconds'"},
		"an invalid quantity": {func(v map[string]any) {
			v["nodes"] = map[string]any{"resources": map[string]any{"limits": map[string]any{"memory": "lots"}}}
		}, "/nodes/resources/limits/memory"},
		"training without a warehouse": {func(v map[string]any) { v["training"] = map[string]any{"enabled": true} }, "warehouse.url"},
		"a label that the chart sets": {func(v map[string]any) {
			v["nodes"] = map[string]any{"podLabels": map[string]any{"app.kubernetes.io/name": "x"}}
		}, "nodes.podLabels"},
		"an annotation that the chart sets": {func(v map[string]any) {
			v["inference"] = map[string]any{"podAnnotations": map[string]any{"checksum/config": "x"}}
		}, "inference.podAnnotations"},
		"an environment variable that the chart sets": {func(v map[string]any) {
			v["nodes"] = map[string]any{"extraEnv": []any{map[string]any{"name": "FOOTFALL_LOG_URL", "value": "x"}}}
		}, "nodes.extraEnv: FOOTFALL_LOG_URL"},
		"a name with dots":          {func(v map[string]any) { v["fullnameOverride"] = "shop.crm" }, "fullnameOverride"},
		"a key that the chart sets": {func(v map[string]any) { v["config"] = map[string]any{"http.listen": "0.0.0.0:80"} }, "http.listen"},
		"a route that the network policy blocks": {func(v map[string]any) {
			v["route"] = map[string]any{"kind": "ingress", "host": "customers.example.com"}
		}, "networkPolicy.apiFrom"},
		"a route without a host": {func(v map[string]any) { v["route"] = map[string]any{"kind": "ingress"} }, "route.host"},
		"a gateway without CA": {func(v map[string]any) {
			v["networkPolicy"] = map[string]any{"enabled": false}
			v["route"] = map[string]any{"kind": "gateway", "host": "customers.example.com", "gateway": map[string]any{"parentRefs": []any{map[string]any{"name": "public"}}}}
		}, "route.gateway.caConfigMapName"},
		"a stop without time for the shards": {func(v map[string]any) {
			v["shutdown"] = map[string]any{"preStopSeconds": 31}
		}, "shutdown.preStopSeconds"},
		"scraping without a token": {func(v map[string]any) {
			v["monitoring"] = map[string]any{"serviceMonitor": map[string]any{"enabled": true}}
		}, "tokenSecretName"},
	} {
		t.Run(name, func(t *testing.T) {
			v := values(t, "minimal")
			c.change(v)
			_, err := render(t, v)
			require.ErrorContains(t, err, c.want)
		})
	}
}
