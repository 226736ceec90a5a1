// Package warehouse keeps the history of all customers as plain Parquet files, which every common
// engine reads.
//
//	log and outcomes ─► events, orders, order_lines, refunds, visible_ids, assignments, withdrawals, distributions
//	transitions ──────► transitions
//	end of a day ─────► customers, scores, outcomes, quality, distributions
//
// Money is DECIMAL(18, 4), an instant a timestamp in UTC with microseconds, a day a date. Each file
// has the rows of one table, month and shard: see [File]. Each of its row groups is sorted by
// customer.
package warehouse
