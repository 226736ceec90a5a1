package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"footfall/messages"
	"footfall/messages/health"
)

// Host runs the shards of this process. Its methods must not block. They are called by one
// goroutine; notify may be called from any.
type Host interface {
	// Acquire acquires and recovers a shard. notify is called with every state transition until the
	// next command.
	Acquire(shard int, notify func(messages.ShardChange))
	// Drain checkpoints and releases a shard, in whatever state it is: also while it is being
	// acquired, or after an acquisition that the store may have carried out although it failed.
	// epoch is the one under which it was acquired, 0 if that is not known. notify is called with
	// ShardIdle or ShardFailed.
	Drain(shard int, epoch uint64, notify func(messages.ShardChange))
	// Drop ends a shard without a write to the store.
	Drop(shard int)

	// CheckpointShard writes a checkpoint of a shard, Checkpointed returns the log position of the
	// last one.
	CheckpointShard(ctx context.Context, shard int) error
	Checkpointed(shard int) messages.LogPosition
	// Prepare prepares for taking over a shard, whose log is read from a position. Forget cancels
	// the preparation.
	Prepare(ctx context.Context, shard int, at messages.LogPosition) error
	Forget(shard int)
}

// Leases keeps this member's lease, by the clock of the store. It is safe for concurrent use.
type Leases interface {
	// Renew extends the lease to ttl from now. It returns how long it lasts in each database,
	// counted from the moment of the call; 0 if the renewal failed, for which err is the reason.
	// *messages.LeaseHeldError: another incarnation has the lease.
	Renew(ctx context.Context, member, incarnation string, ttl time.Duration) (lasts []time.Duration, err error)
	// Owned returns the epochs of the shards that the incarnation owns.
	Owned(ctx context.Context, member, incarnation string) (map[int]uint64, error)
	// Places returns the store's view of the members.
	Places(ctx context.Context) (PlacesRead, error)
}

// Gossip is the part of [Membership] that the reconciler needs.
type Gossip interface {
	Members() []Member
	Changed() <-chan struct{}
	SetState(MemberState)
	SetLogLost(bool)
	NotifyReleased(member string, shard int)
	Releases() <-chan int
	// PlacesChanged receives a signal when another member has changed the store's data about
	// members.
	PlacesChanged() <-chan struct{}
}

// ReconcilerConfig configures a [Reconciler].
type ReconcilerConfig struct {
	Ownership OwnershipConfig
	// Incarnation identifies this process among all processes that have used its name.
	Incarnation string
	// PlacesInterval is how often the store is asked for the places of members; 0 means 2 s.
	PlacesInterval time.Duration
	// Now must be monotonic, and should advance while the process is suspended.
	Now    func() time.Time
	Logger *slog.Logger
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
	// LogErr, if set, returns why this node cannot reach the log, or nil. It must not block.
	LogErr func() error
	// Observe, if set, is called by the loop with every event and its commands.
	Observe func(Event, []Command)
	// Offer, if set, offers a shard to its next owner and returns once that member is prepared.
	Offer func(ctx context.Context, shard int, at messages.LogPosition) error
}

const (
	// leaseTTL is how long a lease lasts, renewInterval how often it is renewed. On a busy machine,
	// one attempt may time out and another take as long.
	leaseTTL      = 1500 * time.Millisecond
	renewInterval = leaseTTL / 5
)

// NameTakenError reports that another process runs under this member's name: two nodes are
// configured with one name.
type NameTakenError struct {
	Member string
	// By identifies the other process: "at 10.0.0.7:7946".
	By string
}

func (e *NameTakenError) Error() string {
	return fmt.Sprintf("name_taken: another node is running under the name %q, %s: give each node a node.name of its own", e.Member, e.By)
}

// Reconciler is the loop that drives an [Ownership]: it feeds it with events and carries out its
// commands. Blocking calls run in their own goroutines and report back with events.
//
//	gossip ──► members ─┐                        ┌─► host: acquire, drain, drop
//	store ───► lease ───┤   queue    one loop    ├─► gossip: state, released shards
//	host ────► shards ──┼─────────► Ownership ───┤
//	ticker ─────────────┘                        └─► store: which shards are owned?
type Reconciler struct {
	cfg      ReconcilerConfig
	host     Host
	leases   Leases
	gossip   Gossip
	logger   *slog.Logger
	handOver handOvers

	wake     chan struct{} // the queue is not empty
	ready    chan struct{}
	placed   chan struct{} // the places of members have been read
	released chan struct{}
	done     sync.WaitGroup

	mu    sync.Mutex              // guards queue
	queue []func(context.Context) // for the loop to run

	state   sync.RWMutex // guards the fields below; only the loop writes them
	own     *Ownership
	changed chan struct{} // closed at every change
	counts  counts
}

// NewReconciler returns a reconciler; Run starts it.
func NewReconciler(cfg ReconcilerConfig, host Host, leases Leases, gossip Gossip) (*Reconciler, error) {
	var errs []error
	check := func(ok bool, text string) {
		if !ok {
			errs = append(errs, errors.New(text))
		}
	}
	check(cfg.Ownership.Name != "", "Ownership.Name is empty")
	check(cfg.Ownership.Shards > 0, "Ownership.Shards must be above 0")
	check(cfg.Incarnation != "", "Incarnation is empty")
	check(cfg.Now != nil, "Now is nil")
	if len(errs) > 0 {
		return nil, fmt.Errorf("cluster: %w", errors.Join(errs...))
	}
	if cfg.PlacesInterval == 0 {
		cfg.PlacesInterval = 2 * time.Second
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Reconciler{
		cfg: cfg, host: host, leases: leases, gossip: gossip, logger: cfg.Logger,
		handOver: handOvers{host: host, now: cfg.Now, offer: cfg.Offer},
		wake:     make(chan struct{}, 1), ready: make(chan struct{}), placed: make(chan struct{}), released: make(chan struct{}),
		own: NewOwnership(cfg.Ownership), changed: make(chan struct{}),
	}, nil
}

// Run reconciles until ctx is done, or until another process turns out to have the name:
// *NameTakenError. In the first case shards stay as they are, in the second they are dropped.
func (r *Reconciler) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	r.done.Go(func() { r.renew(ctx, cancel) })
	r.done.Go(func() { r.readPlaces(ctx) })
	r.loop(ctx)
	cancel(nil)
	r.done.Wait()
	if taken, ok := errors.AsType[*NameTakenError](context.Cause(ctx)); ok {
		r.step(ctx, LeaseLost{})
		return taken
	}
	return nil
}

// Ready reports that the node can serve shards now. Call it once.
func (r *Reconciler) Ready() {
	r.post(Ready{})
	close(r.ready)
}

// Drain hands over every shard. It returns once nothing is owned, or with the error of ctx.
func (r *Reconciler) Drain(ctx context.Context) error {
	r.post(DrainRequested{})
	select {
	case <-r.released:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// post adds an event to the queue of the loop. It is safe for concurrent use.
func (r *Reconciler) post(e Event) { r.postFunc(func(ctx context.Context) { r.step(ctx, e) }) }

func (r *Reconciler) postFunc(run func(context.Context)) {
	r.mu.Lock()
	r.queue = append(r.queue, run)
	r.mu.Unlock()
	signal(r.wake)
}

func (r *Reconciler) loop(ctx context.Context) {
	tick := time.NewTicker(TickInterval)
	defer tick.Stop()
	r.checkLog(ctx)
	r.step(ctx, MembersChanged{r.gossip.Members()})
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			r.checkLog(ctx)
			r.step(ctx, Ticked{})
		case <-r.gossip.Changed():
			r.step(ctx, MembersChanged{r.gossip.Members()})
		case shard := <-r.gossip.Releases():
			r.step(ctx, ReleasedByPeer{shard})
		case <-r.wake:
			r.mu.Lock()
			queue := r.queue
			r.queue = nil
			r.mu.Unlock()
			for _, run := range queue {
				run(ctx)
			}
		}
	}
}

// checkLog tells the ownership and the other members when this node loses or regains the log.
func (r *Reconciler) checkLog(ctx context.Context) {
	if lost := r.cfg.LogErr != nil && r.cfg.LogErr() != nil; lost != r.own.log.lost {
		r.gossip.SetLogLost(lost)
		r.step(ctx, LogChanged{lost})
	}
}

// step hands one event to the ownership and carries out the commands that follow.
func (r *Reconciler) step(ctx context.Context, e Event) {
	r.state.Lock()
	commands := r.own.Step(r.cfg.Now(), e)
	r.counts.count(e, commands)
	if _, tick := e.(Ticked); !tick || len(commands) > 0 {
		close(r.changed)
		r.changed = make(chan struct{})
	}
	r.state.Unlock()
	if r.cfg.Observe != nil {
		r.cfg.Observe(e, commands)
	}
	for _, c := range commands {
		r.do(ctx, c)
	}
}

func (r *Reconciler) do(ctx context.Context, c Command) {
	switch c := c.(type) {
	case Acquire:
		r.host.Acquire(c.Shard, r.notify(c.Shard, c.Term))
	case Drain:
		r.drain(ctx, c)
	case Drop:
		r.logger.Warn("shard dropped: another node has it", "shard", c.Shard)
		r.host.Drop(c.Shard)
	case Announce:
		r.logger.Info("this node changes its state", "state", c.State)
		r.gossip.SetState(c.State)
	case NotifyReleased:
		r.gossip.NotifyReleased(c.To, c.Shard)
	case ReadOwned:
		r.done.Go(func() { r.readOwned(c.Seq) })
	case LeaseLapsed:
		r.logger.Warn("lease lapsed: not answering as owner", "database", c.Database)
	case LeaseRestored:
		r.logger.Info("lease restored", "database", c.Database)
	case Released:
		r.logger.Info("this node owns no shard any more")
		close(r.released)
	}
}

// notify returns the function that reports the transitions of a term.
func (r *Reconciler) notify(shard int, term uint64) func(messages.ShardChange) {
	return func(c messages.ShardChange) { r.post(ShardChanged{shard, term, c}) }
}

// drain releases a shard. One that runs here is first offered to its next owner, while this node
// still serves it.
func (r *Reconciler) drain(ctx context.Context, c Drain) {
	if c.Epoch == 0 {
		r.host.Drain(c.Shard, 0, r.notify(c.Shard, c.Term))
		return
	}
	r.done.Go(func() {
		r.handOver.prepare(ctx, c.Shard)
		r.postFunc(func(context.Context) {
			if r.own.Term(c.Shard) == c.Term { // otherwise it was dropped meanwhile, and may have been acquired again
				r.host.Drain(c.Shard, c.Epoch, r.notify(c.Shard, c.Term))
			}
		})
	})
}

// renew keeps the lease, which a member without the role to own shards does not have: it has no
// place, either. It begins once the node can own shards: the others place shards on a member that
// has a lease. A call that hangs must leave time for another one before the lease ends.
func (r *Reconciler) renew(ctx context.Context, end context.CancelCauseFunc) {
	if r.cfg.Ownership.NoShards {
		return
	}
	for _, begun := range []chan struct{}{r.ready, r.placed} {
		select {
		case <-begun:
		case <-ctx.Done():
			return
		}
	}
	var had, failing bool
	var refused time.Time // since when another incarnation has the lease
	for {
		sent := r.cfg.Now()
		call, cancel := context.WithTimeout(ctx, leaseTTL*2/5)
		lasts, err := r.leases.Renew(call, r.cfg.Ownership.Name, r.cfg.Incarnation, leaseTTL)
		cancel()
		if ctx.Err() != nil {
			return
		}
		until := make([]time.Time, len(lasts))
		for i, d := range lasts {
			if d > 0 {
				until[i] = sent.Add(d)
				had, refused = true, time.Time{}
			}
		}
		if len(until) > 0 {
			r.post(LeaseRenewed{until})
		}
		var held *messages.LeaseHeldError
		wait := renewInterval - r.cfg.Now().Sub(sent)
		switch {
		case err == nil:
			failing = false
		case errors.As(err, &held):
			if refused.IsZero() {
				refused = sent
			}
			// The lease of a process that has ended lapses. One that took ours while we were
			// suspended, or keeps renewing, is alive.
			if had || r.cfg.Now().Sub(refused) > 3*leaseTTL {
				end(&NameTakenError{r.cfg.Ownership.Name, "incarnation " + held.Incarnation})
				return
			}
			wait = min(wait, held.For)
			r.logger.Info("waiting for the lease of an earlier process of this name", "incarnation", held.Incarnation, "for", held.For)
		default:
			if !failing {
				r.logger.Warn("lease not renewed; retrying", "error", err)
			}
			failing = true
			wait = min(wait, renewInterval/5)
		}
		if !sleep(ctx, max(wait, renewInterval/50)) {
			return
		}
	}
}

// readOwned answers a ReadOwned.
func (r *Reconciler) readOwned(seq uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), leaseTTL)
	defer cancel()
	owned, err := r.leases.Owned(ctx, r.cfg.Ownership.Name, r.cfg.Incarnation)
	switch {
	case err != nil:
		r.logger.Warn("owned shards not read", "error", err)
		owned = nil
	case owned == nil:
		owned = map[int]uint64{}
	}
	r.post(OwnedRead{seq, owned})
}

// readPlaces reads the places of members periodically, and at once when another member has changed
// them.
func (r *Reconciler) readPlaces(ctx context.Context) {
	tick := time.NewTicker(r.cfg.PlacesInterval)
	defer tick.Stop()
	var first sync.Once
	for {
		call, cancel := context.WithTimeout(ctx, r.cfg.PlacesInterval)
		read, err := r.leases.Places(call)
		cancel()
		r.cfg.Health.Report(ctx, health.Membership, "the places of members cannot be read", err)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			r.logger.Warn("places of members not read", "error", err)
		default:
			r.post(read)
			first.Do(func() { close(r.placed) })
		}
		select {
		case <-tick.C:
		case <-r.gossip.PlacesChanged():
		case <-ctx.Done():
			return
		}
	}
}

// sleep waits for d, and returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Locate returns where a shard is served now.
func (r *Reconciler) Locate(shard int) Location {
	now := r.cfg.Now()
	r.state.RLock()
	defer r.state.RUnlock()
	return r.own.Locate(shard, now)
}

// Wait returns once the shard is here or is not coming here, or with the error of ctx.
func (r *Reconciler) Wait(ctx context.Context, shard int) (Location, error) {
	for {
		now := r.cfg.Now()
		r.state.RLock()
		l, changed := r.own.Locate(shard, now), r.changed
		r.state.RUnlock()
		if l.Here || !l.Coming {
			return l, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return l, ctx.Err()
		}
	}
}

// Members returns all members in order of name. Stopped members have no addresses.
func (r *Reconciler) Members() []Member {
	r.state.RLock()
	defer r.state.RUnlock()
	return r.own.Members()
}

// State returns the state of this node.
func (r *Reconciler) State() MemberState {
	r.state.RLock()
	defer r.state.RUnlock()
	return r.own.State()
}

// CutOff reports whether this node cannot reach the log while another member can.
func (r *Reconciler) CutOff() bool {
	r.state.RLock()
	defer r.state.RUnlock()
	return r.own.CutOff()
}

// Owners returns the members that should own the shards, by shard, as this node sees it.
func (r *Reconciler) Owners() []string {
	r.state.RLock()
	defer r.state.RUnlock()
	return r.own.Owners()
}
