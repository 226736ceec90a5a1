package merge

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"footfall/messages/footfallv1"
)

// Audiences adds up the nodes' counts of members, with the definitions of self. twice reports that
// two nodes counted the same shard. A node with another definition counts as still evaluating.
func Audiences(responses map[string]*footfallv1.ListAudiencesResponse, self string, shards int) (out *footfallv1.ListAudiencesResponse, twice bool) {
	out = &footfallv1.ListAudiencesResponse{}
	counted := make([]bool, shards)
	for _, a := range responses[self].GetAudiences() {
		a = proto.CloneOf(a)
		a.Customers, a.Evaluating = 0, nil
		out.Audiences = append(out.Audiences, a)
	}
	for _, r := range responses {
		byName := map[string]*footfallv1.Audience{}
		for _, a := range r.GetAudiences() {
			byName[a.GetName()] = a
		}
		var owned []uint32
		for shard := range uint32(shards) {
			if !slices.Contains(r.GetMissing(), shard) {
				owned, twice, counted[shard] = append(owned, shard), twice || counted[shard], true
			}
		}
		for _, a := range out.GetAudiences() {
			part := byName[a.GetName()]
			if part.GetWhere() == a.GetWhere() && part.GetStay() == a.GetStay() && part.GetReentry() == a.GetReentry() {
				a.Evaluating = append(a.Evaluating, part.GetEvaluating()...)
			} else {
				a.Evaluating = append(a.Evaluating, owned...)
			}
			a.Customers += part.GetCustomers()
		}
	}
	for shard, has := range counted {
		if !has {
			out.Missing = append(out.Missing, uint32(shard))
		}
	}
	for _, a := range out.GetAudiences() {
		slices.Sort(a.Evaluating)
		a.Missing = out.GetMissing()
	}
	return out, twice
}
