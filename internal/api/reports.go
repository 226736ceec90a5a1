package api

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Reports makes tables about all customers. *reports.Reports implements it.
type Reports interface {
	List() *footfallv1.ListReportsResponse
	// Make makes a report. It calls gather for sums over the customers of all shards.
	Make(ctx context.Context, r *footfallv1.GetReportRequest, gather func(context.Context, *footfallv1.GetReportCubeRequest) ([]*footfallv1.ReportCube, error)) (*footfallv1.Report, error)
	// Cube computes such sums for shards of this node.
	Cube(ctx context.Context, r *footfallv1.GetReportCubeRequest) (*footfallv1.ReportCube, error)
}

// errNoReports is the error of a node without history.
var errNoReports = status.Error(codes.FailedPrecondition, "this node keeps no history: set warehouse.url, as on the other nodes")

// ListReports implements the gRPC service.
func (s *Customers) ListReports(context.Context, *footfallv1.ListReportsRequest) (*footfallv1.ListReportsResponse, error) {
	if s.reports == nil {
		return nil, errNoReports
	}
	return s.reports.List(), nil
}

// GetReport implements the gRPC service.
func (s *Customers) GetReport(ctx context.Context, r *footfallv1.GetReportRequest) (*footfallv1.Report, error) {
	if s.reports == nil {
		return nil, errNoReports
	}
	missing := map[int]bool{}
	out, err := s.reports.Make(ctx, r, func(ctx context.Context, r *footfallv1.GetReportCubeRequest) ([]*footfallv1.ReportCube, error) {
		parts, without, err := s.gatherCubes(ctx, r, missing)
		for shard := range without {
			missing[shard] = true
		}
		return parts, err
	})
	if err != nil {
		return nil, err
	}
	for _, shard := range slices.Sorted(maps.Keys(missing)) {
		out.Missing = append(out.Missing, uint32(shard))
	}
	return out, nil
}

// silence is how long a report waits for shards that no node answers for, once it has the others.
const silence = 5 * time.Second

// gatherCubes asks the owners of all shards but some, with one call to each node. It asks again for the shards that have moved meanwhile, and
// returns the ones that no node has answered for.
func (s *Customers) gatherCubes(ctx context.Context, r *footfallv1.GetReportCubeRequest, without map[int]bool) (parts []*footfallv1.ReportCube, missing map[int]bool, err error) {
	missing = map[int]bool{}
	for shard := range s.id.Shards {
		if !without[shard] {
			missing[shard] = true
		}
	}
	for answered := time.Now(); ; {
		var (
			wg sync.WaitGroup
			mu sync.Mutex
		)
		for target, shards := range s.byTarget(ctx, slices.Values(slices.Sorted(maps.Keys(missing)))) {
			wg.Go(func() {
				part, failed := s.cubeFrom(ctx, target, r, shards)
				mu.Lock()
				defer mu.Unlock()
				if failed != nil {
					err = failed
				}
				if len(part.GetShards()) == 0 {
					return
				}
				parts, answered = append(parts, part), time.Now()
				for _, shard := range part.GetShards() {
					delete(missing, int(shard))
				}
			})
		}
		wg.Wait()
		silent := time.Since(answered)
		if err != nil || len(missing) == 0 || silent > silence {
			return parts, missing, err
		}
		if err := rest(ctx, pauseAfter(silent)); err != nil {
			return nil, nil, err
		}
	}
}

// cubeFrom asks a node for some shards. The answer has the shards that the node owns, none if it does not answer.
func (s *Customers) cubeFrom(ctx context.Context, t target, r *footfallv1.GetReportCubeRequest, shards []int) (*footfallv1.ReportCube, error) {
	r = proto.CloneOf(r)
	for _, shard := range shards {
		r.Shards = append(r.Shards, uint32(shard))
	}
	if t.local {
		return s.localCube(ctx, r)
	}
	if t.address == "" {
		return nil, nil //nolint:nilnil // as an empty message
	}
	conn, err := s.nodes.Conn(t.address)
	if err != nil {
		return nil, err
	}
	noteForwarded(ctx)
	part, err := footfallv1.NewNodeServiceClient(conn).GetReportCube(s.nodes.forward(ctx), r)
	if _, again := notAnswered(ctx, err); again || status.Code(err) == codes.Unimplemented { // during an upgrade
		return nil, nil //nolint:nilnil // as an empty message
	}
	return part, err
}

// localCube answers for the shards that this node owns, before and after the sums were computed.
func (s *Customers) localCube(ctx context.Context, r *footfallv1.GetReportCubeRequest) (*footfallv1.ReportCube, error) {
	if s.reports == nil {
		return nil, errNoReports
	}
	part, err := s.reports.Cube(ctx, r)
	if err != nil || s.nodes == nil {
		return part, err
	}
	for _, shard := range part.GetShards() {
		if !s.nodes.answers(int(shard)) {
			return &footfallv1.ReportCube{}, nil
		}
	}
	return part, nil
}

// GetReportCube implements the gRPC service.
func (b *between) GetReportCube(ctx context.Context, r *footfallv1.GetReportCubeRequest) (*footfallv1.ReportCube, error) {
	for _, shard := range r.GetShards() {
		if err := b.checkShard(shard); err != nil {
			return nil, err
		}
	}
	return b.customers.localCube(ctx, r)
}

// parseReportParameter sets a parameter that the message does not have as a field, if the message is that of a report.
func parseReportParameter(msg proto.Message, name string, values []string) bool {
	r, ok := msg.(*footfallv1.GetReportRequest)
	if !ok || len(values) != 1 || name == "name" {
		return false
	}
	if r.Parameters == nil {
		r.Parameters = map[string]string{}
	}
	r.Parameters[name] = values[0]
	return true
}

// withFormat returns a request for a report with the parameter format as one with the header Accept: spreadsheets and links cannot set headers.
func withFormat(r *http.Request) (*http.Request, *messages.FieldError) {
	query := r.URL.Query()
	types := map[string]string{"csv": typeCSV, "json": typeJSON}
	format := query.Get("format")
	if !query.Has("format") {
		return r, nil
	}
	if types[format] == "" {
		return nil, &messages.FieldError{Field: "format", Reason: "must be json or csv, not " + strconv.Quote(brief(format))}
	}
	r = r.Clone(r.Context())
	r.Header.Set("Accept", types[format])
	query.Del("format")
	r.URL.RawQuery = query.Encode()
	return r, nil
}

const (
	typeCSV     = "text/csv"
	reportsPath = "/v1/reports/"
)

// reportCSV answers with a report as CSV, and with everything else as JSON.
type reportCSV struct{ messages.Marshaler }

// ContentType implements runtime.Marshaler.
func (m reportCSV) ContentType(v any) string {
	if _, ok := v.(*footfallv1.Report); ok {
		return typeCSV + "; charset=utf-8"
	}
	return m.Marshaler.ContentType(v)
}

// Marshal implements runtime.Marshaler.
func (m reportCSV) Marshal(v any) ([]byte, error) {
	if r, ok := v.(*footfallv1.Report); ok {
		return messages.ReportCSV(r)
	}
	return m.Marshaler.Marshal(v)
}
