package rabbitmq

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages/redact"
)

var (
	// nextURL is the comma before a further URL. Other commas separate hosts or are in a password.
	nextURL = regexp.MustCompile(`\s*,\s*(amqps?://)`)
	// urlParts splits a URL into scheme with credentials, hosts, and the rest.
	urlParts = regexp.MustCompile(`(?s)^(amqps?://(?:[^/?#]*@)?)([^/?#]*)(.*)$`)
	// schemeMissing finds a further URL without a scheme, which would count as part of a password.
	schemeMissing = regexp.MustCompile(`@.*,.*@`)
)

var errURLForm = errors.New("is not of the form amqp://user:password@host:port/vhost; " +
	"special characters of user and password must be percent-encoded")

// SplitURL returns one URL for each broker that s names, in order. s is one URL, a URL with several
// hosts (amqp://user:password@a:5672,b:5672/vhost), or URLs separated by commas. All must have the
// same scheme, user and virtual host. An error continues the words "the URL", and contains no part
// of s.
func SplitURL(s string) ([]string, error) {
	var urls []string
	for listed := range strings.SplitSeq(nextURL.ReplaceAllString(s, "\x00$1"), "\x00") {
		parts := urlParts.FindStringSubmatch(listed)
		if parts == nil || schemeMissing.MatchString(parts[1]) {
			return nil, errURLForm
		}
		for host := range strings.SplitSeq(parts[2], ",") {
			if host = strings.TrimSpace(host); host == "" && parts[2] != "" {
				return nil, errors.New("has a comma without a host beside it")
			}
			urls = append(urls, parts[1]+host+parts[3])
		}
	}
	var first amqp.URI
	for i, u := range urls {
		if err := redact.CheckURL(u); errors.Is(err, redact.ErrList) {
			return nil, errors.New("must separate its brokers by commas: amqp://user:password@host1:port,host2:port/vhost")
		} else if err != nil {
			return nil, errURLForm
		}
		uri, err := amqp.ParseURI(u)
		switch {
		case err != nil: // it may quote the password
			return nil, errURLForm
		case strings.Contains(uri.Vhost, ","):
			return nil, errors.New("has a comma after the virtual host; write amqp://user:password@host1:port,host2:port/vhost")
		case i == 0:
			first = uri
		case uri.Scheme != first.Scheme || uri.Username != first.Username || uri.Vhost != first.Vhost:
			return nil, errors.New("must have the same scheme, user and virtual host for all brokers, which must be one RabbitMQ cluster")
		}
	}
	return urls, nil
}

// endpoint is one broker of [Options.URL].
type endpoint struct {
	url string
	uri amqp.URI
	// addr is host and port.
	addr string
}

// parseEndpoints returns the brokers of a URL, each once. An error is a *ConnectError.
func parseEndpoints(s string) ([]endpoint, error) {
	urls, err := SplitURL(s)
	if err != nil {
		return nil, &ConnectError{Addr: "the broker", Reason: "the URL " + err.Error()}
	}
	var endpoints []endpoint
	for _, u := range urls {
		uri, _ := amqp.ParseURI(u) // SplitURL has checked it
		if !slices.ContainsFunc(endpoints, func(e endpoint) bool { return e.addr == address(uri) }) {
			endpoints = append(endpoints, endpoint{url: u, uri: uri, addr: address(uri)})
		}
	}
	return endpoints, nil
}
