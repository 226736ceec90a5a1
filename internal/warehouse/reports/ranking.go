package reports

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// mostNamed bounds the customers that the expression of a row names one by one.
const mostNamed = 25

// The keys of a cube about a list: the place in the list, one of these marks, and a name.
const (
	customerMark   = "\x00"
	departmentMark = "\x01"
)

// ranking has the customers with the highest values, and some more.
type ranking []ranked

type ranked struct {
	id    string
	value int64
}

func (r *ranking) add(id string, value int64) {
	if *r = append(*r, ranked{id, value}); len(*r) == 20*mostNamed {
		*r = r.best()
	}
}

func (r ranking) best() ranking {
	slices.SortFunc(r, func(a, b ranked) int { return cmp.Or(cmp.Compare(b.value, a.value), strings.Compare(a.id, b.id)) })
	return r[:min(len(r), mostNamed)]
}

// into adds the customers to a cube, for a place in its list.
func (r ranking) into(c Cube, place int) {
	for _, one := range r.best() {
		c[strconv.Itoa(place)+customerMark+one.id] = []int64{one.value}
	}
}

// highest returns the names after a prefix with the highest sums.
func highest(c Cube, prefix string, n int) (out []string) {
	for key := range c {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			out = append(out, name)
		}
	}
	slices.SortFunc(out, func(a, b string) int {
		return cmp.Or(cmp.Compare(c[prefix+b][0], c[prefix+a][0]), strings.Compare(a, b))
	})
	return out[:min(len(out), n)]
}

// oneOf returns the expression for some customers.
func oneOf(ids []string) string {
	quoted := make([]string, len(ids))
	for i, id := range ids {
		quoted[i] = strconv.Quote(id)
	}
	return "customer_id in [" + strings.Join(quoted, ", ") + "]"
}

// aboutList is the parameter with the list that a cube is about.
const aboutList = "list"

// askAbout returns a cube about a list, which earlier cubes gave.
func askAbout[E any](ctx context.Context, q *Query, cube string, list []E) (Cube, error) {
	text, err := json.Marshal(list)
	if err != nil {
		return nil, err
	}
	return q.Cube(ctx, cube, Parameters{aboutList: string(text)})
}

// listIn returns the list that a cube is about.
func listIn[E any](p Parameters) (list []E, err error) {
	return list, json.Unmarshal([]byte(p[aboutList]), &list)
}
