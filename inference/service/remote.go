package service

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"footfall/inference"
	"footfall/inference/oip"
	"footfall/inference/rollout"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Member is another node with devices.
type Member struct{ Name, Address string }

// remoteDevices are the devices of other members and of the configured servers. They are used by
// the Open Inference Protocol.
type remoteDevices struct {
	*oip.Remotes
	service *Service

	mu sync.Mutex // guards the fields below
	// servers are the connections to configured servers, by address.
	servers map[string]*grpc.ClientConn
	// reports has the models of each member, as of its last probe.
	reports map[string][]*footfallv1.Model
	// targets are the devices in service; the pool gets them once it exists.
	targets []inference.Target
	pool    *inference.Pool
}

func newRemoteDevices(s *Service, m *inference.Metrics) (*remoteDevices, error) {
	r := &remoteDevices{service: s, servers: map[string]*grpc.ClientConn{}, reports: map[string][]*footfallv1.Model{}}
	for _, address := range s.cfg.Servers {
		conn, err := connect(address)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("inference.servers: %s: %w", address, err), r.Close())
		}
		r.servers[address] = conn
	}
	var err error
	r.Remotes, err = oip.NewRemotes(oip.RemotesConfig{
		Dial: r.dial, Changed: r.setTargets, Timeout: s.cfg.RunTimeout, Metrics: m, Log: s.cfg.Log,
	})
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	r.setMembers(nil)
	return r, nil
}

// connect connects to a configured server, without encryption.
func connect(address string) (*grpc.ClientConn, error) {
	retry := backoff.DefaultConfig
	retry.BaseDelay, retry.MaxDelay = 50*time.Millisecond, 5*time.Second
	return grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithIdleTimeout(0),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: retry, MinConnectTimeout: time.Second}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(16<<20)))
}

func (r *remoteDevices) dial(address string) (grpc.ClientConnInterface, error) {
	r.mu.Lock()
	conn := r.servers[address]
	r.mu.Unlock()
	if conn != nil {
		return conn, nil
	}
	return r.service.cfg.DialMember(address)
}

// setPool makes a pool use the devices.
func (r *remoteDevices) setPool(p *inference.Pool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pool = p
	p.SetRemote(r.targets)
}

// setTargets sets the devices in service.
func (r *remoteDevices) setTargets(targets []inference.Target) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.targets = targets
	if r.pool != nil {
		r.pool.SetRemote(targets)
	}
}

// setMembers replaces the members with devices.
func (r *remoteDevices) setMembers(members []Member) {
	var endpoints []oip.Endpoint
	r.mu.Lock()
	for _, address := range slices.Sorted(maps.Keys(r.servers)) {
		endpoints = append(endpoints, oip.Endpoint{Name: address, Address: address, Models: oip.ReadyModels(r.modelNames)})
	}
	for _, m := range members {
		if r.servers[m.Address] == nil {
			endpoints = append(endpoints, oip.Endpoint{Name: m.Name, Address: m.Address, Models: r.memberModelLister(m.Name)})
		}
	}
	maps.DeleteFunc(r.reports, func(name string, _ []*footfallv1.Model) bool {
		return !slices.ContainsFunc(endpoints, func(e oip.Endpoint) bool { return e.Name == name })
	})
	r.mu.Unlock()
	r.Set(endpoints)
}

// modelNames returns the models to look for on configured servers, which can't list theirs.
func (r *remoteDevices) modelNames() (names []string) {
	for _, m := range r.service.models.Registry().Models() {
		if m.Err == nil {
			names = append(names, m.Name)
		}
	}
	return names
}

// memberModelLister returns the function that reads the models of a member.
func (r *remoteDevices) memberModelLister(member string) func(context.Context, grpc.ClientConnInterface) ([]oip.Model, error) {
	return func(ctx context.Context, conn grpc.ClientConnInterface) (models []oip.Model, err error) {
		response, err := footfallv1.NewAdminServiceClient(conn).ListModels(r.service.cfg.MemberContext(ctx), &footfallv1.ListModelsRequest{})
		if err != nil {
			return nil, err
		}
		r.mu.Lock()
		r.reports[member] = response.GetModels()
		visible := r.visible()
		r.mu.Unlock()
		r.service.membersServe(ctx, visible)
		for _, m := range response.GetModels() {
			model, serves := oip.Model{Name: m.GetName()}, false
			for _, v := range m.GetVersions() {
				switch rollout.VersionState(v.GetState()) {
				case rollout.Serving:
					serves = true
				case rollout.Canary:
					model.Canary, model.Share = v.GetVersion(), v.GetTraffic()
				default:
				}
			}
			if serves {
				models = append(models, model)
			}
		}
		return models, nil
	}
}

// visible returns the versions whose scores customers get from any member. While members apply a
// roll-out decision one by one, it has the old and the new version. The caller must hold the lock.
func (r *remoteDevices) visible() (all []messages.ModelScores) {
	for _, member := range slices.Sorted(maps.Keys(r.reports)) {
		for _, m := range r.reports[member] {
			for _, v := range m.GetVersions() {
				state := rollout.VersionState(v.GetState())
				same := func(one messages.ModelScores) bool { return one.Model == m.GetName() && one.Version == v.GetVersion() }
				if (state == rollout.Serving || state == rollout.Canary) && m.GetName() != messages.Ranker && !slices.ContainsFunc(all, same) {
					one := messages.ModelScores{Model: m.GetName(), Version: v.GetVersion()}
					if state == rollout.Canary {
						one.Share = v.GetTraffic()
					}
					all = append(all, one)
				}
			}
		}
	}
	return all
}

// report returns the models of a member in service; nil if there is none.
func (r *remoteDevices) report() []*footfallv1.Model {
	for _, s := range r.Status() {
		r.mu.Lock()
		report := r.reports[s.Name]
		r.mu.Unlock()
		if s.State == inference.DeviceServing && report != nil {
			return report
		}
	}
	return nil
}

// inService reports whether any remote device is in service.
func (r *remoteDevices) inService() bool {
	return slices.ContainsFunc(r.Status(), func(s inference.DeviceStatus) bool { return s.State == inference.DeviceServing })
}

// Close ends active requests and closes the connections to configured servers.
func (r *remoteDevices) Close() error {
	if r.Remotes != nil {
		r.Remotes.Close()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var errs []error
	for _, c := range r.servers {
		errs = append(errs, c.Close())
	}
	clear(r.servers)
	return errors.Join(errs...)
}
