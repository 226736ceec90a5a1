// Package cents divides amounts of money without making fractions of a cent.
package cents

import (
	"footfall/behavior"
	"footfall/messages"
)

// Cent is a cent in ten-thousandths.
const Cent = messages.MoneyScale / 100

// Spread divides an amount over at least one line with [behavior.Spread]. A line with a weight
// below zero, such as a returned product, gets nothing; if no weight is above zero, the first line
// gets all. The parts of whole cents are whole cents, unless the remainder of the rounding would
// make a discount larger than its line.
func Spread(amount int64, weights []int64) []int64 {
	positive, sum := make([]int64, len(weights)), int64(0)
	for i, w := range weights {
		positive[i] = max(0, w)
		sum += positive[i]
	}
	if sum == 0 {
		positive[0] = amount
		return positive
	}
	if amount%Cent != 0 {
		return behavior.Spread(amount, positive)
	}
	parts := behavior.Spread(amount/Cent, positive)
	for i := range parts {
		if parts[i] *= Cent; parts[i] > positive[i] && amount <= sum {
			return behavior.Spread(amount, positive)
		}
	}
	return parts
}
