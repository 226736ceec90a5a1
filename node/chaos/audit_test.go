package chaos

import (
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/messages/footfallv1"
)

// auditTriggers make the database record which process acquires a shard and which one writes a
// checkpoint, in the same transaction and under the lock of the shard's row: for each shard, the
// order of n is the order of commits.
const auditTriggers = `
CREATE TABLE chaos_audit (
	n bigserial PRIMARY KEY, what text, shard int, epoch bigint, owner text, writer text, meta bytea);

CREATE FUNCTION chaos_acquired() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	INSERT INTO chaos_audit (what, shard, epoch, owner, writer)
	VALUES ('acquire', NEW.shard, NEW.epoch, NEW.owner, current_setting('application_name'));
	RETURN NULL;
END $$;
CREATE TRIGGER chaos_acquired AFTER UPDATE ON footfall_shards FOR EACH ROW
	WHEN (NEW.epoch IS DISTINCT FROM OLD.epoch) EXECUTE FUNCTION chaos_acquired();

CREATE FUNCTION chaos_saved() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	INSERT INTO chaos_audit (what, shard, epoch, owner, writer, meta)
	SELECT 'checkpoint', NEW.shard, s.epoch, s.owner, current_setting('application_name'), NEW.meta
	FROM footfall_shards s WHERE s.shard = NEW.shard;
	RETURN NULL;
END $$;
CREATE TRIGGER chaos_saved AFTER INSERT OR UPDATE ON footfall_checkpoints FOR EACH ROW EXECUTE FUNCTION chaos_saved();

INSERT INTO chaos_audit (what, shard, epoch, owner, writer) SELECT 'before', shard, epoch, owner, '' FROM footfall_shards;
`

// audit starts to record acquisitions and checkpoints. A node must have created the tables.
func (c *cluster) audit() {
	c.t.Helper()
	conn, err := pgx.Connect(c.t.Context(), c.StoreURL)
	require.NoError(c.t, err)
	defer func() { require.NoError(c.t, conn.Close(c.t.Context())) }()
	_, err = conn.Exec(c.t.Context(), auditTriggers, pgx.QueryExecModeSimpleProtocol)
	require.NoError(c.t, err)
}

// checkFence checks the records of audit: the database has never accepted a checkpoint of a
// previous owner. Each acquisition increments the shard's epoch, the process that acquired the
// epoch wrote all its checkpoints, and neither their position nor their number of events ever
// decreases.
func (c *cluster) checkFence() {
	t := c.t
	t.Helper()
	conn, err := pgx.Connect(t.Context(), c.StoreURL)
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(t.Context())) }()
	rows, err := conn.Query(t.Context(), `SELECT n, what, shard, epoch, owner, writer, meta FROM chaos_audit ORDER BY n`)
	require.NoError(t, err)
	type shard struct {
		epoch              uint64
		owner              string // a process, such as "n1.4"
		next, events, read uint64
	}
	var (
		state                  [shards]shard
		n                      int64
		id                     int
		what, owner, writer    string
		epoch                  uint64
		meta                   []byte
		acquisitions, accepted int
	)
	_, err = pgx.ForEachRow(rows, []any{&n, &what, &id, &epoch, &owner, &writer, &meta}, func() error {
		s := &state[id]
		switch what {
		case "before":
			s.epoch = epoch
		case "acquire":
			acquisitions++
			require.Equal(t, s.epoch+1, epoch, "shard %d", id)
			require.Equal(t, owner, nodeOf(writer), "shard %d, epoch %d", id, epoch)
			s.epoch, s.owner = epoch, writer
		case "checkpoint":
			accepted++
			require.Equal(t, s.epoch, epoch, "shard %d", id)
			if s.owner != "" {
				require.Equal(t, s.owner, writer, "shard %d, epoch %d: another process wrote a checkpoint", id, epoch)
			}
			const checksum = 4 // bytes
			var m footfallv1.CheckpointMeta
			require.NoError(t, proto.Unmarshal(meta[checksum:], &m))
			require.LessOrEqual(t, s.next, m.GetNextOffset(), "shard %d, epoch %d: the position decreased", id, epoch)
			require.LessOrEqual(t, s.events, m.GetEvents(), "shard %d, epoch %d: the number of events decreased", id, epoch)
			require.LessOrEqual(t, s.read, m.GetEpochRead(), "shard %d, epoch %d", id, epoch)
			require.LessOrEqual(t, m.GetEpochRead(), epoch, "shard %d, epoch %d: the checkpoint has read a later epoch", id, epoch)
			s.next, s.events, s.read = m.GetNextOffset(), m.GetEvents(), m.GetEpochRead()
		}
		return nil
	})
	require.NoError(t, err)
	require.NotZero(t, accepted)
	t.Logf("%d acquisitions, %d checkpoints, all written by the shard's owner", acquisitions, accepted)
}

// nodeOf returns the name of a process's node: "n1" for "n1.4".
func nodeOf(writer string) string {
	name, _, _ := strings.Cut(writer, ".")
	return name
}
