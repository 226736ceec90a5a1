package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/internal/api/feed"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// writeTimeout ends the feed of a client that has stopped reading. The client can resume at its
// last position.
const writeTimeout = 10 * time.Second

// WatchTransitions implements the gRPC service.
func (s *Audiences) WatchTransitions(r *footfallv1.WatchTransitionsRequest, stream footfallv1.AudienceService_WatchTransitionsServer) error {
	return s.feeds.Watch(stream.Context(), feed.Query{After: r.GetAfter(), Audiences: r.GetAudiences()}, func(found []*footfallv1.Transition, position string) error {
		sent := make(chan error, 1)
		go func() {
			var err error
			for i, t := range found {
				response := &footfallv1.WatchTransitionsResponse{Transition: t}
				if i == len(found)-1 {
					response.Position = position
				}
				if err = stream.Send(response); err != nil {
					break
				}
			}
			if len(found) == 0 {
				err = stream.Send(&footfallv1.WatchTransitionsResponse{Position: position})
			}
			sent <- err
		}()
		limit := time.NewTimer(writeTimeout)
		defer limit.Stop()
		select {
		case err := <-sent:
			return err
		case <-limit.C:
			return status.Error(codes.ResourceExhausted, "the client reads too slowly: continue after the last position")
		}
	})
}

// serveTransitions serves the transitions as server-sent events.
func (s *Audiences) serveTransitions(i *interceptor, w http.ResponseWriter, r *http.Request) {
	q, err := feedParameters(r)
	if err != nil {
		writeError(w, statusOf(err))
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	go func() {
		select {
		case <-i.stopping:
			cancel()
		case <-ctx.Done():
		}
	}()
	control := http.NewResponseController(w)
	begun := false
	err = s.feeds.Watch(ctx, q, func(found []*footfallv1.Transition, position string) error {
		// The server's timeouts are meant for short requests.
		if err := errors.Join(control.SetReadDeadline(time.Time{}), control.SetWriteDeadline(time.Now().Add(writeTimeout))); err != nil {
			return err
		}
		if !begun {
			begun = true
			w.Header().Set("Content-Type", "text/event-stream")
			w.Header().Set("Cache-Control", "no-store")
			w.Header().Set("X-Accel-Buffering", "no") // nginx would buffer the events
		}
		var b []byte
		for i, t := range found {
			if i == len(found)-1 {
				b = append(append(append(b, "id: "...), position...), '\n')
			}
			b = append(marshaler.Append(append(b, "data: "...), t), "\n\n"...)
		}
		if len(found) == 0 { // an event without data only sets the position
			b = append(append(append(b, ":\nid: "...), position...), "\n\n"...)
		}
		if _, err := w.Write(b); err != nil {
			return err
		}
		return control.Flush()
	})
	switch {
	case r.Context().Err() != nil:
	case !begun:
		writeError(w, statusOf(err))
	default: // the node stops, or the client reads too slowly
		_, _ = w.Write([]byte("retry: 1000\n\n")) // the client may be gone
	}
}

// feedParameters returns the parameters of a request for server-sent events.
func feedParameters(r *http.Request) (q feed.Query, err error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return q, &messages.FieldError{Reason: "the query is malformed"}
	}
	q.After = r.Header.Get("Last-Event-ID")
	for name, values := range query {
		switch name {
		case "after":
			if q.After == "" { // a reconnecting client sends both
				q.After = values[0]
			}
		case "audiences":
			for _, v := range values {
				q.Audiences = append(q.Audiences, strings.Split(v, ",")...)
			}
		case "recent":
			if q.Recent, err = strconv.ParseUint(values[0], 10, 64); err != nil || q.Recent > feed.MaxRecent {
				return q, &messages.FieldError{Field: name, Reason: fmt.Sprintf("%q is not a number from 0 to %d", values[0], feed.MaxRecent)}
			}
		default:
			return q, &messages.FieldError{Field: name, Reason: "no such parameter: the call takes after, audiences, recent"}
		}
	}
	return q, nil
}
