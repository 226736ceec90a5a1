// Package orders converts tables of orders, such as the export of a shop, into events.
//
// A [Mapping] assigns a meaning to each column. [Propose] derives one from the names and the values
// of the columns; the built-in mappings are in the directory mappings. [Convert] groups the rows of
// each order, wherever they are in the files, and returns a [History]: the events sorted by time,
// and the outcome of every row.
//
// # Events
//
// Every event gets the number of its order as event_id. So an order that is imported again is a
// repeat, and one that has changed in a newer export is a correction.
//
//	order                                          event
//	with lines of 0 or more in total               purchase
//	with an amount or rows that were repaid        purchase, and before it a refund that names the order
//	with lines below 0 in total                    refund without an order: the customer's record finds the order
//	all of whose lines were cancelled              void
//	of a guest who later orders as a customer      purchase, and an identify at the time of the later order
package orders
