package access

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// clientAddr returns the address of the calling client. Behind a trusted proxy, it is the last
// address in X-Forwarded-For that is not itself a trusted proxy: each proxy appends its caller's
// address, and a client may have forged the entries further left.
func (a *Access) clientAddr(remote net.Addr, forwardedFor []string) (client net.Addr, proxied bool) {
	if len(forwardedFor) == 0 || !a.isTrustedProxy(remote) {
		return remote, false
	}
	client = remote
	for hops := strings.Join(forwardedFor, ","); hops != "" && a.isTrustedProxy(client); {
		last := strings.LastIndexByte(hops, ',')
		ip, ok := parseHop(hops[last+1:])
		if !ok {
			break // the last proxy did not report its caller
		}
		client, hops = net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)), hops[:max(last, 0)]
	}
	return client, true
}

// isTrustedProxy reports whether an address belongs to a trusted proxy.
func (a *Access) isTrustedProxy(addr net.Addr) bool {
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
