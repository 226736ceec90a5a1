package node

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/internal/api/access"
	"footfall/messages/health"
	"footfall/node/config"
)

// openAccess creates the access control for callers and other nodes.
func openAccess(cfg *config.Config, now func() time.Time, logger *slog.Logger, reg prometheus.Registerer, monitor *health.Monitor) (*access.Access, error) {
	c := access.Config{
		TokensFile: cfg.TokensFile,
		CertFile:   cfg.TLS.Cert, KeyFile: cfg.TLS.Key, CAFile: cfg.TLS.CA,
		TrustDomain: cfg.TrustDomain,
		Limits: access.Limits{
			RequestsPerSecond: cfg.RequestsPerSecond, RequestBurst: cfg.RequestBurst,
			Connections: cfg.Connections, ConnectionsPerAddress: cfg.ConnectionsPerAddress,
		},
		TrustedProxies: cfg.TrustedProxies,
		Now:            now, Logger: logger, Registerer: reg, Health: monitor,
	}
	if cfg.Clustered() && cfg.TLS.CA != "" {
		c.Node = cfg.Name
	}
	return access.New(c)
}

// serveHTTP serves HTTP, with TLS if there is a certificate.
func (n *Node) serveHTTP() error {
	l := n.access.Listen("http", n.httpListener)
	if n.api.HTTP.TLSConfig != nil {
		return n.api.HTTP.ServeTLS(l, "", "")
	}
	return n.api.HTTP.Serve(l)
}

// Reload reloads tokens and certificates now, if their files have changed.
func (n *Node) Reload() { n.access.Reload() }

// warnExposed warns of listeners that other machines can reach without authentication.
func (n *Node) warnExposed() {
	for _, e := range n.cfg.Exposed() {
		n.logger.Warn("insecure: other machines can reach this listener", "key", e.Key, "address", e.Address, "missing", e.Missing)
	}
	if n.cfg.TokensFile != "" && n.cfg.TLS.Cert == "" && len(n.cfg.Exposed()) > 0 {
		n.logger.Warn("insecure: clients send tokens without encryption", "missing", "tls.cert_file")
	}
}
