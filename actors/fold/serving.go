package fold

import (
	"maps"
	"slices"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// ServingVersions lists the versions whose scores customers get, by model.
type ServingVersions map[string][]servingVersion

type servingVersion struct {
	name string
	// share is the share of the customers that a canary scores; 0 for a champion.
	share float64
}

// ServingOf returns the versions in a reply of the scorer.
func ServingOf(models []messages.ModelScores) ServingVersions {
	v := make(ServingVersions, len(models))
	for _, m := range models {
		v[m.Model] = append(v[m.Model], servingVersion{m.Version, m.Share})
	}
	return v
}

// ServingOfRefs is the inverse of [ServingVersions.Refs].
func ServingOfRefs(refs []*footfallv1.ModelRef) ServingVersions {
	if len(refs) == 0 {
		return nil
	}
	v := make(ServingVersions)
	for _, r := range refs {
		v[r.GetModel()] = append(v[r.GetModel()], servingVersion{r.GetVersion(), r.GetShare()})
	}
	return v
}

// Refs returns the versions for a checkpoint.
func (v ServingVersions) Refs() []*footfallv1.ModelRef {
	var out []*footfallv1.ModelRef
	for _, model := range slices.Sorted(maps.Keys(v)) {
		for _, version := range v[model] {
			out = append(out, &footfallv1.ModelRef{Model: model, Version: version.name, Share: version.share})
		}
	}
	return out
}

// Scored reports whether a customer's encoded scores have a score of each model, from the version
// that serves this customer.
func (v ServingVersions) Scored(t ModelTable, id, scores []byte) bool {
	found := 0
	for score := range EachScore(scores) {
		if int(score.Model) < len(t.Refs) && v.serves(t.Refs[score.Model], id) {
			found++
		}
	}
	return found == len(v)
}

// serves reports whether a version is the one that scores a customer.
func (v ServingVersions) serves(ref *footfallv1.ModelRef, id []byte) (ok bool) {
	for _, version := range v[ref.GetModel()] {
		if version.share == 0 {
			ok = ok || version.name == ref.GetVersion()
		} else if messages.InShare(messages.CustomerHash(id), messages.ModelHash(ref.GetModel()), version.share) {
			return version.name == ref.GetVersion()
		}
	}
	return ok
}

// ChangedBy reports whether newer has a model that v lacks, or has with other versions or shares.
func (v ServingVersions) ChangedBy(newer ServingVersions) bool {
	for model, versions := range newer {
		old := v[model]
		if len(old) != len(versions) || slices.ContainsFunc(versions, func(one servingVersion) bool { return !slices.Contains(old, one) }) {
			return true
		}
	}
	return false
}

// AllIn reports whether a reply of the scorer has scores of all models.
func (v ServingVersions) AllIn(reply []messages.ModelScores) bool {
	for model := range v {
		if !slices.ContainsFunc(reply, func(m messages.ModelScores) bool { return m.Model == model }) {
			return false
		}
	}
	return true
}

// With returns a copy of v in which the models of newer have newer's versions.
func (v ServingVersions) With(newer ServingVersions) ServingVersions {
	out := maps.Clone(v)
	if out == nil {
		out = make(ServingVersions, len(newer))
	}
	maps.Copy(out, newer)
	return out
}
