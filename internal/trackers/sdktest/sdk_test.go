package sdktest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"footfall/deploy/local"
	"footfall/docs"
	"footfall/internal/api/access"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// programs are the shops' programs, by the title of their SDK in docs/start/connect-a-shop.md.
var programs = map[string]string{
	"Segment for web pages":         "browser/calls.mjs",
	"Segment with a script tag":     "browser/calls.mjs",
	"Segment for Node.js":           "node/calls.mjs",
	"Segment for Python":            "python/calls.py",
	"Segment for Java":              "java/SegmentShop.java",
	"Segment for Go":                "go/main.go",
	"RudderStack for web pages":     "browser/calls.mjs",
	"RudderStack with a script tag": "browser/calls.mjs",
	"RudderStack for Node.js":       "node/calls.mjs",
	"RudderStack for Python":        "python/calls.py",
	"RudderStack for Java":          "java/RudderStackShop.java",
	"Snowplow for web pages":        "browser/snowplow.mjs",
	"Snowplow for Node.js":          "node/snowplow.mjs",
	"Snowplow for Python":           "python/snowplow.py",
	"Snowplow for Java":             "java/SnowplowShop.java",
}

// TestSDKs has a shop for each SDK report what its customers do, while answers are lost, the
// network fails, and the node is killed. Afterwards each customer has done exactly that.
func TestSDKs(t *testing.T) {
	if os.Getenv("FOOTFALL_TRACKERS_PYTHON") == "" {
		local.SkipMissing(t, `FOOTFALL_TRACKERS_PYTHON is not set: run make tracker-sdks, then eval "$(make -s env)"`)
	}
	c := newCluster(t)
	n := c.node

	var shops []*shop
	for _, sdk := range docs.Connections() {
		program := programs[sdk.Title]
		require.NotEmpty(t, program, "%s has no program that tests it", sdk.Title)
		quick := strings.HasPrefix(program, "python/") || strings.HasPrefix(program, "node/")
		chosen := strings.Contains(sdk.Title, os.Getenv("FOOTFALL_TEST_SDK")) // such as "RudderStack for Java"
		if chosen && (quick || local.Heavy()) {
			shops = append(shops, c.openShop(t, sdk, program))
		}
	}
	each := func(do func(*shop) error) {
		t.Helper()
		errs := make([]error, len(shops))
		var wg sync.WaitGroup
		for i, s := range shops {
			wg.Go(func() {
				if err := do(s); err != nil {
					errs[i] = fmt.Errorf("%s: %w", s.title, err)
				}
			})
		}
		wg.Wait()
		require.NoError(t, errors.Join(errs...))
	}
	// sell has all shops sell for some time, and until the network or the node has failed each of
	// them.
	sell := func(least time.Duration) {
		t.Helper()
		end := time.Now().Add(least)
		each(func(s *shop) error {
			return s.sellUntil(t.Context(), func() bool { return s.link.failed.Load() > 0 && time.Now().After(end) })
		})
	}

	for _, s := range shops {
		s.link.lose.Store(true)
	}
	sell(0)
	for _, s := range shops {
		s.link.failed.Store(0)
	}
	require.NoError(t, n.Kill())
	sell(3 * time.Second)
	require.NoError(t, n.Start(t.Context()))
	each(func(s *shop) error { return errors.Join(s.visit(), s.visit(), s.end()) })

	for _, s := range shops {
		t.Run(s.title, func(t *testing.T) {
			var got map[string]totals
			ctx, cancel := context.WithTimeout(t.Context(), s.timeout)
			defer cancel()
			_ = local.Await(ctx, func(context.Context) error { // the comparison below shows the difference
				if got = done(t, n, slices.Sorted(maps.Keys(s.want))); maps.Equal(got, s.want) {
					return nil
				}
				if s.page { // with the next page, the SDK tries again
					require.NoError(t, s.report(step{Do: "next page"}))
				}
				return errors.New("events are missing")
			})
			require.Equal(t, s.want, got)
		})
	}
}

// done returns what customers have done, according to the node.
func done(t *testing.T, n *local.Node, customers []string) map[string]totals {
	t.Helper()
	_, err := n.WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{})
	require.NoError(t, err)
	all := map[string]totals{}
	for some := range slices.Chunk(customers, 1000) {
		r, err := n.BatchGetCustomers(t.Context(), &footfallv1.BatchGetCustomersRequest{CustomerIds: some})
		require.NoError(t, err)
		for _, c := range r.GetCustomers() {
			all[c.GetCustomerId()] = totalsOf(t, c)
		}
	}
	return all
}

// cluster is a node that requires keys, and the web server of all shops with web pages.
type cluster struct {
	node *local.Node
	// token is for the shops' programs, writeKey for their web pages.
	token, writeKey string
	site            *httptest.Server
	// sites has a folder for each shop.
	sites string
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	dir := t.TempDir()
	c := &cluster{sites: filepath.Join(dir, "sites")}
	require.NoError(t, os.Mkdir(c.sites, 0o700))
	c.site = httptest.NewServer(http.FileServer(http.Dir(c.sites)))
	t.Cleanup(c.site.Close)
	// Browsers take it for another site than the node.
	c.site.URL = strings.Replace(c.site.URL, "127.0.0.1", "localhost", 1)

	tokens := filepath.Join(dir, "tokens.yaml")
	add := func(name string, roles access.Roles, origins ...string) string {
		secret, token, err := access.NewToken(name, roles, time.Time{})
		require.NoError(t, err)
		if origins != nil {
			require.NoError(t, token.MakeWriteKey(origins, 0))
		}
		require.NoError(t, access.AddToken(tokens, token))
		return secret
	}
	c.token = add("server", access.RolesOf(access.Ingest))
	c.writeKey = add("web", access.RolesOf(access.Ingest), c.site.URL)
	test := add("test", access.RolesOf(access.Read, access.Operate))
	c.node = local.TestNode(t, local.NodeOptions{Name: "n1", Dial: []grpc.DialOption{grpc.WithPerRPCCredentials(bearer(test))}, Settings: map[string]string{
		"node.roles": "shards", "shards": "8", "currency": "EUR", "auth.tokens_file": tokens,
		"store.url": "pebble:" + filepath.Join(dir, "store"), "log.url": "pebble:" + filepath.Join(dir, "log"),
	}})
	require.NoError(t, c.node.Start(t.Context()))
	require.NoError(t, c.node.AwaitReady(t.Context()))
	return c
}

// bearer is a token for calls over gRPC.
type bearer string

func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(b)}, nil
}

func (bearer) RequireTransportSecurity() bool { return false }

// totals is what a customer has done.
type totals struct {
	views, adds, orders, refunds uint64
	// spend is without what was repaid, in cents, as discount is.
	spend, discount int64
	city            string
}

func totalsOf(t *testing.T, c *footfallv1.Customer) totals {
	t.Helper()
	l := c.GetLifetime()
	cents := func(text string) int64 {
		v, err := messages.ParseMoney(text)
		require.NoError(t, err)
		return v / 100
	}
	return totals{l.GetPageViews(), l.GetCartAdds(), l.GetPurchases(), l.GetRefunds(), cents(l.GetSpend()), cents(l.GetDiscount()), c.GetAttributes()["city"]}
}

// step is one thing that a customer does.
type step struct {
	Do string `json:"do"`
	// Guest and User are the IDs that the shop knows at that moment.
	Guest    string  `json:"guest,omitempty"`
	User     string  `json:"user,omitempty"`
	City     string  `json:"city,omitempty"`
	URL      string  `json:"url,omitempty"`
	Items    []item  `json:"items,omitempty"`
	Order    string  `json:"order,omitempty"`
	Discount float64 `json:"discount,omitempty"`
	Paid     float64 `json:"paid,omitempty"`
	Repaid   float64 `json:"repaid,omitempty"`
}

type item struct {
	Product string `json:"product"`
	// Price is the unit price; nil if the shop does not know it.
	Price    *float64 `json:"price"`
	Quantity int      `json:"quantity"`
}

// shop is a program or a web page with an SDK.
type shop struct {
	title string
	link  *link
	// report has the shop report a step, and end has it report everything that is left.
	report func(step) error
	end    func() error
	// page is set for web pages: their SDKs choose the IDs of guests.
	page bool
	// timeout is how long the last events may take after end.
	timeout time.Duration
	// want is what the shop has reported, by customer.
	want map[string]totals
}

// sellUntil serves customers until done returns true.
func (s *shop) sellUntil(ctx context.Context, done func() bool) error {
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for !done() {
		if err := s.visit(); err != nil {
			return err
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// visit has the next customer look around, log in, buy, and return something. Every fourth one does
// not log in, every third one keeps everything.
func (s *shop) visit() error {
	i := len(s.want)
	name := strings.ToLower(strings.ReplaceAll(s.title, " ", "-"))
	guest, user := fmt.Sprintf("%s-guest-%d", name, i), fmt.Sprintf("%s-%d", name, i)
	cents := int64(435 + i)
	tea, cup := item{"tea", new(float64(cents) / 100), 2}, item{"cup", new(12.), 1}
	if i%5 == 4 {
		cup.Price = nil
	}
	steps := []step{
		{Do: "page", Guest: guest, URL: "https://www.shop.example/teas"},
		{Do: "view", Guest: guest, Items: []item{{Product: "tea", Quantity: 1}}},
		{Do: "add", Guest: guest, Items: []item{tea}},
	}
	customer, known := "guest:"+guest, step{Guest: guest}
	if i%4 != 3 || s.page {
		customer, known = user, step{User: user}
		if i%2 == 0 {
			known.Guest = guest
		}
		steps = append(steps, step{Do: "login", Guest: guest, User: user, City: "Bremen"})
	}
	if s.page {
		steps = append(steps, step{Do: "next page"})
	}
	order := known
	order.Do, order.Order, order.Items, order.Discount, order.Paid = "order", "order-of-"+user, []item{tea, cup}, 1.2, float64(2*cents+1080)/100
	steps = append(steps, order)
	want := totals{views: 2, adds: 1, orders: 1, spend: 2*cents + 1080, discount: 120}
	if !strings.HasPrefix(s.title, "Snowplow") { // whose shops charge no shipping
		want.spend += 490
	}
	if customer == user && !strings.HasPrefix(s.title, "Snowplow") { // which has no traits
		want.city = "Bremen"
	}
	if i%3 != 0 {
		refund := known
		refund.Do, refund.Order, refund.Repaid = "refund", order.Order, 12
		steps = append(steps, refund)
		want.refunds, want.spend = 1, want.spend-1200
	}
	if s.page {
		steps = append(steps, step{Do: "logout"})
	}
	for _, step := range steps {
		if err := s.report(step); err != nil {
			return err
		}
	}
	s.want[customer] = want
	return nil
}

var marker = regexp.MustCompile(`(?m)^[ \t]*(?:#|//) (CONNECT|END)$`)

// openShop starts the program or page of a shop, with the lines that the documentation gives for
// its SDK.
func (c *cluster) openShop(t *testing.T, sdk docs.Connection, program string) *shop {
	t.Helper()
	s := &shop{title: sdk.Title, link: newLink(t, c.node.HTTP), want: map[string]totals{}}
	source, err := os.ReadFile(program)
	require.NoError(t, err)
	key := c.token
	if strings.HasPrefix(program, "browser/") {
		key = c.writeKey
	}
	lines, tags := sdk.With(s.link.URL, key), ""
	if sdk.Language == "html" {
		lines, tags = "", lines
	}
	text := marker.ReplaceAllStringFunc(string(source), func(line string) string {
		if strings.HasSuffix(line, "END") {
			return sdk.End
		}
		return lines
	})
	dir, err := os.MkdirTemp(c.sites, "") //nolint:usetesting // it is in t.TempDir
	require.NoError(t, err)
	file := filepath.Join(dir, filepath.Base(program))
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))

	python := os.Getenv("FOOTFALL_TRACKERS_PYTHON")
	tools := filepath.Dir(filepath.Dir(python)) // .tools/trackers; the SDKs for other languages are beside it
	switch language, _, _ := strings.Cut(program, "/"); language {
	case "python":
		s.run(t, dir, python, file)
	case "node":
		require.NoError(t, os.Symlink(tools+"-node/node_modules", filepath.Join(dir, "node_modules")))
		s.run(t, dir, "node", file)
	case "java":
		s.run(t, dir, "java", "-cp", tools+"-java/lib/*", file)
	case "go":
		for _, name := range []string{"go.mod", "go.sum"} {
			text, err := os.ReadFile(filepath.Join("go", name))
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
		}
		build := exec.CommandContext(t.Context(), "go", "build", "-o", "shop", ".")
		build.Dir = dir
		out, err := build.CombinedOutput()
		require.NoError(t, err, "%s", out)
		s.run(t, dir, filepath.Join(dir, "shop"))
	case "browser":
		require.NoError(t, os.Symlink(tools+"-browser/node_modules", filepath.Join(dir, "node_modules")))
		s.open(t, c.site.URL+"/"+filepath.Base(dir)+"/", dir, file, tags)
	}
	return s
}

// run starts a program that reads steps from its standard input.
func (s *shop) run(t *testing.T, dir, command string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), command, args...)
	cmd.Dir = dir
	log := filepath.Join(dir, "log")
	out, err := os.Create(log)
	require.NoError(t, err)
	cmd.Stdout, cmd.Stderr = out, out
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the output of %s ends with:\n%s", s.title, local.Tail(log))
		}
	})
	steps := json.NewEncoder(in)
	s.report = func(step step) error { return steps.Encode(step) }
	s.end = func() error { return errors.Join(in.Close(), cmd.Wait()) }
}
