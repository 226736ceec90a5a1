package feed

import (
	"encoding/base64"
	"encoding/binary"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// positionVersion begins an encoded position.
const positionVersion = 1

// position encodes the positions of all shards: the sequence plus 1, or 0 for a shard whose end is
// not known yet.
func (f *feed) position() string {
	b := make([]byte, 1, 1+3*len(f.at))
	b[0] = positionVersion
	for _, at := range f.at {
		next := at.GetSequence() + 1
		if at.GetEnd() {
			next = 0
		}
		b = binary.AppendUvarint(b, next)
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

func parsePosition(text string, shards int) ([]*footfallv1.TransitionPosition, error) {
	at := make([]*footfallv1.TransitionPosition, shards)
	for shard := range at {
		at[shard] = &footfallv1.TransitionPosition{Shard: uint32(shard), End: true}
	}
	if text == "" {
		return at, nil
	}
	invalid := &messages.FieldError{Field: "after", Reason: "is not a position of this cluster's transitions: use one from an earlier response, or none"}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) == 0 || b[0] != positionVersion {
		return nil, invalid
	}
	var all []uint64
	for b = b[1:]; len(b) > 0; {
		next, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, invalid
		}
		all, b = append(all, next), b[n:]
	}
	if len(all) == 0 {
		return nil, invalid
	}
	for shard, p := range at {
		switch {
		case len(all) != shards: // from before a rebuild: the feed begins with its resynchronisation
			p.End = false
		case all[shard] > 0:
			p.Sequence, p.End = all[shard]-1, false
		}
	}
	return at, nil
}
