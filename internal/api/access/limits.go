package access

import (
	"container/list"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// maxCallers bounds the callers whose rate is tracked. The least recently active caller is evicted
// first. It gets a full burst when it returns, which it would usually have regained anyway.
const maxCallers = 4096

// callerLimits limits the call rate of each caller: a token's name, an address, or all users of a
// write key.
//
// Invariant: order and byKey hold the same callers, at most maxCallers, the most recent first.
type callerLimits struct {
	mu    sync.Mutex // guards order and byKey
	order *list.List // of *caller
	byKey map[string]*list.Element
}

type caller struct {
	key     string
	limiter *rate.Limiter
}

func newCallerLimits() *callerLimits {
	return &callerLimits{order: list.New(), byKey: map[string]*list.Element{}}
}

// take counts a call. If the caller is above its limit, it returns how long the caller should wait.
// A perSecond of 0 means no limit.
func (l *callerLimits) take(key string, perSecond, burst int, now time.Time) (wait time.Duration) {
	if perSecond == 0 {
		return 0
	}
	limit := rate.Limit(perSecond)
	limiter := l.limiterOf(key, limit, burst)
	if limiter.Limit() != limit { // the tokens file has changed
		limiter.SetLimitAt(now, limit)
		limiter.SetBurstAt(now, burst)
	}
	reserved := limiter.ReserveN(now, 1)
	if wait = reserved.DelayFrom(now); wait > 0 {
		reserved.CancelAt(now)
	}
	return wait
}

func (l *callerLimits) limiterOf(key string, limit rate.Limit, burst int) *rate.Limiter {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e, ok := l.byKey[key]; ok {
		l.order.MoveToFront(e)
		return e.Value.(*caller).limiter
	}
	if l.order.Len() >= maxCallers {
		last := l.order.Back()
		delete(l.byKey, last.Value.(*caller).key)
		l.order.Remove(last)
	}
	c := &caller{key, rate.NewLimiter(limit, burst)}
	l.byKey[key] = l.order.PushFront(c)
	return c.limiter
}

// hostOf returns the key of a client without a token: its IPv4 address, or its IPv6 /64 network,
// since one client usually has a whole one.
func hostOf(addr net.Addr) (key string, loopback bool) {
	if addr == nil {
		return "", false
	}
	ip, ok := ipOf(addr)
	if !ok {
		return addr.Network(), addr.Network() != "tcp" // an in-process pipe
	}
	if ip.Is6() {
		if p, err := ip.Prefix(64); err == nil && !ip.IsLoopback() {
			return p.String(), false
		}
	}
	return ip.String(), ip.IsLoopback()
}

func ipOf(addr net.Addr) (netip.Addr, bool) {
	var (
		at  netip.AddrPort
		err error
	)
	if tcp, ok := addr.(*net.TCPAddr); ok {
		at = tcp.AddrPort()
	} else {
		at, err = netip.ParseAddrPort(addr.String())
	}
	return at.Addr().Unmap().WithZone(""), err == nil
}

// isLocal reports whether a client runs on this machine.
func isLocal(addr net.Addr) bool {
	if addr == nil {
		return false
	}
	ip, ok := ipOf(addr)
	return ok && ip.IsLoopback() || !ok && addr.Network() != "tcp"
}

// listener limits the open connections, in total and per address. It immediately closes and counts
// excess connections, because a queue would only hide the overload.
type listener struct {
	net.Listener
	name      string
	access    *Access
	max       int // in total; 0 means no limit
	maxPerKey int // per address; 0 means no limit

	mu   sync.Mutex // guards the counts
	open int
	from map[string]int
}

// Listen limits the connections that l accepts. name is the label of its metrics: "http" or "grpc".
func (a *Access) Listen(name string, l net.Listener) net.Listener {
	a.metrics.connections.WithLabelValues(name)
	a.metrics.rejected.WithLabelValues(name)
	return &listener{Listener: l, name: name, access: a, max: a.cfg.Limits.Connections, maxPerKey: a.cfg.Limits.ConnectionsPerAddress, from: map[string]int{}}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		key, _ := hostOf(c.RemoteAddr())
		if l.add(key, l.access.isTrustedProxy(c.RemoteAddr())) {
			return &conn{Conn: c, listener: l, key: key}, nil
		}
		l.access.metrics.rejected.WithLabelValues(l.name).Inc()
		_ = c.Close() // it was never used
		l.access.log.Warn("connection closed: too many are open", "listener", l.name, "remote", key)
	}
}

// add counts a connection, unless too many are open. A proxy's connections serve many clients, so
// only the total limit applies to them.
func (l *listener) add(key string, proxy bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.max > 0 && l.open >= l.max || l.maxPerKey > 0 && !proxy && l.from[key] >= l.maxPerKey {
		return false
	}
	l.open++
	l.from[key]++
	l.access.metrics.connections.WithLabelValues(l.name).Inc()
	return true
}

func (l *listener) remove(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open--
	if l.from[key]--; l.from[key] == 0 {
		delete(l.from, key)
	}
	l.access.metrics.connections.WithLabelValues(l.name).Dec()
}

// conn is an accepted connection. It is small, because there is one for each browser.
type conn struct {
	net.Conn
	listener *listener
	key      string
	closed   atomic.Bool
}

// Close implements net.Conn.
func (c *conn) Close() error {
	if !c.closed.Swap(true) {
		defer c.listener.remove(c.key)
	}
	return c.Conn.Close()
}
