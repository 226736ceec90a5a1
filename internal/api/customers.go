package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/behavior/productstats"
	"footfall/behavior/value"
	"footfall/internal/api/erasure"
	"footfall/internal/api/lists"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// maxBatch bounds the customers of one call.
	maxBatch = 1000
	// defaultHistory and maxHistory bound the events of one response.
	defaultHistory = 1000
	maxHistory     = 10_000
)

// Customers serves the state, features, scores and history of customers. Any node answers: it
// forwards a call to the owner of the customer's shard.
type Customers struct {
	footfallv1.UnimplementedCustomerServiceServer

	host    QueryHost
	id      Identity
	models  Models          // may be nil
	reports Reports         // nil without history
	past    Past            // nil without history
	router  *routing.Router // nil for a single node
	admin   *Admin
	metrics *Metrics
	// definitions has the audiences, which memberships refer to.
	definitions   Definitions
	catalogue     Catalogue
	names         *lists.NameChecker
	exporter      *lists.Exporter
	audienceSizes AudienceHost
	// scanTimeout bounds a pass over the customers of a shard.
	scanTimeout time.Duration
	eraser      *erasure.Eraser
	validator   messages.Validator
	// productStats returns nil until the statistics are computed.
	productStats func() *productstats.Stats
}

// GetCustomer implements the gRPC service.
func (s *Customers) GetCustomer(ctx context.Context, r *footfallv1.GetCustomerRequest) (*footfallv1.Customer, error) {
	r.CustomerId = messages.NormalizeID(r.GetCustomerId())
	if f := s.validateIDs(r.GetCustomerId(), r.GetWaitFor()); f != nil {
		return nil, f
	}
	if r.GetAt() != nil && !r.GetAt().IsValid() {
		return nil, &messages.FieldError{Field: "at", Reason: "is not a valid time"}
	}
	shard := messages.ShardOf(r.GetCustomerId(), s.id.Shards)
	if r.GetAllowStale() && !s.router.HoldsLease(shard) {
		if c, err := s.get(ctx, r); !routing.IsMoved(err) {
			if err == nil {
				c.AsOf.StaleMs = max(c.GetAsOf().GetStaleMs(), s.admin.cluster.Stale(shard).Milliseconds())
			}
			return c, err
		}
	}
	return routing.Route(ctx, s.router, shard,
		func(ctx context.Context) (*footfallv1.Customer, error) { return s.get(ctx, r) },
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.Customer, error) {
			return footfallv1.NewCustomerServiceClient(owner).GetCustomer(ctx, r)
		})
}

// get returns a customer of a shard on this node.
func (s *Customers) get(ctx context.Context, r *footfallv1.GetCustomerRequest) (*footfallv1.Customer, error) {
	if r.GetExplain() != "" {
		if err := s.checkExplainable(r.GetExplain()); err != nil {
			return nil, err
		}
	}
	if err := s.waitFor(ctx, r.GetCustomerId(), r.GetWaitFor()); err != nil {
		return nil, err
	}
	ask := s.host.Ask
	if s.past != nil && r.GetAt() != nil || s.expressionFeatures().ReadsOrders() {
		ask = s.host.AskWithOrders
	}
	a, err := ask(ctx, r.GetCustomerId())
	if err != nil {
		return nil, err
	}
	if a.Redirect != "" {
		return s.getRedirected(ctx, a.Redirect, r)
	}
	if ms := r.GetAt().AsTime().UnixMilli(); s.past != nil && r.GetAt() != nil && ms < a.AsOf {
		return s.getPast(ctx, r, a, ms)
	}
	at, err := featureTime(a, r.GetAt())
	if err != nil {
		return nil, err
	}
	c := s.render(a, at)
	if r.GetForecast() {
		c.NextYear = s.forecast(a, at)
	}
	if r.GetExplain() != "" {
		if err := s.explain(ctx, c, r.GetExplain(), a, at); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// waitFor waits until an event of a customer is applied, unless eventID is empty.
func (s *Customers) waitFor(ctx context.Context, customerID, eventID string) error {
	if eventID == "" {
		return nil
	}
	err := s.host.WaitFor(ctx, customerID, eventID)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("event %q of customer %q was not applied: %w", eventID, customerID, err)
	}
	return err
}

// forecast returns a customer's expected orders and revenue in the next year, or nil if there is no
// forecast.
func (s *Customers) forecast(a *actors.Answer, at int64) *footfallv1.Forecast {
	l, shop := a.Record.Lifetime(), s.host.Shop()
	b, ok := value.BuyerOf(&l, a.Calendar.Day(at))
	if !ok || shop.Value == nil {
		return nil
	}
	f := shop.Forecast(b)
	return &footfallv1.Forecast{
		HorizonDays: value.Year, Orders: f.Orders, OrdersLow: uint32(f.LowOrders), OrdersHigh: uint32(f.HighOrders),
		Revenue: formatCents(f.Revenue), RevenueLow: formatCents(f.LowRevenue), RevenueHigh: formatCents(f.HighRevenue),
	}
}

// formatCents formats an amount that was calculated, rounded to cents.
func formatCents(v float64) string { return messages.FormatMoney(int64(math.Round(v*100)) * 100) }

// returnForecast returns a customer's chance of coming back at a time, or nil if it is missing.
func (s *Customers) returnForecast(a *actors.Answer, at int64) *footfallv1.ReturnForecast {
	source := expression.Source{History: behavior.History{Record: a.Record}, Calendar: a.Calendar, At: at, Shop: s.host.Shop()}
	for _, score := range a.Scores {
		if score.Model != expression.ChurnModel || s.models == nil {
			continue
		}
		if contract := s.models.Contract(score.Model, score.Version); contract != nil {
			source.AddScore(score.Model, score.Value, score.Time, expression.Meaning{ChurnDays: expression.ChurnDays(score.Model, contract.Outputs[0].Name)})
		}
	}
	r := source.Return()
	if r.Source == "" {
		return nil
	}
	return &footfallv1.ReturnForecast{
		ReturnProbability: r.Probability, HorizonDays: uint32(source.Shop.Long), MoneyAtStake: formatCents(r.AtStake), Source: r.Source,
	}
}

// getRedirected returns the customer that a merged ID redirects to.
func (s *Customers) getRedirected(ctx context.Context, id string, r *footfallv1.GetCustomerRequest) (*footfallv1.Customer, error) {
	r = proto.CloneOf(r)
	r.CustomerId = id
	return followRedirect(ctx, func(ctx context.Context) (*footfallv1.Customer, error) { return s.GetCustomer(ctx, r) })
}

// redirectTimeout bounds how long a call waits for a merged customer whose state is still being
// relayed between two shards.
const redirectTimeout = time.Second

// followRedirect runs a query for the target of a redirect. It retries while the customer is not
// found, because the target's shard may not have received the merged state yet.
func followRedirect[T any](ctx context.Context, query func(context.Context) (T, error)) (result T, err error) {
	ctx = routing.NewCall(ctx)
	start := time.Now()
	// If ctx ends first, the last attempt's error is the more useful one.
	_ = routing.Retry(ctx, func() (done bool) {
		result, err = query(ctx)
		return statusOf(err).Code() != codes.NotFound || time.Since(start) > redirectTimeout
	})
	return result, err
}

// BatchGetCustomers implements the gRPC service.
func (s *Customers) BatchGetCustomers(ctx context.Context, r *footfallv1.BatchGetCustomersRequest) (*footfallv1.BatchGetCustomersResponse, error) {
	ids := r.GetCustomerIds()
	if len(ids) == 0 || len(ids) > maxBatch {
		return nil, &messages.FieldError{Field: "customer_ids", Reason: fmt.Sprintf("must name 1 to %d customers, not %d", maxBatch, len(ids))}
	}
	seen := make(map[string]int, len(ids))
	r.CustomerIds = make([]string, len(ids))
	for i, id := range ids {
		id = messages.NormalizeID(id)
		field := "customer_ids[" + strconv.Itoa(i) + "]"
		if f := s.validateIDs(id, ""); f != nil {
			return nil, &messages.FieldError{Field: field, Reason: f.Reason}
		}
		if first, ok := seen[id]; ok {
			return nil, &messages.FieldError{Field: field, Reason: fmt.Sprintf("repeats customer_ids[%d]", first)}
		}
		seen[id], r.CustomerIds[i] = i, id
	}
	if r.GetAt() != nil && !r.GetAt().IsValid() {
		return nil, &messages.FieldError{Field: "at", Reason: "is not a valid time"}
	}
	out, err := s.router.GetCustomers(ctx, r, s.id.Shards, s.getLocal)
	for i, id := range out.GetNotFound() {
		out.NotFound[i] = ids[seen[id]] // as the caller wrote it
	}
	return out, err
}

// getLocal returns customers of shards on this node, in the order of the request.
func (s *Customers) getLocal(ctx context.Context, r *footfallv1.BatchGetCustomersRequest) (*footfallv1.BatchGetCustomersResponse, error) {
	ids := r.GetCustomerIds()
	answers, err := s.host.AskMany(ctx, ids)
	if err != nil {
		return nil, err
	}
	out := &footfallv1.BatchGetCustomersResponse{Customers: make([]*footfallv1.Customer, 0, len(ids))}
	for i, a := range answers {
		if a, err = s.withOrdersForFeatures(ctx, a); err != nil {
			return nil, err
		}
		if a == nil {
			out.NotFound = append(out.NotFound, ids[i])
			continue
		}
		if a.Redirect != "" {
			switch c, err := s.getRedirected(ctx, a.Redirect, &footfallv1.GetCustomerRequest{At: r.GetAt()}); {
			case err == nil:
				out.Customers = append(out.Customers, c)
			case statusOf(err).Code() == codes.NotFound:
				out.NotFound = append(out.NotFound, ids[i])
			default:
				return nil, err
			}
			continue
		}
		at, err := featureTime(a, r.GetAt())
		if err != nil {
			return nil, err
		}
		out.Customers = append(out.Customers, s.render(a, at))
	}
	return out, nil
}

// GetHistory implements the gRPC service.
func (s *Customers) GetHistory(ctx context.Context, r *footfallv1.GetHistoryRequest) (*footfallv1.GetHistoryResponse, error) {
	id := messages.NormalizeID(r.GetCustomerId())
	if f := s.validateIDs(id, ""); f != nil {
		return nil, f
	}
	limit := int(r.GetLimit())
	switch {
	case limit == 0:
		limit = defaultHistory
	case limit > maxHistory:
		return nil, &messages.FieldError{Field: "limit", Reason: fmt.Sprintf("must be at most %d", maxHistory)}
	}
	shard := messages.ShardOf(id, s.id.Shards)
	return routing.Route(ctx, s.router, shard,
		func(ctx context.Context) (*footfallv1.GetHistoryResponse, error) {
			return s.history(ctx, id, limit)
		},
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.GetHistoryResponse, error) {
			return footfallv1.NewCustomerServiceClient(owner).GetHistory(ctx, r)
		})
}

// history returns the events of a customer whose shard is on this node.
func (s *Customers) history(ctx context.Context, id string, limit int) (*footfallv1.GetHistoryResponse, error) {
	a, unknown := s.host.Ask(ctx, id)
	if unknown == nil && a.Redirect != "" {
		r := &footfallv1.GetHistoryRequest{CustomerId: a.Redirect, Limit: uint32(limit)}
		return followRedirect(ctx, func(ctx context.Context) (*footfallv1.GetHistoryResponse, error) { return s.GetHistory(ctx, r) })
	}
	out := &footfallv1.GetHistoryResponse{}
	var err error
	out.Truncated, err = s.host.History(ctx, id, limit, func(e logscan.HistoryEntry) error {
		entry := &footfallv1.HistoryEntry{
			Offset:  int64(e.Position.Offset),
			Index:   e.Position.Index,
			Event:   e.Event,
			Outcome: e.Outcome,
			Reason:  e.Reason,
		}
		if e.Record.Exists() {
			entry.State = s.renderState(e.Record, e.Calendar, e.CustomerID, e.Shard, e.Position.Offset+1, e.AsOf)
		}
		out.Entries = append(out.Entries, entry)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if len(out.GetEntries()) == 0 && unknown != nil { // otherwise retention has removed the events
		return nil, unknown
	}
	return out, nil
}

// readRules permit queries for IDs that the log's current rules refuse but earlier rules accepted.
// Empty rules are always valid.
var readRules, _ = messages.NewRules(nil)

// validateIDs checks the IDs of a request by the rules for the IDs of events. eventID may be empty.
func (s *Customers) validateIDs(customerID, eventID string) *messages.FieldError {
	v := s.validator
	v.Rules = readRules
	probe := footfallv1.Event{EventId: eventID, CustomerId: customerID}
	if eventID == "" {
		probe.EventId = "-"
	}
	switch f := v.Validate(&probe); f.Field {
	case "event_id":
		return &messages.FieldError{Field: "wait_for", Reason: f.Reason}
	case "customer_id":
		return f
	default: // the IDs are valid, and the error is about the probe's missing time
		return nil
	}
}

// featureTime returns the time to compute features for, in Unix milliseconds: at or, by default,
// the time of the answer. It cannot be before the customer's latest event, because the state
// contains that event.
func featureTime(a *actors.Answer, at *timestamppb.Timestamp) (int64, error) {
	if at == nil {
		return a.AsOf, nil
	}
	ms, last := at.AsTime().UnixMilli(), a.Record.Lifetime().LastEvent
	if ms < last {
		return 0, &messages.FieldError{Field: "at", Reason: fmt.Sprintf("must not be before %s, the latest event of customer %q: this node has no warehouse with earlier states", formatTime(last), a.CustomerID)}
	}
	if at.AsTime().Year() > 2200 {
		return 0, &messages.FieldError{Field: "at", Reason: "must not be after 2200"}
	}
	return ms, nil
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339Nano) }

// annotateScores sets the kind and the period of each score, and the customer's segment.
func (s *Customers) annotateScores(c *footfallv1.Customer) {
	if s.models == nil {
		return
	}
	for _, score := range c.GetScores() {
		if contract := s.models.Contract(score.GetModel(), score.GetVersion()); contract != nil {
			score.Kind = new(string(contract.Outputs[0].Kind))
			if days := contract.Outputs[0].Horizon(); days > 0 {
				score.HorizonDays = new(uint32(days))
			}
		}
		c.Segment = cmp.Or(s.models.Segment(score.GetModel(), score.GetVersion(), float32(score.GetValue())), c.GetSegment())
	}
}

// render returns a customer with its features at a time, and its latest scores.
func (s *Customers) render(a *actors.Answer, at int64) *footfallv1.Customer {
	c := s.renderState(a.Record, a.Calendar, a.CustomerID, a.Shard, a.Next, at)
	for _, score := range a.Scores {
		c.Scores = append(c.Scores, &footfallv1.Score{
			Model:   score.Model,
			Version: score.Version,
			Value:   shortFloat(score.Value),
			Offset:  int64(score.Position.Offset),
			Time:    timestamppb.New(time.UnixMilli(score.Time)),
		})
	}
	s.addExpressionFeatures(c, a, at)
	s.annotateScores(c)
	c.ReturnForecast = s.returnForecast(a, at)
	c.Audiences = s.memberships(a.Audiences)
	if a.Due != 0 {
		c.NextEvaluation = timestamppb.New(time.UnixMilli(a.Due))
	}
	return c
}

// memberships returns the customer's audiences, and why the customer is in each.
func (s *Customers) memberships(members []audiences.Member) (out []*footfallv1.Membership) {
	for i := range members {
		m := &members[i]
		one := &footfallv1.Membership{
			Audience: m.Name, Since: timestamppb.New(time.UnixMilli(m.Since)), Offset: int64(m.Offset), Cause: m.Cause.String(),
			Basis: s.definitions.Get(m.Name).GetBasis(),
		}
		one.Values, one.Texts = valueMaps(m.Values)
		out = append(out, one)
	}
	return out
}

// valueMaps splits the values of variables into numbers and texts.
func valueMaps(values []expression.Value) (numbers map[string]float64, texts map[string]string) {
	for _, v := range values {
		switch {
		case v.Text == "" && numbers == nil:
			numbers = map[string]float64{v.Name: v.Number}
		case v.Text == "":
			numbers[v.Name] = v.Number
		case texts == nil:
			texts = map[string]string{v.Name: v.Text}
		default:
			texts[v.Name] = v.Text
		}
	}
	return numbers, texts
}

// renderState is render without scores.
func (s *Customers) renderState(rec behavior.Record, cal *behavior.Calendar, customerID string, shard int, next uint64, at int64) *footfallv1.Customer {
	total := rec.Lifetime()
	c := &footfallv1.Customer{
		Shard:         uint32(shard),
		Owner:         s.id.Name,
		AsOf:          &footfallv1.AsOf{Time: timestamppb.New(time.UnixMilli(at)), Offset: int64(next) - 1},
		LastEventTime: timestamppb.New(time.UnixMilli(total.LastEvent)),
		Features:      make(map[string]float64, len(behavior.FeatureTable)),
		Lifetime:      renderLifetime(total),
	}
	setIDs(c, rec, customerID)
	for _, d := range rec.Consents() {
		consent := &footfallv1.ConsentState{Purpose: d.Purpose, Granted: d.Granted, Time: timestamppb.New(time.UnixMilli(d.At))}
		if d.Until != 0 {
			consent.Until = timestamppb.New(time.UnixMilli(d.Until))
		}
		c.Consents = append(c.Consents, consent)
	}
	c.Shared, c.Rhythm = rec.Shared(), renderRhythm(rec, cal, at)
	for _, item := range rec.Cart() {
		c.Cart = append(c.Cart, &footfallv1.CartItem{
			ProductId: item.ProductID, Name: s.host.Catalogue().Name(item.ProductID), Quantity: float64(item.Quantity) / 1000,
		})
	}
	for _, d := range rec.BusyDays() {
		c.BusyDays = append(c.BusyDays, &footfallv1.BusyDay{Date: behavior.FormatDate(d.Day), Orders: d.Orders, Spend: messages.FormatMoney(d.Spend)})
	}
	var features behavior.Features
	rec.Features(at, cal, &features)
	for i, v := range features {
		c.Features[behavior.FeatureTable[i].Name] = v
	}
	var days [10][5]float64
	rec.Sequence(at, cal, &days)
	for _, d := range days {
		c.Sequence = append(c.Sequence, &footfallv1.ShoppingDay{AgeDays: d[0], GapDays: d[1], LogSpend: d[2], Departments: d[3], DiscountShare: d[4]})
	}
	if attributes := rec.Attributes(); len(attributes) > 0 {
		c.Attributes = make(map[string]string, len(attributes))
		for _, a := range attributes {
			c.Attributes[a.Key] = a.Value
		}
	}
	return c
}

// renderRhythm returns the rhythm of a customer at a time, nil without an order.
func renderRhythm(rec behavior.Record, cal *behavior.Calendar, at int64) *footfallv1.Rhythm {
	s := behavior.Snapshot{Unlimited: true}
	if s.Load(rec, at, cal); !s.Bought() {
		return nil
	}
	r := &footfallv1.Rhythm{RecencyDays: s.Feature(behavior.RecencyDays), UsualGap: s.UsualGap()}
	if r.GetUsualGap() > 0 {
		r.Overdue = s.Overdue()
	}
	return r
}

// setIDs sets all IDs of a customer.
func setIDs(c *footfallv1.Customer, rec behavior.Record, customerID string) {
	c.IdentifiedAs = rec.KnownAs()
	c.CustomerId, c.AlsoKnownAs = cmp.Or(c.GetIdentifiedAs(), customerID), nil
	for _, id := range append(rec.Aliases(), customerID) {
		if id != c.GetCustomerId() {
			c.AlsoKnownAs = append(c.AlsoKnownAs, id)
		}
	}
}

func renderLifetime(l behavior.Lifetime) *footfallv1.Lifetime {
	out := &footfallv1.Lifetime{
		Events:            l.Events,
		Purchases:         l.Purchases,
		ShoppingDays:      l.ShoppingDays,
		Refunds:           l.Refunds,
		PageViews:         l.PageViews,
		CartAdds:          l.CartAdds,
		CartRemoves:       l.CartRemoves,
		CampaignsReceived: l.Campaigns,
		CouponsRedeemed:   l.Redemptions,
		Held:              messages.FormatMoney(l.Held),
		Spend:             messages.FormatMoney(l.Spend),
		Discount:          messages.FormatMoney(l.Discount),
		FirstDaySpend:     messages.FormatMoney(l.FirstDaySpend),
	}
	if l.Purchases > 0 {
		out.FirstShoppingDay = behavior.FormatDate(l.FirstShoppingDay)
		out.LastShoppingDay = behavior.FormatDate(l.LastShoppingDay)
	}
	return out
}

// shortFloat converts a float32 by its shortest decimal, so that JSON shows 0.1 and not
// 0.10000000149011612. float32(shortFloat(v)) == v.
func shortFloat(v float32) float64 {
	f, err := strconv.ParseFloat(strconv.FormatFloat(float64(v), 'g', -1, 32), 64)
	if err != nil {
		return float64(v)
	}
	return f
}
