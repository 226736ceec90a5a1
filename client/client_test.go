package client_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/client"
	"footfall/deploy/local"
	"footfall/internal/api/access"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node"
	"footfall/node/config"
)

func TestMain(m *testing.M) {
	local.NodeMain(runNode)
	if err := runWithExampleNode(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runNode(ctx context.Context, configFile string) error {
	c, err := config.Load(config.Sources{File: configFile})
	if err != nil {
		return err
	}
	n, err := node.New(node.Options{Config: c, Version: "test", Registry: prometheus.NewRegistry(), Logger: slog.Default()})
	if err != nil {
		return err
	}
	return n.Run(ctx)
}

// runWithExampleNode runs the tests while a node for the examples listens at FOOTFALL_NODE.
func runWithExampleNode(m *testing.M) (err error) {
	dir, err := os.MkdirTemp("", "footfall-client")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	n, err := local.NewNode(local.NodeOptions{Name: "n1", Dir: dir, Command: local.ThisBinary, Settings: settings(dir)})
	if err != nil {
		return err
	}
	defer n.Close()
	if err := n.Start(context.Background()); err != nil {
		return err
	}
	if err := errors.Join(n.AwaitReady(context.Background()), os.Setenv("FOOTFALL_NODE", n.GRPC)); err != nil {
		return err
	}
	m.Run()
	return nil
}

// settings configure a node without models that keeps its data in dir.
func settings(dir string) map[string]string {
	return map[string]string{
		"node.roles": "shards", "shards": "4", "currency": "USD",
		"log.url": "pebble:" + filepath.Join(dir, "log"), "store.url": "pebble:" + filepath.Join(dir, "store"),
		"models.url": "file:" + filepath.Join(dir, "models"), "models.cache": filepath.Join(dir, "cache"),
	}
}

func dial(t *testing.T, address string, o client.Options) *client.Client {
	t.Helper()
	c, err := client.Dial(address, o)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// publishOrders publishes one order for each customer, and waits until all are applied.
func publishOrders(t *testing.T, c *client.Client, customers ...string) {
	t.Helper()
	p, err := c.NewPublisher(t.Context(), client.PublisherOptions{OnResult: func(client.Result) {}})
	require.NoError(t, err)
	defer p.Close()
	for _, id := range customers {
		require.NoError(t, p.Add(&footfallv1.Event{
			EventId: "order-" + id, CustomerId: id, Time: timestamppb.Now(),
			Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
				BasketId: id, Currency: "USD", Lines: []*footfallv1.Line{{ProductId: "tea", Quantity: 1, Amount: "1"}},
			}},
		}))
	}
	require.NoError(t, p.Flush())
	require.EqualValues(t, len(customers), p.Counts().Accepted)
}

// batchSizes is a destination that records the sizes of its batches.
type batchSizes chan int

func (b batchSizes) Publish(_ context.Context, in *footfallv1.EventBatch, _ ...grpc.CallOption) (*footfallv1.PublishResponse, error) {
	b <- len(in.GetEvents())
	return &footfallv1.PublishResponse{Accepted: uint32(len(in.GetEvents()))}, nil
}

// The events of an e-mail address stay in order, however it is written.
func TestPublisherKeepsAnEmailAddressInOneBatch(t *testing.T) {
	sizes := make(batchSizes, 3)
	p := client.NewPublisher(t.Context(), sizes, client.PublisherOptions{Shards: 64})
	defer p.Close()
	for _, id := range []string{"ann@shop.example", "Ann@Shop.Example", "ANN@SHOP.EXAMPLE"} {
		require.NoError(t, p.Add(&footfallv1.Event{CustomerId: id}))
	}
	require.NoError(t, p.Flush())
	require.Equal(t, 3, <-sizes)
}

// wire is a destination that decodes its batches as a node does.
type wire chan *footfallv1.EventBatch

func (w wire) Publish(_ context.Context, in *footfallv1.EventBatch, _ ...grpc.CallOption) (*footfallv1.PublishResponse, error) {
	encoded, err := proto.Marshal(in)
	batch := new(footfallv1.EventBatch)
	err = errors.Join(err, batch.UnmarshalVT(encoded))
	w <- batch
	return &footfallv1.PublishResponse{Accepted: uint32(len(batch.GetEvents()))}, err
}

func TestBulkPublisherSendsLargeBatchesOfOneShard(t *testing.T) {
	const shards, events = 20, 60_000
	batches := make(wire, events)
	p := client.NewPublisher(t.Context(), batches, client.PublisherOptions{Shards: shards, Bulk: true})
	defer p.Close()
	producer := strings.Repeat("p", 100)
	fields, err := (&footfallv1.Event{Producer: producer}).MarshalVT()
	require.NoError(t, err)
	for n := range uint64(events) {
		if ev := (&footfallv1.Event{CustomerId: fmt.Sprint(n), Sequence: n + 1}); n%3 == 0 {
			ev.Producer = producer
			require.NoError(t, p.Add(ev))
		} else {
			require.NoError(t, p.AddEncoded(ev, fields))
		}
	}
	require.NoError(t, p.Flush())
	require.EqualValues(t, events, p.Counts().Accepted)
	require.Len(t, batches, 2*shards)
	close(batches)
	var last [shards]uint64
	for batch := range batches {
		shard := messages.ShardOf(batch.GetEvents()[0].GetCustomerId(), shards)
		for _, ev := range batch.GetEvents() {
			require.True(t, messages.ShardOf(ev.GetCustomerId(), shards) == shard && ev.GetSequence() > last[shard] && ev.GetProducer() == producer, ev)
			last[shard] = ev.GetSequence()
		}
	}
}

func TestDialRejectsInvalidOptions(t *testing.T) {
	for _, tt := range []struct {
		address string
		options client.Options
		want    string
	}{
		{"shop", client.Options{}, `address: "shop" is not an address; write HOST:PORT`},
		{"shop.example:8081", client.Options{Token: "s3cr3t"}, "Token: refusing to send a token unencrypted to shop.example:8081"},
		{"http://127.0.0.1:1", client.Options{CAFile: "ca.pem"}, "CAFile: a CA needs https://"},
		{"127.0.0.1:1", client.Options{CAFile: "doc.go"}, "CAFile: doc.go contains no PEM certificate"},
	} {
		_, err := client.Dial(tt.address, tt.options)
		require.ErrorAs(t, err, new(*client.OptionError))
		require.ErrorContains(t, err, tt.want)
	}
}

func TestTLSAndTokens(t *testing.T) {
	dir := t.TempDir()
	s := settings(dir)
	ca, _, err := access.OpenAuthority(dir, "test", time.Now())
	require.NoError(t, err)
	s["tls.cert_file"], s["tls.key_file"], err = ca.SignFiles(dir, access.CertificateSpec{
		TrustDomain: "footfall", Node: "n1", From: time.Now(), Validity: time.Hour, Hosts: []string{"127.0.0.1"},
	})
	require.NoError(t, err)
	s["auth.tokens_file"] = filepath.Join(dir, "tokens.yaml")
	options := func(role access.Role) client.Options {
		secret, token, err := access.NewToken(role.String(), access.RolesOf(role), time.Time{})
		require.NoError(t, err)
		require.NoError(t, access.AddToken(s["auth.tokens_file"], token))
		return client.Options{Token: secret, CAFile: filepath.Join(dir, "ca.pem")}
	}
	ingest, read := options(access.Ingest), options(access.Read)
	n := local.TestNode(t, local.NodeOptions{Name: "n1", Settings: s})
	command := local.ThisBinary(n.ConfigFile())
	command.Title, command.Log = n.Name, n.Log()
	process, err := local.StartProcess(command) // Start would connect without TLS
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, process.Kill()) })
	ctx, stop := process.Watch(t.Context())
	defer stop(nil)

	shop := dial(t, "https://"+n.GRPC, ingest)
	require.NoError(t, shop.AwaitReady(ctx))
	publishOrders(t, shop, "ada") // although the token may not ask for the number of shards
	_, err = shop.Customer(ctx, "ada")
	require.Equal(t, codes.PermissionDenied, status.Code(err))

	ada, err := dial(t, n.GRPC, read).Customer(ctx, "ada")
	require.NoError(t, err)
	require.EqualValues(t, 1, ada.GetLifetime().GetPurchases())

	_, err = dial(t, "https://"+n.GRPC, client.Options{Token: read.Token}).GetCluster(ctx, &footfallv1.GetClusterRequest{})
	require.ErrorContains(t, err, "x509:")
}

func TestCustomersFetchesAllPages(t *testing.T) {
	c := dial(t, os.Getenv("FOOTFALL_NODE"), client.Options{})
	var want, got []string
	for i := range 25 {
		want = append(want, "page-"+strconv.Itoa(i))
	}
	publishOrders(t, c, want...)
	request := &footfallv1.ListCustomersRequest{Where: "spend < 2", Limit: 4}
	for customer, err := range c.Customers(t.Context(), request) {
		require.NoError(t, err)
		got = append(got, customer.GetCustomerId())
	}
	require.ElementsMatch(t, want, got)
	require.Empty(t, request.GetPage(), "the caller's request is unchanged")
}

func TestTransitionsResumeAfterARestart(t *testing.T) {
	n := local.TestNode(t, local.NodeOptions{Name: "n1", Settings: settings(t.TempDir())})
	require.NoError(t, n.Start(t.Context()))
	require.NoError(t, n.AwaitReady(t.Context()))
	_, err := n.SaveAudience(t.Context(), &footfallv1.SaveAudienceRequest{Name: "buyers", Where: "purchases > 0"})
	require.NoError(t, err)

	started := false
	next, stop := iter.Pull2(n.Transitions(t.Context(), client.TransitionOptions{
		Audiences: []string{"buyers"},
		OnPosition: func(string) {
			if !started {
				started = true
				publishOrders(t, n.Client, "before")
			}
		},
	}))
	defer stop()
	transition, err, _ := next()
	require.NoError(t, err)
	require.Equal(t, "before", transition.GetCustomerId())

	// The feed is not reading while this customer enters the audience.
	require.NoError(t, n.Kill())
	require.NoError(t, n.Start(t.Context()))
	publishOrders(t, n.Client, "after")
	for transition.GetCustomerId() != "after" {
		transition, err, _ = next()
		require.NoError(t, err)
	}

	for _, err = range n.Transitions(t.Context(), client.TransitionOptions{After: "not a position"}) {
		require.Error(t, err)
	}
	require.Equal(t, codes.InvalidArgument, status.Code(err))
}

// Another module can import the client, and gets nothing of the server with it.
func TestImportFromAnotherModule(t *testing.T) {
	root, err := filepath.Abs("..")
	require.NoError(t, err)
	sums, err := os.ReadFile(filepath.Join(root, "go.sum"))
	require.NoError(t, err)
	mod, err := os.ReadFile(filepath.Join(root, "go.mod"))
	require.NoError(t, err)
	dir := t.TempDir()
	for name, content := range map[string]string{
		"go.sum": string(sums),
		// The same requirements as ours, so that the module cache has them all.
		"go.mod": strings.Replace(string(mod), "module footfall", "module shop.example/app", 1) +
			fmt.Sprintf("require footfall v0.0.0\nreplace footfall => %q\n", root),
		"main.go": `package main

import (
	"context"
	"fmt"
	"os"

	"footfall/client"
	"footfall/messages/footfallv1"
)

func main() {
	c, _ := client.Dial(os.Getenv("FOOTFALL_NODE"), client.Options{})
	cluster, err := c.GetCluster(context.Background(), &footfallv1.GetClusterRequest{})
	fmt.Println(cluster.GetShards(), err)
}
`,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	goCommand := func(t *testing.T, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), "GOPROXY=off", "GOWORK=off"), t.Output()
		out, err := cmd.Output()
		require.NoError(t, err)
		return string(out)
	}

	packages := strings.Fields(goCommand(t, "list", "-deps", "."))
	require.Contains(t, packages, "footfall/client")
	for _, p := range packages {
		if strings.HasPrefix(p, "footfall/") {
			require.Regexp(t, `^footfall/(client$|messages)`, p)
		}
	}
	t.Run("run", func(t *testing.T) {
		local.SkipUnlessHeavy(t) // compiles the generated messages again
		require.Equal(t, "4 <nil>\n", goCommand(t, "run", "."))
	})
}
