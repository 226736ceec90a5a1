package orders

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
)

// currencySigns has the currencies that a sign can stand for, the most common one first.
var currencySigns = map[string][]string{
	"€": {"EUR"}, "EURO": {"EUR"}, "£": {"GBP"}, "₹": {"INR"}, "₽": {"RUB"}, "₺": {"TRY"}, "ZŁ": {"PLN"}, "R$": {"BRL"}, "US$": {"USD"},
	"₪": {"ILS"}, "₩": {"KRW"}, "₫": {"VND"}, "₴": {"UAH"}, "₦": {"NGN"}, "₱": {"PHP"}, "฿": {"THB"}, "৳": {"BDT"}, "₸": {"KZT"}, "￥": {"JPY", "CNY"},
	"¥": {"JPY", "CNY"}, "KR": {"SEK", "NOK", "DKK", "ISK"},
	"$": {"USD", "CAD", "AUD", "NZD", "MXN", "SGD", "HKD", "TWD", "ARS", "CLP", "COP", "UYU", "BRL"},
}

// currencyOfAmount returns the sign or code in an amount such as €12.50, if any.
func currencyOfAmount(text []byte) []byte {
	if text[0]-'0' <= 9 && text[len(text)-1]-'0' <= 9 {
		return nil
	}
	const ofNumber = "0123456789.,'+-−() \u00a0\u202f\u2009"
	sign := bytes.Trim(text, ofNumber)
	if i := bytes.IndexAny(sign, ofNumber); i >= 0 { // $12.50 CAD
		return sign[bytes.LastIndexAny(sign, "0123456789 ")+1:]
	}
	if bytes.EqualFold(sign, []byte("e")) { // -1e5
		return nil
	}
	return sign
}

// currency is a currency of the files.
type currency struct {
	code         string
	rows, orders int64
	// rate converts amounts into the cluster's currency. Without one, why has the reason.
	rate float64
	why  reason
	// unanswered is set if the mapping neither has a rate nor skips the currency.
	unanswered bool
}

// maxCurrencies bounds the distinct values of the currency column that are distinguished.
const maxCurrencies = 200

// currencies finds the rate for each currency of the files.
type currencies struct {
	// home is the cluster's currency, if known, and given the mapping's.
	home, given string
	byText      map[string]*currency
	all         []*currency
}

// find returns the currency for a value of the files.
func (c *currencies) find(text []byte) *currency {
	if found := c.byText[string(text)]; found != nil {
		return found
	}
	code := strings.ToUpper(string(text))
	if codes := currencySigns[code]; len(codes) > 0 {
		if code = cmp.Or(c.given, c.home); !slices.Contains(codes, code) {
			code = codes[0]
		}
	}
	full := len(c.byText) >= maxCurrencies
	if code = cmp.Or(code, c.given, c.home); full && code != c.home {
		code = "*"
	}
	i := slices.IndexFunc(c.all, func(other *currency) bool { return other.code == code })
	if i < 0 {
		i, c.all = len(c.all), append(c.all, &currency{code: code})
	}
	if !full {
		c.byText[string(text)] = c.all[i]
	}
	return c.all[i]
}

// commonest returns the currency of most rows that name one, or else the mapping's.
func (c *currencies) commonest() string {
	code, rows := c.given, int64(0)
	for _, other := range c.all {
		if other.rows > rows {
			code, rows = other.code, other.rows
		}
	}
	return code
}

// setRates gives each currency its rate or its reason, once all rows are read.
func (c *currencies) setRates(m *Mapping, reasons *reasons) {
	c.home = cmp.Or(c.home, c.commonest())
	c.find(nil)
	for _, other := range c.all {
		other.rate = m.exchangeRate(other.code)
		switch {
		case other.code == c.home || other.code == "":
			other.rate = 1
		case other.rate == 0:
			other.why = reasons.excluded("the order is in %s, but the cluster counts %s", strings.Replace(other.code, "*", "another currency", 1), c.home)
			other.unanswered = !matchesAny(other.code, m.SkipCurrencies)
		}
	}
}

// exchangeRate returns the mapping's rate for a currency, or 0.
func (m *Mapping) exchangeRate(code string) float64 {
	for name, rate := range m.ExchangeRates {
		if strings.EqualFold(name, code) {
			return rate
		}
	}
	return 0
}
