package finetune

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/fnv"
	"math"
	"slices"

	"footfall/inference"
	"footfall/messages/footfallv1"
)

// table has rows with their labels, and the inputs of one model.
type table struct {
	inputs []inference.Input
	// maxRows bounds the rows.
	maxRows int

	matrices  map[string][]float32
	labels    []float32
	days      []int32
	customers []uint64
}

func newTable(c *inference.Contract, maxBytes int) *table {
	t := &table{inputs: c.Inputs, matrices: map[string][]float32{}}
	row := 4 + 4 + 8
	for _, in := range c.Inputs {
		row += 4 * in.Width()
	}
	t.maxRows = max(1, maxBytes/row)
	return t
}

// column returns the name of a value in a row.
func column(in *inference.Input, i int) string {
	name := in.Features[i%len(in.Features)]
	if in.Name == inference.Sequence {
		return fmt.Sprintf("sequence[%d].%s", i/len(in.Features), name)
	}
	return name
}

// add checks and adds rows. It ignores matrices that the model does not need.
func (t *table) add(m *footfallv1.FineTuneRows) error {
	n, first := len(m.GetLabels()), len(t.labels)
	if n == 0 {
		return field("labels", "are missing: every row needs a label")
	}
	if first+n > t.maxRows {
		return field("rows", "are more than %d, the limit of this node: send fewer rows", t.maxRows)
	}
	for name, have := range map[string]int{"days": len(m.GetDays()), "customers": len(m.GetCustomers())} {
		if have != n {
			return field(name, "are %d for %d rows", have, n)
		}
	}
	for _, in := range t.inputs {
		values, width := m.GetFeatures(), in.Width()
		if in.Name == inference.Sequence {
			values = m.GetSequences()
		}
		if len(values) != n*width {
			return field(in.Name, "has %d values, but %d rows have %d", len(values), n, n*width)
		}
		for i, v := range values {
			if math.IsNaN(float64(v)) || math.IsInf(float64(v), 0) {
				return &FieldError{Row: int64(first + i/width), Field: column(&in, i%width), Reason: fmt.Sprintf("is %v, not a finite number", v)}
			}
		}
		t.matrices[in.Name] = append(t.matrices[in.Name], values...)
	}
	for _, happened := range m.GetLabels() {
		label := float32(0)
		if happened {
			label = 1
		}
		t.labels = append(t.labels, label)
	}
	t.days = append(t.days, m.GetDays()...)
	for _, id := range m.GetCustomers() {
		h := fnv.New64a()
		_, _ = h.Write([]byte(id)) // it never fails
		t.customers = append(t.customers, h.Sum64())
	}
	return nil
}

// Ways to select the holdout rows.
const (
	splitDays      = "days"
	splitCustomers = "customers"
)

// split has the numbers of training and holdout rows.
type split struct {
	train, holdout []int32
	// leftOut counts rows whose label depends on days of the holdout.
	leftOut int
	how     string
}

// split selects the latest days as the holdout. If too few training rows remain, it selects customers.
func (t *table) split(share float64, horizon int32) (split, error) {
	n := len(t.labels)
	if n < MinTraining+MinHoldout {
		return split{}, field("rows", "are %d: at least %d are needed, %d for training and %d for the holdout", n, MinTraining+MinHoldout, MinTraining, MinHoldout)
	}
	s := t.byDays(share, horizon)
	if len(s.train) < max(MinTraining, n/4) || !t.mixed(s.train) || !t.mixed(s.holdout) {
		s = t.byCustomers(share)
	}
	for _, part := range []struct {
		what  string
		rows  []int32
		least int
	}{{"training", s.train, MinTraining}, {"the holdout", s.holdout, MinHoldout}} {
		if len(part.rows) < part.least {
			return s, field("rows", "leave %d for %s, but %d are needed: send more rows, or change the holdout", len(part.rows), part.what, part.least)
		}
		if !t.mixed(part.rows) {
			return s, field("labels", "are all the same in the rows for %s: both labels are needed", part.what)
		}
	}
	return s, nil
}

func (t *table) byDays(share float64, horizon int32) split {
	byDay := map[int32]int{}
	for _, d := range t.days {
		byDay[d]++
	}
	days := make([]int32, 0, len(byDay))
	for d := range byDay {
		days = append(days, d)
	}
	slices.Sort(days)
	s := split{how: splitDays}
	first, count := days[len(days)-1], 0 // the first day of the holdout
	for _, d := range slices.Backward(days) {
		if float64(count) >= share*float64(len(t.days)) {
			break
		}
		first, count = d, count+byDay[d]
	}
	for i, d := range t.days {
		switch {
		case d >= first:
			s.holdout = append(s.holdout, int32(i))
		case d <= first-horizon:
			s.train = append(s.train, int32(i))
		default:
			s.leftOut++
		}
	}
	return s
}

func (t *table) byCustomers(share float64) split {
	s := split{how: splitCustomers}
	limit := uint64(share * 10000)
	for i, c := range t.customers {
		if c%10000 < limit {
			s.holdout = append(s.holdout, int32(i))
		} else {
			s.train = append(s.train, int32(i))
		}
	}
	return s
}

// mixed reports whether the rows have both labels.
func (t *table) mixed(rows []int32) bool {
	return len(rows) > 0 && slices.ContainsFunc(rows, func(i int32) bool { return t.labels[i] != t.labels[rows[0]] })
}

// gather copies rows into a batch and reuses its memory.
func (t *table) gather(rows []int32, into *inference.Batch, labels []float32) []float32 {
	into.Rows = len(rows)
	for _, in := range t.inputs {
		width, from := in.Width(), t.matrices[in.Name]
		pieces := &into.Features
		if in.Name == inference.Sequence {
			pieces = &into.Sequences
		}
		if *pieces == nil {
			*pieces = make([][]float32, 1)
		}
		values := (*pieces)[0][:0]
		for _, i := range rows {
			values = append(values, from[int(i)*width:(int(i)+1)*width]...)
		}
		(*pieces)[0] = values
	}
	labels = labels[:0]
	for _, i := range rows {
		labels = append(labels, t.labels[i])
	}
	return labels
}

// digest returns the digest of rows: for each the hash of the customer, the day, the inputs and the label.
func (t *table) digest(rows []int32) string {
	h := sha256.New()
	var b []byte
	for _, i := range rows {
		b = binary.LittleEndian.AppendUint64(b[:0], t.customers[i])
		b = binary.LittleEndian.AppendUint32(b, uint32(t.days[i]))
		for _, in := range t.inputs {
			width := in.Width()
			for _, v := range t.matrices[in.Name][int(i)*width : (int(i)+1)*width] {
				b = binary.LittleEndian.AppendUint32(b, math.Float32bits(v))
			}
		}
		b = append(b, byte(t.labels[i]))
		_, _ = h.Write(b) // it never fails
	}
	return "sha256:" + hex.EncodeToString(h.Sum(nil))
}

// span returns the first and the last day of rows.
func (t *table) span(rows []int32) (first, last int32) {
	first, last = t.days[rows[0]], t.days[rows[0]]
	for _, i := range rows {
		first, last = min(first, t.days[i]), max(last, t.days[i])
	}
	return first, last
}
