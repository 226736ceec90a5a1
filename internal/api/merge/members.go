package merge

import (
	"footfall/cluster"
	"footfall/messages/footfallv1"
)

// Clusters merges the members' descriptions of the cluster. Settings come from the response of
// self, the clock mode from clockOwner. A member that did not respond is described by its gossip.
func Clusters(responses map[string]*footfallv1.Cluster, members []cluster.Member, self, clockOwner string) *footfallv1.Cluster {
	local := responses[self]
	out := &footfallv1.Cluster{
		Name: local.GetName(), Shards: local.GetShards(), Timezone: local.GetTimezone(), Currency: local.GetCurrency(), Clock: local.GetClock(), FoldVersion: local.GetFoldVersion(),
	}
	for _, m := range members {
		r := responses[m.Name]
		if r == nil || len(r.GetMembers()) != 1 {
			out.Members = append(out.Members, gossipedMember(m))
			continue
		}
		member := r.GetMembers()[0]
		if m.State == cluster.MemberDrained || m.State == cluster.MemberMissing || m.State == cluster.MemberDisconnected {
			member.State = m.State.String() // the node itself may not know
		}
		out.Members = append(out.Members, member)
		if member.GetShards() > 0 && (out.GetLastTick() == "" || r.GetLastTick() < out.GetLastTick()) {
			out.LastTick = r.GetLastTick()
		}
	}
	if r := responses[clockOwner]; r != nil {
		out.Clock = r.GetClock()
	}
	return out
}

// gossipedMember describes a member by its gossip metadata.
func gossipedMember(m cluster.Member) *footfallv1.Member {
	out := &footfallv1.Member{
		Name: m.Name, State: m.State.String(), HttpAddress: m.HTTP, GrpcAddress: m.GRPC, Version: m.Version, Devices: m.Devices,
	}
	for _, role := range []struct {
		has  cluster.Roles
		name string
	}{{cluster.RoleShards, "shards"}, {cluster.RoleInference, "inference"}} {
		if m.Roles&role.has != 0 {
			out.Roles = append(out.Roles, role.name)
		}
	}
	return out
}
