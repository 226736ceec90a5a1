package cluster

import (
	"cmp"
	"container/heap"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Place returns the member that should own each shard, by shard; "" if no member is available. It
// depends only on the two sets of names, so that nodes that know the same members agree without
// communication.
//
// available lists the members that can own shards now. away lists all other members that have a
// place: stopped, drained and missing ones. A name in both lists counts as available.
//
// Every pair of shard and member has a weight: a hash of both. Pairs are considered from the
// heaviest to the lightest, and a member gets the shard if the shard has no owner yet and the
// member has room. While no member is full, that is rendezvous hashing. Room is exact: with n
// members each has ⌊shards/n⌋, and the first shards mod n members that reach it get one more.
//
// Properties that tests check:
//
//  1. The loads of available members differ by at most 1.
//  2. While a member is away, only its shards move, and its return moves the same ones back: a
//     rolling restart moves each shard exactly twice.
//  3. A member that joins moves its own share and little more, the price of exact loads: see
//     TestTable. Members that are away do not raise it.
func Place(shards int, available, away []string) []string {
	owners := make([]string, shards)
	here := nameSet(available)
	if len(here) == 0 {
		return owners
	}
	all := nameSet(append(slices.Clone(available), away...))
	todo := make([]int, shards)
	for s := range todo {
		todo[s] = s
	}
	f := newAssignment(shards, all)
	f.fill(todo)
	homes := f.owners
	if len(all) == len(here) {
		for s, m := range homes {
			owners[s] = all[m]
		}
		return owners
	}

	// The shards of members that are away are distributed over the available ones, in addition to
	// their own. They have room: no member's own load is above ⌈shards/all⌉, and no more of them
	// are above ⌊shards/available⌋ than allowed.
	f = newAssignment(shards, here)
	todo = todo[:0]
	for s, m := range homes {
		if i, ok := slices.BinarySearch(here, all[m]); ok {
			f.assign(s, i)
		} else {
			todo = append(todo, s)
		}
	}
	f.fill(todo)
	for s, m := range f.owners {
		owners[s] = here[m]
	}
	return owners
}

// nameSet returns the names sorted, without duplicates.
func nameSet(names []string) []string {
	out := slices.Clone(names)
	slices.Sort(out)
	return slices.Compact(out)
}

// weight returns the weight of a pair of shard and member. The exclusive or of their hashes is not
// enough: members whose hashes begin with the same bits would win and lose together. The finalizer
// of splitmix64 makes the pairs independent.
func weight(shard, name uint64) uint64 { return mix(shard ^ name) }

func mix(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	x ^= x >> 31
	return x
}

func shardHash(s int) uint64      { return mix(uint64(s) + 0x9e3779b97f4a7c15) }
func nameHash(name string) uint64 { return xxhash.Sum64String(name) }

// choice is a member with its weight for a shard; pair also names the shard.
type choice struct {
	weight uint64
	member int
}

type pair struct {
	choice
	shard int
}

// before orders choices, the heaviest first; equal ones by name.
func (c choice) before(d choice) int {
	return cmp.Or(cmp.Compare(d.weight, c.weight), cmp.Compare(c.member, d.member))
}

// choices is how many of a shard's heaviest members are computed at once. Few shards need more, so
// that the cost is S×M hashes and S×log S steps instead of a sort of S×M pairs.
const choices = 6

// assignment assigns shards to members, the heaviest pair first.
type assignment struct {
	names  []uint64 // hashes of the members' names
	owners []int    // of each shard; -1 for none
	load   []int    // of each member
	floor  int      // how many shards every member may have
	extra  int      // how many members may have one more
	next   []upcoming
}

// upcoming holds the heaviest choices of a shard that have not been considered.
type upcoming struct {
	shard uint64
	list  []choice
	last  choice // the lightest that was in the list
}

func newAssignment(shards int, members []string) *assignment {
	f := &assignment{
		names: make([]uint64, len(members)), owners: make([]int, shards), load: make([]int, len(members)),
		floor: shards / len(members), extra: shards % len(members),
	}
	for i, m := range members {
		f.names[i] = nameHash(m)
	}
	for s := range f.owners {
		f.owners[s] = -1
	}
	return f
}

// full reports whether a member has no room. Once full, it stays full.
func (f *assignment) full(m int) bool {
	return f.load[m] > f.floor || f.load[m] == f.floor && f.extra == 0
}

func (f *assignment) assign(shard, m int) {
	if f.load[m] == f.floor {
		f.extra--
	}
	f.load[m]++
	f.owners[shard] = m
}

// fill assigns the shards. A heap holds the heaviest remaining choice of each shard, so that pairs
// come in the order of a sort of all pairs.
func (f *assignment) fill(shards []int) {
	f.next = make([]upcoming, len(f.owners))
	room := make([]choice, len(shards)*choices)
	queue := make(pairs, 0, len(shards))
	for i, s := range shards {
		f.next[s] = upcoming{shardHash(s), room[i*choices : i*choices : (i+1)*choices], choice{math.MaxUint64, -1}}
		queue = append(queue, pair{f.pop(s), s})
	}
	heap.Init(&queue)
	for len(queue) > 0 {
		p := queue[0]
		if !f.full(p.member) {
			f.assign(p.shard, p.member)
			heap.Pop(&queue)
			continue
		}
		queue[0].choice = f.pop(p.shard)
		heap.Fix(&queue, 0)
	}
}

// pop returns the heaviest remaining choice of a shard.
func (f *assignment) pop(shard int) choice {
	u := &f.next[shard]
	if len(u.list) == 0 {
		f.refill(u)
	}
	c := u.list[0]
	u.list = u.list[1:]
	return c
}

// refill fills the list with the heaviest members after the last one that have room. There is at
// least one: the shard has no owner, so not every member is full.
func (f *assignment) refill(u *upcoming) {
	list := u.list[:0:cap(u.list)]
	if cap(list) < choices {
		list = make([]choice, 0, choices)
	}
	for m, name := range f.names {
		c := choice{weight(u.shard, name), m}
		if len(list) == choices && c.weight < list[choices-1].weight || f.full(m) || c.before(u.last) <= 0 {
			continue
		}
		i, _ := slices.BinarySearchFunc(list, c, choice.before)
		if len(list) == choices {
			list = list[:choices-1]
		}
		list = slices.Insert(list, i, c)
	}
	u.list, u.last = list, list[len(list)-1]
}

// pairs is a heap with the heaviest pair first.
type pairs []pair

func (p pairs) Len() int { return len(p) }
func (p pairs) Less(i, j int) bool {
	return cmp.Or(p[i].before(p[j].choice), cmp.Compare(p[i].shard, p[j].shard)) < 0
}
func (p pairs) Swap(i, j int) { p[i], p[j] = p[j], p[i] }
func (p *pairs) Push(x any)   { *p = append(*p, x.(pair)) }
func (p *pairs) Pop() any {
	last := (*p)[len(*p)-1]
	*p = (*p)[:len(*p)-1]
	return last
}
