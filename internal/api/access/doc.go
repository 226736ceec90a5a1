// Package access authenticates and authorizes the callers of a node, and limits their calls. Its
// main type is [Access]: the gRPC and the HTTP server use it for TLS, and call it before they read
// a request's body.
//
//	connection ─► limits ─► TLS handshake: a node's certificate? ─► call: has the caller the role of the endpoint? ─► service
//	                            │ another CA or expired                  │ no token, role missing, forged forwarding, rate limit
//	                            ▼                                        ▼
//	                         refused                                  refused
//
// Guarantees:
//
//  1. A call succeeds only if the table (table.go) has a role for the endpoint and the caller has
//     that role. Endpoints without a row are refused.
//  2. Only a node with a certificate of the trust domain may forward the calls of others.
//  3. Every refusal is counted by reason. Log lines are rate-limited and never contain the token.
//  4. Changed token and certificate files take effect without a restart. An invalid file changes
//     nothing: a metric and the log report it.
//  5. The memory that it uses for callers is bounded.
package access
