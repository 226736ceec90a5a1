package messages

import (
	"errors"
	"math/bits"
	"strconv"
	"strings"
)

// Money is an integer of ten-thousandths of the cluster's currency unit, so that sums are
// exact and equal on all platforms. On the wire it is a decimal string.
const (
	// MoneyScale is the number of ten-thousandths in one unit: 0.50 is 5,000.
	MoneyScale = 10_000
	// MaxMoney is the largest amount, one thousand million units. Sums over the lines of a
	// purchase, and over all purchases of a customer, do not overflow.
	MaxMoney = 1_000_000_000 * MoneyScale
	// MaxOrder is the largest sum of a purchase: customers' records have 48 bits for it.
	MaxOrder = 28_000_000_000 * MoneyScale
)

// Errors of [ParseMoney]. The texts follow the amount or the name of its field.
var (
	ErrMoneySyntax = errors.New(`is not a decimal such as 0.50`)
	ErrMoneyRange  = errors.New(`is beyond 1000000000`)
)

// ParseMoney parses a decimal such as "12", "0.50", "-3.1415" or "1.25E7" and returns its
// ten-thousandths. It rounds more than four places half away from zero, exactly: no floating-point
// number is involved. The errors are [ErrMoneySyntax] and [ErrMoneyRange].
func ParseMoney(s string) (int64, error) {
	if cents, ok := parseCents(s); ok {
		return int64(cents) * (MoneyScale / 100), nil
	}
	negative := len(s) > 0 && s[0] == '-'
	if negative {
		s = s[1:]
	}
	value, err := parseDecimal(s, 4, MaxMoney)
	if negative {
		return -int64(value), err
	}
	return int64(value), err
}

// parseCents is the fast path for amounts from "0.00" to "99999.99" with two decimals, which nearly
// all amounts are. A loop over their digits would take several times as long.
func parseCents(s string) (cents uint64, ok bool) {
	if len(s) < 4 || len(s) > 8 || s[len(s)-3] != '.' {
		return 0, false
	}
	// Each byte of w becomes a digit, the last one highest, and the point becomes 0. Zeros precede
	// a short amount.
	first, last := load32(s)^0x30303030, load32(s[len(s)-4:])^0x30302e30
	w := uint64(last)<<32 | uint64(first<<(8*(8-len(s))))
	if (w|(w+0x7676767676767676))&0x8080808080808080 != 0 {
		return 0, false // a byte is more than 9
	}
	w = w&(0xffff<<48) | w<<8&^(0xffff<<48) // without the point
	w = w*10 + w>>8                         // every other byte is a pair of digits
	const pairs = 0xff<<32 | 0xff
	return (w&pairs*(1_000_000<<32|100) + w>>16&pairs*(10_000<<32|1)) >> 32, true
}

// parseDecimal parses an unsigned decimal with any number of digits, and perhaps an exponent, into
// units of the given decimal place. It rounds half up. limit is the largest result.
func parseDecimal(s string, places int, limit uint64) (uint64, error) {
	mantissa, exponent := s, 0
	if i := strings.IndexAny(s, "eE"); i >= 0 {
		mantissa = s[:i]
		var ok bool
		if exponent, ok = parseExponent(s[i+1:]); !ok {
			return 0, ErrMoneySyntax
		}
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	if whole == "" && fraction == "" || !onlyDigits(whole) || !onlyDigits(fraction) {
		return 0, ErrMoneySyntax
	}
	// The first n digits are the result; the next one rounds it.
	n := len(whole) + exponent + places
	var value uint64
	for i := 0; i < n && value <= limit; i++ {
		digit := byte('0')
		switch {
		case i < len(whole):
			digit = whole[i]
		case i < len(whole)+len(fraction):
			digit = fraction[i-len(whole)]
		case value == 0:
			return 0, nil
		}
		value = value*10 + uint64(digit-'0')
	}
	if n >= 0 && n < len(whole)+len(fraction) {
		var next byte
		if n < len(whole) {
			next = whole[n]
		} else {
			next = fraction[n-len(whole)]
		}
		if next >= '5' {
			value++
		}
	}
	if value > limit {
		return 0, ErrMoneyRange
	}
	return value, nil
}

// parseExponent parses an exponent, clamped to a range beyond which every amount gives the same
// result.
func parseExponent(s string) (int, bool) {
	negative := strings.HasPrefix(s, "-")
	if negative || strings.HasPrefix(s, "+") {
		s = s[1:]
	}
	if s == "" || !onlyDigits(s) {
		return 0, false
	}
	exponent := 0
	for i := 0; i < len(s) && exponent < 1<<30; i++ {
		exponent = exponent*10 + int(s[i]-'0')
	}
	if negative {
		exponent = -exponent
	}
	return exponent, true
}

func onlyDigits(s string) bool {
	for i := range len(s) {
		if s[i]-'0' > 9 {
			return false
		}
	}
	return true
}

// MultiplyMoney returns a price, or anything else in ten-thousandths, times a quantity in
// ten-thousandths.
func MultiplyMoney(price, quantity int64) (int64, bool) {
	negative := (price < 0) != (quantity < 0)
	high, low := bits.Mul64(magnitude(price), magnitude(quantity))
	if high >= MoneyScale {
		return 0, false
	}
	v, rest := bits.Div64(high, low, MoneyScale)
	if rest >= MoneyScale/2 {
		v++
	}
	if v > MaxMoney {
		return 0, false
	}
	if negative {
		return -int64(v), true
	}
	return int64(v), true
}

func magnitude(v int64) uint64 {
	if v < 0 {
		return -uint64(v)
	}
	return uint64(v)
}

// FormatMoney formats ten-thousandths as a decimal with two to four decimals: 5,000 is "0.50",
// -31,415 is "-3.1415".
func FormatMoney(v int64) string {
	var buf [24]byte
	return string(AppendMoney(buf[:0], v))
}

// AppendMoney appends the result of [FormatMoney] to b.
func AppendMoney(b []byte, v int64) []byte {
	u := uint64(v)
	if v < 0 {
		b = append(b, '-')
		u = -u
	}
	b = strconv.AppendUint(b, u/MoneyScale, 10)
	f := u % MoneyScale
	b = append(b, '.', byte('0'+f/1000), byte('0'+f/100%10))
	switch {
	case f%100 == 0:
		return b
	case f%10 == 0:
		return append(b, byte('0'+f/10%10))
	default:
		return append(b, byte('0'+f/10%10), byte('0'+f%10))
	}
}
