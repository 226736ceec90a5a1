package orders

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Doubt is a question about a file that only its owner can answer. Nothing may be imported while
// one is open.
type Doubt struct {
	Question string `yaml:"question" json:"question"`
	// Evidence says what the file shows, in sentences.
	Evidence string `yaml:"evidence,omitempty" json:"evidence,omitempty"`
	// Choose is the number of a reading, counted from 1, that a user has written into a saved
	// mapping. [Parse] applies it.
	Choose *int `yaml:"choose" json:"choose,omitempty"`
	// Readings are the possible answers, the most likely one first.
	Readings []Reading `yaml:"readings" json:"readings"`
}

// Reading is one answer to a [Doubt].
type Reading struct {
	Text string `yaml:"text" json:"text"`
	// Revenue and Orders are the result of this reading; see [Options].SumOnly.
	Revenue string `yaml:"revenue,omitempty" json:"revenue,omitempty"`
	Orders  int64  `yaml:"orders,omitempty" json:"orders,omitempty"`
	// Set is the change of the mapping that settles the doubt.
	Set Patch `yaml:"set,flow" json:"set"`
}

// Patch is a change of a mapping, with the keys of its YAML form. Objects are merged, nil removes
// a key, and other values replace the mapping's. The keys [RowsFirst] and [RowsLast] have rules
// that go before and after the mapping's. A value may be anything that YAML can encode, such as
// [Names] or a slice of [Rule].
type Patch map[string]any

// The keys of a [Patch] that add rules.
const (
	RowsFirst = "rows_first"
	RowsLast  = "rows_last"
)

// Choose settles a doubt with one of its readings, both counted from 0: it applies the reading and
// removes the doubt. To settle one of [History].Doubts, append it to m.Doubts first, or pass its
// reading to [Mapping.Apply].
func (m *Mapping) Choose(doubt, reading int) error {
	if doubt < 0 || doubt >= len(m.Doubts) {
		return fmt.Errorf("there is no question %d; %d are open", doubt+1, len(m.Doubts))
	}
	d := m.Doubts[doubt]
	if reading < 0 || reading >= len(d.Readings) {
		return fmt.Errorf("%q has no reading %d; choose one from 1 to %d", d.Question, reading+1, len(d.Readings))
	}
	if err := m.Apply(d.Readings[reading].Set); err != nil {
		return fmt.Errorf("reading %d of %q: %w", reading+1, d.Question, err)
	}
	m.Doubts = slices.Concat(m.Doubts[:doubt], m.Doubts[doubt+1:])
	return nil
}

// Likeliest returns a copy of the mapping in which each doubt is settled with its first reading.
func (m *Mapping) Likeliest() (*Mapping, error) {
	c := m.Clone()
	for len(c.Doubts) > 0 {
		if err := c.Choose(0, 0); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Apply changes the mapping. After an error, the mapping is unchanged.
func (m *Mapping) Apply(p Patch) error {
	changes, err := toObject(p)
	if err != nil {
		return err
	}
	object := m.object()
	first, _ := changes[RowsFirst].([]any)
	last, _ := changes[RowsLast].([]any)
	delete(changes, RowsFirst)
	delete(changes, RowsLast)
	merge(object, changes)
	rows, _ := object["rows"].([]any)
	object["rows"] = slices.Concat(first, rows, last)
	text, err := yaml.Marshal(object)
	if err != nil {
		return err
	}
	changed, err := decode(text)
	if err == nil {
		err = changed.validate()
	}
	if err != nil {
		return err
	}
	changed.Doubts, changed.Evidence = m.Doubts, m.Evidence
	*m = *changed
	return nil
}

// Diff returns the patch that turns one mapping into another, apart from their doubts.
func Diff(from, to *Mapping) Patch {
	before, after := from.object(), to.object()
	p := difference(before, after)
	old, _ := before["rows"].([]any)
	rows, _ := p["rows"].([]any)
	if len(old) == 0 && len(rows) > 0 { // other readings may add rules, too
		delete(p, "rows")
		at := slices.IndexFunc(to.Rows, func(r Rule) bool { return r.Kind == SaleRow })
		if at < 0 {
			at = len(rows)
		}
		p.addRows(rows[:at], rows[at:])
		return p
	}
	for at := 0; len(old) > 0 && at+len(old) <= len(rows); at++ {
		if reflect.DeepEqual(old, rows[at:at+len(old)]) {
			delete(p, "rows")
			p.addRows(rows[:at], rows[at+len(old):])
			break
		}
	}
	return p
}

func (p Patch) addRows(first, last []any) {
	if len(first) > 0 {
		p[RowsFirst] = first
	}
	if len(last) > 0 {
		p[RowsLast] = last
	}
}

func difference(from, to map[string]any) Patch {
	p := Patch{}
	for key := range from {
		if _, kept := to[key]; !kept {
			p[key] = nil
		}
	}
	for key, value := range to {
		before, was := from[key].(map[string]any)
		after, is := value.(map[string]any)
		switch {
		case reflect.DeepEqual(from[key], value):
		case was && is:
			p[key] = map[string]any(difference(before, after))
		default:
			p[key] = value
		}
	}
	return p
}

func merge(object, changes map[string]any) {
	for key, value := range changes {
		inner, isObject := value.(map[string]any)
		switch {
		case value == nil:
			delete(object, key)
		case isObject:
			merged := map[string]any{}
			if before, ok := object[key].(map[string]any); ok {
				maps.Copy(merged, before)
			}
			merge(merged, inner)
			object[key] = merged
		default:
			object[key] = value
		}
	}
}

// object returns the mapping without its doubts as plain maps, slices and values.
func (m *Mapping) object() map[string]any {
	plain := *m
	plain.Doubts = nil
	object, err := toObject(&plain)
	if err != nil {
		panic(err) // it has only texts and numbers
	}
	return object
}

func toObject(v any) (map[string]any, error) {
	text, err := yaml.Marshal(v)
	if err != nil {
		return nil, err
	}
	object := map[string]any{}
	return object, yaml.Unmarshal(text, &object)
}
