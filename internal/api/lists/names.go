package lists

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"footfall/actors/audiences/expression"
	"footfall/behavior/catalogue"
	"footfall/internal/api/routing"
	"footfall/messages/footfallv1"
)

// NameHost has the names of a node's data. *actors.Host implements it.
type NameHost interface {
	// FindNames offers the customers of a shard to a finder.
	FindNames(ctx context.Context, shard int, f *expression.NameFinder) error
	// Catalogue returns the product catalogue.
	Catalogue() *catalogue.Catalogue
}

// NameChecker warns of names in expressions that nobody has, such as a misspelt product.
//
// There is no index of names, which events would have to maintain. A search reads customers until
// it has found all names, and found names are cached. So only a wrong name costs a pass over all
// customers.
type NameChecker struct {
	Host   NameHost
	Router *routing.Router // nil for a single node
	Shards int
	Now    func() time.Time

	mu sync.Mutex // guards the fields below
	// found caches the names that exist. It is emptied at expires, because names may disappear.
	found   map[expression.RuleName]bool
	expires time.Time
}

const (
	// maxSearchedNames bounds the names of one search, whose time grows with their number.
	maxSearchedNames = 20
	searchTimeout    = 15 * time.Second

	maxCachedNames = 10_000
	nameCacheTTL   = 10 * time.Minute
)

// Warnings returns a warning for each name of the expressions that nobody has. It only warns of
// names that it has looked for everywhere: a shard that does not answer in time may have them.
// Expressions may be nil.
func (c *NameChecker) Warnings(ctx context.Context, expressions ...*expression.Expression) []string {
	var names []expression.RuleName
	for _, e := range expressions {
		if e != nil {
			names = append(names, e.RuleNames()...)
		}
	}
	return c.Check(ctx, names...)
}

// Check is [NameChecker.Warnings] for names.
func (c *NameChecker) Check(ctx context.Context, names ...expression.RuleName) (warnings []string) {
	names = c.selectUnknown(names)
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := routing.WithShardTimeout(ctx)
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	f := expression.NewNameFinder(names)
	// The catalogue comes first, so that a slow shard does not use up its time.
	readCatalogue := f.OfferCatalogue(ctx, c.Host.Catalogue()) == nil
	readCustomers := c.searchShards(ctx, f, names) == nil
	for i, nearest := range f.Nearest() {
		if n := names[i]; nearest == n.Name {
			c.addFound(n)
		} else if n.TooLong() || n.InCatalogue() && readCatalogue || !n.InCatalogue() && readCustomers {
			warnings = append(warnings, n.Warning(nearest))
		}
	}
	return warnings
}

// selectUnknown returns the first distinct names that are neither cached nor products of the
// catalogue.
func (c *NameChecker) selectUnknown(all []expression.RuleName) (names []expression.RuleName) {
	for _, n := range all {
		if _, listed := c.Host.Catalogue().Get(n.Name); listed && n.Kind == "product" || c.wasFound(n) || slices.Contains(names, n) {
			continue
		}
		if names = append(names, n); len(names) == maxSearchedNames {
			break
		}
	}
	return names
}

func (c *NameChecker) wasFound(n expression.RuleName) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.found[n] && c.Now().Before(c.expires)
}

func (c *NameChecker) addFound(n expression.RuleName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := c.Now(); !now.Before(c.expires) || len(c.found) == maxCachedNames {
		c.found, c.expires = map[expression.RuleName]bool{}, now.Add(nameCacheTTL)
	}
	c.found[n] = true
}

// searchShards searches this node's shards, and then asks the owners of the others for the remaining
// names.
func (c *NameChecker) searchShards(ctx context.Context, f *expression.NameFinder, names []expression.RuleName) error {
	var local []uint32
	remote := map[string][]uint32{}
	for shard := range c.Shards {
		if address := c.Router.Owner(shard).Address; address != "" {
			remote[address] = append(remote[address], uint32(shard))
		} else { // the search fails if the shard is not here either
			local = append(local, uint32(shard))
		}
	}
	if err := c.searchLocal(ctx, f, local); err != nil || !f.NeedsCustomers() {
		return err
	}
	var remaining []*footfallv1.RuleName
	for i, nearest := range f.Nearest() {
		if n := names[i]; nearest != n.Name && !n.InCatalogue() {
			remaining = append(remaining, &footfallv1.RuleName{Kind: n.Kind, Name: n.Name})
		}
	}
	var g errgroup.Group
	for address, shards := range remote {
		g.Go(func() error {
			ctx, conn, err := c.Router.Connect(ctx, address)
			if err != nil {
				return err
			}
			found, err := footfallv1.NewNodeServiceClient(conn).FindNames(ctx, &footfallv1.FindNamesRequest{Names: remaining, Shards: shards})
			for i, nearest := range found.GetNearest()[:min(len(found.GetNearest()), len(remaining))] {
				f.Offer(expression.RuleName{Kind: remaining[i].GetKind(), Name: nearest})
			}
			return err
		})
	}
	return g.Wait()
}

// searchLocal searches one shard at a time, so that it takes at most one core.
func (c *NameChecker) searchLocal(ctx context.Context, f *expression.NameFinder, shards []uint32) error {
	for _, shard := range shards {
		if !f.NeedsCustomers() {
			break
		}
		if err := c.Host.FindNames(ctx, int(shard), f); err != nil {
			return err
		}
	}
	return nil
}

// FindLocal answers another node's search. It fails unless this node serves the shards.
func (c *NameChecker) FindLocal(ctx context.Context, r *footfallv1.FindNamesRequest) (*footfallv1.FindNamesResponse, error) {
	var names []expression.RuleName
	for _, n := range r.GetNames() {
		names = append(names, expression.RuleName{Kind: n.GetKind(), Name: n.GetName()})
	}
	f := expression.NewNameFinder(names)
	if err := c.searchLocal(ctx, f, r.GetShards()); err != nil {
		return nil, err
	}
	return &footfallv1.FindNamesResponse{Shards: r.GetShards(), Nearest: f.Nearest()}, nil
}
