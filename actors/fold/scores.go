package fold

import (
	"encoding/binary"
	"math"
	"slices"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Score is the value that a model version gave a customer.
type Score struct {
	Model, Version string
	Value          float32
	// Epoch and Position identify the state that was scored.
	Epoch    uint64
	Position messages.Position
	// Time is the instant for which the features were computed, in Unix milliseconds.
	Time int64
}

// ScoreBytes is the size of an encoded score:
//
//	model u16 │ outdated u8 │ spare │ value f32 │ epoch u32 │ index u32 │ offset u64 │ time i64
//
// model is an index into the shard's list of model versions. For outdated, see [Outdated].
const ScoreBytes = 32

// maxScores bounds the scores of a customer.
const maxScores = 64

// PackedScore is a [Score] whose model version is a number in a [ModelTable].
type PackedScore struct {
	Model    uint16
	Value    float32
	Epoch    uint32
	Position messages.Position
	Time     int64
}

func (s PackedScore) put(b []byte) {
	binary.LittleEndian.PutUint16(b, s.Model)
	binary.LittleEndian.PutUint16(b[2:], 0)
	binary.LittleEndian.PutUint32(b[4:], math.Float32bits(s.Value))
	binary.LittleEndian.PutUint32(b[8:], s.Epoch)
	binary.LittleEndian.PutUint32(b[12:], s.Position.Index)
	binary.LittleEndian.PutUint64(b[16:], s.Position.Offset)
	binary.LittleEndian.PutUint64(b[24:], uint64(s.Time))
}

// ReadScore decodes the score at the start of b.
func ReadScore(b []byte) PackedScore {
	return PackedScore{
		Model: binary.LittleEndian.Uint16(b),
		Value: math.Float32frombits(binary.LittleEndian.Uint32(b[4:])),
		Epoch: binary.LittleEndian.Uint32(b[8:]),
		Position: messages.Position{
			Index:  binary.LittleEndian.Uint32(b[12:]),
			Offset: binary.LittleEndian.Uint64(b[16:]),
		},
		Time: int64(binary.LittleEndian.Uint64(b[24:])),
	}
}

// Outdated reports whether a customer has no encoded scores, or has changed since they were
// computed. The mark is stored with the first score, so any owner can find the customers to score.
func Outdated(scores []byte) bool { return len(scores) == 0 || scores[2] != 0 }

// SetOutdated sets or clears the mark that [Outdated] reads.
func SetOutdated(scores []byte, outdated bool) {
	if len(scores) == 0 {
		return
	}
	if scores[2] = 0; outdated {
		scores[2] = 1
	}
}

// supersedes reports whether s may replace t. The log position decides, then the time of the
// features.
func (s PackedScore) supersedes(t PackedScore) bool {
	if s.Position != t.Position {
		return t.Position.Before(s.Position)
	}
	return s.Time >= t.Time
}

// ModelTable numbers the model versions that the scores of a shard refer to. Numbers are never
// reused, so old scores keep their meaning.
type ModelTable struct {
	Refs []*footfallv1.ModelRef
}

// Number returns the number of a model version, and assigns one if it is new.
func (t *ModelTable) Number(model, version string) uint16 {
	for i, r := range t.Refs {
		if r.GetModel() == model && r.GetVersion() == version {
			return uint16(i)
		}
	}
	t.Refs = append(t.Refs, &footfallv1.ModelRef{Model: model, Version: version})
	return uint16(len(t.Refs) - 1)
}

// find returns the offset of the score of any version of a model; -1 if there is none. It first
// looks for the same version, which needs no comparison of names.
func (t *ModelTable) find(scores []byte, number uint16) int {
	for at := 0; at < len(scores); at += ScoreBytes {
		if binary.LittleEndian.Uint16(scores[at:]) == number {
			return at
		}
	}
	for at := 0; at < len(scores); at += ScoreBytes {
		if t.Refs[binary.LittleEndian.Uint16(scores[at:])].GetModel() == t.Refs[number].GetModel() {
			return at
		}
	}
	return -1
}

// Merge adds s to the encoded scores of a customer. It replaces an older score of the same model;
// an older s changes nothing.
func (t *ModelTable) Merge(scores []byte, s PackedScore) []byte {
	if at := t.find(scores, s.Model); at >= 0 {
		if s.supersedes(ReadScore(scores[at:])) {
			s.put(scores[at:])
		}
		return scores
	}
	if len(scores) >= maxScores*ScoreBytes {
		return scores
	}
	var b [ScoreBytes]byte
	s.put(b[:])
	return append(scores, b[:]...)
}

// MergeRow merges the values that models gave one row of a request. numbers has the numbers of the
// models, and s the other fields of the scores.
func (t *ModelTable) MergeRow(scores []byte, models []messages.ModelScores, numbers []uint16, row int, s PackedScore) []byte {
	for j := range models {
		value, chosen := row, true
		if rows := models[j].Rows; rows != nil {
			value, chosen = slices.BinarySearch(rows, uint32(row))
		}
		if chosen {
			s.Model, s.Value = numbers[j], models[j].Values[value]
			scores = t.Merge(scores, s)
		}
	}
	return scores
}

// Decode returns the scores with the names of their models.
func (t *ModelTable) Decode(scores []byte) []Score {
	out := make([]Score, 0, len(scores)/ScoreBytes)
	for at := 0; at < len(scores); at += ScoreBytes {
		s := ReadScore(scores[at:])
		if int(s.Model) >= len(t.Refs) {
			continue
		}
		ref := t.Refs[s.Model]
		out = append(out, Score{
			Model: ref.GetModel(), Version: ref.GetVersion(), Value: s.Value,
			Epoch: uint64(s.Epoch), Position: s.Position, Time: s.Time,
		})
	}
	return out
}
