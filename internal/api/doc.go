// Package api serves the gRPC, REST and Open Inference Protocol endpoints of a node. Its main type
// is [API]: New builds both servers from [Options], and the caller gives each a listener.
//
//	gRPC ──────────────────────► interceptor ──► service ──► Host
//	REST ──► gateway ──► inProcess ──┘                │
//	POST /v1/events ──► decode each event ──► [Ingest]┘
//
// What it promises:
//
//  1. Every call runs through the same interceptor, whichever protocol it uses. Deadlines, metrics,
//     panics and error codes behave the same everywhere.
//  2. Any node answers any call: router forwards a call once, to the owner of the shard.
//  3. Services return typed errors. statusOf maps each to a gRPC code, writeError to an HTTP
//     response.
//
// [messages.Marshaler] writes JSON: snake_case names, numbers as numbers, lists always present.
package api
