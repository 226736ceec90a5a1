package api

import (
	"context"
	_ "embed" // openapi-events.json
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/grpc-ecosystem/grpc-gateway/v2/utilities"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"footfall/internal/api/access"
	"footfall/internal/api/console"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// newGateway returns the REST endpoints, which are generated from the gRPC services.
func newGateway(conn *inProcess) (*runtime.ServeMux, error) {
	mux := runtime.NewServeMux(
		runtime.WithMarshalerOption(runtime.MIMEWildcard, marshaler),
		runtime.WithMarshalerOption(typeCSV, reportCSV{marshaler}),
		runtime.WithErrorHandler(func(_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, _ *http.Request, err error) {
			writeError(w, statusOf(err))
		}),
		runtime.WithRoutingErrorHandler(func(_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, code int) {
			writeRoutingError(w, r, code)
		}),
		runtime.SetQueryParameterParser(queryParser{}),
		runtime.WithMiddlewares(func(next runtime.HandlerFunc) runtime.HandlerFunc {
			return func(w http.ResponseWriter, r *http.Request, params map[string]string) {
				if r.URL.RawQuery != "" && !acceptsQuery(r) {
					writeError(w, statusOf(rejectQuery(r)))
					return
				}
				next(w, r, params)
			}
		}),
		// An encoded slash is a part of an ID. All other modes decode the path before they divide
		// it.
		runtime.WithUnescapingMode(runtime.UnescapingModeAllExceptSlash),
		runtime.WithDisableHTTPMethodOverride(),
		runtime.WithDisablePathLengthFallback(),
		// The services need no headers but the deadline, which the gateway reads itself.
		runtime.WithIncomingHeaderMatcher(func(string) (string, bool) { return "", false }),
		runtime.WithOutgoingHeaderMatcher(func(string) (string, bool) { return "", false }),
	)
	err := errors.Join(
		footfallv1.RegisterCustomerServiceHandlerClient(context.Background(), mux, footfallv1.NewCustomerServiceClient(conn)),
		footfallv1.RegisterAudienceServiceHandlerClient(context.Background(), mux, footfallv1.NewAudienceServiceClient(conn)),
		footfallv1.RegisterCampaignServiceHandlerClient(context.Background(), mux, footfallv1.NewCampaignServiceClient(conn)),
		footfallv1.RegisterProductServiceHandlerClient(context.Background(), mux, footfallv1.NewProductServiceClient(conn)),
		footfallv1.RegisterImportServiceHandlerClient(context.Background(), mux, footfallv1.NewImportServiceClient(conn)),
		footfallv1.RegisterAdminServiceHandlerClient(context.Background(), mux, footfallv1.NewAdminServiceClient(conn)),
	)
	return mux, err
}

func writeRoutingError(w http.ResponseWriter, r *http.Request, code int) {
	switch code {
	case http.StatusMethodNotAllowed:
		methods := access.MethodsOf(r.URL.EscapedPath())
		w.Header().Set("Allow", strings.Join(methods, ", "))
		writeHTTPError(w, code, "method_not_allowed", r.URL.Path+" does not accept "+r.Method+": use "+strings.Join(methods, " or "))
	case http.StatusBadRequest:
		writeHTTPError(w, code, "invalid_argument", "the path is malformed")
	default:
		writeHTTPError(w, http.StatusNotFound, "not_found", "there is no endpoint "+r.URL.Path+": /openapi.json lists all endpoints")
	}
}

// queryParser parses query parameters strictly: an unknown parameter is an error, and every error
// names its parameter.
type queryParser struct{ runtime.DefaultQueryParser }

// Parse implements runtime.QueryParameterParser.
func (p queryParser) Parse(msg proto.Message, values url.Values, filter *utilities.DoubleArray) error {
	fields := msg.ProtoReflect().Descriptor().Fields()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fd := fields.ByName(protoreflect.Name(name))
		if fd == nil {
			fd = fields.ByJSONName(name)
		}
		if fd == nil && parseReportParameter(msg, name, values[name]) {
			continue
		}
		switch {
		case fd == nil || filter.HasCommonPrefix([]string{string(fd.Name())}):
			return &messages.FieldError{Field: name, Reason: "no such parameter" + knownParameters(fields, filter)}
		case len(values[name]) > 1 && !fd.IsList():
			return &messages.FieldError{Field: name, Reason: "is given twice"}
		}
		single := url.Values{name: values[name]}
		if err := p.DefaultQueryParser.Parse(msg, single, filter); err != nil {
			return &messages.FieldError{Field: name, Reason: "must be " + describeType(fd) + ", not \"" + abbreviate(values[name][0]) + "\""}
		}
	}
	return nil
}

// endpointsWithQuery returns the endpoints that have query parameters according to the OpenAPI
// document, such as "GET /v1/audiences/{name}/customers".
var endpointsWithQuery = sync.OnceValue(func() map[string]bool {
	var doc struct {
		Paths map[string]map[string]struct{ Parameters []struct{ In string } }
	}
	if err := json.Unmarshal(messages.OpenAPI, &doc); err != nil {
		panic(err) // the document is generated and embedded
	}
	endpoints := map[string]bool{}
	for path, operations := range doc.Paths {
		for method, operation := range operations {
			for _, parameter := range operation.Parameters {
				if parameter.In == "query" {
					endpoints[strings.ToUpper(method)+" "+path] = true
				}
			}
		}
	}
	return endpoints
})

// acceptsQuery reports whether the endpoint that the gateway has matched has query parameters. The
// gateway calls [queryParser] only for these endpoints, and would ignore a query on the others.
func acceptsQuery(r *http.Request) bool {
	pattern, _ := runtime.HTTPPattern(r.Context())
	return endpointsWithQuery()[r.Method+" "+strings.ReplaceAll(pattern.String(), "=*}", "}")]
}

// rejectQuery returns the error for a query on an endpoint without parameters.
func rejectQuery(r *http.Request) *messages.FieldError {
	for _, name := range slices.Sorted(maps.Keys(r.URL.Query())) {
		return &messages.FieldError{Field: name, Reason: "no such parameter: the call takes none"}
	}
	return &messages.FieldError{Reason: "the query is malformed"}
}

func knownParameters(fields protoreflect.FieldDescriptors, filter *utilities.DoubleArray) string {
	var names []string
	for i := range fields.Len() {
		if name := string(fields.Get(i).Name()); !filter.HasCommonPrefix([]string{name}) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ": the call takes none"
	}
	return ": the call takes " + strings.Join(names, ", ")
}

func describeType(fd protoreflect.FieldDescriptor) string {
	switch {
	case fd.Kind() == protoreflect.MessageKind && fd.Message().FullName() == "google.protobuf.Timestamp":
		return `a time such as "2017-01-01T11:53:26Z"`
	case fd.Kind() == protoreflect.Uint32Kind || fd.Kind() == protoreflect.Uint64Kind:
		return "a whole number, 0 or more"
	default:
		return "a " + fd.Kind().String()
	}
}

// server builds the HTTP handler of a node.
type server struct {
	id          Identity
	limits      Limits
	interceptor *interceptor
	ingest      *Ingest
	audiences   *Audiences
	trackers    Trackers
	logger      *slog.Logger
	ready       func() Readiness
	gatherer    prometheus.Gatherer
	gateway     http.Handler
	// inference is the Open Inference Protocol; nil without models.
	inference http.Handler
	uploads   http.Handler // may be nil
	access    *access.Access
	// patterns are the patterns of all pages: a test checks that each has a role.
	patterns []string
}

// recordingMux is a ServeMux that records its patterns.
type recordingMux struct {
	*http.ServeMux
	into *[]string
}

func (p *recordingMux) Handle(pattern string, h http.Handler) {
	*p.into = append(*p.into, pattern)
	p.ServeMux.Handle(pattern, h)
}

func (p *recordingMux) HandleFunc(pattern string, f func(http.ResponseWriter, *http.Request)) {
	p.Handle(pattern, http.HandlerFunc(f))
}

// Readiness is the response of /readyz.
type Readiness struct {
	Ready bool `json:"ready"`
	// Reasons say why the node is not ready.
	Reasons []string `json:"reasons"`
	// Notes are problems that do not make the node unready.
	Notes []string `json:"notes,omitempty"`
}

// handler returns the handler for all endpoints.
func (s *server) handler() (http.Handler, error) {
	spec, err := openAPI(s.id.Version)
	if err != nil {
		return nil, err
	}
	mux := &recordingMux{ServeMux: http.NewServeMux(), into: &s.patterns}
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, map[string]bool{"alive": true})
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		r, code := s.ready(), http.StatusOK
		if r.Reasons == nil {
			r.Reasons = []string{}
		}
		if !r.Ready {
			code = http.StatusServiceUnavailable
			setRetryAfter(w, retryAfter)
		}
		writeJSON(w, code, r)
	})
	mux.Handle("GET /metrics", promhttp.HandlerFor(s.gatherer, promhttp.HandlerOpts{EnableOpenMetrics: true, ErrorLog: slog.NewLogLogger(s.logger.Handler(), slog.LevelError)}))
	mux.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", typeJSON)
		_, _ = w.Write(spec) // the client may be gone
	})
	if err := console.Register(mux); err != nil {
		return nil, err
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		code := http.StatusNotFound
		if slices.Contains([]string{"/", "/healthz", "/readyz", "/metrics", "/openapi.json"}, r.URL.Path) {
			code = http.StatusMethodNotAllowed
		}
		writeRoutingError(w, r, code)
	})

	events := s.ingest.serveEvents(s.interceptor, s.limits.Message)
	route := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/events" && r.Method == http.MethodPost:
			events(w, r)
		case r.URL.Path == "/v1/events":
			writeRoutingError(w, r, http.StatusMethodNotAllowed)
		case r.URL.Path == "/v1/transitions" && r.Method == http.MethodGet:
			s.audiences.serveTransitions(s.interceptor, w, r)
		case r.URL.Path == exportPath && (r.Method == http.MethodGet || r.Method == http.MethodHead):
			s.audiences.customers.serveExport(s.interceptor, w, r)
		case s.uploads != nil && strings.HasPrefix(r.URL.Path, "/v1/uploads"):
			s.serveUploads(w, r)
		// ServeMux would redirect to a cleaned path, and customer IDs may contain ".." or "//".
		case strings.HasPrefix(r.URL.Path, "/v1/"):
			s.serveREST(w, r)
		case s.inference != nil && (r.URL.Path == "/v2" || strings.HasPrefix(r.URL.Path, "/v2/")):
			s.inference.ServeHTTP(w, r)
		default:
			mux.ServeHTTP(w, r)
		}
	})

	// Web pages of other origins must not write with the access that a browser's user has to this
	// node.
	sameOrigin := http.NewCrossOriginProtection()
	sameOrigin.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		writeHTTPError(w, http.StatusForbidden, "permission_denied", "a web page of another origin must not write")
	}))
	protected := sameOrigin.Handler(route)
	return s.recovering(s.authorize(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !s.serveTracker(w, r) { // the pages of a shop have another origin
			protected.ServeHTTP(w, r)
		}
	}))), nil
}

// serveUploads passes on the requests that the table of routes has.
func (s *server) serveUploads(w http.ResponseWriter, r *http.Request) {
	switch methods := access.MethodsOf(r.URL.EscapedPath()); {
	case slices.Contains(methods, r.Method):
		s.uploads.ServeHTTP(w, r)
	case len(methods) > 0:
		writeRoutingError(w, r, http.StatusMethodNotAllowed)
	default:
		writeRoutingError(w, r, http.StatusNotFound)
	}
}

// serveREST serves the generated endpoints.
func (s *server) serveREST(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodHead {
		r = r.Clone(r.Context())
		r.Method = http.MethodGet // net/http drops the body
	}
	if r.Method == http.MethodGet && slices.Contains(getByQuery, r.URL.Path) {
		var f *messages.FieldError
		if r, f = withIDInPath(r); f != nil {
			writeError(w, statusOf(f))
			return
		}
	}
	if strings.HasPrefix(r.URL.Path, reportsPath) {
		var f *messages.FieldError
		if r, f = withFormat(r); f != nil {
			writeError(w, statusOf(f))
			return
		}
	}
	r = s.withEndOfDay(r)
	r.Body = http.MaxBytesReader(w, r.Body, s.limits.Message)
	s.gateway.ServeHTTP(w, r)
}

// getByQuery are the paths that get a customer or product by the parameter id. Some proxies decode
// %2F in a path, so that an ID with a slash does not arrive as one segment.
var getByQuery = []string{"/v1/customers:get", "/v1/products:get"}

// withIDInPath rewrites a request to one of getByQuery to the equivalent one with the ID in its
// path.
func withIDInPath(r *http.Request) (*http.Request, *messages.FieldError) {
	query := r.URL.Query()
	switch ids := query["id"]; {
	case len(ids) == 0 || ids[0] == "":
		return nil, &messages.FieldError{Field: "id", Reason: "is required: " + r.URL.Path + "?id=900"}
	case len(ids) > 1:
		return nil, &messages.FieldError{Field: "id", Reason: "is given twice"}
	}
	r = r.Clone(r.Context())
	collection := strings.TrimSuffix(r.URL.Path, ":get") + "/"
	r.URL.Path, r.URL.RawPath = collection+query.Get("id"), collection+url.PathEscape(query.Get("id"))
	query.Del("id")
	r.URL.RawQuery = query.Encode()
	return r, nil
}

// recovering responds with an error if next panics.
func (s *server) recovering(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := s.interceptor.recovering(r.Context(), r.Method+" "+r.URL.Path, func() error {
			next.ServeHTTP(w, r)
			return nil
		})
		if err != nil {
			writeError(w, status.Convert(err))
		}
	})
}

// closeWhileDraining makes each response of a draining node close its connection (with GOAWAY in
// HTTP/2). Idle connections stay open, because closing them would lose the calls that clients send
// at that moment.
func closeWhileDraining(state func() string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if state() == stateDraining {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// newHTTP returns the server. With TLS the caller must use ServeTLS.
func newHTTP(h http.Handler, limits Limits, guard *access.Access, logger *slog.Logger) *http.Server {
	s := &http.Server{
		Handler:           h,
		ReadHeaderTimeout: limits.Headers,
		ReadTimeout:       2 * time.Minute,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    maxHeaders,
		ErrorLog:          slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
	}
	if guard != nil {
		s.TLSConfig = guard.HTTPTLS()
	}
	return s
}

// openAPI corrects the generated OpenAPI document: 64-bit integers are numbers, enums are words,
// errors have the format of this API, and POST /v1/events is included.
func openAPI(version string) ([]byte, error) {
	var doc map[string]any
	if err := json.Unmarshal(messages.OpenAPI, &doc); err != nil {
		return nil, fmt.Errorf("openapi.swagger.json: %w", err)
	}
	patchSchema(doc)
	doc["info"] = map[string]any{
		"title":       "Footfall",
		"version":     version,
		"description": "The current state of every customer. The same calls are available over gRPC: package footfall.v1.",
	}
	doc["tags"] = []any{}
	paths, ok1 := doc["paths"].(map[string]any)
	definitions, ok2 := doc["definitions"].(map[string]any)
	if !ok1 || !ok2 {
		return nil, errors.New("openapi.swagger.json: no paths or definitions")
	}
	for _, name := range []string{"v1Line", "v1CartChange"} {
		if err := patchQuantity(definitions[name]); err != nil {
			return nil, fmt.Errorf("openapi.swagger.json: %s: %w", name, err)
		}
	}
	delete(definitions, "rpcStatus")
	delete(definitions, "protobufAny")
	var more struct{ Paths, Definitions map[string]any }
	if err := json.Unmarshal(openAPIEvents, &more); err != nil {
		return nil, fmt.Errorf("openapi-events.json: %w", err)
	}
	maps.Copy(paths, more.Paths)
	maps.Copy(definitions, more.Definitions)
	return json.MarshalIndent(doc, "", "  ")
}

//go:embed openapi-events.json
var openAPIEvents []byte

// patchSchema corrects a value of the OpenAPI document recursively.
func patchSchema(v any) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			patchSchema(item)
		}
	case map[string]any:
		if format, _ := v["format"].(string); v["type"] == "string" && (format == "int64" || format == "uint64") {
			v["type"] = "integer"
		}
		if v["$ref"] == "#/definitions/rpcStatus" {
			v["$ref"] = "#/definitions/Error"
		}
		if words, ok := v["enum"].([]any); ok {
			patchEnum(v, words)
		}
		for _, item := range v {
			patchSchema(item)
		}
	}
}

// patchQuantity replaces the two parts of a quantity by one number, as it is in JSON.
func patchQuantity(definition any) error {
	object, _ := definition.(map[string]any)
	fields, _ := object["properties"].(map[string]any)
	if fields["quantity"] == nil || fields["quantity_thousandths"] == nil {
		return errors.New("no quantity")
	}
	fields["quantity"] = map[string]any{"type": "number", "description": "Up to three decimals count: 1.25."}
	delete(fields, "quantity_thousandths")
	return nil
}

func patchEnum(v map[string]any, words []any) {
	unspecified, _ := words[0].(string)
	prefix := strings.TrimSuffix(unspecified, "UNSPECIFIED")
	small := make([]any, 0, len(words))
	for _, word := range words[1:] {
		s, _ := word.(string)
		small = append(small, strings.ToLower(strings.TrimPrefix(s, prefix)))
	}
	v["enum"] = small
	if text, ok := v["description"].(string); ok {
		for i, word := range words[1:] {
			text = strings.ReplaceAll(text, fmt.Sprint(word, ":"), fmt.Sprint(small[i], ":"))
		}
		v["description"] = strings.TrimSpace(text)
	}
	delete(v, "default")
}
