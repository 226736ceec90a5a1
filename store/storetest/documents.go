package storetest

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/store"
)

// testDocuments uses the same names in every kind: they must not be mixed up.
func testDocuments(t *testing.T, h Harness) {
	for _, kind := range messages.DocumentKinds() {
		h.Store = testDocumentsOf(t, h, kind)
	}
	_, err := h.Store.Documents(t.Context(), "other")
	require.ErrorContains(t, err, "no kind")
	require.ErrorContains(t, h.Store.PutDocument(t.Context(), "other", "m", 0, nil), "no kind")
}

func testDocumentsOf(t *testing.T, h Harness, kind messages.DocumentKind) store.CheckpointStore {
	ctx, r := t.Context(), h.Store
	all := func() []messages.Document {
		t.Helper()
		have, err := r.Documents(ctx, kind)
		require.NoError(t, err)
		return have
	}
	refused := func(name string, generation, have uint64) {
		t.Helper()
		var g *messages.GenerationError
		require.ErrorAs(t, r.PutDocument(ctx, kind, name, generation, []byte("no")), &g)
		require.Equal(t, messages.GenerationError{Kind: kind, Name: name, Want: generation, Have: have}, *g)
	}
	require.Empty(t, all())
	refused("b", 1, 0)
	require.NoError(t, r.PutDocument(ctx, kind, "b", 0, []byte("first")))
	refused("b", 0, 1)
	require.NoError(t, r.PutDocument(ctx, kind, "b", 1, []byte(strings.Repeat("second\x00", 1000))))
	refused("b", 1, 2)
	refused("b", 3, 2)
	require.NoError(t, r.PutDocument(ctx, kind, "a_b", 0, nil))
	want := []messages.Document{{Name: "a_b", Generation: 1, Body: []byte{}}, {Name: "b", Generation: 2, Body: []byte(strings.Repeat("second\x00", 1000))}}
	check := func() {
		t.Helper()
		have := all()
		require.Len(t, have, 2)
		for i := range want {
			require.Equal(t, want[i].Name, have[i].Name)
			require.Equal(t, want[i].Generation, have[i].Generation)
			require.Equal(t, string(want[i].Body), string(have[i].Body))
		}
	}
	check()
	if h.Another != nil {
		have, err := h.Another(t).Documents(ctx, kind)
		require.NoError(t, err)
		require.Len(t, have, 2)
	}
	if h.Reopen != nil {
		r = h.Reopen(t)
		check()
		refused("b", 1, 2)
	}
	return r
}

// testDocumentRace replaces the same generation from several goroutines. Exactly one must succeed.
func testDocumentRace(t *testing.T, h Harness) {
	ctx := t.Context()
	stores := []store.CheckpointStore{h.Store}
	if h.Another != nil {
		stores = append(stores, h.Another(t))
	}
	for generation := range uint64(5) {
		var wg sync.WaitGroup
		var mu sync.Mutex
		var won []string
		for i := range 6 {
			wg.Go(func() {
				body := fmt.Sprintf("%d of %d", i, generation)
				err := stores[i%len(stores)].PutDocument(ctx, messages.AudienceDocument, "m", generation, []byte(body))
				mu.Lock()
				defer mu.Unlock()
				var g *messages.GenerationError
				switch {
				case err == nil:
					won = append(won, body)
				case !errors.As(err, &g):
					t.Errorf("writer %d: %v", i, err)
				}
			})
		}
		wg.Wait()
		require.Len(t, won, 1)
		have, err := stores[0].Documents(ctx, messages.AudienceDocument)
		require.NoError(t, err)
		require.Len(t, have, 1)
		require.Equal(t, generation+1, have[0].Generation)
		require.Equal(t, won[0], string(have[0].Body))
	}
}

// testLargeDocuments uses names whose byte order differs from the order of most collations.
func testLargeDocuments(t *testing.T, h Harness) {
	ctx, s := t.Context(), h.Store
	names := []string{"B", "a", "a-1", "a~", "b"}
	for _, kind := range []messages.DocumentKind{messages.ProductDocument, messages.RolloutDocument} {
		for _, name := range names {
			require.NoError(t, s.PutDocument(ctx, kind, name, 0, []byte(name)))
		}
	}
	require.NoError(t, s.DeleteDocuments(ctx, messages.ProductDocument, "a", "a~"))
	require.NoError(t, s.DeleteDocuments(ctx, messages.ProductDocument, "x", "y"))
	if h.Reopen != nil {
		s = h.Reopen(t)
	}
	for _, name := range names {
		want := messages.Document{Kind: messages.ProductDocument, Name: name}
		if name != "a" && name != "a-1" {
			want.Generation, want.Body = 1, []byte(name)
		}
		have, err := s.Document(ctx, messages.ProductDocument, name)
		require.NoError(t, err)
		require.Equal(t, want.Generation > 0, have.Changed > 0)
		want.Changed = have.Changed
		require.Equal(t, want, have)
	}
	others, err := s.Documents(ctx, messages.RolloutDocument)
	require.NoError(t, err)
	require.Len(t, others, len(names))
}

// testRestoreDocuments restores versions whose generations and times disagree, as they do once a
// store has gone back in time.
func testRestoreDocuments(t *testing.T, h Harness) {
	const kind = messages.AudienceDocument
	ctx, s := t.Context(), h.Store
	stored := func() messages.Document {
		t.Helper()
		d, err := s.Document(ctx, kind, "a")
		require.NoError(t, err)
		return d
	}
	first := messages.Document{Kind: kind, Name: "a", Generation: 7, Changed: 100, Body: []byte("first")}
	require.NoError(t, s.RestoreDocument(ctx, first))
	require.Equal(t, first, stored())
	for _, changed := range []int64{99, 100} {
		require.NoError(t, s.RestoreDocument(ctx, messages.Document{Kind: kind, Name: "a", Generation: 9, Changed: changed}))
		require.Equal(t, first, stored(), "the time decides, not the generation")
	}

	future := messages.Document{Kind: kind, Name: "a", Generation: 3, Changed: 1 << 60, Body: []byte("second")}
	require.NoError(t, s.RestoreDocument(ctx, future))
	future.Generation = 8
	require.Equal(t, future, stored(), "a writer who has read generation 7 must fail")

	require.NoError(t, s.PutDocument(ctx, kind, "a", 8, []byte("third")))
	listed, err := s.ListDocuments(ctx, kind)
	require.NoError(t, err)
	require.Equal(t, []messages.Document{{Kind: kind, Name: "a", Generation: 9, Changed: future.Changed + 1}}, listed, "the time grows even if the clock is behind")
}
