package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/node/config"
	"footfall/store/objectstore"
)

// The built node writes its warehouse to each kind of object store, and the built command reads it:
// with the URL that the node reports, and with the one that a user passes.
func TestBinariesUseObjectStores(t *testing.T) {
	cli, node := local.Binary(t, "footfall"), local.Binary(t, "footfall-node")
	backend := s3mem.New()
	require.NoError(t, backend.CreateBucket("shop"))
	serve := func(h http.Handler) string {
		server := httptest.NewServer(h)
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	env := append(os.Environ(),
		"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_EC2_METADATA_DISABLED=true",
		"STORAGE_EMULATOR_HOST="+serve(newEmulator().gcs()), "AZURE_STORAGE_ACCOUNT=test", "AZURE_STORAGE_KEY=dGVzdA==")
	env = slices.DeleteFunc(env, func(v string) bool { return strings.HasPrefix(v, "FOOTFALL_") })
	const orders = `{"event_id":"1","customer_id":"kim","time":"2026-03-02T10:00:00Z","purchase":{"lines":[{"product_id":"tea","quantity":1,"amount":"4.50"}]}}
{"event_id":"2","customer_id":"kim","time":"2026-03-17T10:00:00Z","purchase":{"lines":[{"product_id":"tea","quantity":1,"amount":"4.50"}]}}
`
	for scheme, location := range map[string]string{
		"s3":     "s3://shop?prefix=history/&region=us-east-1&use_path_style=true&endpoint=http://" + serve(gofakes3.New(backend).Server()),
		"gs":     "gs://shop/history",
		"azblob": "azblob://shop/history?protocol=http&localemu=true&domain=" + serve(newEmulator().azure()),
	} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			n := local.TestNode(t, local.NodeOptions{
				Name: "n1",
				Command: func(file string) local.Command {
					return local.Command{Path: node, Args: []string{"--config", file}, Env: env, Dir: dir}
				},
				Settings: map[string]string{
					"node.roles": "shards", "shards": "1", "warehouse.url": location, "warehouse.interval": "1s",
				},
			})
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			require.NoError(t, n.Start(ctx))
			footfall := func(stdin string, args ...string) (string, error) {
				var stderr strings.Builder
				cmd := exec.CommandContext(ctx, cli, append(args, "--node", n.GRPC)...)
				cmd.Dir, cmd.Env, cmd.Stdin, cmd.Stderr = dir, env, strings.NewReader(stdin), &stderr
				out, err := cmd.Output()
				if err != nil {
					err = fmt.Errorf("%w: %s", err, stderr.String())
				}
				return string(out), err
			}
			_, err := footfall(orders, "publish", "-")
			require.NoError(t, err)

			file := filepath.Join(dir, "orders.ndjson")
			require.NoError(t, os.WriteFile(file, []byte(orders), 0o600))
			export := func(source string) (string, error) {
				return footfall("", "features", source, "--to", "2026-03-08", "--format", "csv", "--out", "-")
			}
			want, err := export(file)
			require.NoError(t, err)
			require.Contains(t, want, "\nkim,")
			for _, source := range []string{"node", location} {
				// The node writes the orders within warehouse.interval.
				require.NoError(t, local.Await(ctx, func(context.Context) error {
					got, err := export(source)
					require.NotContains(t, fmt.Sprint(err), "no driver")
					if err == nil && firstColumns(got) != firstColumns(want) {
						err = fmt.Errorf("the export is\n%s\ninstead of\n%s", got, want)
					}
					return err
				}), source)
			}
		})
	}
}

// firstColumns returns an export's customers, dates and first features. The labels in later columns
// depend on the day on which the source ends.
func firstColumns(csv string) (out string) {
	for line := range strings.Lines(csv) {
		out += strings.Join(strings.Split(line, ",")[:13], ",") + "\n"
	}
	return out
}

// With warehouse and models in SeaweedFS, a worker runs the built `footfall train`, which learns
// the store's endpoint from the node. The command also accepts the warehouse's URL.
func TestTrainingReadsSeaweedFS(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s3 := local.TestSeaweedFS(t)
	t.Setenv("AWS_ACCESS_KEY_ID", local.S3AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", local.S3SecretKey)
	s := openShop(t, func(id string) bool { return strings.HasSuffix(id, "7") }, func(c *config.Config) {
		c.WarehouseURL, c.ModelsDir, c.ModelsURL, c.ModelsCache = s3.URL("warehouse"), "", s3.URL("models"), t.TempDir()
	})
	for range enoughWeeks {
		s.publishWeek()
	}
	const trained = `(published|rejected).*log-loss .* the best single feature .*trained on [0-9]+ rows`
	require.Regexp(t, trained, s.awaitFirstTraining())

	out := s.run(s.command, "train", "--source", s3.URL("warehouse"), "--timezone", s.timezone, "--cycle-days", "7",
		"--config", filepath.Join(s.dir, "config.yaml"), "--out", t.TempDir())
	require.Regexp(t, `log-loss .* the best single feature`, out)

	// Published models reach the bucket.
	s.run(s.command, "models", "publish", "models/churn_risk/1")
	u, err := objectstore.Parse(s3.URL("models"))
	require.NoError(t, err)
	bucket, err := u.Open(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, bucket.Close()) }()
	exists, err := bucket.Exists(t.Context(), "churn_risk/1/model.yaml")
	require.NoError(t, err)
	require.True(t, exists)
}

// emulator holds the objects of the bucket "shop". It implements the four calls that the warehouse
// makes to Google Cloud Storage and Azure Blob Storage, for which no server can be installed.
type emulator struct {
	mu      sync.Mutex
	objects map[string][]byte
}

func newEmulator() *emulator { return &emulator{objects: map[string][]byte{}} }

func (e *emulator) put(w http.ResponseWriter, key string, body io.Reader) bool {
	data, err := io.ReadAll(body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.objects[key] = data
	return true
}

func (e *emulator) get(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	data, ok := e.objects[r.PathValue("key")]
	e.mu.Unlock()
	if !ok {
		w.Header().Set("X-Ms-Error-Code", "BlobNotFound")
		http.NotFound(w, r)
		return
	}
	http.ServeContent(w, r, "", time.Unix(1, 0), strings.NewReader(string(data)))
}

func (e *emulator) remove(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(e.objects, r.PathValue("key"))
		w.WriteHeader(status)
	}
}

func (e *emulator) list(r *http.Request) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(e.objects)), func(key string) bool {
		return !strings.HasPrefix(key, r.URL.Query().Get("prefix"))
	})
}

func (e *emulator) gcs() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /shop/{key...}", e.get)
	mux.HandleFunc("DELETE /storage/v1/b/shop/o/{key...}", e.remove(http.StatusNoContent))
	mux.HandleFunc("GET /storage/v1/b/shop/o", func(w http.ResponseWriter, r *http.Request) {
		var items []map[string]string
		for _, key := range e.list(r) {
			items = append(items, map[string]string{"name": key})
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"items": items}) // the client reports errors
	})
	mux.HandleFunc("POST /upload/storage/v1/b/shop/o", func(w http.ResponseWriter, r *http.Request) {
		_, params, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
		parts := multipart.NewReader(r.Body, params["boundary"])
		_, _ = parts.NextPart() // the metadata
		body, err := parts.NextPart()
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if e.put(w, r.URL.Query().Get("name"), body) {
			fmt.Fprint(w, "{}")
		}
	})
	return mux
}

func (e *emulator) azure() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /test/shop/{key...}", e.get)
	mux.HandleFunc("DELETE /test/shop/{key...}", e.remove(http.StatusAccepted))
	mux.HandleFunc("GET /test/shop", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "<EnumerationResults><Blobs>")
		for _, key := range e.list(r) {
			fmt.Fprintf(w, "<Blob><Name>%s</Name><Properties><Last-Modified>Thu, 01 Jan 1970 00:00:01 GMT</Last-Modified>"+
				"<Content-Length>1</Content-Length></Properties></Blob>", key)
		}
		fmt.Fprint(w, "</Blobs></EnumerationResults>")
	})
	mux.HandleFunc("PUT /test/shop/{key...}", func(w http.ResponseWriter, r *http.Request) {
		if e.put(w, r.PathValue("key"), r.Body) {
			w.WriteHeader(http.StatusCreated)
		}
	})
	return mux
}
