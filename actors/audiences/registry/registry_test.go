package registry_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/actors/audiences"
	"footfall/actors/audiences/registry"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store/pebblestore"
)

// node is a node with a registry.
type node struct {
	*registry.Registry
	set  *audiences.Set
	sets int
	reg  *prometheus.Registry
}

// flaky is a store that cannot be read for a while.
type flaky struct {
	registry.Store
	err error
}

func (f *flaky) Documents(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error) {
	if f.err != nil {
		return nil, f.err
	}
	return f.Store.Documents(ctx, kind)
}

func start(t *testing.T, store registry.Store, file string) *node {
	n := &node{reg: prometheus.NewRegistry()}
	n.Registry = registry.New(registry.Config{
		Store: store, File: file, Now: func() time.Time { return time.Unix(1, 0) }, Registry: n.reg, Logger: slog.New(slog.DiscardHandler),
		Set: func(s *audiences.Set) { n.set, n.sets = s, n.sets+1 },
	})
	return n
}

func (n *node) invalid(t *testing.T, source string) float64 {
	t.Helper()
	families, err := n.reg.Gather()
	require.NoError(t, err)
	for _, m := range families[0].GetMetric() {
		if m.GetLabel()[0].GetValue() == source {
			return m.GetGauge().GetValue()
		}
	}
	t.Fatal("no metric of ", source)
	return 0
}

func openStore(t *testing.T) *pebblestore.Store {
	s, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// TestSources checks which of several definitions counts, on two nodes with one store.
func TestSources(t *testing.T) {
	file := filepath.Join(t.TempDir(), "audiences.yaml")
	write := func(text string) { require.NoError(t, os.WriteFile(file, []byte(text), 0o600)) }
	write("audiences:\n  - {name: mine, where: purchases > 1}\n  - {name: first_order, where: purchases == 1}\n")
	store := openStore(t)
	a, b := start(t, store, file), start(t, store, file)
	require.Nil(t, a.List())
	require.NoError(t, a.Sync(t.Context()))
	require.NoError(t, b.Sync(t.Context()))
	require.Len(t, a.List(), len(audiences.Shipped())+1)
	require.Equal(t, registry.File, a.Get("first_order").GetSource())
	require.Equal(t, "day", a.Get("about_to_leave").GetPrecision())
	require.Equal(t, audiences.BasisForecast, a.Get("about_to_leave").GetBasis())
	require.Equal(t, "minute", a.Get("cart_abandoned").GetPrecision())
	require.NoError(t, a.Sync(t.Context()))
	require.Equal(t, 1, a.sets, "nothing has changed")

	saved, err := a.Save(t.Context(), &footfallv1.Audience{Name: "first_order", Title: "Newcomers", Where: "purchases == 1 && spend > 50"}, nil)
	require.NoError(t, err)
	require.Equal(t, registry.Saved, saved.GetSource())
	require.EqualValues(t, 1, saved.GetGeneration())
	require.EqualValues(t, 1, saved.GetChanged().GetSeconds())
	require.Equal(t, 2, a.sets)
	require.NoError(t, b.Sync(t.Context()))
	require.Equal(t, "Newcomers", b.Get("first_order").GetTitle())

	zero, one := uint64(0), uint64(1)
	_, err = b.Save(t.Context(), &footfallv1.Audience{Name: "first_order", Where: "purchases == 1"}, &zero)
	var other *messages.GenerationError
	require.ErrorAs(t, err, &other)
	saved, err = b.Save(t.Context(), &footfallv1.Audience{Name: "first_order", Where: "purchases == 1"}, &one)
	require.NoError(t, err)
	require.EqualValues(t, 2, saved.GetGeneration())

	require.NoError(t, a.Delete(t.Context(), "first_order"))
	require.NoError(t, a.Delete(t.Context(), "overdue"))
	require.NoError(t, b.Sync(t.Context()))
	require.Nil(t, b.Get("first_order"), "the mark also hides the definition of the file")
	require.Nil(t, b.Get("overdue"))
	saved, err = b.Save(t.Context(), &footfallv1.Audience{Name: "first_order"}, nil)
	require.NoError(t, err)
	require.Equal(t, registry.File, saved.GetSource())
	_, err = b.Save(t.Context(), &footfallv1.Audience{Name: "unknown"}, nil)
	require.EqualError(t, err, "where: must not be empty")
	_, err = b.Save(t.Context(), &footfallv1.Audience{Name: "typo", Where: "purchases >"}, nil)
	require.ErrorContains(t, err, "where: line 1, column 12: ")
}

// TestInvalidDefinitions checks that errors take no valid definition away, and that they are
// visible.
func TestInvalidDefinitions(t *testing.T) {
	file := filepath.Join(t.TempDir(), "audiences.yaml")
	write := func(text string) { require.NoError(t, os.WriteFile(file, []byte(text), 0o600)) }
	store := openStore(t)

	write("audiences: [{name: a, wehre: purchases > 1}]")
	n := start(t, store, file)
	require.ErrorContains(t, n.Sync(t.Context()), "field wehre not found")
	require.Nil(t, n.set, "nobody is decided by a shipped rule that the file may replace")

	write("audiences:\n  - {name: a, where: purchases > 1}\n  - {name: b, where: purchases > 2}")
	require.NoError(t, n.Sync(t.Context()))
	write("audiences:\n  - {name: a, where: purchases > }\n  - {name: b, where: purchases > 3}\n  - {name: c, where: purchases > }")
	require.NoError(t, n.Sync(t.Context()))
	require.Equal(t, "purchases > 1", n.Get("a").GetWhere(), "the last valid one")
	require.Contains(t, n.Get("a").GetError(), "where: line 1, column ")
	require.Equal(t, "purchases > 3", n.Get("b").GetWhere())
	require.Error(t, n.set.Of(audiences.KeyOf("c")).Err, "there is no valid one: nobody enters")
	require.EqualValues(t, 2, n.invalid(t, registry.File))
	require.Zero(t, n.invalid(t, registry.Saved))

	require.NoError(t, os.Remove(file))
	require.ErrorIs(t, n.Sync(t.Context()), os.ErrNotExist)
	require.Equal(t, "purchases > 3", n.Get("b").GetWhere())
	require.EqualValues(t, 3, n.invalid(t, registry.File))

	require.NoError(t, store.PutDocument(t.Context(), messages.AudienceDocument, "broken", 0, []byte("\xff")))
	write("")
	require.NoError(t, n.Sync(t.Context()))
	require.Contains(t, n.Get("broken").GetError(), "save it again")
	require.Nil(t, n.Get("b"))
	require.EqualValues(t, 1, n.invalid(t, registry.Saved))
	require.Positive(t, testutil.CollectAndCount(n.reg, "footfall_audiences_invalid"))
	_, err := n.Save(t.Context(), &footfallv1.Audience{Name: "broken", Where: "purchases > 9"}, nil)
	require.NoError(t, err)
	require.Zero(t, n.invalid(t, registry.Saved))
}

// TestReferences checks that no change leaves a rule with a cycle or an unknown audience in force.
func TestReferences(t *testing.T) {
	file := filepath.Join(t.TempDir(), "audiences.yaml")
	write := func(text string) { require.NoError(t, os.WriteFile(file, []byte(text), 0o600)) }
	write("audiences: [{name: base, where: purchases > 1}]")
	n := start(t, openStore(t), file)
	save := func(name, where string) error {
		_, err := n.Save(t.Context(), &footfallv1.Audience{Name: name, Where: where}, nil)
		return err
	}
	require.EqualError(t, save("top", `"bass" in audiences`), `where: line 1, column 1: there is no audience "bass"; did you mean base?`)
	require.NoError(t, save("top", `"base" in audiences && "overdue" in audiences`))
	require.Equal(t, "day", n.Get("top").GetPrecision())
	require.ErrorContains(t, save("base", `"top" in audiences`), "cannot depend on itself: base → top → base")
	require.EqualError(t, n.Delete(t.Context(), "base"), "name: base is used by top; change or delete these audiences first")

	write(`audiences: [{name: base, where: '"top" in audiences'}]`)
	require.NoError(t, n.Sync(t.Context()))
	require.Contains(t, n.Get("base").GetError(), "base → top → base")
	require.Equal(t, "purchases > 1", n.Get("base").GetWhere(), "the last valid rule")
	require.NoError(t, n.set.Of(audiences.KeyOf("top")).Err)

	write("")
	require.NoError(t, n.Sync(t.Context()))
	require.Contains(t, n.Get("top").GetError(), `there is no audience "base"`)
	require.Error(t, n.set.Of(audiences.KeyOf("top")).Err, "nobody enters or leaves")
	require.NoError(t, n.Delete(t.Context(), "top"))
}

// TestStoreIsAway checks a node whose store cannot be read.
func TestStoreIsAway(t *testing.T) {
	away := &flaky{Store: openStore(t), err: errors.New("connection refused")}
	n := start(t, away, "")
	require.ErrorContains(t, n.Sync(t.Context()), "connection refused")
	require.Nil(t, n.set)
	_, err := n.Save(t.Context(), &footfallv1.Audience{Name: "a", Where: "purchases > 1"}, nil)
	require.ErrorContains(t, err, "connection refused")
	away.err = nil
	_, err = n.Save(t.Context(), &footfallv1.Audience{Name: "a", Where: "purchases > 1"}, nil)
	require.NoError(t, err)
	away.err = errors.New("connection refused")
	require.Error(t, n.Sync(t.Context()))
	require.NotNil(t, n.Get("a"))
}

func TestTooManyAudiences(t *testing.T) {
	store := openStore(t)
	n := start(t, store, "")
	body, err := proto.Marshal(&footfallv1.Audience{Where: "purchases > 1"})
	require.NoError(t, err)
	for i := range audiences.MaxAudiences - len(audiences.Shipped()) {
		require.NoError(t, store.PutDocument(t.Context(), messages.AudienceDocument, fmt.Sprintf("a%d", i), 0, body))
	}
	_, err = n.Save(t.Context(), &footfallv1.Audience{Name: "new", Where: "purchases > 1"}, nil)
	require.EqualError(t, err, "name: there are 200 audiences already; delete one first")
	require.NoError(t, n.Delete(t.Context(), "a3"))
	_, err = n.Save(t.Context(), &footfallv1.Audience{Name: "new", Where: "purchases > 1"}, nil)
	require.NoError(t, err)
}
