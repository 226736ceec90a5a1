package fold

import (
	"encoding/binary"
	"slices"
	"strings"

	"footfall/messages/footfallv1"
)

// maxProducers bounds the producers that a shard remembers. Beyond it the shard forgets the one that has been silent for longest.
const maxProducers = 1024

// producers knows which sequence numbers of each producer have come. It is part of the fold's state.
type producers struct {
	byName map[string]*producer
	// order counts advances: the smallest last is the producer silent for longest.
	order uint64
	// recent avoids a look-up while one producer sends many events in a row.
	recent *producer
}

type producer struct {
	name     string
	sequence uint64
	last     uint64
	// seen has a bit for each of the lateSequences sequences up to the highest one: sequence modulo lateSequences.
	seen [lateSequences / 64]uint64
}

// lateSequences is how far behind the highest one a sequence may come and still be recognised.
const lateSequences = 1024

// arrival says how a sequence relates to those before it.
type arrival uint8

const (
	arrivedNew arrival = iota
	arrivedAgain
	// arrivedLate: the sequence is too low to know whether it came before.
	arrivedLate
)

// arrive records a sequence. Programs may send them out of order: an outbox, for example, numbers its rows before they commit.
func (e *producer) arrive(sequence uint64) arrival {
	word, bit := sequence%lateSequences/64, uint64(1)<<(sequence%64)
	switch {
	case sequence > e.sequence:
		e.skip(e.sequence+1, sequence)
		e.sequence = sequence
	case e.sequence-sequence >= lateSequences:
		return arrivedLate
	case e.seen[word]&bit != 0:
		return arrivedAgain
	}
	e.seen[word] |= bit
	return arrivedNew
}

// skip clears the bits of the sequences from one up to, but not including, another.
func (e *producer) skip(from, to uint64) {
	if to-from >= lateSequences {
		e.seen = [lateSequences / 64]uint64{}
		return
	}
	for from <= to { // the bit of the last one belongs to a sequence that is too old now
		n := min(64-from%64, to+1-from)
		e.seen[from%lateSequences/64] &^= (1<<n - 1) << (from % 64)
		from += n
	}
}

func newProducers() producers { return producers{byName: map[string]*producer{}} }

// arrive records a sequence of a producer.
func (p *producers) arrive(name string, sequence uint64) arrival {
	e := p.recent
	if e == nil || e.name != name {
		e = p.byName[name]
	}
	if e == nil {
		if len(p.byName) >= maxProducers {
			p.forget()
		}
		e = &producer{name: strings.Clone(name)}
		p.byName[e.name] = e
	}
	p.recent = e
	a := e.arrive(sequence)
	if a == arrivedNew {
		p.order++
		e.last = p.order
	}
	return a
}

func (p *producers) forget() {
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
