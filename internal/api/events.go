package api

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Media types of POST /v1/events.
const (
	typeJSON     = "application/json"
	typeNDJSON   = "application/x-ndjson"
	typeProtobuf = "application/x-protobuf"
	// typeForm is the type that curl -d sends with any body.
	typeForm = "application/x-www-form-urlencoded"
)

// serveEvents serves POST /v1/events. The body is a JSON object, an array, NDJSON, {"events": […]},
// or protobuf. The status is 200 if at least one event is accepted, else 400.
func (g *Ingest) serveEvents(i *interceptor, limit int64) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		defer discardBody(r, 4*limit)
		applied, fieldErr := waitsForResults(r)
		if fieldErr != nil {
			writeError(w, statusOf(fieldErr))
			return
		}
		kind, err := mediaType(r.Header.Get("Content-Type"))
		if err != nil {
			writeHTTPError(w, http.StatusUnsupportedMediaType, "unsupported_media_type", err.Error())
			return
		}
		body, release, err := g.readBody(w, r, limit)
		if err != nil {
			writeBodyError(w, err, limit)
			return
		}
		defer release()
		if kind == typeForm && !messages.LooksLikeJSON(body) {
			writeHTTPError(w, http.StatusUnsupportedMediaType, "unsupported_media_type", (&mediaTypeError{kind}).Error())
			return
		}
		var response *footfallv1.PublishResponse
		err = i.call(r.Context(), "POST /v1/events", func() error {
			events, err := g.decodeBody(r.Context(), kind, body)
			if err != nil {
				return &messages.FieldError{Field: "body", Reason: err.Error()}
			}
			if len(events) == 0 {
				return &messages.FieldError{Field: "body", Reason: "holds no event"}
			}
			response, err = g.publish(r.Context(), events, applied)
			return err
		})
		if err != nil {
			writeError(w, status.Convert(err))
			return
		}
		writePublishResponse(w, response)
	}
}

// waitsForResults reports whether a request has wait=applied, the only parameter.
func waitsForResults(r *http.Request) (bool, *messages.FieldError) {
	if r.URL.RawQuery == "" {
		return false, nil
	}
	query := r.URL.Query()
	wait, ok := query["wait"]
	switch {
	case !ok:
		for _, name := range slices.Sorted(maps.Keys(query)) {
			return false, &messages.FieldError{Field: name, Reason: "no such parameter: the call takes wait"}
		}
		return false, &messages.FieldError{Reason: "the query is malformed"}
	case len(query) > 1 || len(wait) > 1 || wait[0] != "applied":
		return false, &messages.FieldError{Field: "wait", Reason: "must be \"applied\", without other parameters: /v1/events?wait=applied"}
	}
	return true, nil
}

func writePublishResponse(w http.ResponseWriter, response *footfallv1.PublishResponse) {
	var body []byte
	if len(response.GetRejected()) == 0 && len(response.GetResults()) == 0 { // reflection takes longer than the event
		body = append(make([]byte, 0, 48), `{"accepted":`...)
		body = append(strconv.AppendUint(body, uint64(response.GetAccepted()), 10), `,"rejected":[]}`...)
	} else {
		body = marshaler.Append(nil, response)
	}
	if without, ok := bytes.CutSuffix(body, []byte(`,"results":[]}`)); ok {
		body = append(without, '}') // the client does not wait for results
	}
	code := http.StatusOK
	if response.GetAccepted() == 0 {
		code = http.StatusBadRequest
		first := response.GetRejected()[0]
		f := messages.FieldError{Field: first.GetField(), Reason: first.GetReason()}
		message := f.Error()
		if n := len(response.GetRejected()); n > 1 {
			message = fmt.Sprintf("none of %d events was accepted; the first: %s", n, message)
		}
		// The response has the list of rejections and, like every non-2xx response, an error.
		body = append(body[:len(body)-1], `,"error":{"code":"`+codeName(codes.InvalidArgument)+`","message":`...)
		body = messages.AppendJSONString(body, message)
		if f.Field != "" {
			body = append(body, `,"field":`...)
			body = messages.AppendJSONString(body, f.Field)
		}
		body = append(body, "}}"...)
	}
	w.Header().Set("Content-Type", typeJSON)
	w.WriteHeader(code)
	_, _ = w.Write(append(body, '\n')) // the client may be gone
}

// discardBody reads the rest of a body, up to a bound, before the response is sent. Most clients
// read the response only after sending the whole body, and would otherwise see a broken connection.
// A client that sends Expect waits for the response first, so its body is not read.
func discardBody(r *http.Request, bound int64) {
	if r.Header.Get("Expect") == "" {
		_, _ = io.CopyN(io.Discard, r.Body, bound) // the response is the same
	}
}

var errEncoding = errors.New("the Content-Encoding must be gzip or identity")

// readBody reads a request's body: at most limit bytes, also after decompression. The bytes count
// against the budget until release.
func (g *Ingest) readBody(w http.ResponseWriter, r *http.Request, limit int64) (body []byte, release func(), err error) {
	if r.ContentLength > limit {
		return nil, nil, &http.MaxBytesError{Limit: limit}
	}
	var from io.Reader = http.MaxBytesReader(w, r.Body, limit)
	switch strings.ToLower(strings.TrimSpace(r.Header.Get("Content-Encoding"))) {
	case "", "identity":
	case "gzip", "x-gzip":
		z, err := gzip.NewReader(from)
		if err != nil {
			return nil, nil, fmt.Errorf("is not gzip: %w", err)
		}
		from = &limitedReader{from: z, left: limit, limit: limit}
	default:
		return nil, nil, errEncoding
	}
	return readAll(from, g.budgetOf(r.Context()))
}

// readAll reads a body whose bytes count against a budget until release.
func readAll(from io.Reader, budget *byteBudget) (body []byte, release func(), err error) {
	counted := &budgetReader{Reader: from, budget: budget}
	body, err = io.ReadAll(counted)
	if err != nil {
		counted.release()
		return nil, nil, err
	}
	return body, counted.release, nil
}

// limitedReader fails after limit bytes; io.LimitReader would end without an error.
type limitedReader struct {
	from        io.Reader
	left, limit int64
}

func (l *limitedReader) Read(b []byte) (int, error) {
	n, err := l.from.Read(b)
	if l.left -= int64(n); l.left < 0 {
		return 0, &http.MaxBytesError{Limit: l.limit}
	}
	return n, err
}

func writeBodyError(w http.ResponseWriter, err error, limit int64) {
	var (
		large    *http.MaxBytesError
		overload *OverloadError
	)
	switch {
	case errors.As(err, &large):
		writeHTTPError(w, http.StatusRequestEntityTooLarge, "too_large", fmt.Sprintf("the body has more than %d bytes: split the events over several requests", limit))
	case errors.As(err, &overload):
		writeError(w, statusOf(err))
	case errors.Is(err, errEncoding):
		writeHTTPError(w, http.StatusUnsupportedMediaType, "unsupported_media_type", err.Error())
	default:
		writeError(w, statusOf(&messages.FieldError{Field: "body", Reason: "cannot be read: " + err.Error()}))
	}
}

type mediaTypeError struct{ kind string }

func (e *mediaTypeError) Error() string {
	return fmt.Sprintf("the Content-Type must be %s, %s or %s, not %q: set the header", typeJSON, typeNDJSON, typeProtobuf, abbreviate(e.kind))
}

// mediaType returns the media type of a Content-Type if the endpoint accepts it; without one it is
// JSON.
func mediaType(contentType string) (string, error) {
	switch contentType {
	case "":
		return typeJSON, nil
	case typeJSON, typeNDJSON, typeProtobuf:
		return contentType, nil
	}
	kind, params, err := mime.ParseMediaType(contentType)
	if err != nil {
		return "", fmt.Errorf("the Content-Type %q cannot be read: %w", abbreviate(contentType), err)
	}
	if charset, ok := params["charset"]; ok && !strings.EqualFold(charset, "utf-8") {
		return "", fmt.Errorf("the charset must be utf-8, not %q", abbreviate(charset))
	}
	switch kind {
	case typeJSON, typeNDJSON, "application/ndjson", "application/jsonl", typeForm:
		return kind, nil
	case typeProtobuf, "application/protobuf":
		return typeProtobuf, nil
	default:
		return "", &mediaTypeError{kind}
	}
}

// decodeBody decodes the events of a body of a type that mediaType returned.
func (g *Ingest) decodeBody(ctx context.Context, kind string, body []byte) ([]messages.DecodedEvent, error) {
	if kind == typeProtobuf {
		return g.decode(ctx, protobufType(body), body)
	}
	events, err := g.decode(ctx, messages.JSONRecord, body)
	if err != nil && kind == typeForm && bytes.IndexByte(body, '\n') < 0 {
		err = fmt.Errorf("%w (curl -d removes the line breaks of a file: use --data-binary)", err)
	}
	return events, err
}

// protobufType distinguishes a batch from a single event: a batch has no other field than 1, and an
// event that has no other field is invalid anyway.
func protobufType(body []byte) messages.RecordType {
	for len(body) > 0 {
		num, typ, n := protowire.ConsumeTag(body)
		if n < 0 {
			break // DecodeEvents says why
		}
		if num != messages.BatchEvents || typ != protowire.BytesType {
			return messages.EventRecord
		}
		m := protowire.ConsumeFieldValue(num, typ, body[n:])
		if m < 0 {
			break
		}
		body = body[n+m:]
	}
	return messages.BatchRecord
}
