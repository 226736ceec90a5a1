// Package behavior folds a customer's events into a [Record]. [Env.Apply] adds an event to a
// record; [Record.Features], [Record.Lifetime] and [History] read it. No other package decides which
// orders count.
//
// The package is pure: no clock, no I/O, no randomness. The same log gives the same bytes on every
// machine, because
//
//   - money is an integer of ten-thousandths, and sums saturate instead of overflowing;
//   - products of floats are wrapped in float64(), so that no compiler fuses them with a sum;
//   - no result depends on the order of a map.
//
// The same events in another order give the same history and features, in other bytes.
//
// # The order history
//
// A customer keeps every order and refund with its lines, however old. Each is an item with all the
// versions that were reported. An event changes the history in four steps:
//
//	item.go     which version of the item applies: repeat, correction, void, restatement
//	settle.go   which orders the refunds reduce
//	summary.go  the totals and shopping days from which features are computed
//	ledger.go   which pages have to be written, and the [Changes] for the warehouse
//
// Older items lie in pages (pages.go), so the usual event costs the same however long the history
// is. A refund that names no order, a retract and a merge read the whole history.
//
// # Other events
//
// Views and cart changes are kept for some days, so that repeats count once, and then only counted.
// Age is measured against the newest event that ever arrived, never against a clock, so that the
// order of arrival leaves no trace.
//
// # Layout
//
// A processor waits longer for memory than it computes. So a record is one piece without pointers,
// and data that few customers have take no bytes in the records of the others. Nearly every event
// is new and belongs to the customer's newest day: extend.go adds it to the bytes in place. All
// other events decode the record into a person, change that, and encode it again.
package behavior
