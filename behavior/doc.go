// Package behavior folds a customer's events into a [Record]. [Apply] adds an event to a record;
// [Record.Features], [Record.Sequence] and [Record.Lifetime] read what models and people need.
//
// The package is pure: no clock, no I/O, no randomness. A record is a function of the customer's
// events and of the [Calendar]. The same events give the same bytes on every machine, because
//
//   - money is an integer of ten-thousandths, and sums saturate instead of overflowing;
//   - products of floats are wrapped in float64(), so that no compiler fuses them with a sum;
//   - no result depends on the order of a map.
//
// # Facts only
//
// A customer's record depends on what happened, not on how often or in which order it was reported.
// So it keeps facts, above all the recent orders one by one. What follows from them is computed
// when it is needed: the order that a refund reduces, the sums of a day, the gaps between shopping
// days. A late order, a correction, a void and a merge of two customers are then the same
// operation: put an order in, or take it out.
//
// Each event has a key, a hash of its kind and ID, and a digest of its content. An event with a
// known key is a repeat if the record had that content before, and a correction otherwise.
//
// # What leaves a record
//
// Orders leave the record, whole days at a time, when they are more than [KeptDays] older than the
// newest order and not on one of the last [SequenceDays] shopping days. Their amounts go into
// totals. Two things remain of each, so that repeats and shopping days stay exact: six bytes with
// the key and a short digest, and the day as its distance to the one before. A correction of such
// an order is [TooLate].
//
// Age is measured against the newest event that ever arrived, never against a clock, so that the
// order of arrival leaves no trace. Two bounds protect memory from an ID that a till uses for all
// its customers: a day with more than [BusyOrders] orders becomes one entry with their sums, and
// the keys of very many orders move to records of their own, the [Pages].
//
// # Layout
//
// Nearly every event is new, and the newest of its customer. So the orders are the last section of
// a record, departments have bits in the order in which they appear, and extend adds an event to
// the bytes in place: nothing that is there changes. All other events take the long way: decode the
// record into a person, change that, encode it again.
//
// A processor waits longer for memory than it computes, and a shop pays for that memory. So all
// sections lie in one piece without pointers, what an event reads is at the start and at the end,
// and what few customers have takes no bytes in the records of the others: refunds and consents,
// what has left, the numbers of orders, and amounts beyond 429,496.
//
// A state has one encoding: [Load] refuses a record that would be encoded differently. So bytes can
// be compared instead of meanings. Only what orders needed that have left stays until the next long
// way: see [Record.Tidy].
package behavior
