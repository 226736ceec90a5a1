package access

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/types/known/durationpb"

	"footfall/cluster"
)

// Reason is why a call or a handshake was refused. It is a label of footfall_auth_refused_total.
type Reason string

// The reasons.
const (
	// ReasonMissing: the call has no token. ReasonMalformed: it has something other than one bearer
	// token.
	ReasonMissing   Reason = "missing"
	ReasonMalformed Reason = "malformed"
	// ReasonUnknown: the tokens file does not contain the token. ReasonExpired: the token has
	// expired.
	ReasonUnknown Reason = "unknown"
	ReasonExpired Reason = "expired"
	// ReasonRole: the token is valid but lacks the role.
	ReasonRole Reason = "role"
	// ReasonOrigin: the call comes from a web page whose origin may not use the token.
	ReasonOrigin Reason = "origin"
	// ReasonForged: the call names a forwarding node without that node's certificate.
	ReasonForged Reason = "forged"
	// ReasonCertificate: the trust domain's CA did not sign the client's certificate, or it has
	// expired. ReasonPeer: another node, which this one called, showed a wrong certificate.
	ReasonCertificate Reason = "certificate"
	ReasonPeer        Reason = "peer"
	// reasonLimited: the caller made too many calls. footfall_requests_limited_total counts these.
	reasonLimited Reason = "limited"
)

// Refusal is the error of a call that the caller may not make.
type Refusal struct {
	Reason  Reason
	Message string
	// Role is the missing role, for ReasonRole.
	Role Role
	// RetryAfter is set if the caller made too many calls.
	RetryAfter time.Duration
}

func (r *Refusal) Error() string { return r.Message }

// GRPCStatus returns the status for gRPC clients.
func (r *Refusal) GRPCStatus() *status.Status {
	switch r.Reason {
	case ReasonRole, ReasonForged, ReasonOrigin:
		return status.New(codes.PermissionDenied, r.Message)
	case reasonLimited:
		s := status.New(codes.ResourceExhausted, r.Message)
		if detailed, err := s.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(r.RetryAfter)}); err == nil {
			return detailed
		}
		return s
	default:
		return status.New(codes.Unauthenticated, r.Message)
	}
}

// Challenge returns the WWW-Authenticate header of a refusal (RFC 6750), or "" if it has none.
func (r *Refusal) Challenge() string {
	switch r.Reason {
	case ReasonMissing:
		return `Bearer realm="footfall"`
	case ReasonRole:
		return fmt.Sprintf(`Bearer realm="footfall", error="insufficient_scope", scope=%q`, r.Role)
	case reasonLimited, ReasonForged, ReasonOrigin:
		return ""
	default:
		return `Bearer realm="footfall", error="invalid_token"`
	}
}

// call describes a gRPC or HTTP call.
type call struct {
	transport, endpoint string
	// role is the role that the endpoint requires. listed is false if the endpoint is not in the
	// table.
	role   Role
	listed bool
	// remote is the client's address. proxied is set if a trusted proxy reported it; such a client
	// is never local, whatever its address.
	remote        net.Addr
	proxied       bool
	authorization []string
	// key is the write key that a tracker sent in the headers.
	key string
	// forwardedBy lists the nodes that claim to have forwarded the call. node is the node whose
	// certificate the client presented.
	forwardedBy []string
	node        string
	// origin is the origin of the calling web page; "" for other clients.
	origin string
	// token is the caller's token, if any.
	token *Token
}

// context returns the context in which the call is served.
func (c *call) context(ctx context.Context) context.Context {
	if c.token == nil {
		return ctx
	}
	return context.WithValue(ctx, tokenKey{}, c.token)
}

// authorize returns the name of the caller, and a refusal if it may not make the call. It checks
// the rate last, since the limit depends on the token.
func (a *Access) authorize(c *call) (caller string, refusal *Refusal) {
	if c.listed && c.role == Open {
		return "", nil
	}
	tokens, nodesAuthenticate := a.tokens.Load(), a.nodesAuthenticate()
	switch {
	case len(c.forwardedBy) > 0 && (tokens != nil || nodesAuthenticate) && (c.node == "" || len(c.forwardedBy) > 1 || c.forwardedBy[0] != c.node):
		return c.node, &Refusal{Reason: ReasonForged, Message: "only a node may forward calls, with its own certificate and name"}
	case c.node != "":
		return c.node, nil // the node that received the call has checked the role of its caller
	case c.listed && c.role == Node && (tokens != nil || nodesAuthenticate):
		refusal = &Refusal{Reason: ReasonRole, Role: Node, Message: "only nodes of the trust domain may make this call"}
	case tokens != nil && c.role == Tracker && len(c.authorization) == 0:
		c.token = unchecked // until CheckKey
	case tokens != nil:
		caller, refusal = a.authenticate(*tokens, c)
	case c.role == Tracker && isLocalOrigin(c.origin):
		c.token = localPage
	case c.role == Tracker && c.origin != "":
		refusal = &Refusal{Reason: ReasonOrigin, Message: "this node has no write keys, so it accepts only web pages on localhost: set auth.tokens_file, and create a key with 'footfall auth token web --origins " + c.origin + "'"}
	}
	// Without tokens, programs on the same machine are not limited.
	if tokens == nil && !c.proxied && isLocal(c.remote) {
		return caller, refusal
	}
	key := "token " + caller
	if caller == "" || c.token != nil && c.token.public() {
		key, _ = hostOf(c.remote)
	}
	if wait := a.callers.take(key, a.cfg.Limits.RequestsPerSecond, a.cfg.Limits.RequestBurst, a.now()); wait > 0 {
		return caller, &Refusal{Reason: reasonLimited, Message: "more calls than limits.requests_per_second: try again later", RetryAfter: wait}
	}
	if refusal == nil {
		refusal = a.limitKey(c.token)
	}
	return caller, refusal
}

// limitKey counts a call against the rate limit of a write key. It runs after the per-address
// limit, which makes it harder for one client to exhaust the rate that all clients share.
func (a *Access) limitKey(t *Token) *Refusal {
	if t == nil {
		return nil
	}
	if wait := a.callers.take("key "+t.Name, t.Rate, t.Rate, a.now()); wait > 0 {
		return &Refusal{Reason: reasonLimited, Message: fmt.Sprintf("more calls with the write key than its rate, %d per second: try again later", t.Rate), RetryAfter: wait}
	}
	return nil
}

// isLocalOrigin reports whether a web page is served from localhost, as in development.
func isLocalOrigin(origin string) bool {
	u, err := url.Parse(origin)
	return err == nil && IsLoopback(u.Hostname())
}

// IsLoopback reports whether a host name or an IP address can only be this machine.
func IsLoopback(host string) bool {
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// nodesAuthenticate reports whether nodes authenticate by certificates.
func (a *Access) nodesAuthenticate() bool {
	t := a.trust.Load()
	return t != nil && t.roots != nil
}

// authenticate returns the name of the call's token, and a refusal if the token is invalid or lacks
// the role.
func (a *Access) authenticate(tokens []Token, c *call) (caller string, refusal *Refusal) {
	if c.key != "" {
		return a.checkToken(tokens, c, c.key)
	}
	if len(c.authorization) == 0 {
		return "", &Refusal{Reason: ReasonMissing, Message: "a token is needed: Authorization: Bearer TOKEN (footfall --token)"}
	}
	kind, presented, _ := strings.Cut(c.authorization[0], " ")
	if presented = strings.TrimSpace(presented); len(c.authorization) > 1 || !strings.EqualFold(kind, "Bearer") || presented == "" {
		return "", &Refusal{Reason: ReasonMalformed, Message: "there must be one Authorization header, of the form: Bearer TOKEN"}
	}
	return a.checkToken(tokens, c, presented)
}

func (a *Access) checkToken(tokens []Token, c *call, presented string) (caller string, refusal *Refusal) {
	role := c.role
	if role == Tracker {
		role = Ingest
	}
	t, ok := findToken(tokens, presented)
	switch {
	case !ok:
		return "", &Refusal{Reason: ReasonUnknown, Message: "unknown token"}
	case !t.Expires.IsZero() && !a.now().Before(t.Expires):
		return t.Name, &Refusal{Reason: ReasonExpired, Message: "the token expired on " + t.Expires.Format(time.RFC3339)}
	case c.listed && !t.Roles.Has(role):
		return t.Name, &Refusal{Reason: ReasonRole, Role: role, Message: fmt.Sprintf("the token lacks the role %s: it has %s", role, t.Roles)}
	case t.public() && !t.allows(c.origin):
		message := fmt.Sprintf("the write key %s is not for %s: add it to the origins of the key", t.Name, c.origin)
		if c.origin == "" {
			message = fmt.Sprintf(`the write key %s is for web pages only: a server needs a token without origins, an app a key with the origin "*"`, t.Name)
		}
		return t.Name, &Refusal{Reason: ReasonOrigin, Message: message}
	case c.role == Tracker && c.origin != "" && !t.public():
		return t.Name, &Refusal{Reason: ReasonOrigin, Message: "everybody can read the token " + t.Name + " in this web page: delete it, and create a write key with 'footfall auth token web --origins " + c.origin + "'"}
	}
	c.token = t
	return t.Name, nil
}

// reportRefusal counts and logs a refusal.
func (a *Access) reportRefusal(transport string, r *Refusal, endpoint string, remote net.Addr, caller string) {
	if r.Reason == reasonLimited {
		a.metrics.limited.WithLabelValues(transport).Inc()
	} else {
		a.metrics.refused.WithLabelValues(transport, string(r.Reason)).Inc()
	}
	from, _ := hostOf(remote)
	a.log.Warn("call refused", "transport", transport, "reason", string(r.Reason), "call", loggable(endpoint), "remote", from, "caller", caller, "why", r.Message)
}

// loggable shortens a client's text and makes it valid UTF-8.
func loggable(s string) string {
	if len(s) > 120 {
		s = s[:120] + "…"
	}
	return strings.ToValidUTF8(s, "\ufffd")
}

// audit logs calls that change how the cluster runs, with their caller.
func (a *Access) audit(c *call, caller string) {
	if c.listed && c.role == Operate && caller != "" {
		a.logger.Info("operation allowed", "call", loggable(c.endpoint), "caller", caller, "by_node", c.node != "")
	}
}

// Tap authorizes a gRPC call when its headers have arrived, before its body is read. It implements
// tap.ServerInHandle, which runs in the goroutine that reads the connection, so it must not block.
func (a *Access) Tap(ctx context.Context, info *tap.Info) (context.Context, error) {
	c := &call{transport: transportGRPC, endpoint: info.FullMethodName, authorization: info.Header.Get("authorization"), forwardedBy: info.Header.Get(cluster.ForwardedKey)}
	c.role, c.listed = RoleOfMethod(info.FullMethodName)
	var caller string
	refusal := a.identifyNode(ctx, c, info.Header.Get("x-forwarded-for"))
	if refusal == nil {
		caller, refusal = a.authorize(c)
	}
	switch {
	case refusal != nil:
		a.reportRefusal(c.transport, refusal, c.endpoint, c.remote, caller)
		return nil, refusal.GRPCStatus().Err()
	case !c.listed && a.tokens.Load() != nil:
		return nil, status.Error(codes.Unimplemented, "no method "+loggable(info.FullMethodName))
	}
	a.audit(c, caller)
	return c.context(ctx), nil
}

// identifyNode sets the address of the client, and c.node if it presented the certificate of a
// node.
func (a *Access) identifyNode(ctx context.Context, c *call, forwardedFor []string) *Refusal {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	c.remote, c.proxied = a.clientAddr(p.Addr, forwardedFor)
	client, ok := p.AuthInfo.(*certifiedClient)
	if !ok {
		return nil
	}
	if err := client.verify(a.trust.Load(), a.now()); err != nil {
		return &Refusal{Reason: ReasonCertificate, Message: err.Error()}
	}
	c.node = client.node
	return nil
}

// ErrNoRoute reports that no endpoint has the method and path of a request.
var ErrNoRoute = errors.New("no such endpoint")

// Check authorizes an HTTP request and returns the context to serve it in. The error is
// [ErrNoRoute] or a *[Refusal].
func (a *Access) Check(r *http.Request) (context.Context, error) {
	c := a.httpCall(r)
	if c.role == Tracker {
		c.key, _, _ = r.BasicAuth()
		if c.key == "" && len(c.authorization) == 1 && strings.HasPrefix(c.authorization[0], "Basic ") {
			c.authorization = nil // some SDKs send it without a key
		}
	}
	caller, refusal := a.authorize(c)
	switch {
	case refusal != nil:
		a.reportRefusal(c.transport, refusal, c.endpoint, c.remote, caller)
		return nil, refusal
	case !c.listed && a.tokens.Load() != nil:
		return nil, ErrNoRoute
	}
	a.audit(c, caller)
	return c.context(r.Context()), nil
}

func (a *Access) httpCall(r *http.Request) *call {
	c := &call{
		transport: transportHTTP, endpoint: r.Method + " " + r.URL.Path,
		authorization: r.Header.Values("Authorization"), origin: r.Header.Get("Origin"),
	}
	c.remote, c.proxied = a.clientAddr(remoteAddr(r.RemoteAddr), r.Header.Values("X-Forwarded-For"))
	c.role, c.listed = RoleOfRoute(r.Method, r.URL.EscapedPath())
	return c
}

// CheckKey authorizes a request to a [Tracker] endpoint by the key in its body, unless the headers
// had one. It returns the context to publish the events in. The error is a *[Refusal].
func (a *Access) CheckKey(r *http.Request, key string) (context.Context, error) {
	tokens := a.tokens.Load()
	if Checked(r.Context()) || tokens == nil {
		return r.Context(), nil
	}
	c := a.httpCall(r)
	caller, refusal := "", &Refusal{Reason: ReasonMissing, Message: "a write key is needed: see 'footfall auth token'"}
	if key != "" {
		caller, refusal = a.checkToken(*tokens, c, key)
	}
	if refusal == nil {
		refusal = a.limitKey(c.token)
	}
	if refusal != nil {
		a.reportRefusal(c.transport, refusal, c.endpoint, c.remote, caller)
		return nil, refusal
	}
	return c.context(r.Context()), nil
}

// remoteAddr is the address of an HTTP client as a net.Addr.
type remoteAddr string

// Network implements net.Addr.
func (remoteAddr) Network() string { return "tcp" }

func (a remoteAddr) String() string { return string(a) }
