package delivery

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"
	"unicode"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"footfall/messages/footfallv1"
	"footfall/messages/redact"
)

const (
	// callTimeout bounds one call.
	callTimeout = 15 * time.Second
	// maxResponse is the number of bytes read of a response, and maxReason the number kept for
	// errors.
	maxResponse = 64 << 10
	maxReason   = 200
	// maxSecrets bounds the signatures of a call.
	maxSecrets = 4
)

// webhook sends transitions as HTTP requests, signed as Standard Webhooks 1.0 says.
type webhook struct {
	d      *Destination
	client *http.Client
	encode func(*footfallv1.Transition) ([]byte, error)
	now    func() time.Time
}

func newWebhook(d *Destination, connections int, encode func(*footfallv1.Transition) ([]byte, error), now func() time.Time) (*webhook, error) {
	transport, ok := http.DefaultTransport.(*http.Transport)
	if !ok {
		return nil, errors.New("http.DefaultTransport was replaced")
	}
	transport = transport.Clone()
	transport.MaxConnsPerHost, transport.MaxIdleConnsPerHost, transport.MaxIdleConns = connections, connections, connections
	transport.MaxResponseHeaderBytes = maxResponse
	w := &webhook{d: d, encode: encode, now: now, client: &http.Client{
		Transport: transport,
		Timeout:   callTimeout,
		// A redirect may lead to another host than the configured one.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	_, err := w.secrets()
	return w, err
}

// secrets returns the signing secrets. The file is read for each call, so that a rotation needs no
// restart.
func (w *webhook) secrets() ([]string, error) {
	if w.d.SecretFile == "" {
		return []string{w.d.Secret}, nil
	}
	text, err := os.ReadFile(w.d.SecretFile)
	if err != nil {
		return nil, fmt.Errorf("secret_file: %w", err)
	}
	all := strings.Fields(string(text))
	if len(all) == 0 || len(all) > maxSecrets {
		return nil, fmt.Errorf("secret_file: %s has %d secrets; must have 1 to %d, one per line", w.d.SecretFile, len(all), maxSecrets)
	}
	for _, secret := range all {
		if err := validateSecret(secret); err != nil {
			return nil, fmt.Errorf("secret_file: %s: %w", w.d.SecretFile, err)
		}
	}
	return all, nil
}

// payload is the body of a call, in the form that Standard Webhooks recommends.
type payload struct {
	// Type is audience.entered or audience.left.
	Type      string          `json:"type"`
	Timestamp time.Time       `json:"timestamp"`
	Data      json.RawMessage `json:"data"`
}

// send implements target.
func (w *webhook) send(ctx context.Context, t *footfallv1.Transition) (time.Duration, error) {
	data, err := w.encode(t)
	if err != nil {
		return 0, &refusal{err.Error()}
	}
	body, err := json.Marshal(payload{"audience." + t.GetChange(), t.GetTime().AsTime(), data})
	if err != nil {
		return 0, &refusal{err.Error()}
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, w.d.URL, bytes.NewReader(body))
	if err != nil {
		return 0, errors.New(w.describe(err.Error()))
	}
	if err := w.sign(r, t.GetId(), body); err != nil {
		return 0, err
	}
	response, err := w.client.Do(r)
	if err != nil {
		if e, ok := errors.AsType[*url.Error](err); ok {
			err = e.Err // without the URL, which may have a secret
		}
		if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "dial" {
			return 0, &notReceivedError{w.describe(err.Error())}
		}
		return 0, errors.New(w.describe(err.Error()))
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	return w.classify(response, text)
}

func (w *webhook) sign(r *http.Request, id string, body []byte) error {
	secrets, err := w.secrets()
	if err != nil {
		return err
	}
	at := w.now()
	signatures := make([]string, len(secrets))
	for i, secret := range secrets {
		signer, err := standardwebhooks.NewWebhook(secret)
		if err != nil {
			return err
		}
		if signatures[i], err = signer.Sign(id, at, body); err != nil {
			return err
		}
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "footfall")
	r.Header.Set(standardwebhooks.HeaderWebhookID, id)
	r.Header.Set(standardwebhooks.HeaderWebhookTimestamp, strconv.FormatInt(at.Unix(), 10))
	r.Header.Set(standardwebhooks.HeaderWebhookSignature, strings.Join(signatures, " "))
	return nil
}

// classify converts a response into an error. 408 and 429 are retried; every other 4xx is a
// refusal.
func (w *webhook) classify(r *http.Response, text []byte) (retryAfter time.Duration, err error) {
	if r.StatusCode/100 == 2 {
		return 0, nil
	}
	reason := "HTTP " + w.describe(r.Status)
	if r.StatusCode/100 == 3 {
		reason += ": redirects are not followed; configure the URL that the receiver has now"
	}
	if said := w.describe(string(text)); said != "" {
		reason += ": " + said
	}
	if r.StatusCode/100 == 4 && r.StatusCode != http.StatusRequestTimeout && r.StatusCode != http.StatusTooManyRequests {
		return 0, &refusal{reason}
	}
	retryAfter = w.retryAfter(r.Header.Get("Retry-After"))
	if r.StatusCode/100 == 5 && r.StatusCode != http.StatusServiceUnavailable { // it may have been processed
		return retryAfter, errors.New(reason)
	}
	return retryAfter, &notReceivedError{reason}
}

// describe returns a receiver's text, or an error, without secrets and fit for display.
func (w *webhook) describe(text string) string { return readable(redact.ResponseText(text, w.d.URL)) }

// readable shortens a receiver's text and removes control characters, which would change the
// operator's terminal.
func readable(text string) string {
	text = strings.ToValidUTF8(text[:min(len(text), maxReason)], "")
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
}

// retryAfter parses the header Retry-After: seconds, or a date.
func (w *webhook) retryAfter(text string) time.Duration {
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return max(0, at.Sub(w.now()))
	}
	return 0
}
