package inference

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/messages"
)

func TestParseExpressionFeatures(t *testing.T) {
	list, err := ParseExpressionFeatures([]byte("seed: 7\nfeatures:\n  b: spend / purchases\n  a: {expression: double(attributes.age), description: age, missing: 0}\n"))
	require.NoError(t, err)
	require.Equal(t, ExpressionFeatures{
		{Name: "b", Expression: "spend / purchases", Missing: -1}, {Name: "a", Expression: "double(attributes.age)", Description: "age"},
	}, list)
	for _, none := range []string{"seed: 7", "features:", "features: {}"} {
		list, err := ParseExpressionFeatures([]byte(none))
		require.NoError(t, err)
		require.Empty(t, list)
	}
	for features, want := range map[string]string{
		"a: spend + churn_risk":             "line 2: features.a: in the expression at column 9: a feature cannot use churn_risk",
		"a: {expression: spend, missng: 1}": "line 2: features.a.missng: is not a valid key; use description, expression, missing",
		"a: {description: x}":               "line 2: features.a.expression: is missing",
		"a: [spend]":                        "line 2: features.a: must be an expression, or a mapping with the key expression",
		"Opens: spend":                      "line 2: features.Opens: is not a valid key; use lower-case letters",
		"overdue: spend":                    "line 2: features.overdue: is the name of a built-in feature",
		"a: spend\n  b: spend":              "line 3: features.b: has the same expression as a; keep one of them",
	} {
		_, err := ParseExpressionFeatures([]byte("features:\n  " + features))
		assert.ErrorContains(t, err, want)
	}
}

// withOwnFeature returns replacements that make the example read an expression as its first
// feature.
func withOwnFeature(expression string) []string {
	return []string{
		"      - recency_days\n", "      - own\n", "\n  recency_days:\n    edges", "\n  own:\n    edges",
		"\noutputs:\n", "\nexpressions: {own: " + expression + "}\noutputs:\n",
	}
}

// Each model gets the column of its own definition of a name, and scores no rows without it.
func TestModelsReadExpressionFeatures(t *testing.T) {
	dir := t.TempDir()
	writeModel(t, dir, "a", "1", withOwnFeature("spend")...)
	writeModel(t, dir, "b", "1", withOwnFeature("purchases")...)
	spend, purchases := messages.FeatureExpression{Text: "spend", Missing: -1}, messages.FeatureExpression{Text: "purchases", Missing: -1}
	synctest.Test(t, func(t *testing.T) {
		f := start(t, dir, &fakeRunner{}, nil)
		var a asked
		both, one := request(a.reply, 0, 0), request(a.reply, 0)
		zeros := make([]float32, Width(Features))
		both.Expressions, both.Features = []messages.FeatureExpression{purchases, spend}, slices.Concat(zeros, []float32{.1, .2}, zeros, []float32{.3, .4})
		one.Expressions, one.Features = []messages.FeatureExpression{spend}, append(zeros, .5)
		require.True(t, f.Score(both))
		require.True(t, f.Score(one))
		pass(2 * time.Millisecond)
		replies := a.take()
		require.Len(t, replies, 2)
		require.Equal(t, []messages.ModelScores{{Model: "a", Version: "1", Values: []float32{.2, .4}}, {Model: "b", Version: "1", Values: []float32{.1, .3}}}, replies[0].Models)
		require.Equal(t, []messages.ModelScores{{Model: "a", Version: "1", Values: []float32{.5}}}, replies[1].Models)
		require.NoError(t, f.Close())
	})
}

func TestExplainExpressionFeature(t *testing.T) {
	c := withBaseline(exampleContract(t, withOwnFeature("spend")...), 0)
	row, err := c.OwnRow(&messages.ScoreRequest{
		Expressions: []messages.FeatureExpression{{Text: "purchases"}, c.Expressions[0].Key()}, Features: append(make([]float32, Width(Features)), 3, 50),
	})
	require.NoError(t, err)
	e, err := Explain(t.Context(), c, row, nil, func(ctx context.Context, r messages.ScoreRequest) (messages.ModelScores, error) {
		require.Equal(t, c.Expressions.Keys(), r.Expressions)
		return model(Width(Features)+1, features, func(x []float32) float32 { return x[Width(Features)] / 100 })(ctx, r)
	})
	require.NoError(t, err)
	require.Equal(t, Contribution{Feature: "own", Value: .5}, e.Contributions[0])
}
