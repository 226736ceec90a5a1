// Package api serves the gRPC, REST and Open Inference Protocol endpoints of a node. [New] builds
// the servers from [Options], and the caller gives each a listener.
//
//	gRPC ──────────────────────► interceptor ──► service ──► host
//	REST ──► gateway ──► inProcess ──┘                │
//	POST /v1/events ──► decode each event ──► [Ingest]┘
//
// The services validate and translate requests. The subpackages do the rest:
//
//	access       authentication, roles and rate limits
//	routing      forwarding to the owner of a shard, and fan-out to several nodes
//	lists, feed  pages of customers and streams of transitions, over all shards
//	merge        one response from the responses of all members
//	erasure      erasing a person, and the receipt
//	imports      the list of imports, scanning the orders, and undoing an import
//	deadletters  listing, repairing and dropping dead letters
//	console      the web console
//
// Guarantees:
//
//  1. Every call runs through the same interceptor, whichever protocol it uses. Deadlines, metrics,
//     panics and error codes behave the same everywhere.
//  2. Any node answers any call. It forwards a call at most once, to the owner of the shard.
//  3. Services return typed errors. statusOf maps each to a gRPC code, and writeError to an HTTP
//     response.
package api
