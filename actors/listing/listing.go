// Package listing selects and sorts the customers of a shard for lists. A [Picker] visits the
// customers in any order and keeps one [Page] of them, in memory proportional to the page.
package listing

import (
	"cmp"
	"encoding/binary"
	"math"
	"strings"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/recommend"
)

// Request selects customers of a shard.
type Request struct {
	// Where is a condition; nil for all customers.
	Where *expression.Expression
	// Order is an expression by which customers are sorted, descending unless Ascending is
	// set. Without it they are sorted by ID.
	Order     *expression.Expression
	Ascending bool
	// LikelyToBuy replaces Order by the score of a prospect, and leaves out customers without one.
	LikelyToBuy *recommend.Prospects
	// Unsorted computes Order, but returns the customers in order of ID.
	Unsorted bool
	// Audience restricts the list to the members of an audience, unless it is empty.
	Audience string
	// Words must each be in an ID or attribute of a customer. They are in lower case.
	Words []string
	// Consent is a purpose to which customers must consent, unless it is empty.
	Consent string
	// Columns are the values to return as cells.
	Columns []Column
	// Guests includes guests.
	Guests bool
	// Limit is the maximum number of customers, above 0.
	Limit int
	// After continues after a customer of the previous page.
	After *Cursor
	// Count also counts all customers for whom Where is true.
	Count bool
	// Each, if set, gets every matching customer in no order, and the page stays empty. It blocks the
	// shard, and must not keep its argument.
	Each func(*expression.Source)
	// EachRow is like Each, but gets the customer's position in the list and the cells.
	EachRow func(at Cursor, cells []string)
	// Flush, if set, is called in the caller's goroutine after every few customers. It may block
	// without blocking the shard, and its error ends the request.
	Flush func() error
}

// Cursor is the position of a customer in a list.
type Cursor struct {
	// Rank sorts customers, the highest first. It is 0 in lists in order of ID, and negative
	// infinity without a value.
	Rank float64
	// Collation sorts customers of equal rank, if the list is sorted by a text.
	Collation string
	ID        string
}

// Compare returns a negative number if p comes first. Equal values are in order of ID.
func (p Cursor) Compare(b Cursor) int {
	return cmp.Or(cmp.Compare(b.Rank, p.Rank), strings.Compare(p.Collation, b.Collation), strings.Compare(p.ID, b.ID))
}

// AppendKey appends bytes that sort as [Cursor.Compare] does.
func (p Cursor) AppendKey(key []byte) []byte {
	bits := math.Float64bits(p.Rank)
	if p.Rank >= 0 {
		bits = ^bits &^ (1 << 63)
	}
	return append(append(binary.BigEndian.AppendUint64(key, bits), p.Collation...), p.ID...)
}

// Page is the result of a [Request].
type Page struct {
	Customers []Customer
	// More says that more customers follow.
	More bool
	// Total is the number of matching customers, if the request has Count.
	Total uint64
	// Population is the number of customers before Where is applied, if the request has Count.
	Population uint64
}

// Customer is a customer in a list.
type Customer struct {
	Place Cursor
	// Record is the folded state, for Lifetime and KnownAs.
	Record    behavior.Record
	Segment   string
	Audiences []string
	// Values are the current values of the variables of Where, Order and the rule of Audience.
	// Order is the value of Order, NaN without one.
	Values []expression.Value
	Order  float64
	// Reason explains Order if the request has LikelyToBuy.
	Reason string
	// Spend84 is the customer's spend in the last 84 days, in ten-thousandths.
	Spend84 int64
	// Cells are the values of the request's columns.
	Cells []string
}
