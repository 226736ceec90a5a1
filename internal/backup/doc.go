// Package backup saves a single node in one file, and restores it. The file is a tar archive,
// compressed with Zstandard and protected by its checksum:
//
//	backup.json   the [Header]
//	log/…         a snapshot of the log
//	store/…       a snapshot of the store
//	warehouse/…   the valid files of the warehouse, and their manifest
//
// A restored node starts as after a crash at the time of the backup. That needs three invariants:
//
//  1. The warehouse is no newer than the store, and the store no newer than the log.
//  2. The log has every message that the store and the warehouse have yet to read.
//  3. The store has the outcomes of the events that the warehouse lacks.
//
// So [Take] reads the three in this order, and its caller holds up the writer of the warehouse and
// the trimming of the log meanwhile. The warehouse's copies of documents and dead letters are left
// out: the restored node writes them again from its store.
package backup
