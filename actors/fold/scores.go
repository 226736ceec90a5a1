package fold

import (
	"encoding/binary"
	"iter"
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

// The encoded scores of a customer follow each other. Each is
//
//	model u16 │ outdated u8 │ stamped u8 │ value f32
//
// and, if stamped is 1, the state that was scored:
//
//	epoch u32 │ index u32 │ offset u64 │ time i64
//
// A score without a stamp shares the previous one. Models usually score a customer together,
// so six scores take 72 bytes. model is an index into the shard's list of model versions. For
// outdated, see [Outdated].
const (
	// ScoreBytes is the size of a score without its stamp. Encoded scores take a multiple of it.
	ScoreBytes = 8
	stampBytes = 3 * ScoreBytes
	// maxScores bounds the scores of a customer, so that one byte can count their ScoreBytes.
	maxScores = math.MaxUint8 * ScoreBytes / (ScoreBytes + stampBytes)
	// usualScores is the number of scores that need no allocation.
	usualScores = 8
)

// PackedScore is a [Score] whose model version is a number in a [ModelTable].
type PackedScore struct {
	Model    uint16
	Value    float32
	Epoch    uint32
	Position messages.Position
	Time     int64
}

// appendScores appends the encoding of scores that are not outdated.
func appendScores(b []byte, scores []PackedScore) []byte {
	le := binary.LittleEndian
	for i, s := range scores {
		var stamped byte
		if i == 0 || s.Epoch != scores[i-1].Epoch || s.Position != scores[i-1].Position || s.Time != scores[i-1].Time {
			stamped = 1
		}
		b = le.AppendUint32(append(le.AppendUint16(b, s.Model), 0, stamped), math.Float32bits(s.Value))
		if stamped == 1 {
			b = le.AppendUint32(le.AppendUint32(b, s.Epoch), s.Position.Index)
			b = le.AppendUint64(le.AppendUint64(b, s.Position.Offset), uint64(s.Time))
		}
	}
	return b
}

// EachScore yields the encoded scores of a customer.
func EachScore(scores []byte) iter.Seq[PackedScore] {
	return func(yield func(PackedScore) bool) {
		le := binary.LittleEndian
		var s PackedScore
		for b := scores; len(b) >= ScoreBytes; {
			stamped := b[3] == 1
			s.Model, s.Value = le.Uint16(b), math.Float32frombits(le.Uint32(b[4:]))
			if b = b[ScoreBytes:]; stamped && len(b) >= stampBytes {
				s.Epoch, s.Time = le.Uint32(b), int64(le.Uint64(b[16:]))
				s.Position = messages.Position{Index: le.Uint32(b[4:]), Offset: le.Uint64(b[8:])}
				b = b[stampBytes:]
			}
			if !yield(s) {
				return
			}
		}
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

// merge adds s to the scores of a customer. It replaces an older score of any version of the same
// model; an older s changes nothing.
func (t *ModelTable) merge(scores []PackedScore, s PackedScore) []PackedScore {
	// The same version needs no comparison of names.
	i := slices.IndexFunc(scores, func(old PackedScore) bool { return old.Model == s.Model })
	if i < 0 {
		i = slices.IndexFunc(scores, func(old PackedScore) bool { return t.Refs[old.Model].GetModel() == t.Refs[s.Model].GetModel() })
	}
	switch {
	case i < 0 && len(scores) < maxScores:
		return append(scores, s)
	case i >= 0 && s.supersedes(scores[i]):
		scores[i] = s
	}
	return scores
}

// MergeRow appends to dst the encoded scores of a customer, merged with the values that models gave
// one row of a request. numbers has the numbers of the models, and s the other fields of the new
// scores.
func (t *ModelTable) MergeRow(dst, scores []byte, models []messages.ModelScores, numbers []uint16, row int, s PackedScore) []byte {
	all := make([]PackedScore, 0, usualScores)
	for old := range EachScore(scores) {
		all = append(all, old)
	}
	for j := range models {
		value, chosen := row, true
		if rows := models[j].Rows; rows != nil {
			value, chosen = slices.BinarySearch(rows, uint32(row))
		}
		if chosen {
			s.Model, s.Value = numbers[j], models[j].Values[value]
			all = t.merge(all, s)
		}
	}
	return appendScores(dst, all)
}

// Decode returns the scores with the names of their models.
func (t *ModelTable) Decode(scores []byte) []Score {
	out := make([]Score, 0, len(scores)/ScoreBytes)
	for s := range EachScore(scores) {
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
