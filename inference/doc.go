// Package inference scores customers with models. Its main types are [Device], an actor that owns
// one device, batches the requests of many shards, and runs every serving model over each batch;
// and [Pool], which spreads requests over several devices:
//
//	Pool ──attempt──► the least loaded Device ──batch──► Session
//	  ▲                 │ failed: another device, until the deadline
//	  └─────────────────┘
//
// A model is a versioned TensorFlow SavedModel with its contract:
//
//	models/<name>/<version>/saved_model.pb
//	                        variables/
//	                        model.yaml
//
// model.yaml is a [Contract]: the inputs and their order, the output, the distribution of the
// training data, and the quality of the model. It is validated against model.schema.json, and every
// error is reported with its key; testdata/model.yaml explains all keys. A [Registry] lists the
// versions of a directory. Package rollout decides which of them serve, by default the highest
// version that loads. A version that does not load is reported as failed and does not affect
// others.
//
// A device guarantees:
//
//  1. [Device.Score] never blocks. It returns false only if the queue is full, or the device is
//     closed or hangs.
//  2. Every accepted request is answered exactly once, also when the device closes.
//  3. Waiting rows, running batches and metric series are bounded.
//  4. Every score in a reply is finite and of the kind that the contract states. An error of one
//     model, or in the rows of one request, does not affect other models or requests.
//  5. All scores of a model in a reply come from the version that the reply names.
//  6. A hanging run fails the device, not the requests: [messages.DeviceError].
//
// [Pool] documents the guarantees of a pool.
//
// This package does not link TensorFlow: a [Runner] opens the sessions, and package
// inference/tensorflow implements it.
package inference
