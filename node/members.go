package node

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"footfall/cluster"
	"footfall/internal/api"
	"footfall/node/config"
	"footfall/store"
	"footfall/store/storage"
)

var _ api.Cluster = (*cluster.Members)(nil)

// joinTimeout bounds how long a starting node tries to join its cluster.
const joinTimeout = 30 * time.Second

// join makes the node a member of a cluster if its store can be shared.
func (n *Node) join(version string, reg prometheus.Registerer, m *api.Metrics) error {
	shared, ok := n.storage.Store.(store.LeaseStore)
	if !ok {
		m.RegisterMembers(reg)
		return nil
	}
	m.InitForwarded()
	ctx, cancel := context.WithTimeout(context.Background(), joinTimeout)
	defer cancel()
	identity := storage.Identity(n.cfg.Shards, n.cfg.Location, n.cfg.Currency)
	var err error
	n.members, err = cluster.Join(ctx, cluster.MembersConfig{
		Self: cluster.Member{
			Name:    n.cfg.Name,
			Roles:   rolesOf(n.cfg.Roles),
			GRPC:    advertisedAddress(n.cfg.GRPCAdvertise, n.grpcListener),
			HTTP:    advertisedAddress(n.cfg.HTTPAdvertise, n.httpListener),
			Version: strings.ToValidUTF8(version[:min(len(version), maxVersionBytes)], ""),
			Shards:  n.cfg.Shards,
			Devices: n.cfg.InferenceDevices,
		},
		Cluster:     fmt.Sprintf("%s %+v", n.storage.Log.UUID(), identity),
		Listen:      n.cfg.ClusterListen,
		Advertise:   n.cfg.ClusterAdvertise,
		Join:        n.cfg.ClusterJoin,
		KeysFile:    n.cfg.ClusterKeysFile,
		Databases:   len(n.cfg.StoreDatabases),
		Host:        n.host,
		Store:       shared,
		LogErr:      n.broker.Log().Unreachable,
		Now:         time.Now, // even if n.now is set: the store measures leases in real time
		Credentials: n.access.PeerCredentials,
		Dial:        append(api.DialTraced(n.tracing.Provider()), grpc.WithDefaultCallOptions(grpc.ForceCodecV2(api.Codec))),
		Changed:     n.setDevices,
		Logger:      n.logger,
		Health:      &n.health,
		Registry:    reg,
	})
	if err != nil {
		return err
	}
	n.access.OnRenewal(n.members.Renew)
	n.host.SetLeaseCheck(func(shard int) bool {
		l := n.members.Locate(shard)
		return l.Here || l.Leaving
	})
	return nil
}

// maxVersionBytes is the maximum length of the gossiped version.
const maxVersionBytes = 48

func rolesOf(roles config.Roles) (out cluster.Roles) {
	if roles.Has(config.RoleShards) {
		out |= cluster.RoleShards
	}
	if roles.Has(config.RoleInference) {
		out |= cluster.RoleInference
	}
	return out
}

// advertisedAddress returns the address at which other nodes reach a listener: the configured one,
// or else the listener's. For a wildcard listener it picks a private address of this machine.
func advertisedAddress(configured string, l net.Listener) string {
	if configured != "" {
		return configured
	}
	at, ok := l.Addr().(*net.TCPAddr)
	if !ok || !at.IP.IsUnspecified() {
		return l.Addr().String()
	}
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return l.Addr().String()
	}
	for _, a := range addresses {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsPrivate() && n.IP.To4() != nil {
			return (&net.TCPAddr{IP: n.IP, Port: at.Port}).String()
		}
	}
	return l.Addr().String()
}

// startShards starts the shards. A single node returns once each shard is active or has failed. A
// cluster node returns once it is an active member, which then gets its shards one by one, or a
// drained member, which gets none.
func (n *Node) startShards(ctx context.Context) error {
	if n.members == nil {
		return n.host.Start(ctx)
	}
	n.host.StartMaintenance()
	n.members.Ready()
	select {
	case <-n.members.Active():
	case <-ctx.Done():
	}
	return nil
}

// drain hands the shards over to other members, and answers calls until they have them.
func (n *Node) drain(ctx context.Context) {
	began := n.now()
	if err := n.members.Drain(ctx); err != nil {
		n.logger.Warn("some shards were not handed over: other members take them once the lease has ended", "error", err)
		return
	}
	n.logger.Info("shards handed over", "seconds", n.now().Sub(began).Seconds())
}
