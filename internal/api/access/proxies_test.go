package access

import (
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/tap"
)

var proxies = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("2001:db8::/64"), netip.MustParsePrefix("127.0.0.1/32")}

func TestClientAddr(t *testing.T) {
	a := &Access{cfg: Config{TrustedProxies: proxies}}
	for _, tt := range []struct {
		why, remote string
		forwarded   []string
		want        string
	}{
		{"a client without a proxy", "198.51.100.1:4000", nil, "198.51.100.1:4000"},
		{"a client that claims to be a proxy", "198.51.100.1:4000", []string{"192.0.2.1"}, "198.51.100.1:4000"},
		{"a proxy that calls for itself, such as Prometheus beside it", "10.0.0.1:4000", nil, "10.0.0.1:4000"},
		{"a client of a proxy", "10.0.0.1:4000", []string{"192.0.2.1"}, "192.0.2.1:0"},
		{"a client that has invented the first address", "10.0.0.1:4000", []string{"127.0.0.1, 192.0.2.1"}, "192.0.2.1:0"},
		{"the same with a header for each", "10.0.0.1:4000", []string{"127.0.0.1", "192.0.2.1"}, "192.0.2.1:0"},
		{"a client of two proxies", "10.0.0.1:4000", []string{"192.0.2.9,192.0.2.1, 10.0.0.2"}, "192.0.2.1:0"},
		{"a client in the network of the proxies", "10.0.0.1:4000", []string{"10.0.0.3, 10.0.0.2"}, "10.0.0.3:0"},
		{"IPv6", "[2001:db8::1]:4000", []string{"2001:db8:1::7"}, "[2001:db8:1::7]:0"},
		{"IPv6 in brackets", "10.0.0.1:4000", []string{"[2001:db8:1::7]"}, "[2001:db8:1::7]:0"},
		{"addresses with ports", "10.0.0.1:4000", []string{"192.0.2.1:5000, [2001:db8::1]:80"}, "192.0.2.1:0"},
		{"an IPv4 address in IPv6", "[::ffff:10.0.0.1]:4000", []string{"::ffff:192.0.2.1"}, "192.0.2.1:0"},
		{"no address", "10.0.0.1:4000", []string{"192.0.2.1, unknown"}, "10.0.0.1:4000"},
		{"no address before a proxy", "10.0.0.1:4000", []string{"192.0.2.1, , 10.0.0.2"}, "10.0.0.2:0"},
		{"an empty header", "10.0.0.1:4000", []string{""}, "10.0.0.1:4000"},
	} {
		client, _ := a.clientAddr(remoteAddr(tt.remote), tt.forwarded)
		require.Equal(t, tt.want, client.String(), tt.why)
	}
}

// Whatever a client sends, the address that the proxy appends is the one that counts.
func FuzzClientAddr(f *testing.F) {
	a := &Access{cfg: Config{TrustedProxies: proxies}}
	for _, s := range []string{"", "127.0.0.1", "10.0.0.1, ,", "[::1]:80,unknown", "\x00,]["} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, invented string) {
		client, proxied := a.clientAddr(remoteAddr("10.0.0.1:4000"), []string{invented + ", 192.0.2.1"})
		require.Equal(t, "192.0.2.1:0", client.String())
		require.True(t, proxied)
		client, _ = a.clientAddr(remoteAddr("10.0.0.1:4000"), []string{invented})
		_, ok := ipOf(client)
		require.True(t, ok)
	})
}

// Each client of a trusted proxy has its own limit, and none passes for a program on this machine,
// which has no limit.
func TestLimitsBehindProxies(t *testing.T) {
	a, err := New(Config{
		Limits: Limits{RequestsPerSecond: 1, RequestBurst: 1}, TrustedProxies: proxies,
		Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
	})
	require.NoError(t, err)
	overHTTP := func(proxy, client string) error {
		r := httptest.NewRequest(http.MethodGet, "/v1/cluster", nil)
		r.RemoteAddr = proxy
		r.Header.Set("X-Forwarded-For", client)
		_, err := a.Check(r)
		return err
	}
	overGRPC := func(client string) error {
		ctx := peer.NewContext(t.Context(), &peer.Peer{Addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 4000}})
		_, err := a.Tap(ctx, &tap.Info{FullMethodName: "/footfall.v1.AdminService/GetCluster", Header: metadata.Pairs("x-forwarded-for", client)})
		return err
	}
	for _, client := range []string{"192.0.2.1", "192.0.2.2", "127.0.0.1"} {
		require.NoError(t, overHTTP("127.0.0.1:4000", client))
		require.ErrorContains(t, overHTTP("127.0.0.1:4000", client), "limits.requests_per_second")
		require.ErrorContains(t, overGRPC(client), "limits.requests_per_second")
	}
	require.NoError(t, overGRPC("192.0.2.3"))
	// Others cannot choose their address.
	require.NoError(t, overHTTP("198.51.100.1:4000", "192.0.2.4"))
	require.ErrorContains(t, overHTTP("198.51.100.1:4000", "192.0.2.5"), "limits.requests_per_second")
}

// The connections of a trusted proxy carry many clients.
func TestConnectionsOfProxies(t *testing.T) {
	for _, trusted := range [][]netip.Prefix{nil, proxies} {
		a, err := New(Config{
			Limits: Limits{ConnectionsPerAddress: 1}, TrustedProxies: trusted,
			Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
		})
		require.NoError(t, err)
		l := &listener{name: "http", access: a, maxPerKey: 1, from: map[string]int{}}
		proxy := remoteAddr("10.0.0.1:4000")
		require.True(t, l.add("10.0.0.1", a.isTrustedProxy(proxy)))
		require.Equal(t, trusted != nil, l.add("10.0.0.1", a.isTrustedProxy(proxy)))
	}
}
