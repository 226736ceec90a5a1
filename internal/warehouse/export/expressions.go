package export

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/internal/datasets"
	"footfall/internal/warehouse"
	"footfall/messages/footfallv1"
)

// Expressions has the expression features of an export, and the data that only they read. The zero
// value has no features.
type Expressions struct {
	Features *expression.Features
	// Catalogue is today's. It applies to all days.
	Catalogue *catalogue.Catalogue
	// events has the custom events, attributes and so on by visible ID, in order of time. If it is
	// nil, they are among the events of the history.
	events map[string][]*footfallv1.Event
}

// ExpressionsOf reads the catalogue of a data set if the features need it.
func ExpressionsOf(ctx context.Context, data *datasets.Dataset, features *expression.Features) (Expressions, error) {
	if !features.UsesCatalogue() {
		return Expressions{Features: features}, nil
	}
	products, err := data.Products(ctx)
	return Expressions{Features: features, Catalogue: catalogue.New(products)}, err
}

// Expressions reads the catalogue and the events of the warehouse that the features need.
func (p *Past) Expressions(ctx context.Context, features *expression.Features) (e Expressions, err error) {
	e.Features = features
	outdated := false
	err = warehouse.Retry(func() (err error) {
		if outdated {
			if p.snapshot, err = p.warehouse.Snapshot(ctx); err != nil {
				return err
			}
		}
		if outdated = true; features.UsesCatalogue() {
			e.Catalogue, err = p.Catalogue(ctx)
		}
		if err == nil && features.ReadsEvents() {
			e.events, err = p.readJournal(ctx, features)
		}
		return err
	})
	return e, err
}

// Catalogue reads the table products.
func (p *Past) Catalogue(ctx context.Context) (*catalogue.Catalogue, error) {
	text := func(s *string) string { return *cmp.Or(s, new("")) }
	var products []catalogue.Product
	for _, f := range p.snapshot.Table(warehouse.ProductsTable) {
		err := readRows(ctx, p, f, nil, func(r *warehouse.Product) {
			products = append(products, catalogue.Product{
				ID: r.ProductID, Name: text(r.Name), Department: text(r.Department), Category: text(r.Category), Brand: text(r.Brand),
				ExcludeFromRecommendations: r.ExcludeFromRecommendations,
			})
		})
		if err != nil {
			return nil, err
		}
	}
	return catalogue.New(products), nil
}

// readJournal returns the events that the features read, of this part's customers under all their
// IDs.
func (p *Past) readJournal(ctx context.Context, features *expression.Features) (map[string][]*footfallv1.Event, error) {
	var (
		journal = fold.Journal{}
		invalid error
	)
	add := func(r *warehouse.Event) {
		e, ok, err := r.JournalEntry()
		if err != nil {
			invalid = fmt.Errorf("an event of %s: %w", r.CustomerID, err)
		} else if ok && (features.Reads(e.Event) || fold.Revises(e.Event)) {
			journal.Add(strings.Clone(r.CustomerID), e)
		}
	}
	files := p.snapshot.Table(warehouse.Events.Name)
	err := readOwn(ctx, p, files, func(r *warehouse.Event) {
		if p.has(r.CustomerID) {
			add(r)
		}
	})
	for _, f := range files {
		if err == nil && len(p.mergedIDs) > 0 {
			err = readRows(ctx, p, f, p.mergedIDs, add)
		}
	}
	return journal.ByPerson(func(id string) (string, bool) { return p.visibleID(id), p.has(id) }), cmp.Or(err, invalid)
}

// maxLeakyShare is the share of the customers up to which checkImportedSettings tolerates a
// setting.
const maxLeakyShare = .05

// checkImportedSettings refuses features that would give the labels away. An import of orders dates
// each attribute and consent by the customer's last order, so in past rows a customer has one
// exactly if no further order follows.
func checkImportedSettings(known *datasets.Folded, features *expression.Features) error {
	leaky := map[string]int{}
	for id, events := range known.Events {
		var seen []string
		for _, ev := range events {
			for _, name := range features.Settings(ev) {
				if slices.Contains(seen, name) {
					continue
				}
				if seen = append(seen, name); ev.GetImport() != nil && isAtRepeatOrder(known.Customers[id], ev) {
					leaky[name]++
				}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(leaky)) {
		if float64(leaky[name]) > maxLeakyShare*float64(len(known.Customers)) {
			return fmt.Errorf("a feature reads %s, which %d of %d customers have only since their last imported order, so it would tell a model who does not come back: "+
				"import it from a table of customers with an earlier date (columns.time or --as-of), or remove the feature", name, leaky[name], len(known.Customers))
		}
	}
	return nil
}

// isAtRepeatOrder reports whether an event has the time of an order that is not the customer's
// first.
func isAtRepeatOrder(h behavior.History, ev *footfallv1.Event) bool {
	if len(h.Record) == 0 {
		return false
	}
	orders, at := h.Orders(nil), ev.GetTime().AsTime().UnixMilli()
	return slices.ContainsFunc(orders, func(o behavior.Order) bool { return o.Time == at }) &&
		slices.ContainsFunc(orders, func(o behavior.Order) bool { return o.Time < at })
}
