// Package delivery sends the transitions of customers to destinations, which are webhooks, mail
// tools and RabbitMQ, and to live feeds.
//
//	store's log of transitions, one for each shard
//	   └─► shardLog ─┬─► worker ─► gate ─► webhook       one worker for each owned shard and destination
//	                 ├─► worker ─► gate ─► RabbitMQ      one gate for each destination
//	                 └─► Read ─► live feeds of this and of other nodes
//
// Each worker has a position of its own, so a destination that does not answer delays no other. The
// owner of a shard writes the positions into the store once a second, fenced by its epoch. After a
// crash a destination may get a transition again, with the same ID. It gets the transitions of a
// customer in order.
//
// Right before each call, the worker screens the transition against the customer's current state
// (screen.go): it suppresses the entries of erased customers, and entries without consent to the
// destination's purpose. The customer's fields are read at that time, too (fields.go).
//
// A destination with batches joins the transitions of its workers (batch.go). One with limits asks
// the owner of shard 0 for a permit before each call (limits.go).
package delivery
