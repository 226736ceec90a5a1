package inference

import (
	"fmt"
	"slices"

	"footfall/behavior"
)

// SequenceDays is the number of shopping days in a sequence.
const SequenceDays = 10

// Columns returns the names of the last dimension of an input in the rows of customers, as package
// behavior computes them. A model reads all columns of a sequence, and any features in any order.
func Columns(input string) []string {
	if input == Sequence {
		return behavior.SequenceNames[:]
	}
	return behavior.FeatureNames
}

// Width returns the number of values of an input in a row of a customer.
func Width(input string) int {
	if input == Sequence {
		return SequenceDays * len(behavior.SequenceNames)
	}
	return len(behavior.FeatureTable)
}

// Width returns the number of values per row that the model reads.
func (in *Input) Width() int {
	n := 1
	for _, size := range in.Shape[1:] {
		n *= size
	}
	return n
}

// Picker copies the features that a model reads from customer rows. It lists their column indexes.
type Picker []int

// NewPicker returns the picker for some features, or an error that names the one that rows do not
// have.
func NewPicker(features []string) (Picker, error) {
	p := make(Picker, len(features))
	for i, name := range features {
		if p[i] = behavior.FeatureIndex(name); p[i] < 0 {
			return nil, fmt.Errorf("%q is not a feature of this version: docs/reference/models.md lists them", name)
		}
	}
	return p, nil
}

// Pick appends the features of whole rows.
func (p Picker) Pick(to, rows []float32) []float32 {
	const width = len(behavior.FeatureTable)
	at := len(to)
	to = slices.Grow(to, len(rows)/width*len(p))[:at+len(rows)/width*len(p)]
	for ; len(rows) >= width; rows = rows[width:] {
		row, own := rows[:width], to[at:at+len(p)]
		for i, column := range p {
			own[i] = row[column]
		}
		at += len(p)
	}
	return to
}

// Place is the inverse of Pick: it expands a model's features to full customer rows, with 0 for the
// other features.
func (p Picker) Place(values []float32) []float32 {
	const width = len(behavior.FeatureTable)
	rows := make([]float32, len(values)/len(p)*width)
	for i, v := range values {
		rows[i/len(p)*width+p[i%len(p)]] = v
	}
	return rows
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
				if _, err := NewPicker(in.Features[j : j+1]); err != nil {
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
