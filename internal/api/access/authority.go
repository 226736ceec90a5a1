package access

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"
)

// Authority is a CA that signs the nodes of a trust domain, for tests and for installations without
// another CA.
type Authority struct {
	// Cert is its certificate in PEM, for tls.ca_file.
	Cert []byte
	cert *x509.Certificate
	key  crypto.Signer
}

// CertificateSpec describes a certificate for a node.
type CertificateSpec struct {
	// TrustDomain and Node are the identity in the certificate.
	TrustDomain, Node string
	// Hosts are the names and addresses that clients use for the node.
	Hosts    []string
	From     time.Time
	Validity time.Duration
}

const (
	authorityValidity = 10 * 365 * 24 * time.Hour
	// clockSkew is the tolerated difference between clocks.
	clockSkew = 5 * time.Minute
)

// NewAuthority creates a CA with a new key.
func NewAuthority(name string, now time.Time) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: name},
		NotBefore: now.Add(-clockSkew), NotAfter: now.Add(authorityValidity),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	a := &Authority{Cert: pem.EncodeToMemory(&pem.Block{Type: certBlock, Bytes: der}), key: key}
	a.cert, err = x509.ParseCertificate(der)
	return a, err
}

// The types of PEM blocks.
const (
	certBlock = "CERTIFICATE"
	keyBlock  = "PRIVATE KEY"
)

// Sign creates a key and signs a certificate for it, both in PEM.
func (a *Authority) Sign(i CertificateSpec) (cert, key []byte, err error) {
	for _, name := range []string{i.TrustDomain, i.Node} {
		if err := checkName(name); err != nil {
			return nil, nil, fmt.Errorf("%q: %w", name, err)
		}
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: i.Node},
		NotBefore: i.From.Add(-clockSkew), NotAfter: i.From.Add(i.Validity),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		URIs:        []*url.URL{nodeURI(i.TrustDomain, i.Node)},
	}
	for _, host := range i.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, private.Public(), a.key)
	if err != nil {
		return nil, nil, err
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: certBlock, Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: keyBlock, Bytes: encoded}), nil
}

// The files of an Authority in its directory.
const (
	authorityCert = "ca.pem"
	authorityKey  = "ca-key.pem"
)

// OpenAuthority reads the CA of a directory, or creates one if there is none.
func OpenAuthority(dir, name string, now time.Time) (a *Authority, created bool, err error) {
	certFile, keyFile := filepath.Join(dir, authorityCert), filepath.Join(dir, authorityKey)
	// The certificate is written last, so a key without a certificate has signed nothing.
	if _, err := os.Stat(certFile); errors.Is(err, fs.ErrNotExist) {
		if a, err = NewAuthority(name, now); err != nil {
			return nil, false, err
		}
		encoded, err := x509.MarshalPKCS8PrivateKey(a.key)
		if err != nil {
			return nil, false, err
		}
		err = WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: keyBlock, Bytes: encoded}), 0o600)
		if err == nil {
			err = WriteFile(certFile, a.Cert, 0o644)
		}
		return a, true, err
	}
	keyText, err := os.ReadFile(keyFile)
	if err != nil {
		return nil, false, fmt.Errorf("%s exists, but its key cannot be read: %w", certFile, err)
	}
	a = &Authority{}
	if a.Cert, err = os.ReadFile(certFile); err != nil {
		return nil, false, err
	}
	certPEM, _ := pem.Decode(a.Cert)
	keyPEM, _ := pem.Decode(keyText)
	if certPEM == nil || keyPEM == nil {
		return nil, false, fmt.Errorf("%s and %s must be in PEM", certFile, keyFile)
	}
	if a.cert, err = x509.ParseCertificate(certPEM.Bytes); err != nil {
		return nil, false, fmt.Errorf("%s: %w", certFile, err)
	}
	key, err := x509.ParsePKCS8PrivateKey(keyPEM.Bytes)
	if err != nil {
		return nil, false, fmt.Errorf("%s: is not a private key: %w", keyFile, err)
	}
	signer, ok := key.(*ecdsa.PrivateKey)
	if !ok || !signer.PublicKey.Equal(a.cert.PublicKey) {
		return nil, false, fmt.Errorf("%s is not the key of %s", keyFile, certFile)
	}
	a.key = signer
	return a, false, nil
}

// SignFiles signs a certificate for a node, and writes DIR/NODE.pem and DIR/NODE-key.pem. A running
// node that uses these files reloads them once both have changed.
func (a *Authority) SignFiles(dir string, i CertificateSpec) (certFile, keyFile string, err error) {
	cert, key, err := a.Sign(i)
	if err != nil {
		return "", "", err
	}
	certFile, keyFile = filepath.Join(dir, i.Node+".pem"), filepath.Join(dir, i.Node+"-key.pem")
	if err := WriteFile(keyFile, key, 0o600); err != nil {
		return "", "", err
	}
	return certFile, keyFile, WriteFile(certFile, cert, 0o644)
}
