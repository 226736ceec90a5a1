// Package oip implements both sides of the Open Inference Protocol, version 2. [Server] serves the
// models of this process by gRPC and HTTP; [Client] uses any server of the protocol, another node
// or not; [Remotes] supervises several servers and uses them like devices.
//
//	gRPC ──► Server ──────────────┐
//	HTTP ──► Handler ──► decode ──┴► check against the contract ──► Backend ──► encode
//
// The tensors of a model follow its contract: FP32 inputs "features" [-1, n] and "sequence" [-1,
// 10, 5], and one output, which is INT32 for a segment ID and FP32 otherwise. Over HTTP, tensors
// are flat or nested JSON, or binary data after the JSON (extension "binary_tensor_data"); over
// gRPC, typed or raw contents. A response uses the encoding of its request.
//
// A server guarantees:
//
//  1. Every tensor is checked against the contract before any row is scored. Errors name the field
//     and the expected value.
//  2. All scores of a response come from the version that it names.
//  3. The rows and bytes of a request are bounded. When the limit of concurrent rows is reached,
//     requests fail at once.
package oip
