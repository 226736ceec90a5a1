package api

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Reports computes tables about all customers. *reports.Reports implements it.
type Reports interface {
	List() *footfallv1.ListReportsResponse
	// Make computes a report. It calls gather for tables over all shards. With flush, their owners
	// first write pending rows to the warehouse.
	Make(ctx context.Context, r *footfallv1.GetReportRequest, flush bool, gather func(context.Context, *footfallv1.GetReportPartRequest) ([]*footfallv1.ReportPart, error)) (*footfallv1.Report, error)
	// Part computes such a table for shards of this node.
	Part(ctx context.Context, r *footfallv1.GetReportPartRequest) (*footfallv1.ReportPart, error)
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
	if _, err := s.catalogue.Sync(ctx); err != nil { // another node may just have imported products
		return nil, err
	}
	return s.makeReport(ctx, r, true)
}

// makeReport makes a report over the whole cluster.
func (s *Customers) makeReport(ctx context.Context, r *footfallv1.GetReportRequest, flush bool) (*footfallv1.Report, error) {
	if s.reports == nil {
		return nil, errNoReports
	}
	served := make([]int, s.id.Shards) // a shard that is missing from one table is left out of the next
	for shard := range served {
		served[shard] = shard
	}
	var missing []uint32
	out, err := s.reports.Make(ctx, r, flush, func(ctx context.Context, r *footfallv1.GetReportPartRequest) ([]*footfallv1.ReportPart, error) {
		parts, unserved, err := s.router.GatherReportParts(ctx, r, served, s.localReportPart)
		served = slices.DeleteFunc(served, func(shard int) bool { return slices.Contains(unserved, shard) })
		for _, shard := range unserved {
			missing = append(missing, uint32(shard))
		}
		return parts, err
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(missing)
	out.Missing = missing
	return out, nil
}

// checkRule validates the parameter where of a report, and returns its warnings.
func (s *Customers) checkRule(ctx context.Context, where string) ([]string, error) {
	sel, err := s.compileSelection(ctx, &footfallv1.ListCustomersRequest{Where: where})
	if err != nil {
		return nil, err
	}
	return s.names.Warnings(ctx, sel.Where), nil
}

// localReportPart returns a table for this node's shards. It returns an empty part if the node lost
// one of them during the computation.
func (s *Customers) localReportPart(ctx context.Context, r *footfallv1.GetReportPartRequest) (*footfallv1.ReportPart, error) {
	if s.reports == nil {
		return nil, errNoReports
	}
	part, err := s.reports.Part(ctx, r)
	if err != nil {
		return nil, err
	}
	for _, shard := range part.GetShards() {
		if !s.router.HoldsLease(int(shard)) {
			return &footfallv1.ReportPart{}, nil
		}
	}
	return part, nil
}

// parseReportParameter stores a query parameter in a report request. It returns false for other
// requests.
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

// withFormat turns the query parameter format of a report request into an Accept header, because
// spreadsheets and links cannot set headers.
func withFormat(r *http.Request) (*http.Request, *messages.FieldError) {
	query := r.URL.Query()
	types := map[string]string{"csv": typeCSV, "json": typeJSON}
	format := query.Get("format")
	if !query.Has("format") {
		return r, nil
	}
	if types[format] == "" {
		return nil, &messages.FieldError{Field: "format", Reason: "must be json or csv, not " + strconv.Quote(abbreviate(format))}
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

// reportCSV encodes a report as CSV, and everything else as JSON.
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
