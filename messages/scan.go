package messages

import (
	"math"
	"unsafe"
)

// ScannedPurchase has the fields of a purchase event that a fold needs. Its strings point into the
// encoded event.
type ScannedPurchase struct {
	EventID, CustomerID, Producer string
	Sequence                      uint64
	// Revision is 1 if the event has none.
	Revision uint32
	Revised  bool // the event has a revision
	// Seconds and Nanos are the event's time.
	Seconds int64
	Nanos   int32
	// ImportID is empty unless the event is a restatement, as of AsOfSeconds and AsOfNanos.
	ImportID    string
	AsOfSeconds int64
	AsOfNanos   int32
	// BasketID, StoreID and Channel are empty if the purchase has none.
	BasketID, StoreID, Channel string
	// Shipping and Tax are in ten-thousandths.
	Shipping, Tax int64
	Lines         []ScannedLine
	// Currency is empty, and HasShipping and HasTax are false, if the purchase has no such field.
	Currency            string
	HasShipping, HasTax bool
}

// ScannedLine is a line of a purchase. Amounts are in ten-thousandths; Thousandths of a unit come
// on top of Quantity.
type ScannedLine struct {
	ProductID, Department string
	Amount, Discount      int64
	Quantity, Thousandths uint32
}

// ScanPurchase is the fast path for the most common event: a valid purchase without unknown fields,
// whose fields occur once each and in ascending order, with strings shorter than 128 bytes. It
// returns false for any other event and leaves into undefined; the caller must then decode and
// validate the event, which takes several times as long. ScanPurchase accepts only events that
// [Validator.ValidateIn] accepts, and reads the same values as a decoder. It reuses into.Lines.
func (v *Validator) ScanPurchase(shard int, raw []byte, into *ScannedPurchase) bool {
	return v.scanEvent(raw, into) && ShardOf(into.CustomerID, v.Shards) == shard
}

// bytesString returns b as a string without copying it, so b must not change.
func bytesString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// scanEvent is ScanPurchase for an event of any shard.
func (v *Validator) scanEvent(raw []byte, into *ScannedPurchase) (ok bool) {
	s := bytesString(raw)
	var instant, purchase string
	into.EventID, s = scanText(s, eventIDTag)
	into.CustomerID, s = scanText(s, customerIDTag)
	instant, s = scanText(s, timeTag)
	into.Producer, s = scanText(s, producerTag)
	into.Sequence, s = scanNumber(s, sequenceTag)
	into.Revision, into.Revised = 1, s != "" && s[0] == revisionTag
	if into.Revised {
		var revision uint64
		if revision, s = scanNumber(s, revisionTag); revision > math.MaxUint32 {
			return false
		}
		into.Revision = uint32(revision)
	}
	into.ImportID, into.AsOfSeconds, into.AsOfNanos = "", 0, 0
	if s != "" && s[0] == importTag {
		var restated string
		if restated, s = scanLong(s, importTag); into.Revised || !into.scanImport(restated) {
			return false
		}
	}
	purchase, s = scanLong(s, purchaseTag)
	into.Seconds, into.Nanos, ok = scanTime(instant)
	rules := v.rules()
	return s == "" && ok && into.Seconds >= rules.earliest &&
		rules.checkEventID(into.EventID) == "" && rules.checkCustomerID(into.CustomerID) == "" &&
		(into.Producer == "") == (into.Sequence == 0) && checkName(into.Producer) == "" &&
		v.scanPurchase(purchase, into)
}

func scanTime(s string) (_ int64, _ int32, ok bool) {
	if s == "" { // also true for a missing time
		return 0, 0, false
	}
	seconds, s := scanNumber(s, secondsTag)
	nanos, s := scanNumber(s, nanosTag)
	return int64(seconds), int32(nanos), s == "" && seconds < endTime && nanos < 1e9
}

func (t *ScannedPurchase) scanImport(s string) (ok bool) {
	t.ImportID, s = scanText(s, importIDTag)
	asOf, s := scanText(s, asOfTag)
	t.AsOfSeconds, t.AsOfNanos, ok = scanTime(asOf)
	return ok && s == "" && checkRequiredID(t.ImportID) == ""
}

func (v *Validator) scanPurchase(s string, into *ScannedPurchase) bool {
	var currency, line, shipping, tax string
	into.BasketID, s = scanText(s, basketIDTag)
	currency, s = scanText(s, currencyTag)
	into.Lines = into.Lines[:0]
	sum := int64(0)
	for s != "" && s[0] == linesTag {
		if line, s = scanLong(s, linesTag); !into.scanLine(line) {
			return false
		}
		sum += into.Lines[len(into.Lines)-1].Amount
	}
	into.StoreID, s = scanText(s, storeIDTag)
	into.Channel, s = scanText(s, channelTag)
	shipping, s = scanText(s, shippingTag)
	tax, s = scanText(s, taxTag)
	into.Currency, into.HasShipping, into.HasTax = currency, shipping != "", tax != ""
	var badShipping, badTax string
	into.Shipping, badShipping = parseOptionalAmount(shipping)
	into.Tax, badTax = parseOptionalAmount(tax)
	return s == "" && len(into.Lines) > 0 && len(into.Lines) <= MaxLines && sum >= 0 && sum+into.Shipping+into.Tax <= MaxOrder &&
		badShipping == "" && badTax == "" && v.isCurrency(currency) &&
		checkName(into.BasketID) == "" && checkName(into.StoreID) == "" && checkName(into.Channel) == ""
}

func (t *ScannedPurchase) scanLine(s string) bool {
	product, s := scanText(s, productIDTag)
	department, s := scanText(s, departmentTag)
	quantity, s := scanNumber(s, quantityTag)
	amount, s := scanText(s, amountTag)
	discount, s := scanText(s, discountTag)
	thousandths, s := scanNumber(s, thousandthsTag)
	if s != "" || quantity > MaxQuantity || thousandths > 999 || checkName(product) != "" || checkName(department) != "" {
		return false
	}
	l := ScannedLine{ProductID: product, Department: department, Quantity: uint32(quantity), Thousandths: uint32(thousandths)}
	var err error
	if l.Amount, err = ParseMoney(amount); err != nil {
		return false
	}
	if discount != "" {
		if l.Discount, err = ParseMoney(discount); err != nil || l.Discount < 0 {
			return false
		}
	}
	t.Lines = append(t.Lines, l)
	return true
}

// The functions below read the next field of a message if it has the given tag, and return the rest
// of the message. They do not consume any other field, or a malformed one, so the caller finds it
// left over at the end.

// scanText reads a string of less than 128 bytes.
func scanText(s string, tag byte) (text, rest string) {
	if len(s) < 2 || s[0] != tag || s[1] >= 0x80 || int(s[1])+2 > len(s) {
		return "", s
	}
	n := int(s[1]) + 2
	return s[2:n], s[n:]
}

// scanLong reads a string, or an embedded message, of any length.
func scanLong(s string, tag byte) (text, rest string) {
	n, text := scanNumber(s, tag)
	if len(text) == len(s) || n > uint64(len(text)) {
		return "", s
	}
	return text[:n], text[n:]
}

// scanNumber reads a varint of at most 63 bits.
func scanNumber(s string, tag byte) (n uint64, rest string) {
	if s == "" || s[0] != tag {
		return 0, s
	}
	for i := 1; i < min(len(s), 10); i++ {
		n |= uint64(s[i]&0x7f) << (7 * (i - 1))
		if s[i] < 0x80 {
			return n, s[i+1:]
		}
	}
	return 0, s
}

// The tags of a purchase event's fields: number and wire type.
const (
	numberTag = 0
	textTag   = 2

	eventIDTag    = 1<<3 | textTag
	customerIDTag = 2<<3 | textTag
	timeTag       = 3<<3 | textTag
	producerTag   = 4<<3 | textTag
	sequenceTag   = 5<<3 | numberTag
	revisionTag   = 6<<3 | numberTag
	importTag     = 7<<3 | textTag
	purchaseTag   = 10<<3 | textTag

	importIDTag = 1<<3 | textTag
	asOfTag     = 2<<3 | textTag

	secondsTag = 1<<3 | numberTag
	nanosTag   = 2<<3 | numberTag

	basketIDTag = 1<<3 | textTag
	currencyTag = 2<<3 | textTag
	linesTag    = 3<<3 | textTag
	storeIDTag  = 4<<3 | textTag
	channelTag  = 5<<3 | textTag
	shippingTag = 6<<3 | textTag
	taxTag      = 7<<3 | textTag

	productIDTag   = 1<<3 | textTag
	departmentTag  = 2<<3 | textTag
	quantityTag    = 3<<3 | numberTag
	amountTag      = 4<<3 | textTag
	discountTag    = 5<<3 | textTag
	thousandthsTag = 6<<3 | numberTag
)
