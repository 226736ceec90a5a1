package delivery

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"footfall/actors"
	"footfall/actors/audiences"
	"footfall/messages/footfallv1"
)

// Customers provides the current state of the customers of this node's shards. *actors.Host
// implements it.
type Customers interface {
	Ask(ctx context.Context, customerID string) (*actors.Answer, error)
	Erasures(shard int, ids []string) ([]uint64, error)
	AwaitResync(ctx context.Context, shard int) (*footfallv1.Resync, error)
}

// suppression is the reason why an entry is not sent.
type suppression string

const (
	// noConsent: the customer's consent to the destination's purpose is missing, refused or
	// expired.
	noConsent suppression = "no_consent"
	// erased: the customer was erased after the entry.
	erased suppression = "erased"
	// merged: the consent now belongs to another ID of the person, which has entries of its own.
	merged suppression = "merged"
	// noAddress: the customer has no e-mail address, which a mail tool needs.
	noAddress suppression = "no_address"
	// ignored: the mail tool does not know the address, or has it in the list already.
	ignored suppression = "ignored"
)

var suppressions = []suppression{noConsent, erased, merged, noAddress, ignored, campaignEnded, frequencyCap, inCampaign}

func (s suppression) Error() string { return "the entry is suppressed: " + string(s) }

// errUndecided delays an entry whose consent was withdrawn until the shard has decided the exit. If
// the customer consents again before that, there is no exit and no second entry.
var errUndecided = errors.New("the shard has not yet decided the withdrawal of the consent")

func isEntry(t *footfallv1.Transition) bool { return t.GetChange() == audiences.Entered }

// membershipOf returns the sequence of the entry that began a transition's membership.
func membershipOf(t *footfallv1.Transition) uint64 {
	if isEntry(t) && t.GetRouting().GetPurpose() == "" && !t.GetRouting().GetRepeat() {
		return t.GetSequence()
	}
	return t.GetRouting().GetEntry()
}

// findErased reports for each transition of a shard whether its customer has been erased.
func findErased(customers Customers, shard int, all ...*footfallv1.Transition) ([]bool, error) {
	if len(all) == 0 {
		return nil, nil
	}
	ids := make([]string, len(all))
	for i, t := range all {
		ids[i] = t.GetRecordId()
	}
	marks, err := customers.Erasures(shard, ids)
	if err != nil {
		return nil, err
	}
	out := make([]bool, len(all))
	for i, t := range all {
		out[i] = marks[i] != t.GetRouting().GetErasure() || t.GetCause() == audiences.Erase.String()
	}
	return out, nil
}

// publicForm returns a stored transition as it may leave the node. For an erased customer it keeps
// only the IDs that the receiver has to forget.
func publicForm(t *footfallv1.Transition, isErased bool) *footfallv1.Transition {
	if isErased {
		return &footfallv1.Transition{
			Id: t.GetId(), Audience: t.GetAudience(), CustomerId: t.GetCustomerId(), RecordId: t.GetRecordId(), Change: t.GetChange(),
			Cause: audiences.Erase.String(), Time: t.GetTime(), AsOf: t.GetAsOf(), Shard: t.GetShard(),
			Offset: t.GetOffset(), Sequence: t.GetSequence(), Missed: t.GetMissed(),
		}
	}
	if t.GetRouting() != nil {
		t = proto.CloneOf(t)
		t.Routing = nil
	}
	return t
}

// screenFeed returns the transitions of a shard that a live feed may show.
func screenFeed(customers Customers, shard int, all []*footfallv1.Transition) ([]*footfallv1.Transition, error) {
	isErased, err := findErased(customers, shard, all...)
	if err != nil {
		return nil, err
	}
	var out []*footfallv1.Transition
	for i, t := range all {
		if t.GetRouting().GetPurpose() == "" && t.GetCampaign() == "" && (!isErased[i] || !isEntry(t)) {
			out = append(out, publicForm(t, isErased[i]))
		}
	}
	return out, nil
}

// screen checks a transition against the customer's current state, right before each call. It
// returns the transition to send, a [suppression], or an error after which the caller retries.
func (w *worker) screen(ctx context.Context, t *footfallv1.Transition) (*footfallv1.Transition, error) {
	checkErr := w.checkCampaign(ctx, t)
	if w.d.Purpose != "" && isEntry(t) && checkErr == nil {
		checkErr = w.checkConsent(ctx, t)
	}
	isErased, err := findErased(w.d.customers, w.log.shard, t)
	switch {
	case err != nil:
		return nil, err
	case isErased[0] && isEntry(t):
		return nil, erased
	case checkErr != nil && !isErased[0]:
		return nil, checkErr
	}
	return publicForm(t, isErased[0]), nil
}

// checkConsent returns nil if the customer of an entry consents to the destination's purpose now.
func (w *worker) checkConsent(ctx context.Context, t *footfallv1.Transition) error {
	a, err := w.d.customers.Ask(ctx, t.GetRecordId())
	if _, unknown := errors.AsType[*actors.NotFoundError](err); unknown {
		return noConsent
	}
	if err != nil {
		return err
	}
	if a.Redirect != "" {
		return merged
	}
	if granted, _ := a.Record.Consent(w.d.Purpose, a.AsOf); granted {
		return nil
	}
	for _, m := range a.Audiences {
		if m.Name == t.GetAudience() && m.Entry == membershipOf(t) && !slices.Contains(m.WithoutConsent, w.d.Purpose) {
			return errUndecided
		}
	}
	return noConsent
}

// maxSuppressed bounds Delivery.suppressed. Beyond it, the exit of a suppressed entry is sent.
const maxSuppressed = 10_000

// suppress finishes an entry without sending it. If the destination cannot have received the entry
// earlier, the position records it, so that its exit is not sent either. The exit of an erased
// customer is always sent: it is the notice to forget the customer.
func (w *worker) suppress(t *footfallv1.Transition, reason suppression) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.position
	delete(w.pending, t.GetSequence())
	w.written = false
	if !isEntry(t) { // an exit that the destination cannot use
		return
	}
	w.countSuppressed(reason)
	maybeSent := t.GetSequence() <= p.GetMaybeSent() || t.GetCause() == audiences.Resync.String()
	if (reason == noConsent || reason == merged || reason == inCampaign) && t.GetCampaign() == "" && !maybeSent && len(p.GetSuppressed()) < maxSuppressed {
		p.Suppressed = append(p.Suppressed, &footfallv1.SuppressedEntry{Sequence: t.GetSequence(), Membership: membershipOf(t)})
	}
}

// countSuppressed counts a suppressed entry. The caller holds the lock.
func (w *worker) countSuppressed(reason suppression) {
	if w.position.SuppressedCounts == nil {
		w.position.SuppressedCounts = map[string]uint64{}
	}
	w.position.SuppressedCounts[string(reason)]++
	w.written = false
	w.d.metrics.suppressed.WithLabelValues(w.d.Name, string(reason)).Inc()
}

// skipSuppressed finishes a transition if it is a recorded suppressed entry, which comes again in a
// replay, or the exit of one, or if a resynchronisation has replaced it. It reports whether it did.
func (w *worker) skipSuppressed(t *footfallv1.Transition) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	sequence := t.GetSequence()
	if w.log.isSuperseded(t) {
		delete(w.pending, sequence)
		w.written = false
		return true
	}
	for _, s := range w.position.GetSuppressed() {
		if s.GetSequence() <= w.log.beforeResync() {
			continue
		}
		if !isEntry(t) && s.GetExit() == 0 && s.GetMembership() == membershipOf(t) && s.GetSequence() < sequence {
			s.Exit = sequence
		}
		if s.GetSequence() == sequence || s.GetExit() == sequence {
			delete(w.pending, sequence)
			w.written = false
			return true
		}
	}
	return false
}

// markMaybeSent records that the destination may have received the transitions up to a sequence.
// The caller holds the lock.
func (w *worker) markMaybeSent(sequence uint64) {
	if sequence > w.position.GetMaybeSent() {
		w.position.MaybeSent, w.written = sequence, false
	}
}

// setIdle records whether the worker makes no calls. A new owner that finds a position that is not
// idle must assume that any transition may have been sent. The caller holds the lock.
func (w *worker) setIdle(idle bool) {
	if w.d.Purpose == "" && idle || w.position == nil || w.position.GetIdle() == idle {
		return
	}
	w.position.Idle, w.written = idle, false
	w.stored = w.stored && idle // no call starts before the store knows
}
