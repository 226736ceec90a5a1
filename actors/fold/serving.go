package fold

import (
	"maps"
	"slices"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// ServingVersions lists the versions that currently serve, by model.
type ServingVersions map[string][]string

// ServingOf returns the versions in a reply of the scorer.
func ServingOf(models []messages.ModelScores) ServingVersions {
	v := make(ServingVersions, len(models))
	for _, m := range models {
		v[m.Model] = append(v[m.Model], m.Version)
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
		v[r.GetModel()] = append(v[r.GetModel()], r.GetVersion())
	}
	return v
}

// Refs returns the versions for a checkpoint.
func (v ServingVersions) Refs() []*footfallv1.ModelRef {
	var out []*footfallv1.ModelRef
	for _, model := range slices.Sorted(maps.Keys(v)) {
		for _, version := range v[model] {
			out = append(out, &footfallv1.ModelRef{Model: model, Version: version})
		}
	}
	return out
}

// Replaced reports whether the model version with a number no longer serves.
func (v ServingVersions) Replaced(t ModelTable, number uint16) bool {
	if int(number) >= len(t.Refs) {
		return false
	}
	ref := t.Refs[number]
	serving, known := v[ref.GetModel()]
	return known && !slices.Contains(serving, ref.GetVersion())
}

// AnyReplacedBy reports whether newer lacks one of v's versions, for a model that newer lists.
func (v ServingVersions) AnyReplacedBy(newer ServingVersions) bool {
	for model, serving := range newer {
		for _, version := range v[model] {
			if !slices.Contains(serving, version) {
				return true
			}
		}
	}
	return false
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
