package api

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/registry"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// definitions are fixed audiences. Package registry has the real ones, and package node tests both.
type definitions struct {
	list []*footfallv1.Audience
	err  error
}

func (d *definitions) List() []*footfallv1.Audience { return d.list }
func (d *definitions) Get(name string) *footfallv1.Audience {
	for _, a := range d.list {
		if a.GetName() == name {
			return a
		}
	}
	return nil
}

func (d *definitions) Save(_ context.Context, a *footfallv1.Audience, _ *uint64) (*footfallv1.Audience, error) {
	return a, d.err
}
func (d *definitions) Delete(context.Context, string) error { return d.err }

func TestAudienceSizes(t *testing.T) {
	d := &definitions{}
	s := serve(t, &scripted{sizes: map[int]map[string]uint64{0: {"first": 3}, 2: {"first": 4, "deleted": 1}, 3: {}}}, func(o *Options) { o.Audiences = d })
	require.Equal(t, http.StatusServiceUnavailable, s.get(t, "/v1/audiences").code, "the node has not read them yet")

	d.list = []*footfallv1.Audience{{Name: "first", Where: "purchases == 1", Source: registry.Shipped, Precision: "minute"}}
	want := `{"name":"first","title":"","description":"","where":"purchases == 1","stay":"","reentry":"","order":"","source":"shipped","generation":0,
		"customers":7,"precision":"minute","evaluating":[2],"missing":[1],"error":"","basis":"","warnings":[]}`
	require.JSONEq(t, `{"audiences":[`+want+`],"missing":[1]}`, s.get(t, "/v1/audiences").body)
	require.JSONEq(t, want, s.get(t, "/v1/audiences/first").body)

	for path, method := range map[string]string{"/v1/audiences/x": http.MethodGet, "/v1/audiences/y": http.MethodDelete, "/v1/audiences/z/customers": http.MethodGet} {
		require.Equal(t, http.StatusNotFound, s.do(t, method, path, "", nil).code, path)
	}
	d.err = &messages.GenerationError{Want: 1, Have: 2}
	r := s.do(t, http.MethodPut, "/v1/audiences/first", typeJSON, strings.NewReader(`{"where":"purchases == 1","generation":1}`))
	require.Equal(t, http.StatusConflict, r.code, r.body)
	require.Contains(t, r.body, "audience first has changed: it has generation 2, not 1; load it again")
	r = s.do(t, http.MethodPut, "/v1/audiences/first", typeJSON, strings.NewReader(`{"where":"purchases == 1","stay":"purchases <\n = 2"}`))
	require.Equal(t, http.StatusBadRequest, r.code)
	require.Equal(t, "stay", r.err(t).Field)
	require.Contains(t, r.err(t).Message, "line 2, column ")
}
