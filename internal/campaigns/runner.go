package campaigns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/audiences"
	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
)

const (
	// pollInterval is how often a runner looks for new entries while a campaign runs.
	pollInterval = 200 * time.Millisecond
	// retryBackoff is the backoff after an error.
	retryBackoff = time.Second
	// batchSize is the number of customers that are assigned together.
	batchSize = 1000
	// searchSize bounds the IDs that one pass over a shard's customers keeps, and maxSearches the
	// concurrent passes of a node.
	searchSize, maxSearches = 32_000, 4
	// settleTimeout bounds how long a new campaign waits for the memberships of the latest events.
	settleTimeout = 5 * time.Second
	// saveInterval is how many transitions without an entry a crash may have to read again.
	saveInterval = 10_000
	// maxRounds bounds how often a batch is decided because its customers keep changing.
	maxRounds = 5
	// progressPrefix begins the names of the shard's values with the progress of campaigns.
	progressPrefix = "campaigns/"
)

// runner runs all campaigns in one shard while this node owns it. It handles one batch of customers
// at a time:
//
//  1. It stores the batch together with the position after it.
//  2. It appends the assignments to the log, and waits until they are folded.
//  3. It stores a transition for each treated customer.
//  4. It stores the position without the batch.
//
// After a crash or an error it repeats the stored batch. Step 2 skips the customers who have a
// group, and step 3 the ones whose transitions are stored.
type runner struct {
	*Service
	shard   int
	epoch   uint64
	resync  uint64
	changed chan struct{}
	counter counter

	// progress is what the store has, by campaign, except that entrants may be further. It is nil
	// until it is read, and after an error.
	progress map[string]*footfallv1.CampaignProgress
	// saved has the stored sequences.
	saved map[string]uint64
	// searched has the campaigns whose search for members has ended.
	searched sync.Map
}

// RunShard runs the campaigns in a shard until ctx ends. The owner of the shard calls it while the
// shard is active.
func (s *Service) RunShard(ctx context.Context, shard int, epoch uint64) {
	resync, err := s.o.Host.AwaitResync(ctx, shard)
	if err != nil {
		return // the term has ended
	}
	r := &runner{Service: s, shard: shard, epoch: epoch, resync: resync.GetFirst(), changed: make(chan struct{}, 1)}
	s.mu.Lock()
	s.runners[shard] = r
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.runners, shard)
	}()
	failure := fmt.Sprintf("campaigns make no progress in shard %d", shard)
	for ctx.Err() == nil {
		active, err := r.step(ctx)
		var next <-chan time.Time
		if active {
			next = time.After(pollInterval)
		}
		if _, leaving := errors.AsType[*actors.NotActiveError](err); !leaving && !messages.IsFenced(err) && ctx.Err() == nil {
			if s.o.Health.Report(ctx, health.Campaigns, failure, err); err != nil {
				s.o.Logger.Warn("campaigns make no progress: the node retries", "shard", shard, "error", err)
			}
		}
		if err != nil {
			r.progress, next = nil, time.After(retryBackoff)
		}
		select {
		case <-next:
		case <-r.changed:
		case <-ctx.Done():
		}
	}
}

func (s *Service) ownedRunners() []*runner {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.runners))
}

// wake makes the runner read the definitions again.
func (r *runner) wake() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

func (r *runner) hasSearched(name string) bool {
	_, ok := r.searched.Load(name)
	return ok
}

// step advances all campaigns. active reports whether one of them may have further work.
func (r *runner) step(ctx context.Context) (active bool, err error) {
	all := r.definitions().all
	if len(all) == 0 {
		return false, nil
	}
	m, err := r.o.Host.Moment(r.shard)
	if err != nil || m.Resyncing {
		return true, err
	}
	if r.progress == nil {
		if err := r.load(ctx); err != nil {
			return true, err
		}
	}
	for _, c := range all {
		name := c.GetName()
		switch {
		case !c.runsAt(m.Time) && r.progress[name] != nil:
			err = r.save(ctx, name, nil)
		case !c.runsAt(m.Time):
		case c.GetDestination() != "" && !r.o.Destinations.Follows(c.GetDestination(), r.shard):
			active = true
		default:
			err = r.advance(ctx, c)
			active = active || c.GetParticipants() == Entrants || !r.hasSearched(name)
		}
		if err != nil {
			return true, fmt.Errorf("campaign %s: %w", name, err)
		}
	}
	return active, nil
}

// runs reports whether a campaign still runs, by the newest definitions.
func (r *runner) runs(c campaign) bool {
	m, err := r.o.Host.Moment(r.shard)
	now, ok := r.definitions().byName[c.GetName()]
	return err == nil && ok && now.runsAt(m.Time)
}

// load reads the progress of all campaigns.
func (r *runner) load(ctx context.Context) error {
	values, err := r.o.Store.Values(ctx, r.shard, r.epoch, progressPrefix, "", maxCampaigns)
	if err != nil {
		return err
	}
	progress, saved := map[string]*footfallv1.CampaignProgress{}, map[string]uint64{}
	for _, v := range values {
		name, p := strings.TrimPrefix(v.Name, progressPrefix), &footfallv1.CampaignProgress{}
		if err := proto.Unmarshal(v.Body, p); err != nil {
			return fmt.Errorf("the progress of campaign %s is damaged: %w", name, err)
		}
		progress[name], saved[name] = p, p.GetSequence()
	}
	r.progress, r.saved = progress, saved
	return nil
}

// save stores the progress of a campaign, or deletes it if p is nil.
func (r *runner) save(ctx context.Context, name string, p *footfallv1.CampaignProgress) error {
	body, err := proto.Marshal(p)
	if err != nil {
		return err
	}
	r.progress[name], r.saved[name] = p, p.GetSequence()
	return r.o.Store.PutValues(ctx, r.shard, r.epoch, []messages.ShardValue{{Name: progressPrefix + name, Body: body}})
}

// advance does the pending work of a campaign.
func (r *runner) advance(ctx context.Context, c campaign) (err error) {
	p := r.progress[c.GetName()]
	if p == nil || p.GetResync() != r.resync {
		if p, err = r.begin(ctx, c, p); p == nil || err != nil {
			return err
		}
	}
	if len(p.GetBatch()) > 0 {
		queued, err := r.queuedAfter(ctx, c, p.GetBatchAfter())
		if err != nil {
			return err
		}
		if err := r.finishBatch(ctx, c, p, queued); err != nil {
			return err
		}
	}
	if p.GetSearching() {
		if err := r.search(ctx, c, p); err != nil || p.GetSearching() {
			return err
		}
	}
	if c.GetParticipants() == Entrants {
		return r.follow(ctx, c, p)
	}
	r.searched.Store(c.GetName(), true)
	return nil
}

// begin stores the first progress of a campaign, or the first after a resynchronisation, which has
// dropped the waiting sends. It returns nil while the audience is being evaluated.
func (r *runner) begin(ctx context.Context, c campaign, previous *footfallv1.CampaignProgress) (*footfallv1.CampaignProgress, error) {
	p := &footfallv1.CampaignProgress{Begun: true, Resync: r.resync, Searching: r.resync != 0, Sequence: previous.GetSequence()}
	switch {
	case c.GetParticipants() == Entrants && previous == nil:
		var err error
		if p.Sequence, err = r.sequenceBefore(ctx, c.stored.GetCreated()); err != nil {
			return nil, err
		}
	case c.GetParticipants() == Members && !r.isAssigned(c.stored, r.shard):
		if settled, err := r.awaitMembers(ctx, c); !settled {
			return nil, err
		}
		m, err := r.o.Host.Moment(r.shard)
		if err != nil {
			return nil, err
		}
		p.Searching, p.Sequence = true, m.Sequence
	case c.GetParticipants() == Members:
		p.Sequence = 0
	}
	return p, r.save(ctx, c.GetName(), p)
}

// awaitMembers reports whether the memberships follow the audience's current rule and, unless the
// shard is too busy, all accepted events.
func (r *runner) awaitMembers(ctx context.Context, c campaign) (settled bool, err error) {
	isEvaluated := func() (bool, error) {
		sizes, evaluating, err := r.o.Host.AudienceSizes(r.shard)
		_, exists := sizes[c.GetAudience()]
		return exists && !evaluating, err
	}
	if settled, err = isEvaluated(); !settled {
		return false, err
	}
	_ = r.o.Audiences.Sync(ctx) // another node may have just saved the rule; the registry reports errors
	settling, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	if err := r.o.Host.WaitShardIdle(settling, r.shard, true); err != nil && settling.Err() == nil {
		return false, err
	}
	return isEvaluated()
}

// transitions returns the shard's stored transitions after a sequence, at most limit.
func (r *runner) transitions(ctx context.Context, after uint64, limit int) ([]*footfallv1.Transition, error) {
	rows, err := r.o.Host.Transitions(ctx, r.shard, after, limit)
	if err != nil {
		return nil, err
	}
	out := make([]*footfallv1.Transition, len(rows))
	for i, row := range rows {
		out[i] = &footfallv1.Transition{}
		if err := out[i].UnmarshalVT(row.Body); err != nil {
			return nil, fmt.Errorf("transition %d is damaged: %w", row.Seq, err)
		}
		out[i].Sequence = row.Seq
	}
	return out, nil
}

// sequenceBefore returns the sequence of the last transition before a time in Unix milliseconds, by
// binary search.
func (r *runner) sequenceBefore(ctx context.Context, at int64) (uint64, error) {
	m, err := r.o.Host.Moment(r.shard)
	if err != nil {
		return 0, err
	}
	low, high := uint64(0), m.Sequence
	for low < high {
		middle := low + (high-low)/2
		next, err := r.transitions(ctx, middle, 1)
		if err != nil {
			return 0, err
		}
		if len(next) > 0 && next[0].GetTime().AsTime().UnixMilli() < at {
			low = next[0].GetSequence()
		} else {
			high = middle
		}
	}
	return low, nil
}

// search goes through the shard's customers in order of ID. It assigns the members who had entered
// by the progress's sequence, and sends the treated customers whose sends were lost.
func (r *runner) search(ctx context.Context, c campaign, p *footfallv1.CampaignProgress) error {
	select {
	case r.searches <- struct{}{}:
		defer func() { <-r.searches }()
	case <-ctx.Done():
		return ctx.Err()
	}
	key, members := audiences.KeyOf(c.GetAudience()), c.GetParticipants() == Members
	var ids []string
	more := false
	truncate := func() {
		if slices.Sort(ids); len(ids) > searchSize {
			ids, more = ids[:searchSize], true
		}
	}
	err := r.o.Host.People(ctx, r.shard, func(id string, v fold.Value) {
		if id <= p.GetAfter() || more && id > ids[searchSize-1] {
			return
		}
		entry, isMember := v.Memberships.Entry(key)
		if members && isMember && entry <= p.GetSequence() && !v.Record.Group(c.GetName()).Final() || c.awaitsSend(v.Record) {
			if ids = append(ids, strings.Clone(id)); len(ids) == 2*searchSize {
				truncate()
			}
		}
	})
	if err != nil {
		return err
	}
	truncate()
	for batch := range slices.Chunk(ids, batchSize) {
		if !r.runs(c) {
			return nil
		}
		p.After = batch[len(batch)-1]
		if err := r.runBatch(ctx, c, p, batch); err != nil {
			return err
		}
	}
	if more { // the other campaigns get their turn first
		return nil
	}
	p.Searching, p.After = false, ""
	return r.save(ctx, c.GetName(), p)
}

// follow assigns the customers who have entered the audience since the progress's sequence. They
// take part even if they have left it again.
func (r *runner) follow(ctx context.Context, c campaign, p *footfallv1.CampaignProgress) error {
	m, err := r.o.Host.Moment(r.shard)
	if err != nil {
		return err
	}
	for p.GetSequence() < m.Sequence && r.runs(c) {
		found, err := r.transitions(ctx, p.GetSequence(), batchSize)
		if err != nil {
			return err
		}
		if len(found) == 0 { // they have expired
			p.Sequence = m.Sequence
			break
		}
		p.Sequence = found[len(found)-1].GetSequence()
		batch, err := r.newEntrants(ctx, c, slices.DeleteFunc(found, func(t *footfallv1.Transition) bool { return !c.isEntry(t) }))
		switch {
		case err != nil:
		case len(batch) > 0:
			err = r.runBatch(ctx, c, p, batch)
		case p.GetSequence() >= r.saved[c.GetName()]+saveInterval:
			err = r.save(ctx, c.GetName(), p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// newEntrants returns the customers of entries who have no final group and were not erased since.
func (r *runner) newEntrants(ctx context.Context, c campaign, entries []*footfallv1.Transition) (batch []string, err error) {
	if len(entries) == 0 {
		return nil, nil
	}
	ids := make([]string, len(entries))
	for i, t := range entries {
		ids[i] = t.GetRecordId()
	}
	customers, err := r.ask(ctx, ids)
	if err != nil {
		return nil, err
	}
	for i, one := range customers {
		if one.Answer != nil && one.erasure == entries[i].GetRouting().GetErasure() && !one.Record.Group(c.GetName()).Final() {
			batch = append(batch, one.CustomerID)
		}
	}
	slices.Sort(batch)
	return slices.Compact(batch), nil
}

// customer is the current state of an ID. Answer is nil if it is unknown or merged into another.
type customer struct {
	*actors.Answer
	erasure uint64
}

// ask returns the customers with the IDs. It reads the marks of erasures first, so that a send with
// such a mark is dropped if the customer is erased meanwhile.
func (r *runner) ask(ctx context.Context, ids []string) ([]customer, error) {
	marks, err := r.o.Host.Erasures(r.shard, ids)
	if err != nil {
		return nil, err
	}
	answers, err := r.o.Host.AskMany(ctx, ids)
	if err != nil {
		return nil, err
	}
	out := make([]customer, len(ids))
	for i, a := range answers {
		if a != nil && a.Redirect == "" {
			out[i] = customer{a, marks[i]}
		}
	}
	return out, nil
}

// runBatch stores the progress with a batch, and then handles the batch.
func (r *runner) runBatch(ctx context.Context, c campaign, p *footfallv1.CampaignProgress, batch []string) error {
	m, err := r.o.Host.Moment(r.shard)
	if err != nil {
		return err
	}
	p.Batch, p.BatchAfter = batch, m.Sequence
	if err := r.save(ctx, c.GetName(), p); err != nil {
		return err
	}
	return r.finishBatch(ctx, c, p, nil)
}

// finishBatch assigns the stored batch, and sends its treated customers except the queued ones.
func (r *runner) finishBatch(ctx context.Context, c campaign, p *footfallv1.CampaignProgress, queued map[string]bool) error {
	customers, err := r.assign(ctx, c, p.GetBatch())
	if err != nil {
		return err
	}
	customers = slices.DeleteFunc(customers, func(one customer) bool {
		return one.Answer == nil || queued[one.CustomerID] || !c.awaitsSend(one.Record)
	})
	if err := r.send(ctx, c, customers); err != nil {
		return err
	}
	p.Batch = nil
	return r.save(ctx, c.GetName(), p)
}

// assign gives each customer a group, and returns their states afterwards. It decides again for a
// customer whose assignment had no effect, because another campaign or a merge came between.
func (r *runner) assign(ctx context.Context, c campaign, ids []string) ([]customer, error) {
	decided := map[string]bool{}
	for range maxRounds {
		customers, err := r.ask(ctx, ids)
		if err != nil {
			return nil, err
		}
		var events []*footfallv1.Event
		for _, one := range customers {
			if one.Answer == nil || decided[one.CustomerID] || one.Record.Group(c.GetName()).Final() {
				continue
			}
			group := c.decide(one.CustomerID, one.Record, r.definitions().limit, one.AsOf)
			if !hasAssignment(one.Record, c.GetName(), group) {
				events = append(events, c.assignment(one.CustomerID, one.Record, group, one.AsOf))
			}
		}
		if len(events) == 0 {
			return customers, nil
		}
		results, err := r.o.Host.AppendApplied(ctx, r.shard, messages.EncodeEvents(r.shard, events...))
		if err != nil {
			return nil, err
		}
		for i, result := range results {
			if result.Outcome == behavior.Early {
				return nil, errors.New("the log's last ended day is too long ago; the campaign continues once the days have ended")
			}
			if result.Outcome == behavior.Refused && !result.Erased {
				r.o.Logger.Warn("an assignment was refused: the customer takes no part", "campaign", c.GetName(), "reason", result.FieldError)
			}
			if result.Outcome == behavior.Applied {
				r.assignments.WithLabelValues(events[i].GetCampaignAssigned().GetGroup()).Inc()
			}
			decided[events[i].GetCustomerId()] = result.Outcome != behavior.Repeated
		}
	}
	return nil, errors.New("customers keep changing while they are assigned")
}

func hasAssignment(rec behavior.Record, name string, group behavior.Group) bool {
	for a := range rec.Assignments {
		if a.Campaign == name && a.Group == group {
			return true
		}
	}
	return false
}

// send stores the transitions of treated customers. Without a destination they have received the
// campaign at once.
func (r *runner) send(ctx context.Context, c campaign, treated []customer) error {
	if c.GetDestination() == "" {
		events := make([]*footfallv1.Event, len(treated))
		for i, one := range treated {
			events[i] = c.receipt(one.CustomerID, one.AsOf)
		}
		_, err := r.o.Host.AppendApplied(ctx, r.shard, messages.EncodeEvents(r.shard, events...))
		return err
	}
	now, all := timestamppb.New(r.o.Now()), make([]*footfallv1.Transition, len(treated))
	for i, one := range treated {
		id := one.CustomerID
		all[i] = &footfallv1.Transition{
			Id: c.transitionID(id), Campaign: c.GetName(), Audience: c.GetAudience(), Change: audiences.Entered, Cause: Cause,
			CustomerId: cmp.Or(one.Record.KnownAs(), id), RecordId: id, Time: now, AsOf: timestamppb.New(time.UnixMilli(one.AsOf)),
			Shard: uint32(r.shard), Offset: int64(one.Next) - 1,
			Routing: &footfallv1.TransitionRouting{Destination: c.GetDestination(), Erasure: one.erasure},
		}
		for _, m := range one.Audiences {
			if m.Name == c.GetAudience() {
				(&audiences.Change{Values: m.Values}).SetValues(all[i])
			}
		}
	}
	return r.o.Host.StoreTransitions(ctx, r.shard, r.epoch, all)
}

// queuedAfter returns the customers whom a campaign has sent by transitions after a sequence.
func (r *runner) queuedAfter(ctx context.Context, c campaign, after uint64) (map[string]bool, error) {
	queued := map[string]bool{}
	for {
		found, err := r.transitions(ctx, after, batchSize)
		if err != nil || len(found) == 0 {
			return queued, err
		}
		for _, t := range found {
			if after = t.GetSequence(); t.GetCampaign() == c.GetName() {
				queued[t.GetRecordId()] = true
			}
		}
	}
}
