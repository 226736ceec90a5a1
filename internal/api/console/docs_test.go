package console_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/internal/api/access"
	"footfall/internal/api/console"
)

// TestDocuments follows all links from the list of runbooks: each leads to a page that is open to
// everybody, and to a heading that exists.
func TestDocuments(t *testing.T) {
	mux := http.NewServeMux()
	require.NoError(t, console.Register(mux))
	pages := map[string]string{}
	link := regexp.MustCompile(`<a href="([^"]*)"`)
	var follow func(from, to string)
	follow = func(from, to string) {
		to, anchor, _ := strings.Cut(to, "#")
		if strings.Contains(to, "://") || to == "/" {
			return
		}
		if to == "" {
			to = from
		}
		body, known := pages[to]
		if !known {
			w := httptest.NewRecorder()
			mux.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, to, nil))
			require.Equal(t, http.StatusOK, w.Code, "%s links to %s", from, to)
			role, listed := access.RoleOfRoute(http.MethodGet, to)
			require.True(t, listed && role == access.Open, to)
			text, err := io.ReadAll(w.Body)
			require.NoError(t, err)
			body = string(text)
			require.NotContains(t, body, " style=", "the policy of the pages does not allow it")
			pages[to] = body
			for _, m := range link.FindAllStringSubmatch(body, -1) {
				follow(to, m[1])
			}
		}
		if anchor != "" {
			require.Contains(t, body, ` id="`+anchor+`"`, "%s links to %s", from, to)
		}
	}
	follow("", "/runbooks")
	require.Contains(t, pages["/runbooks/FootfallNodeDown"], "<h1 id=\"footfallnodedown\">FootfallNodeDown</h1>")
	require.Contains(t, pages, "/docs/operate/troubleshoot")
	require.Greater(t, len(pages), 50)
}
