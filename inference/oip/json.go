package oip

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// fromJSON reads count numbers from a list, either flat or nested like the shape. data must be
// valid JSON.
func fromJSON(data []byte, shape []int64, count int) ([]float32, error) {
	if len(data) == 0 {
		return nil, errors.New("is missing")
	}
	// Each number has at least two bytes. So a shape can't allocate more memory than the client has
	// sent.
	if count > len(data)/2 {
		return nil, fmt.Errorf("has fewer than %d elements, which the shape needs", count)
	}
	n := &numbers{rest: string(data), values: make([]float32, 0, count)}
	n.space()
	if !strings.HasPrefix(n.rest, "[") {
		return nil, errors.New("must be a list of numbers")
	}
	if inner := strings.TrimLeft(n.rest[1:], whitespace); !strings.HasPrefix(inner, "[") {
		shape = []int64{int64(count)}
	}
	if err := n.list(shape); err != nil {
		return nil, err
	}
	return n.values, nil
}

const whitespace = " \t\r\n"

// numbers reads nested lists.
type numbers struct {
	rest   string
	values []float32
}

func (n *numbers) space() { n.rest = strings.TrimLeft(n.rest, whitespace) }

// list reads a list whose length is the first dimension.
func (n *numbers) list(shape []int64) error {
	n.space()
	if !strings.HasPrefix(n.rest, "[") {
		return fmt.Errorf("is neither flat nor nested like its shape: expected a list at element %d", len(n.values))
	}
	n.rest = n.rest[1:]
	n.space()
	for i := int64(0); ; i++ {
		if strings.HasPrefix(n.rest, "]") {
			if i != shape[0] {
				return fmt.Errorf("has a list of %d elements, but the shape needs %d", i, shape[0])
			}
			n.rest = n.rest[1:]
			return nil
		}
		if i >= shape[0] {
			return fmt.Errorf("has a list of more than %d elements, which the shape needs", shape[0])
		}
		var err error
		if len(shape) > 1 {
			err = n.list(shape[1:])
		} else {
			err = n.number()
		}
		if err != nil {
			return err
		}
		n.space()
		n.rest = strings.TrimPrefix(n.rest, ",")
		n.space()
	}
}

func (n *numbers) number() error {
	end := strings.IndexAny(n.rest, ",]"+whitespace)
	if end < 0 {
		end = len(n.rest)
	}
	text := n.rest[:end]
	// ParseFloat also accepts names, infinities and hexadecimal numbers.
	if text == "" || text[0] != '-' && (text[0] < '0' || text[0] > '9') {
		return fmt.Errorf("element %d is not a number", len(n.values))
	}
	v, err := strconv.ParseFloat(text, 32)
	if err != nil {
		return fmt.Errorf("element %d, %.40s, exceeds 32 bits", len(n.values), text)
	}
	n.values = append(n.values, float32(v))
	n.rest = n.rest[end:]
	return nil
}

// toJSON returns a flat list of the shortest decimals for the same 32-bit numbers.
func toJSON(values []float32) []byte {
	b := make([]byte, 0, 2+12*len(values))
	b = append(b, '[')
	for i, v := range values {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendFloat(b, float64(v), 'g', -1, 32)
	}
	return append(b, ']')
}
