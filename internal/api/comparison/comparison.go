// Package comparison says how the members of an audience differ from the other customers. Each
// shard sums up a sample of both groups with [ProfileShard], and [Compare] adds up the profiles.
package comparison

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"

	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

const (
	// sampleSize is the largest group that is read completely.
	sampleSize = 20_000
	// maxValues bounds the values of one kind of trait in a shard, such as an attribute's values.
	maxValues = 4000
	// minHolders is the number of customers of a group who must share a trait, so that none
	// describes a single person.
	minHolders = 5
	// minZ is the number of standard errors by which shares must differ. It is high, because
	// thousands of traits are compared.
	minZ          = 4
	minDifference = 0.02

	maxTraits, maxTraitsOfKind = 12, 3
)

// measure is a number whose averages are compared.
type measure struct {
	title string
	value *expression.Expression
	typ   expression.ColumnType
}

var measures = sync.OnceValue(func() (all []measure) {
	for _, m := range [][3]string{
		{"Lifetime spend", "spend", "money"},
		{"Spend in the last 12 weeks", "spend_84", "money"},
		{"Orders", "purchases", "number"},
		{"Average order", "spend / purchases", "money"},
		{"Time since the last order", "since(purchase)", "days"},
		{"Usual time between orders", "usual_gap", "days"},
		{"Discount received", "discount / (spend + discount)", "share"},
		{"Chance to come back", "return_probability", "share"},
		{"Expected spend in 12 months", "expected_spend", "money"},
	} {
		value, err := expression.Number(m[1], nil)
		if err != nil {
			panic(err) // the expressions are constant
		}
		all = append(all, measure{m[0], value, expression.ColumnType(m[2])})
	}
	return all
})

// Step returns n, so that one in n customers of a group is a large enough sample.
func Step(customers uint64) uint64 { return max(1, (customers+sampleSize-1)/sampleSize) }

// Host has the customers of a node. *actors.Host implements it.
type Host interface {
	Select(ctx context.Context, shard int, sel *listing.Request) (*listing.Page, error)
}

// ProfileShard sums up both groups in a shard of this node. It fails like Host.Select.
func ProfileShard(ctx context.Context, host Host, r *footfallv1.ProfileShardRequest) (*footfallv1.ProfileShardResponse, error) {
	outside, err := expression.Condition(fmt.Sprintf("!(%q in audiences)", r.GetAudience()), nil)
	if err != nil {
		return nil, err
	}
	p := &profiler{values: map[string]int{}}
	for _, m := range measures() {
		p.needs |= m.value.Needs()
	}
	out := &footfallv1.ProfileShardResponse{Members: newProfile(), Others: newProfile()}
	for _, sel := range []*listing.Request{
		{Audience: r.GetAudience(), Guests: true, Limit: 1, Each: p.sampler(out.GetMembers(), r.GetMemberStep())},
		{Where: outside, Limit: 1, Each: p.sampler(out.GetOthers(), r.GetOtherStep())},
	} {
		if _, err := host.Select(ctx, int(r.GetShard()), sel); err != nil {
			return nil, err
		}
	}
	for kind, n := range p.values {
		if n > maxValues {
			out.Skipped = append(out.Skipped, kind)
		}
	}
	return out, nil
}

func newProfile() *footfallv1.GroupProfile {
	n := len(measures())
	return &footfallv1.GroupProfile{Sums: make([]float64, n), Counts: make([]uint64, n), Traits: map[string]uint64{}}
}

// trait is a value that a customer has, such as a brand that the customer has bought.
type trait struct{ kind, value string }

// profiler adds customers to profiles.
type profiler struct {
	needs expression.Needs
	// values counts the entries of each kind of trait in the profiles.
	values map[string]int

	facts  expression.Facts
	orders []behavior.Order
	lines  []behavior.OrderLine
}

// sampler returns a function that adds one in step customers to a profile.
func (p *profiler) sampler(into *footfallv1.GroupProfile, step uint64) func(*expression.Source) {
	return func(c *expression.Source) {
		if xxhash.Sum64String(c.ID)%max(step, 1) != 0 || c.Record.Shared() {
			return
		}
		into.Customers++
		p.facts.Load(p.needs, c)
		for i, m := range measures() {
			if v, ok := m.value.Value(&p.facts); ok && !math.IsInf(v, 0) {
				into.Sums[i] += v
				into.Counts[i]++
			}
		}
		for t := range p.traitsOf(c) {
			if t.value == "" || p.values[t.kind] > maxValues {
				continue
			}
			key := t.kind + "\n" + t.value
			if into.Traits[key]++; into.GetTraits()[key] == 1 {
				p.values[t.kind]++
			}
		}
	}
}

func (p *profiler) traitsOf(c *expression.Source) map[trait]bool {
	traits := map[trait]bool{{"segment", c.Segment}: true}
	for _, a := range c.Record.Attributes() {
		traits[trait{"attributes." + a.Key, a.Value}] = true
	}
	for _, d := range c.Record.Consents() {
		if granted, _ := c.Record.Consent(d.Purpose, c.At); granted {
			traits[trait{"consent", d.Purpose}] = true
		}
	}
	p.orders = c.Orders(p.orders[:0])
	for i := range p.orders {
		o := &p.orders[i]
		if !o.Counts() {
			continue
		}
		traits[trait{"store", o.Store}], traits[trait{"channel", o.Channel}] = true, true
		p.lines = o.Lines(p.lines)
		for j := range p.lines {
			if !p.lines[j].Counts() {
				continue
			}
			product, _ := c.Catalogue.Get(p.lines[j].ProductID)
			traits[trait{"department", p.lines[j].Department}] = true
			traits[trait{"category", product.Category}], traits[trait{"brand", product.Brand}] = true, true
		}
	}
	return traits
}

// Compare adds up the profiles of the shards and compares both groups. Profiles may be nil.
func Compare(shards []*footfallv1.ProfileShardResponse) *footfallv1.AudienceComparison {
	members, others := newProfile(), newProfile()
	var skipped []string
	for _, shard := range shards {
		addProfile(members, shard.GetMembers())
		addProfile(others, shard.GetOthers())
		skipped = append(skipped, shard.GetSkipped()...)
	}
	out := &footfallv1.AudienceComparison{Members: members.GetCustomers(), Others: others.GetCustomers()}
	for i, m := range measures() {
		if members.GetCounts()[i] > 0 && others.GetCounts()[i] > 0 {
			out.Measures = append(out.Measures, &footfallv1.ComparedMeasure{
				Title: m.title, Expression: m.value.String(), Type: string(m.typ),
				Members: members.GetSums()[i] / float64(members.GetCounts()[i]), Others: others.GetSums()[i] / float64(others.GetCounts()[i]),
			})
		}
	}
	ofKind := map[string]int{}
	for _, t := range differingTraits(members, others) {
		if ofKind[t.GetKind()]++; ofKind[t.GetKind()] <= maxTraitsOfKind && len(out.GetTraits()) < maxTraits && !slices.Contains(skipped, t.GetKind()) {
			out.Traits = append(out.Traits, t)
		}
	}
	return out
}

func addProfile(to, p *footfallv1.GroupProfile) {
	to.Customers += p.GetCustomers()
	for i := range min(len(to.GetSums()), len(p.GetSums()), len(p.GetCounts())) {
		to.Sums[i] += p.GetSums()[i]
		to.Counts[i] += p.GetCounts()[i]
	}
	for key, n := range p.GetTraits() {
		to.Traits[key] += n
	}
}

// differingTraits returns the traits whose shares differ by more than chance explains, the largest
// difference first.
func differingTraits(members, others *footfallv1.GroupProfile) (out []*footfallv1.ComparedTrait) {
	m, o := float64(members.GetCustomers()), float64(others.GetCustomers())
	if m == 0 || o == 0 {
		return nil
	}
	keys := slices.AppendSeq(slices.Collect(maps.Keys(members.GetTraits())), maps.Keys(others.GetTraits()))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		a, b := float64(members.GetTraits()[key]), float64(others.GetTraits()[key])
		pooled, difference := (a+b)/(m+o), a/m-b/o
		holders := b
		if difference > 0 {
			holders = a
		}
		if holders >= minHolders && math.Abs(difference) >= max(minDifference, minZ*math.Sqrt(pooled*(1-pooled)*(1/m+1/o))) {
			kind, value, _ := strings.Cut(key, "\n")
			out = append(out, &footfallv1.ComparedTrait{Kind: kind, Value: value, Members: a / m, Others: b / o})
		}
	}
	slices.SortStableFunc(out, func(a, b *footfallv1.ComparedTrait) int {
		return cmp.Compare(math.Abs(b.GetMembers()-b.GetOthers()), math.Abs(a.GetMembers()-a.GetOthers()))
	})
	return out
}
