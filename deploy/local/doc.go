// Package local starts RabbitMQ ([Broker]), PostgreSQL ([Postgres]) and nodes of Footfall ([Node])
// as child processes of this one. Tests, benchmarks and targets of the Makefile (make cluster, make
// rabbitmq, make postgres) use it.
//
// For each server it guarantees:
//
//   - The server shares nothing with one that the machine runs itself: its data, logs, ports and
//     node name are its own, and it listens on 127.0.0.1 only.
//   - A start returns once the server answers. If the start fails, the error says why, with the end
//     of the server's log.
//   - A server that was killed and started again has the same data and the same ports.
//   - After a stop no process is left, nor after the death of this process, even by SIGKILL.
//
// RabbitMQ and PostgreSQL must be installed: tools/scripts/servers.sh does that, and the error for
// a missing one names the make target. Slow tests also run on current versions ([CurrentRabbitMQ],
// [CurrentPostgres]), with a cluster of brokers ([Brokers]), a [Replica], [PgBouncer] and
// [SeaweedFS].
package local
