package campaigns

import (
	"crypto/sha256"
	"encoding/base32"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// Cause is the cause of the transitions by which campaigns send customers.
	Cause = "campaign"
	// Type is the campaign_type of their campaign_received events.
	Type = "footfall"

	dayMillis = int64(24 * time.Hour / time.Millisecond)
)

// HeldOut reports whether the campaign with a salt holds a customer ID out. share is from 0 to 1.
func HeldOut(salt, id string, share float64) bool {
	return float64(xxhash.Sum64String(salt+id)>>11)/(1<<53) < share
}

// campaign is a stored campaign. It is immutable.
type campaign struct {
	*footfallv1.Campaign
	stored *footfallv1.StoredCampaign
}

// runsAt reports whether the campaign runs at a time of the shop, in Unix milliseconds.
func (c campaign) runsAt(at int64) bool {
	return c.stored.GetStopped() == 0 && at < c.GetEnds().AsTime().UnixMilli()
}

func (c campaign) hasConsent(rec behavior.Record, at int64) bool {
	granted, _ := rec.Consent(c.GetPurpose(), at)
	return granted || c.GetPurpose() == ""
}

// decide returns the group of a customer who has no final one. Consent and cap come before the
// split, so that both groups are drawn from the same customers.
func (c campaign) decide(id string, rec behavior.Record, limit *footfallv1.FrequencyCap, at int64) behavior.Group {
	switch {
	case !c.hasConsent(rec, at):
		return behavior.NoConsent
	case reachesCap(rec, limit, at, true):
		return behavior.Capped
	case HeldOut(c.stored.GetSalt(), id, c.GetHoldout()):
		return behavior.HeldOut
	default:
		return behavior.Treated
	}
}

// reachesCap reports whether another campaign would exceed the cap at a time. It counts the received
// campaigns and, with assigned, the campaigns that have held the customer out or not sent it yet.
func reachesCap(rec behavior.Record, limit *footfallv1.FrequencyCap, at int64, assigned bool) bool {
	if limit.GetCampaigns() == 0 {
		return false
	}
	since, count, counted := at-int64(limit.GetDays())*dayMillis, uint32(0), map[string]bool{}
	for a := range rec.Assignments {
		if assigned && a.Group.Final() && a.Time > since && !counted[a.Campaign] {
			count, counted[a.Campaign] = count+1, true
		}
	}
	for received := range rec.Campaigns {
		if received.Received > since && !counted[received.ID] {
			count++
		}
	}
	return count >= limit.GetCampaigns()
}

// exceedsCap reports whether sending a treated customer at a time would exceed the cap, because the
// send has waited, or other IDs of the person have received campaigns. An assignment from before
// the cap's period no longer reserves a place, so later assignments come first.
func (c campaign) exceedsCap(rec behavior.Record, limit *footfallv1.FrequencyCap, at int64) bool {
	late := c.assignedAt(rec) <= at-int64(limit.GetDays())*dayMillis
	return !rec.Received(c.GetName()) && reachesCap(rec, limit, at, late)
}

// awaitsSend reports whether a customer is treated, and has not received the campaign.
func (c campaign) awaitsSend(rec behavior.Record) bool {
	return rec.Group(c.GetName()) == behavior.Treated && !rec.Received(c.GetName())
}

// isEntry reports whether a transition brings a customer into a campaign for entrants. Imports,
// changed rules and resynchronisations do not: they would address everybody at once.
func (c campaign) isEntry(t *footfallv1.Transition) bool {
	switch t.GetCause() {
	case audiences.Event.String(), audiences.Time.String(), audiences.Merge.String(), audiences.Correction.String():
	default:
		return false
	}
	return t.GetAudience() == c.GetAudience() && t.GetChange() == audiences.Entered && t.GetPreviousCustomerId() == "" &&
		t.GetRouting().GetPurpose() == "" && !t.GetRouting().GetRestored() && t.GetTime().AsTime().UnixMilli() >= c.stored.GetCreated()
}

// assignedAt returns the time of a customer's first final group; 0 without one.
func (c campaign) assignedAt(rec behavior.Record) int64 {
	for a := range rec.Assignments {
		if a.Campaign == c.GetName() && a.Group.Final() {
			return a.Time
		}
	}
	return 0
}

// windowEnd returns when the orders of a customer who was assigned at a time stop counting.
func (c campaign) windowEnd(assigned int64) int64 {
	return assigned + int64(c.GetWindowDays())*dayMillis
}

// covers reports whether a transition was decided after the campaign's start, before its stop, and
// before a time of the shop.
func (c campaign) covers(t *footfallv1.Transition, until int64) bool {
	decided, stopped := t.GetTime().AsTime().UnixMilli(), c.stored.GetStopped()
	if stopped != 0 { // the stop has moved the end of the period
		return decided >= c.stored.GetCreated() && decided <= stopped
	}
	return decided >= c.stored.GetCreated() && t.GetAsOf().AsTime().UnixMilli() < until
}

// withholds reports whether the campaign keeps an ordinary transition of its audience from its
// destination, while the campaign runs or the customer's orders count. Neither group gets new
// entries, so that the groups differ only by the campaign. Exits, merges and resynchronisations
// keep a list right, and are withheld only for held-out entrants, who are in no list.
func (c campaign) withholds(t *footfallv1.Transition, rec behavior.Record) bool {
	group, assigned := rec.Group(c.GetName()), c.assignedAt(rec)
	if !group.Final() || !c.covers(t, max(c.GetEnds().AsTime().UnixMilli(), c.windowEnd(assigned))) {
		return false
	}
	unlisted := c.GetParticipants() == Entrants && group == behavior.HeldOut
	if t.GetChange() != audiences.Entered { // the receiver may have an earlier entry, or another ID's
		return unlisted && t.GetAsOf().AsTime().UnixMilli() > assigned && len(rec.Aliases()) == 0
	}
	return unlisted || t.GetCause() != audiences.Merge.String() && t.GetCause() != audiences.Resync.String()
}

// assignment returns the event that puts a customer into a group.
func (c campaign) assignment(id string, rec behavior.Record, group behavior.Group, at int64) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: messages.CampaignEventPrefix + c.GetName(), CustomerId: id, Time: timestamppb.New(time.UnixMilli(at)),
		Kind: &footfallv1.Event_CampaignAssigned{CampaignAssigned: &footfallv1.CampaignAssigned{
			CampaignId: c.GetName(), Group: group.String(), OtherGroups: rec.FinalGroups(),
		}},
	}
}

// receipt returns the event that says that a customer has received the campaign. With revision 0,
// the first one keeps its time.
func (c campaign) receipt(id string, at int64) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: messages.CampaignEventPrefix + c.GetName(), CustomerId: id, Time: timestamppb.New(time.UnixMilli(at)), Revision: new(uint32(0)),
		Kind: &footfallv1.Event_CampaignReceived{CampaignReceived: &footfallv1.CampaignReceived{
			CampaignId: c.GetName(), CampaignType: Type, Ends: c.GetEnds(),
		}},
	}
}

// transitionID returns the ID of a customer's send. It is the same after a rebuild, so that the
// receiver can skip a second copy.
func (c campaign) transitionID(id string) string {
	sum := sha256.Sum256([]byte(c.stored.GetSalt() + id))
	return base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(sum[:16])
}
