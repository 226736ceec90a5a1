package postgresstore

import (
	"errors"
	"net/url"
	"regexp"
	"strings"

	"footfall/messages/redact"
)

// nextURL matches a comma that begins another URL. Any other comma separates hosts or ports.
var nextURL = regexp.MustCompile(`,\s*(postgres(ql)?://)`)

// SplitURLs returns the URLs of the databases in a list that is separated by commas. It does not
// check them.
func SplitURLs(list string) (urls []string) {
	from := 0
	for _, match := range nextURL.FindAllStringSubmatchIndex(list, -1) {
		urls, from = append(urls, strings.TrimSpace(list[from:match[0]])), match[2]
	}
	return append(urls, strings.TrimSpace(list[from:]))
}

// urlParts matches a URL's scheme with its user, its hosts, and the rest.
var urlParts = regexp.MustCompile(`(?s)^(postgres(?:ql)?://(?:[^/?#]*@)?)([^/?#]*)(.*)$`)

// CheckURL returns an error unless text is the URL of one database, with one or more hosts. The
// error does not contain the text.
func CheckURL(text string) error {
	parts := urlParts.FindStringSubmatch(text)
	if parts == nil {
		return errors.New("must be pebble:DIR, or one or more of postgres://USER:PASSWORD@HOST:PORT/DATABASE")
	}
	if path, _, _ := strings.Cut(parts[3], "?"); strings.Contains(path, ",") || strings.Count(parts[1], "@") > 1 && strings.Contains(parts[1], ",") {
		return errors.New("must name user and database once for all hosts: postgres://USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE")
	}
	for host := range strings.SplitSeq(parts[2], ",") {
		if strings.HasPrefix(host, "%2F") {
			host = "socket" // the folder of a Unix socket, which url.Parse refuses
		}
		single := parts[1] + host + parts[3]
		if u, err := url.Parse(single); err != nil || u.Host == "" && u.Query().Get("host") == "" {
			return errors.New("contains an invalid URL: each must be like postgres://USER:PASSWORD@HOST:PORT/DATABASE, or with several hosts postgres://USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE")
		}
		if err := redact.CheckURL(single); errors.Is(err, redact.ErrList) {
			return errors.New("must separate its URLs by commas")
		} else if err != nil {
			return err
		}
	}
	return nil
}
