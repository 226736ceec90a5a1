package inference

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/messages"
)

const (
	// defaultMissing is the value of a missing feature, unless its definition has another one. Most
	// expressions are never negative, so a model can tell it from the others.
	defaultMissing = -1
	// maxExpressions bounds the expression features of a model or an export.
	maxExpressions = 256
)

// ExpressionFeature is a feature that a user has defined by an expression: see
// [expression.Feature].
type ExpressionFeature struct {
	Name       string `yaml:"-" json:"-"`
	Expression string `yaml:"expression" json:"expression"`
	// Description is the meaning of the value for people. It may be empty.
	Description string `yaml:"description" json:"description,omitempty"`
	// Missing replaces a missing result.
	Missing float32 `yaml:"missing" json:"missing"`
}

// Key returns the parts of the definition that determine the values.
func (f *ExpressionFeature) Key() messages.FeatureExpression {
	return messages.FeatureExpression{Text: f.Expression, Missing: f.Missing}
}

// ExpressionFeatures is a list of features. In YAML it maps each name to a definition, or just to
// an expression.
type ExpressionFeatures []ExpressionFeature

// UnmarshalYAML implements [yaml.Unmarshaler] for YAML that satisfies the schema.
func (list *ExpressionFeatures) UnmarshalYAML(n *yaml.Node) error {
	for pair := range slices.Chunk(n.Content, 2) {
		f := ExpressionFeature{Name: pair[0].Value, Expression: pair[1].Value, Missing: defaultMissing}
		if pair[1].Kind == yaml.MappingNode {
			if err := pair[1].Decode(&f); err != nil {
				return err
			}
		}
		*list = append(*list, f)
	}
	return nil
}

// Find returns the feature with a name, or nil.
func (list ExpressionFeatures) Find(name string) *ExpressionFeature {
	if i := list.index(name); i >= 0 {
		return &list[i]
	}
	return nil
}

func (list ExpressionFeatures) index(name string) int {
	return slices.IndexFunc(list, func(f ExpressionFeature) bool { return f.Name == name })
}

// Keys returns the key of each feature.
func (list ExpressionFeatures) Keys() (keys []messages.FeatureExpression) {
	for i := range list {
		keys = append(keys, list[i].Key())
	}
	return keys
}

// ExpressionsOf returns the distinct expressions that some models read, in the order of the models.
func ExpressionsOf(contracts ...*Contract) (all []messages.FeatureExpression) {
	for _, c := range contracts {
		for i := range c.Expressions {
			if key := c.Expressions[i].Key(); !slices.Contains(all, key) {
				all = append(all, key)
			}
		}
	}
	return all
}

// ParseExpressionFeatures parses and validates the key features of a training configuration. It
// ignores the other keys. Errors name the line, the feature and the position in its expression.
func ParseExpressionFeatures(config []byte) (list ExpressionFeatures, err error) {
	const key = "features"
	root, err := parseYAML(config)
	if err != nil {
		return nil, err
	}
	var keys map[string]yaml.Node
	if err := root.Decode(&keys); err != nil {
		return nil, err
	}
	section, ok := keys[key]
	if !ok || section.ShortTag() == "!!null" {
		return nil, nil
	}
	v := validator{nodes: map[string]*yaml.Node{"": root}}
	if v.checkSchema(schemaURL+"#/properties/expressions", key, &section); len(v.errs) == 0 {
		if err := section.Decode(&list); err != nil {
			return nil, err
		}
		v.checkExpressions(key, list)
	}
	if len(v.errs) > 0 {
		return nil, v.errs[0]
	}
	return list, nil
}

// checkExpressions reports invalid names and expressions in the features under a key.
func (v *validator) checkExpressions(key string, list ExpressionFeatures) {
	if len(list) > maxExpressions {
		v.add(key, "has %d features; at most %d are possible", len(list), maxExpressions)
		return
	}
	for i := range list {
		f, key := &list[i], childKey(key, list[i].Name)
		if isBuiltInName(f.Name) {
			v.add(key, "is the name of a built-in feature or of a group of them; choose another name")
		}
		if first := slices.Index(list[:i].Keys(), f.Key()); first >= 0 {
			v.add(key, "has the same expression as %s; keep one of them", list[first].Name)
		}
		if _, err := expression.Feature(f.Expression); err != nil {
			v.add(key, "%s", describeExpressionError(err))
		}
	}
}

// describeExpressionError words the position so that it is not taken for one in the file.
func describeExpressionError(err error) string {
	return fmt.Sprintf("in the expression at %s", strings.TrimPrefix(err.Error(), "line 1, "))
}

// isBuiltInName reports whether bins or explanations already use a name.
func isBuiltInName(name string) bool {
	return name == Sequence || slices.Contains(behavior.SequenceNames[:], name) ||
		slices.ContainsFunc(behavior.FeatureTable[:], func(f behavior.Feature) bool { return f.Name == name || f.Group == name })
}
