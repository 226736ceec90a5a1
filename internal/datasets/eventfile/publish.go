package eventfile

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"time"
)

// ProducerOf returns the producer under which a replay publishes the file with this SHA-256, in
// hex.
func ProducerOf(digest string) string { return "file-" + digest[:12] }

// Producer returns the producer for publishing a file's events in the order of the file, and
// rewinds the file.
//
// If the events are sorted by time, it is the producer of a replay, because both then number the
// events alike. Otherwise it is another one: a replay sorts the events first, and the same producer
// and sequence would make different events look repeated.
func Producer(f io.ReadSeeker) (string, error) {
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return "", err
	}
	producer := ProducerOf(hex.EncodeToString(h.Sum(nil)))
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return "", err
	}
	if !sortedByTime(f) {
		producer += "-rows"
	}
	_, err := f.Seek(0, io.SeekStart)
	return producer, err
}

// sortedByTime reports whether the events are sorted by time. It ignores rows without a valid time.
func sortedByTime(in io.Reader) bool {
	var latest time.Time
	for row, err := range Rows(in) {
		if err != nil {
			break // the caller reads the file again and reports the error
		}
		var ev struct{ Time string }
		if json.Unmarshal(row.JSON, &ev) != nil {
			continue
		}
		at, err := time.Parse(time.RFC3339Nano, ev.Time) // as lenient as the event decoder
		if err != nil {
			continue
		}
		if at.Before(latest) {
			return false
		}
		latest = at
	}
	return true
}

// idleInterval is how often a reader of NotifyIdle calls back while it waits.
const idleInterval = 10 * time.Millisecond

// NotifyIdle wraps a reader that may block, such as a pipe. While Read waits for input, it calls
// idle regularly, so that the caller can send the events that it has buffered. Read fails once ctx
// ends.
func NotifyIdle(ctx context.Context, r io.Reader, idle func()) io.Reader {
	return &idleReader{ctx: ctx, in: r, idle: idle, ticks: time.Tick(idleInterval), buf: make([]byte, bufferSize)}
}

type idleReader struct {
	ctx   context.Context
	in    io.Reader
	idle  func()
	ticks <-chan time.Time
	// buf receives the input, because a read may outlive the call of Read that started it.
	buf []byte
}

func (r *idleReader) Read(p []byte) (int, error) {
	if r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	var n int
	buf, done := r.buf[:min(len(p), len(r.buf))], make(chan error, 1)
	go func() {
		var err error
		n, err = r.in.Read(buf)
		done <- err
	}()
	for {
		select {
		case err := <-done:
			return copy(p, buf[:n]), err
		case <-r.ticks:
			r.idle()
		case <-r.ctx.Done():
			return 0, context.Cause(r.ctx)
		}
	}
}
