package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/encoding/protojson"

	"footfall/deploy/local"
	"footfall/internal/api/access"
	"footfall/internal/trackers"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

// trackers measures the cost of tracker SDK calls and of connected browsers.
func (s *Suite) trackers(ctx context.Context) error {
	return errors.Join(s.trackerCalls(ctx), s.browsers(ctx, false), s.browsers(ctx, true))
}

// publishers is the number of concurrent requests.
const publishers = 8

// webNode is a node in a process of its own, so that clients do not count.
type webNode struct {
	*local.Node
	url, debug string
	client     *http.Client
	// dialed numbers the connections.
	dialed atomic.Int64
}

// withNode runs a node until do returns.
func (s *Suite) withNode(ctx context.Context, secure bool, do func(*webNode) error) (err error) {
	dir, remove, err := s.dir("trackers")
	if err != nil {
		return err
	}
	defer remove()
	ports, err := local.ReservePorts(1)
	if err != nil {
		return err
	}
	defer ports.Release()
	n := &webNode{debug: local.Address(ports.Next())}
	o := local.NodeOptions{Name: "n1", Dir: dir, Command: s.nodeCommand, Settings: map[string]string{
		"node.roles": config.RoleShards, "shards": strconv.Itoa(shards), "debug.listen": n.debug, "warehouse.url": "",
		"log.url": "pebble:" + filepath.Join(dir, "log"), "store.url": "pebble:" + filepath.Join(dir, "store"), "limits.connections": "0",
	}}
	transport, scheme := &http.Transport{DialContext: n.dial, MaxIdleConnsPerHost: publishers}, "http://"
	if secure {
		ca, err := access.NewAuthority("bench", time.Now())
		if err != nil {
			return err
		}
		if o.Settings["tls.cert_file"], o.Settings["tls.key_file"], err = ca.SignFiles(dir, access.CertificateSpec{
			TrustDomain: "footfall", Node: "n1", Hosts: []string{"127.0.0.1"}, From: time.Now(), Validity: time.Hour,
		}); err != nil {
			return err
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca.Cert)
		transport.TLSClientConfig, transport.ForceAttemptHTTP2, scheme = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}, true, "https://"
		o.Dial = []grpc.DialOption{grpc.WithTransportCredentials(credentials.NewClientTLSFromCert(roots, ""))}
	}
	if n.Node, err = local.NewNode(o); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Stop(context.WithoutCancel(ctx)), n.Close()) }()
	n.url, n.client = scheme+n.HTTP, &http.Client{Transport: transport}
	defer transport.CloseIdleConnections()
	if err := errors.Join(n.Start(ctx), n.AwaitReady(ctx)); err != nil {
		return err
	}
	return do(n)
}

// dial connects from another address after each thousand connections, since a node limits the
// connections of one address.
func (n *webNode) dial(ctx context.Context, network, address string) (net.Conn, error) {
	from := net.IPv4(127, 0, 1, byte(n.dialed.Add(1)/1000+1))
	return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: from}}).DialContext(ctx, network, address)
}

// metric returns the sum of some metrics of the node.
func (n *webNode) metric(names ...string) (sum float64, err error) {
	r, err := n.client.Get(n.url + "/metrics") //nolint:noctx // the node is on this machine
	if err != nil {
		return 0, err
	}
	defer r.Body.Close()
	for lines := bufio.NewScanner(r.Body); lines.Scan(); {
		for _, name := range names {
			if rest, ok := strings.CutPrefix(lines.Text(), name); ok && (rest[0] == ' ' || rest[0] == '{') {
				v, err := strconv.ParseFloat(rest[strings.LastIndexByte(rest, ' ')+1:], 64)
				if err != nil {
					return 0, err
				}
				sum += v
			}
		}
	}
	return sum, nil
}

// post sends a request and checks the status of the response.
func post(client http.RoundTripper, url, kind string, body []byte) error {
	r, err := http.NewRequest(http.MethodPost, url, bytes.NewReader(body)) //nolint:noctx // the node is on this machine
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", kind)
	response, err := client.RoundTrip(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && (response.StatusCode != http.StatusOK || bytes.Contains(text, []byte("rejected\":[{"))) {
		err = fmt.Errorf("%s: %s: %s", url, response.Status, text)
	}
	return err
}

const (
	// trackedCalls is the number of calls in a request, and visitCalls the number in a visit.
	trackedCalls, visitCalls = 100, 5
	trackedRounds            = 3
)

// segmentBatch appends a request of Segment's Python SDK: visits that end with a login and an
// order. first is the number of the first visit.
func segmentBatch(b []byte, first, customers int, now time.Time) []byte {
	b = append(b, `{"batch": [`...)
	for visit := first; visit < first+trackedCalls/visitCalls; visit++ {
		who := visit * 7919 % customers
		call := func(i int, user, kind, more string) {
			if len(b) > len(`{"batch": [`) {
				b = append(b, ", "...)
			}
			b = fmt.Appendf(b, `{"integrations": {}, "anonymousId": "g-%d", %s, "timestamp": "%s", "context": {"library": {"name": "analytics-python", "version": "2.4.0"}}, `+
				`"userId": %s, "type": "%s", "messageId": "8a2c56c8-%04x-4000-8000-%012x"}`, who, more, now.Format("2006-01-02T15:04:05.000000-07:00"), user, kind, i, visit)
		}
		user := fmt.Sprintf(`"customer-%d"`, who)
		call(0, "null", "page", `"properties": {"url": "https://www.shop.example/teas"}, "category": null, "name": "Teas"`)
		call(1, "null", "track", fmt.Sprintf(`"properties": {"product_id": "tea-%d", "price": 4.35, "quantity": 2}, "event": "Product Viewed"`, visit%1000))
		call(2, "null", "track", fmt.Sprintf(`"properties": {"product_id": "tea-%d", "price": 4.35, "quantity": 2}, "event": "Product Added"`, visit%1000))
		call(3, user, "identify", `"traits": {"city": "Bremen"}`)
		call(4, user, "track", fmt.Sprintf(`"properties": {"order_id": "order-%d", "subtotal": 19.5, "discount": 1.2, "shipping": 4.9, "total": 24.4, "currency": "USD", `+
			`"products": [{"product_id": "tea-%d", "price": 4.35, "quantity": 2}, {"product_id": "cup", "price": 12, "quantity": 1}]}, "event": "Order Completed"`, visit, visit%1000))
	}
	return fmt.Appendf(b, `], "sentAt": "%s"}`, now.Format(time.RFC3339))
}

// asEvents converts a tracker request to a body for POST /v1/events, and also returns the number of
// events.
func asEvents(request []byte, now time.Time) (body []byte, n int, err error) {
	batch, err := trackers.Decode(&trackers.Request{Path: "/v1/batch", Body: request, Received: now, Rules: messages.NoRules})
	if err != nil {
		return nil, 0, err
	}
	var b bytes.Buffer
	for _, c := range batch.Calls {
		for _, ev := range c.Events {
			line, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(ev.Event)
			if err == nil {
				err = json.Compact(&b, line)
			}
			if err != nil {
				return nil, 0, err
			}
			b.WriteByte('\n')
			n++
		}
	}
	return b.Bytes(), n, nil
}

// trackerCalls compares requests of a tracker with requests that have the same events as POST
// /v1/events takes them, interleaved.
func (s *Suite) trackerCalls(ctx context.Context) error {
	return s.withNode(ctx, false, func(n *webNode) error {
		requests, visit := s.size(500), 0
		var calls, events []float64
		for round := range 2*trackedRounds + 2 {
			bodies, total, now := make([][]byte, requests), 0, time.Now().UTC()
			for i := range bodies {
				request := segmentBatch(nil, visit, s.size(100_000), now)
				visit += trackedCalls / visitCalls
				same, count, err := asEvents(request, now)
				if err != nil {
					return err
				}
				if total += count; round%2 == 0 {
					bodies[i] = request
				} else {
					bodies[i] = same
				}
			}
			path, kind, rates := "/v1/batch", "application/json", &calls
			if round%2 == 1 {
				path, kind, rates = "/v1/events", "application/x-ndjson", &events
			}
			cpu, err := n.send(ctx, path, kind, bodies)
			if err != nil {
				return err
			}
			if round >= 2 { // the first ones warm up
				*rates = append(*rates, float64(total)/cpu)
			}
		}
		s.add(Row{
			Group: "trackers", Name: fmt.Sprintf("events of %d calls a request to /v1/batch, per core", trackedCalls), Value: medianOf(calls), Unit: "events/s",
			Limit: medianOf(events), Against: "the same events to /v1/events",
		}.ratioAtLeast(.7))
		return nil
	})
}

// send sends requests and returns the CPU seconds that the node needs until all events are folded.
func (n *webNode) send(ctx context.Context, path, kind string, bodies [][]byte) (cpu float64, err error) {
	before, err := n.metric("process_cpu_seconds_total")
	if err != nil {
		return 0, err
	}
	var wg sync.WaitGroup
	errs := make([]error, publishers)
	for p := range publishers {
		wg.Go(func() {
			for i := p; i < len(bodies) && errs[p] == nil; i += publishers {
				errs[p] = post(n.client.Transport, n.url+path, kind, bodies[i])
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	if _, err := n.WaitIdle(ctx, &footfallv1.WaitIdleRequest{}); err != nil {
		return 0, err
	}
	after, err := n.metric("process_cpu_seconds_total")
	return after - before, err
}

// browserCall is the page call of Segment's browser SDK.
const browserCall = `{"timestamp":"%[1]s","integrations":{},"userId":null,"anonymousId":"b-%[2]d","type":"page","properties":{"path":"/teas","referrer":"","search":"","title":"Teas","url":"https://www.shop.example/teas"},` +
	`"context":{"page":{"path":"/teas","referrer":"","search":"","title":"Teas","url":"https://www.shop.example/teas"},"userAgent":"Mozilla/5.0 (X11; Linux x86_64)","locale":"en-GB",` +
	`"library":{"name":"analytics.js","version":"npm:next-1.84.3"},"timezone":"Europe/London"},"messageId":"ajs-next-%[2]d","writeKey":"key","sentAt":"%[1]s"}`

// browsers measures the memory of a node for each connected browser that has sent one call.
func (s *Suite) browsers(ctx context.Context, secure bool) error {
	return s.withNode(ctx, secure, func(n *webNode) error {
		size := s.size(10_000)
		for i := range size { // so that caches and customers do not grow later
			if err := n.browse(n.client.Transport, i); err != nil {
				return err
			}
		}
		before, err := n.memory()
		if err != nil {
			return err
		}
		transport, _ := n.client.Transport.(*http.Transport)
		conns := make([]*http.ClientConn, size)
		for i := range conns {
			if conns[i], err = transport.NewClientConn(ctx, strings.TrimSuffix(n.url, "://"+n.HTTP), n.HTTP); err != nil {
				return err
			}
			defer func() { _ = conns[i].Close() }()
			if err := n.browse(conns[i], i); err != nil {
				return err
			}
		}
		after, err := n.memory()
		if err != nil {
			return err
		}
		name := fmt.Sprintf("%s idle browsers after a call each, ", count(len(conns)))
		if secure {
			name += "TLS and HTTP/2"
		} else {
			name += "without TLS"
		}
		s.add(Row{Group: "trackers", Name: name, Value: (after - before) / float64(len(conns)), Unit: "bytes each"}.atMost(20<<10, "20 KiB"))
		return nil
	})
}

func (n *webNode) browse(client http.RoundTripper, browser int) error {
	return post(client, n.url+"/v1/p", "text/plain", fmt.Appendf(nil, browserCall, time.Now().UTC().Format(time.RFC3339), browser))
}

// memory returns the bytes that the node uses after a garbage collection. Each collection halves
// the stacks that are too large.
func (n *webNode) memory() (float64, error) {
	for range 5 {
		r, err := http.Get("http://" + n.debug + "/debug/pprof/heap?gc=1") //nolint:noctx // the node is on this machine
		if err != nil {
			return 0, err
		}
		_, err = io.Copy(io.Discard, r.Body)
		if err = errors.Join(err, r.Body.Close()); err != nil {
			return 0, err
		}
	}
	return n.metric("go_memstats_heap_inuse_bytes", "go_memstats_stack_inuse_bytes")
}
