package messages

import (
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

// InShare reports whether a customer is in the share of all customers that a canary or shadow
// scores. Larger shares contain smaller ones, and each model chooses independently. The hashes are
// [CustomerHash] and [ModelHash].
func InShare(customer, model uint64, share float64) bool {
	// All bits of both hashes influence all 63 bits of the customer's position.
	x := customer ^ bits.RotateLeft64(model, 31)
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return share > 0 && (x^x>>31)>>1 < uint64(min(share, 1)*(1<<63))
}

// ModelHash returns the hash of a model's name for [InShare].
func ModelHash(name string) uint64 { return xxhash.Sum64String(name) }
