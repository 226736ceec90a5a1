package orders

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"strconv"
	"strings"

	"footfall/internal/datasets/orders/lexicon"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// AcceptsMarketing is the attribute in which proposed mappings repeat the consent to e-mail.
const AcceptsMarketing = "accepts_marketing"

// ParseConsent reads a value of a column of consent, such as yes, 0 or unsubscribed. ok is false
// if it is neither a grant nor a refusal.
func ParseConsent(value string) (granted, ok bool) {
	switch value {
	case "yes", "true", "1":
		return true, true
	case "no", "false", "0":
		return false, true
	}
	if strings.HasPrefix(value, "-") { // some databases write -1 for true, others for unknown
		return false, false
	}
	class := lexicon.Whole(value, "yes", "granted", "no", "refused")
	return class == "yes" || class == "granted", class != ""
}

// noteProfile keeps the attributes and consent of a customer's order. counts says whether the row
// makes its customer known: otherwise only a refusal of consent is imported.
func (c *converter) noteProfile(customer string, at int64, lines []line, counts bool) error {
	if len(c.reader.profile) == 0 || c.SumOnly {
		return nil
	}
	var previous []byte
	for i := range lines {
		l := &lines[i]
		if len(l.profile) == 0 || bytes.Equal(l.profile, previous) {
			continue
		}
		previous = l.profile
		c.buf = binary.LittleEndian.AppendUint64(c.buf[:0], uint64(at))
		c.buf = binary.LittleEndian.AppendUint64(c.buf, uint64(l.file)<<40|uint64(l.row))
		if c.buf = append(c.buf, 0); counts {
			c.buf[len(c.buf)-1] = 1
		}
		c.buf = append(c.buf, l.profile...)
		if err := c.profiles.Add([]byte(customer), c.buf); err != nil {
			return err
		}
	}
	return nil
}

// readCustomer reads a row of a table of customers.
func (c *converter) readCustomer(l *line) error {
	if l.has&hasTime == 0 {
		l.at = c.asOf
	}
	why, alone := l.invalid, c.mapping.Kind == CustomersKind
	if alone { // otherwise the rules are about orders
		why = cmp.Or(c.rules.classify(l.state).why, why)
	}
	switch {
	case why != 0:
	case len(l.customer) == 0:
		why = c.reasons.excluded("the row has no customer")
	case l.at > c.reader.clock.latest:
		why = c.reasons.invalid("the row is dated in the future")
	case len(l.profile) == 0:
		why = c.reasons.excluded("the row has neither attributes nor consent")
	default:
		ev := newEvent("profile", stringOf(l.customer), l.at)
		ev.Kind = &footfallv1.Event_Profile{Profile: &footfallv1.Profile{}}
		why = c.validate("customer", ev)
	}
	if why != 0 {
		c.reasons.skip(l.file, l.row, why)
		return nil
	}
	if alone {
		c.findings.noteCustomer(stringOf(l.customer), 0)
	}
	return c.noteProfile(stringOf(l.customer), l.at, []line{*l}, true)
}

// setting is the newest value of an attribute or a consent.
type setting struct {
	value    []byte
	at       int64
	position uint64
}

// convertProfile converts the records that noteProfile has kept for a customer. Each attribute and
// consent gets its newest value, with the time of that value. So most customers have one event for
// all attributes, however many orders they have.
func (c *converter) convertProfile(customer []byte, records [][]byte) error {
	if c.settingNames == nil {
		c.settingNames = slices.Concat(slices.Sorted(maps.Keys(c.mapping.Attributes)), slices.Sorted(maps.Keys(c.mapping.Consent)))
	}
	settings, known := make([]setting, len(c.settingNames)), false
	for _, r := range records {
		s := setting{at: int64(binary.LittleEndian.Uint64(r)), position: binary.LittleEndian.Uint64(r[8:])}
		known, r = known || r[16] != 0, r[17:]
		for i, newest := range settings {
			if s.value, r = cutValue(r); len(s.value) > 0 && cmp.Or(cmp.Compare(s.at, newest.at), cmp.Compare(s.position, newest.position)) > 0 {
				settings[i] = s
			}
		}
	}
	n := len(c.mapping.Attributes)
	if known {
		if err := c.addAttributes(stringOf(customer), settings[:n]); err != nil {
			return err
		}
	}
	for i, s := range settings[n:] {
		granted, ok := ParseConsent(stringOf(s.value))
		if !ok && len(s.value) > 0 {
			c.findings.unclearConsent.add(string(s.value))
			ok = c.mapping.UnclearConsent == RefuseUnclear
		}
		if !ok || granted && !known {
			continue
		}
		purpose := c.settingNames[n+i]
		ev := newEvent(purpose+"/"+strconv.FormatInt(s.at, 10), stringOf(customer), s.at)
		ev.Kind = &footfallv1.Event_Consent{Consent: &footfallv1.Consent{Purpose: purpose, Granted: &granted}}
		if err := c.addSetting(ev, s.at, &c.history.Consents); err != nil {
			return err
		}
	}
	return nil
}

// addAttributes adds a profile event for each time among the settings of the attributes.
func (c *converter) addAttributes(customer string, settings []setting) error {
	for i, s := range settings {
		if len(s.value) == 0 {
			continue
		}
		attributes := map[string]string{}
		for j := i; j < len(settings); j++ {
			if other := &settings[j]; other.at == s.at && len(other.value) > 0 {
				name, value := c.settingNames[j], limitText(other.value, messages.MaxAttributeValue)
				if name == "email" {
					value = messages.NormalizeID(value)
				}
				attributes[name], other.value = value, nil
			}
		}
		ev := newEvent("profile/"+strconv.FormatInt(s.at, 10), customer, s.at)
		ev.Kind = &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: attributes}}
		if err := c.addSetting(ev, s.at, &c.history.Profiles); err != nil {
			return err
		}
	}
	return nil
}

func (c *converter) addSetting(ev *footfallv1.Event, at int64, count *int64) error {
	if f := c.validator.Validate(ev); f != nil {
		c.findings.invalidSettings.add(errorText(f))
		return nil
	}
	if consent := ev.GetConsent(); consent != nil && !consent.GetGranted() && c.OptOut != nil {
		c.OptOut(ev.GetCustomerId(), consent.GetPurpose())
	}
	*count++
	if c.mapping.Kind != CustomersKind { // First and Last stay the times of orders
		return c.store(ev, at, afterOrder)
	}
	return c.add(ev, at, afterOrder)
}
