package api

import (
	"bytes"
	"cmp"
	"compress/flate"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"footfall/internal/api/access"
	"footfall/internal/trackers"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// maxTrackerBody bounds the decompressed size of a tracker request. After an outage Snowplow's
	// Python tracker sends 10,000 events at once.
	maxTrackerBody = 64 << 20
	// trackerTimeout bounds an attempt to store events, because SDKs retry after 5 s without a
	// response. SDKs that send large batches wait longer, so each trackerBytesPerSecond add a
	// second.
	trackerTimeout        = 4 * time.Second
	trackerBytesPerSecond = 4 << 20
	// trackerRetryAfter is how long an SDK should wait after a failure. RudderStack's Node SDK
	// retries three times and then drops the events.
	trackerRetryAfter = 5 * time.Second
)

// serveTracker serves the endpoints of the SDKs of trackers. It returns false for all others.
//
// SDKs understand only these responses: 200 with a JSON object, 503 to send all events again, and
// another error with the strings code and message, after which they drop the whole request. So one
// invalid event must not cause an error.
func (s *server) serveTracker(w http.ResponseWriter, r *http.Request) (served bool) {
	path := strings.TrimSuffix(r.URL.Path, "/")
	settings := trackerSettings(path, r)
	if settings == nil && !access.IsTracker(path) {
		return false
	}
	allowOrigin(w, r)
	switch {
	case r.Method == http.MethodOptions:
		w.WriteHeader(http.StatusNoContent)
	case settings != nil && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		// Without a cached copy, an outage would lose all events of the pages opened during it.
		w.Header().Set("Cache-Control", "max-age=604800")
		writeJSON(w, http.StatusOK, settings)
	case settings == nil && r.Method == http.MethodPost:
		s.serveCalls(w, r, path)
	default:
		writeRoutingError(w, r, http.StatusMethodNotAllowed)
	}
	return true
}

// allowOrigin lets a web page of any origin read the response. The response contains nothing that
// the page does not know.
func allowOrigin(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Add("Vary", "Origin")
	origin := r.Header.Get("Origin")
	if origin == "" {
		return
	}
	h.Set("Access-Control-Allow-Origin", origin) // browsers refuse "*" for requests with cookies, as Snowplow's
	h.Set("Access-Control-Allow-Credentials", "true")
	h.Set("Access-Control-Expose-Headers", "Retry-After")
	if r.Method == http.MethodOptions {
		h.Set("Access-Control-Allow-Methods", "GET, POST")
		if headers := r.Header.Get("Access-Control-Request-Headers"); headers != "" { // retries send more headers than first attempts
			h.Set("Access-Control-Allow-Headers", headers)
		}
		h.Set("Access-Control-Max-Age", "7200")
	}
}

// trackerSettings returns the settings that an SDK in a browser reads before it sends anything; nil
// for other paths.
func trackerSettings(path string, r *http.Request) any {
	if path == "/sourceConfig" { // RudderStack
		key := r.URL.Query().Get("writeKey")
		return map[string]any{"source": map[string]any{
			"id": key, "name": "footfall", "writeKey": key, "workspaceId": "footfall", "enabled": true,
			"config": struct{}{}, "destinations": []any{}, "dataplanes": struct{}{},
		}}
	}
	rest, segment := strings.CutPrefix(path, "/v1/projects/")
	key, settings := strings.CutSuffix(rest, "/settings")
	if !segment || !settings || strings.Contains(key, "/") {
		return nil
	}
	return map[string]any{
		"integrations": map[string]any{"Segment.io": map[string]any{
			"apiKey": key, "apiHost": r.Host + "/v1", "protocol": browserScheme(r),
			// The SDK drops an event after ten attempts, and makes one with each page that the
			// visitor opens.
			"httpConfig": map[string]any{"backoffConfig": map[string]any{"maxRetryCount": 100}},
		}},
		// By default the SDK reports its own metrics to Segment.
		"metrics": map[string]any{"sampleRate": 0},
	}
}

// browserScheme returns the scheme of the URL that a browser called. Behind a load balancer only
// headers reveal it: browsers send Sec-Fetch-Site only over https or to localhost, and https pages
// call only https.
func browserScheme(r *http.Request) string {
	switch {
	case r.TLS != nil:
		return "https"
	case access.IsLoopback((&url.URL{Host: r.Host}).Hostname()):
		return "http"
	case strings.HasPrefix(r.Header.Get("Origin"), "https://") || r.Header.Get("Sec-Fetch-Site") != "":
		return "https"
	}
	return "http"
}

// serveCalls publishes the events of a request. Events that are refused become dead letters.
func (s *server) serveCalls(w http.ResponseWriter, r *http.Request, path string) {
	limit := min(maxTrackerBody, s.ingest.trackerBudget.limit/2) // both the compressed and the decompressed body count
	defer discardBody(r, limit)
	body, release, err := s.ingest.readTrackerBody(w, r, limit)
	if err == nil {
		defer release()
		ctx, cancel := context.WithTimeout(r.Context(), trackerTimeout+time.Duration(len(body))*time.Second/trackerBytesPerSecond)
		defer cancel()
		err = s.interceptor.call(ctx, "POST "+path, func() error { return s.publishCalls(r.WithContext(ctx), path, body) })
	}
	if err != nil {
		s.refuseTracker(w, r, err)
		return
	}
	s.interceptor.metrics.countTrackerRequest(r, http.StatusOK)
	writeJSON(w, http.StatusOK, map[string]bool{"success": true})
}

// publishCalls publishes the events of a body. An error means that the whole request was refused,
// or that the SDK must retry it.
func (s *server) publishCalls(r *http.Request, path string, body []byte) error {
	var batch *trackers.Batch
	unreadable := s.interceptor.recovering(r.Context(), "POST "+path, func() (err error) { // SDKs would retry a request that panics forever
		batch, err = trackers.Decode(&trackers.Request{
			Path: path, Body: body, Received: s.ingest.now(), Browser: r.Header.Get("Origin") != "", Rules: s.ingest.host.EventRules(),
		})
		return err
	})
	if unreadable != nil {
		batch = &trackers.Batch{}
	}
	ctx := r.Context()
	if s.access != nil {
		var err error
		if ctx, err = s.access.CheckKey(r, cmp.Or(batch.Key, r.URL.Query().Get("writeKey"))); err != nil {
			return err
		}
	}
	if unreadable != nil {
		fieldErr := &messages.FieldError{Reason: "the request cannot be read: " + unreadable.Error()}
		s.interceptor.metrics.countRejection(fieldErr)
		s.trackers.Refuse(senderOf(r), "the request cannot be read: 'footfall deadletters' shows it")
		return s.ingest.appendRefused(ctx, path, []messages.DecodedEvent{{FieldError: fieldErr, Raw: body}})
	}
	if err := s.ingest.publishCalls(ctx, path, batch.Calls); err != nil {
		return err
	}
	s.trackers.Count(access.Caller(ctx), batch.Calls)
	return nil
}

// publishCalls publishes the events of calls, and sets the FieldError of refused events.
func (g *Ingest) publishCalls(ctx context.Context, path string, calls []trackers.Call) error {
	var events []messages.DecodedEvent
	for i := range calls {
		events = append(events, calls[i].Events...)
	}
	if len(events) == 0 {
		return nil
	}
	if access.Allows(ctx, access.Merge) {
		mergeAliases(events)
	}
	response, err := g.publish(ctx, events, false)
	if err != nil || len(response.GetRejected()) == 0 {
		return err
	}
	if err := g.appendRefused(ctx, path, events); err != nil {
		return err
	}
	for i := range calls {
		n := copy(calls[i].Events, events)
		events = events[n:]
	}
	return nil
}

// mergeAliases lets calls of the type alias merge two known customers.
func mergeAliases(events []messages.DecodedEvent) {
	for i := range events {
		if k := events[i].Event.GetIdentify(); k != nil && events[i].Event.Revision == nil && !strings.HasPrefix(events[i].CustomerID, messages.GuestPrefix) {
			k.Merge = true
		}
	}
}

const (
	// maxRefusedBody bounds the body of a dead letter.
	maxRefusedBody = 256 << 10
	// publicLetterRate (per second) and publicLetterBurst limit the bytes of the dead letters that
	// write keys cause. The store keeps 16 MiB for each shard.
	publicLetterRate  = 2 << 10
	publicLetterBurst = 4 << 20
)

// appendRefused writes invalid events to the log, so that they become dead letters: an SDK never
// corrects and resends them.
func (g *Ingest) appendRefused(ctx context.Context, path string, events []messages.DecodedEvent) error {
	byShard := map[int][]*footfallv1.RefusedEvent{}
	for i := range events {
		ev := &events[i]
		if ev.FieldError == nil {
			continue
		}
		refused := &footfallv1.RefusedEvent{CustomerId: truncateID(ev.CustomerID), EventId: truncateID(ev.EventID), Field: ev.FieldError.Field, Reason: ev.FieldError.Reason}
		if ev.Event != nil {
			refused.Body = marshaler.Append(nil, ev.Event)
		}
		if ev.Event == nil || len(refused.Body) > maxRefusedBody {
			// The first line makes the body invalid JSON, so that a replay cannot publish an
			// attacker's payload.
			raw := append(refused.Body, ev.Raw[:min(len(ev.Raw), maxRefusedBody)]...)
			refused.Body = append([]byte("POST "+path+"\n\n"), raw[:min(len(raw), maxRefusedBody)]...)
		}
		if access.Public(ctx) && (ev.Event != nil && restrictToWriteKey(ev.Event) != nil || !g.publicLetters.AllowN(g.now(), len(refused.GetBody()))) {
			continue // replaying the dead letter would bypass the write key's restrictions
		}
		shard := g.shardOf(ev)
		byShard[shard] = append(byShard[shard], refused)
	}
	return eachShard(byShard, func(shard int, events []*footfallv1.RefusedEvent) error {
		return g.host.AppendRefused(ctx, shard, events)
	})
}

// readTrackerBody reads the body of a tracker request. Some SDKs compress it and send wrong
// headers, so compression is detected from the body. It is decompressed only once it has fully
// arrived: a small body must not hold much of the budget while its client stalls.
func (g *Ingest) readTrackerBody(w http.ResponseWriter, r *http.Request, limit int64) (body []byte, release func(), err error) {
	if r.ContentLength > limit {
		return nil, nil, &http.MaxBytesError{Limit: limit}
	}
	body, release, err = readAll(http.MaxBytesReader(w, r.Body, limit), &g.trackerBudget)
	if err != nil {
		return nil, nil, err
	}
	compressed, err := gzip.NewReader(bytes.NewReader(body))
	if err != nil {
		return body, release, nil // it is not compressed
	}
	decompressed, releaseDecompressed, err := readAll(&limitedReader{from: compressed, left: limit, limit: limit}, &g.trackerBudget)
	if _, corrupt := errors.AsType[flate.CorruptInputError](err); corrupt || errors.Is(err, gzip.ErrChecksum) || errors.Is(err, io.ErrUnexpectedEOF) {
		return body, release, nil // it becomes a dead letter
	}
	release()
	return decompressed, releaseDecompressed, err
}

// trackerStatus returns the HTTP status of an error. SDKs retry only after 503.
func trackerStatus(err error) int {
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return http.StatusRequestEntityTooLarge
	}
	switch statusOf(err).Code() {
	case codes.Unauthenticated:
		return http.StatusUnauthorized
	case codes.PermissionDenied:
		return http.StatusForbidden
	default:
		return http.StatusServiceUnavailable
	}
}

// senderOf returns the sender of a request: the origin of the web page, or else the user agent.
func senderOf(r *http.Request) string { return cmp.Or(r.Header.Get("Origin"), r.UserAgent()) }

// refuseTracker counts a request that failed, and writes the error in the form that SDKs read.
func (s *server) refuseTracker(w http.ResponseWriter, r *http.Request, err error) {
	st, code := statusOf(err), trackerStatus(err)
	s.interceptor.metrics.countTrackerRequest(r, code)
	body := Error{Code: codeName(st.Code()), Message: st.Message()}
	switch code {
	case http.StatusRequestEntityTooLarge:
		body = Error{Code: "too_large", Message: "the request is too large: send fewer events at once"}
	case http.StatusServiceUnavailable:
		setRetryAfter(w, trackerRetryAfter)
	}
	if code != http.StatusServiceUnavailable || st.Code() == codes.ResourceExhausted {
		s.trackers.Refuse(senderOf(r), body.Message)
	}
	writeJSON(w, code, body)
}
