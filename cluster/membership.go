package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/hashicorp/memberlist"

	"footfall/messages"
	"footfall/messages/health"
)

// MembershipConfig configures a [Membership]. Zero durations mean the defaults in parentheses.
type MembershipConfig struct {
	// Self is this member in its initial state.
	Self Member
	// Cluster identifies the cluster, so that members of different clusters ignore each other. It
	// may be anything that only the nodes of one cluster have in common.
	Cluster string
	// Listen is the address to listen on, TCP and UDP, host:port; port 0 takes a free one.
	Listen string
	// Advertise is the address at which other members reach it, host or host:port. Empty means that
	// of Listen, or a private address of this machine if it listens on all addresses.
	Advertise string
	// Join are the seeds, each host:port. Host names are resolved at each attempt, and all their
	// addresses are tried. A seed is retried until it responds.
	Join []string
	// KeysFile holds the keys of the gossip, see readKeys; empty means no encryption.
	KeysFile string
	// KeysInterval is how often the file is read (2 s).
	KeysInterval time.Duration
	// RejoinInterval is how often missing seeds and lost members are retried (10 s).
	RejoinInterval time.Duration
	// LostFor is how long a lost member is retried (1 h).
	LostFor time.Duration
	// ConflictTimeout is how long a start waits for another node of the same name to disappear (5
	// s): it may be this node's previous process at another address, whose exit is not detected
	// yet.
	ConflictTimeout time.Duration

	Now    func() time.Time
	Logger *slog.Logger
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
}

func (c MembershipConfig) withDefaults() MembershipConfig {
	set := func(d *time.Duration, to time.Duration) {
		if *d == 0 {
			*d = to
		}
	}
	set(&c.KeysInterval, 2*time.Second)
	set(&c.RejoinInterval, 10*time.Second)
	set(&c.LostFor, time.Hour)
	set(&c.ConflictTimeout, 5*time.Second)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

func (c *MembershipConfig) validate() error {
	errs := c.Self.checkMeta()
	address := func(field, s string) {
		if _, _, err := splitAddress(s); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", field, err))
		}
	}
	address("Listen", c.Listen)
	for i, s := range c.Join {
		address(fmt.Sprintf("Join[%d]", i), s)
	}
	if c.Now == nil {
		errs = append(errs, &messages.FieldError{Field: "Now", Reason: "is nil"})
	}
	return errors.Join(errs...)
}

// splitAddress splits host:port.
func splitAddress(s string) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(s)
	if err != nil {
		return "", 0, fmt.Errorf("%q is not host:port", s)
	}
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("%q has no port number", s)
	}
	return host, int(n), nil
}

// Membership is the gossip of this node: the members of the cluster and their states. It is a hint:
// a killed member is detected after about a second, and a member on a busy machine may be
// considered lost although it runs.
//
// Guarantees:
//
//  1. It exchanges nothing with members of another cluster, or without the right key.
//  2. It never stops trying to join missing seeds and lost members, so that the halves of a split
//     cluster find each other.
//  3. The callbacks of memberlist, which hold its lock, only copy and signal.
//
// It is safe for concurrent use.
type Membership struct {
	cfg    MembershipConfig
	logger *slog.Logger
	list   *memberlist.Memberlist
	ring   *memberlist.Keyring // nil without encryption

	stop   context.CancelFunc
	done   sync.WaitGroup
	closed sync.Once

	meta       atomic.Pointer[[]byte] // the metadata of this member
	changed    chan struct{}
	releases   chan int
	places     chan struct{}
	updated    chan struct{} // the metadata have changed
	memberLost chan struct{}
	dropped    atomic.Uint64 // notifications of released shards without room in the channel

	rejected rejectedPackets

	mu       sync.Mutex // guards the fields below; memberlist's callbacks take it
	self     Member
	peers    map[string]peer      // all known members, with this one
	lost     map[string]time.Time // when members disappeared without leaving, by address
	conflict string               // the address of another member with this name, "" for none
}

// peer is a member with the address of its gossip.
type peer struct {
	member Member
	node   memberlist.Node
}

// NewMembership listens and tries to join once; later attempts run in the background. It fails if
// the configuration is wrong, if it cannot listen, or with *NameTakenError.
func NewMembership(ctx context.Context, cfg MembershipConfig) (*Membership, error) {
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	cfg = cfg.withDefaults()
	m := &Membership{
		rejected: rejectedPackets{now: cfg.Now},
		cfg:      cfg, logger: cfg.Logger, self: cfg.Self,
		changed: make(chan struct{}, 1), releases: make(chan int, 1024), places: make(chan struct{}, 1), updated: make(chan struct{}, 1), memberLost: make(chan struct{}, 1),
		peers: map[string]peer{}, lost: map[string]time.Time{},
	}
	m.writeMeta()
	mc, keys, err := m.config(ctx)
	if err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	if m.list, err = memberlist.Create(mc); err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	if err := m.firstJoin(ctx); err != nil {
		return nil, errors.Join(err, m.list.Shutdown())
	}
	run, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.done.Go(func() { m.keepJoined(run) })
	m.done.Go(func() { m.gossipUpdates(run) })
	if m.ring != nil {
		m.done.Go(func() { m.watchKeys(run, keys) })
	}
	return m, nil
}

// config returns memberlist's configuration. With these times a killed member is detected after
// about 1.1 s, at the cost of a probe every 250 ms, whatever the number of members.
func (m *Membership) config(ctx context.Context) (mc *memberlist.Config, keys [][]byte, err error) {
	mc = memberlist.DefaultLANConfig()
	mc.Name = m.cfg.Self.Name
	mc.ProbeInterval, mc.ProbeTimeout = 250*time.Millisecond, 100*time.Millisecond
	mc.SuspicionMult, mc.SuspicionMaxTimeoutMult = 3, 2
	mc.GossipInterval = 50 * time.Millisecond
	mc.TCPTimeout = 2 * time.Second
	mc.PushPullInterval = 10 * time.Second
	mc.EnableCompression = false // small packets, often
	// A node that returns at another address gets its name back at once: the lease in the store
	// decides who owns a shard, not the name.
	mc.DeadNodeReclaimTime = time.Millisecond
	mc.Label = label(m.cfg.Cluster)
	host, port, err := splitAddress(m.cfg.Listen)
	if err != nil {
		return nil, nil, err
	}
	if mc.BindAddr, err = resolve(ctx, host); err != nil {
		return nil, nil, err
	}
	mc.BindPort, mc.AdvertisePort = port, port
	if a := m.cfg.Advertise; a != "" {
		if h, p, err := splitAddress(a); err == nil {
			a, mc.AdvertisePort = h, p
		}
		if mc.AdvertiseAddr, err = resolve(ctx, a); err != nil {
			return nil, nil, err
		}
	}
	d := &delegate{m}
	mc.Delegate, mc.Events, mc.Conflict, mc.Alive = d, d, d, d
	mc.Logger = bridgeLog(m.logger, &m.rejected)
	if m.cfg.KeysFile != "" {
		if keys, err = readKeys(m.cfg.KeysFile); err != nil {
			return nil, nil, err
		}
		if m.ring, err = memberlist.NewKeyring(keys, keys[0]); err != nil {
			return nil, nil, err
		}
		mc.Keyring = m.ring
	}
	return mc, keys, nil
}

// label returns the label of every packet of a cluster. With keys it is authenticated, too.
func label(cluster string) string {
	sum := sha256.Sum256([]byte(cluster))
	return "footfall/" + hex.EncodeToString(sum[:12])
}

// resolve returns an IP address of a host.
func resolve(ctx context.Context, host string) (string, error) {
	if host == "" {
		return "0.0.0.0", nil
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return host, nil
	}
	found, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return "", err
	}
	return found[0], nil
}

// firstJoin tries to join, and makes sure that no other node has this name. Unreachable seeds are
// not an error.
func (m *Membership) firstJoin(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.ConflictTimeout)
	defer cancel()
	taken := ""
	for {
		m.mu.Lock()
		m.conflict = ""
		m.mu.Unlock()
		m.join(ctx, taken != "")
		m.mu.Lock()
		at := m.conflict
		m.mu.Unlock()
		if at == "" && (taken == "" || ctx.Err() == nil) {
			return nil // the name is free, or no member could be asked
		}
		if at != "" {
			taken = at
		}
		if !sleep(ctx, 250*time.Millisecond) {
			return &NameTakenError{m.cfg.Self.Name, "at " + taken}
		}
	}
}

// While a member has been missing for less than missingFor, join attempts back off exponentially
// from minRejoinBackoff to maxRejoinBackoff. After that they run every RejoinInterval.
const (
	minRejoinBackoff = 250 * time.Millisecond
	maxRejoinBackoff = 2 * time.Second
	missingFor       = time.Minute
)

// keepJoined tries to join missing members, more often after a member was lost: when a partition
// heals, both sides should find each other quickly.
func (m *Membership) keepJoined(ctx context.Context) {
	quick := &backoff.ExponentialBackOff{InitialInterval: minRejoinBackoff, Multiplier: 2, MaxInterval: maxRejoinBackoff}
	for {
		wait := m.cfg.RejoinInterval
		if m.missing() {
			wait = min(quick.NextBackOff(), wait)
		} else {
			quick.Reset()
		}
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
			m.join(ctx, false)
		case <-m.memberLost: // wait less
			timer.Stop()
		case <-ctx.Done():
			timer.Stop()
			return
		}
	}
}

// missing reports whether this member is alone although it has seeds, or has lost another one
// recently.
func (m *Membership) missing() bool {
	now := m.cfg.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.cfg.Join) > 0 && len(m.peers) <= 1 {
		return true
	}
	for _, at := range m.lost {
		if now.Sub(at) < missingFor {
			return true
		}
	}
	return false
}

// maxConcurrentJoins limits the concurrent join attempts, each of which may take seconds.
const maxConcurrentJoins = 16

// join tries every seed and every lost member that is not known; with again, known ones too.
func (m *Membership) join(ctx context.Context, again bool) {
	known := map[string]bool{}
	now := m.cfg.Now()
	m.mu.Lock()
	for _, p := range m.peers {
		known[p.node.Address()] = true
	}
	maps.DeleteFunc(m.lost, func(addr string, at time.Time) bool { return known[addr] || now.Sub(at) > m.cfg.LostFor })
	try := slices.Collect(maps.Keys(m.lost))
	m.mu.Unlock()

	for _, seed := range m.cfg.Join {
		host, port, err := splitAddress(seed)
		if err != nil {
			continue // refused by validate
		}
		found, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			m.logger.Debug("seed not resolved; retrying", "seed", seed, "error", err)
			continue
		}
		for _, ip := range found {
			try = append(try, net.JoinHostPort(ip, strconv.Itoa(port)))
		}
	}
	slices.Sort(try)
	var tries sync.WaitGroup
	defer tries.Wait()
	free := make(chan struct{}, maxConcurrentJoins)
	for _, addr := range slices.Compact(try) {
		if known[addr] && !again {
			continue
		}
		select {
		case free <- struct{}{}:
		case <-ctx.Done():
			return
		}
		tries.Go(func() {
			defer func() { <-free }()
			if _, err := m.list.Join([]string{addr}); err != nil {
				m.logger.Debug("not joined; retrying", "address", addr, "error", err)
			}
		})
	}
}

// updateTimeout bounds how long memberlist may wait until a broadcast is sent.
const updateTimeout = 2 * time.Second

// gossipUpdates gossips this member's metadata after each change.
func (m *Membership) gossipUpdates(ctx context.Context) {
	for {
		select {
		case <-m.updated:
		case <-ctx.Done():
			return
		}
		if err := m.list.UpdateNode(updateTimeout); err != nil {
			m.logger.Warn("the other members do not know the state of this node yet", "error", err)
		}
	}
}

// watchKeys applies the keys of the file when it changes. If it cannot be read, the current keys
// stay in use.
func (m *Membership) watchKeys(ctx context.Context, last [][]byte) {
	failing := ""
	for sleep(ctx, m.cfg.KeysInterval) {
		keys, err := readKeys(m.cfg.KeysFile)
		if err == nil && !slices.EqualFunc(keys, last, func(a, b []byte) bool { return string(a) == string(b) }) {
			if err = useKeys(m.ring, keys); err == nil {
				m.logger.Info("gossip keys changed", "keys", len(keys))
				last = keys
			}
		}
		m.cfg.Health.Report(ctx, health.Membership, "the changed gossip keys are not in use", err)
		switch {
		case err == nil:
			failing = ""
		case err.Error() != failing:
			failing = err.Error()
			m.logger.Error("gossip keys not read: the current ones stay in use", "error", err)
		}
	}
}

func (m *Membership) writeMeta() {
	b := encodeMeta(&m.self, metaLimit)
	m.meta.Store(&b)
}

// updateSelf changes the description of this member under the lock, and gossips it.
func (m *Membership) updateSelf(change func()) {
	m.mu.Lock()
	change()
	m.writeMeta()
	m.mu.Unlock()
	signal(m.updated)
}

// SetState gossips the state of this member. It does not block.
func (m *Membership) SetState(s MemberState) {
	m.updateSelf(func() { m.self.State = s })
}

// SetLogLost gossips whether this member cannot reach the log. It does not block.
func (m *Membership) SetLogLost(lost bool) {
	m.updateSelf(func() { m.self.LogLost = lost })
}

// Advertise gossips the devices of this member. It does not block.
func (m *Membership) Advertise(devices []string) {
	m.updateSelf(func() { m.self.Devices, m.self.DevicesLeftOut = slices.Clone(devices), 0 })
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Members returns all known members, with this one, by name.
func (m *Membership) Members() []Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make([]Member, 0, len(m.peers))
	for _, name := range slices.Sorted(maps.Keys(m.peers)) {
		if name == m.self.Name {
			out = append(out, m.self)
		} else {
			out = append(out, m.peers[name].member)
		}
	}
	return out
}

// Changed receives a signal after changes of the members; several changes may share one signal.
func (m *Membership) Changed() <-chan struct{} { return m.changed }

// Releases receives the shards that other members have released for this one.
func (m *Membership) Releases() <-chan int { return m.releases }

// Address returns the address of this member's gossip.
func (m *Membership) Address() string { return m.list.LocalNode().Address() }

// PlacesChanged receives a signal after NotifyPlaces on any member.
func (m *Membership) PlacesChanged() <-chan struct{} { return m.places }

// The first byte of a message between members.
const (
	// releasedMessage has the number of a shard.
	releasedMessage = 1
	placesMessage   = 2
)

// NotifyReleased notifies a member that a shard has been released for it. It does not block; the
// packet may be lost.
func (m *Membership) NotifyReleased(member string, shard int) {
	m.mu.Lock()
	p, ok := m.peers[member]
	m.mu.Unlock()
	if !ok || shard < 0 {
		return
	}
	if err := m.list.SendBestEffort(&p.node, binary.AppendUvarint([]byte{releasedMessage}, uint64(shard))); err != nil {
		m.logger.Debug("notification of a released shard not sent", "member", member, "shard", shard, "error", err)
	}
}

// NotifyPlaces notifies all members that the store's data about members has changed. It does not
// block; packets may be lost.
func (m *Membership) NotifyPlaces() {
	m.mu.Lock()
	peers := slices.Collect(maps.Values(m.peers))
	m.mu.Unlock()
	signal(m.places)
	for _, p := range peers {
		if p.member.Name != m.cfg.Self.Name {
			if err := m.list.SendBestEffort(&p.node, []byte{placesMessage}); err != nil {
				m.logger.Debug("notification of changed places not sent", "member", p.member.Name, "error", err)
			}
		}
	}
}

// Leave announces that this member leaves, and ends the gossip. Its shards should be released
// before.
func (m *Membership) Leave(timeout time.Duration) error {
	var err error
	m.end(func() { err = m.list.Leave(timeout) })
	return err
}

// Close ends the gossip without leaving: to the other members this one looks as if it had been
// killed.
func (m *Membership) Close() error {
	m.end(func() {})
	return nil
}

func (m *Membership) end(before func()) {
	m.closed.Do(func() {
		m.stop()
		m.done.Wait()
		before()
		if err := m.list.Shutdown(); err != nil {
			m.logger.Warn("gossip did not end cleanly", "error", err)
		}
	})
}

// delegate receives memberlist's callbacks, which hold its lock.
type delegate struct{ m *Membership }

func (d *delegate) NodeMeta(int) []byte             { return *d.m.meta.Load() }
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d *delegate) LocalState(bool) []byte          { return nil }
func (d *delegate) MergeRemoteState([]byte, bool)   {}

func (d *delegate) NotifyMsg(b []byte) {
	if len(b) > 0 && b[0] == placesMessage {
		signal(d.m.places)
		return
	}
	if len(b) < 2 || b[0] != releasedMessage {
		return // from a newer version
	}
	shard, n := binary.Uvarint(b[1:])
	if n <= 0 || shard > 1<<24 {
		return
	}
	select {
	case d.m.releases <- int(shard):
	default:
		d.m.dropped.Add(1) // the shard is acquired a little later
	}
}

func (d *delegate) NotifyJoin(n *memberlist.Node)   { d.seen(n) }
func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.seen(n) }

func (d *delegate) seen(n *memberlist.Node) {
	p := peer{node: *n}
	// A member whose metadata cannot be read is known, but has no role.
	p.member, _ = decodeMeta(n.Meta)
	p.member.Name = n.Name
	p.node.Addr, p.node.Meta = slices.Clone(n.Addr), nil
	d.m.mu.Lock()
	d.m.peers[n.Name] = p
	delete(d.m.lost, p.node.Address())
	d.m.mu.Unlock()
	signal(d.m.changed)
}

// maxLost limits the number of lost members that are retried.
const maxLost = 1024

func (d *delegate) NotifyLeave(n *memberlist.Node) {
	now := d.m.cfg.Now()
	d.m.mu.Lock()
	p := d.m.peers[n.Name]
	delete(d.m.peers, n.Name)
	// A member that leaves has announced it before; memberlist does not report that here.
	if p.member.State != MemberDraining && len(d.m.lost) < maxLost {
		d.m.lost[n.Address()] = now
		signal(d.m.memberLost)
	}
	d.m.mu.Unlock()
	signal(d.m.changed)
}

// NotifyAlive rejects members with another number of shards: they would compute other owners.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	if n.Name == d.m.cfg.Self.Name {
		return nil
	}
	if p, err := decodeMeta(n.Meta); err == nil && p.Shards != d.m.cfg.Self.Shards {
		return fmt.Errorf("it has %d shards, this cluster %d", p.Shards, d.m.cfg.Self.Shards)
	}
	return nil
}

func (d *delegate) NotifyConflict(mine, other *memberlist.Node) {
	if mine.Name != d.m.cfg.Self.Name {
		return
	}
	at := other.Address()
	d.m.mu.Lock()
	d.m.conflict = at
	d.m.mu.Unlock()
	d.m.logger.Error("another node has this node's name: give each node a node.name of its own", "name", mine.Name, "address", at)
}

// Interfaces that memberlist calls.
var (
	_ memberlist.Delegate         = (*delegate)(nil)
	_ memberlist.EventDelegate    = (*delegate)(nil)
	_ memberlist.ConflictDelegate = (*delegate)(nil)
	_ memberlist.AliveDelegate    = (*delegate)(nil)
	_ Gossip                      = (*Membership)(nil)
)

// levels are the prefixes of memberlist's log lines.
var levels = []struct {
	prefix string
	level  slog.Level
}{
	{"[DEBUG] ", slog.LevelDebug},
	{"[INFO] ", slog.LevelInfo},
	{"[WARN] ", slog.LevelWarn},
	{"[ERR] ", slog.LevelError},
	{"[ERROR] ", slog.LevelError},
}

// logWriter writes the lines of memberlist's logger to slog.
type logWriter struct {
	logger   *slog.Logger
	rejected *rejectedPackets
}

func (w logWriter) Write(b []byte) (int, error) {
	text, level := strings.TrimSpace(string(b)), slog.LevelInfo
	for _, l := range levels {
		if rest, ok := strings.CutPrefix(text, l.prefix); ok {
			text, level = rest, l.level
			break
		}
	}
	if w.rejected.suppress(text) {
		return len(b), nil
	}
	// Many of memberlist's errors are the normal start or end of another node.
	w.logger.Log(context.Background(), min(level, slog.LevelWarn), "gossip", "text", strings.TrimPrefix(text, "memberlist: "))
	return len(b), nil
}

func bridgeLog(l *slog.Logger, r *rejectedPackets) *log.Logger {
	return log.New(logWriter{l, r}, "", 0)
}
