package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"footfall/cluster"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// counting is a report that counts the shards that answer.
type counting struct{ owns func(shard uint32) bool }

func (c counting) Part(_ context.Context, r *footfallv1.GetReportPartRequest) (*footfallv1.ReportPart, error) {
	out := &footfallv1.ReportPart{Rows: []byte(r.GetParameters()["by"])}
	for _, shard := range r.GetShards() {
		if c.owns == nil || c.owns(shard) {
			out.Shards = append(out.Shards, shard)
		}
	}
	return out, nil
}

func (counting) List() *footfallv1.ListReportsResponse {
	return &footfallv1.ListReportsResponse{Reports: []*footfallv1.ReportInfo{{Name: "counting"}}}
}

func (counting) Make(ctx context.Context, r *footfallv1.GetReportRequest, _ bool, gather func(context.Context, *footfallv1.GetReportPartRequest) ([]*footfallv1.ReportPart, error)) (*footfallv1.Report, error) {
	if r.GetParameters()["by"] == "" {
		return nil, &messages.FieldError{Field: "by", Reason: "is required"}
	}
	parts, err := gather(ctx, &footfallv1.GetReportPartRequest{Report: r.GetName(), Parameters: r.GetParameters()})
	if err != nil {
		return nil, err
	}
	shards := int64(0)
	for _, part := range parts {
		shards += int64(len(part.GetShards()))
	}
	row, err := structpb.NewStruct(map[string]any{"key": "=" + string(parts[0].GetRows()), "shards": shards, "none": nil})
	return &footfallv1.Report{
		Name: r.GetName(), Rows: []*structpb.Struct{row},
		Columns: []*footfallv1.ReportColumn{{Name: "key", Type: "text"}, {Name: "shards", Type: "count"}, {Name: "none", Type: "money"}},
	}, err
}

func TestReport(t *testing.T) {
	s := serve(t, &scripted{}, func(o *Options) { o.Reports = counting{} })
	r := s.get(t, "/v1/reports/counting?by=a")
	require.Equal(t, http.StatusOK, r.code, r.body)
	require.Contains(t, r.body, `"rows":[{"key":"=a","none":null,"shards":4}]`)

	// A spreadsheet must not take a text for a formula.
	csv := "key,shards,none\n'=a,4,\n"
	r = s.get(t, "/v1/reports/counting?by=a&format=csv")
	require.Equal(t, []string{csv, "text/csv; charset=utf-8"}, []string{r.body, r.header.Get("Content-Type")})
	require.Equal(t, csv, s.do(t, http.MethodGet, "/v1/reports/counting?by=a", "", nil, "Accept", "text/csv").body)

	require.Equal(t, "format", s.get(t, "/v1/reports/counting?by=a&format=xls").err(t).Field)
	require.Equal(t, "by", s.get(t, "/v1/reports/counting").err(t).Field)
	require.Equal(t, "by", s.get(t, "/v1/reports/counting?by=a&by=b").err(t).Field)
	require.Contains(t, s.get(t, "/v1/reports").body, `"name":"counting"`)
	require.Contains(t, serve(t, &scripted{}).get(t, "/v1/reports").err(t).Message, "warehouse.url")
}

// movingShard is a cluster in which this node has shards 0 and 1, and another one 2 and 3. When it
// is asked first, shard 3 has just moved here.
type movingShard struct {
	newerNode
	moved atomic.Bool
	asked [][]uint32
}

func (c *movingShard) Locate(shard int) cluster.Location {
	if shard < 2 || shard == 3 && c.moved.Load() {
		return cluster.Location{Shard: shard, Owner: "a", Here: true, State: messages.ShardActive}
	}
	return c.newerNode.Locate(shard)
}

func (c *movingShard) Conn(string) (grpc.ClientConnInterface, error) { return c, nil }

func (c *movingShard) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	request, ok := args.(*footfallv1.GetReportPartRequest)
	into, ok2 := reply.(proto.Message)
	if !ok || !ok2 {
		return fmt.Errorf("unexpected call %s", method)
	}
	c.asked = append(c.asked, request.GetShards())
	c.moved.Store(true)
	answer, err := counting{func(shard uint32) bool { return shard == 2 }}.Part(ctx, request)
	proto.Merge(into, answer)
	return err
}

// TestReportOfMovingShards checks that each shard counts once while one moves between nodes.
func TestReportOfMovingShards(t *testing.T) {
	nodes := &movingShard{}
	s := serve(t, &scripted{}, func(o *Options) { o.Reports, o.Cluster = counting{}, nodes })
	r, err := s.GetReport(t.Context(), &footfallv1.GetReportRequest{Name: "counting", Parameters: map[string]string{"by": "a"}})
	require.NoError(t, err)
	require.InDelta(t, 4, r.GetRows()[0].GetFields()["shards"].GetNumberValue(), 0)
	require.Empty(t, r.GetMissing())
	require.Equal(t, [][]uint32{{2, 3}}, slices.Clone(nodes.asked))
}
