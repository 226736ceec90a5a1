package delivery

import (
	"context"
	"errors"
	"slices"

	"github.com/cenkalti/backoff/v5"

	"footfall/messages/footfallv1"
)

// Campaigns decides about the transitions by which campaigns send customers. *campaigns.Service
// implements it.
type Campaigns interface {
	// Load reads the definitions unless they were read before.
	Load(ctx context.Context) error
	// Replaces reports whether a campaign sends to a destination instead of an audience's entry.
	Replaces(destination string, t *footfallv1.Transition) bool
	// Withholds reports whether a destination must not get an ordinary transition, because its
	// customer is in a group of a campaign.
	Withholds(ctx context.Context, destination string, t *footfallv1.Transition) (bool, error)
	// Check returns the reason for suppressing a campaign's transition, or "".
	Check(ctx context.Context, t *footfallv1.Transition) (reason string, err error)
	// WasReceived reports whether the customer has received the campaign of a transition.
	WasReceived(ctx context.Context, t *footfallv1.Transition) bool
	// Received records that a destination has accepted a campaign's transition.
	Received(ctx context.Context, t *footfallv1.Transition) error
}

// The reasons for which campaigns suppress transitions.
const (
	campaignEnded suppression = "campaign_ended"
	frequencyCap  suppression = "frequency_cap"
	// inCampaign: the transition is an ordinary one, and would disturb the groups of a campaign.
	inCampaign suppression = "in_campaign"
)

// SetCampaigns connects the service to the campaigns. Call it before Run.
func (s *Service) SetCampaigns(c Campaigns) {
	s.campaigns = c
	for _, d := range s.destinations {
		d.campaigns = c
	}
}

// loadCampaigns makes sure that the campaigns are known before the first entry is selected.
func (s *Service) loadCampaigns(ctx context.Context) error {
	if s.campaigns == nil {
		return nil
	}
	return s.campaigns.Load(ctx)
}

// Purpose returns the purpose of a destination, and whether the destination exists.
func (s *Service) Purpose(name string) (purpose string, ok bool) {
	d, err := s.find(name)
	if err != nil {
		return "", false
	}
	return d.Purpose, true
}

// ListedAudience returns the audience whose members a destination keeps in the list of a mail tool;
// "" if there is none.
func (s *Service) ListedAudience(name string) string {
	d, err := s.find(name)
	if err != nil || !tools[d.Tool].keepsList || len(d.Audiences) == 0 || d.getsOnlyCampaigns() {
		return ""
	}
	return d.Audiences[0]
}

// Follows reports whether a destination gets the transitions that a shard of this node stores from
// now on.
func (s *Service) Follows(name string, shard int) bool {
	s.mu.Lock()
	t := s.terms[shard]
	s.mu.Unlock()
	return t != nil && slices.ContainsFunc(t.all(), func(w *worker) bool { return w.d.Name == name && w.isLocated() })
}

// isReplaced reports whether a campaign sends to the destination instead of a transition.
func (d *destination) isReplaced(t *footfallv1.Transition) bool {
	return d.campaigns != nil && d.campaigns.Replaces(d.Name, t)
}

// checkCampaign returns nil if the campaigns allow a transition to be sent now.
func (w *worker) checkCampaign(ctx context.Context, t *footfallv1.Transition) error {
	if w.d.campaigns == nil {
		return nil
	}
	if t.GetCampaign() == "" {
		withheld, err := w.d.campaigns.Withholds(ctx, w.d.Name, t)
		if withheld {
			return inCampaign
		}
		return err
	}
	reason, err := w.d.campaigns.Check(ctx, t)
	if err == nil && reason != "" {
		return suppression(reason)
	}
	return err
}

// skipCampaign finishes a campaign's transition that needs no call, and reports whether it did. So
// the rest of a stopped campaign does not wait for the destination's limits, and a crash repeats only
// the calls that were in flight.
func (w *worker) skipCampaign(ctx context.Context, t *footfallv1.Transition) bool {
	if t.GetCampaign() == "" {
		return false
	}
	state := w.d.currentState()
	replayed := state.GetReplay() > 0 && t.GetTime().AsTime().UnixMilli() >= state.GetReplaySinceMs()
	w.mu.Lock()
	maybeSent := t.GetSequence() <= w.position.GetMaybeSent()
	w.mu.Unlock()
	if maybeSent && !replayed && w.d.campaigns.WasReceived(ctx, t) {
		w.markDelivered(t)
		return true
	}
	reason, suppressed := errors.AsType[suppression](w.checkCampaign(ctx, t))
	if suppressed {
		w.suppress(t, reason)
	}
	return suppressed
}

// noteReceived records that the destination has accepted a transition, if a campaign has sent it. It
// retries, and fails only when ctx ends. The next owner then sends the transition again.
func (w *worker) noteReceived(ctx context.Context, t *footfallv1.Transition) error {
	if t.GetCampaign() == "" {
		return nil
	}
	return retry(ctx, backoff.NewConstantBackOff(storeBackoff), func() error { return w.d.campaigns.Received(ctx, t) })
}
