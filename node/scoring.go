package node

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"footfall/actors"
	"footfall/actors/telemetry"
	"footfall/cluster"
	"footfall/inference"
	"footfall/inference/service"
	"footfall/messages"
	"footfall/node/config"
)

// openScoring creates the scoring service. A node without the role inference uses the devices of
// other nodes. The service stays nil if no device can be available.
func (n *Node) openScoring(runner inference.Runner, reg prometheus.Registerer) (err error) {
	ownDevices := n.cfg.Roles.Has(config.RoleInference)
	switch {
	case ownDevices && runner == nil, !ownDevices && !n.cfg.Clustered() && len(n.cfg.InferenceServers) == 0:
		return nil
	case !ownDevices:
		runner = nil
	}
	location := n.cfg.ModelsURL
	if location == "" {
		location = "file:" + n.cfg.ModelsDir
	}
	n.scoring, err = service.New(service.Config{
		Node:              n.cfg.Name,
		Models:            location,
		Cache:             n.cfg.ModelsCache,
		CacheBytes:        n.cfg.ModelsCacheSize,
		Watch:             n.cfg.ModelsWatch,
		NewVersionShare:   n.cfg.ModelsCanary,
		PromoteNewPeriods: n.cfg.ModelsPromote,
		States:            n.documents,
		Runner:            runner,
		Devices:           n.cfg.InferenceDevices,
		MaxRows:           n.cfg.InferenceRows,
		MaxDelay:          n.cfg.InferenceDelay,
		RunTimeout:        n.cfg.InferenceTimeout,
		ShardRows:         actors.ScoreRows,
		Servers:           n.cfg.InferenceServers,
		DialMember:        func(address string) (grpc.ClientConnInterface, error) { return n.members.Conn(address) },
		MemberContext:     func(ctx context.Context) context.Context { return cluster.Forward(ctx, n.cfg.Name) },
		Visible:           func(models []messages.ModelScores) { n.host.SetServing(models) },
		Registry:          reg,
		Log:               n.logger,
		Health:            &n.health,
	})
	return err
}

// listModels reads the contracts of the models before the shards start. Without them, rules would
// not know the segments and periods of stored scores, and a restart would move members.
func (n *Node) listModels(ctx context.Context) {
	if n.scoring != nil {
		ctx, cancel := context.WithTimeout(ctx, firstSyncTimeout)
		defer cancel()
		n.scoring.ReadContracts(ctx)
	}
}

// loadModels loads the models and announces the devices to the other members.
func (n *Node) loadModels(ctx context.Context) error {
	if n.scoring == nil {
		return nil
	}
	devices, err := n.scoring.Load(ctx)
	if err == nil && len(devices) > 0 && n.members != nil {
		n.members.Advertise(devices)
	}
	return err
}

// setDevices makes the scoring service use the devices of other members.
func (n *Node) setDevices(members []cluster.Member) {
	if n.scoring == nil {
		return
	}
	var withDevices []service.Member
	for _, m := range members {
		hasDevices := len(m.Devices) > 0 || m.DevicesLeftOut > 0
		if (m.State == cluster.MemberActive || m.State == cluster.MemberDisconnected) && m.Roles&cluster.RoleInference != 0 && hasDevices {
			withDevices = append(withDevices, service.Member{Name: m.Name, Address: m.GRPC})
		}
	}
	n.scoring.SetMembers(withDevices)
}

// serving returns the contracts of the serving versions, the champion of each model first.
func (n *Node) serving() []*inference.Contract {
	if n.scoring == nil {
		return nil
	}
	return n.scoring.Serving()
}

// meaning returns the meaning of a version's scores.
func (n *Node) meaning(model, version string) (m telemetry.Meaning) {
	if n.scoring != nil {
		m.Segments, m.Probability = n.scoring.Meaning(model, version)
		m.Label = n.scoring.Predicts(model, version)
	}
	return m
}
