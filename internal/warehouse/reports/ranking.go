package reports

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
)

// departmentMark separates the place in a list from a department, in the keys of a cube.
const departmentMark = "\x01"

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
