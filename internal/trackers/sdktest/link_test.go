package sdktest_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"
)

// link is the network between an SDK and the node. If the node is down, or a response is to be
// lost, it cuts the connection.
type link struct {
	*httptest.Server
	lose   atomic.Bool
	failed atomic.Int64
}

func newLink(t *testing.T, node string) *link {
	t.Helper()
	l := &link{}
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node})
	forward.ModifyResponse = func(r *http.Response) error {
		if r.Request.Method == http.MethodPost && l.lose.CompareAndSwap(true, false) {
			return errors.New("the response is lost")
		}
		return nil
	}
	forward.ErrorHandler = func(_ http.ResponseWriter, r *http.Request, _ error) {
		if r.Method == http.MethodPost {
			l.failed.Add(1)
		}
		panic(http.ErrAbortHandler)
	}
	l.Server = httptest.NewServer(forward)
	t.Cleanup(l.Close)
	return l
}
