package productstats

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"slices"
)

var errInconsistent = errors.New("the lengths or indexes of its parts disagree")

func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func decode(b []byte, v any) error { return gob.NewDecoder(bytes.NewReader(b)).Decode(v) }

// encodedStats is the stored form of Stats.
type encodedStats struct {
	Day, From, Through          int32
	Share, Customers, Purchases float64
	Formula                     Formula
	Products                    []Product
	// Weights has EASE's matrix in little endian, which is smaller and faster than gob's floats.
	Weights []byte
}

// Encode returns the result of [Sample.Fit] as bytes for [DecodeStats].
func (s *Stats) Encode() ([]byte, error) {
	weights, err := binary.Append(nil, binary.LittleEndian, s.ease.weights)
	if err != nil {
		return nil, err
	}
	return encode(encodedStats{s.Day, s.From, s.Through, s.Share, s.Customers, s.Purchases, s.formula, s.products, weights})
}

// DecodeStats is the inverse of [Stats.Encode]. It returns an error for damaged bytes.
func DecodeStats(b []byte) (*Stats, error) {
	var e encodedStats
	if err := decode(b, &e); err != nil {
		return nil, err
	}
	n := min(len(e.Products), maxRelated)
	if len(e.Weights) != 4*n*n {
		return nil, errInconsistent
	}
	weights := make([]float32, n*n)
	if _, err := binary.Decode(e.Weights, binary.LittleEndian, weights); err != nil {
		return nil, err
	}
	s := &Stats{
		Day: e.Day, From: e.From, Through: e.Through, Share: e.Share, Customers: e.Customers, Purchases: e.Purchases,
		formula: e.Formula, products: e.Products, ease: newEASE(e.Products, weights),
	}
	s.buildIndex()
	return s, nil
}

// encodedSample is the form in which nodes exchange a Sample.
type encodedSample struct {
	Through   int32
	Threshold uint64
	Hashes    []uint32
	Ends      []int32
	Purchases []purchase
	Products  []productName
}

// Encode returns the sample as bytes for [DecodeSample]. They do not contain Offered.
func (s *Sample) Encode() ([]byte, error) {
	return encode(encodedSample{s.through, s.threshold, s.hashes, s.ends, s.purchases, s.products})
}

// DecodeSample is the inverse of [Sample.Encode]. It returns an error for damaged bytes.
func DecodeSample(b []byte) (*Sample, error) {
	var e encodedSample
	if err := decode(b, &e); err != nil {
		return nil, err
	}
	bounds := slices.Concat([]int32{0}, e.Ends, []int32{int32(len(e.Purchases))})
	isUnnamed := func(p purchase) bool { return p.Product < 0 || int(p.Product) >= len(e.Products) }
	if len(e.Hashes) != len(e.Ends) || !slices.IsSorted(bounds) || slices.ContainsFunc(e.Purchases, isUnnamed) {
		return nil, errInconsistent
	}
	s := NewSample(e.Through)
	s.threshold, s.hashes, s.ends, s.purchases, s.products = e.Threshold, e.Hashes, e.Ends, e.Purchases, e.Products
	for n, p := range s.products {
		s.numbers[p.ID] = int32(n)
	}
	return s, nil
}
