package access

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// scheme is the scheme of the URI in a node's certificate: footfall://TRUST-DOMAIN/node/NAME.
const scheme = "footfall"

// nodeURI returns the URI for a node.
func nodeURI(domain, name string) *url.URL {
	return &url.URL{Scheme: scheme, Host: domain, Path: "/node/" + name}
}

// nodeOf returns the node that a certificate names; "" if it names no node of the trust domain, or
// several.
func nodeOf(cert *x509.Certificate, domain string) (name string) {
	for _, u := range cert.URIs {
		if u.Scheme != scheme {
			continue
		}
		found, ok := strings.CutPrefix(u.Path, "/node/")
		if !ok || name != "" || u.Host != domain || checkName(found) != nil || u.String() != nodeURI(domain, found).String() {
			return ""
		}
		name = found
	}
	return name
}

// trust is the immutable content of the TLS files: the node's certificate, and the CAs of the trust
// domain.
type trust struct {
	cert tls.Certificate
	// roots are the CAs of the trust domain; nil without tls.ca_file.
	roots  *x509.CertPool
	domain string
}

// readTrust parses and verifies the TLS files. If node is not empty, the certificate must name it.
func readTrust(cert, key, ca []byte, domain, node string, now time.Time) (*trust, error) {
	t := &trust{domain: domain}
	var err error
	if t.cert, err = tls.X509KeyPair(cert, key); err != nil {
		return nil, fmt.Errorf("tls.cert_file and tls.key_file: %w", err)
	}
	if now.After(t.cert.Leaf.NotAfter) {
		return nil, fmt.Errorf("tls.cert_file: the certificate expired on %s", t.cert.Leaf.NotAfter.UTC().Format(time.RFC3339))
	}
	if ca == nil {
		return t, nil
	}
	t.roots = x509.NewCertPool()
	if !t.roots.AppendCertsFromPEM(ca) {
		return nil, errors.New("tls.ca_file: holds no certificate")
	}
	if node == "" {
		return t, nil
	}
	// Other nodes would refuse a wrong certificate, so fail now.
	if found := nodeOf(t.cert.Leaf, domain); found != node {
		return nil, fmt.Errorf("tls.cert_file: must have the URI %s, and has %s", nodeURI(domain, node), describeURIs(t.cert.Leaf.URIs))
	}
	chain := []*x509.Certificate{t.cert.Leaf}
	for _, der := range t.cert.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, c)
		}
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if err := t.verify(chain, usage, now); err != nil {
			return nil, fmt.Errorf("tls.cert_file: no CA of tls.ca_file signed it, so other nodes would refuse it: %w", err)
		}
	}
	return t, nil
}

func describeURIs(uris []*url.URL) string {
	if len(uris) == 0 {
		return "none"
	}
	var all []string
	for _, u := range uris {
		all = append(all, u.String())
	}
	return strings.Join(all, " and ")
}

// CertificateError reports a certificate of another trust domain or another node.
type CertificateError struct{ Err error }

func (e *CertificateError) Error() string { return "certificate refused: " + e.Err.Error() }

func (e *CertificateError) Unwrap() error { return e.Err }

// verify checks that a CA of the trust domain signed the certificates of the other side.
func (t *trust) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage, now time.Time) error {
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: t.roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: now})
	if err != nil {
		return &CertificateError{err}
	}
	return nil
}
