package fold

import (
	"encoding/binary"
	"slices"
	"strings"

	"footfall/messages/footfallv1"
)

// maxProducers is the maximum number of producers that a shard tracks. Beyond it, the least
// recently active one is evicted.
const maxProducers = 1024

// producers tracks the sequence numbers that have arrived from each producer. It is part of the
// fold's state.
type producers struct {
	byName map[string]*producer
	// order is a logical clock: the producer with the smallest last is the least recently active.
	order uint64
	// recent caches the last producer, which often sends many events in a row.
	recent *producer
}

type producer struct {
	name     string
	sequence uint64
	last     uint64
	// seen has a bit for each of the sequenceWindow sequences up to the highest one: sequence
	// modulo sequenceWindow.
	seen [sequenceWindow / 64]uint64
}

// sequenceWindow is how far a sequence may be behind the highest one and still be checked.
const sequenceWindow = 1024

// arrival classifies a sequence relative to the previous ones.
type arrival uint8

const (
	arrivedNew arrival = iota
	arrivedAgain
	// arrivedLate means that the sequence is too old to check.
	arrivedLate
)

// record records a sequence. Producers may send sequences out of order: an outbox, for example,
// numbers its rows before they commit.
func (e *producer) record(sequence uint64) arrival {
	word, bit := sequence%sequenceWindow/64, uint64(1)<<(sequence%64)
	switch {
	case sequence > e.sequence:
		e.skip(e.sequence+1, sequence)
		e.sequence = sequence
	case e.sequence-sequence >= sequenceWindow:
		return arrivedLate
	case e.seen[word]&bit != 0:
		return arrivedAgain
	}
	e.seen[word] |= bit
	return arrivedNew
}

// skip clears the bits of the sequences in [from, to], before the window advances to to.
func (e *producer) skip(from, to uint64) {
	if to-from >= sequenceWindow {
		e.seen = [sequenceWindow / 64]uint64{}
		return
	}
	for from <= to { // the bit of to still describes a sequence that leaves the window
		n := min(64-from%64, to+1-from)
		e.seen[from%sequenceWindow/64] &^= (1<<n - 1) << (from % 64)
		from += n
	}
}

func newProducers() producers { return producers{byName: map[string]*producer{}} }

// record records a sequence of a producer.
func (p *producers) record(name string, sequence uint64) arrival {
	e := p.recent
	if e == nil || e.name != name {
		e = p.byName[name]
	}
	if e == nil {
		if len(p.byName) >= maxProducers {
			p.evictOldest()
		}
		e = &producer{name: strings.Clone(name)}
		p.byName[e.name] = e
	}
	p.recent = e
	a := e.record(sequence)
	if a == arrivedNew {
		p.order++
		e.last = p.order
	}
	return a
}

func (p *producers) evictOldest() {
	var oldest *producer
	for _, e := range p.byName {
		if oldest == nil || e.last < oldest.last {
			oldest = e
		}
	}
	delete(p.byName, oldest.name)
}

// marks lists the producers, least recently seen first.
func (p *producers) marks() []*footfallv1.ProducerMark {
	all := make([]*producer, 0, len(p.byName))
	for _, e := range p.byName {
		all = append(all, e)
	}
	slices.SortFunc(all, func(a, b *producer) int { return int(int64(a.last) - int64(b.last)) })
	out := make([]*footfallv1.ProducerMark, len(all))
	for i, e := range all {
		out[i] = &footfallv1.ProducerMark{Producer: e.name, Sequence: e.sequence}
		for _, w := range e.seen {
			out[i].Seen = binary.LittleEndian.AppendUint64(out[i].Seen, w)
		}
	}
	return out
}

func restoreProducers(marks []*footfallv1.ProducerMark) producers {
	p := newProducers()
	for _, m := range marks {
		p.order++
		e := &producer{name: m.GetProducer(), sequence: m.GetSequence(), last: p.order}
		for i := range e.seen {
			if b := m.GetSeen(); len(b) >= 8*(i+1) {
				e.seen[i] = binary.LittleEndian.Uint64(b[8*i:])
			}
		}
		p.byName[e.name] = e
	}
	return p
}
