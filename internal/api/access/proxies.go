package access

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// clientAddr returns the address of the client that made a call. Behind a trusted proxy that is the last address in X-Forwarded-For that is not
// a trusted proxy itself: each proxy appends the address that has called it, and what is further left a client may have invented.
func (a *Access) clientAddr(remote net.Addr, forwardedFor []string) (client net.Addr, proxied bool) {
	if len(forwardedFor) == 0 || !a.trusts(remote) {
		return remote, false
	}
	client = remote
	for hops := strings.Join(forwardedFor, ","); hops != "" && a.trusts(client); {
		last := strings.LastIndexByte(hops, ',')
		ip, ok := parseHop(hops[last+1:])
		if !ok {
			break // the last proxy has not said who called it
		}
		client, hops = net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)), hops[:max(last, 0)]
	}
	return client, true
}

// trusts reports whether an address is that of a trusted proxy.
func (a *Access) trusts(addr net.Addr) bool {
	if len(a.cfg.TrustedProxies) == 0 || addr == nil {
		return false
	}
	ip, ok := ipOf(addr)
	return ok && slices.ContainsFunc(a.cfg.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// parseHop parses an address in X-Forwarded-For. Some proxies add the port.
func parseHop(s string) (netip.Addr, bool) {
	s = strings.TrimSpace(s)
	if at, err := netip.ParseAddrPort(s); err == nil {
		return at.Addr(), true
	}
	ip, err := netip.ParseAddr(strings.Trim(s, "[]"))
	return ip, err == nil
}
