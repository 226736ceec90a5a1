package delivery

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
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
	// maxResponse is the number of bytes read of an error or of headers, and maxReason the number
	// kept for errors.
	maxResponse = 64 << 10
	maxReason   = 200
	// maxToolResponse bounds the response of a mail tool, which may describe each added member.
	maxToolResponse = 8 << 20
	// maxSecrets bounds the signatures of a call.
	maxSecrets = 4
)

// webhook sends transitions as HTTP requests: signed as Standard Webhooks 1.0 says, or in the form
// of a mail tool.
type webhook struct {
	d      *Destination
	tool   tool
	client *http.Client
	encode func(*footfallv1.Transition) ([]byte, error)
	now    func() time.Time
}

// newWebhook returns the target of a destination. Without keepAlive it keeps no idle connections.
func newWebhook(d *Destination, connections int, keepAlive bool, encode func(*footfallv1.Transition) ([]byte, error), now func() time.Time) (*webhook, error) {
	transport, ok := http.DefaultTransport.(*http.Transport)
	if !ok {
		return nil, errors.New("http.DefaultTransport was replaced")
	}
	transport = transport.Clone()
	transport.MaxConnsPerHost, transport.MaxIdleConnsPerHost, transport.MaxIdleConns = connections, connections, connections
	transport.MaxResponseHeaderBytes, transport.DisableKeepAlives = maxResponse, !keepAlive
	w := &webhook{d: d, tool: tools[d.Tool], encode: encode, now: now, client: &http.Client{
		Transport: transport,
		Timeout:   callTimeout,
		// A redirect may lead to another host than the configured one.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	_, err := w.secrets()
	return w, err
}

// secrets returns the signing secrets, or the key of a mail tool. The file is read for each call,
// so that a rotation needs no restart.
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
		if err := w.d.validateSecret(secret); err != nil {
			return nil, fmt.Errorf("secret_file: %s: %w", w.d.SecretFile, err)
		}
	}
	return all, nil
}

// payload is the body of a call, in the form that Standard Webhooks recommends.
type payload struct {
	// Type is audience.CHANGE, campaign.sent, test, or batch if Data is a list.
	Type      string    `json:"type"`
	Timestamp time.Time `json:"timestamp"`
	Data      any       `json:"data"`
}

// send implements target.
func (w *webhook) send(ctx context.Context, batch []message) (result receipt, err error) {
	secrets, err := w.secrets()
	if err != nil {
		return result, &notReceivedError{reason: err.Error()}
	}
	var address string
	if address, result.body, err = w.format(batch); err != nil {
		return result, &refusal{err.Error()}
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(result.body))
	if err != nil {
		return result, errors.New(w.describe(err.Error(), secrets))
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "footfall")
	if w.d.Tool != "" {
		w.tool.authorize(r, secrets[0])
	} else if err := w.sign(r, callID(batch), result.body, secrets); err != nil {
		return result, err
	}
	response, err := w.client.Do(r)
	if err != nil {
		if e, ok := errors.AsType[*url.Error](err); ok {
			err = e.Err // without the URL, which may have a secret
		}
		if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "dial" {
			return result, &notReceivedError{reason: w.describe(err.Error(), secrets)}
		}
		return result, errors.New(w.describe(err.Error(), secrets))
	}
	defer response.Body.Close()
	if response.StatusCode/100 == 2 && w.tool.ignored != nil {
		text, _ := io.ReadAll(io.LimitReader(response.Body, maxToolResponse))
		result.ignored = w.tool.ignored(text)
		return result, nil
	}
	text, _ := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	if w.tool.ignoresAll(response.StatusCode, text) {
		result.ignored = addresses(batch)
		return result, nil
	}
	result.retryAfter, err = w.classify(response, text, secrets)
	return result, err
}

// format returns the URL and the body of a call.
func (w *webhook) format(batch []message) (address string, body []byte, err error) {
	if w.d.Tool != "" {
		path, request := w.tool.request(w.d, batch)
		body, err = json.Marshal(request)
		return strings.TrimSuffix(w.d.URL, "/") + path, body, err
	}
	data := make([]json.RawMessage, len(batch))
	for i, m := range batch {
		if data[i], err = encodeMessage(m, w.encode); err != nil {
			return "", nil, err
		}
	}
	first := batch[0]
	p := payload{"audience." + first.GetChange(), first.GetTime().AsTime(), data[0]}
	if w.d.Batch > 1 {
		p.Type, p.Data = "batch", data
	} else if first.GetCampaign() != "" {
		p.Type = "campaign.sent"
	}
	if first.GetChange() == testChange {
		p.Type = testChange
	}
	body, err = json.Marshal(p)
	return w.d.URL, body, err
}

// callID returns the ID of a call: the ID of its only transition, or a digest of all. A retry may
// group transitions differently, so receivers skip duplicates by the transitions' own IDs.
func callID(batch []message) string {
	if len(batch) == 1 {
		return batch[0].GetId()
	}
	digest := sha256.New()
	for _, m := range batch {
		digest.Write([]byte(m.GetId() + "\n"))
	}
	return "batch-" + hex.EncodeToString(digest.Sum(nil)[:16])
}

func (w *webhook) sign(r *http.Request, id string, body []byte, secrets []string) error {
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
	r.Header.Set(standardwebhooks.HeaderWebhookID, id)
	r.Header.Set(standardwebhooks.HeaderWebhookTimestamp, strconv.FormatInt(at.Unix(), 10))
	r.Header.Set(standardwebhooks.HeaderWebhookSignature, strings.Join(signatures, " "))
	return nil
}

// classify converts a response into an error.
func (w *webhook) classify(r *http.Response, text []byte, secrets []string) (retryAfter time.Duration, err error) {
	code := r.StatusCode
	if code/100 == 2 {
		return 0, nil
	}
	reason := "HTTP " + w.describe(r.Status, secrets)
	if code/100 == 3 {
		reason += ": redirects are not followed; configure the URL that the receiver has now"
	}
	if said := w.describe(string(text), secrets); said != "" {
		reason += ": " + said
	}
	delay := r.Header.Get("Retry-After")
	switch {
	case code == http.StatusTooManyRequests, code == http.StatusForbidden && !json.Valid(text): // Mailchimp sends both
		delay = cmp.Or(delay, r.Header.Get("X-Sib-Ratelimit-Reset"), r.Header.Get("Ratelimit-Reset"), r.Header.Get("X-Ratelimit-Reset"))
		return w.parseDelay(delay), &notReceivedError{reason: reason, throttling: true}
	case (w.d.Batch > 1 || w.d.Tool != "") && (code == http.StatusUnauthorized || code == http.StatusForbidden || code == http.StatusNotFound):
		// The key or the list is wrong, not a customer, so smaller batches would not help.
	case code/100 == 4 && code != http.StatusRequestTimeout:
		return 0, &refusal{reason}
	case code/100 == 5 && code != http.StatusServiceUnavailable: // it may have been processed
		return w.parseDelay(delay), errors.New(reason)
	}
	return w.parseDelay(delay), &notReceivedError{reason: reason}
}

// addressForm matches an e-mail address.
var addressForm = regexp.MustCompile(`[^\s@"<>(),;:\\]+@[^\s@"<>(),;:\\]+\.[\pL\d-]{2,}`)

// describe returns a receiver's text, or an error, without secrets and fit for display. It masks
// e-mail addresses, because the last error outlasts an erase.
func (w *webhook) describe(text string, secrets []string) string {
	for _, secret := range secrets {
		text = strings.ReplaceAll(text, secret, redact.Mask)
	}
	return readable(addressForm.ReplaceAllString(redact.ResponseText(text, w.d.URL), redact.Mask))
}

// readable shortens a receiver's text and removes control characters, which would change the
// operator's terminal.
func readable(text string) string {
	text = strings.ToValidUTF8(text[:min(len(text), maxReason)], "")
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
}

// minUnixTime separates the two meanings of a number in a header: smaller ones are durations.
const minUnixTime = 1e9

// parseDelay parses the header Retry-After or one of its kind: seconds, a Unix time, or a date.
func (w *webhook) parseDelay(text string) time.Duration {
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && seconds >= 0 {
		if seconds >= minUnixTime {
			seconds = max(0, seconds-float64(w.now().Unix()))
		}
		return time.Duration(min(seconds, maxRetryAfter.Seconds()) * float64(time.Second))
	}
	if at, err := http.ParseTime(text); err == nil {
		return max(0, at.Sub(w.now()))
	}
	return 0
}
