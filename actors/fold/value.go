package fold

import (
	"encoding/binary"
	"fmt"
	"strings"

	"footfall/actors/audiences"
	"footfall/behavior"
	"footfall/messages"
)

// Value is everything that a shard keeps of a customer: encoded scores, memberships, and the folded
// record.
type Value struct {
	Scores      []byte
	Memberships audiences.State
	Record      behavior.Record
}

// The value of a customer in the store:
//
//	format 4 │ length of the scores ÷ 8 │ length of the memberships (uvarint) │ scores │ memberships │ record
//
// Customers without memberships use format 3, which omits the length and the memberships. An erased
// customer has an empty record until its exits from all audiences are committed.
const (
	formatWithMemberships = 4
	formatPlain           = 3
)

// Empty reports whether the value has neither record nor memberships, and so can be deleted.
func (v Value) Empty() bool { return len(v.Record) == 0 && len(v.Memberships) == 0 }

// Append appends the stored form of v to dst.
func (v Value) Append(dst []byte) []byte {
	if len(v.Memberships) == 0 {
		dst = append(dst, formatPlain, byte(len(v.Scores)/ScoreBytes))
		return append(append(dst, v.Scores...), v.Record...)
	}
	dst = append(dst, formatWithMemberships, byte(len(v.Scores)/ScoreBytes))
	dst = binary.AppendUvarint(dst, uint64(len(v.Memberships)))
	dst = append(dst, v.Scores...)
	dst = append(dst, v.Memberships...)
	return append(dst, v.Record...)
}

// ParseValue splits a stored value and validates its record. The parts share the memory of value.
func ParseValue(id string, value []byte) (v Value, err error) {
	if v, err = SplitValue(id, value); err != nil || len(v.Record) == 0 && len(v.Memberships) > 0 {
		return v, err
	}
	if v.Record, err = behavior.Load(v.Record); err != nil {
		return Value{}, corruptValueError(id, "%v", err)
	}
	return v, nil
}

// SplitValue is ParseValue without the validation of the record.
func SplitValue(id string, value []byte) (v Value, err error) {
	if len(value) < 2 {
		return v, corruptValueError(id, "%d bytes", len(value))
	}
	scores, state, at := int(value[1])*ScoreBytes, 0, 2
	switch value[0] {
	case formatPlain:
	case formatWithMemberships:
		size, n := binary.Uvarint(value[at:])
		if n <= 0 || size > uint64(len(value)) {
			return v, corruptValueError(id, "%d bytes cannot hold its memberships", len(value))
		}
		state, at = int(size), at+n
	default:
		return v, corruptValueError(id, "value version %d: this program reads versions %d and %d", value[0], formatPlain, formatWithMemberships)
	}
	if at+scores+state > len(value) {
		return v, corruptValueError(id, "%d bytes cannot hold %d bytes of scores and %d of memberships", len(value), scores, state)
	}
	rest := value[at:]
	return Value{rest[:scores:scores], audiences.State(rest[scores : scores+state : scores+state]), behavior.Record(rest[scores+state:])}, nil
}

func corruptValueError(id, format string, args ...any) error {
	return &messages.CorruptError{What: fmt.Sprintf("customer %q", id), Reason: fmt.Sprintf(format, args...)}
}

// IsCustomer reports whether a record belongs to a customer, as opposed to a guest, a redirect or a
// page.
func IsCustomer(id string, rec behavior.Record) bool {
	return rec.Exists() && !strings.HasPrefix(id, messages.GuestPrefix)
}

// IsPerson reports whether a record belongs to a customer who gets scores and enters audiences. A
// shared ID does neither.
func IsPerson(id string, rec behavior.Record) bool { return IsCustomer(id, rec) && !rec.Shared() }
