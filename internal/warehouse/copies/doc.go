// Package copies keeps in the warehouse what a recovery needs besides events: the documents of the
// store, such as saved audiences, the catalogue and roll-outs, and the dead letters.
//
//	copies/log                                        the UUID of the log that the copies belong to
//	copies/documents/KIND/NAME.CHANGED.GENERATION.gz  the body of a document
//	copies/dead-letters/TIME-RANDOM-BYTES.gz          a segment with dead letters
//
// A node uses a [Store] and its [DeadLetters]. A rebuild uses [RestoreDocuments] and
// [RestoreDeadLetters].
//
// Invariants:
//  1. Files never change. A file is deleted only after its replacement is written, so nodes need no
//     lock among them.
//  2. Of two versions of a document, the one that was changed later wins, in the warehouse and in
//     the store. Generations do not decide, because a store that went back in time reuses them.
//  3. An unreachable warehouse stops no change. The store has the change, and it is copied later.
package copies
