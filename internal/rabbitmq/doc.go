// Package rabbitmq receives events through RabbitMQ and keeps the log of every shard in a RabbitMQ
// stream. Its main type is [Log]: an appended record is confirmed by the broker, and a reader never
// skips a record or takes another log for its own. The broker does not report messages that a
// stream has lost, so readers check every offset.
//
// The other types, from the wire up:
//
//   - [Conn] is an AMQP connection that reconnects, to the next of several brokers.
//   - [Publisher] sends messages in order and reports the outcome of each: stored, not stored, or
//     unknown.
//   - [Topology] names and declares the exchanges, queues and streams, and reports the ones that
//     exist with other arguments.
//   - [Bridge] moves events from publishers that do not know shards to the streams, once each and
//     in order, also across crashes.
//   - [DeadLetterQueue] keeps events and messages that could not be accepted.
package rabbitmq
