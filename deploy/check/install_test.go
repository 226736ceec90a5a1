package check

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// definitions are the files with the custom resources of the chart, by Go module.
// schemas/generate.py has the same versions.
var definitions = map[string]string{
	"github.com/kedacore/keda/v2@v2.18.0":                        "config/crd/bases/keda.sh_scaledobjects.yaml",
	"sigs.k8s.io/gateway-api@v1.4.1":                             "config/crd/standard",
	"github.com/prometheus-operator/prometheus-operator@v0.94.0": "example/prometheus-operator-crd",
}

// TestInstall installs the chart with each set of values in a real API server, and scales it. The
// controllers of Kubernetes create the pods, but nothing runs them.
func TestInstall(t *testing.T) {
	if os.Getenv("FOOTFALL_HEAVY") == "" {
		t.Skip("make test-all starts an API server")
	}
	kubectl := startKubernetes(t)
	for module, path := range definitions {
		out, err := exec.Command("go", "mod", "download", "-json", module).Output()
		require.NoError(t, err)
		var found struct{ Dir string }
		require.NoError(t, json.Unmarshal(out, &found))
		kubectl("apply", "--server-side", "-f", filepath.Join(found.Dir, path))
	}
	kubectl("create", "priorityclass", "important", "--value=1000")

	for _, set := range valueSets {
		t.Run(set, func(t *testing.T) {
			files, err := render(t, values(t, set))
			require.NoError(t, err)
			file := filepath.Join(t.TempDir(), "manifests.yaml")
			require.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(manifests(files), "namespace: crm", "namespace: "+set)), 0o600))
			kubectl("create", "namespace", set)
			kubectl("apply", "--server-side", "--namespace", set, "-f", file)

			name := "shop-footfall"
			if set == "insecure-dev" {
				name = "dev"
			}
			for _, n := range []int{5, 2} {
				kubectl("scale", "statefulset/"+name, "--namespace", set, fmt.Sprintf("--replicas=%d", n))
				require.Eventually(t, func() bool {
					pods := kubectl("get", "pods", "--namespace", set, "--selector", "app.kubernetes.io/component=shards", "--output", "name")
					return len(strings.Fields(pods)) == n
				}, time.Minute, 200*time.Millisecond, "%d pods", n)
			}
			if set == "production" {
				kubectl("create", "job", "--namespace", set, "--from=cronjob/shop-footfall-backup", "backup-now")
				require.Eventually(t, func() bool {
					return kubectl("get", "pods", "--namespace", set, "--selector", "job-name=backup-now", "--output", "name") != ""
				}, time.Minute, 200*time.Millisecond, "the pod of a backup")
			}
		})
	}
}

// startKubernetes starts an API server with its controllers, and returns a function that runs
// kubectl. The programs come from FOOTFALL_KUBERNETES, a folder.
func startKubernetes(t *testing.T) (kubectl func(args ...string) string) {
	t.Helper()
	programs := os.Getenv("FOOTFALL_KUBERNETES")
	if programs == "" {
		skipMissing(t, "FOOTFALL_KUBERNETES names no folder with kube-apiserver, kube-controller-manager, etcd and kubectl: make test-all installs them if it finds micromamba")
	}
	dir := t.TempDir()
	start := func(program string, args ...string) {
		cmd := exec.CommandContext(t.Context(), filepath.Join(programs, program), args...)
		log, err := os.Create(filepath.Join(dir, program+".log"))
		require.NoError(t, err)
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
		require.NoError(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait(); log.Close() }) // the context of the test has ended it
	}
	out, err := exec.CommandContext(t.Context(), "openssl", "genrsa", "-out", filepath.Join(dir, "accounts.key"), "2048").CombinedOutput()
	require.NoError(t, err, string(out))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "tokens"), []byte("secret,admin,admin,system:masters\n"), 0o600))
	store, peer, server := fmt.Sprintf("http://127.0.0.1:%d", freePort(t)), fmt.Sprintf("http://127.0.0.1:%d", freePort(t)), freePort(t)
	start("etcd", "--data-dir=etcd", "--unsafe-no-fsync", "--listen-client-urls="+store, "--advertise-client-urls="+store,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	start("kube-apiserver", "--etcd-servers="+store, fmt.Sprintf("--secure-port=%d", server), "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		"--cert-dir=certs", "--service-cluster-ip-range=10.0.0.0/24", "--token-auth-file=tokens", "--authorization-mode=RBAC",
		"--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key")

	file := filepath.Join(dir, "kubeconfig")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: test,
  clusters: [{name: test, cluster: {server: "https://127.0.0.1:%d", insecure-skip-tls-verify: true}}],
  users: [{name: test, user: {token: secret}}], contexts: [{name: test, context: {cluster: test, user: test}}]}`, server), 0o600))
	t.Setenv("KUBECONFIG", file)
	run := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), filepath.Join(programs, "kubectl"), args...)
		var errs bytes.Buffer
		cmd.Stderr = &errs
		out, err := cmd.Output()
		if err != nil {
			return "", fmt.Errorf("kubectl %s: %w: %s", strings.Join(args, " "), err, errs.String())
		}
		return string(out), nil
	}
	require.Eventually(t, func() bool {
		_, err := run("get", "--raw", "/readyz")
		return err == nil
	}, 2*time.Minute, time.Second, "the API server is not ready")
	start("kube-controller-manager", "--kubeconfig="+file, "--leader-elect=false", "--service-account-private-key-file=accounts.key", "--secure-port=0")
	return func(args ...string) string {
		t.Helper()
		out, err := run(args...)
		require.NoError(t, err)
		return out
	}
}
