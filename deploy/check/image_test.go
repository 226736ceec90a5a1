package check

import (
	"bytes"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/stretchr/testify/require"

	"footfall/deploy/check/image"
)

// top returns the path of the checkout.
func top(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../..")
	require.NoError(t, err)
	return dir
}

// skipMissing skips a test whose prerequisite is missing. In CI it fails the test instead.
func skipMissing(t *testing.T, reason string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatal(reason)
	}
	t.Skip(reason)
}

// maxSize is the largest size of a node's image in bytes, without TensorFlow's library.
const maxSize = 265_000_000

// TestNodeImage builds the image of a node, checks its content, and runs it.
func TestNodeImage(t *testing.T) {
	if os.Getenv("FOOTFALL_HEAVY") == "" {
		t.Skip("a slow test: make test-all SUITE=deploy runs it")
	}
	if err := image.Supported(); err != nil {
		skipMissing(t, err.Error())
	}
	node, err := image.Build(t.Context(), filepath.Join(top(t), "deploy/docker/node.Dockerfile"), top(t), t.TempDir(), map[string]string{"VERSION": "v1-test"})
	require.NoError(t, err)

	t.Run("size", func(t *testing.T) {
		var library, all int64
		sizes := map[string]int64{}
		require.NoError(t, filepath.WalkDir(node.Root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			info, err := d.Info()
			if err != nil {
				return err
			}
			rel := strings.TrimPrefix(path, node.Root)
			part := "Debian"
			switch {
			case strings.HasPrefix(rel, "/opt/footfall/lib/tensorflow/"):
				part = "TensorFlow's library"
				library += info.Size()
			case strings.HasPrefix(rel, "/usr/bin/footfall"):
				part = rel
			case strings.HasPrefix(rel, "/opt/footfall/"):
				part = "models, licences"
			}
			sizes[part] += info.Size()
			all += info.Size()
			return nil
		}))
		t.Logf("%d MB without the library: %v", (all-library)/1e6, sizes)
		require.Positive(t, library)
		require.Less(t, all-library, int64(maxSize), "%v", sizes)
	})

	t.Run("bill of materials", func(t *testing.T) {
		bom, err := node.Materials("footfall", "v1-test")
		require.NoError(t, err)
		var purls []string
		for _, c := range *bom.Components {
			purls = append(purls, c.PackageURL)
		}
		all := strings.Join(purls, "\n")
		for _, want := range []string{
			"pkg:golang/github.com/cockroachdb/pebble", "pkg:golang/github.com/galeone/tensorflow/tensorflow/go@", "pkg:golang/stdlib@1.",
			"pkg:deb/debian/libc6@2.36-", "pkg:deb/debian/ca-certificates@", "pkg:pypi/tensorflow-cpu@2.",
		} {
			require.Contains(t, all, want)
		}
	})

	t.Run("licences", func(t *testing.T) {
		for _, pattern := range []string{
			"usr/share/doc/*/copyright", "opt/footfall/lib/licenses/*.dist-info/METADATA",
			"opt/footfall/lib/licenses/go/go/LICENSE", "opt/footfall/lib/licenses/go/github.com/cockroachdb/pebble/v2@*/LICENSE",
		} {
			found, err := filepath.Glob(filepath.Join(node.Root, pattern))
			require.NoError(t, err)
			require.NotEmpty(t, found, pattern)
		}
	})

	t.Run("no other programs", func(t *testing.T) {
		for _, dir := range []string{"bin", "sbin", "usr/bin", "usr/sbin"} {
			entries, err := os.ReadDir(filepath.Join(node.Root, dir))
			if err != nil {
				require.ErrorIs(t, err, fs.ErrNotExist)
				continue
			}
			for _, e := range entries {
				require.Contains(t, []string{"footfall", "footfall-node"}, e.Name())
			}
		}
	})

	t.Run("runs", func(t *testing.T) { runs(t, node) })
}

// runs starts a node in the root of an image, waits until it is ready, and stops it.
func runs(t *testing.T, i *image.Image) {
	t.Helper()
	env := []string{
		fmt.Sprintf("FOOTFALL_HTTP_LISTEN=127.0.0.1:%d", freePort(t)), fmt.Sprintf("FOOTFALL_GRPC_LISTEN=127.0.0.1:%d", freePort(t)),
		"FOOTFALL_SHARDS=8", "FOOTFALL_DISK_RESERVE=0", "FOOTFALL_NODE_NAME=image",
	}
	node := i.Command(t.Context(), env, i.Config.Entrypoint...)
	var log bytes.Buffer
	node.Stdout, node.Stderr = &log, &log
	require.NoError(t, node.Start())
	ended := make(chan error, 1)
	go func() { ended <- node.Wait() }()
	t.Cleanup(func() { _ = node.Process.Kill() })

	ask := func(args ...string) error {
		out, err := i.Command(t.Context(), env, append(slices.Clone(i.Config.Healthcheck.Test[1:]), args...)...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}
	require.Error(t, ask("--http", "127.0.0.1:1"))
	waitFor(t, func() error { return ask() }, ended)
	waitFor(t, func() error { return ask("--ready") }, ended)

	require.NoError(t, node.Process.Signal(syscall.SIGTERM))
	select {
	case err := <-ended:
		require.NoError(t, err, log.String())
	case <-time.After(time.Minute):
		require.Fail(t, "the node does not stop after SIGTERM")
	}
	text := log.String()
	require.Contains(t, text, `"models run with"`)
	require.Contains(t, text, `"stopped"`)
	require.NotContains(t, text, `"level":"ERROR"`)
}

func waitFor(t *testing.T, do func() error, ended <-chan error) {
	t.Helper()
	var err error
	require.Eventually(t, func() bool {
		select {
		case why := <-ended:
			require.FailNow(t, "the node has ended", "%v", why)
		default:
		}
		err = do()
		return err == nil
	}, 2*time.Minute, 100*time.Millisecond, "%v", &err)
}

func freePort(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port
}

func dockerfiles(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(top(t), "deploy/docker/*.Dockerfile"))
	require.NoError(t, err)
	require.Len(t, files, 3)
	return files
}

// All Dockerfiles use pinned base images, an unprivileged user, a health check, volumes and labels.
func TestDockerfiles(t *testing.T) {
	pinned := regexp.MustCompile(`^[a-z]+:\d+\.\d+(\.\d+)?(-[a-z]+)*(@sha256:[0-9a-f]{64})?$`)
	for _, file := range dockerfiles(t) {
		t.Run(filepath.Base(file), func(t *testing.T) {
			stages, err := image.Parse(file)
			require.NoError(t, err)
			require.Greater(t, len(stages), 1, "the build needs a stage of its own")
			for _, s := range stages {
				if s.BaseName != "scratch" {
					require.Regexp(t, pinned, s.BaseName)
				}
			}
			last := stages[len(stages)-1]
			var user, health, volumes, stop bool
			labels := map[string]bool{}
			for _, c := range last.Commands {
				switch c := c.(type) {
				case *instructions.UserCommand:
					user = true
					require.Equal(t, "65532:65532", c.User)
				case *instructions.HealthCheckCommand:
					health = true
				case *instructions.VolumeCommand:
					volumes = true
					require.Equal(t, []string{"/var/lib/footfall", "/tmp"}, c.Volumes)
				case *instructions.EntrypointCommand:
					require.False(t, c.PrependShell, "a shell would not forward signals")
				case *instructions.StopSignalCommand:
					stop = true
				case *instructions.LabelCommand:
					for _, kv := range c.Labels {
						labels[kv.Key] = true
					}
				case *instructions.AddCommand:
					require.Fail(t, "use COPY, not ADD")
				}
			}
			require.True(t, user && health && volumes, "USER, HEALTHCHECK, VOLUME")
			require.True(t, stop || !strings.HasPrefix(filepath.Base(file), "node"), "STOPSIGNAL")
			for _, l := range []string{"title", "description", "version"} {
				require.True(t, labels["org.opencontainers.image."+l], l)
			}
		})
	}
}

// The Dockerfiles of both node images differ only in what the GPU needs, so that TestNodeImage
// covers both.
func TestNodeImagesAreAlike(t *testing.T) {
	body := func(name string) []string {
		b, err := os.ReadFile(filepath.Join(top(t), "deploy/docker", name))
		require.NoError(t, err)
		_, steps, ok := strings.Cut(string(b), "\n\n")
		require.True(t, ok)
		steps = strings.NewReplacer("requirements-gpu.txt", "requirements.txt", "scored on GPUs", "scored on the CPU").Replace(steps)
		return slices.DeleteFunc(strings.Split(steps, "\n"), func(line string) bool { return strings.Contains(line, "NVIDIA_") })
	}
	require.Equal(t, body("node.Dockerfile"), body("node-gpu.Dockerfile"))
}

// TestHadolint runs the linter that FOOTFALL_HADOLINT names: `make lint` and `make test` install
// it.
func TestHadolint(t *testing.T) {
	hadolint := os.Getenv("FOOTFALL_HADOLINT")
	if hadolint == "" {
		skipMissing(t, "FOOTFALL_HADOLINT names no hadolint: make test-deploy does")
	}
	out, err := exec.Command(hadolint, append([]string{"--failure-threshold", "style"}, dockerfiles(t)...)...).CombinedOutput()
	require.NoError(t, err, string(out))
}
