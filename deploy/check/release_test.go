package check

import (
	"archive/tar"
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"log"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/chart/v2/loader"

	"footfall/deploy/check/image"
)

// TestRelease tags a copy of this checkout, builds and publishes the release, and uses each of its
// parts like a person who has downloaded it.
func TestRelease(t *testing.T) {
	if os.Getenv("FOOTFALL_HEAVY") == "" {
		t.Skip("a release takes minutes: make test-all builds one")
	}
	if err := image.Supported(); err != nil {
		skipMissing(t, err.Error())
	}
	dir := t.TempDir()
	sh := func(in string, env []string, script string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script)
		cmd.Dir, cmd.Env = in, append(os.Environ(), env...)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	must := func(in string, env []string, script string) string {
		t.Helper()
		out, err := sh(in, env, script)
		require.NoError(t, err, out)
		return out
	}

	// The copy has the changes that are not committed, too.
	checkout := filepath.Join(dir, "checkout")
	must(top(t), []string{"TO=" + checkout}, `
		git clone --quiet . "$TO"
		git diff --binary HEAD | git -C "$TO" apply --allow-empty
		git ls-files --others --exclude-standard -z | xargs -0 --no-run-if-empty cp --parents -t "$TO"
		ln -s "$PWD/.venv" "$TO/.venv"`)
	commit := `
		git config user.name test; git config user.email test@example.com
		git add --all; git reset --quiet .venv; git commit --quiet --allow-empty -m release; git tag "$TAG"`
	must(checkout, []string{"TAG=v9.8.6"}, commit)
	out, err := sh(checkout, nil, "tools/scripts/release.sh")
	require.Error(t, err)
	require.Contains(t, out, "CHANGELOG.md has no section '## 9.8.6'")
	must(checkout, []string{"TAG=v9.8.7"}, `printf '\n## [9.8.7]\nSleep well.\n' >>CHANGELOG.md`+commit)

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	env := []string{
		"KEY=" + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})),
		// One other system is enough.
		"PLATFORMS=" + cmp.Or(os.Getenv("PLATFORMS"), "linux/arm64"),
	}
	t.Log(must(checkout, env, "tools/scripts/release.sh"))
	release := filepath.Join(checkout, "build/release/9.8.7")

	t.Run("signature", func(t *testing.T) {
		// As docs/operate/install.md says.
		must(release, nil, `openssl dgst -sha256 -verify release.pub -signature SHA256SUMS.sig SHA256SUMS; sha256sum --check --strict SHA256SUMS`)
		notes, err := os.ReadFile(filepath.Join(release, "NOTES.md"))
		require.NoError(t, err)
		require.Equal(t, "Sleep well.\n", string(notes))
	})

	t.Run("archive", func(t *testing.T) {
		must(release, []string{"TO=" + dir}, `tar -xf footfall-9.8.7-linux-amd64.tar.gz -C "$TO"; for f in footfall-cli-9.8.7-*.tar.gz; do tar -tf "$f" | grep /footfall >/dev/null; done`)
		out := must(filepath.Join(dir, "footfall-9.8.7-linux-amd64"), []string{"FOOTFALL_CACHE=" + dir}, `
			bin/footfall version
			bin/footfall-node --version
			printf '%s\n' Order,Customer,Date,Total 1,a@example.com,2026-01-02,10.00 2,b@example.com,2026-01-03,12.50 >orders.csv
			bin/footfall demo orders.csv --once`)
		require.Contains(t, out, "footfall 9.8.7 (go")
		require.Contains(t, out, "2 orders")
	})

	t.Run("image", func(t *testing.T) {
		server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
		defer server.Close()
		host := strings.TrimPrefix(server.URL, "http://")
		t.Log(must(checkout, append(env, "REGISTRY="+host+"/shop", "GH_TOKEN="), "tools/scripts/publish.sh"))

		tag, err := name.NewTag(host + "/shop/footfall:9.8.7")
		require.NoError(t, err)
		img, err := remote.Image(tag)
		require.NoError(t, err)
		digest, err := img.Digest()
		require.NoError(t, err)
		verify(t, &key.PublicKey, tag, digest)
		config, err := img.ConfigFile()
		require.NoError(t, err)
		require.Equal(t, "9.8.7", config.Config.Labels["org.opencontainers.image.version"])
		root := filepath.Join(dir, "root")
		unpack(t, mutate.Extract(img), root)
		node := &image.Image{Root: root, Config: config.Config}
		out, err := node.Command(t.Context(), nil, "/usr/bin/footfall", "version").Output()
		require.NoError(t, err)
		require.Contains(t, string(out), "footfall 9.8.7 (go")
		runs(t, node)

		tag, err = name.NewTag(host + "/shop/charts/footfall:9.8.7")
		require.NoError(t, err)
		chart, err := remote.Get(tag)
		require.NoError(t, err)
		verify(t, &key.PublicKey, tag, chart.Digest)
	})

	t.Run("chart", func(t *testing.T) {
		chart, err := loader.LoadFile(filepath.Join(release, "footfall-9.8.7.tgz"))
		require.NoError(t, err)
		require.Equal(t, "9.8.7", chart.Metadata.Version)
		files, err := renderChart(chart, "shop", values(t, "production"))
		require.NoError(t, err)
		require.Contains(t, files["footfall/templates/monitoring.yaml"], "FootfallNodeDown", "the rules are links in the checkout")
		files, err = renderChart(chart, "shop", values(t, "minimal"))
		require.NoError(t, err)
		require.Contains(t, files["footfall/templates/nodes.yaml"], "image: footfall:9.8.7\n")
	})

	t.Run("bill of materials", func(t *testing.T) {
		schemas := filepath.Join(strings.TrimSpace(must(".", nil, "go list -m -f '{{.Dir}}' github.com/CycloneDX/cyclonedx-go")), "schema")
		compiler := jsonschema.NewCompiler()
		for _, name := range []string{"bom-1.6.schema.json", "spdx.schema.json", "jsf-0.82.schemax.json"} {
			body := readJSON(t, filepath.Join(schemas, name))
			id, ok := body.(map[string]any)["$id"].(string)
			require.True(t, ok)
			require.NoError(t, compiler.AddResource(id, body))
		}
		schema, err := compiler.Compile("http://cyclonedx.org/schema/bom-1.6.schema.json")
		require.NoError(t, err)
		require.NoError(t, schema.Validate(readJSON(t, filepath.Join(release, "footfall-9.8.7.cdx.json"))))
	})
}

func readJSON(t *testing.T, file string) any {
	t.Helper()
	f, err := os.Open(file)
	require.NoError(t, err)
	defer f.Close()
	body, err := jsonschema.UnmarshalJSON(f)
	require.NoError(t, err)
	return body
}

// verify checks the signature of an image or a chart, which cosign finds by its tag.
func verify(t *testing.T, key *ecdsa.PublicKey, tag name.Tag, digest v1.Hash) {
	t.Helper()
	signature, err := remote.Image(tag.Tag("sha256-" + digest.Hex + ".sig"))
	require.NoError(t, err)
	manifest, err := signature.Manifest()
	require.NoError(t, err)
	layers, err := signature.Layers()
	require.NoError(t, err)
	r, err := layers[0].Compressed()
	require.NoError(t, err)
	payload, err := io.ReadAll(r)
	require.NoError(t, err)
	require.Contains(t, string(payload), digest.String())
	der, err := base64.StdEncoding.DecodeString(manifest.Layers[0].Annotations["dev.cosignproject.cosign/signature"])
	require.NoError(t, err)
	sum := sha256.Sum256(payload)
	require.True(t, ecdsa.VerifyASN1(key, sum[:], der))
}

// unpack writes the files of an image, with their owners.
func unpack(t *testing.T, from io.ReadCloser, dir string) {
	t.Helper()
	defer from.Close()
	for r := tar.NewReader(from); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		require.NoError(t, err)
		path := filepath.Join(dir, h.Name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		switch h.Typeflag {
		case tar.TypeDir:
			require.NoError(t, os.MkdirAll(path, 0o755))
		case tar.TypeSymlink:
			require.NoError(t, os.Symlink(h.Linkname, path))
			continue
		case tar.TypeReg:
			f, err := os.Create(path)
			require.NoError(t, err)
			_, err = io.Copy(f, r)
			require.NoError(t, err)
			require.NoError(t, f.Close())
		}
		require.NoError(t, os.Chown(path, h.Uid, h.Gid))
		require.NoError(t, os.Chmod(path, fs.FileMode(h.Mode).Perm()|h.FileInfo().Mode()&fs.ModeSticky))
	}
}
