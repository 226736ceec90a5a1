package cluster

import (
	"container/heap"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"footfall/messages"
)

// sim runs the [Ownership] of several nodes in simulated time, with a simulated store, gossip and
// hosts. The seed determines everything that happens. After every event it checks the invariants:
// see check.
type sim struct {
	shards int
	rand   *rand.Rand
	now    time.Time
	queue  events
	seq    int

	store *simStore
	nodes map[string]*simNode
	runs  map[string]int // processes started by name
	// blocked are the connections that are cut, from a node to a node or to "store".
	blocked map[[2]string]bool
	// lossy: one in so many answers of the store is lost, after the store has done its work; 0 for
	// none.
	lossy int

	// Results.
	owner      []string         // the node that served each shard last
	served     []time.Time      // when that was
	moves      []int            // changes of owner, since summary, by shard
	takeovers  map[takeover]int // how often each happened since lastChange
	worst      time.Duration
	lastChange time.Time // the last change from outside
	disturbed  bool      // something is cut, frozen or down: shards may be unserved
	faults     []string
	log        strings.Builder
}

// takeover is the event that a node begins to serve a shard.
type takeover struct {
	shard int
	node  string
}

const (
	simLeaseTTL      = 1500 * time.Millisecond
	simRenewEvery    = 500 * time.Millisecond
	simGossipEvery   = 100 * time.Millisecond
	simGossipTimeout = 1100 * time.Millisecond // without heartbeats a member counts as gone
	simCheckEvery    = 10 * time.Millisecond
	simMaxDowntime   = 3 * time.Second // of a shard, while nothing is disturbed
)

func newSim(shards int, seed uint64) *sim {
	s := &sim{
		shards: shards, rand: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1000, 0),
		nodes: map[string]*simNode{}, runs: map[string]int{}, blocked: map[[2]string]bool{},
		owner: make([]string, shards), moves: make([]int, shards), served: make([]time.Time, shards), takeovers: map[takeover]int{},
	}
	s.store = newSimStore(shards, func() time.Time { return s.now })
	s.changed()
	s.after(simCheckEvery, s.watch)
	return s
}

// events is a heap, ordered by time and then by number.
type (
	events   []simEvent
	simEvent struct {
		at  time.Time
		seq int
		do  func()
	}
)

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	return e[i].at.Before(e[j].at) || e[i].at.Equal(e[j].at) && e[i].seq < e[j].seq
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(simEvent)) }
func (e *events) Pop() any {
	x := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return x
}

// after calls do once d has passed.
func (s *sim) after(d time.Duration, do func()) {
	s.seq++
	heap.Push(&s.queue, simEvent{s.now.Add(d), s.seq, do})
}

// delay returns a random duration between a and b milliseconds.
func (s *sim) delay(a, b int) time.Duration {
	return time.Duration(a*1000+s.rand.IntN((b-a)*1000+1)) * time.Microsecond
}

// run processes the events of the next d.
func (s *sim) run(d time.Duration) {
	end := s.now.Add(d)
	for len(s.queue) > 0 && !s.queue[0].at.After(end) {
		e := heap.Pop(&s.queue).(simEvent)
		s.now = e.at
		e.do()
	}
	s.now = end
}

func (s *sim) logf(format string, args ...any) {
	fmt.Fprintf(&s.log, "%7.3f  %s\n", s.now.Sub(time.Unix(1000, 0)).Seconds(), fmt.Sprintf(format, args...))
}

func (s *sim) fault(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	s.logf("FAULT %s", text)
	s.faults = append(s.faults, fmt.Sprintf("%.3f %s", s.now.Sub(time.Unix(1000, 0)).Seconds(), text))
}

// changed is called after every change from outside: downtime and takeovers count anew.
func (s *sim) changed() {
	s.lastChange = s.now
	clear(s.takeovers)
	s.disturbed = s.store.down || len(s.blocked) > 0
	for _, n := range s.nodes {
		s.disturbed = s.disturbed || n.frozen
	}
}

func (s *sim) names() []string { return slices.Sorted(maps.Keys(s.nodes)) }

// watch calls check every simCheckEvery, since time alone can break an invariant.
func (s *sim) watch() {
	s.check()
	s.after(simCheckEvery, s.watch)
}

// check checks the invariants:
//
//  1. At most one node serves a shard, and the store has that node as the owner.
//  2. While nothing is disturbed, a shard is unserved for at most simMaxDowntime.
//  3. No shard oscillates: between two changes from outside, a node takes over a shard at most
//     twice.
func (s *sim) check() {
	canServe := false
	for _, n := range s.nodes {
		canServe = canServe || !n.frozen && n.own.State() == MemberActive
	}
	for shard := range s.shards {
		var here []string
		for _, name := range s.names() {
			if n := s.nodes[name]; n.own.Locate(shard, s.now).Here {
				here = append(here, name)
				kept := s.store.shards[shard]
				if kept.owner != name || kept.epoch != n.hosted[shard].epoch {
					s.fault("%s serves shard %d under epoch %d, but the store has %s under %d", name, shard, n.hosted[shard].epoch, kept.owner, kept.epoch)
				}
				if n.frozen {
					here = here[:len(here)-1] // a frozen owner does not answer
				}
			}
		}
		if len(here) > 1 {
			s.fault("shard %d is served by %s", shard, strings.Join(here, " and "))
		}
		if len(here) == 1 {
			if !s.served[shard].IsZero() {
				s.worst = max(s.worst, s.now.Sub(s.served[shard]))
			}
			if s.owner[shard] != here[0] {
				if s.owner[shard] != "" {
					s.moves[shard]++
					t := takeover{shard, here[0]}
					if s.takeovers[t]++; s.takeovers[t] > 2 && !s.disturbed {
						s.fault("shard %d oscillates: %s took it over %d times", shard, here[0], s.takeovers[t])
					}
				}
				s.owner[shard] = here[0]
			}
			s.served[shard] = s.now
		} else if canServe && !s.disturbed {
			since := s.lastChange
			if s.served[shard].After(since) {
				since = s.served[shard]
			}
			if gap := s.now.Sub(since); gap > simMaxDowntime && gap <= simMaxDowntime+simCheckEvery {
				s.fault("shard %d has been unserved for %s", shard, gap)
			}
		}
	}
}

// simStore is the store: it has the leases, and the owner and epoch of each shard.
type simStore struct {
	now     func() time.Time
	down    bool // methods ignore it: callers check it first
	leases  map[string]*simLease
	drained []string
	shards  []simShard
}

func newSimStore(shards int, now func() time.Time) *simStore {
	return &simStore{now: now, leases: map[string]*simLease{}, shards: make([]simShard, shards)}
}

type simLease struct {
	incarnation string
	until       time.Time
}

type simShard struct {
	owner, incarnation string
	epoch              uint64
}

// leaseLeft returns the time until the end of a lease, 0 after it.
func (st *simStore) leaseLeft(member, incarnation string) time.Duration {
	l := st.leases[member]
	if l == nil || l.incarnation != incarnation {
		return 0
	}
	return max(0, l.until.Sub(st.now()))
}

func (st *simStore) renew(member, incarnation string) error {
	l := st.leases[member]
	switch {
	case l == nil:
		l = &simLease{incarnation: incarnation}
		st.leases[member] = l
	case l.incarnation != incarnation && st.leaseLeft(member, l.incarnation) > 0:
		return &messages.LeaseHeldError{Member: member, Incarnation: l.incarnation, For: st.leaseLeft(member, l.incarnation)}
	}
	*l = simLease{incarnation: incarnation, until: st.now().Add(simLeaseTTL)}
	return nil
}

func (st *simStore) acquire(shard int, member, incarnation string) (uint64, error) {
	if st.leaseLeft(member, incarnation) == 0 {
		return 0, errLeaseLapsed
	}
	k := &st.shards[shard]
	if k.owner != "" && (k.owner != member || k.incarnation != incarnation) {
		if left := st.leaseLeft(k.owner, k.incarnation); left > 0 {
			return 0, &messages.HeldError{Shard: shard, Owner: k.owner, Epoch: k.epoch, For: left}
		}
	}
	*k = simShard{member, incarnation, k.epoch + 1}
	return k.epoch, nil
}

func (st *simStore) release(shard int, member, incarnation string, epoch uint64) error {
	k := &st.shards[shard]
	if k.owner != member || k.incarnation != incarnation || k.epoch != epoch {
		return &messages.StaleEpochError{Shard: shard, Stored: k.epoch}
	}
	k.owner, k.incarnation = "", ""
	return nil
}

// held returns the epochs of a member's shards, even after the end of its lease.
func (st *simStore) held(member, incarnation string) map[int]uint64 {
	out := map[int]uint64{}
	for shard, k := range st.shards {
		if k.owner == member && k.incarnation == incarnation {
			out[shard] = k.epoch
		}
	}
	return out
}

func (st *simStore) giveUp(member, incarnation string) {
	if l := st.leases[member]; l != nil && l.incarnation == incarnation {
		*l = simLease{until: st.now()}
	}
}

func (st *simStore) places() PlacesRead {
	e := PlacesRead{Drained: slices.Clone(st.drained)}
	for name, l := range st.leases {
		e.Leases = append(e.Leases, messages.Lease{Member: name, Incarnation: l.incarnation, Left: l.until.Sub(st.now())})
	}
	return e
}

// simNode is one process: an Ownership with its gossip and its host.
type simNode struct {
	sim         *sim
	name        string
	run         int
	incarnation string
	own         *Ownership
	dead        bool
	frozen      bool
	placed      bool     // it has read the places of members
	delayed     []func() // calls that wait until it is thawed
	left        bool
	known       map[string]gossipEntry
	members     []Member
	hosted      []hostedShard
}

type gossipEntry struct {
	member    Member
	heartbeat int
	at        time.Time
	left      bool
}

// hostedShard is the state of a shard in the host. It models actors.Host.
type hostedShard struct {
	term      uint64 // of the last command
	epoch     uint64
	acquiring bool // an acquisition is under way
	draining  bool // the shard is released once it is acquired
}

// start starts a process with a name.
func (s *sim) start(name string) {
	s.runs[name]++
	run := s.runs[name]
	n := &simNode{
		sim: s, name: name, run: run, known: map[string]gossipEntry{}, hosted: make([]hostedShard, s.shards),
		own: NewOwnership(OwnershipConfig{Name: name, Shards: s.shards}),
	}
	n.incarnation = fmt.Sprintf("%s.%d", name, run)
	s.nodes[name] = n
	n.gossip()
	n.tick()
	n.keepReadingPlaces()
	n.after(s.delay(100, 200), func() { // a Reconciler, too, renews its lease once it is ready and has read the places
		n.step(Ready{})
		n.renewOncePlaced()
	})
}

func (n *simNode) renewOncePlaced() {
	if !n.placed {
		n.after(simRenewEvery/10, n.renewOncePlaced)
		return
	}
	n.renew()
}

// after calls do on this node once d has passed and the node is not frozen.
func (n *simNode) after(d time.Duration, do func()) {
	n.sim.after(d, func() { n.whenThawed(do) })
}

// whenThawed calls do now, or once the node is thawed. A dead node never calls it.
func (n *simNode) whenThawed(do func()) {
	switch {
	case n.dead:
	case n.frozen:
		n.delayed = append(n.delayed, do)
	default:
		do()
	}
}

func (n *simNode) tick() {
	n.step(Ticked{})
	n.after(TickInterval, n.tick)
}

// callStore sends a request to the store. It calls do in the store, and then done on this node with
// the error of do. While the store is down or cut off, the request times out.
func (n *simNode) callStore(do func() error, done func(error)) {
	s := n.sim
	s.after(s.delay(1, 3), func() {
		if s.store.down || s.blocked[[2]string{n.name, "store"}] {
			n.after(300*time.Millisecond, func() { done(errStoreDown) })
			return
		}
		err := do()
		if s.lossy > 0 && s.rand.IntN(s.lossy) == 0 {
			err = errStoreDown
		}
		n.after(s.delay(1, 3), func() { done(err) })
	})
}

func (n *simNode) readOwned(seq uint64) {
	var held map[int]uint64
	n.callStore(func() error { held = n.sim.store.held(n.name, n.incarnation); return nil }, func(err error) {
		if err != nil {
			held = nil
		}
		n.step(OwnedRead{seq, held})
	})
}

var errLeaseLapsed = fmt.Errorf("the lease has lapsed")

var errStoreDown = fmt.Errorf("the store does not answer")

func (n *simNode) renew() {
	if n.left {
		return
	}
	sent := n.sim.now
	incarnation := n.incarnation
	n.callStore(func() error { return n.sim.store.renew(n.name, incarnation) }, func(err error) {
		if err != nil {
			n.after(simRenewEvery/5, n.renew)
			return
		}
		n.step(LeaseRenewed{[]time.Time{sent.Add(simLeaseTTL)}})
		n.after(simRenewEvery, n.renew)
	})
}

func (n *simNode) keepReadingPlaces() {
	n.readPlaces()
	n.after(2*time.Second, n.keepReadingPlaces)
}

func (n *simNode) readPlaces() {
	var read PlacesRead
	n.callStore(func() error { read = n.sim.store.places(); return nil }, func(err error) {
		if err == nil {
			n.placed = true
			n.step(read)
		}
	})
}

// setDrained replaces the list of drained members in the store, and notifies all nodes.
func (s *sim) setDrained(names ...string) {
	s.store.drained = names
	s.changed()
	for _, name := range s.names() {
		s.after(s.delay(1, 20), func() {
			if n := s.nodes[name]; n != nil {
				n.whenThawed(n.readPlaces)
			}
		})
	}
}

// gossip sends all entries that this node has to every node that it can reach.
func (n *simNode) gossip() {
	if n.left && n.dead {
		return
	}
	s := n.sim
	me := n.known[n.name]
	n.known[n.name] = gossipEntry{n.member(), max(me.heartbeat, n.run*1_000_000) + 1, s.now, n.left}
	entries := maps.Clone(n.known)
	for _, to := range s.names() {
		if to == n.name || s.blocked[[2]string{n.name, to}] {
			continue
		}
		s.after(s.delay(1, 20), func() {
			if p := s.nodes[to]; p != nil {
				p.whenThawed(func() { p.receive(entries) })
			}
		})
	}
	n.updateMembers()
	n.after(simGossipEvery, n.gossip)
}

func (n *simNode) member() Member {
	return Member{Name: n.name, Incarnation: n.incarnation, State: n.own.State(), Roles: RoleShards, GRPC: n.name + ":8081"}
}

func (n *simNode) receive(entries map[string]gossipEntry) {
	for name, h := range entries {
		if old, ok := n.known[name]; name != n.name && (!ok || h.heartbeat > old.heartbeat) {
			h.at = n.sim.now
			n.known[name] = h
		}
	}
	n.updateMembers()
}

// updateMembers passes the members that gossip knows to the Ownership if they have changed.
func (n *simNode) updateMembers() {
	var now []Member
	for _, name := range slices.Sorted(maps.Keys(n.known)) {
		if h := n.known[name]; name == n.name || !h.left && n.sim.now.Sub(h.at) < simGossipTimeout {
			now = append(now, h.member)
		}
	}
	same := slices.EqualFunc(now, n.members, func(a, b Member) bool {
		return a.Name == b.Name && a.State == b.State && a.Incarnation == b.Incarnation
	})
	if same {
		return
	}
	n.members = now
	var text []string
	for _, m := range now {
		text = append(text, m.Name+"("+m.State.String()+")")
	}
	n.logf("sees %s", strings.Join(text, " "))
	n.step(MembersChanged{now})
}

func (n *simNode) logf(format string, args ...any) {
	n.sim.logf("%s %s", n.name, fmt.Sprintf(format, args...))
}

// step passes an event to the Ownership and carries out the commands.
func (n *simNode) step(e Event) {
	shards := map[string][]int{}
	var kinds []string
	note := func(kind string, shard int) {
		if shards[kind] == nil {
			kinds = append(kinds, kind)
		}
		shards[kind] = append(shards[kind], shard)
	}
	for _, c := range n.own.Step(n.sim.now, e) {
		switch c := c.(type) {
		case Acquire:
			note("acquires", c.Shard)
			n.acquire(c)
		case Drain:
			note("drains", c.Shard)
			n.drain(c)
		case Drop:
			note("drops", c.Shard)
			n.hosted[c.Shard] = hostedShard{}
		case NotifyReleased:
			n.notifyReleased(c)
		case ReadOwned:
			n.readOwned(c.Seq)
		case Released:
			n.logf("released all")
			n.leave()
		default:
			n.logf("%s", c)
		}
	}
	for _, k := range kinds {
		n.logf("%s %s", k, formatShards(shards[k]))
	}
	if n.sim.shards <= 64 { // with more shards only watch checks, to save time
		n.sim.check()
	}
}

// change reports a state transition of a shard.
func (n *simNode) change(shard int, term uint64, state messages.ShardState, err error) {
	n.step(ShardChanged{shard, term, messages.ShardChange{State: state, Epoch: n.hosted[shard].epoch, Err: err}})
}

func (n *simNode) acquire(c Acquire) {
	r, incarnation := &n.hosted[c.Shard], n.incarnation
	*r = hostedShard{term: c.Term, acquiring: true}
	var epoch uint64
	n.callStore(func() (err error) { epoch, err = n.sim.store.acquire(c.Shard, n.name, incarnation); return err }, func(err error) {
		if r.term != c.Term {
			return
		}
		r.acquiring, r.epoch = false, epoch
		switch {
		case r.draining && err == nil:
			n.release(c.Shard, c.Term, epoch)
		case r.draining:
			n.drainFailed(c.Shard, c.Term, err)
		case err != nil:
			n.change(c.Shard, c.Term, messages.ShardFailed, err)
		default:
			n.change(c.Shard, c.Term, messages.ShardRecovering, nil)
			n.after(n.sim.delay(10, 40), func() { n.change(c.Shard, c.Term, messages.ShardActive, nil) })
		}
	})
}

// drain checkpoints and releases a shard. Without an epoch it waits for the result of an
// acquisition, or acquires the shard once more.
func (n *simNode) drain(c Drain) {
	r, incarnation := &n.hosted[c.Shard], n.incarnation
	r.term = c.Term
	switch {
	case c.Epoch != 0:
		n.after(n.sim.delay(5, 20), func() { n.release(c.Shard, c.Term, c.Epoch) })
	case r.acquiring:
		r.draining = true
	default:
		var epoch uint64
		n.callStore(func() (err error) { epoch, err = n.sim.store.acquire(c.Shard, n.name, incarnation); return err }, func(err error) {
			if err != nil {
				n.drainFailed(c.Shard, c.Term, err)
				return
			}
			n.release(c.Shard, c.Term, epoch)
		})
	}
}

func (n *simNode) release(shard int, term, epoch uint64) {
	if n.hosted[shard].term != term {
		return
	}
	incarnation := n.incarnation
	n.callStore(func() error { return n.sim.store.release(shard, n.name, incarnation, epoch) }, func(err error) {
		if err != nil {
			n.change(shard, term, messages.ShardFailed, err)
			return
		}
		n.change(shard, term, messages.ShardIdle, nil)
	})
}

// drainFailed reports that a shard could not be acquired in order to release it. If another node
// owns the shard, it counts as released.
func (n *simNode) drainFailed(shard int, term uint64, err error) {
	if _, held := errors.AsType[*messages.HeldError](err); held {
		n.change(shard, term, messages.ShardIdle, nil)
		return
	}
	n.change(shard, term, messages.ShardFailed, err)
}

func (n *simNode) notifyReleased(c NotifyReleased) {
	s := n.sim
	if s.blocked[[2]string{n.name, c.To}] {
		return
	}
	s.after(s.delay(1, 3), func() {
		if p := s.nodes[c.To]; p != nil {
			p.whenThawed(func() { p.step(ReleasedByPeer{c.Shard}) })
		}
	})
}

// leave announces that the node leaves, and ends it.
func (n *simNode) leave() {
	n.left = true
	n.callStore(func() error { n.sim.store.giveUp(n.name, n.incarnation); return nil }, func(error) {})
	n.gossip()
	n.after(200*time.Millisecond, func() {
		n.dead = true
		if n.sim.nodes[n.name] == n {
			delete(n.sim.nodes, n.name)
		}
		n.sim.changed()
	})
}

func (s *sim) crash(name string) {
	s.nodes[name].dead = true
	delete(s.nodes, name)
	s.changed()
}

func (s *sim) freeze(name string) {
	s.nodes[name].frozen = true
	s.changed()
}

func (s *sim) thaw(name string) {
	n := s.nodes[name]
	n.frozen = false
	s.changed()
	delayed := n.delayed
	n.delayed = nil
	for _, do := range delayed {
		n.whenThawed(do)
	}
}

// cut blocks the connections from each of a to each of b.
func (s *sim) cut(a, b []string) {
	for _, x := range a {
		for _, y := range b {
			s.blocked[[2]string{x, y}] = true
		}
	}
	s.changed()
}

func (s *sim) heal() {
	clear(s.blocked)
	s.store.down = false
	s.changed()
}

// moved returns the sum of moves.
func (s *sim) moved() (n int) {
	for _, m := range s.moves {
		n += m
	}
	return n
}

// summary returns the state of each node, and what has happened since the last call.
func (s *sim) summary() string {
	var b strings.Builder
	for _, name := range s.names() {
		n := s.nodes[name]
		fmt.Fprintf(&b, "%s: %s", name, n.own)
		if n.frozen {
			b.WriteString(" (frozen)")
		}
		b.WriteByte('\n')
	}
	unserved := 0
	for shard := range s.shards {
		if s.now.Sub(s.served[shard]) > 2*simCheckEvery {
			unserved++
		}
	}
	fmt.Fprintf(&b, "moves %d, longest pause %d ms, unserved shards %d\n", s.moved(), s.worst.Milliseconds(), unserved)
	clear(s.moves)
	s.worst = 0
	return b.String()
}
