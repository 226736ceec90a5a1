package campaigns

import (
	"context"
	"errors"
	"slices"

	"footfall/actors"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// The methods of this file are for the delivery of transitions.

// The reasons for suppressing a send that are not the name of a group.
const (
	reasonEnded  = "campaign_ended"
	reasonErased = "erased"
)

// Load reads the definitions unless they were read before. Until then, Replaces and Withholds may
// be wrong.
func (s *Service) Load(ctx context.Context) error {
	if s.known.Load() != nil {
		return nil
	}
	return s.Sync(ctx)
}

// Replaces reports whether a destination must not get an audience's entry, because a campaign for
// entrants takes the entry and sends to that destination itself.
func (s *Service) Replaces(destination string, t *footfallv1.Transition) bool {
	return slices.ContainsFunc(s.definitions().byRoute[route{t.GetAudience(), destination}], func(c campaign) bool {
		return c.GetParticipants() == Entrants && c.isEntry(t) && c.covers(t, c.GetEnds().AsTime().UnixMilli())
	})
}

// Withholds reports whether a destination must not get an audience's ordinary transition, because
// the customer is in a group of a campaign for them. After an error the caller retries.
func (s *Service) Withholds(ctx context.Context, destination string, t *footfallv1.Transition) (bool, error) {
	var a *actors.Answer
	for _, c := range s.definitions().byRoute[route{t.GetAudience(), destination}] {
		if c.GetHoldout() == 0 || !c.covers(t, c.windowEnd(c.GetEnds().AsTime().UnixMilli())) {
			continue
		}
		if a == nil {
			var err error
			a, err = s.o.Host.Ask(ctx, t.GetRecordId())
			if _, unknown := errors.AsType[*actors.NotFoundError](err); unknown {
				return false, nil
			}
			if err != nil {
				return false, err
			}
		}
		if c.withholds(t, a.Record) {
			return true, nil
		}
	}
	return false, nil
}

// Check returns why a campaign's transition must not be sent now: campaign_ended, no_consent,
// merged, frequency_cap or erased. It returns "" if it may be sent. After an error the caller retries.
func (s *Service) Check(ctx context.Context, t *footfallv1.Transition) (reason string, err error) {
	c, ok := s.definitions().byName[t.GetCampaign()]
	if !ok { // the shard's previous owner may have known it first
		if err := s.Sync(ctx); err != nil {
			return "", err
		}
		c, ok = s.definitions().byName[t.GetCampaign()]
	}
	if !ok || c.stored.GetStopped() != 0 {
		return reasonEnded, nil
	}
	a, err := s.o.Host.Ask(ctx, t.GetRecordId())
	if _, unknown := errors.AsType[*actors.NotFoundError](err); unknown {
		return reasonErased, nil
	}
	switch {
	case err != nil:
		return "", err
	case a.Redirect != "" || a.Record.Group(t.GetCampaign()) == behavior.Merged:
		return behavior.Merged.String(), nil
	case !c.runsAt(a.AsOf):
		return reasonEnded, nil
	case a.Record.Group(c.GetName()) != behavior.Treated: // a new customer has the ID
		return reasonErased, nil
	case !c.hasConsent(a.Record, a.AsOf):
		return behavior.NoConsent.String(), nil
	case c.exceedsCap(a.Record, s.definitions().limit, a.AsOf):
		return behavior.Capped.String(), nil
	}
	return "", nil
}

// WasReceived reports whether the customer is known to have received the campaign of a transition.
func (s *Service) WasReceived(ctx context.Context, t *footfallv1.Transition) bool {
	a, err := s.o.Host.Ask(ctx, t.GetRecordId())
	return err == nil && a.Record.Received(t.GetCampaign())
}

// Received appends campaign_received for a campaign's transition that a destination has accepted.
// It is safe to repeat.
func (s *Service) Received(ctx context.Context, t *footfallv1.Transition) error {
	shard := int(t.GetShard())
	m, err := s.o.Host.Moment(shard)
	c, ok := s.definitions().byName[t.GetCampaign()]
	if err != nil || !ok {
		return err
	}
	return s.o.Host.Append(ctx, shard, []*footfallv1.Event{c.receipt(t.GetRecordId(), max(m.Time, t.GetAsOf().AsTime().UnixMilli()))})
}
