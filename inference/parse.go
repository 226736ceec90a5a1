package inference

import (
	"bytes"
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"go.yaml.in/yaml/v3"
)

const (
	// maxContract limits the size of model.yaml in bytes.
	maxContract = 1 << 20
	// maxEdges is the schema's limit on a feature's edges. It must be 2^n-1: see inputCounter.bin.
	maxEdges = 31
	// maxRowValues limits the values in a row.
	maxRowValues = 1 << 16
)

//go:embed model.schema.json
var schemaJSON []byte

const schemaURL = "urn:footfall:model"

// schemaAt returns the part of the contract's schema at a URL. The schema is embedded, so an error
// is a bug.
var schemaAt = func() func(url string) *jsonschema.Schema {
	var mu sync.Mutex
	compiler := sync.OnceValue(func() *jsonschema.Compiler {
		c := jsonschema.NewCompiler()
		c.AssertFormat()
		doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(schemaJSON))
		if err = errors.Join(err, c.AddResource(schemaURL, doc)); err != nil {
			panic(err)
		}
		return c
	})
	return func(url string) *jsonschema.Schema {
		mu.Lock()
		defer mu.Unlock()
		return compiler().MustCompile(url) // cached by the compiler
	}
}()

// ParseContract parses and validates model.yaml. It returns a [*ContractError] with all violations
// of model.schema.json or, if there are none, with all conflicts between fields.
func ParseContract(text []byte) (*Contract, error) {
	root, err := parseYAML(text)
	if err != nil {
		return nil, yamlError(err)
	}
	v := validator{nodes: map[string]*yaml.Node{}}
	v.checkSchema(schemaURL, "", root)
	if err := v.err(); err != nil {
		return nil, err
	}
	doc := struct {
		Contract `yaml:",inline"`
		Bins     map[string]Bins `yaml:"bins"`
	}{Contract: Contract{Signature: "serve"}}
	if err := root.Decode(&doc); err != nil {
		return nil, yamlError(err)
	}
	c := &doc.Contract
	c.Created = c.Created.UTC()
	for feature, bins := range doc.Bins {
		bins.Feature = feature
		c.Bins = append(c.Bins, bins)
	}
	slices.SortFunc(c.Bins, func(a, b Bins) int { // into the order of the file
		x, y := v.nodes["bins."+a.Feature], v.nodes["bins."+b.Feature]
		return cmp.Or(cmp.Compare(x.Line, y.Line), cmp.Compare(x.Column, y.Column))
	})
	v.checkContract(c)
	if err := v.err(); err != nil {
		return nil, err
	}
	return c, nil
}

// parseYAML returns the root of the only document in text.
func parseYAML(text []byte) (*yaml.Node, error) {
	if len(text) > maxContract {
		return nil, fmt.Errorf("is longer than %d bytes", maxContract)
	}
	dec := yaml.NewDecoder(bytes.NewReader(text))
	var doc yaml.Node
	switch err := dec.Decode(&doc); {
	case errors.Is(err, io.EOF):
		return nil, errors.New("is empty")
	case err != nil:
		return nil, err
	}
	if err := dec.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, errors.New("holds more than one document")
	}
	return doc.Content[0], nil
}

// yamlError reports a problem with the whole document, on one line.
func yamlError(err error) error {
	reason := strings.Join(strings.Fields(strings.TrimPrefix(err.Error(), "yaml: ")), " ")
	return &ContractError{Fields: []FieldError{{Reason: reason}}}
}

// validator collects the errors of one contract.
type validator struct {
	// nodes maps keys such as "inputs[0].shape" to their values, for line numbers.
	nodes map[string]*yaml.Node
	errs  []FieldError
}

// add records an error of a key. A missing key is reported at the line of its parent.
func (v *validator) add(key, format string, args ...any) {
	n := cmp.Or(v.nodes[key], v.nodes[key[:max(0, strings.LastIndex(key, "."))]], v.nodes[""])
	e := FieldError{Key: key, Line: n.Line, Reason: fmt.Sprintf(format, args...)}
	if !slices.Contains(v.errs[max(0, len(v.errs)-1):], e) { // a value may violate several keywords
		v.errs = append(v.errs, e)
	}
}

func (v *validator) err() error {
	if len(v.errs) == 0 {
		return nil
	}
	slices.SortStableFunc(v.errs, func(a, b FieldError) int { return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Key, b.Key)) })
	return &ContractError{Fields: v.errs}
}

func childKey(parent, name string) string { return strings.TrimPrefix(parent+"."+name, ".") }

// toJSON converts a YAML node to the value that the schema validates. Values that JSON lacks become
// strings (times, NaN) or null (aliases).
func (v *validator) toJSON(key string, n *yaml.Node) any {
	v.nodes[key] = n
	switch n.Kind {
	case yaml.MappingNode:
		object := map[string]any{}
		for pair := range slices.Chunk(n.Content, 2) {
			name := pair[0].Value
			_, duplicate := object[name]
			object[name] = v.toJSON(childKey(key, name), pair[1])
			if duplicate {
				v.add(childKey(key, name), "is a duplicate")
			}
			if pair[0].Kind != yaml.ScalarNode || pair[0].ShortTag() != "!!str" {
				v.add(key, "a key must be a plain string")
				delete(object, name)
			}
		}
		return object
	case yaml.SequenceNode:
		array := make([]any, len(n.Content))
		for i, item := range n.Content {
			array[i] = v.toJSON(fmt.Sprintf("%s[%d]", key, i), item)
		}
		return array
	case yaml.ScalarNode:
		var number float64
		if n.ShortTag() == "!!null" {
			return nil
		}
		if n.Decode(&number) == nil && !math.IsNaN(number) && !math.IsInf(number, 0) {
			return number
		}
		return n.Value
	default:
		return nil
	}
}

// checkSchema reports where the value of a key violates the part of the schema at a URL.
func (v *validator) checkSchema(url, key string, n *yaml.Node) {
	if violation, ok := errors.AsType[*jsonschema.ValidationError](schemaAt(url).Validate(v.toJSON(key, n))); ok {
		v.addViolations(key, violation)
	}
}

// addViolations records the leaves of a tree of schema violations below a key. The remedy is the
// description of the violated schema.
func (v *validator) addViolations(key string, e *jsonschema.ValidationError) {
	for _, cause := range e.Causes {
		v.addViolations(key, cause)
	}
	if len(e.Causes) > 0 {
		return
	}
	for _, token := range e.InstanceLocation {
		if n := v.nodes[key]; n != nil && n.Kind == yaml.SequenceNode {
			key += "[" + token + "]"
		} else {
			key = childKey(key, token)
		}
	}
	schema := schemaAt(e.SchemaURL)
	switch k := e.ErrorKind.(type) {
	case *kind.Required:
		for _, name := range k.Missing {
			v.add(childKey(key, name), "is missing")
		}
	case *kind.AdditionalProperties:
		known := cmp.Or(strings.Join(slices.Sorted(maps.Keys(schema.Properties)), ", "), "lower-case letters, digits and _")
		for _, name := range k.Properties {
			v.add(childKey(key, name), "is not a valid key; use %s", known)
		}
	default:
		got := ""
		if n := v.nodes[key]; n != nil && n.Kind == yaml.ScalarNode {
			got = fmt.Sprintf(", not %.80q", n.Value)
		}
		v.add(key, "must be %s%s", schema.Description, got)
	}
}

// checkContract reports conflicts between the fields of a contract that satisfies the schema.
func (v *validator) checkContract(c *Contract) {
	var features []string
	for i, in := range c.Inputs {
		v.checkInput(fmt.Sprintf("inputs[%d]", i), in)
		features = append(features, in.Features...)
	}
	checkUnique(v, "inputs[%d].name", c.Inputs, func(in Input) string { return strconv.Quote(in.Name) })
	checkUnique(v, "segments[%d].id", c.Segments, func(s Segment) string { return strconv.Itoa(s.ID) })
	checkUnique(v, "segments[%d].name", c.Segments, func(s Segment) string { return strconv.Quote(s.Name) })
	switch segmented := c.Outputs[0].Kind == SegmentID; {
	case segmented && len(c.Segments) == 0:
		v.add("segments", "is missing, but the output is a segment")
	case !segmented && len(c.Segments) > 0:
		v.add("segments", "is set, but the output is not a segment")
	}
	for _, b := range c.Bins {
		v.checkBins("bins."+b.Feature, b)
		if !slices.Contains(features, b.Feature) {
			v.add("bins."+b.Feature, "no input has this feature")
		}
	}
	v.checkExpressions("expressions", c.Expressions)
	for i := range c.Expressions {
		if name := c.Expressions[i].Name; !slices.Contains(features, name) {
			v.add("expressions."+name, "no input has this feature")
		}
	}
	for feature := range c.Baseline {
		if !slices.Contains(features, feature) {
			v.add("baseline."+feature, "no input has this feature")
		}
	}
	if days := c.Data.Days; days[0] > days[1] {
		v.add("data.days", "%v must be the first and the last day", days)
	}
}

// checkUnique reports items with the same ID as an earlier one. keyFormat takes the item's index.
func checkUnique[T any](v *validator, keyFormat string, items []T, id func(T) string) {
	seen := map[string]bool{}
	for i, item := range items {
		if seen[id(item)] {
			v.add(fmt.Sprintf(keyFormat, i), "%s is a duplicate", id(item))
		}
		seen[id(item)] = true
	}
}

func (v *validator) checkInput(key string, in Input) {
	switch rank := map[string]int{Features: 2, Sequence: 3, Candidates: 2}[in.Name]; {
	case len(in.Shape) != rank:
		v.add(key+".shape", "%v has %d dimensions, %s has %d", in.Shape, len(in.Shape), in.Name, rank)
	case in.Width() > maxRowValues:
		v.add(key+".shape", "%v has more than %d values per row", in.Shape, maxRowValues)
	case in.Shape[rank-1] != len(in.Features):
		v.add(key+".features", "has %d names, but the last dimension of shape %v is %d", len(in.Features), in.Shape, in.Shape[rank-1])
	}
	checkUnique(v, key+".features[%d]", in.Features, strconv.Quote)
}

func (v *validator) checkBins(key string, b Bins) {
	for i := 1; i < len(b.Edges); i++ {
		if b.Edges[i] <= b.Edges[i-1] {
			v.add(key+".edges", "must increase, but %v follows %v (as 32-bit numbers)", b.Edges[i], b.Edges[i-1])
		}
	}
	sum := 0.0
	for _, share := range b.Shares {
		sum += share
	}
	if len(b.Shares) != len(b.Edges)+1 {
		v.add(key+".shares", "has %d elements, but %d edges make %d bins", len(b.Shares), len(b.Edges), len(b.Edges)+1)
	} else if math.Abs(sum-1) > 1e-3 {
		v.add(key+".shares", "add up to %.4g, not to 1", sum)
	}
}
