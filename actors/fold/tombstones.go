package fold

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// IsErased reports whether a dead letter predates the erasure of its customer, and so must not be
// kept. One with an unreadable time is kept, because it may belong to a new customer with the same
// ID.
func (f *Fold) IsErased(d *messages.DeadLetter) bool {
	if len(f.tombstones.byID) == 0 {
		return false
	}
	events, err := messages.DecodeEvents(d.Type, d.Body)
	if err != nil || len(events) != 1 || events[0].Event.GetTime() == nil {
		return false
	}
	_, erased := f.tombstones.erasedUntil(d.CustomerID, events[0].Event.GetTime().AsTime().UnixMilli())
	return erased
}

// ErasedSince reports whether an ID was erased at or after a time, in Unix milliseconds.
func (f *Fold) ErasedSince(id string, at int64) bool {
	_, erased := f.tombstones.erasedUntil(id, at)
	return erased
}

// ErasureMark returns a number that changes with each erasure of an ID, or 0 if the ID was never
// erased.
func (f *Fold) ErasureMark(id string) uint64 { return f.tombstones.mark(id) }

// tombstones records the erased customers, by the keyed hashes of their IDs.
type tombstones struct {
	key []byte
	// earlier has the keys of the tombstones that a rebuild has taken over. Hashes cannot be
	// converted to another key.
	earlier []*footfallv1.EraseKey
	byID    map[uint64]tombstone
	// latest is the maximum of all times. Most events are newer and need no lookup.
	latest int64
	// lastID and lastStone cache the last lookup, because imports and histories come customer by
	// customer.
	lastID    []byte
	lastStone tombstone
}

// tombstone has the time up to which events are refused, and the last erase event.
type tombstone struct {
	until int64
	event uint64
}

// find returns the tombstone of an ID, or the zero value.
func (t *tombstones) find(id string) tombstone {
	if len(t.byID) == 0 {
		return tombstone{}
	}
	if id == string(t.lastID) && id != "" {
		return t.lastStone
	}
	stone := t.byID[HashErased(t.key, id)]
	for _, k := range slices.Backward(t.earlier) {
		if messages.ShardOf(id, int(k.GetShards())) != int(k.GetShard()) {
			continue
		}
		if other := t.byID[HashErased(k.GetKey(), id)]; other.until > stone.until {
			stone = other
		}
	}
	t.lastID, t.lastStone = append(t.lastID[:0], id...), stone
	return stone
}

// inherit adds tombstones of an earlier log.
func (t *tombstones) inherit(from *footfallv1.Tombstones) {
	key := from.GetKey()
	if key.GetShards() > 0 && !slices.ContainsFunc(t.earlier, func(k *footfallv1.EraseKey) bool { return proto.Equal(k, key) }) {
		t.earlier = append(t.earlier, key)
	}
	for _, s := range from.GetTombstones() {
		if s.GetUntil() >= t.byID[s.GetCustomer()].until {
			t.put(s.GetCustomer(), tombstone{s.GetUntil(), s.GetEvent()})
		}
	}
}

// HashErased returns the keyed hash that replaces the ID of an erased customer. key is the erase
// key of the log's rules.
func HashErased(key []byte, id string) uint64 {
	h := hmac.New(sha256.New, key)
	_, _ = h.Write([]byte(id)) // never fails
	return binary.LittleEndian.Uint64(h.Sum(nil))
}

// erasedUntil reports whether a customer's event at a time predates an erasure, and returns the
// time up to which events are refused.
func (t *tombstones) erasedUntil(id string, at int64) (ms int64, erased bool) {
	if at > t.latest || len(t.byID) == 0 {
		return 0, false
	}
	stone := t.find(id)
	return stone.until, stone != tombstone{} && at <= stone.until
}

// mark implements [Fold.ErasureMark].
func (t *tombstones) mark(id string) uint64 {
	stone := t.find(id)
	return stone.event + uint64(stone.until)
}

// erasedBy reports whether an event is the last one that has erased a customer.
func (t *tombstones) erasedBy(id string, event uint64) bool {
	stone := t.find(id)
	return stone != tombstone{} && stone.event == event
}

func (t *tombstones) add(id string, until int64, event uint64) {
	t.put(HashErased(t.key, id), tombstone{max(t.find(id).until, until), event})
}

func (t *tombstones) put(hash uint64, stone tombstone) {
	if t.byID == nil {
		t.byID = map[uint64]tombstone{}
	}
	t.byID[hash], t.lastID = stone, t.lastID[:0]
	t.latest = max(t.latest, stone.until)
}

func (t *tombstones) list() (out []*footfallv1.Tombstone) {
	for h, stone := range t.byID {
		out = append(out, &footfallv1.Tombstone{Customer: h, Until: stone.until, Event: stone.event})
	}
	slices.SortFunc(out, func(a, b *footfallv1.Tombstone) int { return cmp.Compare(a.GetCustomer(), b.GetCustomer()) })
	return out
}

func (t *tombstones) restore(m *footfallv1.CheckpointMeta) {
	*t = tombstones{key: m.GetRules().GetEraseKey(), earlier: slices.Clone(m.GetEarlierKeys())}
	for _, s := range m.GetTombstones() {
		t.put(s.GetCustomer(), tombstone{s.GetUntil(), s.GetEvent()})
	}
}

// ErasedIn returns a function that reports whether a customer's event at a time, in Unix
// milliseconds, predates an erasure in a checkpoint.
func ErasedIn(m *footfallv1.CheckpointMeta) func(id string, at int64) bool {
	erasedUntil := ErasedUntilIn(m)
	return func(id string, at int64) bool {
		_, erased := erasedUntil(id, at)
		return erased
	}
}

// ErasedUntilIn is like [ErasedIn]. Its function also returns the time up to which events are
// refused. Neither function is safe for concurrent use.
func ErasedUntilIn(m *footfallv1.CheckpointMeta) func(id string, at int64) (until int64, erased bool) {
	t := &tombstones{}
	t.restore(m)
	return t.erasedUntil
}
