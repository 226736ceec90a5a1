// Package tensorflow runs models with the TensorFlow C library. Its main type is [Runner], which
// loads a SavedModel onto one device. Only programs that import this package link the library.
//
// A load has these steps, each with its own errors:
//
//  1. Read saved_model.pb and find the signature of the contract. Tensors are found by their keys
//     in the signature, never by position; their types and shapes must match the contract.
//  2. Remove everything that neither scoring nor reading the variables needs, and pin every
//     operation to the device; [Trace] shows where operations run. Write the result to a temporary
//     directory with links to the other files, because the library only loads directories.
//  3. Load that directory, including the variables; while other versions serve, on a thread of low
//     priority.
//
// The library logs to standard error. It reads TF_CPP_MIN_LOG_LEVEL when it is loaded, before any
// Go code runs, so the parent process must set it ("2" means errors only).
//
// Tensors are C memory, unknown to the garbage collector. So each run frees its own.
package tensorflow
