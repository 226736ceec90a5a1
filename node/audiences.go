package node

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/actors/audiences"
	"footfall/actors/audiences/registry"
	"footfall/cluster"
	"footfall/internal/delivery"
	"footfall/messages/footfallv1"
)

// openAudiences opens the registry that gives the shards the rules of the audiences.
func (n *Node) openAudiences(reg prometheus.Registerer) (err error) {
	purposes := delivery.Purposes(n.cfg.Destinations)
	set := func(s *audiences.Set) { n.host.SetAudiences(s.WithPurposes(purposes)) }
	n.audiences, err = registry.New(registry.Config{
		Store: n.storage.Store, File: n.cfg.AudiencesFile, Set: set, Ready: n.allKeepAudiences,
		Now: n.now, Registry: reg, Logger: n.logger,
	})
	return err
}

// firstRead bounds how long shards wait for the first definitions.
const firstRead = 5 * time.Second

// readAudiences reads the definitions before the shards start. If it fails, the registry tries again every second.
func (n *Node) readAudiences(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstRead)
	defer cancel()
	_ = n.audiences.Sync(ctx) // logged
}

// memberAnswers bounds how long a member may take to say whether it knows audiences.
const memberAnswers = time.Second

// allKeepAudiences reports whether all members of the cluster can load customers with memberships. During the upgrade from a version without
// audiences, a shard may return to such a member.
func (n *Node) allKeepAudiences(ctx context.Context) bool {
	if n.members == nil {
		return true
	}
	for _, m := range n.members.Members() {
		if m.Name == n.cfg.Name || !m.Owns() || m.GRPC == "" {
			continue
		}
		conn, err := n.members.Conn(m.GRPC)
		if err != nil {
			continue
		}
		ctx, cancel := context.WithTimeout(cluster.Forward(ctx, n.cfg.Name), memberAnswers)
		_, err = footfallv1.NewAudienceServiceClient(conn).ListAudiences(ctx, &footfallv1.ListAudiencesRequest{})
		cancel()
		if status.Code(err) == codes.Unimplemented {
			n.logger.Info("customers enter audiences once all members know them", "upgrade", m.Name, "version", m.Version)
			return false
		}
	}
	return true
}
