package cluster

import (
	"time"
)

// Load is the current load of a shard, and its owner.
type Load struct {
	Owner     string
	Customers uint64
	Bytes     uint64  // of resident customers
	Rate      float64 // events/s
}

// Share is the load of a member.
type Share struct {
	Shards    int
	Customers uint64
	Bytes     uint64
	Rate      float64
}

// Plus returns the share with one more shard.
func (s Share) Plus(l Load) Share {
	return Share{s.Shards + 1, s.Customers + l.Customers, s.Bytes + l.Bytes, s.Rate + l.Rate}
}

// Move is a shard that changes its owner. From is empty if it has none.
type Move struct {
	Shard    int
	From, To string
}

// Forecast describes a cluster after exactly the given members own its shards.
type Forecast struct {
	// Owners are the new owners, by shard.
	Owners []string
	// Moves are in the order of the shards. MinMoves is the minimum number of moves for an even
	// distribution.
	Moves    []Move
	MinMoves int
	// Before and After are the shares, by member.
	Before, After map[string]Share
}

// NewForecast computes the moves that make the given members, at least one, own the shards. away
// lists all other members that have a place.
func NewForecast(loads []Load, members, away []string) Forecast {
	f := Forecast{
		Owners: Place(len(loads), members, away),
		Before: map[string]Share{}, After: map[string]Share{},
	}
	for _, name := range nameSet(members) {
		f.After[name] = Share{}
	}
	for s, l := range loads {
		if l.Owner != "" {
			f.Before[l.Owner] = f.Before[l.Owner].Plus(l)
		}
		f.After[f.Owners[s]] = f.After[f.Owners[s]].Plus(l)
		if l.Owner != f.Owners[s] {
			f.Moves = append(f.Moves, Move{s, l.Owner, f.Owners[s]})
		}
	}
	for name, after := range f.After {
		f.MinMoves += max(0, after.Shards-f.Before[name].Shards)
	}
	return f
}

// Pace is the speed of hand-overs.
type Pace struct {
	// HandOver is the duration of one hand-over, Gap the minimum interval between two releases of
	// one member.
	HandOver, Gap time.Duration
	// Outgoing and Incoming are how many shards a member releases and takes over at once.
	Outgoing, Incoming int
}

// Duration returns how long the moves take. Members work in parallel.
func (f Forecast) Duration(p Pace) time.Duration {
	from, to := map[string]int{}, map[string]int{}
	for _, m := range f.Moves {
		from[m.From]++
		to[m.To]++
	}
	var longest time.Duration
	for _, n := range from {
		rounds := (n + p.Outgoing - 1) / p.Outgoing
		longest = max(longest, time.Duration(n)*p.Gap, time.Duration(rounds)*p.HandOver)
	}
	for _, n := range to {
		rounds := (n + p.Incoming - 1) / p.Incoming
		longest = max(longest, time.Duration(rounds)*p.HandOver)
	}
	return longest
}
