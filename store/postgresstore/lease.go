package postgresstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"footfall/messages"
)

// Acquire implements store.CheckpointWriter. The shard belongs to the incarnation that last renewed
// the owner's lease through this store. An owner without a lease keeps its shards until another
// member acquires them.
func (s *Store) Acquire(ctx context.Context, shard int, owner string) (epoch uint64, err error) {
	if owner == "" {
		return 0, fmt.Errorf("store shard %d: the owner has no name", shard)
	}
	s.mu.Lock()
	incarnation := s.incarnations[owner]
	s.mu.Unlock()
	token := rand.Int64N(1<<62) + 1
	last := s.grantOf(shard)
	var previous storedFence
	err = s.acquireTx(ctx, shard, owner, incarnation, func(ctx context.Context, tx pgx.Tx, row *shardRow, _ int) error {
		if row == nil {
			// If another member inserts the row first, lockShard waits for that member.
			if _, err := tx.Exec(ctx, `
				INSERT INTO footfall_shards (shard, epoch, token, owner) VALUES ($1, 0, 0, '')
				ON CONFLICT (shard) DO NOTHING`, shard); err != nil {
				return err
			}
			if row, err = lockShard(ctx, tx, shard, lockExclusive); err != nil {
				return err
			}
			if row == nil {
				return fmt.Errorf("store shard %d: its row was deleted", shard)
			}
		}
		if err := checkFree(ctx, tx, shard, owner, incarnation); err != nil {
			return err
		}
		if previous, err = s.restoreWrites(ctx, tx, shard, last); err != nil {
			return err
		}
		epoch = row.epoch + 1
		if last != nil {
			// Even if the database has lost epochs, calls of the last grant must not pass for new
			// ones.
			epoch = max(epoch, last.epoch+1)
		}
		_, err := tx.Exec(ctx, `
			UPDATE footfall_shards SET epoch = $2, token = $3, owner = $4, incarnation = $5 WHERE shard = $1`,
			shard, epoch, token, owner, incarnation)
		return err
	})
	if err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.grants[shard]; g == nil || g.epoch < epoch {
		s.grants[shard] = newGrant(epoch, token, previous)
	}
	return epoch, nil
}

// checkFree fails with *messages.HeldError if another member, or another incarnation of this
// one, holds the shard. It locks the lapsed lease of the previous owner until the transaction ends.
// So if that owner renews its lease, it sees afterwards that it has lost the shard.
func checkFree(ctx context.Context, tx pgx.Tx, shard int, member, incarnation string) error {
	var owner, holder string
	var epoch uint64
	err := tx.QueryRow(ctx, `SELECT owner, incarnation, epoch FROM footfall_shards WHERE shard = $1`, shard).Scan(&owner, &holder, &epoch)
	if err != nil || owner == "" || owner == member && holder == incarnation {
		return err
	}
	var left time.Duration
	err = tx.QueryRow(ctx, `
		SELECT expires - clock_timestamp() FROM footfall_leases WHERE member = $1 AND incarnation = $2 FOR SHARE`,
		owner, holder).Scan(&left)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	if err == nil && left > 0 {
		return &messages.HeldError{Shard: shard, Owner: owner, Epoch: epoch, For: left}
	}
	return err
}

const release = `UPDATE footfall_shards SET owner = '', incarnation = '' WHERE shard = $1`

// Release implements store.CheckpointWriter. It also releases a shard whose writes the database has
// lost, and restores the journal for the next owner first.
func (s *Store) Release(ctx context.Context, shard int, epoch uint64) error {
	f := s.newFence(shard, epoch)
	var refused error
	err := s.inTx(ctx, shard, lockExclusive, func(ctx context.Context, tx pgx.Tx, row *shardRow, _ int) error {
		if row == nil {
			return f.checkEpoch(storedFence{})
		}
		stored, err := s.restoreWrites(ctx, tx, shard, f.grant)
		if err != nil {
			return err
		}
		if refused = f.checkEpoch(stored); refused != nil {
			return nil // commit the restored writes
		}
		_, err = tx.Exec(ctx, release, shard)
		return err
	})
	return cmp.Or(err, refused)
}

// Renew implements store.LeaseStore. It also renews a lease that has lapsed. Call Owned afterwards
// to see which shards other members have acquired meanwhile.
func (s *Store) Renew(ctx context.Context, member, incarnation string, ttl time.Duration) (lasts []time.Duration, err error) {
	if member == "" || incarnation == "" {
		return nil, errors.New("store: a lease needs the name of a member and an incarnation")
	}
	if ttl < time.Millisecond {
		return nil, fmt.Errorf("store: a lease of %s is too short: give 1 ms or more", ttl)
	}
	s.mu.Lock()
	fresh := s.incarnations[member] != incarnation
	s.incarnations[member] = incarnation
	s.mu.Unlock()

	called := time.Now()
	lasts = make([]time.Duration, len(s.databases))
	errs := make([]error, len(s.databases))
	var wg sync.WaitGroup
	for i, db := range s.databases {
		wg.Go(func() {
			var sent time.Time
			// An attempt that hangs must leave time for another one before the lease ends.
			errs[i] = db.retryWithin(ctx, db.lease, max(ttl/3, minTimeout), max(ttl, minRetryFor), func(ctx context.Context, conn *connection, _ int) error {
				sent = time.Now()
				return renew(ctx, conn, member, incarnation, ttl, fresh)
			})
			if errs[i] == nil {
				// The database's clock was read after sent.
				lasts[i] = sent.Sub(called) + ttl
			}
		})
	}
	wg.Wait()
	return lasts, errors.Join(errs...)
}

// The minimum time for one attempt of a renewal, and for all of them. They may exceed a short
// lease, since a late renewal is useful, too.
const (
	minTimeout  = 500 * time.Millisecond
	minRetryFor = 5 * time.Second
)

// deleteAfter is the time after which the lapsed lease of a missing member is deleted.
const deleteAfter = "7 days"

func renew(ctx context.Context, conn *connection, member, incarnation string, ttl time.Duration, fresh bool) error {
	if fresh {
		if _, err := conn.Exec(ctx, `DELETE FROM footfall_leases WHERE expires < clock_timestamp() - interval '`+deleteAfter+`'`); err != nil {
			return err
		}
	}
	for {
		tag, err := conn.Exec(ctx, `
			INSERT INTO footfall_leases (member, incarnation, expires) VALUES ($1, $2, clock_timestamp() + $3::interval)
			ON CONFLICT (member) DO UPDATE SET incarnation = excluded.incarnation, expires = excluded.expires
			WHERE footfall_leases.incarnation = excluded.incarnation OR footfall_leases.expires <= clock_timestamp()`,
			member, incarnation, ttl)
		if err != nil || tag.RowsAffected() == 1 {
			return err
		}
		held := messages.LeaseHeldError{Member: member}
		err = conn.QueryRow(ctx, `SELECT incarnation, expires - clock_timestamp() FROM footfall_leases WHERE member = $1`, member).
			Scan(&held.Incarnation, &held.For)
		switch {
		case errors.Is(err, pgx.ErrNoRows): // its holder has just given it up
		case err != nil:
			return err
		case held.For > 0 && held.Incarnation != incarnation:
			return &held
		}
	}
}

// GiveUp implements store.LeaseStore.
func (s *Store) GiveUp(ctx context.Context, member, incarnation string) error {
	var errs []error
	for _, db := range s.databases {
		errs = append(errs, db.retry(ctx, db.lease, func(ctx context.Context, conn *connection, _ int) error {
			_, err := conn.Exec(ctx, `
				UPDATE footfall_leases SET incarnation = '', expires = clock_timestamp() WHERE member = $1 AND incarnation = $2`, member, incarnation)
			return err
		}))
	}
	return errors.Join(errs...)
}

// Leases implements store.LeaseStore. It reads the first database. Leases that lapsed more than 7
// days ago may be missing.
func (s *Store) Leases(ctx context.Context) (leases []messages.Lease, err error) {
	db := s.databases[0]
	err = db.retry(ctx, db.lease, func(ctx context.Context, conn *connection, _ int) error {
		rows, err := conn.Query(ctx, `SELECT member, incarnation, expires - clock_timestamp() FROM footfall_leases ORDER BY member`)
		if err != nil {
			return err
		}
		leases, err = pgx.CollectRows(rows, pgx.RowToStructByPos[messages.Lease])
		return err
	})
	return leases, err
}
