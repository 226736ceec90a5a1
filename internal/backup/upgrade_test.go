package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"footfall/actors"
	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/storage"
)

// testdata/version-1.tar.gz has the data of a node of version 0.1.0, written by that version: the
// folders log and store, the same state as dumps of two databases, and what the node answered about
// each customer (customers.json). Among the customers are some with refunds, with a profile, erased,
// with 150 orders on a day, and with 300 days.

// oldData unpacks that archive and returns the folder.
func oldData(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	out, err := exec.CommandContext(t.Context(), "tar", "-xzf", "testdata/version-1.tar.gz", "-C", dir).CombinedOutput()
	require.NoError(t, err, string(out))
	return dir
}

// oldCustomer is an entry of customers.json.
type oldCustomer struct {
	Lifetime struct {
		Purchases    uint64
		ShoppingDays uint64 `json:"shopping_days"`
		Spend        string
		Last         string `json:"last_shopping_day"`
	}
	Scores []struct {
		Model   string
		Version string
		Value   float32
	}
	Attributes map[string]string
}

func oldCustomers(t *testing.T, dir string) (out map[string]oldCustomer) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, "customers.json"))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(b, &out))
	return out
}

// eachStore runs a test on the old state in a folder, and in two databases. The options open the store.
func eachStore(t *testing.T, test func(t *testing.T, dir string, o storage.Options)) {
	t.Helper()
	t.Run("folder", func(t *testing.T) {
		dir := oldData(t)
		test(t, dir, storage.Options{StoreDir: filepath.Join(dir, "store")})
	})
	t.Run("databases", func(t *testing.T) {
		dir := oldData(t)
		server := local.TestPostgres(t, local.PostgresOptions{Unsynced: true})
		var o storage.Options
		for i := range 2 {
			url, err := server.CreateDatabase(t.Context(), fmt.Sprint("old", i))
			require.NoError(t, err)
			dump, err := os.ReadFile(filepath.Join(dir, fmt.Sprintf("database-%d.sql", i)))
			require.NoError(t, err)
			conn, err := pgx.Connect(t.Context(), url)
			require.NoError(t, err)
			_, err = conn.Exec(t.Context(), string(dump), pgx.QueryExecModeSimpleProtocol)
			require.NoError(t, err)
			require.NoError(t, conn.Close(t.Context()))
			o.Databases = append(o.Databases, url)
		}
		test(t, dir, o)
	})
}

func openOld(t *testing.T, o storage.Options) store.UpgradeStore {
	t.Helper()
	s, err := storage.OpenForUpgrade(o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func newYork(t *testing.T) *time.Location {
	t.Helper()
	loc, err := time.LoadLocation("America/New_York")
	require.NoError(t, err)
	return loc
}

// openNew opens log and store like a node does.
func openNew(t *testing.T, dir string, o storage.Options) (*storage.Storage, error) {
	t.Helper()
	o.LogDir, o.Identity = filepath.Join(dir, "log"), storage.Identity(4, newYork(t), "USD")
	return storage.Open(o)
}

// oldState reads the old state. It must never change.
func oldState(t *testing.T, s store.UpgradeStore) (out []string) {
	t.Helper()
	for shard := range 4 {
		m, err := s.OldMeta(t.Context(), shard)
		require.NoError(t, err)
		out = append(out, fmt.Sprint(shard, m))
		customers, err := s.ScanOld(t.Context(), shard, "", 1<<30)
		require.NoError(t, err)
		for _, c := range customers {
			out = append(out, fmt.Sprintf("%d %s %x", shard, c.ID, c.Value))
		}
	}
	return out
}

func upgrade(ctx context.Context, s store.UpgradeStore, now time.Time) (customers uint64, err error) {
	u, err := NewUpgrade(ctx, s)
	if err != nil {
		return 0, err
	}
	if _, err := u.Estimate(ctx); err != nil {
		return 0, err
	}
	return u.Run(ctx, now, func(uint64) {})
}

// requireUpgraded opens the new state and compares it with its log, and with the answers of the old node.
func requireUpgraded(t *testing.T, dir string, o storage.Options) {
	t.Helper()
	data, err := openNew(t, dir, o)
	require.NoError(t, err)
	defer func() { require.NoError(t, data.Close()) }()
	found := map[string]bool{}
	want := oldCustomers(t, dir)
	for shard := range 4 {
		_, epoch, err := data.Store.Owner(t.Context(), shard)
		require.NoError(t, err)
		v, err := actors.VerifyShard(t.Context(), actors.Config{Node: "test", Shards: 4, Location: newYork(t), Currency: "USD", Clock: footfallv1.ClockMode_CLOCK_MODE_DRIVEN}, shard, epoch, data.Log, data.Store)
		require.NoError(t, err)
		require.Empty(t, v.Differences)
		customers, err := data.Store.Scan(t.Context(), shard, epoch, "", 1<<30)
		require.NoError(t, err)
		meta, err := data.Store.Load(t.Context(), shard, epoch)
		require.NoError(t, err)
		require.EqualValues(t, len(customers), meta.GetCustomers())
		require.Equal(t, "2017-08-27", meta.GetLastTick())
		require.Len(t, meta.GetModels(), 4)
		require.Equal(t, "1990-01-01", meta.GetRules().GetEarliestDate())
		var newest int64
		for _, c := range customers {
			rec, err := behavior.Load(c.Value[2+32*int(c.Value[1]):])
			require.NoError(t, err)
			have := rec.Lifetime()
			newest = max(newest, have.LastEvent)
			old, ok := want[c.ID]
			if !ok {
				require.Equal(t, "erased", c.ID)
				continue
			}
			require.Equal(t, old.Lifetime.Purchases, have.Purchases, c.ID)
			require.Equal(t, old.Lifetime.ShoppingDays, have.ShoppingDays, c.ID)
			require.Len(t, old.Scores, int(c.Value[1]), c.ID)
			found[c.ID] = true
		}
		require.Equal(t, newest, meta.GetNewestEvent())
	}
	for id := range want {
		require.True(t, found[id], id)
	}
}

// The upgraded state matches the log and what the old node answered. The old state can return until it is deleted.
func TestUpgrade(t *testing.T) {
	eachStore(t, func(t *testing.T, dir string, o storage.Options) {
		now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
		_, err := openNew(t, dir, o)
		var other *messages.IdentityError
		require.ErrorAs(t, err, &other, "a node must not open the old state")
		require.Equal(t, "1", other.Have)

		s := openOld(t, o)
		before := oldState(t, s)
		require.Len(t, before, 4+31)
		if leases, ok := s.(store.LeaseStore); ok {
			_, err = leases.Renew(t.Context(), "node-a", "1", time.Minute)
			require.NoError(t, err)
			_, err = upgrade(t.Context(), s, now)
			require.EqualError(t, err, "node node-a is running: stop all nodes of the cluster, then run the command again")
			var held *messages.LeaseHeldError
			require.ErrorAs(t, s.Switch(t.Context(), storage.Identity(4, newYork(t), "USD"), now), &held)
			require.NoError(t, leases.GiveUp(t.Context(), "node-a", "1"))
		}
		customers, err := upgrade(t.Context(), s, now)
		require.NoError(t, err)
		id, upgraded, err := s.Identity(t.Context())
		require.NoError(t, err)
		require.Equal(t, storage.Identity(4, newYork(t), "USD"), id)
		require.Equal(t, now, upgraded)
		require.LessOrEqual(t, customers, uint64(31))
		needed, err := s.NeededFrom(t.Context(), 0)
		require.NoError(t, err)
		require.NoError(t, s.Close())
		requireUpgraded(t, dir, o)

		s = openOld(t, o)
		require.Equal(t, before, oldState(t, s))
		require.NoError(t, s.SwitchBack(t.Context()))
		id, upgraded, err = s.Identity(t.Context())
		require.NoError(t, err)
		require.Equal(t, 1, id.FoldVersion)
		require.Zero(t, upgraded)
		require.Equal(t, before, oldState(t, s))
		require.NoError(t, s.SwitchBack(t.Context()), "once more changes nothing")

		_, err = upgrade(t.Context(), s, now)
		require.NoError(t, err)
		require.NoError(t, s.Close())
		data, err := openNew(t, dir, o)
		require.NoError(t, err)
		retain := func() (trimmed, generation uint64) {
			_, epoch, err := data.Store.Owner(t.Context(), 0)
			require.NoError(t, err)
			trimmed, err = data.Retain(t.Context(), 0, epoch, math.MaxUint64, store.Retention{MaxAge: time.Nanosecond}, time.Now().Add(time.Hour))
			require.NoError(t, err)
			generation, _, err = data.Store.Base(t.Context(), 0)
			require.NoError(t, err)
			return trimmed, generation
		}
		first, err := firstRecord(nil)
		require.NoError(t, err)
		require.NoError(t, data.Log.Append(t.Context(), 0, []messages.Record{first}))
		trimmed, generation := retain()
		require.Zero(t, trimmed, "the old state needs the log")
		_, again := retain()
		require.Equal(t, generation, again, "new base snapshots would not change that")

		deleted, err := data.DeleteOldState(t.Context(), now.Add(7*24*time.Hour-time.Second))
		require.NoError(t, err)
		require.False(t, deleted)
		deleted, err = data.DeleteOldState(t.Context(), now.Add(7*24*time.Hour))
		require.NoError(t, err)
		require.True(t, deleted)
		trimmed, _ = retain()
		require.Positive(t, trimmed)
		require.NoError(t, data.Close())
		requireUpgraded(t, dir, o)

		s = openOld(t, o)
		require.Len(t, oldState(t, s), 4)
		require.ErrorIs(t, s.SwitchBack(t.Context()), store.ErrNoOldState)
		after, err := s.NeededFrom(t.Context(), 0)
		require.NoError(t, err)
		require.Greater(t, after, needed, "the log had to reach back to the old base snapshot")
	})
}

// upgradeKey is the environment variable that makes the test binary run an upgrade. It has the options
// of the store, and the number of the step at which the process kills itself.
const upgradeKey = "BACKUP_TEST_UPGRADE"

type killedUpgrade struct {
	Store storage.Options
	Step  int64
}

func upgradeUntilKilled(config string) error {
	var o killedUpgrade
	if err := json.Unmarshal([]byte(config), &o); err != nil {
		return err
	}
	s, err := storage.OpenForUpgrade(o.Store)
	if err != nil {
		return err
	}
	ctx := context.Background()
	u, err := NewUpgrade(ctx, s)
	if err != nil {
		return err
	}
	steps := make(chan struct{}, o.Step)
	u.step = func(string) error {
		select {
		case steps <- struct{}{}:
			return nil
		default:
			return syscall.Kill(os.Getpid(), syscall.SIGKILL)
		}
	}
	if _, err := u.Estimate(ctx); err != nil {
		return err
	}
	_, err = u.Run(ctx, time.Now(), func(uint64) {})
	return errors.Join(err, s.Close())
}

// An upgrade is killed at each of its steps in turn, and continues each time. Until the end nodes open the old state only,
// which does not change.
func TestKilledUpgrade(t *testing.T) {
	eachStore(t, func(t *testing.T, dir string, o storage.Options) {
		s := openOld(t, o)
		before := oldState(t, s)
		require.NoError(t, s.Close())
		kills := 0
		for step := int64(0); ; step++ {
			config, err := json.Marshal(killedUpgrade{o, step})
			require.NoError(t, err)
			cmd := exec.CommandContext(t.Context(), os.Args[0])
			cmd.Env = append(os.Environ(), upgradeKey+"="+string(config))
			out, err := cmd.CombinedOutput()
			s := openOld(t, o)
			require.Equal(t, before, oldState(t, s))
			id, _, idErr := s.Identity(t.Context())
			require.NoError(t, idErr)
			require.NoError(t, s.Close())
			if err == nil {
				require.Equal(t, behavior.FoldVersion, id.FoldVersion)
				break
			}
			var exit *exec.ExitError
			require.ErrorAs(t, err, &exit)
			require.Equal(t, syscall.SIGKILL, exit.Sys().(syscall.WaitStatus).Signal(), string(out))
			require.Equal(t, 1, id.FoldVersion)
			kills++
		}
		require.Greater(t, kills, 5)
		requireUpgraded(t, dir, o)
	})
}
