package lists

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/messages/footfallv1"
)

const (
	// passTimeout ends each pass over a node's customers, once it has read its minimum.
	passTimeout = 500 * time.Millisecond

	maxSampledNames = 5000
	// maxAttributeValues bounds the values of one attribute. An attribute with more, such as an
	// e-mail address, is no choice for a menu, and lists none.
	maxAttributeValues = 500
	maxSampledKinds    = 200
	attributePrefix    = "attributes."
)

// NameSample collects the names that rules can use, by kind, in bounded memory. The zero value is
// empty. It is safe for concurrent use.
type NameSample struct {
	mu      sync.Mutex
	kinds   map[string]*nameSet
	partial bool
	orders  []behavior.Order
	lines   []behavior.OrderLine
}

type nameSet struct {
	names map[string]bool
	more  bool
}

// set returns the names of a kind; nil for the values of one attribute too many.
func (s *NameSample) set(kind string) *nameSet {
	if s.kinds == nil {
		s.kinds = map[string]*nameSet{}
	}
	set := s.kinds[kind]
	if set == nil && (len(s.kinds) < maxSampledKinds || !strings.HasPrefix(kind, attributePrefix)) {
		set = &nameSet{names: map[string]bool{}}
		s.kinds[strings.Clone(kind)] = set
	}
	return set
}

func (s *NameSample) add(kind, name string) {
	if name == "" {
		return
	}
	set, limit := s.set(kind), maxSampledNames
	if strings.HasPrefix(kind, attributePrefix) {
		limit = maxAttributeValues
	}
	switch {
	case set == nil || set.names[name]:
	case len(set.names) == limit:
		set.more = true
	default:
		set.names[strings.Clone(name)] = true
	}
}

// ReadShardFunc passes the customers of a shard of this node to a request.
type ReadShardFunc func(ctx context.Context, shard int, r *listing.Request) (*listing.Page, error)

// ReadShards adds the names of the customers of this node's shards, until its time is up. Shards
// are random samples of the customers, so only rare names are missed. Profiles, orders and line
// items each have their own pass, so that long order histories do not hide a rare attribute.
func (s *NameSample) ReadShards(ctx context.Context, shards []int, read ReadShardFunc) {
	s.readPass(ctx, shards, read, s.addProfile, 10_000)
	s.readPass(ctx, shards, read, s.addOrders, 1000)
	s.readPass(ctx, shards, read, s.addLines, 100)
}

// readPass calls add with customers for passTimeout, but with at least minCustomers, so that a busy
// node does not leave the menus empty.
func (s *NameSample) readPass(ctx context.Context, shards []int, read ReadShardFunc, add func(*expression.Source), minCustomers int) {
	timeout, stop := context.WithTimeout(ctx, passTimeout)
	defer stop()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	seen := 0
	request := &listing.Request{Guests: true, Limit: 1, Each: func(c *expression.Source) {
		s.mu.Lock()
		defer s.mu.Unlock()
		add(c)
		if seen++; seen >= minCustomers && timeout.Err() != nil {
			cancel()
		}
	}}
	for _, shard := range shards {
		err := ctx.Err()
		if err == nil {
			_, err = read(ctx, shard, request)
		}
		s.Merge(&footfallv1.ListNamesResponse{Partial: err != nil})
	}
}

func (s *NameSample) addProfile(c *expression.Source) {
	s.add("segment", c.Segment)
	for _, a := range c.Record.Attributes() {
		if a.Value != "" {
			s.add("attribute", a.Key)
			s.add(attributePrefix+a.Key, a.Value)
		}
	}
	for _, decision := range c.Record.Consents() {
		s.add("consent", decision.Purpose)
	}
	for campaign := range c.Record.Campaigns {
		s.add("received", campaign.ID)
	}
	for name := range c.Record.CustomNames {
		s.add("custom", name)
	}
}

// readOrders returns a customer's orders, which are valid until the next call.
func (s *NameSample) readOrders(c *expression.Source) []behavior.Order {
	if c.Record.Shared() { // it may have a million orders, and rules do not read them
		return nil
	}
	s.orders = c.Orders(s.orders[:0])
	return s.orders
}

func (s *NameSample) addOrders(c *expression.Source) {
	orders := s.readOrders(c)
	for i := range orders {
		s.add("store", orders[i].Store)
		s.add("channel", orders[i].Channel)
	}
}

func (s *NameSample) addLines(c *expression.Source) {
	orders := s.readOrders(c)
	for i := range orders {
		s.lines = orders[i].Lines(s.lines)
		for j := range s.lines {
			line := &s.lines[j]
			s.add("department", line.Department)
			if _, listed := c.Catalogue.Get(line.ProductID); !listed {
				s.add("product", line.ProductID)
			}
		}
	}
}

// ReadCatalogue adds the categories and brands of all products.
func (s *NameSample) ReadCatalogue(c *catalogue.Catalogue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range c.All() {
		s.add("category", p.Category)
		s.add("brand", p.Brand)
	}
}

// Merge adds the names of another node.
func (s *NameSample) Merge(other *footfallv1.ListNamesResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partial = s.partial || other.GetPartial()
	for kind, list := range other.GetKinds() {
		for _, name := range list.GetNames() {
			s.add(kind, name)
		}
		if set := s.set(kind); set != nil && list.GetMore() {
			set.more = true
		}
	}
}

// Response returns the names that were added.
func (s *NameSample) Response() *footfallv1.ListNamesResponse {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := &footfallv1.ListNamesResponse{Kinds: map[string]*footfallv1.NameList{}, Partial: s.partial}
	for kind, set := range s.kinds {
		out.Kinds[kind] = &footfallv1.NameList{More: set.more}
		if !set.more || !strings.HasPrefix(kind, attributePrefix) {
			out.Kinds[kind].Names = slices.Sorted(maps.Keys(set.names))
		}
	}
	return out
}
