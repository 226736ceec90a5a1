package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

// addPika adds the publisher of docs/recipes, which uses Python and pika. Its events are confirmed
// only once it has ended without an error.
func (l *load) addPika() {
	t := l.t
	t.Helper()
	python := os.Getenv("FOOTFALL_PYTHON")
	if python == "" {
		t.Log(`FOOTFALL_PYTHON is not set, so pika does not publish: run make setup, then eval "$(make -s env)"`)
		return
	}
	s := l.add(loadPublisher{name: "pika", maxBatch: 10, sequenced: true}, nil)
	cmd := exec.CommandContext(t.Context(), python, filepath.Join("..", "docs", "recipes", "publisher", "python", "publish.py"), l.brokerURL, strconv.Itoa(l.shards))
	cmd.Stderr = t.Output()
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	l.work.Go(func() {
		publishEvery := time.NewTicker(publishEvery)
		defer publishEvery.Stop()
		for err := error(nil); err == nil && !isClosed(l.finishing); {
			for _, e := range s.batch() {
				if _, err = fmt.Fprintln(stdin, eventJSON(e)); err != nil {
					break
				}
			}
			select {
			case <-publishEvery.C:
			case <-l.finishing:
			}
		}
		l.pikaErr = errors.Join(stdin.Close(), cmd.Wait())
	})
}

// httpTransport publishes to a node's HTTP API.
type httpTransport struct {
	addr   string
	events []*footfallv1.Event
}

// httpError is a response other than 200.
type httpError struct {
	code       int
	retryAfter string
}

func (e *httpError) Error() string { return fmt.Sprint("HTTP ", e.code) }

func (w *httpTransport) take(events []*footfallv1.Event) { w.events = events }

func (w *httpTransport) send(ctx context.Context) error {
	var lines strings.Builder
	for _, e := range w.events {
		lines.WriteString(eventJSON(e) + "\n")
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+w.addr+"/v1/events", strings.NewReader(lines.String()))
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	if err := resp.Body.Close(); err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return &httpError{resp.StatusCode, resp.Header.Get("Retry-After")}
	}
	return nil
}

func (w *httpTransport) close() {}
