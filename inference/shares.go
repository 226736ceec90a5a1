package inference

import (
	"math"
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

// Chosen reports whether a customer is in a share of all customers. Larger shares contain smaller
// ones, and each model chooses independently. The hashes are [messages.CustomerHash] and
// [ModelHash].
func Chosen(customer, model uint64, share float64) bool {
	return position(customer, model) < shareLimit(share)
}

// ModelHash returns the hash of a model's name for [Chosen].
func ModelHash(name string) uint64 { return xxhash.Sum64String(name) }

// position maps a customer to a uniform number of 63 bits. All bits of both hashes influence all
// bits of the result.
func position(customer, model uint64) uint64 {
	x := customer ^ bits.RotateLeft64(model, 31)
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return (x ^ x>>31) >> 1
}

// shareLimit returns the position below which the customers of a share are.
func shareLimit(share float64) uint64 {
	if !(share > 0) {
		return 0
	}
	return uint64(math.Ldexp(min(share, 1), 63))
}
