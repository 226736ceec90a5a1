package fold

import (
	"fmt"
	"slices"

	"footfall/messages"
)

// maxRepublished is how many republished messages a shard remembers. A node never has more of one shard unconfirmed, so that a message
// that it publishes again is always among them.
const maxRepublished = 64

// republished are the IDs of the last messages that nodes have republished to a shard, oldest first. They are part of the fold's
// state. The zero value is empty.
type republished struct{ last []messages.MessageID }

// seen reports whether an ID is known, and remembers it. The zero ID is never known.
func (r *republished) seen(id messages.MessageID) bool {
	if id == (messages.MessageID{}) {
		return false
	}
	if slices.Contains(r.last, id) {
		return true
	}
	if len(r.last) == maxRepublished {
		r.last = r.last[:copy(r.last, r.last[1:])]
	}
	r.last = append(r.last, id)
	return false
}

func (r *republished) bytes() []byte {
	var b []byte
	for _, id := range r.last {
		b = append(b, id[:]...)
	}
	return b
}

func (r *republished) restore(b []byte) error {
	r.last = nil
	if size := len(messages.MessageID{}); len(b)%size != 0 || len(b) > maxRepublished*size {
		return fmt.Errorf("%d bytes are no list of message IDs", len(b))
	}
	for part := range slices.Chunk(b, len(messages.MessageID{})) {
		r.last = append(r.last, messages.MessageID(part))
	}
	return nil
}
