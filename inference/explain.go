package inference

import (
	"context"
	"fmt"
	"math/bits"
	"slices"

	"footfall/behavior"
	"footfall/messages"
)

// maxPlayers limits the features that an explanation distinguishes: n features need 2^n rows. The
// last features beyond it share the contribution otherPlayer.
const (
	maxPlayers  = 12
	otherPlayer = "other"
)

// Explanation has the contribution of each feature to a customer's score, as Shapley values: the
// change of the score when the customer's value replaces the baseline's, averaged over all orders
// of replacing the features.
//
// The values are exact, over all subsets of the features. Hence
//
//  1. the contributions add up to Value − Baseline, except for rounding to the model's float32;
//  2. a feature that the model ignores, or that equals the baseline, contributes 0;
//  3. two features with the same effect contribute the same.
type Explanation struct {
	Model, Version string
	// Contract describes that version.
	Contract *Contract
	// Value is the customer's score, Baseline the score of the baseline row: see
	// [Contract.BaselineOf].
	Value, Baseline float64
	// Contributions are in the order of the contract's features. A model with more than ten has one
	// for each group of [behavior.FeatureTable].
	Contributions []Contribution
}

// Contribution is the contribution of one feature, or of a group of features.
type Contribution struct {
	Feature string
	Value   float64
}

// ExplainError reports why a model's scores can't be explained.
type ExplainError struct{ Model, Version, Reason string }

func (e *ExplainError) Error() string {
	return fmt.Sprintf("inference: %s %s can't be explained: %s", e.Model, e.Version, e.Reason)
}

// player is a unit of contribution: columns of a row that have either the customer's values or the
// baseline's.
type player struct {
	name    string
	input   string
	columns []int
}

// maxFeatures is the number of features up to which each has its own contribution.
const maxFeatures = 10

// players returns the players of a contract: its features, or their groups if there are many. Of a
// sequence, a player is one column over all days. In a model that also has features, the whole
// sequence is one player, to keep their number small.
func players(c *Contract) []player {
	var all []player
	for _, in := range c.Inputs {
		add := func(name string, column int) {
			i := slices.IndexFunc(all, func(p player) bool { return p.name == name && p.input == in.Name })
			if i < 0 {
				i, all = len(all), append(all, player{name: name, input: in.Name})
			}
			all[i].columns = append(all[i].columns, column)
		}
		for i, name := range in.Features {
			if in.Name == Features {
				column := c.Expressions.column(name)
				if len(in.Features) > maxFeatures && column < len(behavior.FeatureTable) {
					name = behavior.FeatureTable[column].Group
				}
				add(name, column)
				continue
			}
			if len(c.Inputs) > 1 {
				name = Sequence
			}
			for at := i; at < Width(Sequence); at += len(in.Features) {
				add(name, at)
			}
		}
	}
	return all
}

// limitPlayers merges the last features into one player, so that at most maxPlayers players differ
// from the baseline.
func limitPlayers(all []player, differs func(player) bool) []player {
	active := 0
	for _, p := range all {
		if differs(p) {
			active++
		}
	}
	if active <= maxPlayers {
		return all
	}
	other := player{name: otherPlayer, input: Features}
	for i := len(all) - 1; active >= maxPlayers; i-- {
		if p := all[i]; p.input == Features && differs(p) {
			other.columns, all = append(other.columns, p.columns...), slices.Delete(all, i, i+1)
			active--
		}
	}
	return append(all, other)
}

// Explain explains the score of one customer, given the customer's [Contract.OwnRow] and sequence.
// score runs the contract's version: [CallScorer.Score].
//
// Errors: [*ExplainError], [*BaselineError], and the errors of score.
func Explain(ctx context.Context, c *Contract, features, sequence []float32, score func(context.Context, messages.ScoreRequest) (messages.ModelScores, error)) (*Explanation, error) {
	if c.Outputs[0].Kind == SegmentID {
		return nil, &ExplainError{c.Name, c.VersionString(), fmt.Sprintf("its output is a %s, not a number", c.Outputs[0].Kind)}
	}
	customer := map[string][]float32{Features: features, Sequence: sequence}
	rows := map[string][]float32{}
	for _, in := range c.Inputs {
		base, err := c.baseline(in)
		if err != nil {
			return nil, err
		}
		if len(customer[in.Name]) != len(base) {
			return nil, &RequestError{Field: in.Name, Reason: fmt.Sprintf("has %d values, where a row has %d", len(customer[in.Name]), len(base))}
		}
		rows[in.Name] = base
	}
	e := &Explanation{Model: c.Name, Version: c.VersionString(), Contract: c}
	// Players that equal the baseline contribute exactly 0 and need no rows.
	differs := func(p player) bool {
		return slices.ContainsFunc(p.columns, func(at int) bool { return customer[p.input][at] != rows[p.input][at] })
	}
	var active []player
	var index []int
	for i, p := range limitPlayers(players(c), differs) {
		e.Contributions = append(e.Contributions, Contribution{Feature: p.name})
		if differs(p) {
			active, index = append(active, p), append(index, i)
		}
	}
	for input, base := range rows {
		rows[input] = coalitions(base, customer[input], input, active)
	}
	scores, err := score(ctx, messages.ScoreRequest{
		Rows: 1 << len(active), Features: rows[Features], Expressions: c.Expressions.Keys(), Sequences: rows[Sequence],
		Model: c.Name, Version: c.VersionString(), Synthetic: true,
	})
	if err != nil {
		return nil, err
	}
	v := scores.Values
	e.Value, e.Baseline = float64(v[len(v)-1]), float64(v[0])
	for i, phi := range shapley(v) {
		e.Contributions[index[i]].Value = phi
	}
	return e, nil
}

// coalitions returns a row for each subset of the players. In row s the players whose bit is set in
// s have the customer's values, the others the baseline's.
func coalitions(base, own []float32, input string, active []player) []float32 {
	width := len(base)
	rows := make([]float32, width<<len(active))
	copy(rows, base)
	for i, p := range active {
		// The rows with this player are copies of the rows without it.
		with := rows[width<<i : width<<(i+1)]
		copy(with, rows)
		if p.input != input {
			continue
		}
		for row := 0; row < len(with); row += width {
			for _, at := range p.columns {
				with[row+at] = own[at]
			}
		}
	}
	return rows
}

// shapley returns the Shapley values of a game with 2^n coalitions. v has the value of each
// coalition, by the bits of its players.
func shapley(v []float32) []float64 {
	n := bits.Len(uint(len(v))) - 1
	phi := make([]float64, n)
	// share[k] is the share of orders in which k given players come before a player and the rest
	// after it: k!·(n−1−k)!/n!.
	share := make([]float64, n)
	for k := range share {
		if k == 0 {
			share[k] = 1 / float64(n)
			continue
		}
		share[k] = share[k-1] * float64(k) / float64(n-k)
	}
	for i := range phi {
		bit := 1 << i
		for s, without := range v {
			if s&bit == 0 {
				phi[i] += share[bits.OnesCount(uint(s))] * (float64(v[s|bit]) - float64(without))
			}
		}
	}
	return phi
}
