package messages

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"
	"unsafe"
)

// ParseMoneyText parses a formatted amount, such as 12.5, "1.234,56 €", (12.50) or 12,50-, into
// ten-thousandths. comma selects the comma as the decimal separator. A thousands separator must be
// followed by three digits, so that a wrong choice is an error instead of a hundredfold amount.
func ParseMoneyText(b []byte, comma bool) (amount int64, ok bool) {
	if len(b) == 1 && b[0]-'0' <= 9 { // most quantities
		return int64(b[0]-'0') * MoneyScale, true
	}
	if !comma {
		if v, err := ParseMoney(unsafe.String(unsafe.SliceData(b), len(b))); err == nil {
			return v, true
		}
	}
	var plain [40]byte
	n, negative, digits := 0, false, false
	decimal, thousands := byte('.'), byte(',')
	if comma {
		decimal, thousands = thousands, decimal
	}
	group := -1 // the digits since the last separator of thousands
	seenDecimal, exponent := false, false
	b = bytes.TrimSpace(b)
	if len(b) > 2 && b[0] == '(' && b[len(b)-1] == ')' {
		b, negative = b[1:len(b)-1], true
	}
	for i := 0; i < len(b); i++ {
		c := b[i]
		switch {
		case c-'0' <= 9:
			if n == len(plain) {
				return 0, false
			}
			plain[n] = c
			n++
			if digits = true; group >= 0 && !seenDecimal {
				group++
			}
		case c == decimal && !seenDecimal && (group < 0 || group == 3) && n < len(plain):
			plain[n] = '.'
			n++
			seenDecimal, group = true, -1
		case (c == thousands || c == '\'') && digits && !seenDecimal && (group < 0 || group == 3):
			group = 0
		case c == '-' && !negative && (!digits || i == len(b)-1):
			negative = true
		case (c == 'e' || c == 'E') && digits && !exponent && i+1 < len(b) && n+1 < len(plain) && (b[i+1]-'0' <= 9 || b[i+1] == '-' || b[i+1] == '+'):
			plain[n], exponent, seenDecimal = 'e', true, true
			if n++; b[i+1] == '-' {
				plain[n] = '-'
				n++
			}
			if b[i+1]-'0' > 9 {
				i++
			}
		case c == '+' && !digits, c == ' ':
		case digits && c-'0' > 9 && !currencySign(b[i:]):
			return 0, false
		default:
			size := currencySize(b[i:])
			if size == 0 {
				return 0, false
			}
			if minus := "\u2212"; strings.HasPrefix(string(b[i:]), minus) {
				negative = true
			}
			i += size - 1
		}
	}
	if !digits || group >= 0 && group != 3 {
		return 0, false
	}
	if plain[0] == '.' { // ".5"
		copy(plain[1:], plain[:n])
		plain[0] = '0'
		n = min(n+1, len(plain))
	}
	if plain[n-1] == '.' { // "5."
		n--
	}
	v, err := ParseMoney(string(plain[:n]))
	if negative {
		v = -v
	}
	return v, err == nil
}

// currencySign reports whether a text begins with a sign or a code that may stand beside an amount.
func currencySign(b []byte) bool { return currencySize(b) > 0 }

// currencySize returns the length of a currency, a blank or a minus that ASCII does not have.
func currencySize(b []byte) int {
	if r, size := utf8.DecodeRune(b); unicode.Is(unicode.Sc, r) && r != '¢' { // cents are another unit
		return size
	}
	for _, s := range []string{"zł", "kr", "\u00a0", "\u202f", "\u2009", "\u2212", "R$"} {
		if len(b) >= len(s) && string(b[:len(s)]) == s {
			return len(s)
		}
	}
	if len(b) < 3 {
		return 0
	}
	for _, c := range b[:3] {
		if c < 'A' || c > 'Z' {
			return 0
		}
	}
	return 3
}
