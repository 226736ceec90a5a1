// Package pebbledb opens the Pebble databases that hold a log or a checkpoint store. Its main type
// is [DB], which adds these guarantees to Pebble:
//
//  1. A commit that returned nil is on disk. A disk error never ends the process; Pebble itself
//     exits when it cannot write its log.
//  2. After the first failed write, no file in the directory changes any more. The next start finds
//     everything that was committed before.
//  3. A failed database refuses writes with *messages.UnavailableError, which names the remedy.
//     Reads continue if the files allow it.
//  4. Writes are refused before the disk is full, so that Pebble can still flush and compact.
//  5. Only one process at a time can open a directory.
//  6. A database belongs to one identity; another configuration is refused.
package pebbledb
