package imports

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/datasets/orders"
	"footfall/messages/footfallv1"
)

// maxLookup is the number of customers that one call may ask for.
const maxLookup = 1000

// finding counts the customers that a note is about, and has the first few.
type finding struct {
	n     int64
	first []string
}

func (f *finding) add(example string) {
	if f.n++; len(f.first) < maxFirst {
		f.first = append(f.first, example)
	}
}

// note adds a sentence to the result unless the finding is empty. Its format gets the count with
// its noun, and the examples.
func (s *sender) note(f *finding, noun, format string) {
	if f.n > int64(len(f.first)) {
		f.first = append(f.first, "…")
	}
	if f.n > 0 {
		s.result.Notes = append(s.result.Notes, fmt.Sprintf(format, plural(f.n, noun), strings.Join(f.first, ", ")))
	}
}

// checkCustomers reads back the customers who refuse a consent in the files, or whose orders have
// moved. started is the time of the import's first run.
func (s *sender) checkCustomers(ctx context.Context, started time.Time) error {
	if s.cluster == nil {
		if n := s.files.optOuts.Len(); n > 0 {
			s.result.Notes = append(s.result.Notes, "The token lacks the role read, so "+plural(n, "opt-out")+" could not be checked: a newer consent may still apply.")
		}
		return nil
	}
	if err := s.enforceOptOuts(ctx, started); err != nil || s.plan == nil {
		return err
	}
	var left finding
	err := s.lookUp(ctx, slices.Sorted(maps.Keys(s.plan.movedTo)), func(id string, c *footfallv1.Customer) error {
		if c.GetLifetime().GetPurchases() > 0 || slices.ContainsFunc(c.GetConsents(), (*footfallv1.ConsentState).GetGranted) {
			left.add(id + " to " + s.plan.movedTo[id])
		}
		return nil
	})
	s.note(&left, "customer", "Orders have moved away from %s with other orders or a consent, which stay under the previous ID: %s. "+
		"If both IDs are one person, merge them: publish an identify event for the previous ID with the new one as known_as, with the role merge.")
	return err
}

// enforceOptOuts makes the files' refusals outrank the consents that earlier imports have granted
// without a time of their own, and notes the refusals that still have no effect. Such a consent has
// its import's as-of, which says nothing about when the customer decided.
func (s *sender) enforceOptOuts(ctx context.Context, started time.Time) error {
	if s.files.optOuts.Len() == 0 {
		return nil
	}
	list, err := listImports(ctx, s.client)
	if err != nil {
		return err
	}
	undated := map[int64]bool{}
	for _, e := range list {
		if e.GetId() != s.id && e.GetState() != stateUndone && !e.GetStarted().AsTime().After(started) {
			undated[e.GetAsOf().AsTime().UnixMilli()] = true
		}
	}
	p, err := s.newPublisher(ctx)
	if err != nil {
		return err
	}
	defer p.Close()
	var overridden, ignored finding
	err = s.eachOptOut(ctx, func(id string, c *footfallv1.Customer, consent *footfallv1.ConsentState) error {
		at, purpose := consent.GetTime().AsTime().UnixMilli(), consent.GetPurpose()
		// The event has the time of the consent and a later as-of, so a later list can grant it again.
		restate := func(name string, ev *footfallv1.Event) error {
			ev.EventId, ev.CustomerId, ev.Time = name+"/"+strconv.FormatInt(at, 10), id, consent.GetTime()
			ev.Import = &footfallv1.Import{Id: s.id, AsOf: timestamppb.New(s.opened)}
			return p.add(ev, nil)
		}
		if consent.GetGranted() {
			if !undated[at] {
				ignored.add(id)
				return nil
			}
			overridden.add(id)
			refusal := &footfallv1.Consent{Purpose: purpose, Granted: new(false)}
			if err := restate(purpose, &footfallv1.Event{Kind: &footfallv1.Event_Consent{Consent: refusal}}); err != nil {
				return err
			}
		}
		if accepts, _ := orders.ParseConsent(c.GetAttributes()[orders.AcceptsMarketing]); !accepts || purpose != "email" {
			return nil
		}
		profile := &footfallv1.Profile{Attributes: map[string]string{orders.AcceptsMarketing: "no"}}
		return restate(orders.AcceptsMarketing, &footfallv1.Event{Kind: &footfallv1.Event_Profile{Profile: profile}})
	})
	s.note(&overridden, "consent", "The files withdraw %s that an earlier import had granted without a date: %s.")
	s.note(&ignored, "opt-out", "No effect: %s of the files, because the cluster has a newer consent: %s. "+
		"If the files are right, import these customers as a list without dates.")
	return cmp.Or(err, p.Flush())
}

// eachOptOut calls visit with the cluster's state of each consent that the files refuse.
func (s *sender) eachOptOut(ctx context.Context, visit func(id string, c *footfallv1.Customer, consent *footfallv1.ConsentState) error) error {
	purposes := map[string][]string{}
	flush := func() error {
		defer clear(purposes)
		return s.lookUp(ctx, slices.Sorted(maps.Keys(purposes)), func(id string, c *footfallv1.Customer) (err error) {
			for _, consent := range c.GetConsents() {
				if err == nil && slices.Contains(purposes[id], consent.GetPurpose()) {
					err = visit(id, c, consent)
				}
			}
			return err
		})
	}
	err := s.files.optOuts.Each(func(id, purpose []byte) error {
		if purposes[string(id)] = append(purposes[string(id)], string(purpose)); len(purposes) < maxLookup {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}

// lookUp calls visit with the profile of each ID that the cluster knows.
func (s *sender) lookUp(ctx context.Context, ids []string, visit func(id string, c *footfallv1.Customer) error) error {
	if len(ids) == 0 {
		return nil
	}
	r, err := call(ctx, func(ctx context.Context) (*footfallv1.BatchGetCustomersResponse, error) {
		return s.client.BatchGetCustomers(ctx, &footfallv1.BatchGetCustomersRequest{CustomerIds: ids})
	})
	found := r.GetCustomers()
	for _, id := range ids {
		if err == nil && len(found) > 0 && !slices.Contains(r.GetNotFound(), id) {
			err, found = visit(id, found[0]), found[1:]
		}
	}
	return err
}
