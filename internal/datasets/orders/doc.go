// Package orders converts tables of orders, such as the export of a shop, into events.
//
// A [Mapping] assigns a meaning to each column. Package propose derives one from the names and
// the values of the columns; the built-in mappings are in the directory mappings. [Convert] groups
// the rows of each order, wherever they are in the files, and returns a [History]: the events
// sorted by customer and time, and the outcome of every row.
//
// A [Doubt] is a question that the files leave open. Each of its readings is a change of the mapping
// that settles it. docs/reference/mappings.md describes every word of a mapping.
//
// # Events
//
// The events of an order get its number as event_id. So an order that is imported again is a
// repeat, and one that has changed in a newer export is a correction.
//
//	order                                          event
//	with lines of 0 or more in total               purchase
//	with an amount or rows that were repaid        purchase, and before it a refund that names the order
//	with lines or a total below 0                  refund; if it names no order, the customer's record finds one
//	all of whose lines were cancelled              void
//	that is not paid                               none
//	of a guest who later orders as a customer      purchase, and an identify at the time of the later order
//
// Rows of views and carts become page_view, cart_add and cart_remove. A customer's newest
// attributes and consent become profile and consent.
//
// # Steps of Convert
//
//	reader.go, clock.go     parse each row into a line
//	convert.go              groups the lines by order number
//	numbers.go              splits a group into orders by store, day and customer
//	states.go               gives each line its kind by the rules
//	versions.go             drops the lines that other files or rows repeat
//	order.go, amounts.go    compute the money of an order
//	events.go, credits.go   write the events
//	accounts.go             books all money by month, as imported or skipped
//	findings.go             collects the evidence for questions.go and warnings.go
package orders
