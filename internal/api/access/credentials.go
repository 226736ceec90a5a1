package access

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// HTTPTLS returns the configuration of the HTTP listener; nil without TLS. Each handshake uses the
// current certificate.
//
// The minimum is TLS 1.3. Browsers, curl, Go, Java, Python and Prometheus have supported it for
// years, and it has no insecure options.
func (a *Access) HTTPTLS() *tls.Config {
	if a.trust.Load() == nil {
		return nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: a.certificate}
}

func (a *Access) certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return &a.trust.Load().cert, nil
}

// ServerCredentials returns the credentials of the gRPC listener. A client may present a
// certificate: one of a node of the trust domain authenticates it as that node, and one that the CA
// did not sign fails the handshake.
//
// Sessions are not resumed, because a resumed one does not present the certificate again.
// Connections are few and long.
func (a *Access) ServerCredentials() credentials.TransportCredentials {
	t := a.trust.Load()
	if t == nil {
		return insecure.NewCredentials()
	}
	config := &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"}, SessionTicketsDisabled: true, GetCertificate: a.certificate,
	}
	if t.roots != nil {
		// crypto/tls cannot verify against CAs that change, so VerifyConnection does.
		config.ClientAuth = tls.RequestClientCert
		config.VerifyConnection = func(c tls.ConnectionState) error {
			if len(c.PeerCertificates) == 0 {
				return nil
			}
			return a.trust.Load().verify(c.PeerCertificates, x509.ExtKeyUsageClientAuth, a.now())
		}
	}
	return &serverCredentials{credentials.NewTLS(config), a}
}

type serverCredentials struct {
	credentials.TransportCredentials
	access *Access
}

// ServerHandshake implements credentials.TransportCredentials.
func (c *serverCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		if _, refused := errors.AsType[*CertificateError](err); refused {
			c.access.reportRefusal(transportGRPC, &Refusal{Reason: ReasonCertificate, Message: err.Error()}, "handshake", raw.RemoteAddr(), "")
		}
		return nil, nil, err
	}
	t, ok := info.(credentials.TLSInfo)
	if !ok || len(t.State.PeerCertificates) == 0 {
		return conn, info, nil
	}
	trust := c.access.trust.Load()
	client := &certifiedClient{TLSInfo: t, node: nodeOf(t.State.PeerCertificates[0], trust.domain)}
	client.verifiedBy.Store(trust)
	return conn, client, nil
}

// Clone implements credentials.TransportCredentials.
func (c *serverCredentials) Clone() credentials.TransportCredentials {
	return &serverCredentials{c.TransportCredentials.Clone(), c.access}
}

// certifiedClient is the AuthInfo of a connection whose client presented a certificate.
type certifiedClient struct {
	credentials.TLSInfo
	node string // "" if the certificate is not of a node
	// verifiedBy is the trust that verified the certificate last.
	verifiedBy atomic.Pointer[trust]
}

// verify checks the certificate again: while a connection is open, the certificate may expire and
// the CAs may change.
func (c *certifiedClient) verify(t *trust, now time.Time) error {
	if leaf := c.State.PeerCertificates[0]; now.After(leaf.NotAfter) {
		return &CertificateError{fmt.Errorf("it expired on %s", leaf.NotAfter)}
	}
	if c.verifiedBy.Load() == t {
		return nil
	}
	if err := t.verify(c.State.PeerCertificates, x509.ExtKeyUsageClientAuth, now); err != nil {
		return err
	}
	c.verifiedBy.Store(t)
	return nil
}

// PeerCredentials returns the credentials for connections to another node. The other side must be
// the node whose name expected returns at the time of the handshake; "" accepts any node of the
// trust domain. The result is nil if nodes do not authenticate by certificates.
//
// The name in the certificate identifies a node, not its address: addresses come from gossip, which
// an attacker may forge.
func (a *Access) PeerCredentials(expected func() string) credentials.TransportCredentials {
	if t := a.trust.Load(); t == nil || t.roots == nil {
		return nil
	}
	return &peerCredentials{credentials.NewTLS(&tls.Config{
		MinVersion: tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &a.trust.Load().cert, nil
		},
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection verifies the node's name
		VerifyConnection: func(c tls.ConnectionState) error {
			t := a.trust.Load()
			if err := t.verify(c.PeerCertificates, x509.ExtKeyUsageServerAuth, a.now()); err != nil {
				return err
			}
			found, want := nodeOf(c.PeerCertificates[0], t.domain), expected()
			switch {
			case found == "":
				return &CertificateError{errors.New("it does not name a node of the trust domain " + t.domain)}
			case want != "" && found != want:
				return &CertificateError{fmt.Errorf("it is the certificate of node %s, not of %s", found, want)}
			}
			return nil
		},
	}), a}
}

type peerCredentials struct {
	credentials.TransportCredentials
	access *Access
}

// ClientHandshake implements credentials.TransportCredentials.
func (c *peerCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if _, refused := errors.AsType[*CertificateError](err); refused {
		c.access.reportRefusal(transportGRPC, &Refusal{Reason: ReasonPeer, Message: err.Error()}, "handshake", raw.RemoteAddr(), "")
	}
	return conn, info, err
}

// Clone implements credentials.TransportCredentials.
func (c *peerCredentials) Clone() credentials.TransportCredentials {
	return &peerCredentials{c.TransportCredentials.Clone(), c.access}
}
