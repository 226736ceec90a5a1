// Package finetune fine-tunes models while they serve. Its main type is [Service], the gRPC service that takes rows with their labels. A
// [job] trains a copy of the serving version:
//
//	rows ──► holdout and training rows ──► evaluate ──► epochs of steps ──► evaluate again
//	                                                                              │
//	                             refused: not better, or not finite ◄─────────────┤
//	                                                                              ▼
//	                             published as the next version ◄── saved, loaded, evaluated
//
// Guarantees:
//
//  1. The serving version does not change: training uses its own session.
//  2. Serving has priority: training uses at most half of a core, and less while rows wait for scores.
//  3. A version is published completely or not at all, and only if it is better on holdout rows and gives the same scores after loading it
//     from its files.
//  4. Memory is bounded by [Service].MaxBytes. One fine-tuning runs at a time.
//
// The holdout rows are the latest ones. Training rows whose label depends on days of the holdout are left out, because they would leak its
// labels.
package finetune
