package api

import (
	"errors"
	"net/http"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/internal/api/access"
)

// authorize rejects calls whose callers lack the required role, without reading their bodies.
func (s *server) authorize(next http.Handler) http.Handler {
	if s.access == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, err := s.access.Check(r)
		var refusal *access.Refusal
		switch {
		case err == nil:
			next.ServeHTTP(w, r.WithContext(ctx))
		case errors.As(err, &refusal):
			if c := refusal.Challenge(); c != "" {
				w.Header().Set("WWW-Authenticate", c)
			}
			// To keep the connection open, the server would have to read the rest of the body.
			if r.ContentLength != 0 {
				w.Header().Set("Connection", "close")
			}
			if access.IsTracker(r.URL.Path) {
				allowOrigin(w, r)
				s.refuseTracker(w, r, refusal)
				return
			}
			writeRefusal(w, r, refusal.GRPCStatus())
		case len(access.MethodsOf(r.URL.EscapedPath())) > 0:
			writeRoutingError(w, r, http.StatusMethodNotAllowed)
		default:
			writeRoutingError(w, r, http.StatusNotFound)
		}
	})
}

// writeRefusal writes an error in the Open Inference Protocol's format for paths below /v2, and in
// the REST format otherwise.
func writeRefusal(w http.ResponseWriter, r *http.Request, s *status.Status) {
	if r.URL.Path != "/v2" && !strings.HasPrefix(r.URL.Path, "/v2/") {
		writeError(w, s)
		return
	}
	code := map[codes.Code]int{
		codes.Unauthenticated: http.StatusUnauthorized, codes.PermissionDenied: http.StatusForbidden, codes.ResourceExhausted: http.StatusTooManyRequests,
	}[s.Code()]
	if code == http.StatusTooManyRequests {
		setRetryAfter(w, retryAfter)
	}
	writeJSON(w, code, map[string]string{"error": s.Message()})
}
