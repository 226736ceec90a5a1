package postgresstore

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Small customers are compressed, and large ones stay in their row, also in a base snapshot.
func TestCustomersAreStoredCompactly(t *testing.T) {
	addr := newDatabase(t)
	s := open(t, Options{}, addr)
	epoch, err := s.Acquire(t.Context(), 0, "a")
	require.NoError(t, err)
	small, large := bytes.Repeat([]byte("order 12"), 125), make([]byte, 6000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	require.NoError(t, s.Checkpoint(t.Context(), &messages.Checkpoint{
		Epoch: epoch, Meta: &footfallv1.CheckpointMeta{NextOffset: 1},
		Customers: []messages.CustomerRecord{{ID: "large", Value: large}, {ID: "small", Value: small}},
	}))
	require.NoError(t, s.SnapshotBase(t.Context(), 0, epoch))
	got, err := s.Get(t.Context(), 0, epoch, []string{"small", "large"})
	require.NoError(t, err)
	require.Equal(t, [][]byte{small, large}, got)

	conn, err := pgx.Connect(t.Context(), addr)
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(t.Context())) }()
	for _, table := range []string{"footfall_customers", "footfall_base_customers"} {
		var smallBytes, toastBytes int
		require.NoError(t, conn.QueryRow(t.Context(), `
			SELECT (SELECT pg_column_size(value) FROM `+table+` WHERE id = 'small'), pg_relation_size(reltoastrelid)
			FROM pg_class WHERE oid = $1::regclass`, table).Scan(&smallBytes, &toastBytes))
		require.Less(t, smallBytes, len(small)/10, table)
		require.Zero(t, toastBytes, table)
	}
}
