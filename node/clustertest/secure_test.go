package clustertest_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"footfall/deploy/local"
	"footfall/internal/api/access"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// secureCluster is three nodes that authenticate all callers. Its folder has separate files for
// each node, NAME.pem and so on, as on machines of their own, and for clients clients.pem, the CAs
// that they trust, and clients.token.
type secureCluster struct {
	*cluster
	dir   string
	names []string
	nodes []*member
	ca    *access.Authority
}

// node configures a node that uses the files of a folder.
func (c *secureCluster) node(t *testing.T, name, dir string, join ...*member) *member {
	t.Helper()
	file := func(suffix string) string { return filepath.Join(dir, name+suffix) }
	return c.memberWith(t, local.NodeOptions{
		Name: name,
		Settings: map[string]string{
			"tls.cert_file": file(".pem"), "tls.key_file": file("-key.pem"), "tls.ca_file": file("-ca.pem"),
			"auth.tokens_file": file("-tokens.yaml"), "cluster.keys_file": file("-gossip.keys"),
		},
		Dial: []grpc.DialOption{
			grpc.WithTransportCredentials(credentials.NewTLS(c.clientTLS(t))), grpc.WithPerRPCCredentials(bearer(c.read(t, "clients.token"))),
		},
	}, join...)
}

// clientTLS is the TLS configuration of clients: they trust the CAs of clients.pem.
func (c *secureCluster) clientTLS(t *testing.T) *tls.Config {
	t.Helper()
	roots := x509.NewCertPool()
	require.True(t, roots.AppendCertsFromPEM(c.read(t, "clients.pem")))
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}
}

// bearer sends a token with each call.
type bearer string

func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(b)}, nil
}

func (bearer) RequireTransportSecurity() bool { return true }

func (c *secureCluster) file(name string) string { return filepath.Join(c.dir, name) }

func (c *secureCluster) write(t *testing.T, name string, content []byte) {
	t.Helper()
	require.NoError(t, access.WriteFile(c.file(name), content, 0o600))
}

func (c *secureCluster) read(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(c.file(name))
	require.NoError(t, err)
	return b
}

// each calls do for all nodes, one after the other.
func (c *secureCluster) each(t *testing.T, do func(name string)) {
	t.Helper()
	for _, name := range c.names {
		do(name)
	}
}

// certify issues a new certificate for a node.
func (c *secureCluster) certify(t *testing.T, ca *access.Authority, name string, lifetime time.Duration) {
	t.Helper()
	_, _, err := ca.SignFiles(c.dir, access.CertificateSpec{TrustDomain: "footfall", Node: name, Hosts: []string{"127.0.0.1"}, From: time.Now(), Validity: lifetime})
	require.NoError(t, err)
}

// grant creates a token and adds it to the tokens file of every node.
func (c *secureCluster) grant(t *testing.T, name string, end time.Time, roles ...access.Role) (secret string) {
	t.Helper()
	secret, token, err := access.NewToken(name, access.RolesOf(roles...), end)
	require.NoError(t, err)
	c.each(t, func(node string) { require.NoError(t, access.AddToken(c.file(node+"-tokens.yaml"), token)) })
	return secret
}

func newSecureCluster(t *testing.T) *secureCluster {
	t.Helper()
	c := &secureCluster{cluster: newCluster(t), dir: t.TempDir(), names: []string{"n1", "n2", "n3"}}
	var err error
	c.ca, err = access.NewAuthority("first", time.Now())
	require.NoError(t, err)
	c.write(t, "clients.pem", c.ca.Cert)
	_, err = access.AddGossipKey(c.file("gossip.keys"))
	require.NoError(t, err)
	c.each(t, func(name string) {
		c.certify(t, c.ca, name, time.Hour)
		c.write(t, name+"-ca.pem", c.ca.Cert)
		c.write(t, name+"-gossip.keys", c.read(t, "gossip.keys"))
	})
	c.write(t, "clients.token", []byte(c.grant(t, "tests", time.Time{}, access.Ingest, access.Read, access.Operate)))
	for _, name := range c.names {
		c.nodes = append(c.nodes, c.node(t, name, c.dir, c.nodes...).start(t))
	}
	c.awaitShares(t)
	c.publishAll(t, c.nodes...)
	_, err = c.nodes[0].WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{})
	require.NoError(t, err)
	return c
}

// awaitShares waits until every node sees all three nodes active, each with its share of the
// shards.
func (c *secureCluster) awaitShares(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool {
		for _, n := range c.nodes {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			list, err := n.GetCluster(ctx, &footfallv1.GetClusterRequest{})
			members := reached(list)
			if err != nil || len(members) != 3 {
				return false
			}
			for _, m := range members {
				if m.GetState() != "active" || m.GetShards() < shards/3 {
					return false
				}
			}
		}
		return true
	}, waitTimeout, 50*time.Millisecond)
}

// reached returns the members except the members that only the store knows: a node that was killed,
// or one without the gossip key.
func reached(c *footfallv1.Cluster) []*footfallv1.Member {
	return slices.DeleteFunc(c.GetMembers(), func(m *footfallv1.Member) bool { return m.GetState() == "missing" })
}

// get reads a page of a node's HTTP API.
func (c *secureCluster) get(t *testing.T, node, path, token string) (code int, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+c.nodes[slices.Index(c.names, node)].HTTP+path, nil)
	require.NoError(t, err)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: c.clientTLS(t), DisableKeepAlives: true}}
	resp, err := client.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(b)
}

// metric returns the sum of a node's series of this name that have all these labels, each
// "name=value".
func (c *secureCluster) metric(t *testing.T, node, name string, labels ...string) (sum float64) {
	t.Helper()
	code, text := c.get(t, node, "/metrics", string(c.read(t, "clients.token")))
	require.Equal(t, http.StatusOK, code)
	for line := range strings.Lines(text) {
		series, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		found, rest, _ := strings.Cut(series, "{")
		missing := func(want string) bool {
			key, value, _ := strings.Cut(want, "=")
			return !strings.Contains(","+rest, ","+key+`="`+value+`"`)
		}
		if found == name && !slices.ContainsFunc(labels, missing) {
			v, err := strconv.ParseFloat(value, 64)
			require.NoError(t, err)
			sum += v
		}
	}
	return sum
}

// awaitMetric waits until a metric has this value on every node.
func (c *secureCluster) awaitMetric(t *testing.T, want float64, name string, labels ...string) {
	t.Helper()
	require.Eventually(t, func() bool {
		return !slices.ContainsFunc(c.names, func(node string) bool { return c.metric(t, node, name, labels...) != want })
	}, waitTimeout, 50*time.Millisecond, "%s%v", name, labels)
}

// TestSecureCluster runs three nodes that authenticate all callers. They refuse and count
// intruders. Certificates, CA, tokens and gossip keys change under load, and no call fails.
func TestSecureCluster(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := newSecureCluster(t)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	t.Run("intruders", c.refuseIntruders)

	l := c.load(t, c.nodes...)
	c.changeGossipKeys(t)
	c.changeTokens(t)
	c.changeCertificates(t)
	l.end(t, "keys, tokens, certificates and CA changed")
	c.awaitShares(t)

	// A node that starts now connects with the new keys and certificates.
	l = c.load(t, c.nodes[0], c.nodes[1])
	c.nodes[2].halt(t)
	c.nodes[2] = c.node(t, "n3", c.dir, c.nodes[:2]...).start(t)
	c.awaitShares(t)
	l.end(t, "n3 came back")
	c.verify(t, c.nodes[2])
	for _, n := range c.names {
		require.Zero(t, c.metric(t, n, "footfall_auth_refused_total", "reason=peer"), "%s refused another node", n)
		require.Zero(t, c.metric(t, n, "footfall_auth_reload_failures_total"))
	}
}

// refuseIntruders calls the cluster without the rights to do so, and expects the right refusals.
func (c *secureCluster) refuseIntruders(t *testing.T) {
	const at = "n1"
	n1, ctx := c.nodes[0], t.Context()
	remote := 0 // a customer whose shard another node owns: n1 forwards the call
	list, err := n1.ListShards(ctx, &footfallv1.ListShardsRequest{})
	require.NoError(t, err)
	for list.GetShards()[messages.ShardOf(customer(remote), shards)].GetOwner() == at {
		remote++
	}
	query := func(conn *grpc.ClientConn, ctx context.Context) error {
		_, err := footfallv1.NewCustomerServiceClient(conn).GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: customer(remote)})
		return err
	}
	dial := func(token string, certs ...tls.Certificate) *grpc.ClientConn {
		config := c.clientTLS(t)
		config.Certificates = certs
		options := []grpc.DialOption{grpc.WithTransportCredentials(credentials.NewTLS(config))}
		if token != "" {
			options = append(options, grpc.WithPerRPCCredentials(bearer(token)))
		}
		conn, err := grpc.NewClient(n1.GRPC, options...)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, conn.Close()) })
		return conn
	}
	publisher := c.grant(t, "publisher", time.Time{}, access.Ingest)
	reader := c.grant(t, "reader", time.Time{}, access.Read)
	old := c.grant(t, "old", time.Now().Add(-time.Minute), access.Read)
	c.awaitMetric(t, 4, "footfall_auth_tokens")

	// A client with the role read is answered.
	require.NoError(t, query(dial(reader), ctx))
	pair := func(ca *access.Authority, domain, name string) tls.Certificate {
		cert, key, err := ca.Sign(access.CertificateSpec{TrustDomain: domain, Node: name, From: time.Now(), Validity: time.Hour})
		require.NoError(t, err)
		p, err := tls.X509KeyPair(cert, key)
		require.NoError(t, err)
		return p
	}
	other, err := access.NewAuthority("other", time.Now())
	require.NoError(t, err)
	forwarded := metadata.AppendToOutgoingContext(ctx, "footfall-forwarded-by", "n2")
	for _, tt := range []struct {
		name   string
		conn   *grpc.ClientConn
		ctx    context.Context
		code   codes.Code
		reason access.Reason
	}{
		{"no token", dial(""), ctx, codes.Unauthenticated, access.ReasonMissing},
		{"made-up token", dial("footfall_x"), ctx, codes.Unauthenticated, access.ReasonUnknown},
		{"expired token", dial(old), ctx, codes.Unauthenticated, access.ReasonExpired},
		{"wrong role", dial(publisher), ctx, codes.PermissionDenied, access.ReasonRole},
		{"forged forwarding header", dial(reader), forwarded, codes.PermissionDenied, access.ReasonForged},
		{"another CA", dial(reader, pair(other, "footfall", "n2")), ctx, codes.Unavailable, access.ReasonCertificate},
		{"another CA with the header", dial("", pair(other, "footfall", "n2")), forwarded, codes.Unavailable, access.ReasonCertificate},
		{"another trust domain", dial("", pair(c.ca, "other", "n2")), forwarded, codes.PermissionDenied, access.ReasonForged},
		{"another node's name", dial("", pair(c.ca, "footfall", "n9")), forwarded, codes.PermissionDenied, access.ReasonForged},
	} {
		refused := func() float64 {
			return c.metric(t, at, "footfall_auth_refused_total", "transport=grpc", "reason="+string(tt.reason))
		}
		before := refused()
		err := query(tt.conn, tt.ctx)
		require.Equal(t, tt.code, status.Code(err), "%s: %v", tt.name, err)
		// The node counts a failed handshake after the client has noticed it.
		require.Eventually(t, func() bool { return refused() > before }, waitTimeout, 10*time.Millisecond, tt.name)
	}
	for token, code := range map[string]int{"": 401, "footfall_x": 401, old: 401, publisher: 403, reader: 200} {
		got, body := c.get(t, at, "/v1/customers/"+customer(remote), token)
		require.Equal(t, code, got, body)
	}
	// Only nodes may call the services between nodes.
	_, err = footfallv1.NewNodeServiceClient(dial(reader)).GetLogRules(ctx, &footfallv1.GetLogRulesRequest{})
	require.Equal(t, codes.PermissionDenied, status.Code(err))

	// A node without the gossip key does not get into the cluster, though it has the passwords of
	// database and broker, and a certificate.
	c.certify(t, c.ca, "n4", time.Hour)
	c.write(t, "n4-ca.pem", c.ca.Cert)
	c.write(t, "n4-tokens.yaml", c.read(t, "n1-tokens.yaml"))
	_, err = access.AddGossipKey(c.file("n4-gossip.keys"))
	require.NoError(t, err)
	n4 := c.node(t, "n4", c.dir, n1).start(t)
	require.Eventually(t, func() bool { return c.metric(t, at, "footfall_gossip_refused_total") > 0 }, waitTimeout, 50*time.Millisecond)
	mine, err := n4.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	require.NoError(t, err)
	require.Len(t, reached(mine), 1)
	require.NoError(t, n4.Kill())
	c.awaitShares(t)

	// A node with the name of another one, but without its certificate, does not start.
	require.NoError(t, os.Mkdir(c.file("stolen"), 0o700))
	for _, name := range []string{"tokens.yaml", "gossip.keys", "ca.pem"} {
		c.write(t, "stolen/n2-"+name, c.read(t, "n2-"+name))
	}
	c.write(t, "stolen/n2.pem", c.read(t, "n4.pem"))
	c.write(t, "stolen/n2-key.pem", c.read(t, "n4-key.pem"))
	_, err = newNode(c.node(t, "n2", c.file("stolen")).ConfigFile(), slog.New(slog.DiscardHandler), prometheus.NewRegistry())
	require.ErrorContains(t, err, "must have the URI footfall://footfall/node/n2, and has footfall://footfall/node/n4")
}

// changeGossipKeys replaces the gossip key, one node after the other in each step.
func (c *secureCluster) changeGossipKeys(t *testing.T) {
	t.Helper()
	_, err := access.AddGossipKey(c.file("gossip.keys"))
	require.NoError(t, err)
	c.each(t, func(name string) { c.write(t, name+"-gossip.keys", c.read(t, "gossip.keys")) })
	c.awaitMetric(t, 2, "footfall_gossip_key_info")
	keys := func() map[string]bool {
		_, text := c.get(t, "n1", "/metrics", string(c.read(t, "clients.token")))
		out := map[string]bool{}
		for line := range strings.Lines(text) {
			if rest, ok := strings.CutPrefix(line, `footfall_gossip_key_info{cluster="footfall",does="decrypts",key="`); ok {
				out[rest[:8]] = true
			}
		}
		return out
	}
	before := keys()
	require.Len(t, before, 1)
	for next := range before {
		c.each(t, func(name string) {
			_, err := access.UseGossipKey(c.file(name + "-gossip.keys"))
			require.NoError(t, err)
		})
		c.awaitMetric(t, 1, "footfall_gossip_key_info", "does=encrypts", "key="+next)
	}
	c.each(t, func(name string) {
		_, err := access.PruneGossipKeys(c.file(name + "-gossip.keys"))
		require.NoError(t, err)
	})
	c.awaitMetric(t, 1, "footfall_gossip_key_info")
}

// changeTokens gives a client a new token and revokes the old one.
func (c *secureCluster) changeTokens(t *testing.T) {
	t.Helper()
	old := c.grant(t, "shop", time.Time{}, access.Read)
	c.awaitMetric(t, 5, "footfall_auth_tokens")
	next := c.grant(t, "shop", time.Time{}, access.Read)
	c.awaitMetric(t, 6, "footfall_auth_tokens")
	for _, node := range c.names {
		for _, token := range []string{old, next} {
			code, body := c.get(t, node, "/v1/shards", token)
			require.Equal(t, http.StatusOK, code, body)
		}
	}
	c.each(t, func(name string) {
		lines := bytes.SplitAfter(c.read(t, name+"-tokens.yaml"), []byte("\n"))
		c.write(t, name+"-tokens.yaml", bytes.Join(slices.Delete(lines, 4, 5), nil))
	})
	c.awaitMetric(t, 5, "footfall_auth_tokens")
	for _, node := range c.names {
		code, _ := c.get(t, node, "/v1/shards", old)
		require.Equal(t, http.StatusUnauthorized, code)
		code, _ = c.get(t, node, "/v1/shards", next)
		require.Equal(t, http.StatusOK, code)
	}
}

// changeCertificates renews all certificates, and then replaces the CA.
func (c *secureCluster) changeCertificates(t *testing.T) {
	t.Helper()
	expiry := func(name string) float64 {
		pair, err := tls.LoadX509KeyPair(c.file(name+".pem"), c.file(name+"-key.pem"))
		require.NoError(t, err)
		return float64(pair.Leaf.NotAfter.Unix())
	}
	renew := func(ca *access.Authority, lifetime time.Duration) {
		c.each(t, func(name string) {
			c.certify(t, ca, name, lifetime)
			require.Eventually(t, func() bool {
				return c.metric(t, name, "footfall_tls_certificate_expiry_timestamp_seconds") == expiry(name)
			}, waitTimeout, 50*time.Millisecond)
		})
	}
	renew(c.ca, 2*time.Hour)

	next, err := access.NewAuthority("second", time.Now())
	require.NoError(t, err)
	both := append(bytes.Clone(c.ca.Cert), next.Cert...)
	c.write(t, "clients.pem", both)
	trust := func(text []byte) {
		// No metric shows that a node has read its CA file again, but it reads the certificate,
		// which is renewed next, after it.
		c.each(t, func(name string) { c.write(t, name+"-ca.pem", text) })
	}
	trust(both)
	renew(c.ca, 3*time.Hour)
	renew(next, 4*time.Hour)
	trust(next.Cert)
	c.write(t, "clients.pem", next.Cert)
	renew(next, 5*time.Hour)
	c.ca = next
}
