package inference

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"footfall/behavior/label"
)

// The inputs of a contract.
const (
	// Features is the matrix of features, one row per customer.
	Features = "features"
	// Sequence has the last shopping days of each customer, oldest first.
	Sequence = "sequence"
	// Candidates is the only input of [messages.Ranker], one row per customer and product.
	Candidates = "candidates"
)

// Kind is the meaning of an output.
type Kind string

// The kinds of outputs.
const (
	// Probability is a value from 0 to 1.
	Probability Kind = "probability"
	// SegmentID is the ID of one of the contract's segments.
	SegmentID Kind = "segment"
	// Amount is money in the currency of the cluster, at least 0.
	Amount Kind = "amount"
	// Relevance is a value from 0 to 1 that orders the candidates of one customer.
	Relevance Kind = "relevance"
)

// Contract describes a version of a model: model.yaml.
type Contract struct {
	Name        string `yaml:"name"`
	Version     int    `yaml:"version"`
	Description string `yaml:"description"`
	// Signature is the signature of the SavedModel to run.
	Signature string  `yaml:"signature"`
	Inputs    []Input `yaml:"inputs"`
	// Expressions defines the features of Inputs that are not built in.
	Expressions ExpressionFeatures `yaml:"expressions"`
	// Outputs has one element.
	Outputs []Output `yaml:"outputs"`
	// Segments is set if the output is a segment.
	Segments []Segment `yaml:"segments"`
	// Bins has the distribution of the training rows, for some or all features.
	Bins []Bins `yaml:"-"`
	// Baseline overrides the medians of Bins in explanations: see [Contract.BaselineOf].
	Baseline    map[string]float32 `yaml:"baseline"`
	Data        Data               `yaml:"data"`
	Evaluation  map[string]float64 `yaml:"evaluation"`
	TrainedWith TrainedWith        `yaml:"trained_with"`
	Created     time.Time          `yaml:"created"`
	// Files is the digest of the version's other files, "sha256:…"; it may be empty.
	Files string `yaml:"files"`
}

// Input is an input matrix of a model.
type Input struct {
	// Name is [Features], [Sequence] or [Candidates].
	Name string `yaml:"name"`
	// Tensor is the key of the input in the signature.
	Tensor string `yaml:"tensor"`
	// Shape begins with -1 for the rows.
	Shape []int `yaml:"shape"`
	// Features names the last dimension, in order.
	Features []string `yaml:"features"`
}

// Output is the output of a model: one value for each row.
type Output struct {
	Name string `yaml:"name"`
	// Tensor is the key of the output in the signature.
	Tensor string `yaml:"tensor"`
	// Shape is [-1] or [-1, 1].
	Shape []int `yaml:"shape"`
	Kind  Kind  `yaml:"kind"`
}

var horizonPattern = regexp.MustCompile(`_([0-9]{1,3})d$`)

// Horizon returns the prediction horizon in days, taken from the output's name: 28 for churn_28d.
// It is 0 for segments and for names without a number of days.
func (o *Output) Horizon() int32 {
	m := horizonPattern.FindStringSubmatch(o.Name)
	if m == nil || o.Kind == SegmentID {
		return 0
	}
	n, _ := strconv.Atoi(m[1]) // the form has digits
	return int32(n)
}

// Label returns the outcome that a version predicts. ok is false if c is nil, and for outputs whose
// outcomes Footfall does not know.
func (c *Contract) Label() (l label.Label, ok bool) {
	if c == nil || c.Outputs[0].Kind == SegmentID {
		return label.Label{}, false
	}
	return label.Parse(c.Outputs[0].Name)
}

// Segment is a group of customers in a segmentation.
type Segment struct {
	ID          int    `yaml:"id"`
	Name        string `yaml:"name"`
	Description string `yaml:"description"`
}

// Bins is the distribution of one feature over the training rows. Bin i has the values v with
// Edges[i-1] < v ≤ Edges[i]; the first bin has no lower bound, the last no upper one.
type Bins struct {
	Feature string `yaml:"-"`
	// Edges are strictly increasing.
	Edges []float32 `yaml:"edges"`
	// Shares has the share of rows in each bin; they add up to 1.
	Shares []float64 `yaml:"shares"`
}

// Data identifies the training data of a model.
type Data struct {
	Source string `yaml:"source"`
	// Digest is the digest of the training rows: "sha256:…".
	Digest string `yaml:"digest"`
	Rows   int    `yaml:"rows"`
	// Days are the first and last day of the training rows.
	Days [2]int `yaml:"days"`
}

// TrainedWith records the versions of the tools that trained a model.
type TrainedWith struct {
	Keras      string `yaml:"keras"`
	TensorFlow string `yaml:"tensorflow"`
	Seed       int    `yaml:"seed"`
	// Code is the version of Footfall whose package training made the model. It may be empty.
	Code string `yaml:"code"`
}

// Segment returns the segment of a score.
func (c *Contract) Segment(value float32) (Segment, bool) {
	for _, s := range c.Segments {
		if float32(s.ID) == value {
			return s, true
		}
	}
	return Segment{}, false
}

// VersionString returns the version as in scores and metrics.
func (c *Contract) VersionString() string { return strconv.Itoa(c.Version) }

// FieldError is one validation error in a contract.
type FieldError struct {
	// Key is the path of the key: "inputs[0].shape"; empty for the whole document.
	Key string
	// Line is the line of the key in model.yaml, or 0 if it is unknown.
	Line   int
	Reason string
}

func (f FieldError) Error() string {
	s := f.Reason
	if f.Key != "" {
		s = f.Key + ": " + s
	}
	if f.Line > 0 {
		s = fmt.Sprintf("line %d: %s", f.Line, s)
	}
	return s
}

// ContractError lists all validation errors of a contract.
type ContractError struct{ Fields []FieldError }

func (e *ContractError) Error() string {
	lines := make([]string, len(e.Fields))
	for i, f := range e.Fields {
		lines[i] = f.Error()
	}
	return "model.yaml: " + strings.Join(lines, "; ")
}
