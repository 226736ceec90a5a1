package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"footfall/actors"
	"footfall/internal/api"
	"footfall/messages"
)

// maxReasons bounds how many shards an answer names one by one.
const maxReasons = 8

// Ready reports whether this node should get requests. Reasons are faults of the node itself. An outage
// of the broker or the databases is only a note: it hits every node alike, and each still answers
// queries or takes events, which none could if all of them were taken out of service.
func (n *Node) Ready() api.Readiness {
	var r api.Readiness
	switch n.state.Load() {
	case starting:
		r.Reasons = append(r.Reasons, "the node is starting")
	case draining:
		r.Reasons = append(r.Reasons, "the node is stopping")
	}
	n.checkStorage(&r)
	n.checkShards(&r)
	if n.members != nil {
		reasons, notes := n.members.Missing()
		r.Reasons, r.Notes = append(r.Reasons, reasons...), append(r.Notes, notes...)
	}
	r.Notes = append(r.Notes, n.access.Notes()...)
	if n.broker != nil {
		r.Notes = append(r.Notes, n.broker.Notes()...)
	}
	if n.scoring != nil {
		reasons, notes := n.scoring.Health()
		r.Reasons = append(r.Reasons, reasons...)
		r.Notes = append(r.Notes, notes...)
	}
	r.Ready = len(r.Reasons) == 0
	return r
}

// checkStorage adds why log and store refuse writes. A directory is this node's own; broker and databases are shared.
func (n *Node) checkStorage(r *api.Readiness) {
	for _, part := range []struct {
		err error
		own bool
	}{
		{n.storage.LogErr(context.Background()), n.cfg.LogDir != ""},
		{n.storage.Store.Err(), n.cfg.StoreDir != ""},
	} {
		switch {
		case part.err == nil:
		case part.own:
			r.Reasons = append(r.Reasons, part.err.Error())
		default:
			r.Notes = append(r.Notes, part.err.Error())
		}
	}
}

// checkShards adds the shards that this node should serve and does not. In a cluster these are the shards that failed here and that
// no other member has taken, and at first all that are assigned to this node: see loading.
func (n *Node) checkShards(r *api.Readiness) {
	var owners []string // nil on a node on its own
	if n.members != nil {
		owners = n.members.Owners()
	}
	var inactive, failed []actors.Status
	for _, st := range n.host.Status() {
		if st.State == messages.ShardActive || owners != nil && owners[st.Shard] != n.cfg.Name {
			continue
		}
		inactive = append(inactive, st)
		if failedHere(st) {
			failed = append(failed, st)
		}
	}
	missing := failed
	if owners == nil || n.loading(len(inactive) == 0) {
		missing = inactive
	}
	for _, st := range missing[:min(len(missing), maxReasons)] {
		r.Reasons = append(r.Reasons, (&actors.NotActiveError{Shard: st.Shard, State: st.State, Err: st.Err}).Error())
	}
	if more := len(missing) - maxReasons; more > 0 {
		r.Reasons = append(r.Reasons, fmt.Sprintf("%d more shards are not active", more))
	}
}

// loadWithin is how long a new member may be unready because it does not have all of its shards yet.
const loadWithin = 10 * time.Second

// loading reports whether this new member is still getting its first shards. After that a shard that moves does not make it
// unready, since the member that has the shard answers.
func (n *Node) loading(complete bool) bool {
	since := n.activeSince.Load()
	if since == 0 {
		return true
	}
	if complete || n.now().UnixMilli()-since >= loadWithin.Milliseconds() {
		n.loaded.Store(true)
	}
	return !n.loaded.Load()
}

// failedHere reports whether a shard failed for a reason that is neither an outage of the broker or the databases nor that
// another member has it.
func failedHere(st actors.Status) bool {
	var (
		held  *messages.HeldError
		stale *messages.StaleEpochError
	)
	return st.State == messages.ShardFailed && !errors.As(st.Err, &held) && !errors.As(st.Err, &stale) && !passing(st.Err)
}
