// Package client is the Go client of Footfall.
//
// [Dial] returns a [Client] for any node of a cluster. A [Publisher] sends events in batches and
// retries while the cluster is unavailable. [Client.Customer] and [Client.Customers] read
// customers, and [Client.Transitions] follows them as they enter and leave audiences. A Client also
// has every method of the gRPC API.
//
// Errors from a node are gRPC status errors; use [google.golang.org/grpc/status.Code] to tell them
// apart.
package client
