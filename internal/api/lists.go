package api

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
	"footfall/behavior/recommend"
	"footfall/internal/api/lists"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	defaultListLimit = 100
	// maxListLimit bounds the customers of one response.
	maxListLimit = 2000
	maxColumns   = 100
)

// ListCustomers implements the gRPC service.
func (s *Customers) ListCustomers(ctx context.Context, r *footfallv1.ListCustomersRequest) (*footfallv1.ListCustomersResponse, error) {
	r = proto.CloneOf(r)
	switch {
	case r.GetLimit() == 0:
		r.Limit = defaultListLimit
	case r.GetLimit() > maxListLimit:
		return nil, &messages.FieldError{Field: "limit", Reason: fmt.Sprintf("must be at most %d; ask for the next page to get more", maxListLimit)}
	}
	sel, names, err := s.prepareList(ctx, r)
	if err != nil {
		return nil, err
	}
	out, err := lists.Collect(ctx, r, s.id.Shards, s.selectCustomers)
	if err != nil {
		return nil, err
	}
	for i, c := range sel.Columns {
		out.Columns = append(out.Columns, &footfallv1.ListColumn{Name: names[i], Type: string(c.Type())})
	}
	if r.GetPage() == "" {
		out.Warnings = append(s.listWarnings(ctx, sel), consentWarnings(r, len(out.GetCustomers())+len(out.GetMissing()) == 0)...)
	}
	return out, nil
}

// prepareList validates a client's request, and replaces its columns by the expressions that the
// owners of the shards compute. names are the columns as the client wrote them.
func (s *Customers) prepareList(ctx context.Context, r *footfallv1.ListCustomersRequest) (sel *listing.Request, names []string, err error) {
	names = lists.SplitColumns(r.GetColumns())
	switch {
	case len(names) > maxColumns:
		return nil, nil, &messages.FieldError{Field: "columns", Reason: fmt.Sprintf("must be at most %d, not %d", maxColumns, len(names))}
	case len(r.GetSearch()) > messages.MaxAttributeValue:
		return nil, nil, &messages.FieldError{Field: "search", Reason: fmt.Sprintf("must have at most %d bytes", messages.MaxAttributeValue)}
	case len(r.GetConsent()) > messages.MaxPurpose:
		return nil, nil, &messages.FieldError{Field: "consent", Reason: fmt.Sprintf("must be a purpose of at most %d bytes, such as email", messages.MaxPurpose)}
	case r.GetAudience() != "" && s.definitions.Get(r.GetAudience()) == nil:
		return nil, nil, noAudience(r.GetAudience())
	}
	models := sync.OnceValue(func() []string { return s.modelNames(ctx) })
	r.Columns = slices.Clone(names)
	for i, name := range names {
		if expression.IsFreeName(name) && !isProspectColumn(r, name) && !slices.Contains(models(), name) {
			r.Columns[i] = expression.AttributeColumn(name)
		}
	}
	if sel, err = s.compileSelection(ctx, r); err == nil && sel.LikelyToBuy != nil && r.GetPage() == "" {
		err = s.checkTarget(ctx, sel.LikelyToBuy.Target())
	}
	return sel, names, err
}

// isProspectColumn reports whether a column is the score or the reason of a likely buyer.
func isProspectColumn(r *footfallv1.ListCustomersRequest, name string) bool {
	return r.GetLikelyToBuy() != "" && (name == listing.ScoreColumn || name == listing.ReasonColumn)
}

// listWarnings returns the warnings about the names in a request.
func (s *Customers) listWarnings(ctx context.Context, sel *listing.Request) []string {
	expressions := []*expression.Expression{sel.Where, sel.Order}
	for _, c := range sel.Columns {
		expressions = append(expressions, c.Value)
	}
	warnings := s.names.Warnings(ctx, expressions...)
	if sel.LikelyToBuy != nil && s.productStats() == nil {
		warnings = append(warnings, warningNoStats)
	}
	return warnings
}

// consentWarnings explains an empty list that requires consent.
func consentWarnings(r *footfallv1.ListCustomersRequest, empty bool) []string {
	if !empty || r.GetConsent() == "" {
		return nil
	}
	return []string{fmt.Sprintf("nobody in this list consents to %q; a customer who has not decided does not consent", r.GetConsent())}
}

// compileSelection compiles the expressions of a request.
func (s *Customers) compileSelection(ctx context.Context, r *footfallv1.ListCustomersRequest) (sel *listing.Request, err error) {
	sel = &listing.Request{
		Limit: int(r.GetLimit()), Count: r.GetCount(), Guests: r.GetGuests() || r.GetAudience() != "", Unsorted: r.GetUnsorted(),
		Audience: r.GetAudience(), Consent: r.GetConsent(), Words: strings.Fields(strings.ToLower(r.GetSearch())),
	}
	for i, text := range r.GetColumns() {
		c := listing.Column{Name: text}
		if !isProspectColumn(r, text) {
			if c.Value, err = s.compile(ctx, fmt.Sprintf("columns[%d]", i), text, expression.Column); err != nil {
				return nil, err
			}
		}
		sel.Columns = append(sel.Columns, c)
	}
	if r.GetWhere() != "" {
		if sel.Where, err = s.compile(ctx, "where", r.GetWhere(), expression.Condition); err != nil {
			return nil, err
		}
	}
	if r.GetOrder() != "" {
		text, ascending := expression.CutAscending(r.GetOrder())
		if sel.Order, err = s.compile(ctx, "order", text, expression.Column); err != nil {
			return nil, err
		}
		if sel.Unsorted && !sel.Order.IsNumber() {
			return nil, &messages.FieldError{Field: "order", Reason: "must be a number, because the caller sorts an unsorted list by its values"}
		}
		sel.Ascending = ascending
	}
	if r.GetLikelyToBuy() != "" {
		if sel.Order != nil {
			return nil, &messages.FieldError{Field: "order", Reason: "must be empty, because likely_to_buy sorts the list"}
		}
		target := recommend.ParseTarget(r.GetLikelyToBuy())
		if target.ID == "" {
			return nil, &messages.FieldError{Field: "likely_to_buy", Reason: "needs a name after the colon, such as category:Coffee"}
		}
		sel.LikelyToBuy = recommend.NewProspects(target, s.productStats(), s.host.Catalogue())
	}
	return sel, nil
}

// checkTarget returns an error unless an order or the catalogue has the product or group. The list
// for a misspelt name would look right, since it has the most active customers.
func (s *Customers) checkTarget(ctx context.Context, target recommend.Target) error {
	name := expression.RuleName{Kind: string(target.Kind), Name: target.ID}
	if warnings := s.names.Check(ctx, name); len(warnings) > 0 {
		return &messages.FieldError{Field: "likely_to_buy", Reason: warnings[0]}
	}
	return nil
}

// compile compiles an expression. It may use the cluster's audiences, and the scores of the
// cluster's models and of the demo models. The called node checks these names, not the owners of
// the shards.
func (s *Customers) compile(ctx context.Context, field, text string, compile func(string, []string) (*expression.Expression, error)) (*expression.Expression, error) {
	e, err := compile(text, expression.AnyModel)
	if !routing.IsForwarded(ctx) {
		if err != nil || len(e.Models()) > 0 { // an unknown name may be the cause of the error
			e, err = compile(text, s.modelNames(ctx))
		}
		if err == nil && len(e.Audiences()) > 0 {
			err = e.CheckAudiences(s.audienceNames())
		}
	}
	if fieldErr, ok := errors.AsType[*expression.Error](err); ok {
		return nil, &messages.FieldError{Field: field, Reason: fieldErr.Error()}
	}
	return e, err
}

// audienceNames returns the names of all audiences.
func (s *Customers) audienceNames() (names []string) {
	for _, a := range s.definitions.List() {
		names = append(names, a.GetName())
	}
	return names
}

// modelNames returns the names of all models.
func (s *Customers) modelNames(ctx context.Context) []string {
	names := []string{"churn_risk", "purchase_prediction", "purchase_sequence"}
	list, err := s.admin.ListModels(ctx, &footfallv1.ListModelsRequest{})
	if err != nil || len(list.GetMissing()) > 0 {
		return expression.AnyModel
	}
	for _, m := range list.GetModels() {
		if m.GetName() != messages.Ranker {
			names = append(names, m.GetName())
		}
	}
	return names
}

// selectCustomers returns customers of a shard from its owner.
func (s *Customers) selectCustomers(ctx context.Context, r *footfallv1.SelectCustomersRequest) (*footfallv1.SelectCustomersResponse, error) {
	ctx, cancel := routing.WithShardTimeout(ctx)
	defer cancel()
	return routing.Route(ctx, s.router, int(r.GetShard()),
		func(ctx context.Context) (*footfallv1.SelectCustomersResponse, error) { return s.selectLocal(ctx, r) },
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.SelectCustomersResponse, error) {
			return footfallv1.NewNodeServiceClient(owner).SelectCustomers(ctx, r)
		})
}

// selectLocal returns customers of a shard of this node.
func (s *Customers) selectLocal(ctx context.Context, r *footfallv1.SelectCustomersRequest) (*footfallv1.SelectCustomersResponse, error) {
	sel, err := s.compileSelection(ctx, r.GetList())
	if err != nil {
		return nil, err
	}
	if r.GetAfter() != nil {
		after := lists.SortKey(r.GetAfter())
		sel.After = &after
	}
	found, err := s.host.Select(ctx, int(r.GetShard()), sel)
	if err != nil {
		return nil, err
	}
	out := &footfallv1.SelectCustomersResponse{More: found.More, Total: found.Total, Population: found.Population}
	for i := range found.Customers {
		c := &found.Customers[i]
		out.Customers = append(out.Customers, renderListed(c))
		out.Cursors = append(out.Cursors, lists.CursorOf(c.Place))
	}
	return out, nil
}

func renderListed(c *listing.Customer) *footfallv1.ListedCustomer {
	total := c.Record.Lifetime()
	out := &footfallv1.ListedCustomer{
		CustomerId: c.Place.ID, Purchases: total.Purchases, Spend: messages.FormatMoney(total.Spend), Spend_84: messages.FormatMoney(c.Spend84),
		Segment: c.Segment, Audiences: c.Audiences, Cells: c.Cells,
	}
	if name := c.Record.KnownAs(); name != "" {
		out.CustomerId = name
	}
	if total.LastPurchase != 0 {
		out.LastPurchase = timestamppb.New(time.UnixMilli(total.LastPurchase))
	}
	if !math.IsNaN(c.Order) {
		out.Order = &c.Order
	}
	if c.Reason != "" {
		out.Reason = &c.Reason
	}
	for _, v := range c.Values {
		if v.Text != "" {
			if out.Texts == nil {
				out.Texts = map[string]string{}
			}
			out.Texts[v.Name] = v.Text
			continue
		}
		if out.Values == nil {
			out.Values = map[string]float64{}
		}
		out.Values[v.Name] = v.Number
	}
	return out
}
