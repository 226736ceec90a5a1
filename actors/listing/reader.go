package listing

import (
	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/value"
	"footfall/messages/footfallv1"
)

// Reader computes the facts of customers from a snapshot of their shard's time, models and rules.
// It is not safe for concurrent use.
type Reader struct {
	fold.Timeline
	// Now is the time of the wall clock, in Unix milliseconds.
	Now int64
	// Models and Meanings have the model versions and the meanings of their scores, by model number.
	Models    []*footfallv1.ModelRef
	Meanings  []expression.Meaning
	Shop      *value.Shop
	Catalogue *catalogue.Catalogue
	Audiences *audiences.Set
	// History adds the pages to a customer's record. The result is valid until the next call.
	History func(id string, rec behavior.Record) behavior.History

	// Source is the input of the last call of Load.
	Source expression.Source
	facts  expression.Facts
	names  []string
}

// Load computes the facts of a customer.
func (r *Reader) Load(needs expression.Needs, id string, v fold.Value) {
	s := &r.Source
	*s = expression.Source{
		ID: id, History: r.History(id, v.Record), Calendar: r.Calendar, At: r.AsOf(v.Record.LastEvent(), r.Now), Shop: r.Shop,
		Catalogue: r.Catalogue, Scores: s.Scores[:0],
	}
	for score := range fold.EachScore(v.Scores) {
		if int(score.Model) >= len(r.Models) {
			continue
		}
		s.AddScore(r.Models[score.Model].GetModel(), score.Value, score.Time, r.Meanings[score.Model])
	}
	if needs&expression.Audiences != 0 {
		r.names = r.Audiences.Names(v.Memberships, r.names[:0])
		s.Audiences = r.names
	}
	r.facts.Load(needs, s)
}
