// Package tracing sends the traces of a node to an OpenTelemetry collector or a file. Its main type
// is [Tracing], which provides the tracers.
//
// Without an endpoint there are no tracers, and so no cost. If the collector is
// unreachable, the node drops and counts spans, and continues. A node samples at most [MaxTraces]
// traces a second, whatever clients and publishers ask for.
package tracing
