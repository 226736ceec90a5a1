package actors

import (
	"encoding/binary"
	"fmt"
	"math"

	"footfall/actors/audiences"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// scoreBytes is the size of an encoded score:
//
//	model u16 │ 2 spare │ value f32 │ epoch u32 │ index u32 │ offset u64 │ time i64
//
// model is an index into the shard's list of model versions.
const scoreBytes = 32

// maxScores bounds the scores of a customer.
const maxScores = 64

type packedScore struct {
	model    uint16
	value    float32
	epoch    uint32
	position messages.Position
	time     int64
}

func (s packedScore) put(b []byte) {
	binary.LittleEndian.PutUint16(b, s.model)
	binary.LittleEndian.PutUint16(b[2:], 0)
	binary.LittleEndian.PutUint32(b[4:], math.Float32bits(s.value))
	binary.LittleEndian.PutUint32(b[8:], s.epoch)
	binary.LittleEndian.PutUint32(b[12:], s.position.Index)
	binary.LittleEndian.PutUint64(b[16:], s.position.Offset)
	binary.LittleEndian.PutUint64(b[24:], uint64(s.time))
}

func getScore(b []byte) packedScore {
	return packedScore{
		model: binary.LittleEndian.Uint16(b),
		value: math.Float32frombits(binary.LittleEndian.Uint32(b[4:])),
		epoch: binary.LittleEndian.Uint32(b[8:]),
		position: messages.Position{
			Index:  binary.LittleEndian.Uint32(b[12:]),
			Offset: binary.LittleEndian.Uint64(b[16:]),
		},
		time: int64(binary.LittleEndian.Uint64(b[24:])),
	}
}

// newer reports whether s may replace t: log positions decide, then the time of the features.
func (s packedScore) newer(t packedScore) bool {
	if s.position != t.position {
		return t.position.Before(s.position)
	}
	return s.time >= t.time
}

// modelTable numbers the model versions that the scores of a shard refer to. A number is never used again, so that old scores keep their
// meaning.
type modelTable struct {
	refs []*footfallv1.ModelRef
}

func (t *modelTable) number(model, version string) uint16 {
	for i, r := range t.refs {
		if r.GetModel() == model && r.GetVersion() == version {
			return uint16(i)
		}
	}
	t.refs = append(t.refs, &footfallv1.ModelRef{Model: model, Version: version})
	return uint16(len(t.refs) - 1)
}

// sameModel reports whether two numbers are versions of the same model.
func (t *modelTable) sameModel(a, b uint16) bool {
	return a == b || t.refs[a].GetModel() == t.refs[b].GetModel()
}

// merge adds s to the encoded scores of a customer. It replaces an older score of the same model; an older s changes nothing.
func (t *modelTable) merge(scores []byte, s packedScore) []byte {
	for at := 0; at < len(scores); at += scoreBytes {
		old := getScore(scores[at:])
		if !t.sameModel(old.model, s.model) {
			continue
		}
		if s.newer(old) {
			s.put(scores[at:])
		}
		return scores
	}
	if len(scores) >= maxScores*scoreBytes {
		return scores
	}
	var b [scoreBytes]byte
	s.put(b[:])
	return append(scores, b[:]...)
}

// decode returns the scores with the names of their models.
func (t *modelTable) decode(scores []byte) []Score {
	out := make([]Score, 0, len(scores)/scoreBytes)
	for at := 0; at < len(scores); at += scoreBytes {
		s := getScore(scores[at:])
		if int(s.model) >= len(t.refs) {
			continue
		}
		ref := t.refs[s.model]
		out = append(out, Score{
			Model: ref.GetModel(), Version: ref.GetVersion(), Value: s.value,
			Epoch: uint64(s.epoch), Position: s.position, Time: s.time,
		})
	}
	return out
}

// customerValue is what the shard keeps of a customer: derived state, decisions, and the folded state.
type customerValue struct {
	scores []byte
	state  audiences.State
	record behavior.Record
}

// The value of a customer in the store:
//
//	version 2 │ number of scores │ length of the memberships (uvarint) │ scores │ memberships │ record
//
// Customers without memberships have version 1, which lacks that part. The record of an erased customer is empty until the transitions out of all audiences are committed.
const (
	valueVersion = 2
	firstVersion = 1
)

func (v customerValue) empty() bool { return len(v.record) == 0 && len(v.state) == 0 }

func (v customerValue) append(dst []byte) []byte {
	if len(v.state) == 0 {
		dst = append(dst, firstVersion, byte(len(v.scores)/scoreBytes))
		return append(append(dst, v.scores...), v.record...)
	}
	dst = append(dst, valueVersion, byte(len(v.scores)/scoreBytes))
	dst = binary.AppendUvarint(dst, uint64(len(v.state)))
	dst = append(dst, v.scores...)
	dst = append(dst, v.state...)
	return append(dst, v.record...)
}

// splitValue returns the parts of a stored value; they share its memory.
func splitValue(id string, value []byte) (v customerValue, err error) {
	if v, err = splitParts(id, value); err != nil || len(v.record) == 0 && len(v.state) > 0 {
		return v, err
	}
	if v.record, err = behavior.Load(v.record); err != nil {
		return customerValue{}, corruptValue(id, "%v", err)
	}
	return v, nil
}

// splitParts is splitValue without the validation of the record.
func splitParts(id string, value []byte) (v customerValue, err error) {
	if len(value) < 2 {
		return v, corruptValue(id, "%d bytes", len(value))
	}
	scores, state, at := int(value[1])*scoreBytes, 0, 2
	switch value[0] {
	case firstVersion:
	case valueVersion:
		size, n := binary.Uvarint(value[at:])
		if n <= 0 || size > uint64(len(value)) {
			return v, corruptValue(id, "%d bytes cannot hold its memberships", len(value))
		}
		state, at = int(size), at+n
	default:
		return v, corruptValue(id, "value version %d: this program reads versions up to %d", value[0], valueVersion)
	}
	if at+scores+state > len(value) {
		return v, corruptValue(id, "%d bytes cannot hold %d scores and %d bytes of memberships", len(value), value[1], state)
	}
	rest := value[at:]
	return customerValue{rest[:scores:scores], audiences.State(rest[scores : scores+state : scores+state]), behavior.Record(rest[scores+state:])}, nil
}

func corruptValue(id, format string, args ...any) error {
	return &messages.CorruptError{What: fmt.Sprintf("customer %q", id), Reason: fmt.Sprintf(format, args...)}
}
