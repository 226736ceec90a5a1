package residents

import (
	"encoding/binary"

	"footfall/actors/audiences"
	"footfall/actors/fold"
	"footfall/behavior"
)

// Cell holds the bytes of one customer; [Table] shows the layout. A cell and its parts are valid
// until the next call that changes the table.
type Cell []byte

const cellHeader = 24

// Flags are the flags of a cell.
type Flags byte

// The flags of a cell.
const (
	flagLive Flags = 1 << iota
	// Used is set if the customer was used since the eviction clock last passed.
	Used
	// Changed is set if the customer has changed since the last checkpoint began.
	Changed
	// InCheckpoint is set while a checkpoint with the customer is being written.
	InCheckpoint
	// Unscored is set while the newest state waits to be scored.
	Unscored
	// Scoring is set while a request with the customer's features is at the scorer.
	Scoring
	// Deciding is set while the customer's transitions are being committed.
	Deciding
	// Compared is set once the customer was compared with the current audience rules.
	Compared
)

// Pinned are the flags that prevent eviction.
const Pinned = Changed | InCheckpoint | Scoring | Deciding

func (c Cell) capacity() int  { return int(binary.LittleEndian.Uint32(c)) }
func (c Cell) idLen() int     { return int(binary.LittleEndian.Uint16(c[4:])) }
func (c Cell) scoresLen() int { return int(c[7]) * fold.ScoreBytes }

// RecordLen returns the length of the record.
func (c Cell) RecordLen() int { return int(binary.LittleEndian.Uint32(c[8:])) }
func (c Cell) slot() uint32   { return binary.LittleEndian.Uint32(c[12:]) }

// Has reports whether any of the flags is set.
func (c Cell) Has(flags Flags) bool { return Flags(c[6])&flags != 0 }

// Set sets flags.
func (c Cell) Set(flags Flags) { c[6] |= byte(flags) }

// Unset clears flags.
func (c Cell) Unset(flags Flags) { c[6] &^= byte(flags) }

// ID returns the customer's ID, as a part of the cell.
func (c Cell) ID() []byte { return c[cellHeader : cellHeader+c.idLen()] }

// Scores returns the encoded scores, as a part of the cell.
func (c Cell) Scores() []byte {
	at := cellHeader + c.idLen()
	return c[at : at+c.scoresLen()]
}

// Memberships returns the packed memberships, as a part of the cell.
func (c Cell) Memberships() audiences.State {
	at := cellHeader + c.idLen() + c.scoresLen()
	return audiences.State(c[at : at+c.MembershipsLen()])
}

// MembershipsLen returns the length of the packed memberships.
func (c Cell) MembershipsLen() int { return int(c[16]) | int(c[17])<<8 | int(c[18])<<16 }

// Cause returns why the customer waits for a decision; [audiences.NoCause] if it does not.
func (c Cell) Cause() audiences.Cause { return audiences.Cause(c[19] & 7) }

// SetCause sets the value of Cause.
func (c Cell) SetCause(v audiences.Cause) { c[19] = c[19]&^7 | byte(v) }

// PreviousCause returns the cause of the last decision, if its transitions are being committed or
// if newer scores are still to come.
func (c Cell) PreviousCause() audiences.Cause { return audiences.Cause(c[19] >> 3 & 7) }

// SetPreviousCause sets the value of PreviousCause.
func (c Cell) SetPreviousCause(v audiences.Cause) { c[19] = c[19]&^(7<<3) | byte(v)<<3 }

// The bits above the causes.
const (
	bitLive         = 1 << 6
	bitAwaitsScores = 1 << 7
)

func (c Cell) setBit(bit byte, on bool) {
	if c[19] &^= bit; on {
		c[19] |= bit
	}
}

// LiveChange reports whether the customer is Unscored because of a live event.
func (c Cell) LiveChange() bool { return c[19]&bitLive != 0 }

// SetLiveChange sets the value of LiveChange.
func (c Cell) SetLiveChange(on bool) { c.setBit(bitLive, on) }

// AwaitsScores reports whether Cause only remains for the rules that read scores.
func (c Cell) AwaitsScores() bool { return c[19]&bitAwaitsScores != 0 }

// SetAwaitsScores sets the value of AwaitsScores.
func (c Cell) SetAwaitsScores(on bool) { c.setBit(bitAwaitsScores, on) }

// Due returns the customer's earliest pending due time in Unix seconds, or 0 if none is known.
func (c Cell) Due() uint32 { return binary.LittleEndian.Uint32(c[20:]) }

// SetDue sets the value of Due.
func (c Cell) SetDue(v uint32) { binary.LittleEndian.PutUint32(c[20:], v) }

// need returns the cell's size without its spare bytes.
func (c Cell) need() int { return c.recordStart() + c.RecordLen() }

func (c Cell) recordStart() int {
	return cellHeader + c.idLen() + c.scoresLen() + c.MembershipsLen()
}

// Record returns the folded state; the spare bytes of the cell are its capacity.
func (c Cell) Record() behavior.Record {
	at := c.recordStart()
	return behavior.Record(c[at : at+c.RecordLen() : c.capacity()])
}

// Value returns the customer's value, in the memory of the cell.
func (c Cell) Value() fold.Value {
	return fold.Value{Scores: c.Scores(), Memberships: c.Memberships(), Record: c.Record()}
}
