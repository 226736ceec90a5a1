package imports

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/client"
	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/spill"
	"footfall/internal/datasets/tables"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// maxPlanAge is how long a comparison stays valid while the user reads the preview.
const maxPlanAge = time.Minute

// Run imports the files, waits until the cluster has applied them, and reads the closing table
// back. Running the same import again is safe, also after an interruption.
func (i *Import) Run(ctx context.Context) (*Result, error) {
	if err := i.Ready(); err != nil {
		return nil, err
	}
	if err := i.refresh(ctx); err != nil {
		return nil, err
	}
	began := i.options.Now()
	r := &Result{Preview: i.preview, Outcomes: map[string]int64{}, Failures: []string{}}
	info := i.info()
	complete := !i.known.renewed && i.known.previous.GetState() == stateDone && i.known.previous.GetAsOf().AsTime().Equal(i.asOf)
	if !complete {
		if err := putImport(ctx, i.client, info, stateRunning); err != nil {
			return nil, err
		}
	}
	s := &sender{Import: i, result: r, refusedIDs: map[string]string{}, refusals: map[string]int64{}}
	if err := s.run(ctx); err != nil {
		return nil, err
	}
	if err := s.checkCustomers(ctx, info.GetStarted().AsTime()); err != nil {
		return nil, err
	}
	info.Events = uint64(max(r.Events-s.failed, 0))
	if err := putImport(ctx, i.client, info, stateDone); err != nil {
		return nil, err
	}
	r.Seconds = i.options.Now().Sub(began).Seconds()
	i.conclude(r, s)
	if i.history == nil {
		return r, nil
	}
	return r, FlushWarehouse(ctx, i.client)
}

// Ready returns nil if the import can run, and otherwise the reason: [ErrDoubts], the problem of
// the mapping, or that the files have nothing to import.
func (i *Import) Ready() error {
	p := &i.preview
	damaged := slices.IndexFunc(p.Skipped, func(s orders.Skip) bool { return strings.HasSuffix(s.Reason, string(tables.FileDamaged)) })
	switch {
	case len(p.Doubts) > 0:
		return ErrDoubts
	case i.problem != nil:
		return i.problem
	case damaged >= 0 && i.options.WithdrawMissing:
		return fmt.Errorf("%s is damaged, so it cannot show which orders were deleted: export it again", p.Skipped[damaged].File)
	case p.Events > 0 || p.Products > 0 && p.Kind == Products:
		return nil
	case p.Comparison != nil && len(p.Replaces) == 0 && (p.Comparison.Withdrawn.Count+p.Comparison.Newer.Count > 0 || i.known.previous != nil):
		return nil // the files have only unpaid orders, which the cluster knows
	}
	return fmt.Errorf("the files contain no %s that can be imported%s", p.Kind, whySkipped(p))
}

// GuestRemedy says how to import the orders that are skipped for lack of a customer, without a
// final full stop. It returns "" if there are none.
func (p *Preview) GuestRemedy() string {
	if !slices.ContainsFunc(p.Skipped, func(s orders.Skip) bool { return s.Reason == orders.NoCustomerReason }) {
		return ""
	}
	return "To count orders without a customer, write guests: true into the mapping: --save FILE writes it, and --map FILE uses it"
}

// whySkipped ends a sentence about files without sales: with the main reason, and its remedy.
func whySkipped(p *Preview) string {
	if len(p.Skipped) == 0 {
		return ""
	}
	why := ": " + p.Skipped[0].Reason + " (" + plural(p.Skipped[0].Rows, "row") + ")"
	if remedy := p.GuestRemedy(); remedy != "" {
		why += ". " + remedy
	}
	return why
}

// refresh compares again if the comparison is old, or if another import has run since.
func (i *Import) refresh(ctx context.Context) error {
	known, err := i.findKnown(ctx)
	if err != nil || known.lastChange.Equal(i.known.lastChange) && (i.plan == nil || time.Since(i.plan.taken) < maxPlanAge) {
		return err
	}
	if err := i.consultCluster(ctx); err != nil {
		return err
	}
	if err := i.sumReadings(ctx); err != nil {
		return err
	}
	i.preview = i.describe()
	return i.Ready()
}

// The limits of the file names in the list of imports.
const (
	maxNames     = 10
	maxNameBytes = 200
)

// info returns the import's entry for the cluster's list.
func (i *Import) info() *footfallv1.ImportInfo {
	p := &i.preview
	info := &footfallv1.ImportInfo{
		Id: i.id, Kind: string(p.Kind), Digest: i.digest(),
		Orders: uint64(p.Orders), Refunds: uint64(p.Refunds), Customers: uint64(p.Customers), Products: uint64(p.Products),
		FirstDay: p.First, LastDay: p.Last,
	}
	if !i.known.renewed {
		info.Started = i.known.previous.GetStarted()
	}
	if info.Started == nil {
		info.Started = timestamppb.New(i.options.Now())
	}
	if i.history != nil {
		info.AsOf, info.Revenue = timestamppb.New(i.asOf), messages.FormatMoney(i.history.Revenue())
	}
	for _, path := range p.Files[:min(len(p.Files), maxNames)] {
		name := filepath.Base(path)
		info.Files = append(info.Files, strings.ToValidUTF8(name[:min(len(name), maxNameBytes)], ""))
	}
	if more := len(p.Files) - maxNames; more > 0 {
		info.Files = append(info.Files, fmt.Sprintf("%d more", more))
	}
	return info
}

// maxRefusedIDs bounds the refused events that the closing table can explain.
const maxRefusedIDs = 1_000_000

// sender publishes the events of one run.
type sender struct {
	*Import
	result *Result
	// refusedIDs has the reason for each event ID that does not count, and refusals counts the
	// refused events by reason. failed counts those that are not of erased customers.
	refusedIDs map[string]string
	refusals   map[string]int64
	failed     int64
}

// run sends products and events, replaces earlier readings of the files, and compares again.
func (s *sender) run(ctx context.Context) (err error) {
	r := s.result
	if r.CatalogueSize, err = PutProducts(ctx, s.client, s.products.changed, s.options.Progress); err != nil {
		return err
	}
	if r.Catalogue != nil {
		r.CatalogueSize = max(r.CatalogueSize, uint64(r.Catalogue.size()))
	}
	if s.history == nil {
		return nil
	}
	// A run that has ended has sent the events that no comparison shows, unless some were refused.
	// A later as-of dates a table of customers anew.
	previous := s.known.previous
	ended := previous.GetState() == stateDone
	settings := !ended || s.known.renewed || int64(previous.GetEvents()) < r.Events || s.asOf.After(previous.GetAsOf().AsTime())
	if err := s.send(ctx, s.plan, settings, !ended); err != nil {
		return err
	}
	replaces := len(s.known.earlier) > 0
	if replaces {
		if err := s.retractEarlier(ctx); err != nil {
			return err
		}
	}
	if s.plan == nil {
		return nil
	}
	if s.check.close(); r.Sent == 0 && !replaces {
		s.check = s.plan
		return nil
	}
	if err := s.compareAgain(ctx); err != nil || !replaces {
		return err
	}
	// The versions that the earlier readings had replaced are current again.
	sent := r.Sent
	if s.check.copies.Len()+s.check.voids.Len()+s.check.lists[unexplainedList].all.Len() > 0 {
		err = s.send(ctx, s.check, false, false)
	}
	if err != nil || r.Sent == sent {
		return err
	}
	return s.compareAgain(ctx)
}

// retractEarlier undoes the imports of the same files with other mappings. It runs after the new
// reading is in place, so that no customer is without orders in between.
func (s *sender) retractEarlier(ctx context.Context) error {
	list, err := listImports(ctx, s.client)
	for _, info := range list {
		if err == nil && slices.Contains(s.known.earlier, info.GetId()) {
			_, err = retract(ctx, s.client, info, s.options.Progress)
		}
	}
	return err
}

func (s *sender) compareAgain(ctx context.Context) (err error) {
	s.check.close()
	s.check, err = s.compare(ctx, StepCheck, s.refusedIDs)
	return err
}

// publisher publishes the events of an import, and records their outcomes.
type publisher struct {
	*client.Publisher
	result   *Result
	producer string
}

func (s *sender) newPublisher(ctx context.Context) (*publisher, error) {
	p, err := s.client.NewPublisher(ctx, client.PublisherOptions{Shards: max(int(s.cluster.GetShards()), 1), Bulk: true, OnResult: s.record})
	// The producer name marks the events as imported, for audiences. Each run has a new one, because
	// a shard would drop an event as a duplicate if it reused a sequence number.
	return &publisher{p, s.result, "import-" + strings.ToLower(rand.Text()[:12])}, err
}

// add adds an event. content has further fields of it, encoded.
func (p *publisher) add(ev *footfallv1.Event, content []byte) error {
	p.result.Sent++
	ev.Producer, ev.Sequence = p.producer, p.Rows()+1
	return p.AddEncoded(ev, content)
}

// send publishes the orders and refunds that a comparison asks for, or all if it is nil. settings
// adds attributes, consents and merges, and activity adds views and carts. The events go customer by
// customer, so that the cluster folds, scores and checkpoints each about once.
func (s *sender) send(ctx context.Context, plan *comparison, settings, activity bool) error {
	p, err := s.newPublisher(ctx)
	if err != nil {
		return err
	}
	defer p.Close()
	if plan != nil {
		// A refund is copied before it is voided, so that no interruption loses it.
		for _, extra := range []*spill.List{plan.copies, plan.voids} {
			err := extra.Each(func(_, encoded []byte) error {
				ev := new(footfallv1.Event)
				if err := ev.UnmarshalVT(encoded); err != nil {
					return err
				}
				return p.add(ev, nil)
			})
			if err = cmp.Or(err, p.Flush()); err != nil {
				return err
			}
		}
	}
	h := s.history
	if others := h.Total() - h.Orders - h.Refunds - h.Cancelled; plan != nil && plan.wanted == 0 && (others == 0 || !settings && !activity) {
		return nil
	}
	if plan != nil {
		slices.Sort(plan.omit)
	}
	restated := &footfallv1.Import{Id: s.id, AsOf: timestamppb.New(s.asOf)}
	progress := Progress{Step: StepImport, Total: h.Total()}
	err = h.Each(ctx, s.shift, func(e orders.EncodedEvent) error {
		if progress.Done++; progress.Done%256 == 0 {
			s.options.Progress(progress)
		}
		wanted := activity
		switch kind := e.Kind(); kind {
		case "purchase", "refund", "void":
			e.Head.Import, wanted = restated, true
			if plan != nil {
				return plan.send(p, e, kind == "refund")
			}
		case "profile", "consent":
			e.Head.Import, wanted = restated, settings
		case "identify":
			wanted = settings
		}
		if !wanted {
			return nil
		}
		return p.add(e.Head, e.Content)
	})
	if err != nil {
		return err
	}
	return p.Flush()
}

// send publishes an order, a refund or a void under the IDs by which the cluster knows it, unless
// the comparison omits it.
func (c *comparison) send(p *publisher, e orders.EncodedEvent, refund bool) error {
	key := eventKey(e.Head.GetCustomerId(), e.Head.GetEventId(), refund)
	if _, omitted := slices.BinarySearch(c.omit, key); omitted {
		return nil
	}
	ids, renamed := c.renamed[key]
	if !renamed {
		return p.add(e.Head, e.Content)
	}
	ev, err := e.Decode()
	if err != nil {
		return err
	}
	if purchase := ev.GetPurchase(); purchase != nil && ids.event != "" {
		purchase.BasketId = ev.GetEventId()
	}
	ev.CustomerId, ev.EventId = cmp.Or(ids.customer, ev.GetCustomerId()), cmp.Or(ids.event, ev.GetEventId())
	return p.add(ev, nil)
}

// record counts the outcome of an event.
func (s *sender) record(e client.Result) {
	s.result.Outcomes[e.GetOutcome()]++
	reason := reasonEarly
	switch e.GetOutcome() {
	case behavior.Early.String():
	case behavior.Refused.String():
		if reason = reasonErased; !strings.Contains(e.GetReason(), reasonErased) {
			s.failed++
			reason = "refused: " + cmp.Or(e.GetField(), "event") + ": " + e.GetReason()
		}
		if _, known := s.refusals[reason]; !known && len(s.refusals) >= maxFirst {
			reason = "refused for another reason"
		}
		s.refusals[reason]++
	default:
		return
	}
	if len(s.refusedIDs) < maxRefusedIDs {
		s.refusedIDs[strings.Clone(e.GetEventId())] = reason
	}
}

// conclude adds the closing table and the failures to a result.
func (i *Import) conclude(r *Result, s *sender) {
	fail := func(format string, args ...any) { r.Failures = append(r.Failures, fmt.Sprintf(format, args...)) }
	var invalid int64
	for _, skip := range r.Skipped {
		if skip.Invalid {
			invalid += skip.Rows
		}
	}
	if invalid > 0 {
		fail("%s could not be read", plural(invalid, "row"))
	}
	for _, reason := range slices.Sorted(maps.Keys(s.refusals)) {
		r.Refused = append(r.Refused, Refusal{strings.TrimPrefix(reason, "refused: "), s.refusals[reason]})
	}
	if s.failed > 0 {
		fail("the cluster refused %s", plural(s.failed, "event"))
	}
	if i.check == nil {
		return
	}
	after, comparison := i.check.summary(), *r.Comparison
	comparison.Newer, comparison.Override, comparison.Missing = after.Newer, after.Override, after.Missing
	comparison.Erased = min(i.check.erased, comparison.New)
	comparison.New -= comparison.Erased
	r.Comparison = &comparison
	if after.Newer.Count > 0 {
		fail("the cluster keeps a newer version of %s", plural(after.Newer.Count, "order"))
	}
	var unexplained int64
	if r.Closing, unexplained = i.check.closing(); unexplained != 0 || r.Closing.Unexplained.Count > 0 {
		fail("the cluster differs from the files by %s for no known reason; run the import again, and look at 'footfall deadletters'",
			messages.FormatMoney(unexplained))
	}
}
