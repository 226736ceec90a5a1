package uploads_test

import (
	"bytes"
	"compress/gzip"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/internal/api/access"
	"footfall/internal/uploads"
	"footfall/node/config"
)

const (
	header = "order_id,customer_id,date,total\n"
	three  = header + "1,ann,2026-03-01,10\n2,ann,2026-03-02,500\n3,ann,2026-03-03,10\n"
	remedy = "footfall import FILE"
)

// TestImport changes a column, imports, and finds the files deleted.
func TestImport(t *testing.T) {
	n := startNode(t, nil)
	u := n.reaches(uploads.Ready, n.send("orders.csv", "order_id,customer_id,date,total,x\n1,ann,2026-03-01,10,7\n2,ann,2026-03-02,20,8\n3,,2026-03-03,5,1\n"))
	require.Equal(t, "30.00", u.Preview.Total.Revenue)
	require.Equal(t, []string{"orders.csv"}, u.Preview.Files)
	require.Zero(t, n.spend("ann"), "a preview imports nothing")

	wrong := n.settle(n.post(u, "change", `{"mapping":"colums: {}"}`))
	require.Contains(t, wrong.Error, "colums")
	require.Equal(t, u.Preview, wrong.Preview)
	n.post(u, "start", fmt.Sprintf(`{"revision":%d}`, u.Revision)).is(http.StatusConflict, "changed meanwhile")
	n.post(u, "change", `{"doubt":1,"reading":1}`).is(http.StatusBadRequest, "no doubt 1")
	n.post(u, "change", `{"file":"x"}`).is(http.StatusBadRequest, "unknown field")

	u = n.reaches(uploads.Ready, n.post(u, "change", `{"columns":[{"column":"x","meaning":"columns.total"}]}`))
	require.Equal(t, "15.00", u.Preview.Total.Revenue)
	n.get("/v1/uploads/"+u.ID+"/mapping.yaml").is(http.StatusOK, "total: x")

	// Another upload takes the worker, so the import needs a new one with the changed mapping.
	other := n.reaches(uploads.Ready, n.send("other.csv", three))
	n.do(http.MethodDelete, "/v1/uploads/"+other.ID, nil).is(http.StatusOK)
	u = n.reaches(uploads.Done, n.post(u, "start", ""))
	require.Equal(t, 15., n.spend("ann"))
	n.get("/v1/uploads/"+u.ID+"/skipped.csv").is(http.StatusOK, "3,,2026-03-03,5,1")
	require.Equal(t, []string{"skipped.csv"}, n.files())
	n.post(u, "start", "").is(http.StatusConflict, "no files")

	n.ahead.Store(int64(time.Hour))
	n.get("/v1/uploads/"+u.ID).is(http.StatusNotFound, "after an hour")
	require.Empty(t, n.files())
}

// TestDoubts makes a column the state of the orders, which raises questions about its values.
func TestDoubts(t *testing.T) {
	n := startNode(t, nil)
	u := n.reaches(uploads.Ready, n.send("orders.csv", "a,b,c,d,e\n1,ann,2026-03-01,10,paid\n2,ann,2026-03-02,7,x\n",
		"mapping", "columns: {order: a, customer: b, time: c, total: d}"))
	state := func(meaning string) uploads.Upload {
		return n.reaches(uploads.Ready, n.post(u, "change", fmt.Sprintf(`{"columns":[{"column":"e","meaning":%q}]}`, meaning)))
	}
	require.Len(t, state("rows").Preview.Doubts, 1)
	require.Empty(t, state("").Preview.Doubts, "the question goes with its cause")

	readings := state("rows").Preview.Doubts[0].Readings
	require.Equal(t, []string{"17.00", "10.00"}, []string{readings[0].Revenue, readings[1].Revenue})
	n.post(u, "start", "").is(http.StatusConflict, "a question is open")

	// The question and its answer outlast an idle worker.
	idle := func() {
		n.ahead.Add(int64(10 * time.Minute))
		n.get("/v1/uploads").is(http.StatusOK)
		require.Empty(t, children(t, os.Getpid()))
	}
	idle()
	n.reaches(uploads.Ready, n.post(u, "change", `{"doubt":1,"reading":2}`))
	idle()
	n.reaches(uploads.Done, n.post(u, "start", ""))
	require.Equal(t, 10., n.spend("ann"))
}

// TestAccess calls a node with tokens and TLS, over HTTP/2.
func TestAccess(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	secrets := map[string]string{}
	for name, roles := range map[string][]access.Role{
		"ann": {access.Ingest, access.Read}, "blind": {access.Ingest}, "admin": {access.Read, access.Operate}, "web": {access.Ingest},
	} {
		secret, token, err := access.NewToken(name, access.RolesOf(roles...), time.Time{})
		require.NoError(t, err)
		if name == "web" {
			require.NoError(t, token.MakeWriteKey([]string{"*"}, 0))
		}
		require.NoError(t, access.AddToken(file, token))
		secrets[name] = secret
	}
	ca, err := access.NewAuthority("test", time.Now())
	require.NoError(t, err)
	cert, key, err := ca.SignFiles(t.TempDir(), access.CertificateSpec{TrustDomain: "footfall", Node: "a", Hosts: []string{"127.0.0.1"}, From: time.Now(), Validity: time.Hour})
	require.NoError(t, err)
	n := startNode(t, func(c *config.Config) { c.TokensFile, c.TLS.Cert, c.TLS.Key = file, cert, key })
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca.Cert)
	n.url = "https://" + n.node.HTTPAddr()
	n.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}}
	t.Cleanup(n.client.CloseIdleConnections)
	as := func(name string) caller { return n.with("Authorization", "Bearer "+secrets[name]) }
	u := as("ann").reaches(uploads.Ready, as("ann").send("orders.csv", three))

	for _, call := range []string{"GET ", "POST ", "POST :undo", "GET /ID", "GET /ID/mapping.yaml", "POST /ID:change", "POST /ID:start", "DELETE /ID"} {
		method, rest, _ := strings.Cut(call, " ")
		path := "/v1/uploads" + strings.Replace(rest, "ID", u.ID, 1)
		n.do(method, path, nil).is(http.StatusUnauthorized)
		as("admin").do(method, path, nil).is(http.StatusForbidden, "lacks the role ingest")
		as("web").do(method, path, nil).is(http.StatusForbidden, "a write key cannot import")
		if strings.Contains(rest, "ID") {
			as("blind").do(method, path, nil).is(http.StatusNotFound)
		}
	}
	as("blind").get("/v1/uploads").is(http.StatusOK, `"uploads":[]`)
	as("ann").get("/v1/uploads").is(http.StatusOK, u.ID)

	// The import has the caller's rights: without the role read, it learns nothing of the cluster.
	blind := as("blind").reaches(uploads.Ready, as("blind").send("orders.csv", three))
	blind = as("blind").reaches(uploads.Done, as("blind").post(blind, "start", ""))
	require.NotNil(t, u.Preview.Comparison)
	require.Nil(t, blind.Result.Comparison)
	require.Nil(t, blind.Result.Closing)

	// Another token with the same name is another caller.
	secret, token, err := access.NewToken("ann", access.RolesOf(access.Ingest), time.Time{})
	require.NoError(t, err)
	require.NoError(t, os.Remove(file))
	require.NoError(t, access.AddToken(file, token))
	secrets["successor"] = secret
	n.node.Reload()
	await(t, func() bool { return as("successor").get("/v1/uploads").status == http.StatusOK })
	as("successor").get("/v1/uploads/" + u.ID).is(http.StatusNotFound)
}

// Without tokens, any web page could otherwise use the access of a browser on the node's machine.
func TestOtherSitesAreRefused(t *testing.T) {
	n := startNode(t, nil)
	n.with("Origin", "https://evil.example").send("orders.csv", three).is(http.StatusForbidden)
	for _, site := range []string{"cross-site", "same-site"} {
		n.with("Sec-Fetch-Site", site).send("orders.csv", three).is(http.StatusForbidden)
		n.with("Sec-Fetch-Site", site).get("/v1/uploads").is(http.StatusForbidden)
	}
	require.Empty(t, n.files())
	n.with("Sec-Fetch-Site", "same-origin").get("/v1/uploads").is(http.StatusOK)
	n.do(http.MethodPut, "/v1/uploads", nil).is(http.StatusMethodNotAllowed)
	n.get("/v1/uploadsx").is(http.StatusNotFound)
	n.get("/v1/uploads/X.b").is(http.StatusConflict, "wrong_node", `on the node \"b\"`, "sticky sessions", remedy)
}

func TestNamesAreNotTrusted(t *testing.T) {
	n := startNode(t, nil)
	u := n.settle(n.send("../../x.csv", three, `C:\a\X.csv`, three, "..", three, "-", three, "Aufträge <1>*.csv", three, strings.Repeat("𝒳", 300)+".csv", three))
	require.Equal(t, []string{"x.csv", "X (2).csv", "file", "file (2)", "Aufträge _1__.csv", strings.Repeat("𝒳", 56) + ".csv"}, u.Files)
	require.Len(t, n.files(), 6)
	for _, name := range []string{"files%2Fx.csv", "..%2F..%2Flog", "skipped.csv"} {
		n.get("/v1/uploads/" + u.ID + "/" + name).is(http.StatusNotFound)
	}

	mapping, table := filepath.Join(n.dir, "mapping.yaml"), filepath.Join(n.dir, "secret.csv")
	const columns = "columns: {order: order_id, customer: customer_id, time: date, total: total}\n"
	require.NoError(t, os.WriteFile(mapping, []byte(columns), 0o600))
	require.NoError(t, os.WriteFile(table, []byte("id,password\nann,hunter2\n"), 0o600))
	u = n.settle(n.send("orders.csv", three, "mapping", mapping))
	require.Equal(t, uploads.Failed, u.State)
	require.Contains(t, u.Error, "is neither YAML nor one of")
	for _, name := range []string{table, "../../../../secret"} {
		u = n.settle(n.post(u, "change", fmt.Sprintf(`{"mapping":%q}`, columns+"joins: [{table: "+name+", key: id, from: customer_id}]")))
		require.NotContains(t, n.get("/v1/uploads/"+u.ID).body, "password")
	}
	n.reaches(uploads.Ready, n.post(u, "change", fmt.Sprintf(`{"mapping":%q}`, columns)))
}

func TestLimits(t *testing.T) {
	const limit = 64 << 10
	n := startNode(t, func(c *config.Config) { c.MaxUpload = limit })
	half := strings.Repeat("x", limit/2)
	n.send("a.csv", half, "b.csv", half+"x").is(http.StatusRequestEntityTooLarge, "64 KiB", "limits.max_upload", remedy)
	c, body := n.form("a.csv", strings.Repeat(half, 4))
	c.do(http.MethodPost, "/v1/uploads", io.MultiReader(body)).is(http.StatusRequestEntityTooLarge, remedy) // without a length
	c, body = n.form("a.csv", three)
	c.do(http.MethodPost, "/v1/uploads", io.LimitReader(body, int64(body.Len()-80))).is(http.StatusBadRequest, "not a complete form")
	var many []string
	for range 101 {
		many = append(many, "a.csv", "")
	}
	n.send(many...).is(http.StatusBadRequest, "100 files", remedy)
	n.send().is(http.StatusBadRequest, "file: is required")
	require.Empty(t, n.files())

	var bomb bytes.Buffer
	z := gzip.NewWriter(&bomb)
	_, err := io.WriteString(z, header+strings.Repeat("1,ann,2026-03-01,10\n", 5*limit/20))
	require.NoError(t, err)
	require.NoError(t, z.Close())
	failed := n.settle(n.send("orders.csv.gz", bomb.String()))
	require.Equal(t, uploads.Failed, failed.State)
	require.Contains(t, failed.Error, "256 KiB")
	require.Contains(t, failed.Error, remedy)

	for range 4 { // the failed upload makes room
		n.reaches(uploads.Ready, n.send("orders.csv", three))
	}
	n.send("orders.csv", three).is(http.StatusTooManyRequests, "4 unfinished uploads", remedy)
	require.Len(t, n.files(), 4)
	require.Len(t, children(t, os.Getpid()), 1)
	n.ahead.Store(int64(time.Hour))
	n.reaches(uploads.Ready, n.send("orders.csv", three))
	require.Len(t, n.files(), 1)
}

func TestUploadsCanBeTurnedOff(t *testing.T) {
	n := startNode(t, func(c *config.Config) { c.MaxUpload = 0 })
	n.send("orders.csv", three).is(http.StatusRequestEntityTooLarge, "limits.max_upload is 0", remedy)
}

// Uploads stop before the node would refuse events.
func TestFullDisk(t *testing.T) {
	var disk syscall.Statfs_t
	require.NoError(t, syscall.Statfs(t.TempDir(), &disk))
	n := startNode(t, func(c *config.Config) { c.DiskReserve = int64(disk.Bavail) * disk.Bsize / 4 * 3 })
	n.send("orders.csv", three).is(http.StatusInsufficientStorage, "disk is too full", "reports.dir", remedy)
	require.Empty(t, n.files())
}

func TestMemoryIsBounded(t *testing.T) {
	uploads.LimitMemory(t, 1<<20)
	n := startNode(t, nil)
	u := n.settle(n.send("orders.csv", three))
	require.Equal(t, uploads.Failed, u.State)
	require.Contains(t, u.Error, "more than 1.0 MiB of memory")
	require.Empty(t, children(t, os.Getpid()))
}

// TestWorkerFails freezes the worker in a request, and then crashes or cancels it.
func TestWorkerFails(t *testing.T) {
	n := startNode(t, nil)
	u := n.reaches(uploads.Ready, n.send("orders.csv", three))
	freeze := func() (pid int) {
		pid = children(t, os.Getpid())[0]
		require.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
		n.post(u, "start", "").is(http.StatusOK)
		await(t, func() bool { return n.get("/v1/uploads/"+u.ID).upload().State == uploads.Importing })
		return pid
	}
	pid := freeze()
	n.post(u, "change", "").is(http.StatusConflict, "the upload is importing")
	require.NoError(t, syscall.Kill(pid, syscall.SIGABRT)) // the Go runtime ends as after a panic
	require.NoError(t, syscall.Kill(pid, syscall.SIGCONT))
	u = n.settle(n.get("/v1/uploads/" + u.ID))
	require.Equal(t, uploads.Failed, u.State)
	require.Contains(t, u.Error, "crashed")

	n.reaches(uploads.Ready, n.post(u, "change", ""))
	freeze()
	second := n.send("second.csv", three)
	require.Equal(t, uploads.Waiting, n.get("/v1/uploads/"+second.upload().ID).upload().State)
	n.do(http.MethodDelete, "/v1/uploads/"+u.ID, nil).is(http.StatusOK)
	require.Equal(t, []string{"files/second.csv"}, n.files())
	n.reaches(uploads.Done, n.post(n.reaches(uploads.Ready, second), "start", ""))
	require.Equal(t, 520., n.spend("ann"))
}

// TestKilledNodeLeavesNothing kills a footfall-node that has an upload and a worker.
func TestKilledNodeLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	command := func(file string) local.Command {
		return local.Command{Path: local.Binary(t, "footfall-node"), Args: []string{"--config", file}, Env: os.Environ()}
	}
	n := local.TestNode(t, local.NodeOptions{Name: "a", Command: command, Settings: map[string]string{
		"shards": "2", "node.roles": "shards", "log.url": "pebble:" + dir + "/log", "store.url": "pebble:" + dir + "/store",
	}})
	require.NoError(t, n.Start(t.Context()))
	require.NoError(t, n.AwaitReady(t.Context()))
	c := caller{t, "http://" + n.HTTP, http.Header{}, http.DefaultClient}
	u := c.reaches(uploads.Ready, c.send("orders.csv", three))
	worker := children(t, n.Process().Pid())[0]
	require.NoError(t, n.Kill())
	await(t, func() bool { // a process that has ended has no command line
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", worker))
		return len(command) == 0
	})
	require.Len(t, uploadedFiles(dir), 1)

	require.NoError(t, n.Start(t.Context()))
	require.NoError(t, n.AwaitReady(t.Context()))
	require.Empty(t, uploadedFiles(dir))
	c.get("/v1/uploads/"+u.ID).is(http.StatusNotFound, "restart")
}
