package uploads_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"io/fs"
	"log/slog"
	"mime/multipart"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"footfall/internal/uploads"
	"footfall/node"
	"footfall/node/config"
)

func TestMain(m *testing.M) {
	uploads.WorkerMain()
	m.Run()
}

// caller calls a node with some headers.
type caller struct {
	t      *testing.T
	url    string
	header http.Header
	client *http.Client
}

// testNode is a node in this process.
type testNode struct {
	caller
	node *node.Node
	dir  string
	// ahead is by how much its clock is ahead.
	ahead atomic.Int64
}

func startNode(t *testing.T, change func(*config.Config)) *testNode {
	t.Helper()
	n := &testNode{dir: t.TempDir()}
	t.Chdir(n.dir)
	c := config.Default()
	c.Name, c.HTTPListen, c.GRPCListen, c.Roles, c.Shards, c.WarehouseURL = "a", "127.0.0.1:0", "127.0.0.1:0", config.Roles{config.RoleShards}, 2, ""
	if change != nil {
		change(c)
	}
	running, err := node.New(node.Options{
		Config: c, Registry: prometheus.NewRegistry(), Logger: slog.New(slog.DiscardHandler),
		Now: func() time.Time { return time.Now().Add(time.Duration(n.ahead.Load())) },
	})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(context.Background()) //nolint:usetesting // the cleanup stops the node
	ended := make(chan error, 1)
	go func() { ended <- running.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		require.NoError(t, <-ended)
		require.Empty(t, n.files())
		require.Empty(t, children(t, os.Getpid()))
	})
	n.node = running
	n.caller = caller{t, "http://" + running.HTTPAddr(), http.Header{}, http.DefaultClient}
	await(t, func() bool { return running.Ready().Ready })
	return n
}

func await(t *testing.T, condition func() bool) {
	t.Helper()
	tick, timeout := time.NewTicker(5*time.Millisecond), time.After(time.Minute)
	defer tick.Stop()
	for !condition() {
		select {
		case <-tick.C:
		case <-timeout:
			t.Fatal("the condition was never met")
		}
	}
}

func (n *testNode) files() []string { return uploadedFiles(n.dir) }

// uploadedFiles returns the paths of all files of uploads below a folder, from their upload's folder.
func uploadedFiles(dir string) (paths []string) {
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if _, rest, ok := strings.Cut(path, "/upload-"); ok && err == nil && !d.IsDir() && !strings.Contains(rest, "/tmp/") {
			_, rest, _ = strings.Cut(rest, "/")
			paths = append(paths, rest)
		}
		return nil
	})
	return paths
}

// children returns the running child processes of a process.
func children(t *testing.T, parent int) (pids []int) {
	t.Helper()
	all, err := filepath.Glob("/proc/[0-9]*")
	require.NoError(t, err)
	for _, dir := range all {
		if status, _ := os.ReadFile(dir + "/status"); bytes.Contains(status, []byte("\nPPid:\t"+strconv.Itoa(parent)+"\n")) {
			pid, err := strconv.Atoi(filepath.Base(dir))
			require.NoError(t, err)
			pids = append(pids, pid)
		}
	}
	return pids
}

func (c caller) with(name, value string) caller {
	c.header = c.header.Clone()
	c.header.Set(name, value)
	return c
}

type response struct {
	t      *testing.T
	status int
	body   string
}

func (c caller) do(method, path string, body io.Reader) response {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.url+path, body)
	require.NoError(c.t, err)
	req.Header = c.header
	resp, err := c.client.Do(req)
	require.NoError(c.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(c.t, err)
	return response{c.t, resp.StatusCode, string(text)}
}

func (c caller) get(path string) response { return c.do(http.MethodGet, path, nil) }

// is checks the status, and some texts of the body.
func (r response) is(status int, texts ...string) {
	r.t.Helper()
	require.Equal(r.t, status, r.status, r.body)
	for _, text := range texts {
		require.Contains(r.t, r.body, text)
	}
}

func (r response) upload() (u uploads.Upload) {
	r.t.Helper()
	r.is(http.StatusOK)
	require.NoError(r.t, json.Unmarshal([]byte(r.body), &u))
	return u
}

// form encodes pairs of a file's name and content. The name "mapping" is that field.
func (c caller) form(pairs ...string) (caller, *bytes.Buffer) {
	c.t.Helper()
	var body bytes.Buffer
	w := multipart.NewWriter(&body)
	for i := 0; i < len(pairs); i += 2 {
		field := "file"
		if pairs[i] == "mapping" {
			field = "mapping"
		}
		part, err := w.CreateFormFile(field, pairs[i])
		require.NoError(c.t, err)
		_, err = io.WriteString(part, pairs[i+1])
		require.NoError(c.t, err)
	}
	require.NoError(c.t, w.Close())
	return c.with("Content-Type", w.FormDataContentType()), &body
}

func (c caller) send(pairs ...string) response {
	c.t.Helper()
	c, body := c.form(pairs...)
	return c.do(http.MethodPost, "/v1/uploads", body)
}

func (c caller) post(u uploads.Upload, verb, body string) response {
	c.t.Helper()
	return c.do(http.MethodPost, "/v1/uploads/"+u.ID+":"+verb, strings.NewReader(body))
}

// settle waits until the upload of a response is at rest.
func (c caller) settle(r response) uploads.Upload {
	c.t.Helper()
	u := r.upload()
	await(c.t, func() bool {
		u = c.get("/v1/uploads/" + u.ID).upload()
		return !u.Expires.IsZero()
	})
	return u
}

// reaches is settle for a request that must succeed.
func (c caller) reaches(state uploads.State, r response) uploads.Upload {
	c.t.Helper()
	u := c.settle(r)
	require.Empty(c.t, u.Error)
	require.Equal(c.t, state, u.State)
	return u
}

// spend returns the sum of the orders that count for a customer.
func (c caller) spend(id string) (sum float64) {
	c.t.Helper()
	r := c.get("/v1/customers/" + id + "/orders")
	if r.status == http.StatusNotFound {
		return 0
	}
	r.is(http.StatusOK)
	var list struct {
		Orders []struct {
			Amount json.Number
			Counts bool
		}
	}
	require.NoError(c.t, json.Unmarshal([]byte(r.body), &list))
	for _, o := range list.Orders {
		amount, err := o.Amount.Float64()
		require.NoError(c.t, err, r.body)
		if o.Counts {
			sum += amount
		}
	}
	return sum
}
