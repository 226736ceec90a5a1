-- The initial schema. Versions 1 to 10 belong to builds before the first release, and are refused.
--
-- Binary columns other than keys begin with a checksum: see checksum.go. IDs are bytes rather than
-- text, so that their order does not depend on the database's collation.

CREATE TABLE IF NOT EXISTS footfall_identity (
	name  text PRIMARY KEY,
	value text NOT NULL
);

-- A member holds a shard as long as the lease of the incarnation that acquired it lasts.
CREATE TABLE IF NOT EXISTS footfall_leases (
	member      text        PRIMARY KEY,
	incarnation text        NOT NULL,
	expires     timestamptz NOT NULL
);

CREATE TABLE IF NOT EXISTS footfall_shards (
	shard        int    PRIMARY KEY,
	epoch        bigint NOT NULL,
	-- A random number for each acquisition. It distinguishes two epochs with the same number, which
	-- can occur after a database has lost commits.
	token        bigint NOT NULL,
	-- The member that owns the shard and its incarnation; '' after a release.
	owner        text   NOT NULL,
	incarnation  text   NOT NULL DEFAULT '',
	-- The dead letters: count, size, number dropped, and the position after the last one written.
	dead_kept    bigint NOT NULL DEFAULT 0,
	dead_bytes   bigint NOT NULL DEFAULT 0,
	dead_dropped bigint NOT NULL DEFAULT 0,
	floor_offset bigint NOT NULL DEFAULT 0,
	floor_index  bigint NOT NULL DEFAULT 0,
	-- The generation of the last base snapshot that was started.
	generation   bigint NOT NULL DEFAULT 0
);

-- The number of the last write in each write chain of a shard: see grant.go.
CREATE TABLE IF NOT EXISTS footfall_writes (
	shard  int    NOT NULL,
	chain  int    NOT NULL,
	number bigint NOT NULL,
	PRIMARY KEY (shard, chain)
) WITH (fillfactor = 50);

CREATE TABLE IF NOT EXISTS footfall_checkpoints (
	shard    int    PRIMARY KEY,
	-- A random number for each write. A retry uses it to see whether the previous attempt committed.
	write_id bigint NOT NULL,
	meta     bytea  NOT NULL
) WITH (fillfactor = 30, toast_tuple_target = 8160);

-- Rows are updated often. Free space in each page lets PostgreSQL write the new version of a row
-- next to the old one. The store compresses the values. With the default toast_tuple_target,
-- PostgreSQL would try that again for each row over 2 KB, and then move the value to a second table.
CREATE TABLE IF NOT EXISTS footfall_customers (
	shard int   NOT NULL,
	id    bytea NOT NULL,
	value bytea NOT NULL,
	PRIMARY KEY (shard, id)
) WITH (fillfactor = 80, toast_tuple_target = 8160);

CREATE TABLE IF NOT EXISTS footfall_dead_letters (
	shard   int    NOT NULL,
	message bigint NOT NULL,
	event   bigint NOT NULL,
	body    bytea  NOT NULL,
	PRIMARY KEY (shard, message, event)
);

CREATE TABLE IF NOT EXISTS footfall_bases (
	shard      int    PRIMARY KEY,
	generation bigint NOT NULL,
	meta       bytea  NOT NULL
);

CREATE TABLE IF NOT EXISTS footfall_base_customers (
	shard      int    NOT NULL,
	generation bigint NOT NULL,
	id         bytea  NOT NULL,
	value      bytea  NOT NULL,
	PRIMARY KEY (shard, generation, id)
) WITH (toast_tuple_target = 8160);

-- Transitions into and out of audiences.
CREATE TABLE IF NOT EXISTS footfall_transitions (
	shard int    NOT NULL,
	seq   bigint NOT NULL,
	body  bytea  NOT NULL,
	PRIMARY KEY (shard, seq)
);

-- The position of each destination in the transitions of a shard.
CREATE TABLE IF NOT EXISTS footfall_deliveries (
	shard       int   NOT NULL,
	destination bytea NOT NULL,
	body        bytea NOT NULL,
	PRIMARY KEY (shard, destination)
) WITH (fillfactor = 50);

-- The times at which customers are due for audience evaluation, in Unix milliseconds.
CREATE TABLE IF NOT EXISTS footfall_due (
	shard int    NOT NULL,
	at    bigint NOT NULL,
	id    bytea  NOT NULL,
	PRIMARY KEY (shard, at, id)
);

-- Small named values of a shard.
CREATE TABLE IF NOT EXISTS footfall_values (
	shard int   NOT NULL,
	name  bytea NOT NULL,
	body  bytea NOT NULL,
	PRIMARY KEY (shard, name)
);

-- Documents that all nodes share, such as saved audiences and roll-outs. Only the first database
-- uses this table. Each change names the generation that it replaces.
CREATE TABLE IF NOT EXISTS footfall_documents (
	kind       text   NOT NULL,
	name       text   NOT NULL,
	generation bigint NOT NULL,
	-- The time of the change in Unix microseconds. It grows with each generation.
	changed    bigint NOT NULL,
	-- As in footfall_checkpoints.
	write_id   bigint NOT NULL,
	body       bytea  NOT NULL,
	PRIMARY KEY (kind, name)
);
