// Package postgresstore keeps the checkpoints of a cluster's shards, and the leases of its members,
// in one or more databases of PostgreSQL or a server that speaks its protocol and SQL. Its main
// type is [Store], which guarantees:
//
//  1. A checkpoint is written whole and durably, or not at all.
//  2. Only the shard's current epoch can write or read. Other epochs get *messages.StaleEpochError,
//     and epochs only grow. Each read checks the epoch in its statement, each write in its
//     transaction.
//  3. A shard can be acquired once it is released or the lease of its owner has lapsed by the
//     database's clock. Until then Acquire fails with *messages.HeldError.
//  4. A value that is read is the one that was written in that row, else the error is
//     *messages.CorruptError.
//  5. The number and size of dead letters are bounded. The store drops the oldest and counts them.
//     A dead letter that was dropped or removed does not come back.
//  6. A base snapshot is a copy of a whole checkpoint. A new one replaces the old one in one step.
//  7. The store retries a call after a lost connection, a restart or failover of the server, or a
//     conflict of transactions. When that fails for too long, the error is
//     *messages.UnavailableError. No attempt takes effect once a later call of the same epoch has.
//  8. No error and no log line contains a password.
//  9. Once a database has lost a confirmed write of an epoch, the reads and writes of that epoch
//     fail with *messages.StoreRegressedError.
//
// # Fenced writes
//
// A write is a transaction of two steps. The first step locks the shard's row and compares the
// epoch. The store sends the changes only after the answer, so a transaction with changes always
// holds the lock. When a connection is lost, there are three cases:
//
//   - The transaction did not get the lock. Then it never writes, because its changes are never
//     sent.
//   - It holds the lock. Then the next attempt waits for the lock until the database has committed
//     or rolled back.
//   - It has ended.
//
// So no attempt takes effect after a later one. Each checkpoint carries a random number, by which
// the next attempt sees whether the previous commit succeeded.
//
// The locks are row locks of PostgreSQL. Writes of transitions take FOR KEY SHARE, which allows a
// checkpoint at the same time. One transaction writes the transitions of many shards; it locks the
// shards' rows in order, so that two such transactions cannot deadlock. Checkpoints take FOR NO KEY
// UPDATE, one at a time. Acquire takes FOR UPDATE and waits for all others, and so does every
// retry. Acquire does not wait forever: it terminates the server processes that hold the row for an
// owner without a lease.
//
// Customers are sent as two arrays, which one INSERT ... ON CONFLICT unpacks. COPY into a temporary
// table followed by an INSERT was up to a third faster, but temporary tables are slow on some
// servers, and an ordinary table would double the bytes written.
//
// # Lost writes
//
// A database goes back in time when it fails over to a lagging replica, or is restored. Checkpoints
// are incremental, so writing the next one on top of an older one would lose the changes between
// them. The store prevents that:
//
//  1. It numbers the writes of each shard in two chains, and stores the number in the write's
//     transaction. The epoch's [grant] remembers the last confirmed numbers.
//  2. Every fenced read and write checks that the database has reached both numbers. The database
//     may be ahead, since a write that returned an error may have been committed.
//  3. After a failed check the owner acquires the shard again, loads the older checkpoint, and
//     replays the log.
//  4. Transitions, deliveries and values do not follow from the log. Acquire and Release write the
//     lost ones again from the grant's [journal], unless another node has acquired the shard since.
//
// Base snapshots and deletions of transitions are checked but not numbered: they depend on no
// earlier write, and their owner repeats them. Documents and removals of dead letters have no
// owner, so their loss is not detected.
//
// # Several databases
//
// Shard s is in database s mod n of the list, together with its owner's lease: each member renews
// its lease in every database, so that one transaction can compare lease and epoch. The number and
// order of the databases are fixed at creation.
//
// # Several hosts
//
// A URL may name several hosts of one database. The store uses the one that accepts writes, and
// stays with it until its connections fail or it becomes read-only.
//
// # Poolers
//
// A pooler in transaction mode, such as PgBouncer, runs each transaction on any of its connections
// to the server, and shares them with other clients. The store recognizes a pooler by the process
// ID of a new connection, which differs from pg_backend_pid(). Then it leaves nothing in the
// session: it prepares no statements, and begins each transaction, also for a single statement,
// with its timeouts and planner settings. A direct connection gets them once. The store uses no
// advisory locks, notifications or temporary tables.
//
// # Requirements on the server
//
// Commits must be durable; the store switches synchronous_commit on if it is off. They should
// survive a failover: see "Lost writes" for what happens if they do not. The store distinguishes a
// lost epoch from a later one with the same number, so two owners never write. The clocks of
// primary and standby must differ by less than the duration of a lease.
package postgresstore
