// Package resync brings a shard's audiences, and the lists of their receivers, back in line after
// the store has gone back in time or was rebuilt. Receivers then know transitions that the store
// does not, and nobody can tell which. Every recovery takes the same steps:
//
//	Requested ─► Restoring ─► Applying ─► Scoring ─► Deciding ─► Ending ─► Idle
//
// Each [Phase] describes its step. The package guarantees:
//
//  1. Sequences jump, so that none that was used before the loss is used again.
//  2. A checkpoint has the resynchronisation before its first transition is decided or sent. The
//     next owner continues an unfinished one.
//  3. All its transitions have the cause resync, except for the exits of erased customers.
//  4. Its last transition follows an entry for every member.
package resync

import (
	"context"
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// Phase is a step of a resynchronisation.
type Phase uint8

// The phases, in order.
const (
	// Idle means that no resynchronisation is under way.
	Idle Phase = iota
	// Requested waits until the shard has folded its log.
	Requested
	// Restoring writes a checkpoint, and copies the warehouse's newer transitions to the store.
	Restoring
	// Applying changes the memberships by these transitions.
	Applying
	// Scoring waits for the scores of all customers and for the shop's first fit. Without them,
	// members would leave and return.
	Scoring
	// Deciding compares all customers with the rules, and repeats their memberships.
	Deciding
	// Ending writes a checkpoint, and then commits the last transition.
	Ending
)

// State is the resynchronisation of one shard. The zero State has none.
type State struct {
	// Phase is advanced by the shard, unless a method says otherwise.
	Phase Phase

	stored *footfallv1.Resync
	// newest is the time of the newest event in the checkpoint, 0 if it has none.
	newest int64
}

// Load returns the state in a checkpoint's metadata, which may be nil.
func Load(m *footfallv1.CheckpointMeta) State {
	s := State{stored: proto.CloneOf(m.GetResync()), newest: m.GetNewestEvent()}
	if s.stored != nil && !s.stored.GetDone() {
		s.Phase = Requested
	}
	return s
}

// Stored returns a copy of the state for a checkpoint; nil if there never was a resynchronisation.
func (s *State) Stored() *footfallv1.Resync { return proto.CloneOf(s.stored) }

// Running reports whether a resynchronisation is under way.
func (s *State) Running() bool { return s.Phase != Idle }

// First returns the sequence of the first transition of the last resynchronisation; 0 if none has
// begun.
func (s *State) First() uint64 { return s.stored.GetFirst() }

// Request asks for a new resynchronisation, which takes over the work of an unfinished one.
func (s *State) Request() {
	if !s.Running() {
		s.stored = &footfallv1.Resync{ActiveSince: math.MaxInt64, LostUntil: s.stored.GetLostUntil()}
	}
	s.Phase, s.stored.First = Requested, 0
	s.includeActive(s.newest)
}

// includeActive assumes unknown entries of the customers who were active shortly before an event's
// time, or later.
func (s *State) includeActive(event int64) {
	if event > 0 {
		s.stored.ActiveSince = min(s.stored.GetActiveSince(), event-audiences.RecentPeriod.Milliseconds())
	}
}

// Position is how far a shard has got when it becomes active.
type Position struct {
	// Applied is the sequence of the last transition in the store. Used is the highest sequence that
	// was used, as far as it is known.
	Applied, Used uint64
	// Newest is the time of the newest event, in Unix milliseconds.
	Newest int64
}

// Begin enters the phase Restoring, for a requested or an interrupted resynchronisation.
//
// The first sequence is the time in Unix microseconds. That is above every earlier sequence, also
// unknown ones and other shards' sequences, because no shard decides a million transitions a second.
func (s *State) Begin(at Position, destinations []string, now time.Time) {
	r := s.stored
	if r.GetFirst() == 0 {
		if !r.GetRestoring() {
			r.Restoring, r.Known = true, at.Applied
		}
		r.First, r.Destinations = max(uint64(now.UnixMicro()), at.Applied+1, at.Used+1), destinations
		s.includeActive(at.Newest)
	}
	s.Phase = Restoring
}

// Applied records that the memberships contain all transitions up to a sequence. last says that
// this one ends a resynchronisation.
func (s *State) Applied(sequence uint64, last bool) {
	if !s.Running() || s.First() == 0 || sequence+1 < s.First() {
		return
	}
	if s.stored.Restoring = false; last {
		s.Phase, s.stored.Done = Idle, true
	}
}

// MayBeListed reports whether receivers may have entries of a customer that the shard does not
// know. lastEvent is in Unix milliseconds.
func (s *State) MayBeListed(lastEvent int64) bool { return lastEvent >= s.stored.GetActiveSince() }

// Covers reports whether receivers may have had a transition before, so that its cause is resync.
// That also holds if the customer's last event may be a lost one that was published again.
func (s *State) Covers(cause audiences.Cause, lastEvent int64, now time.Time) bool {
	lost := s.stored.GetLostUntil()
	resent := cause >= audiences.Correction && lastEvent > 0 && lastEvent <= lost && now.Sub(time.UnixMilli(lost)) < audiences.RecentPeriod
	return cause != audiences.Erase && (s.Running() || resent)
}

// Last returns the transition that ends the resynchronisation.
func (s *State) Last(shard, shards int, sequence uint64, now time.Time) *footfallv1.Transition {
	return &footfallv1.Transition{
		Id: audiences.NewTransitionID(), Change: audiences.Resynced, Cause: audiences.Resync.String(), Time: timestamppb.New(now),
		AsOf: timestamppb.New(now), Shard: uint32(shard), Sequence: sequence,
		Resync: &footfallv1.ResyncScope{Shards: uint32(shards), FirstSequence: s.First()},
	}
}

// Checkpoints is the part of the checkpoint store that [Mark] uses.
type Checkpoints interface {
	store.CheckpointReader
	store.CheckpointWriter
}

// Mark makes the next owners of all shards resynchronise. Commands that rebuild or restore a store
// call it while no node runs; calling it again is safe. lostUntil is the time up to which events may
// have been lost, or zero if none were.
func Mark(ctx context.Context, in Checkpoints, shards int, lostUntil time.Time) error {
	for shard := range shards {
		if err := markShard(ctx, in, shard, lostUntil); err != nil {
			return fmt.Errorf("shard %d could not be marked for resynchronisation: %w", shard, err)
		}
	}
	return nil
}

func markShard(ctx context.Context, in Checkpoints, shard int, lostUntil time.Time) error {
	epoch, err := in.Acquire(ctx, shard, "resync")
	if err != nil {
		return err
	}
	m, err := in.Load(ctx, shard, epoch)
	if err != nil {
		return err
	}
	if m == nil {
		m = &footfallv1.CheckpointMeta{}
	}
	s := Load(m)
	if s.Request(); !lostUntil.IsZero() { // any customer may have had a lost event
		s.stored.ActiveSince, s.stored.LostUntil = 0, lostUntil.UnixMilli()
	}
	m.Resync = s.stored
	return in.Checkpoint(ctx, &messages.Checkpoint{Shard: shard, Epoch: epoch, Meta: m, Release: true})
}
