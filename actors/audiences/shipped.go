package audiences

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"sync"

	"go.yaml.in/yaml/v3"

	"footfall/messages/footfallv1"
)

//go:embed shipped.yaml
var shipped []byte

// Shipped returns the audiences that every shop has from the start. The caller must not change
// them.
var Shipped = sync.OnceValue(func() []*footfallv1.Audience {
	definitions, err := Parse(shipped)
	if err != nil {
		panic(err) // a test compiles them
	}
	return definitions
})

// Parse reads the definitions of a YAML file, with a list of audiences as in shipped.yaml. It does
// not check the rules: see [Check].
func Parse(file []byte) ([]*footfallv1.Audience, error) {
	var content struct {
		Audiences []struct {
			Name, Title, Description, Where, Stay, Reentry, Order string
		}
	}
	d := yaml.NewDecoder(bytes.NewReader(file))
	d.KnownFields(true)
	if err := d.Decode(&content); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	out := make([]*footfallv1.Audience, 0, len(content.Audiences))
	seen := map[string]bool{}
	for i, a := range content.Audiences {
		if invalid := checkName(a.Name); invalid != nil {
			return nil, fmt.Errorf("audiences[%d].%w", i, invalid)
		}
		if seen[a.Name] {
			return nil, fmt.Errorf("audiences[%d].name: there are two audiences %s", i, a.Name)
		}
		seen[a.Name] = true
		out = append(out, &footfallv1.Audience{
			Name: a.Name, Title: a.Title, Description: a.Description, Where: a.Where, Stay: a.Stay, Reentry: a.Reentry, Order: a.Order,
		})
	}
	return out, nil
}
