package fold

import (
	"fmt"
	"slices"

	"footfall/messages"
)

// maxRepublished is the number of message IDs that a shard keeps. A node never has more unconfirmed
// messages per shard, so a message that it publishes again is always among them.
const maxRepublished = 64

// recentMessages has the IDs of the last messages that nodes have republished to a shard, oldest
// first. It is part of the fold's state. The zero value is empty.
type recentMessages struct{ last []messages.MessageID }

// seen records an ID and reports whether it was already known. The zero ID is never known.
func (r *recentMessages) seen(id messages.MessageID) bool {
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

func (r *recentMessages) bytes() []byte {
	var b []byte
	for _, id := range r.last {
		b = append(b, id[:]...)
	}
	return b
}

func (r *recentMessages) restore(b []byte) error {
	r.last = nil
	if size := len(messages.MessageID{}); len(b)%size != 0 || len(b) > maxRepublished*size {
		return fmt.Errorf("%d bytes are no list of message IDs", len(b))
	}
	for part := range slices.Chunk(b, len(messages.MessageID{})) {
		r.last = append(r.last, messages.MessageID(part))
	}
	return nil
}
