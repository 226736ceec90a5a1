// Package redact removes secrets from URLs, errors and log lines.
//
// Code that knows a setting passes it along ([URL], [Error]). The programs also pass everything
// that they log or report through [Text], which recognizes secrets by their form. None of these
// functions parses URLs strictly, because malformed values are the ones that end up in errors.
package redact

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Mask replaces a secret.
const Mask = "xxxxx"

// publicParameters are the query parameters whose values are shown. All others count as secret.
var publicParameters = strings.Fields(`
	host port user dbname application_name connect_timeout target_session_attrs default_query_exec_mode
	sslmode sslcert sslkey sslrootcert pool_max_conns pool_min_conns search_path
	heartbeat connection_timeout channel_max auth_mechanism cacertfile certfile keyfile server_name_indication
	region prefix endpoint profile use_path_style disable_https hostname_immutable anonymous
	domain protocol storage_account`)

// parts is a URL that is split without validation.
type parts struct {
	scheme, userinfo, host, path, query, fragment string
}

func split(s string) (p parts) {
	if scheme, rest, ok := strings.Cut(s, "://"); ok && schemeForm.MatchString(scheme) {
		p.scheme, s = scheme+"://", rest
	}
	s, p.fragment, _ = strings.Cut(s, "#")
	s, p.query, _ = strings.Cut(s, "?")
	if i := strings.IndexByte(s, '/'); i >= 0 {
		s, p.path = s[:i], s[i:]
	}
	if i := strings.LastIndexByte(s, '@'); i >= 0 {
		p.userinfo, s = s[:i], s[i+1:]
	}
	p.host = s
	return p
}

var (
	schemeForm   = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9+.-]*$`)
	secretInPath = regexp.MustCompile(`[@&]|://|password=`)
	// hostForm also accepts the placeholder of help texts, and several hosts.
	hostForm = regexp.MustCompile(`^((\[[^\]]*\]|[^:,;=\s]*)(:(\d*|PORT|port))?(,|$))+$`)
)

// isAmbiguous reports whether a secret may stand where the host, the path or the name of a
// parameter is expected: after an unescaped character in a password, or in a list of URLs.
func (p parts) isAmbiguous() bool {
	if !hostForm.MatchString(p.host) || secretInPath.MatchString(p.path) || strings.Contains(p.fragment, "@") {
		return true
	}
	for parameter := range strings.SplitSeq(p.query, "&") {
		name, value, _ := strings.Cut(parameter, "=")
		// In USER:1?a=b@HOST the password's beginning looks like a port.
		if strings.Contains(name, "@") || p.userinfo == "" && strings.Contains(p.host, ":") && strings.Contains(value, "@") && name != "user" && name != "password" {
			return true
		}
	}
	return false
}

// CheckURL returns an error if a setting is a list of URLs, or a URL whose password a parser would
// take for a host or a path, and then quote in errors. The error does not contain the value.
func CheckURL(s string) error {
	p := split(s)
	switch {
	case strings.Contains(p.host+p.path, "://") || strings.ContainsAny(p.host, ",;") || listedURL.MatchString(p.query):
		return ErrList
	case p.isAmbiguous():
		return errors.New("is malformed: check the port, and percent-encode special characters, such as / as %2F, ? as %3F, # as %23, @ as %40 and & as %26")
	}
	return nil
}

var listedURL = regexp.MustCompile(`[,;\s][a-z0-9]+://`)

// ErrList is the error of [CheckURL] for a list.
var ErrList = errors.New("must be one URL, not a list")

// CheckPath returns an error if a setting that names a file holds a secret instead, which errors
// about the file would quote. The error does not contain the value.
func CheckPath(path string) error {
	if Text(path) == path && !slices.ContainsFunc(strings.Fields(strings.ReplaceAll(path, ",", " ")), isKey) {
		return nil
	}
	if _, err := os.Stat(path); err == nil {
		return nil // a name that only looks like a secret
	}
	return errors.New("must be the path of a file, not the secret itself")
}

// isKey reports whether s looks like 16 or more random bytes in Base64. Many paths are valid
// Base64, too, so a value with a slash needs padding, or the length of 24 bytes and a capital.
func isKey(s string) bool {
	key, err := base64.StdEncoding.DecodeString(s)
	return err == nil && len(key) >= 16 &&
		(!strings.Contains(s, "/") || strings.HasSuffix(s, "=") || len(key) == 24 && s != strings.ToLower(s))
}

// URL returns a URL without its password, its fragment and the values of unknown query parameters.
// Of an ambiguous URL only the scheme remains.
func URL(s string) string {
	p := split(s)
	if p.isAmbiguous() {
		return p.scheme + Mask
	}
	out := p.scheme
	switch user, password, ok := strings.Cut(p.userinfo, ":"); {
	case ok && (password == "PASSWORD" || password == "password"): // an example in a help text
		out += p.userinfo + "@"
	case ok && password != "":
		out += user + ":" + Mask + "@"
	case p.userinfo != "": // a user without a password is usually a token
		out += Mask + "@"
	}
	out += p.host + p.path
	if p.query != "" {
		parameters := strings.Split(p.query, "&")
		for i, parameter := range parameters {
			if name, value, ok := strings.Cut(parameter, "="); !ok {
				parameters[i] = Mask
			} else if !isPublic(name, value) {
				parameters[i] = name + "=" + Mask
			}
		}
		out += "?" + strings.Join(parameters, "&")
	}
	if p.fragment != "" {
		out += "#" + Mask
	}
	return out
}

func isPublic(name, value string) bool {
	return slices.Contains(publicParameters, name) && (name == "user" || !strings.ContainsAny(unescape(value), "@?;"))
}

// Origin returns a URL with only its scheme and host. It is for webhooks and trace collectors,
// whose path is often a token.
func Origin(s string) string {
	p := split(s)
	if p.path != "" && p.path != "/" || p.query != "" {
		p.host += "/" + Mask
	}
	if p.userinfo == "" && strings.Contains(p.host, ":") && split(s).isAmbiguous() {
		p.host = Mask
	}
	return p.scheme + p.host
}

// minSecret is the length below which a part of a URL is not searched for in a text: it would
// match ordinary words and numbers.
const minSecret = 6

// ResponseText is [Text] for the result of a request to a URL whose path may be a token. Servers
// and HTTP clients quote any part of that URL.
func ResponseText(text, rawURL string) string {
	p := split(rawURL)
	secrets := strings.FieldsFunc(p.path+"/"+p.userinfo, func(r rune) bool { return r == '/' || r == ':' })
	return Text(replaceAll(text, append(secrets, secretsOf(p)...)), rawURL)
}

// secretsOf returns the password and the secret parameters of a URL.
func secretsOf(p parts) []string {
	_, password, _ := strings.Cut(p.userinfo, ":")
	secrets := []string{password}
	for parameter := range strings.SplitSeq(p.query, "&") {
		if name, value, ok := strings.Cut(parameter, "="); !ok || !isPublic(name, value) {
			secrets = append(secrets, cmp.Or(value, name))
		}
	}
	return secrets
}

func replaceAll(text string, secrets []string) string {
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	for _, secret := range secrets {
		if len(secret) >= minSecret {
			text = strings.NewReplacer(secret, Mask, unescape(secret), Mask).Replace(text)
		}
	}
	return text
}

func unescape(s string) string {
	if plain, err := url.PathUnescape(s); err == nil {
		return plain
	}
	return s
}

var (
	// urlInText ends before punctuation that belongs to the sentence.
	urlInText = regexp.MustCompile(`[a-zA-Z][a-zA-Z0-9+.-]*://[^\s"]*[^\s"'\x60:;,.)\\]`)
	// credentials is USER:PASSWORD@HOST with a missing or damaged scheme.
	credentials = regexp.MustCompile(`^[\w.%+-]+:.*@`)
	// secretForms are a password in a DSN, a webhook's secret and a private key. The first group
	// stays.
	secretForms = regexp.MustCompile(`(?i)(password\s*=\s*)(?:'(?:[^'\\]|\\.)*'|[^\s&"]+)|(whsec_)[\w+/=-]{8,}|(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(?:-----END [A-Z ]*-----|$)`)
	accessToken = regexp.MustCompile(`footfall_[\w-]{43,}`)
)

// Text returns a text without the secrets that it recognizes: credentials in URLs and DSNs, access
// tokens, webhook secrets and private keys. values are settings or arguments that the text may
// quote. They are found even if they contain spaces or lack a scheme.
func Text(text string, values ...string) string {
	for _, v := range values {
		isDirectory := strings.HasPrefix(v, "file:") || strings.HasPrefix(v, "pebble:")
		if split(v).scheme == "" && (isDirectory || !credentials.MatchString(v)) {
			continue
		}
		quoted := strconv.Quote(v)
		text = strings.NewReplacer(v, URL(v), quoted[1:len(quoted)-1], URL(v)).Replace(text)
	}
	text = urlInText.ReplaceAllStringFunc(text, URL)
	text = secretForms.ReplaceAllString(text, "${1}${2}${3}"+Mask)
	return accessToken.ReplaceAllStringFunc(text, func(s string) string {
		if s == strings.ToLower(s) { // the name of a metric
			return s
		}
		return "footfall_" + Mask
	})
}

// Arguments returns the values in a command line, for [Text].
func Arguments(args []string) (values []string) {
	for _, arg := range args {
		if _, value, ok := strings.Cut(arg, "="); ok && strings.HasPrefix(arg, "-") {
			arg = value
		}
		values = append(values, arg)
	}
	return values
}

// Error returns the error of a library that was given a URL, without the URL's secrets, even if the
// library quotes them on their own. [errors.Is] and [errors.As] still find the cause.
func Error(err error, rawURL string) error {
	if err == nil {
		return nil
	}
	return &redactedError{replaceAll(Text(err.Error(), rawURL), secretsOf(split(rawURL))), err}
}

type redactedError struct {
	text  string
	cause error
}

func (e *redactedError) Error() string { return e.text }
func (e *redactedError) Unwrap() error { return e.cause }

// Attr applies [Text] to the message and the attributes of a log line. It is a
// [slog.HandlerOptions.ReplaceAttr].
func Attr(_ []string, a slog.Attr) slog.Attr {
	if kind := a.Value.Kind(); kind == slog.KindString || kind == slog.KindAny {
		text := fmt.Sprint(a.Value.Any())
		if redacted := Text(text); redacted != text {
			a.Value = slog.StringValue(redacted)
		}
	}
	return a
}
