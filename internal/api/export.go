package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/utilities"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"footfall/internal/api/access"
	"footfall/internal/api/lists"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const exportPath = "/v1/customers:export"

// exportWriteTimeout ends the download of a client that has stopped reading, because a node makes
// only a few files at once.
const exportWriteTimeout = time.Minute

// ExportCustomers implements the gRPC service.
func (s *Customers) ExportCustomers(r *footfallv1.ExportCustomersRequest, stream grpc.ServerStreamingServer[footfallv1.ExportCustomersResponse]) error {
	return s.export(stream.Context(), r, func(part *footfallv1.ExportCustomersResponse) error {
		sent := make(chan error, 1)
		go func() { sent <- stream.Send(part) }()
		select {
		case err := <-sent:
			return err
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-time.After(exportWriteTimeout):
			return status.Error(codes.ResourceExhausted, "the client reads too slowly")
		}
	})
}

// export passes the description of a file to send, and then its parts.
func (s *Customers) export(ctx context.Context, r *footfallv1.ExportCustomersRequest, send func(*footfallv1.ExportCustomersResponse) error) error {
	r = &footfallv1.ExportCustomersRequest{List: proto.CloneOf(cmp.Or(r.GetList(), &footfallv1.ListCustomersRequest{})), Format: cmp.Or(r.GetFormat(), lists.CSV)}
	list := r.GetList()
	switch {
	case !slices.Contains([]string{lists.CSV, lists.Excel, lists.NDJSON}, r.GetFormat()):
		return &messages.FieldError{Field: "format", Reason: "must be csv, excel or ndjson, not " + strconv.Quote(abbreviate(r.GetFormat()))}
	case list.GetPage() != "" || list.GetCount() || list.GetUnsorted():
		return &messages.FieldError{Field: "list", Reason: "must not have page, count or unsorted: a file has the whole list"}
	}
	sel, names, err := s.prepareList(ctx, list)
	if err != nil {
		return err
	}
	warnings := s.listWarnings(ctx, sel)
	if len(names) == 0 {
		names, list.Columns = lists.DefaultColumns(sel)
	}
	return s.exporter.Export(ctx, r, names, func(part *footfallv1.ExportCustomersResponse) error {
		if len(part.GetData()) == 0 {
			part.Warnings = append(warnings, consentWarnings(list, part.GetCustomers() == 0)...)
			// The search, the rule and the columns may have personal data.
			s.admin.logger.InfoContext(ctx, "customers exported", "caller", access.Caller(ctx), "customers", part.GetCustomers(),
				"audience", list.GetAudience(), "consent", list.GetConsent())
		}
		return send(part)
	})
}

// exportShard passes the rows of a shard from its owner to emit.
func (s *Customers) exportShard(ctx context.Context, r *footfallv1.ExportShardRequest, emit func(*footfallv1.ExportShardResponse) error) error {
	ctx, cancel := context.WithTimeout(ctx, s.scanTimeout)
	defer cancel()
	_, err := routing.Route(ctx, s.router, int(r.GetShard()),
		func(ctx context.Context) (none struct{}, err error) { return none, s.exportLocal(ctx, r, emit) },
		func(ctx context.Context, owner grpc.ClientConnInterface) (none struct{}, err error) {
			stream, err := footfallv1.NewNodeServiceClient(owner).ExportShard(ctx, r)
			for err == nil {
				var chunk *footfallv1.ExportShardResponse
				if chunk, err = stream.Recv(); errors.Is(err, io.EOF) {
					return none, nil
				} else if err == nil {
					err = emit(chunk)
				}
			}
			return none, err
		})
	return err
}

// exportLocal passes the rows of a shard of this node to emit.
func (s *Customers) exportLocal(ctx context.Context, r *footfallv1.ExportShardRequest, emit func(*footfallv1.ExportShardResponse) error) error {
	sel, err := s.compileSelection(ctx, r.GetExport().GetList())
	if err != nil {
		return err
	}
	// While a changed rule is applied, the members are a mix of both rules.
	if sel.Audience != "" && routing.Retry(ctx, func() bool {
		_, evaluating, err := s.audienceSizes.AudienceSizes(int(r.GetShard()))
		return err != nil || !evaluating
	}) != nil {
		return status.Error(codes.DeadlineExceeded, "it is still evaluating the audiences")
	}
	encoder := lists.NewRowEncoder(r.GetExport().GetFormat(), r.GetNames(), sel.Columns)
	sel.Limit, sel.EachRow, sel.Flush = 1, encoder.Add, func() error { return encoder.Flush(emit, false) }
	if _, err := s.host.Select(ctx, int(r.GetShard()), sel); err != nil {
		return err
	}
	return encoder.Flush(emit, true)
}

// serveExport serves a list of customers as a file. Its headers describe it.
func (s *Customers) serveExport(i *interceptor, w http.ResponseWriter, r *http.Request) {
	request, err := exportParameters(r)
	if err != nil {
		writeError(w, statusOf(err))
		return
	}
	control, begun := http.NewResponseController(w), false
	_ = control.SetReadDeadline(time.Time{}) // the server's timeout is meant for short requests
	err = i.call(r.Context(), footfallv1.CustomerService_ExportCustomers_FullMethodName, func() error {
		return s.export(r.Context(), request, func(part *footfallv1.ExportCustomersResponse) error {
			if !begun {
				begun = true
				setExportHeaders(w.Header(), request.GetFormat(), part)
			}
			_ = control.SetWriteDeadline(time.Now().Add(exportWriteTimeout)) // a write reports a closed connection
			if _, err := w.Write(part.GetData()); err != nil {
				return context.Canceled // the client is gone
			}
			return nil
		})
	})
	switch {
	case err != nil && !begun:
		writeError(w, statusOf(err))
	case err != nil: // HTTP/2 would end the response as if it were complete
		_ = control.SetWriteDeadline(time.Unix(1, 0))
	}
}

func exportParameters(r *http.Request) (*footfallv1.ExportCustomersRequest, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, &messages.FieldError{Reason: "the query is malformed"}
	}
	request := &footfallv1.ExportCustomersRequest{List: &footfallv1.ListCustomersRequest{}, Format: query.Get("format")}
	query.Del("format")
	return request, queryParser{}.Parse(request.GetList(), query, utilities.NewDoubleArray([][]string{{"page"}, {"count"}, {"unsorted"}}))
}

func setExportHeaders(h http.Header, format string, file *footfallv1.ExportCustomersResponse) {
	contentType, extension := typeCSV+"; charset=utf-8", "csv"
	if format == lists.NDJSON {
		contentType, extension = "application/x-ndjson", "ndjson"
	}
	h.Set("Content-Type", contentType)
	h.Set("Content-Disposition", fmt.Sprintf(`attachment; filename="customers.%s"`, extension))
	h.Set("Content-Length", strconv.FormatUint(file.GetSize(), 10))
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Footfall-Customers", strconv.FormatUint(file.GetCustomers(), 10))
	if text := file.GetFragileText(); text != "" {
		h.Set("Footfall-Fragile-Text", text)
	}
	for _, warning := range file.GetWarnings() {
		h.Add("Footfall-Warning", warning)
	}
}
