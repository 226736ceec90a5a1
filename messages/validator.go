package messages

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// Limits of an event. Lengths are in bytes of UTF-8.
const (
	MaxID             = 128
	MaxName           = 128
	MaxURL            = 2048
	MaxText           = 1024
	MaxLines          = 10_000
	MaxQuantity       = 1_000_000
	MaxAttributes     = 64
	MaxAttributeKey   = 64
	MaxAttributeValue = 256
	MaxPurpose        = 64
	MaxRefundLines    = 1000
	MaxProperties     = 16
	MaxCustomNames    = 200
)

// Events happen between 1970 and 2200.
const (
	minTime = 0
	endTime = 7_289_654_400 // 2201-01-01T00:00:00Z
)

// Validator checks the rules of an event. The result depends only on the event and on the fields
// below, so every reader of a log gets the same result, and can fold any event that the validator
// accepts. Of several errors it returns the first in the order of the fields and, among a profile's
// attributes, of the sorted names.
//
//	event_id, customer_id     1–128 bytes of UTF-8, no control characters, no placeholder for a
//	                          missing ID; a customer_id is not "." or "..", and is in lower case
//	                          if it is an e-mail address
//	time                      required, from the earliest date of the rules to 2200
//	producer, sequence        neither, or a name of at most 128 bytes and a number above 0
//	kind                      exactly one
//	currency                  empty, or the cluster's in any case
//	purchase.lines            1–10,000, whose amounts add up to 0 to 28,000,000,000
//	  amount                  required: see [ParseMoney]
//	  discount                0 or more; empty is 0
//	  quantity                at most 1,000,000; 0 means not given
//	  quantity_thousandths    at most 999
//	purchase.shipping, tax    0 or more; the limit of the lines includes them
//	refund.amount             required, above 0
//	refund.lines              at most 1,000, with a product_id; their amounts fit into the amount
//	page_view                 url at most 2,048 bytes
//	cart_add, cart_remove     product_id required; quantity as above
//	campaign_received         campaign_id required; ends, where given, as time
//	campaign_assigned         only from a node; campaign_id required
//	coupon_redeemed           coupon_id required
//	profile.attributes        at most 64; key 1–64 bytes, value at most 256
//	identify.known_as         a customer_id, neither a guest's nor the event's own
//	void.kind                 empty, or another kind than void, identify, erase, custom and retract
//	custom                    a name that the rules list; at most 16 properties, as attributes
//	retract.import_id         required
//	import                    id and as_of required; only with purchase, refund, a void of either,
//	                          profile and consent; not with a revision
//	consent                   purpose 1–64 bytes; granted required; until, where given, as time
//	other IDs and names       at most 128 bytes without control characters
//	reason                    at most 1,024 bytes
//
// All strings must be UTF-8, which fast protobuf decoders do not check. The validator ignores
// fields that this version does not know (see [DropUnknown]); an unknown kind counts as a missing
// one.
type Validator struct {
	// Shards is the number of shards of the cluster. Only ValidateIn uses it.
	Shards int
	// Currency is the cluster's currency, ISO 4217.
	Currency string
	// Rules are the log's rules; nil means [DefaultRules].
	Rules *Rules
	// FromNode is set if a node has made the event.
	FromNode bool
}

// Validate returns the event's first validation error, or nil. It does not allocate for a valid
// event.
func (v Validator) Validate(ev *footfallv1.Event) *FieldError {
	if ev == nil {
		return &FieldError{Reason: "the event is empty"}
	}
	rules := v.rules()
	if r := rules.checkEventID(ev.EventId); r != "" {
		return &FieldError{"event_id", r}
	}
	if r := rules.checkCustomerID(ev.CustomerId); r != "" {
		return &FieldError{"customer_id", r}
	}
	if ev.Time == nil {
		return &FieldError{"time", isRequired}
	}
	if r := checkTimestamp(ev.Time); r != "" {
		return &FieldError{"time", r}
	}
	if r := rules.checkTime(ev.Time.Seconds); r != "" {
		return &FieldError{"time", r}
	}
	if ev.Producer != "" || ev.Sequence != 0 {
		if f := validateProducer(ev); f != nil {
			return f
		}
	}
	if ev.Import != nil {
		if f := validateImport(ev); f != nil {
			return f
		}
	}
	return v.validateKind(ev)
}

// ValidateIn is Validate for a reader of one shard's log. An event whose customer belongs to
// another shard is invalid, too.
func (v Validator) ValidateIn(shard int, ev *footfallv1.Event) *FieldError {
	if f := v.Validate(ev); f != nil {
		return f
	}
	if s := ShardOf(ev.CustomerId, v.Shards); s != shard {
		return &FieldError{"customer_id", fmt.Sprintf("belongs to shard %d, not %d", s, shard)}
	}
	return nil
}

func (v *Validator) rules() *Rules {
	if v.Rules == nil {
		return defaultRules
	}
	return v.Rules
}

func (v Validator) validateKind(ev *footfallv1.Event) *FieldError {
	switch k := ev.Kind.(type) {
	case *footfallv1.Event_Purchase:
		if k != nil && k.Purchase != nil {
			return v.validatePurchase(k.Purchase)
		}
	case *footfallv1.Event_Refund:
		if k != nil && k.Refund != nil {
			return v.validateRefund(k.Refund)
		}
	case *footfallv1.Event_PageView:
		if k != nil && k.PageView != nil {
			return validatePageView(k.PageView)
		}
	case *footfallv1.Event_CartAdd:
		if k != nil && k.CartAdd != nil {
			return validateCartChange("cart_add", k.CartAdd)
		}
	case *footfallv1.Event_CartRemove:
		if k != nil && k.CartRemove != nil {
			return validateCartChange("cart_remove", k.CartRemove)
		}
	case *footfallv1.Event_CampaignReceived:
		if k != nil && k.CampaignReceived != nil {
			return validateCampaign(k.CampaignReceived)
		}
	case *footfallv1.Event_CampaignAssigned:
		if !v.FromNode {
			return &FieldError{"campaign_assigned", "only Footfall's own campaigns assign customers; publish campaign_received instead"}
		}
		if k != nil && k.CampaignAssigned != nil {
			return fieldError("campaign_assigned.campaign_id", checkRequiredID(k.CampaignAssigned.CampaignId))
		}
	case *footfallv1.Event_CouponRedeemed:
		if k != nil && k.CouponRedeemed != nil {
			return validateCoupon(k.CouponRedeemed)
		}
	case *footfallv1.Event_Profile:
		if k != nil && k.Profile != nil {
			return validateAttributes("profile.attributes", k.Profile.Attributes, MaxAttributes)
		}
	case *footfallv1.Event_Identify:
		if k != nil && k.Identify != nil {
			return v.validateIdentify(k.Identify, ev.CustomerId)
		}
	case *footfallv1.Event_Erase:
		if k != nil && k.Erase != nil {
			return fieldError("erase.reason", checkText(k.Erase.Reason, MaxText))
		}
	case *footfallv1.Event_Void:
		if k != nil && k.Void != nil {
			return validateVoid(k.Void)
		}
	case *footfallv1.Event_Consent:
		if k != nil && k.Consent != nil {
			return validateConsent(k.Consent)
		}
	case *footfallv1.Event_Custom:
		if k != nil && k.Custom != nil {
			return v.validateCustom(k.Custom)
		}
	case *footfallv1.Event_Retract:
		if k != nil && k.Retract != nil {
			return fieldError("retract.import_id", checkRequiredID(k.Retract.ImportId))
		}
	}
	return &FieldError{"kind", "one kind of event is required: " + kindNames}
}

const kindNames = "purchase, refund, page_view, cart_add, cart_remove, campaign_received, coupon_redeemed, profile, identify, erase, void, consent, custom or retract"

func (v Validator) validatePurchase(p *footfallv1.Purchase) *FieldError {
	if r := checkName(p.BasketId); r != "" {
		return &FieldError{"purchase.basket_id", r}
	}
	if !v.isCurrency(p.Currency) {
		return &FieldError{"purchase.currency", v.otherCurrency(p.Currency)}
	}
	if len(p.Lines) == 0 {
		return &FieldError{"purchase.lines", "at least one line is required"}
	}
	if len(p.Lines) > MaxLines {
		return &FieldError{"purchase.lines", fmt.Sprintf("has %d lines, more than %d", len(p.Lines), MaxLines)}
	}
	sum := int64(0) // cannot overflow: see MaxMoney
	for i, l := range p.Lines {
		amount, sub, r := validateLine(l)
		if r != "" {
			return &FieldError{"purchase.lines[" + strconv.Itoa(i) + "]" + sub, r}
		}
		sum += amount
	}
	if sum < 0 {
		return &FieldError{"purchase.lines", "add up to " + FormatMoney(sum) + ", below zero: send the repaid amount as a refund"}
	}
	shipping, badShipping := parseOptionalAmount(p.Shipping)
	tax, badTax := parseOptionalAmount(p.Tax)
	if sum += shipping + tax; sum > MaxOrder {
		return &FieldError{"purchase.lines", "add up to " + FormatMoney(sum) + ", more than " + FormatMoney(MaxOrder)}
	}
	return cmp.Or(
		fieldError("purchase.store_id", checkName(p.StoreId)), fieldError("purchase.channel", checkName(p.Channel)),
		fieldError("purchase.shipping", badShipping), fieldError("purchase.tax", badTax))
}

// parseOptionalAmount parses an amount that may be empty, but not below zero.
func parseOptionalAmount(s string) (amount int64, reason string) {
	if s == "" {
		return 0, ""
	}
	amount, err := ParseMoney(s)
	if err != nil || amount < 0 {
		return 0, describeBadAmount(s, err, "is below zero")
	}
	return amount, ""
}

// validateLine returns the amount of a line or, for an invalid one, the field and the reason.
func validateLine(l *footfallv1.Line) (amount int64, field, reason string) {
	if l == nil {
		return 0, "", "the line is empty"
	}
	if r := checkName(l.ProductId); r != "" {
		return 0, ".product_id", r
	}
	if r := checkName(l.Department); r != "" {
		return 0, ".department", r
	}
	if field, r := checkQuantity(l.Quantity, l.QuantityThousandths); r != "" {
		return 0, field, r
	}
	if l.Amount == "" {
		return 0, ".amount", isRequired
	}
	amount, err := ParseMoney(l.Amount)
	if err != nil {
		return 0, ".amount", describeBadAmount(l.Amount, err, "")
	}
	if _, r := parseOptionalAmount(l.Discount); r != "" {
		return 0, ".discount", r
	}
	return amount, "", ""
}

func checkQuantity(whole, thousandths uint32) (field, reason string) {
	switch {
	case whole > MaxQuantity:
		return ".quantity", fmt.Sprintf("is more than %d", MaxQuantity)
	case thousandths > 999:
		return ".quantity_thousandths", "is more than 999: whole units belong in quantity"
	}
	return "", ""
}

func (v Validator) validateRefund(r *footfallv1.Refund) *FieldError {
	if reason := checkName(r.BasketId); reason != "" {
		return &FieldError{"refund.basket_id", reason}
	}
	if !v.isCurrency(r.Currency) {
		return &FieldError{"refund.currency", v.otherCurrency(r.Currency)}
	}
	if r.Amount == "" {
		return &FieldError{"refund.amount", isRequired}
	}
	amount, err := ParseMoney(r.Amount)
	if err != nil || amount <= 0 {
		return &FieldError{"refund.amount", describeBadAmount(r.Amount, err, "is not above zero")}
	}
	return cmp.Or(fieldError("refund.reason", checkText(r.Reason, MaxText)), validateRefundLines(r.Lines, amount))
}

func validateRefundLines(lines []*footfallv1.Line, total int64) *FieldError {
	if len(lines) > MaxRefundLines {
		return &FieldError{"refund.lines", fmt.Sprintf("has %d lines, more than %d", len(lines), MaxRefundLines)}
	}
	sum := int64(0)
	for i, l := range lines {
		amount, field, reason := validateLine(l)
		switch {
		case reason != "":
		case l.ProductId == "":
			field, reason = ".product_id", isRequired+": it names the line of the order"
		case amount < 0:
			field, reason = ".amount", "is below zero: write the repaid amount without a sign"
		}
		if reason != "" {
			return &FieldError{"refund.lines[" + strconv.Itoa(i) + "]" + field, reason}
		}
		sum += amount
	}
	if sum > total {
		return &FieldError{"refund.lines", "add up to " + FormatMoney(sum) + ", more than the amount of " + FormatMoney(total)}
	}
	return nil
}

func (v Validator) validateCustom(c *footfallv1.Custom) *FieldError {
	if r := cmp.Or(checkRequiredID(c.Name), v.rules().checkCustomName(c.Name)); r != "" {
		return &FieldError{"custom.name", r}
	}
	if math.IsNaN(c.Value) || math.IsInf(c.Value, 0) {
		return &FieldError{"custom.value", "must be a finite number"}
	}
	return validateAttributes("custom.properties", c.Properties, MaxProperties)
}

func validateImport(ev *footfallv1.Event) *FieldError {
	kind := KindName(ev)
	if kind == "void" {
		kind = cmp.Or(ev.GetVoid().GetKind(), "purchase")
	}
	switch {
	case kind != "purchase" && kind != "refund" && ev.GetProfile() == nil && ev.GetConsent() == nil:
		return &FieldError{"import", "only purchases, refunds, their voids, profiles and consents can be restated: leave it out"}
	case ev.Revision != nil:
		return &FieldError{"revision", "a restatement keeps the revision of the event: leave it out"}
	case ev.Import.AsOf == nil:
		return &FieldError{"import.as_of", isRequired + ": the time of the export"}
	}
	return cmp.Or(fieldError("import.id", checkRequiredID(ev.Import.Id)), fieldError("import.as_of", checkTimestamp(ev.Import.AsOf)))
}

// isCurrency reports whether an event may name a currency.
func (v *Validator) isCurrency(s string) bool {
	return s == "" || s == v.Currency || strings.EqualFold(s, v.Currency)
}

func (v Validator) otherCurrency(have string) string {
	return fmt.Sprintf("must be empty or %s, the currency of the cluster, not %s", v.Currency, quoteShort(have))
}

func validatePageView(p *footfallv1.PageView) *FieldError {
	return cmp.Or(
		fieldError("page_view.url", checkText(p.Url, MaxURL)),
		fieldError("page_view.product_id", checkName(p.ProductId)),
		fieldError("page_view.department", checkName(p.Department)))
}

func validateCartChange(field string, c *footfallv1.CartChange) *FieldError {
	if r := checkRequiredID(c.ProductId); r != "" {
		return &FieldError{field + ".product_id", r}
	}
	if r := checkName(c.Department); r != "" {
		return &FieldError{field + ".department", r}
	}
	sub, r := checkQuantity(c.Quantity, c.QuantityThousandths)
	return fieldError(field+sub, r)
}

func validateCampaign(c *footfallv1.CampaignReceived) *FieldError {
	if r := checkRequiredID(c.CampaignId); r != "" {
		return &FieldError{"campaign_received.campaign_id", r}
	}
	if r := checkName(c.CampaignType); r != "" {
		return &FieldError{"campaign_received.campaign_type", r}
	}
	if c.Ends != nil {
		return fieldError("campaign_received.ends", checkTimestamp(c.Ends))
	}
	return nil
}

func validateCoupon(c *footfallv1.CouponRedeemed) *FieldError {
	return cmp.Or(
		fieldError("coupon_redeemed.coupon_id", checkRequiredID(c.CouponId)),
		fieldError("coupon_redeemed.campaign_id", checkName(c.CampaignId)),
		fieldError("coupon_redeemed.basket_id", checkName(c.BasketId)))
}

func validateAttributes(field string, attributes map[string]string, limit int) *FieldError {
	if len(attributes) > limit {
		return &FieldError{field, fmt.Sprintf("has %d attributes, more than %d", len(attributes), limit)}
	}
	for k, v := range attributes {
		if checkAttribute(k, v) == "" {
			continue
		}
		// Report the same error regardless of map order.
		for _, k := range slices.Sorted(maps.Keys(attributes)) {
			if r := checkAttribute(k, attributes[k]); r != "" {
				return &FieldError{field + "[" + quoteShort(k) + "]", r}
			}
		}
	}
	return nil
}

// ValidAttribute reports whether a profile may have an attribute.
func ValidAttribute(key, value string) bool { return checkAttribute(key, value) == "" }

func checkAttribute(key, value string) (reason string) {
	switch {
	case key == "":
		return "the name of an attribute must not be empty"
	case len(key) > MaxAttributeKey:
		return fmt.Sprintf("the name of an attribute is longer than %d bytes", MaxAttributeKey)
	}
	if r := checkPlainText(key); r != "" {
		return "the name of an attribute " + r
	}
	return checkText(value, MaxAttributeValue)
}

func (v Validator) validateIdentify(i *footfallv1.Identify, self string) *FieldError {
	if r := v.rules().checkCustomerID(i.KnownAs); r != "" {
		return &FieldError{"identify.known_as", r}
	}
	if i.KnownAs == self {
		return &FieldError{"identify.known_as", "must be another customer than customer_id"}
	}
	if strings.HasPrefix(i.KnownAs, GuestPrefix) { // guests merged into each other would relay their events in a cycle
		return &FieldError{"identify.known_as", "must be a customer, not a guest: the guest's ID belongs in customer_id"}
	}
	return nil
}

func validateVoid(v *footfallv1.Void) *FieldError {
	switch v.Kind {
	case "", "purchase", "refund", "page_view", "cart_add", "cart_remove", "campaign_received", "coupon_redeemed", "profile", "consent":
		return nil
	case "void", "identify", "erase", "custom", "retract", "campaign_assigned":
		return &FieldError{"void.kind", "an event of the kind " + v.Kind + " cannot be voided"}
	}
	return &FieldError{"void.kind", "must be the kind of the event to void, such as refund, or empty for a purchase, not " + quoteShort(v.Kind)}
}

func validateConsent(c *footfallv1.Consent) *FieldError {
	switch {
	case c.Purpose == "":
		return &FieldError{"consent.purpose", isRequired}
	case len(c.Purpose) > MaxPurpose:
		return &FieldError{"consent.purpose", tooLong(c.Purpose, MaxPurpose)}
	}
	if r := checkPlainText(c.Purpose); r != "" {
		return &FieldError{"consent.purpose", r}
	}
	if c.Granted == nil {
		return &FieldError{"consent.granted", isRequired + ": true or false"}
	}
	if c.Until != nil {
		return fieldError("consent.until", checkTimestamp(c.Until))
	}
	return nil
}

// DropUnknown removes unknown fields from an event and its parts. The validator has not checked
// their bytes, and the decoders of other programs might refuse the event because of them.
func DropUnknown(ev *footfallv1.Event) { dropUnknown(ev.ProtoReflect()) }

func dropUnknown(m protoreflect.Message) {
	if len(m.GetUnknown()) > 0 {
		m.SetUnknown(nil)
	}
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() == nil || field.IsMap():
			// All maps have string values.
		case field.IsList():
			for i := range v.List().Len() {
				dropUnknown(v.List().Get(i).Message())
			}
		default:
			dropUnknown(v.Message())
		}
		return true
	})
}

func validateProducer(ev *footfallv1.Event) *FieldError {
	switch {
	case ev.Producer == "":
		return &FieldError{"producer", "is required where sequence is given"}
	case ev.Sequence == 0:
		return &FieldError{"sequence", "must be above 0 where producer is given"}
	}
	return fieldError("producer", checkName(ev.Producer))
}

// The checks below return a reason, or "" for a valid value.

const isRequired = "is required"

func fieldError(field, reason string) *FieldError {
	if reason == "" {
		return nil
	}
	return &FieldError{field, reason}
}

// describeBadAmount returns the reason for an invalid amount: err or, if that is nil, its wrong
// sign.
func describeBadAmount(amount string, err error, sign string) string {
	if err != nil {
		sign = err.Error()
	}
	return quoteShort(amount) + " " + sign
}

func (r *Rules) checkEventID(s string) string {
	if reason := checkRequiredID(s); reason != "" {
		return reason
	}
	return r.checkID(s)
}

func (r *Rules) checkCustomerID(s string) string {
	if s == "." || s == ".." { // URLs drop them
		return `must not be "." or ".."`
	}
	if NormalizeID(s) != s {
		return "is an e-mail address and must be in lower case, which decides its shard"
	}
	return r.checkEventID(s)
}

// NormalizeID returns a customer ID in the form in which IDs are compared: an e-mail address in
// lower case, any other ID unchanged.
func NormalizeID(id string) string {
	at := strings.IndexByte(id, '@')
	if at < 1 || strings.IndexByte(id[at:], '.') < 2 || !utf8.ValidString(id) {
		return id
	}
	return strings.ToLower(id)
}

// NormalizeIDs applies [NormalizeID] to the customer IDs of an event, and reports whether one changed.
func NormalizeIDs(ev *footfallv1.Event) (changed bool) {
	if id := NormalizeID(ev.GetCustomerId()); id != ev.GetCustomerId() {
		ev.CustomerId, changed = id, true
	}
	if i := ev.GetIdentify(); i != nil {
		if id := NormalizeID(i.KnownAs); id != i.KnownAs {
			i.KnownAs, changed = id, true
		}
	}
	return changed
}

func checkRequiredID(s string) string {
	if s == "" {
		return isRequired
	}
	return checkName(s)
}

func checkName(s string) string {
	if len(s) > MaxName {
		return tooLong(s, MaxName)
	}
	if !printableASCII(s) {
		return checkPlainText(s)
	}
	return ""
}

// printableASCII reports whether s is printable ASCII, like nearly all names, which then need no
// further check. It reads eight bytes at a time, since every event has about ten names. The last
// ones may have been read before.
func printableASCII(s string) bool {
	switch n := len(s); {
	case n >= 8:
		odd := unprintable(load64(s[n-8:]))
		for ; len(s) > 8; s = s[8:] {
			odd |= unprintable(load64(s))
		}
		return odd == 0
	case n >= 4:
		return unprintable(uint64(load32(s))|uint64(load32(s[n-4:]))<<32) == 0
	}
	for i := range len(s) {
		if s[i]-0x20 >= 0x7f-0x20 {
			return false
		}
	}
	return true
}

// unprintable returns 0 if all bytes of w are printable ASCII. The high bit of a byte is set where
// it was, where adding 1 sets it (0x7f), or where subtracting 0x20 borrows. A carry or borrow into
// the next byte only comes from a byte that is not printable itself.
func unprintable(w uint64) uint64 {
	const ones = 0x0101010101010101
	return (w | (w + ones) | (w - 0x20*ones)) & (0x80 * ones)
}

// load64 returns the first eight bytes of s, the first one lowest.
func load64(s string) uint64 {
	return uint64(load32(s)) | uint64(load32(s[4:]))<<32
}

func load32(s string) uint32 {
	_ = s[3]
	return uint32(s[0]) | uint32(s[1])<<8 | uint32(s[2])<<16 | uint32(s[3])<<24
}

// checkPlainText returns a reason if a text is not UTF-8 or has control characters.
func checkPlainText(s string) string {
	if !utf8.ValidString(s) {
		return notUTF8
	}
	if strings.IndexFunc(s, unicode.IsControl) >= 0 {
		return "must not contain control characters"
	}
	return ""
}

const notUTF8 = "is not valid UTF-8"

func checkText(s string, limit int) string {
	if len(s) > limit {
		return tooLong(s, limit)
	}
	if !utf8.ValidString(s) {
		return notUTF8
	}
	return ""
}

func tooLong(s string, limit int) string {
	return fmt.Sprintf("has %d bytes, more than %d", len(s), limit)
}

func checkTimestamp(t *timestamppb.Timestamp) string {
	switch {
	case t.Nanos < 0 || t.Nanos > 999_999_999:
		return "has nanoseconds outside of 0 to 999999999"
	case t.Seconds < minTime || t.Seconds >= endTime:
		return "must lie from 1970 to 2200"
	}
	return ""
}

// quoteShort quotes a value for an error: short, printable and valid UTF-8.
func quoteShort(s string) string {
	const limit = 48
	if len(s) > limit {
		cut := limit
		for cut > limit-utf8.UTFMax && !utf8.RuneStart(s[cut]) {
			cut--
		}
		return strconv.Quote(s[:cut]) + "…"
	}
	return strconv.Quote(s)
}
