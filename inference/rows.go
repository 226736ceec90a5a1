package inference

import (
	"fmt"
	"slices"

	"footfall/behavior"
	"footfall/behavior/recommend"
	"footfall/messages"
)

// SequenceDays is the number of shopping days in a sequence.
const SequenceDays = 10

// Columns returns the names of the last dimension of an input in the rows of requests. A model reads
// all columns of a sequence or of candidates, and any features in any order.
func Columns(input string) []string {
	switch input {
	case Sequence:
		return behavior.SequenceNames[:]
	case Candidates:
		return recommend.FeatureNames[:]
	default:
		return behavior.FeatureNames
	}
}

// Width returns the number of values of an input in a row of a customer, without expression
// features.
func Width(input string) int {
	if input == Sequence {
		return SequenceDays * len(behavior.SequenceNames)
	}
	return len(Columns(input))
}

// RowWidth returns the number of values of an input in a row of a request.
func RowWidth(r *messages.ScoreRequest, input string) int {
	if input == Features {
		return Width(input) + len(r.Expressions)
	}
	return Width(input)
}

// Width returns the number of values per row that the model reads.
func (in *Input) Width() int {
	n := 1
	for _, size := range in.Shape[1:] {
		n *= size
	}
	return n
}

// Picker copies the features that a model reads from customer rows.
type Picker struct {
	// columns are the indexes of the features in a row with exactly the model's expressions.
	columns     []int
	expressions []messages.FeatureExpression
}

// NewPicker returns the picker for some features, or an error that names one that is neither built
// in nor defined.
func NewPicker(features []string, defined ExpressionFeatures) (*Picker, error) {
	p := &Picker{columns: make([]int, len(features)), expressions: defined.Keys()}
	for i, name := range features {
		if p.columns[i] = defined.column(name); p.columns[i] < 0 {
			return nil, fmt.Errorf("%q is not a feature of this version: docs/reference/models.md lists them, and the key expressions defines others", name)
		}
	}
	return p, nil
}

// column returns the index of a feature in a row with exactly these expressions, -1 for an unknown
// name.
func (list ExpressionFeatures) column(name string) int {
	if i := list.index(name); i >= 0 {
		return Width(Features) + i
	}
	return behavior.FeatureIndex(name)
}

// Len returns the number of features.
func (p *Picker) Len() int { return len(p.columns) }

// Expressions returns the expression features that rows need. The caller must not change them.
func (p *Picker) Expressions() []messages.FeatureExpression { return p.expressions }

// Check returns a [*RequestError] if a request lacks an expression feature, as it does if it was
// built before the model began to serve.
func (p *Picker) Check(r *messages.ScoreRequest) error {
	for _, e := range p.expressions {
		if !slices.Contains(r.Expressions, e) {
			return &RequestError{Field: Features, Reason: fmt.Sprintf("lacks the expression %.80q", e.Text)}
		}
	}
	return nil
}

// Pick appends the features of the rows [first, end) of a request that has passed Check.
func (p *Picker) Pick(to []float32, r *messages.ScoreRequest, first, end int) []float32 {
	columns, width := p.columns, RowWidth(r, Features)
	if len(p.expressions) > 0 {
		columns = slices.Clone(columns)
		for i, column := range columns {
			if own := column - Width(Features); own >= 0 {
				columns[i] = Width(Features) + slices.Index(r.Expressions, p.expressions[own])
			}
		}
	}
	at, n := len(to), (end-first)*len(columns)
	to = slices.Grow(to, n)[:at+n]
	for rows := r.Features[first*width : end*width]; len(rows) > 0; rows = rows[width:] {
		row, own := rows[:width], to[at:at+len(columns)]
		for i, column := range columns {
			own[i] = row[column]
		}
		at += len(columns)
	}
	return to
}

// Place is the inverse of Pick: it expands a model's features to the full customer rows of a
// request, with 0 for the other features.
func (p *Picker) Place(r *messages.ScoreRequest, values []float32) {
	r.Expressions = p.expressions
	n, width := len(p.columns), RowWidth(r, Features)
	r.Features = make([]float32, len(values)/n*width)
	for i, v := range values {
		r.Features[i/n*width+p.columns[i%n]] = v
	}
}

// OwnRow returns the features of a request's first row with exactly the contract's expressions, as
// [Explain] takes them. The error comes from [Picker.Check].
func (c *Contract) OwnRow(r *messages.ScoreRequest) ([]float32, error) {
	p := &Picker{expressions: c.Expressions.Keys()}
	for column := range Width(Features) + len(p.expressions) {
		p.columns = append(p.columns, column)
	}
	if err := p.Check(r); err != nil {
		return nil, err
	}
	return p.Pick(nil, r, 0, 1), nil
}

// Check validates a contract against its path in the models directory and against the available
// features. Errors are of type [*ContractError].
func (c *Contract) Check(name string, version int) error {
	var errs []FieldError
	if c.Name != name {
		errs = append(errs, FieldError{Key: "name", Reason: fmt.Sprintf("is %q, but the folder is %q", c.Name, name)})
	}
	if c.Version != version {
		errs = append(errs, FieldError{Key: "version", Reason: fmt.Sprintf("is %d, but the folder is %d", c.Version, version)})
	}
	if errs = append(errs, c.checkInputs()...); len(errs) > 0 {
		return &ContractError{Fields: errs}
	}
	return nil
}

// checkInputs returns an error for every input that rows of customers do not have.
func (c *Contract) checkInputs() (errs []FieldError) {
	for i, in := range c.Inputs {
		key := fmt.Sprintf("inputs[%d]", i)
		if reason := c.checkRanking(in); reason != "" {
			errs = append(errs, FieldError{Key: key, Reason: reason})
			continue
		}
		columns := behavior.SequenceNames[:]
		if in.Name == Sequence && !slices.Equal(in.Shape, []int{-1, SequenceDays, len(columns)}) {
			errs = append(errs, FieldError{Key: key + ".shape", Reason: fmt.Sprintf("is %v, but a sequence is [-1 %d %d]", in.Shape, SequenceDays, len(columns))})
			continue
		}
		for j, name := range in.Features {
			reason := ""
			if in.Name == Sequence && name != columns[j] {
				reason = fmt.Sprintf("is %q, but column %d of a sequence is %q", name, j, columns[j])
			} else if in.Name == Features {
				if _, err := NewPicker(in.Features[j:j+1], c.Expressions); err != nil {
					reason = err.Error()
				}
			}
			if reason != "" {
				errs = append(errs, FieldError{Key: fmt.Sprintf("%s.features[%d]", key, j), Reason: reason})
			}
		}
	}
	return errs
}

// checkRanking returns why an input does not suit the model's name or output; "" if it does.
// Candidates and relevance belong to the ranker, which has nothing else.
func (c *Contract) checkRanking(in Input) string {
	switch isRanker := c.Name == messages.Ranker; {
	case isRanker != (in.Name == Candidates) || isRanker != (c.Outputs[0].Kind == Relevance):
		return fmt.Sprintf("the model %s, and no other, must have the single input %s and an output of the kind %s", messages.Ranker, Candidates, Relevance)
	case isRanker && !slices.Equal(in.Features, Columns(Candidates)):
		return fmt.Sprintf("has the features %v, but candidates have %v: train the model again", in.Features, Columns(Candidates))
	default:
		return ""
	}
}
