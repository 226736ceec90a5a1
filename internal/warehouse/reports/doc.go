// Package reports makes tables about all customers, with DuckDB over the warehouse.
//
//	owners of the shards                 node that was called
//	 their files ──► node_… table ──┐
//	 their files ──► node_… table ──┼──► concatenated ──► further tables ──► report_rows
//	 their files ──► node_… table ──┘                           │
//	                      ▲─────────── next pass ───────────────┘
//
// A report is one file in the folder sql; docs/guides/add-a-report.md describes the format. API,
// command line and console show a new file without further code.
package reports
