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

// maxReasons bounds the shards that a readiness response lists individually.
const maxReasons = 8

// Ready reports whether this node should get requests. Reasons are failures of the node itself. An
// outage of the broker or the databases is only a note: it affects all nodes alike, and each can
// still answer queries or accept events, which would stop if all were taken out of service.
// A node that alone cannot reach the log is not ready.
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
	r.Notes = append(r.Notes, n.failureNotes()...)
	r.Ready = len(r.Reasons) == 0
	return r
}

// checkStorage adds why log and store refuse writes. A directory is this node's own; broker and
// databases are shared.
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

// checkShards adds the shards that this node should serve but does not. In a cluster these are the
// shards that failed here and that no other member has taken; while the node is loading, all
// inactive shards assigned to it.
func (n *Node) checkShards(r *api.Readiness) {
	var owners []string // nil for a single node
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
	if owners == nil || n.isLoading(len(inactive) == 0) {
		missing = inactive
	}
	for _, st := range missing[:min(len(missing), maxReasons)] {
		r.Reasons = append(r.Reasons, (&actors.NotActiveError{Shard: st.Shard, State: st.State, Err: st.Err}).Error())
	}
	if more := len(missing) - maxReasons; more > 0 {
		r.Reasons = append(r.Reasons, fmt.Sprintf("%d more shards are not active", more))
	}
}

// initialLoadTimeout is how long a new member may be unready because it does not have all of its
// shards yet.
const initialLoadTimeout = 10 * time.Second

// isLoading reports whether this new member is still getting its first shards. After that, a moving
// shard does not make it unready, since the shard's current owner answers.
func (n *Node) isLoading(complete bool) bool {
	since := n.activeSince.Load()
	if since == 0 {
		return true
	}
	if complete || n.now().UnixMilli()-since >= initialLoadTimeout.Milliseconds() {
		n.loaded.Store(true)
	}
	return !n.loaded.Load()
}

// failedHere reports whether a shard failed because of this node: not because of a broker or
// database outage, and not because another member owns it.
func failedHere(st actors.Status) bool {
	var held *messages.HeldError
	return st.State == messages.ShardFailed && !errors.As(st.Err, &held) && !messages.IsFenced(st.Err) && !isTransient(st.Err)
}
