package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
	"footfall/store"
)

// MembersConfig configures a [Members].
type MembersConfig struct {
	// Self is this member, without incarnation and state.
	Self Member
	// Cluster identifies the cluster: see [MembershipConfig], which also explains Listen,
	// Advertise, Join and KeysFile.
	Cluster           string
	Listen, Advertise string
	Join              []string
	KeysFile          string
	// Databases is the number of databases of the store.
	Databases int

	Host  Host
	Store store.LeaseStore
	// LogErr is as in [ReconcilerConfig].
	LogErr func() error
	// Now must be monotonic, and should advance while the process is suspended: the lease expires
	// by this clock.
	Now func() time.Time
	// Changed, if set, is called with the other members after each change. It must not block.
	Changed func([]Member)
	// Credentials, if set, returns the credentials of a connection to another node, nil for an
	// unencrypted one. expected returns the node's name as gossip has it at the time of the
	// handshake, "" if there is none.
	Credentials func(expected func() string) credentials.TransportCredentials
	// Dial is added to the options of connections to other nodes.
	Dial   []grpc.DialOption
	Logger *slog.Logger
	// Health gets the results of background work; it may be nil.
	Health   *health.Monitor
	Registry prometheus.Registerer
}

// Members is this node among the other members of its cluster: gossip, lease, reconciler, and
// connections to the others.
//
//	Join ──► joining ──Ready, lease──► active or drained ──Drain──► draining ──Leave──► stopped
//
// Invariants:
//  1. Only the reconciler, which Run runs, acquires, drains and drops shards.
//  2. The lease is renewed from Run until Leave. It ends when nothing is owned any more, or when
//     the drain times out.
type Members struct {
	self       Member
	store      store.LeaseStore
	logger     *slog.Logger
	gossip     *Membership
	reconciler *Reconciler
	leases     *leases
	incoming   *incoming
	peers      *peers
	changed    func([]Member)

	ctx      context.Context //nolint:containedctx // it ends with the membership
	cancel   context.CancelFunc
	started  atomic.Bool
	ended    chan struct{} // Run has returned
	active   chan struct{} // the member is or was active or drained
	isActive sync.Once
	left     sync.Once
}

// Join listens for gossip and tries to join the cluster. Run starts the reconciler.
func Join(ctx context.Context, o MembersConfig) (_ *Members, err error) {
	m := &Members{
		self: o.Self, store: o.Store, logger: o.Logger, changed: o.Changed,
		ended: make(chan struct{}), active: make(chan struct{}),
		leases: newLeases(o.Store, o.Databases, o.Now), incoming: newIncoming(o.Host),
	}
	m.peers = newPeers(o.Credentials, m.nameAt, o.Self.Version)
	m.peers.options = append(m.peers.options, o.Dial...)
	m.self.Incarnation, m.self.State = rand.Text(), MemberJoining
	m.ctx, m.cancel = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			err = errors.Join(err, m.Close())
		}
	}()
	m.gossip, err = NewMembership(ctx, MembershipConfig{
		Self: m.self, Cluster: o.Cluster, Listen: o.Listen, Advertise: o.Advertise, Join: o.Join, KeysFile: o.KeysFile,
		Now: o.Now, Logger: o.Logger, Health: o.Health,
	})
	if err != nil {
		return nil, err
	}
	m.reconciler, err = NewReconciler(ReconcilerConfig{
		Ownership:   OwnershipConfig{Name: m.self.Name, Shards: m.self.Shards, Databases: o.Databases, NoShards: !m.self.Owns()},
		Incarnation: m.self.Incarnation, Now: o.Now, Logger: o.Logger, Health: o.Health, LogErr: o.LogErr, Observe: m.observe, Offer: m.offer,
	}, o.Host, m.leases, m.gossip)
	if err != nil {
		return nil, err
	}
	return m, errors.Join(o.Registry.Register(m.reconciler), o.Registry.Register(m.gossip))
}

// observe is called by the reconciler with every event and its commands.
func (m *Members) observe(e Event, commands []Command) {
	switch e := e.(type) {
	case MembersChanged:
		m.peers.retain(func(address string) bool {
			return slices.ContainsFunc(e.Members, func(member Member) bool { return member.GRPC == address })
		})
		if m.changed != nil {
			m.changed(slices.DeleteFunc(slices.Clone(e.Members), func(o Member) bool { return o.Name == m.self.Name }))
		}
	case ShardChanged:
		if e.State == messages.ShardActive {
			m.incoming.finish(e.Shard)
		}
	}
	for _, c := range commands {
		if a, ok := c.(Announce); ok && a.State != MemberDraining {
			m.isActive.Do(func() { close(m.active) })
		}
	}
}

// Run runs the reconciler until Leave. *NameTakenError reports that another node has this one's
// name.
func (m *Members) Run() error {
	m.started.Store(true)
	defer close(m.ended)
	return m.reconciler.Run(m.ctx)
}

// Ready reports that this node can serve shards.
func (m *Members) Ready() { m.reconciler.Ready() }

// Active returns a channel that is closed once the member is active, or would be if it were not
// drained or disconnected.
func (m *Members) Active() <-chan struct{} { return m.active }

// Drain hands over every shard. It returns once nothing is owned, or with the error of ctx.
func (m *Members) Drain(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-m.ended: // nothing is owned any more
			cancel()
		case <-ctx.Done():
		}
	}()
	return m.reconciler.Drain(ctx)
}

// leaveTimeout bounds the calls that announce to the store and to the other members that this one
// leaves.
const leaveTimeout = 2 * time.Second

// Leave ends the lease and the gossip, and announces that to the others. It is idempotent.
func (m *Members) Leave() {
	m.left.Do(func() {
		m.cancel()
		if m.started.Load() {
			<-m.ended
			m.endLease()
		}
		if err := m.gossip.Leave(leaveTimeout); err != nil {
			m.logger.Warn("the other members do not know yet that this node leaves", "error", err)
		}
		m.peers.close()
	})
}

// endLease ends the lease at once. The member keeps its place.
func (m *Members) endLease() {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	if err := m.store.GiveUp(ctx, m.self.Name, m.self.Incarnation); err != nil {
		m.logger.Warn("the lease was not ended: it lapses by itself", "error", err)
	}
}

// Close releases the resources of Join, unless Leave already has. To the other members this one
// looks as if it had been killed.
func (m *Members) Close() error {
	var err error
	m.left.Do(func() {
		m.cancel()
		if m.started.Load() {
			<-m.ended
		}
		if m.gossip != nil {
			err = m.gossip.Close()
		}
		m.peers.close()
	})
	return err
}

// Locate implements api.Cluster.
func (m *Members) Locate(shard int) Location { return m.reconciler.Locate(shard) }

// Wait implements api.Cluster.
func (m *Members) Wait(ctx context.Context, shard int) (Location, error) {
	return m.reconciler.Wait(ctx, shard)
}

// Members implements api.Cluster.
func (m *Members) Members() []Member { return m.reconciler.Members() }

// Owners implements api.Cluster.
func (m *Members) Owners() []string { return m.reconciler.Owners() }

// Renew makes later calls to other nodes use new connections, with this node's new certificate.
func (m *Members) Renew() { m.peers.renew() }

// nameAt returns the name of the member whose gRPC API is at an address; "" if none is known.
func (m *Members) nameAt(address string) string {
	for _, member := range m.gossip.Members() {
		if member.GRPC == address {
			return member.Name
		}
	}
	return ""
}

// Conn implements api.Cluster.
func (m *Members) Conn(address string) (grpc.ClientConnInterface, error) {
	return m.peers.conn(address)
}

// Prepare implements api.Cluster.
func (m *Members) Prepare(ctx context.Context, shard int, at messages.LogPosition) error {
	return m.incoming.prepare(ctx, shard, at)
}

// offer offers a shard to its next owner, and returns once that member is prepared.
func (m *Members) offer(ctx context.Context, shard int, at messages.LogPosition) error {
	to := m.reconciler.Owners()[shard]
	for _, member := range m.gossip.Members() {
		if member.Name != to || to == m.self.Name {
			continue
		}
		conn, err := m.peers.conn(member.GRPC)
		if err != nil {
			return err
		}
		_, err = footfallv1.NewNodeServiceClient(conn).PrepareShard(Forward(ctx, m.self.Name), &footfallv1.PrepareShardRequest{
			Shard: uint32(shard), NextOffset: at.Next, Sum: at.Sum,
		})
		return err
	}
	return nil
}

// Stale implements api.Cluster.
func (m *Members) Stale(shard int) time.Duration { return m.leases.stale(shard) }

// ShardErr implements api.Cluster.
func (m *Members) ShardErr(shard int) error { return m.store.ShardErr(shard) }

// Advertise gossips the devices of this member.
func (m *Members) Advertise(devices []string) { m.gossip.Advertise(devices) }

// State returns the state of this member.
func (m *Members) State() MemberState { return m.reconciler.State() }

// Address returns the address of the gossip.
func (m *Members) Address() string { return m.gossip.Address() }

// Missing returns the reasons why this member cannot serve requests, and notes on degraded service.
// Its shards are not considered.
func (m *Members) Missing() (reasons, notes []string) {
	switch m.State() {
	case MemberJoining:
		reasons = append(reasons, "the node is not an active member of its cluster yet")
	case MemberDrained:
		notes = append(notes, fmt.Sprintf("%[1]s is drained: it owns no shards until 'footfall cluster admit %[1]s'", m.self.Name))
	case MemberDisconnected:
		notes = append(notes, m.self.Name+" has handed its shards over because it could not reach the log: they return once it has reached it for a while")
	default:
	}
	if m.reconciler.CutOff() {
		reasons = append(reasons, "the node cannot reach the log, while other members can")
	}
	if m.self.Owns() && !m.leases.held() {
		notes = append(notes, fmt.Sprintf("the lease of %s is not held, since the store could not renew it: customers are answered with allow_stale only", m.self.Name))
	}
	return reasons, notes
}
