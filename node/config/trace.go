package config

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"footfall/messages/redact"
)

// ParseTraceEndpoint splits trace.endpoint into its scheme and the rest. For http, https, grpc and
// grpcs the rest is HOST:PORT with an optional path, for file it is the path. Errors do not repeat
// the endpoint.
func ParseTraceEndpoint(endpoint string) (scheme, rest string, err error) {
	scheme, rest, ok := strings.Cut(endpoint, ":")
	switch {
	case ok && scheme == "file" && strings.TrimPrefix(rest, "//") != "":
		return scheme, strings.TrimPrefix(rest, "//"), nil
	case ok && (scheme == "http" || scheme == "https" || scheme == "grpc" || scheme == "grpcs"):
		u, err := url.Parse(endpoint)
		if err != nil || u.Hostname() == "" || u.Port() == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" ||
			strings.HasPrefix(scheme, "grpc") && strings.Trim(u.Path, "/") != "" {
			return "", "", fmt.Errorf("must be %s://HOST:PORT", scheme)
		}
		return scheme, u.Host + strings.TrimSuffix(u.Path, "/"), nil
	default:
		return "", "", errors.New("must be http://HOST:PORT, https://…, grpc://HOST:PORT, grpcs://… or file:PATH")
	}
}

func parseTraceEndpoint(s string) (string, error) {
	_, _, err := ParseTraceEndpoint(s)
	return s, err
}

// formatTraceEndpoint hides the path of a collector, which may be a token.
func formatTraceEndpoint(s string) string {
	if strings.HasPrefix(s, "http") {
		return redact.Origin(s)
	}
	return s
}
