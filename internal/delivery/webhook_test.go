package delivery

import (
	"bufio"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

// talk starts a server that answers each request with the same bytes, and then keeps the connection
// open.
func talk(t *testing.T, answer string) (url string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = conn.Close() }()
				if _, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
					_, _ = conn.Write([]byte(answer))
					_, _ = conn.Read(make([]byte, 1)) // until the client closes it
				}
			}()
		}
	}()
	return "http://" + l.Addr().String()
}

// Operators see in a terminal why a call has failed: without secrets and control characters, and in
// few words.
func TestHostileReceivers(t *testing.T) {
	var stolen atomic.Int64
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { stolen.Add(1) }))
	t.Cleanup(elsewhere.Close)
	secured := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(secured.Close)
	long := strings.Repeat("long ", 10_000)
	for name, test := range map[string]struct{ url, reason string }{
		"a long status":       {talk(t, "HTTP/1.1 410 \x1b[2J"+long+"\r\nContent-Length: 0\r\n\r\n"), "HTTP 410 [2Jlong"},
		"a long body":         {talk(t, "HTTP/1.1 500 No\r\nContent-Length: 9999999999\r\n\r\n\x1b]0;\a"+long+long), "HTTP 500 No: ]0; long"},
		"no HTTP":             {talk(t, "SSH-2.0-\x1b"+long+"\r\n\r\n"), "malformed HTTP"},
		"a redirect":          {talk(t, "HTTP/1.1 307 Go\r\nLocation: "+elsewhere.URL+"\r\nContent-Length: 0\r\n\r\n"), "redirects are not followed"},
		"another certificate": {secured.URL, "certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			d := &Destination{Name: "crm", URL: test.url + "/hidden?token=hidden", Secret: testSecret}
			w, err := newWebhook(d, 1, true, encode, time.Now)
			require.NoError(t, err)
			_, err = w.send(t.Context(), []message{{Transition: transition("ann", 0)}})
			require.ErrorContains(t, err, test.reason)
			require.NotContains(t, err.Error(), "hidden")
			require.NotContains(t, err.Error(), "\x1b")
			require.Less(t, len(err.Error()), 3*maxReason)
		})
	}
	require.Zero(t, stolen.Load())
}

// Many services have a token in the path.
func TestShownURL(t *testing.T) {
	for configured, shown := range map[string]string{
		"https://crm.example":                                "https://crm.example",
		"https://user:hidden@crm.example:8443/":              "https://crm.example:8443",
		"https://hooks.example/services/T0/B0/hidden?hidden": "https://hooks.example/xxxxx",
		"https://crm.example?token=hidden":                   "https://crm.example/xxxxx",
		RabbitMQ:                                             RabbitMQ,
	} {
		d := Destination{Name: "crm", URL: configured}
		if configured != RabbitMQ {
			d.Secret = testSecret
		}
		require.Equal(t, shown, d.shownURL())
		text := FormatDestinations([]Destination{d})
		require.NotContains(t, text, "hidden")
		_, err := ParseDestinations(text)
		require.NoError(t, err)
	}
}

// After a backup was restored, the log may end before the position of a client.
func TestReadAfterRestore(t *testing.T) {
	o := own(t, openStore(t), 1, nil)
	after := commitRounds(o, 0, 0, 0, 3, "ann")
	r, err := o.service.Read(t.Context(), &footfallv1.ReadTransitionsRequest{After: []*footfallv1.TransitionPosition{{Shard: 0, Sequence: 100}}})
	require.NoError(t, err)
	require.Equal(t, after, r.GetNext()[0].GetSequence())
}

// A receiver may ask for a long pause. An operator who has repaired it need not wait for that.
func TestResumeEndsPause(t *testing.T) {
	r := receive(t, func(w http.ResponseWriter, _ *http.Request, _ call) bool {
		w.Header().Set("Retry-After", "3600")
		w.WriteHeader(http.StatusServiceUnavailable)
		return false
	})
	o := own(t, openStore(t), 1, nil, r.destination("crm"))
	commitRounds(o, 0, 0, 0, 1, "ann")
	require.Eventually(t, func() bool { return o.service.Destinations()[0].GetLastError() != "" }, within, time.Millisecond)
	r.change(nil)
	require.NoError(t, o.service.Pause(t.Context(), "crm"))
	require.NoError(t, o.service.Resume(t.Context(), "crm"))
	r.awaitAll(t, 1, "ann")
}
