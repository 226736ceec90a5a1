package cluster

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"footfall/messages"
)

// Ownership is the state machine of one node: it compares the shards that the node should own with
// the shards that it owns. It is pure: [Ownership.Step] takes an event and the time, and returns
// commands. It belongs to one goroutine.
//
// The states of a shard:
//
//	        wanted               acquired              caught up
//	idle ───────────► acquiring ──────────► recovering ──────────► active
//	 ▲                 │  ▲  │                   │                   │
//	 │    not wanted   │  └──┘ refused, failed:  │ not wanted        │ not wanted, at most
//	 ├─────────────────┘       again later       │                   │ maxDraining at once
//	 │                                           ▼                   │
//	 └────────────── released ──────────────── draining ◄────────────┘
//
// A recovering or active shard that fails is acquired again after a while. After a permanent
// failure it stays failed until it is not wanted and drains. A higher epoch leads from any state to
// idle. The states of the node:
//
//	joining ── ready, lease ──► active ── stop ──► draining ── all idle ──► (leaves)
//	                            │    ▲                ▲
//	          an operator drains│    │admits          │ stop
//	                            ▼    │                │
//	                            drained ──────────────┘
//
// A node that would be active is disconnected instead while it alone cannot reach the log: see
// [logAccess].
//
// Invariants:
//
//  1. A shard is acquired only while this node is active, the placement gives it the shard, and its
//     lease holds.
//  2. An acquired shard is released by a Drain; a Drop follows only if the store has another owner.
//     A Drain is repeated until the shard is idle.
//  3. The node answers for a shard only while the shard is active, the lease holds, and the
//     ownership is confirmed: since the last lapse the node has acquired the shard, or the store
//     has said that it still owns it. No other node can take a shard while the lease holds.
//  4. The lease has lapsed if the answer to a renewal comes after the end of the lease before,
//     whenever it was sent: in between another member may have taken shards.
//  5. A shard that the store may have for this member is drained once it is not wanted, whatever
//     happened to it here: a shard whose Acquire ended in a lost connection does not stay without a
//     serving owner.
//  6. At most maxDraining shards drain at once; the others serve meanwhile. At most acquiresPerTick
//     are tried per tick, so that a node that disagrees with the others does not overload the
//     store.
//  7. A member that gossip knows and the store does not hear counts as missing, and others stand in
//     for it. Only a node whose own lease has held for a while concludes that, since after an
//     outage of the store every lease has lapsed.
//  8. A shard that this node serves is handed over only once the members have not changed for a
//     while, so that several that start, stop or are drained together move each shard once.
type Ownership struct {
	cfg OwnershipConfig

	self    MemberState
	ready   bool
	empty   bool // Released was returned
	members map[string]Member
	leased  map[string]messages.Lease // of all members that the store knows
	drained []string                  // members that operators have drained
	lapsed  []string                  // members that run, but do not reach the store
	placed  placed
	owners  []string // by shard
	dirty   bool     // placed may have changed
	log     logAccess

	// Shards are not handed over before settled. The members began to change at unsettled, when the
	// owners were previous.
	settled, unsettled time.Time
	previous           []string

	leases []lease // by database; shard s uses leases[s mod len(leases)]

	// The last ReadOwned: when it was returned, its number, whether its answer is missing, and the
	// step since which it says nothing.
	readAt  time.Time
	readSeq uint64
	reading bool
	readFor uint64

	step   uint64
	terms  uint64 // the number of the last term
	shards []ownedShard
	budget int // of acquisitions until the next tick

	now time.Time
	out []Command
}

// placed lists the names of the members from which owners was computed.
type placed struct{ available, away, joining []string }

func (p placed) equal(q placed) bool {
	return slices.Equal(p.available, q.available) && slices.Equal(p.away, q.away) && slices.Equal(p.joining, q.joining)
}

// lease is this node's lease in one database.
type lease struct {
	until time.Time
	since time.Time // it has not lapsed
	// lapsed: it has lapsed, and the store has not yet confirmed which shards this node still owns.
	// lapses counts the lapses.
	lapsed bool
	lapses uint64
}

// ownedShard is the state of one shard.
type ownedShard struct {
	state messages.ShardState
	// term is the number of the term of ownership, 0 for none.
	term uint64
	// held: the store has, or may have, the shard for this member, under epoch; 0 if that is not
	// known.
	held  bool
	epoch uint64
	// confirmed: no other node can have it, see invariant 3.
	confirmed bool
	// changed is the step at which held or epoch changed last.
	changed uint64
	// pending: a command is in flight, and lapses is the lease's lapse count when it was issued.
	// Otherwise the next is due at retryAt.
	pending   bool
	lapses    uint64
	retryAt   time.Time
	refusals  int  // consecutive
	failures  int  // consecutive, ignoring refusals in between
	released  bool // by a peer, while an acquisition was in flight
	refusedBy string
}

// OwnershipConfig configures an [Ownership].
type OwnershipConfig struct {
	// Name is this member's.
	Name string
	// Shards is the number of shards of the cluster.
	Shards int
	// Databases is the number of databases of the store: shard s is in s mod Databases, and this
	// node has a lease in each. 0 means 1.
	Databases int
	// NoShards: this node does not have the role to own shards.
	NoShards bool
}

const (
	// TickInterval is how often an [Ownership] expects a Ticked.
	TickInterval = 50 * time.Millisecond
	// MaxDraining is how many shards a member drains at once.
	MaxDraining = 4

	acquiresPerTick = 32
	// A refused shard is retried with exponential backoff from minRefusedBackoff to
	// maxRefusedBackoff, or at once when its owner reports the release.
	minRefusedBackoff = 40 * time.Millisecond
	maxRefusedBackoff = 500 * time.Millisecond
	// A failed shard is retried after failedBackoff, which doubles twice.
	failedBackoff = 250 * time.Millisecond
	// readOwnedInterval is how often the store is asked which shards this member owns.
	readOwnedInterval = 5 * time.Second
	// settleTime is how long the membership must be stable before a shard is handed over. If it
	// keeps changing, the hand-over starts after maxSettleTime.
	settleTime    = time.Second
	maxSettleTime = 5 * time.Second
	// lateAfter is how long after the end of its lease a member counts as one that does not reach
	// the store.
	lateAfter = time.Second
)

// NewOwnership returns the state of a node that is joining, without a lease and without shards.
func NewOwnership(cfg OwnershipConfig) *Ownership {
	return &Ownership{
		cfg: cfg, members: map[string]Member{}, leased: map[string]messages.Lease{}, owners: make([]string, cfg.Shards),
		shards: make([]ownedShard, cfg.Shards), leases: make([]lease, max(cfg.Databases, 1)), dirty: true, budget: acquiresPerTick,
	}
}

// Step takes one event and returns the commands that follow, in order. now must be monotonic.
func (o *Ownership) Step(now time.Time, e Event) []Command {
	o.now, o.out = now, nil
	o.step++
	o.checkLeases()
	switch e := e.(type) {
	case MembersChanged:
		o.membersChanged(e.Members)
	case PlacesRead:
		o.placesRead(e)
	case Ready:
		o.ready = true
	case DrainRequested:
		if o.self != MemberDraining {
			o.become(MemberDraining)
		}
	case LogChanged:
		o.log.lost, o.log.changed = e.Lost, o.now
	case Ticked:
		o.budget = acquiresPerTick
	case LeaseRenewed:
		o.leaseRenewed(e.Until)
	case OwnedRead:
		o.ownedRead(e)
	case LeaseLost:
		o.leaseLost()
	case ShardChanged:
		o.shardChanged(e)
	case ReleasedByPeer:
		if k := o.shard(e.Shard, messages.ShardAcquiring); k != nil {
			k.released, k.refusedBy = k.pending, ""
			k.retryAt, k.refusals = o.now, 0
		}
	}
	if s := o.nextState(); s != o.self {
		o.become(s)
	}
	if o.dirty {
		o.place()
		o.dirty = false
	}
	o.reconcile()
	return o.out
}

func (o *Ownership) do(c Command) { o.out = append(o.out, c) }

// nextState returns the state that this node should be in.
func (o *Ownership) nextState() MemberState {
	disconnected := o.updateLogAccess()
	switch {
	case o.self == MemberJoining && (!o.ready || !o.leasedAny() && !o.cfg.NoShards), o.self == MemberDraining:
		return o.self
	case slices.Contains(o.drained, o.cfg.Name):
		return MemberDrained
	case disconnected:
		return MemberDisconnected
	}
	return MemberActive
}

func (o *Ownership) become(s MemberState) {
	o.self, o.dirty = s, true
	o.do(Announce{s})
}

// lease returns the lease that a shard depends on.
func (o *Ownership) lease(s int) *lease { return &o.leases[s%len(o.leases)] }

// holds reports whether the lease of a shard is valid.
func (o *Ownership) holds(s int) bool { return o.now.Before(o.lease(s).until) }

// leasedAny reports whether the node has a lease in any database.
func (o *Ownership) leasedAny() bool {
	return slices.ContainsFunc(o.leases, func(l lease) bool { return o.now.Before(l.until) })
}

// steadyFor is how long a lease must have held before a node concludes that other members have
// none: by then all that come back after an outage of the store have renewed theirs.
const steadyFor = 3 * time.Second

// steady reports whether the lease in every database has held for steadyFor.
func (o *Ownership) steady() bool {
	return !slices.ContainsFunc(o.leases, func(l lease) bool { return !o.now.Before(l.until) || o.now.Sub(l.since) < steadyFor })
}

// checkLeases detects lapses, before the event is handled.
func (o *Ownership) checkLeases() {
	for i := range o.leases {
		l := &o.leases[i]
		if l.lapsed || l.until.IsZero() || o.now.Before(l.until) {
			continue
		}
		l.lapsed = true
		l.lapses++
		o.reading = false // a response in flight is outdated
		for s := i; s < len(o.shards); s += len(o.leases) {
			o.shards[s].confirmed = false
		}
		o.do(LeaseLapsed{i})
	}
}

// leaseRenewed takes the new ends of the leases. After a lapse, and from time to time, the store is
// asked which shards this node owns.
func (o *Ownership) leaseRenewed(until []time.Time) {
	read := o.now.Sub(o.readAt) >= readOwnedInterval
	for i := range min(len(until), len(o.leases)) {
		if l := &o.leases[i]; until[i].After(l.until) {
			if !o.now.Before(l.until) {
				l.since = o.now
			}
			l.until = until[i]
			read = read || l.lapsed
		}
	}
	if read && !o.reading && o.leasedAny() {
		o.readSeq++
		o.reading, o.readAt, o.readFor = true, o.now, o.step
		o.do(ReadOwned{o.readSeq})
	}
}

// ownedRead compares the store's list of this node's shards with the node's own view. The answer is
// valid only for shards that have not changed since it was requested.
func (o *Ownership) ownedRead(e OwnedRead) {
	if !o.reading || e.Seq != o.readSeq {
		return
	}
	o.reading = false
	if e.Owned == nil {
		o.readAt = time.Time{} // again with the next renewal
		return
	}
	for s := range o.shards {
		k := &o.shards[s]
		epoch, has := e.Owned[s]
		switch {
		case !o.holds(s): // it proves nothing
		case k.pending || k.changed >= o.readFor:
			if k.held && !k.confirmed && !k.pending {
				o.readAt = time.Time{}
			}
		case k.held && has && (epoch == k.epoch || k.epoch == 0):
			k.confirmed, k.epoch = true, epoch
		case k.held:
			o.do(Drop{s})
			o.set(s, ownedShard{})
		case has:
			o.set(s, ownedShard{state: messages.ShardDraining, held: true, epoch: epoch, retryAt: o.now})
		}
	}
	for i := range o.leases {
		l := &o.leases[i]
		if !l.lapsed || !o.now.Before(l.until) {
			continue
		}
		l.lapsed = false
		o.do(LeaseRestored{i})
		for s := i; s < len(o.shards); s += len(o.leases) {
			// Shards that failed because of the outage need not wait.
			o.shards[s].retryAt, o.shards[s].refusals, o.shards[s].failures = o.now, 0, 0
		}
	}
}

// leaseLost drops everything: another process has this node's name.
func (o *Ownership) leaseLost() {
	clear(o.leases)
	for s := range o.shards {
		if o.shards[s].state != messages.ShardIdle {
			o.do(Drop{s})
		}
		o.set(s, ownedShard{})
	}
}

func (o *Ownership) membersChanged(members []Member) {
	o.dirty = true
	before := o.members
	o.members = map[string]Member{}
	for _, m := range members {
		o.members[m.Name] = m
	}
	for name, m := range before {
		if l, ok := o.leased[name]; ok && m.State == MemberDraining && !o.known(name) {
			l.Incarnation = "" // as the store will say
			o.leased[name] = l
		}
	}
}

// placesRead applies the store's view of the members.
func (o *Ownership) placesRead(e PlacesRead) {
	o.drained, o.lapsed, o.dirty = nameSet(e.Drained), nil, true
	clear(o.leased)
	for _, l := range e.Leases {
		o.leased[l.Member] = l
		if l.Left < -lateAfter && o.steady() {
			o.lapsed = append(o.lapsed, l.Member)
		}
	}
}

// stateOf returns the state of a member that gossip knows.
func (o *Ownership) stateOf(m Member) MemberState {
	l := o.leased[m.Name]
	switch {
	case m.Name == o.cfg.Name:
		return o.self
	case m.State == MemberDraining:
	case slices.Contains(o.drained, m.Name):
		return MemberDrained
	case m.State == MemberActive && slices.Contains(o.lapsed, m.Name) && l.Incarnation == m.Incarnation: // not the lease of its previous process
		return MemberMissing
	case m.State == MemberJoining && l.Left > 0 && l.Incarnation == m.Incarnation:
		return MemberActive // it is about to announce that
	}
	return m.State
}

// Members returns all members in order of name: the members that gossip knows, and the names that
// only the store knows.
func (o *Ownership) Members() []Member {
	var out []Member
	for _, m := range o.members {
		m.State = o.stateOf(m)
		out = append(out, m)
	}
	for _, name := range nameSet(slices.AppendSeq(slices.Clone(o.drained), maps.Keys(o.leased))) {
		if _, ok := o.members[name]; ok {
			continue
		}
		m := Member{Name: name, Incarnation: o.leased[name].Incarnation, State: MemberMissing}
		switch {
		case slices.Contains(o.drained, name):
			m.State = MemberDrained
		case m.Incarnation == "":
			m.State = MemberStopped
		}
		out = append(out, m)
	}
	slices.SortFunc(out, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// place computes the owners if the members have changed. Every unavailable member keeps its place:
// others stand in for it, and its return or its end move no other shard.
func (o *Ownership) place() {
	var p placed
	for name, m := range o.members {
		if name == o.cfg.Name || !m.Owns() {
			continue
		}
		switch o.stateOf(m) {
		case MemberActive:
			p.available = append(p.available, name)
		case MemberJoining: // away only if it has a place from before
			p.joining = append(p.joining, name)
		default:
			p.away = append(p.away, name)
		}
	}
	if !o.cfg.NoShards {
		switch o.self {
		case MemberActive:
			p.available = append(p.available, o.cfg.Name)
		case MemberJoining:
		default:
			p.away = append(p.away, o.cfg.Name)
		}
	}
	for name := range o.leased {
		if !slices.Contains(p.available, name) {
			p.away = append(p.away, name)
		}
	}
	p.away = append(p.away, o.drained...)
	p = placed{nameSet(p.available), nameSet(p.away), nameSet(p.joining)}
	if p.equal(o.placed) {
		return
	}
	if !o.now.Before(o.settled) {
		o.unsettled, o.previous = o.now, o.owners
	}
	o.settled = o.now.Add(min(settleTime, maxSettleTime-o.now.Sub(o.unsettled)))
	o.placed = p
	o.owners = Place(o.cfg.Shards, p.available, p.away)
}

// shardChanged handles a state transition on this node. One that does not fit the current state is
// late and has no effect.
func (o *Ownership) shardChanged(e ShardChanged) {
	if e.Shard < 0 || e.Shard >= len(o.shards) || o.shards[e.Shard].term != e.Term {
		return
	}
	k := &o.shards[e.Shard]
	switch e.State {
	case messages.ShardRecovering:
		if k.state == messages.ShardAcquiring && k.pending {
			o.set(e.Shard, ownedShard{
				state: messages.ShardRecovering, term: e.Term, held: true, epoch: e.Epoch,
				confirmed: o.holds(e.Shard) && k.lapses == o.lease(e.Shard).lapses,
			})
		}
	case messages.ShardActive:
		if k.state == messages.ShardRecovering {
			k.state = messages.ShardActive
		}
	case messages.ShardIdle:
		o.released(e.Shard)
	case messages.ShardFailed:
		o.shardFailed(e)
	default: // not reported
	}
}

func (o *Ownership) released(s int) {
	if o.shards[s].state != messages.ShardDraining {
		return
	}
	o.set(s, ownedShard{})
	if to := o.owners[s]; to != "" && to != o.cfg.Name {
		o.do(NotifyReleased{s, to})
	}
}

// shardFailed handles the failure of a shard.
func (o *Ownership) shardFailed(e ShardChanged) {
	k := &o.shards[e.Shard]
	var (
		held  *messages.HeldError
		stale *messages.StaleEpochError
	)
	switch {
	case errors.As(e.Err, &held):
		o.refused(e.Shard, held)
		return
	case errors.As(e.Err, &stale): // another member has taken it over
		o.set(e.Shard, ownedShard{})
		return
	case k.state == messages.ShardIdle || k.state == messages.ShardFailed:
		return
	}
	// An acquisition that failed may have taken effect anyway.
	next := ownedShard{state: k.state, term: k.term, held: true, epoch: k.epoch, failures: k.failures + 1}
	next.retryAt = o.now.Add(failedBackoff << min(k.failures, 2))
	switch {
	case k.state == messages.ShardDraining:
	case messages.IsPermanent(e.Err):
		next.state = messages.ShardFailed
	default:
		next.state = messages.ShardAcquiring
	}
	o.set(e.Shard, next)
}

// refused handles a shard that another member has: it is retried later, or does not have to be
// drained any more.
func (o *Ownership) refused(s int, held *messages.HeldError) {
	switch k := &o.shards[s]; {
	case k.state == messages.ShardDraining:
		o.released(s)
	case k.state == messages.ShardAcquiring && k.pending:
		next := ownedShard{state: messages.ShardAcquiring, refusals: k.refusals + 1, refusedBy: held.Owner, retryAt: o.now}
		if !k.released {
			next.retryAt = o.now.Add(o.refusalBackoff(s, held))
		}
		o.set(s, next)
	}
}

func (o *Ownership) set(s int, k ownedShard) {
	k.changed = o.step
	o.shards[s] = k
}

// shard returns a shard if it is in the given state, else nil.
func (o *Ownership) shard(s int, state messages.ShardState) *ownedShard {
	if s < 0 || s >= len(o.shards) || o.shards[s].state != state {
		return nil
	}
	return &o.shards[s]
}

// refusalBackoff returns the time until the next attempt: short while the owner runs, since it will
// release the shard; otherwise the rest of its lease. The jitter differs by shard, attempt and
// member, but not by run.
func (o *Ownership) refusalBackoff(s int, held *messages.HeldError) time.Duration {
	refusals := o.shards[s].refusals
	d := min(minRefusedBackoff<<min(refusals, 8), maxRefusedBackoff)
	jitter := weight(shardHash(s)+uint64(refusals), nameHash(o.cfg.Name)) % 256
	if !o.known(held.Owner) && held.For > 0 {
		return held.For + minRefusedBackoff*time.Duration(jitter)/256
	}
	return d*3/4 + d*time.Duration(jitter)/512
}

// wants reports whether this node should own a shard.
func (o *Ownership) wants(s int) bool {
	return o.self == MemberActive && o.owners[s] == o.cfg.Name
}

// reconcile returns the commands that are due, shard by shard.
func (o *Ownership) reconcile() {
	draining, busy := 0, 0
	for s := range o.shards {
		if o.shards[s].state == messages.ShardDraining {
			draining++
		}
	}
	for s := range o.shards {
		k := &o.shards[s]
		due := !k.pending && !o.now.Before(k.retryAt)
		switch {
		case o.wants(s):
			switch k.state {
			case messages.ShardIdle:
				o.set(s, ownedShard{state: messages.ShardAcquiring, retryAt: o.now})
				o.acquire(s)
			case messages.ShardAcquiring:
				if due {
					o.acquire(s)
				}
			case messages.ShardDraining:
				if due {
					o.drain(s)
				}
			case messages.ShardRecovering, messages.ShardActive, messages.ShardFailed: // nothing to do
			}
		case k.state == messages.ShardDraining:
			if due {
				o.drain(s)
			}
		case k.state == messages.ShardIdle:
		case k.state == messages.ShardAcquiring && !k.pending && !k.held:
			o.set(s, ownedShard{})
		case k.state == messages.ShardActive && k.confirmed && o.now.Before(o.settled) && len(o.placed.available) > 0: // it serves meanwhile
		case draining < MaxDraining || k.state == messages.ShardAcquiring:
			draining++
			k.state, k.failures = messages.ShardDraining, 0
			o.drain(s)
		}
		if k.state != messages.ShardIdle {
			busy++
		}
	}
	if o.self == MemberDraining && busy == 0 && !o.empty {
		o.empty = true
		o.do(Released{})
	}
}

func (o *Ownership) acquire(s int) {
	if o.budget == 0 || !o.holds(s) {
		return
	}
	o.budget--
	o.terms++
	k := &o.shards[s]
	k.term, k.pending, k.lapses, k.released = o.terms, true, o.lease(s).lapses, false
	o.do(Acquire{s, k.term})
}

func (o *Ownership) drain(s int) {
	k := &o.shards[s]
	if k.term == 0 { // the store has a shard that this process has never acquired
		o.terms++
		k.term = o.terms
	}
	k.pending = true
	o.do(Drain{s, k.term, k.epoch})
}

// Term returns the number of the current term of ownership of a shard, 0 if it has none.
func (o *Ownership) Term(s int) uint64 { return o.shards[s].term }

// Locate returns where a shard is served at an instant.
func (o *Ownership) Locate(s int, now time.Time) Location {
	k := &o.shards[s]
	l := Location{Shard: s, State: k.state, Owner: o.owners[s]}
	switch {
	case k.state == messages.ShardActive && k.confirmed && now.Before(o.lease(s).until):
		l.Here, l.Owner = true, o.cfg.Name
	case k.state == messages.ShardDraining && k.confirmed && now.Before(o.lease(s).until):
		l.Leaving = true
	case k.state == messages.ShardAcquiring && k.refusedBy != o.cfg.Name && o.known(k.refusedBy):
		l.Owner = k.refusedBy // it serves until it has drained
	case k.state == messages.ShardAcquiring || k.state == messages.ShardRecovering || k.state == messages.ShardActive:
		l.Coming, l.Owner = true, o.cfg.Name
	}
	if k.state == messages.ShardIdle && now.Before(o.settled) && o.serves(o.previous[s]) {
		l.Owner = o.previous[s]
	}
	l.Address = o.members[l.Owner].GRPC
	return l
}

// serves reports whether another member may still serve the shards that it had.
func (o *Ownership) serves(name string) bool {
	m, ok := o.members[name]
	return ok && name != o.cfg.Name && o.stateOf(m) != MemberMissing
}

// known reports whether gossip knows a member.
func (o *Ownership) known(name string) bool {
	_, ok := o.members[name]
	return ok
}

// State returns the state of this node.
func (o *Ownership) State() MemberState { return o.self }

// Owners returns the members that should own the shards, by shard.
func (o *Ownership) Owners() []string { return slices.Clone(o.owners) }

// Owned returns the shards that are not idle, in the given states; none means all.
func (o *Ownership) Owned(states ...messages.ShardState) (out []int) {
	for s, k := range o.shards {
		if k.state != messages.ShardIdle && (len(states) == 0 || slices.Contains(states, k.state)) {
			out = append(out, s)
		}
	}
	return out
}

// String lists the shards by state, for scenarios and logs.
func (o *Ownership) String() string {
	var b strings.Builder
	b.WriteString(o.self.String())
	for st := messages.ShardAcquiring; st <= messages.ShardFailed; st++ {
		if s := o.Owned(st); len(s) > 0 {
			b.WriteString(" " + st.String() + "=" + formatShards(s))
		}
	}
	return b.String()
}
