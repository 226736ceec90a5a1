// Package objectstore parses and opens the URLs of object stores. It is the only code that opens a
// bucket, so that a URL means the same for the warehouse and the models, in nodes and commands.
//
// A URL has the form SCHEME://BUCKET/PREFIX?OPTION=VALUE and never holds credentials: they come
// from the environment. A program that opens URLs must import the package drivers.
package objectstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"gocloud.dev/blob"

	"footfall/messages/redact"
)

// options lists the query options that the driver of each scheme accepts, apart from
// identityOptions.
var options = map[string][]string{
	"s3": {
		"region", "endpoint", "use_path_style", "hostname_immutable", "disable_https", "dualstack", "fips", "accelerate",
		"ssetype", "kmskeyid", "request_checksum_calculation", "response_checksum_validation", "rate_limiter_capacity", "anonymous",
	},
	"gs":     {"universe_domain", "anonymous"},
	"azblob": {"storage_account", "domain", "protocol", "localemu", "cdn"},
}

// identityOptions lists the options that select credentials, and so apply to one machine only.
var identityOptions = map[string][]string{"s3": {"profile", "role"}}

// URL is a validated location in an object store.
type URL struct {
	scheme, bucket string
	prefix         string // without leading and trailing slashes
	query          url.Values
}

// IsURL reports whether a location is a URL other than file:, as opposed to a directory.
func IsURL(location string) bool {
	scheme, _, found := strings.Cut(location, "://")
	return found && scheme != "file"
}

// Parse validates a URL. The prefix is its path or its option "prefix". Errors hold no secrets.
func Parse(location string) (URL, error) {
	u, err := url.Parse(location)
	if err != nil || redact.CheckURL(location) != nil || u.Host == "" || options[u.Scheme] == nil {
		return URL{}, errors.New("not the URL of an object store; write s3://BUCKET/PREFIX?region=REGION, gs://BUCKET/PREFIX or azblob://CONTAINER/PREFIX")
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return URL{}, errors.New("the URL's options are malformed; write ?NAME=VALUE&NAME=VALUE")
	}
	if u.User != nil || strings.Contains(query.Get("endpoint"), "@") {
		return URL{}, errors.New("the URL holds credentials; set them in the environment, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	prefix := strings.Trim(u.Path, "/")
	if query.Has("prefix") {
		if prefix != "" {
			return URL{}, errors.New("the URL has both a path and the option prefix; remove one")
		}
		prefix = strings.Trim(query.Get("prefix"), "/")
		query.Del("prefix")
	}
	known := slices.Concat(options[u.Scheme], identityOptions[u.Scheme])
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains(known, name) {
			if query.Get(name) == "" {
				name = redact.Mask // possibly the rest of a secret that contains &
			}
			return URL{}, fmt.Errorf("%s: unknown option %q; use prefix, %s", redact.URL(location), name, strings.Join(known, ", "))
		}
	}
	return URL{scheme: u.Scheme, bucket: u.Host, prefix: prefix, query: query}, nil
}

// String returns the URL without options, such as s3://bucket/prefix. An object's address is this
// string, a slash and the object's key.
func (u URL) String() string {
	return strings.TrimSuffix(u.scheme+"://"+u.bucket+"/"+u.prefix, "/")
}

// Portable returns the URL with which another machine opens the same location using its own
// credentials. It keeps options such as endpoint, region and path style.
func (u URL) Portable() string {
	query := maps.Clone(u.query)
	for _, name := range identityOptions[u.scheme] {
		query.Del(name)
	}
	return (&url.URL{Scheme: u.scheme, Host: u.bucket, Path: u.prefix, RawQuery: query.Encode()}).String()
}

// Configure adjusts the client of each bucket that is opened. Package drivers sets it.
var Configure = func(*blob.Bucket) {}

// Open returns the bucket, with keys relative to the prefix. The caller must close it.
func (u URL) Open(ctx context.Context) (*blob.Bucket, error) {
	b, err := blob.OpenBucket(ctx, (&url.URL{Scheme: u.scheme, Host: u.bucket, RawQuery: u.query.Encode()}).String())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", u, err)
	}
	Configure(b)
	if u.prefix != "" {
		b = blob.PrefixedBucket(b, u.prefix+"/")
	}
	return b, nil
}
