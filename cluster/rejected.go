package cluster

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// rejectedPackets counts packets and streams without the key or the label of this cluster.
// memberlist reports them only in its log; only one such line is logged every ten seconds, so that
// an attacker cannot fill the disk.
type rejectedPackets struct {
	now   func() time.Time
	count atomic.Uint64

	mu     sync.Mutex // guards logged
	logged time.Time  // when a line was last logged
}

// rejections are parts of memberlist's log lines about rejected packets.
var rejections = [...]string{
	"Decrypt packet failed",
	"unacceptable label",
	"label header",
	"could decrypt the message",
	"remote state is not encrypted",
	"remote state is encrypted",
}

// suppress counts a log line about a rejected packet, and reports whether it must not be logged.
func (r *rejectedPackets) suppress(text string) bool {
	for _, part := range rejections {
		if strings.Contains(text, part) {
			r.count.Add(1)
			return r.loggedRecently()
		}
	}
	return false
}

func (r *rejectedPackets) loggedRecently() bool {
	const every = 10 * time.Second
	now := r.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.logged.IsZero() && now.Sub(r.logged) < every {
		return true
	}
	r.logged = now
	return false
}
