// Package reports makes tables about all customers from their history.
//
//	owners of the shards          node that was called
//	 customers ──► cube ─────┐
//	 customers ──► cube ─────┼──► sum ──► table
//	 customers ──► cube ─────┘
//
// A cube has sums by key. A report may ask for several ones, and each may depend on those before.
// To add a report, write a [Report] and list it in [All]: API, command line and console show it
// without further code.
package reports
