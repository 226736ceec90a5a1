package backup

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"footfall/actors"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/storage"
)

// Upgrade converts the state in a store to the present fold version. It writes the new state beside
// the old one, then makes nodes open the new one with one small write. It promises:
//
//  1. Nodes can open a complete state or none, whenever the upgrade is interrupted. Until the last
//     step it is the old one.
//  2. After a crash at any point, another Upgrade continues with the incomplete shards.
//  3. The new state of a shard is a checkpoint at the old one's log position, and also its base
//     snapshot, since this fold version cannot replay the log before that.
type Upgrade struct {
	store  store.UpgradeStore
	to     messages.Identity
	rules  *footfallv1.Rules
	shards []upgradeShard
	// step is called before each step; tests interrupt the upgrade there.
	step func(name string) error
}

// upgradeShard is a shard with a checkpoint in the old state.
type upgradeShard struct {
	id   int
	meta *footfallv1.CheckpointMeta
}

// CheckStopped fails while a node uses the store. A node on its own has locked
// its store, which then cannot be opened.
func CheckStopped(ctx context.Context, s store.CheckpointStore) error {
	leases, ok := s.(store.LeaseStore)
	if !ok {
		return nil
	}
	const leaseTime = 2 * time.Second // a little longer than that of nodes
	// The lease of a killed node ends by itself; a running node renews it.
	for waited := false; ; waited = true {
		all, err := leases.Leases(ctx)
		if err != nil {
			return err
		}
		var held *messages.Lease
		for i := range all {
			if all[i].Left > 0 {
				held = &all[i]
			}
		}
		switch {
		case held == nil:
			return nil
		case waited:
			return fmt.Errorf("node %s is running: stop all nodes of the cluster, then run the command again", held.Member)
		}
		select {
		case <-time.After(min(held.Left+10*time.Millisecond, leaseTime)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// NewUpgrade prepares the upgrade of a store, which must have the previous fold version.
func NewUpgrade(ctx context.Context, s store.UpgradeStore) (*Upgrade, error) {
	if err := CheckStopped(ctx, s); err != nil {
		return nil, err
	}
	id, _, err := s.Identity(ctx)
	if err != nil {
		return nil, err
	}
	loc, err := time.LoadLocation(id.Timezone)
	if err != nil {
		return nil, err
	}
	u := &Upgrade{store: s, to: storage.Identity(id.Shards, loc, id.Currency), rules: actors.DefaultRules(loc), step: func(string) error { return nil }}
	for shard := range id.Shards {
		meta, err := s.OldMeta(ctx, shard)
		if err != nil {
			return nil, err
		}
		if meta == nil {
			continue // the new version folds its log from the beginning
		}
		u.shards = append(u.shards, upgradeShard{shard, meta})
		// An interrupted upgrade has drawn the key of erased customers already.
		if base, err := u.converted(ctx, u.shards[len(u.shards)-1]); err != nil {
			return nil, err
		} else if base != nil {
			u.rules = base.GetRules()
		}
	}
	return u, nil
}

// Customers returns the number of customers in the old state.
func (u *Upgrade) Customers() (n uint64) {
	for _, s := range u.shards {
		n += s.meta.GetCustomers()
	}
	return n
}

// Estimate is what an upgrade will need.
type Estimate struct {
	// Customers is the number of customers that are not converted yet.
	Customers uint64
	Time      time.Duration
	// Bytes is the space that the new state takes, Free the space that there is; -1 if the store
	// cannot know.
	Bytes, Free int64
}

// Estimate converts some customers to measure how long the rest will take. They are converted again later.
func (u *Upgrade) Estimate(ctx context.Context) (Estimate, error) {
	var (
		out                 Estimate
		sampled, from, into atomic.Int64
		left                []upgradeShard
	)
	for _, s := range u.shards {
		base, err := u.converted(ctx, s)
		if err != nil {
			return out, err
		}
		if base == nil {
			out.Customers += s.meta.GetCustomers()
			left = append(left, s)
		}
	}
	began := time.Now()
	err := u.each(ctx, left[:min(len(left), workers())], func(ctx context.Context, s upgradeShard) error {
		epoch, err := u.begin(ctx, s)
		if err != nil {
			return err
		}
		chunk, err := u.store.ScanOld(ctx, s.id, "", scanBytes)
		if err != nil {
			return err
		}
		converted, _, err := convert(chunk)
		if err != nil {
			return err
		}
		for i := range chunk {
			from.Add(int64(len(chunk[i].Value)))
			into.Add(int64(len(converted[i].Value)))
		}
		sampled.Add(int64(len(chunk)))
		if err := u.write(ctx, s.id, epoch, incomplete(), converted); err != nil {
			return err
		}
		return u.store.SnapshotBase(ctx, s.id, epoch)
	})
	if err != nil {
		return out, err
	}
	old, free, err := u.store.Space(ctx)
	if err != nil {
		return out, err
	}
	out.Free = free
	if n := sampled.Load(); n > 0 {
		// A million customers took 1.6 times as long as the sample says, since the store also compacts.
		const compaction = 1.5
		out.Time = time.Duration(compaction * float64(time.Since(began)) * float64(out.Customers) / float64(n))
		// The customers are there twice: in the checkpoint and in the base snapshot.
		share := float64(out.Customers) / float64(max(u.Customers(), 1))
		out.Bytes = int64(2 * share * float64(old) * float64(into.Load()) / float64(from.Load()))
	}
	return out, nil
}

// Run converts all shards, makes nodes open the new state, and returns its number of customers. It
// calls progress, one call at a time, with the number of old customers that are converted.
func (u *Upgrade) Run(ctx context.Context, now time.Time, progress func(customers uint64)) (customers uint64, err error) {
	var (
		mu        sync.Mutex
		converted uint64
	)
	done := func(n int) {
		mu.Lock()
		defer mu.Unlock()
		converted += uint64(n)
		progress(converted)
	}
	err = u.each(ctx, u.shards, func(ctx context.Context, s upgradeShard) error { return u.convert(ctx, s, done) })
	if err != nil {
		return 0, err
	}
	for _, s := range u.shards {
		if s.meta, err = u.store.OldMeta(ctx, s.id); err != nil {
			return 0, err
		}
		base, err := u.converted(ctx, s)
		if err == nil && base == nil {
			err = fmt.Errorf("shard %d: a node of the old version has changed it: stop all nodes", s.id)
		}
		if err != nil {
			return 0, err
		}
		customers += base.GetCustomers()
	}
	if err := u.step("switch"); err != nil {
		return 0, err
	}
	return customers, u.store.Switch(ctx, u.to, now)
}

func workers() int { return max(2, runtime.GOMAXPROCS(0)) }

// each calls do for several shards at a time.
func (u *Upgrade) each(ctx context.Context, shards []upgradeShard, do func(context.Context, upgradeShard) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(workers())
	for _, s := range shards {
		g.Go(func() error {
			if err := do(ctx, s); err != nil {
				return fmt.Errorf("shard %d: %w", s.id, err)
			}
			return nil
		})
	}
	return g.Wait()
}

// converted returns the meta of a shard's new state; nil while that is incomplete. Its base snapshot,
// which is written last, has the old checkpoint's log position.
func (u *Upgrade) converted(ctx context.Context, s upgradeShard) (*footfallv1.CheckpointMeta, error) {
	_, base, err := u.store.Base(ctx, s.id)
	if err != nil || base.GetNextOffset() != s.meta.GetNextOffset() || base.GetSum() != s.meta.GetSum() {
		return nil, err
	}
	return base, nil
}

// begin acquires a shard and deletes what an interrupted upgrade has left of it.
func (u *Upgrade) begin(ctx context.Context, s upgradeShard) (epoch uint64, err error) {
	if err := u.step("begin"); err != nil {
		return 0, err
	}
	if epoch, err = u.store.Acquire(ctx, s.id, owner); err != nil {
		return 0, err
	}
	return epoch, u.store.Clear(ctx, s.id, epoch)
}

func (u *Upgrade) convert(ctx context.Context, s upgradeShard, done func(customers int)) error {
	if base, err := u.converted(ctx, s); err != nil || base != nil {
		done(int(s.meta.GetCustomers()))
		return err
	}
	epoch, err := u.begin(ctx, s)
	if err != nil {
		return err
	}
	var (
		newest int64
		kept   uint64
	)
	for after := ""; ; {
		chunk, err := u.store.ScanOld(ctx, s.id, after, scanBytes)
		if err != nil {
			return err
		}
		if len(chunk) == 0 {
			break
		}
		after = chunk[len(chunk)-1].ID
		converted, last, err := convert(chunk)
		if err != nil {
			return err
		}
		newest = max(newest, last)
		n, err := actors.CountCustomers(converted)
		if err != nil {
			return err
		}
		kept += n
		if err := u.write(ctx, s.id, epoch, incomplete(), converted); err != nil {
			return err
		}
		done(len(chunk))
	}
	if err := u.write(ctx, s.id, epoch, actors.UpgradedMeta(s.meta, u.rules, newest, kept), nil); err != nil {
		return err
	}
	if err := u.step("snapshot"); err != nil {
		return err
	}
	if err := u.store.SnapshotBase(ctx, s.id, epoch); err != nil {
		return err
	}
	return u.store.Release(ctx, s.id, epoch)
}

func (u *Upgrade) write(ctx context.Context, shard int, epoch uint64, meta *footfallv1.CheckpointMeta, customers []messages.CustomerRecord) error {
	if err := u.step("write"); err != nil {
		return err
	}
	return u.store.Checkpoint(ctx, &messages.Checkpoint{Shard: shard, Epoch: epoch, Meta: meta, Customers: customers})
}

// convert converts some customers and returns the time of their newest event.
func convert(chunk []messages.CustomerRecord) (out []messages.CustomerRecord, newest int64, err error) {
	out = make([]messages.CustomerRecord, len(chunk))
	for i, c := range chunk {
		var last int64
		if out[i], last, err = actors.Upgraded(c); err != nil {
			return nil, 0, err
		}
		newest = max(newest, last)
	}
	return out, newest, nil
}
