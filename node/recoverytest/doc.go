// Package recoverytest tests the built programs on current servers: a cluster of RabbitMQ brokers,
// PostgreSQL with a replica or PgBouncer, and SeaweedFS. It holds slow tests only, which
// `make test-all SUITE=recovery` runs after it has installed the servers.
//
// TestDisasters damages a shop under load, recovers it with the commands of
// docs/operate/back-up.md, and compares it with a ledger that shares no code with the nodes.
package recoverytest
