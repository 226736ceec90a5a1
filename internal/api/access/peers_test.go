package access

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"footfall/cluster"
	"footfall/deploy/local"
)

const domain = "retail.example"

// node returns the Access of a node and the directory with its files.
func node(t *testing.T, ca *Authority, name, signedAs string) (*Access, string) {
	t.Helper()
	dir := t.TempDir()
	_, _, err := ca.SignFiles(dir, CertificateSpec{TrustDomain: domain, Node: signedAs, Hosts: []string{"127.0.0.1"}, From: time.Now(), Validity: time.Hour})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "ca.pem"), ca.Cert, 0o600))
	a, err := New(Config{
		CertFile: filepath.Join(dir, signedAs+".pem"), KeyFile: filepath.Join(dir, signedAs+"-key.pem"), CAFile: filepath.Join(dir, "ca.pem"),
		TrustDomain: domain, Node: name, Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
	})
	require.NoError(t, err)
	return a, dir
}

// serveHealth starts a gRPC server with the credentials of a node.
func serveHealth(t *testing.T, a *Access) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := grpc.NewServer(grpc.Creds(a.ServerCredentials()), grpc.InTapHandle(a.Tap))
	healthpb.RegisterHealthServer(s, health.NewServer())
	local.ServeGRPC(t, s, a.Listen("grpc", l))
	return l.Addr().String()
}

// A node sends calls only to a server with the expected certificate, whatever address gossip
// reports.
func TestPeerCertificateIsVerified(t *testing.T) {
	ca, err := NewAuthority("ca", time.Now())
	require.NoError(t, err)
	other, err := NewAuthority("other", time.Now())
	require.NoError(t, err)
	a, _ := node(t, ca, "a", "a")
	b, _ := node(t, ca, "b", "b")
	impostor, _ := node(t, other, "b", "b")
	address, impostors := serveHealth(t, b), serveHealth(t, impostor)
	call := func(address, expected string) error {
		conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(a.PeerCredentials(func() string { return expected })))
		require.NoError(t, err)
		defer conn.Close()
		_, err = healthpb.NewHealthClient(conn).Check(metadata.AppendToOutgoingContext(t.Context(), cluster.ForwardedKey, "a"), &healthpb.HealthCheckRequest{})
		return err
	}
	require.NoError(t, call(address, "b"))
	require.NoError(t, call(address, ""), "any node, if the expected name is unknown")
	refused := a.metrics.refused.WithLabelValues(transportGRPC, string(ReasonPeer))
	require.Zero(t, testutil.ToFloat64(refused))
	err = call(address, "c")
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.ErrorContains(t, err, "it is the certificate of node b, not of c")
	err = call(impostors, "b")
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.ErrorContains(t, err, "unknown authority")
	require.GreaterOrEqual(t, testutil.ToFloat64(refused), 2.0)
}

func TestInvalidCertificates(t *testing.T) {
	ca, err := NewAuthority("ca", time.Now())
	require.NoError(t, err)
	_, dir := node(t, ca, "a", "a")
	file := func(name string) string { return filepath.Join(dir, name) }
	other, err := NewAuthority("other", time.Now())
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file("other.pem"), other.Cert, 0o600))
	require.NoError(t, os.WriteFile(file("none.pem"), []byte("nothing"), 0o600))
	_, _, err = ca.SignFiles(dir, CertificateSpec{TrustDomain: domain, Node: "old", From: time.Now().Add(-2 * time.Hour), Validity: time.Hour})
	require.NoError(t, err)
	good := Config{CertFile: file("a.pem"), KeyFile: file("a-key.pem"), CAFile: file("ca.pem"), TrustDomain: domain, Node: "a"}
	for want, change := range map[string]func(*Config){
		"must have the URI footfall://retail.example/node/b": func(c *Config) { c.Node = "b" },
		"must have the URI footfall://elsewhere/node/a":      func(c *Config) { c.TrustDomain = "elsewhere" },
		"no CA of tls.ca_file signed it":                     func(c *Config) { c.CAFile = file("other.pem") },
		"tls.ca_file: holds no certificate":                  func(c *Config) { c.CAFile = file("none.pem") },
		"tls.cert_file and tls.key_file: tls: ":              func(c *Config) { c.KeyFile = file("old-key.pem") },
		"the certificate expired on":                         func(c *Config) { c.CertFile, c.KeyFile = file("old.pem"), file("old-key.pem") },
		"no such file":                                       func(c *Config) { c.CertFile = file("gone.pem") },
		"is not a regular file":                              func(c *Config) { c.CertFile = dir },
	} {
		c := good
		c.Logger, c.Registerer = slog.New(slog.DiscardHandler), prometheus.NewRegistry()
		change(&c)
		_, err := New(c)
		require.ErrorContains(t, err, want)
	}
}

func TestOpenAuthority(t *testing.T) {
	dir := t.TempDir()
	first, created, err := OpenAuthority(dir, "x", time.Now())
	require.NoError(t, err)
	require.True(t, created)
	again, created, err := OpenAuthority(dir, "x", time.Now())
	require.NoError(t, err)
	require.False(t, created)
	require.Equal(t, first.Cert, again.Cert)
	info, err := os.Stat(filepath.Join(dir, authorityKey))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
	// After a crash between the two writes there is a key without a certificate, which has signed
	// nothing.
	require.NoError(t, os.Remove(filepath.Join(dir, authorityCert)))
	_, created, err = OpenAuthority(dir, "x", time.Now())
	require.NoError(t, err)
	require.True(t, created)
	// A certificate without its key is an error, not a reason to replace it.
	require.NoError(t, os.Remove(filepath.Join(dir, authorityKey)))
	_, _, err = OpenAuthority(dir, "x", time.Now())
	require.ErrorContains(t, err, "exists, but its key cannot be read")
	require.NoError(t, WriteFile(filepath.Join(dir, authorityKey), first.Cert, 0o600))
	_, _, err = OpenAuthority(dir, "x", time.Now())
	require.ErrorContains(t, err, "is not a private key")
	_, _, err = first.Sign(CertificateSpec{TrustDomain: domain, Node: "a/b"})
	require.ErrorContains(t, err, "may contain only letters")
}

func TestGossipKeys(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	_, err := UseGossipKey(path)
	require.ErrorIs(t, err, os.ErrNotExist)
	lines := func() []string {
		b, err := os.ReadFile(path)
		require.NoError(t, err)
		return strings.Fields(string(b))
	}
	n, err := AddGossipKey(path)
	require.NoError(t, err)
	require.Equal(t, 1, n)
	_, err = UseGossipKey(path)
	require.ErrorContains(t, err, "only one key")
	first := lines()
	n, err = AddGossipKey(path)
	require.NoError(t, err)
	require.Equal(t, 2, n)
	both := lines()
	require.Equal(t, first[0], both[0])
	_, err = UseGossipKey(path)
	require.NoError(t, err)
	require.Equal(t, []string{both[1], both[0]}, lines())
	n, err = PruneGossipKeys(path)
	require.NoError(t, err)
	require.Equal(t, 1, n)
	require.Equal(t, both[1:], lines())

	// A file that does not contain keys is not changed.
	other := []byte("-----BEGIN CERTIFICATE-----\nMIIB\n")
	require.NoError(t, os.WriteFile(path, other, 0o600))
	for _, change := range []func(string) (int, error){AddGossipKey, UseGossipKey, PruneGossipKeys} {
		_, err = change(path)
		require.ErrorContains(t, err, "line 1 is not a key")
		left, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, other, left)
	}
}

// All refusals are counted, but few are logged.
func TestRefusalLogIsRateLimited(t *testing.T) {
	var out strings.Builder
	now := time.Now()
	a, err := New(Config{Logger: slog.New(slog.NewTextHandler(&out, nil)), Registerer: prometheus.NewRegistry(), Now: func() time.Time { return now }})
	require.NoError(t, err)
	refuse := func(n int) {
		for range n {
			a.reportRefusal(transportHTTP, &Refusal{Reason: ReasonMissing}, "GET /"+strings.Repeat("x", 1000)+"\n", remoteAddr("192.0.2.1:1"), "")
		}
	}
	refuse(1000)
	require.Equal(t, 20, strings.Count(out.String(), "call refused"))
	require.Less(t, out.Len(), 20*400)
	now = now.Add(time.Second)
	refuse(2)
	require.Equal(t, 21, strings.Count(out.String(), "call refused"))
	require.Contains(t, out.String(), "suppressed=980")
	require.InDelta(t, 1002, testutil.ToFloat64(a.metrics.refused.WithLabelValues(transportHTTP, string(ReasonMissing))), 0)
}

// The number of tracked callers is bounded, and an active one stays tracked.
func TestTrackedCallersAreBounded(t *testing.T) {
	r, now := newCallerLimits(), time.Now()
	take := func(key string, at time.Time) time.Duration { return r.take(key, 1, 2, at) }
	require.Zero(t, take("loud", now))
	require.Zero(t, take("loud", now))
	for i := range 3 * maxCallers {
		require.Zero(t, take(fmt.Sprint(i), now))
		if i%1000 == 0 {
			require.Equal(t, time.Second, take("loud", now))
		}
	}
	require.Len(t, r.byKey, maxCallers)
	require.Equal(t, maxCallers, r.order.Len())
	require.Zero(t, take("loud", now.Add(time.Second)))
	require.Zero(t, r.take("loud", 0, 0, now))
}

func TestHostOf(t *testing.T) {
	for text, want := range map[string]string{
		"192.0.2.1:80": "192.0.2.1", "[::ffff:192.0.2.1]:80": "192.0.2.1", "[2001:db8:1:2:3:4:5:6]:80": "2001:db8:1:2::/64",
		"[fe80::1%eth0]:80": "fe80::/64", "127.0.0.1:1": "127.0.0.1", "[::1]:1": "::1",
	} {
		key, loopback := hostOf(remoteAddr(text))
		require.Equal(t, want, key)
		require.Equal(t, want == "127.0.0.1" || want == "::1", loopback, text)
	}
}

func TestNotesReportAnExpiredCertificate(t *testing.T) {
	ca, err := NewAuthority("ca", time.Now())
	require.NoError(t, err)
	a, _ := node(t, ca, "a", "a")
	require.Empty(t, a.Notes())
	a.now = func() time.Time { return time.Now().Add(2 * time.Hour) }
	require.Len(t, a.Notes(), 1)
}

func TestRunEndsWithItsContext(t *testing.T) {
	a, err := New(Config{Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(), ReloadInterval: time.Millisecond})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- a.Run(ctx) }()
	a.Reload()
	a.Reload()
	cancel()
	require.NoError(t, <-done)
}

// A certificate that does not match its key yet is not a failure. If the key does not follow, the
// failure is counted once.
func TestCertificateAndKeyChangeSeparately(t *testing.T) {
	ca, err := NewAuthority("ca", time.Now())
	require.NoError(t, err)
	a, dir := node(t, ca, "a", "a")
	failures := func() float64 { return testutil.ToFloat64(a.metrics.failed.WithLabelValues(fileTLS)) }
	before := a.trust.Load()
	cert, key, err := ca.Sign(CertificateSpec{TrustDomain: domain, Node: "a", Hosts: []string{"127.0.0.1"}, From: time.Now(), Validity: 2 * time.Hour})
	require.NoError(t, err)

	require.NoError(t, WriteFile(filepath.Join(dir, "a-key.pem"), key, 0o600))
	require.True(t, a.checkFiles())
	require.NoError(t, WriteFile(filepath.Join(dir, "a.pem"), cert, 0o644))
	require.False(t, a.checkFiles())
	require.Zero(t, failures())
	require.NotSame(t, before, a.trust.Load())

	before = a.trust.Load()
	require.NoError(t, os.Remove(filepath.Join(dir, "a-key.pem")))
	require.True(t, a.checkFiles())
	for range 3 {
		require.False(t, a.checkFiles())
		require.InDelta(t, 1, failures(), 0)
	}
	require.Same(t, before, a.trust.Load())
}
