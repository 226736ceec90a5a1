package config

import "strings"

// Exposure is a listener that other machines can reach although it lacks protection.
type Exposure struct {
	Key, Address string
	// Missing are the keys that would protect it, each with a reason.
	Missing []string
}

// Exposed returns the unprotected listeners that other machines can reach.
func (c *Config) Exposed() (all []Exposure) {
	for _, l := range c.listeners() {
		if l.addr == "" || loopback(l.addr) {
			continue
		}
		if missing := c.missing(l.key); len(missing) > 0 {
			all = append(all, Exposure{l.key, l.addr, missing})
		}
	}
	return all
}

// missing returns the keys that a listener needs before other machines may reach it.
func (c *Config) missing(listener string) (keys []string) {
	need := func(value, key, why string) {
		if value == "" {
			keys = append(keys, key+" ("+why+")")
		}
	}
	switch listener {
	case "cluster.listen":
		need(c.ClusterKeysFile, "cluster.keys_file", "gossip is not encrypted, and any machine can join")
	case "debug.listen":
		need("", "127.0.0.1 in debug.listen", "pprof has no authentication")
	default:
		need(c.TLS.Cert, "tls.cert_file and tls.key_file", "traffic is not encrypted")
		need(c.TokensFile, "auth.tokens_file", "callers need no token")
	}
	return keys
}

// validateAccess checks the keys for TLS and authentication.
func (c *Config) validateAccess(report func(key, reason string)) {
	if !c.Insecure {
		for _, e := range c.Exposed() {
			report(e.Key, e.Address+" can be reached from other machines without "+strings.Join(e.Missing, " and without ")+
				": set these (footfall auth certs, footfall auth token and footfall auth gossipkey create the files), listen on 127.0.0.1, or set insecure to true")
		}
	}
	if (c.TLS.Cert == "") != (c.TLS.Key == "") {
		report("tls.cert_file", "tls.cert_file and tls.key_file must be set together")
	}
	if c.TLS.CA != "" && c.TLS.Cert == "" {
		report("tls.ca_file", "needs tls.cert_file and tls.key_file: without them the connections of nodes are not encrypted")
	}
	if !c.Clustered() {
		return
	}
	switch {
	case c.TLS.Cert != "" && c.TLS.CA == "":
		report("tls.cert_file", "needs tls.ca_file in a cluster: nodes authenticate each other by certificates of these CAs")
	case c.TokensFile != "" && c.TLS.CA == "":
		report("auth.tokens_file", "needs tls.cert_file, tls.key_file and tls.ca_file in a cluster: nodes have no tokens, and authenticate by certificates")
	}
}
