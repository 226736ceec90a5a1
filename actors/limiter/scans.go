package limiter

import "runtime"

// Scans limits the concurrent scans of customers per database. If all shards scanned at once, their
// chunks would fill the memory, and events and queries would wait for a core or a connection.
type Scans []chan struct{}

// NewScans returns the limits for a number of databases; 0 means one.
func NewScans(databases int) Scans {
	s := make(Scans, max(databases, 1))
	for i := range s {
		s[i] = make(chan struct{}, max(2, runtime.GOMAXPROCS(0)/2))
	}
	return s
}

// Do calls scan once it is the turn of a shard. It reports false if cancelled is closed first.
func (s Scans) Do(shard int, cancelled <-chan struct{}, scan func()) bool {
	running := s[shard%len(s)]
	select {
	case running <- struct{}{}:
	case <-cancelled:
		return false
	}
	defer func() { <-running }()
	scan()
	return true
}
