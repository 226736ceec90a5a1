package orders

import "footfall/internal/datasets/orders/lexicon"

// Normalize is [lexicon.Normalize].
func Normalize(name string) string { return lexicon.Normalize(name) }
