package deadletters

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
)

// edit sets or removes one field in the JSON of an event.
type edit struct {
	path  string
	steps []step
	value any // removed{} deletes the field
}

// step is one part of a path: a field of an object, or an element of an array.
type step struct {
	key string
	// index is the element of an array, or -1 if the step can only be a field.
	index int
	// bracket is set for ["key"]: a key of a map, such as the name of an attribute, and not a field
	// name.
	bracket bool
}

// removed is the value of an edit that deletes a field.
type removed struct{}

// parseEdits parses the values of --set FIELD=VALUE, then the values of --unset FIELD.
func parseEdits(sets, unsets []string) ([]edit, error) {
	var edits []edit
	for _, set := range sets {
		steps, rest, err := parsePath(set)
		switch {
		case err != nil:
			return nil, cli.Usagef("--set %s: %w", set, err)
		case !strings.HasPrefix(rest, "="):
			return nil, cli.Usagef("--set %s: write FIELD=VALUE", set)
		}
		value, _ := strings.CutPrefix(rest, "=")
		edits = append(edits, edit{set[:len(set)-len(rest)], steps, parseValue(value)})
	}
	for _, unset := range unsets {
		steps, rest, err := parsePath(unset)
		if err == nil && rest != "" {
			err = fmt.Errorf("unexpected %q after the field", rest)
		}
		if err != nil {
			return nil, cli.Usagef("--unset %s: %w", unset, err)
		}
		edits = append(edits, edit{unset, steps, removed{}})
	}
	return edits, nil
}

// parseValue returns an object or array if s is the JSON of one, and otherwise s itself: the
// decoder of events accepts numbers as text.
func parseValue(s string) any {
	if strings.HasPrefix(s, "{") || strings.HasPrefix(s, "[") {
		if v, err := decodeAny([]byte(s)); err == nil {
			return v
		}
	}
	return s
}

// parsePath parses a path as error messages write it, such as purchase.lines[2].amount or
// profile.attributes["home store"]. It stops at an equals sign and returns the rest.
func parsePath(s string) (steps []step, rest string, err error) {
	name := func(s string) (string, string) {
		end := strings.IndexAny(s, ".[=")
		if end < 0 {
			end = len(s)
		}
		return s[:end], s[end:]
	}
	first, rest := name(s)
	if first == "" {
		return nil, "", fmt.Errorf("the field is missing; write for example purchase.lines[0].amount")
	}
	steps = append(steps, step{key: first, index: -1})
	for rest != "" && rest[0] != '=' {
		var next step
		if rest[0] == '.' {
			next.index = -1
			if next.key, rest = name(rest[1:]); next.key == "" {
				return nil, "", fmt.Errorf("a field name is missing after the dot")
			}
		} else if next, rest, err = parseBrackets(rest); err != nil {
			return nil, "", err
		}
		steps = append(steps, next)
	}
	return steps, rest, nil
}

// parseBrackets parses [2], ["key"] or [key].
func parseBrackets(s string) (step, string, error) {
	inner := s[1:]
	if quoted, err := strconv.QuotedPrefix(inner); err == nil {
		key, err := strconv.Unquote(quoted)
		if rest, ok := strings.CutPrefix(inner[len(quoted):], "]"); ok && err == nil {
			return step{key, -1, true}, rest, nil
		}
		return step{}, "", fmt.Errorf("a closing bracket is missing")
	}
	key, rest, ok := strings.Cut(inner, "]")
	if !ok || key == "" {
		return step{}, "", fmt.Errorf("write a number or a name in the brackets, such as lines[0]")
	}
	index, err := strconv.Atoi(key)
	if err != nil || index < 0 {
		index = -1
	}
	return step{key, index, true}, rest, nil
}

// applyEdits returns the JSON of an event with the edits applied.
func applyEdits(raw []byte, edits []edit) ([]byte, error) {
	v, err := decodeAny(raw)
	if err != nil {
		return nil, err
	}
	for _, e := range edits {
		if v, err = setPath(v, e.steps, e.value); err != nil {
			return nil, fmt.Errorf("%s: %w", e.path, err)
		}
	}
	return json.Marshal(v)
}

// setPath sets the value at the end of steps and returns the changed v. It creates missing objects
// and arrays.
func setPath(v any, steps []step, value any) (any, error) {
	if len(steps) == 0 {
		return value, nil
	}
	s, last := steps[0], len(steps) == 1
	_, remove := value.(removed)
	switch c := v.(type) {
	case nil:
		if remove {
			return nil, nil
		}
		if s.index >= 0 {
			return setPath([]any{}, steps, value)
		}
		return setPath(map[string]any{}, steps, value)
	case map[string]any:
		key := fieldName(c, s)
		if last && remove {
			delete(c, key)
			return c, nil
		}
		child, err := setPath(c[key], steps[1:], value)
		if child != nil && err == nil {
			c[key] = child
		}
		return c, err
	case []any:
		switch {
		case s.index < 0:
			return nil, fmt.Errorf("%q is a field of one element, but this is an array of %s; choose one, such as [0]", s.key, format.Plural(len(c), "element"))
		case s.index > len(c) || remove && s.index == len(c):
			return nil, fmt.Errorf("index %d is out of range: the array has %s", s.index, format.Plural(len(c), "element"))
		case last && remove:
			return slices.Delete(c, s.index, s.index+1), nil
		case s.index == len(c):
			c = append(c, nil)
		}
		child, err := setPath(c[s.index], steps[1:], value)
		c[s.index] = child
		return c, err
	default:
		return nil, fmt.Errorf("%q does not exist: the value before it is not an object", s.key)
	}
}

// fieldName returns the spelling that an object uses for a field: JSON may have eventId for
// event_id.
func fieldName(object map[string]any, s step) string {
	if _, ok := object[s.key]; ok || s.bracket {
		return s.key
	}
	words := strings.Split(s.key, "_")
	for i, word := range words[1:] {
		if word != "" {
			words[i+1] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	if camel := strings.Join(words, ""); camel != s.key {
		if _, ok := object[camel]; ok {
			return camel
		}
	}
	return s.key
}

// decodeAny decodes JSON and keeps all digits of its numbers.
func decodeAny(raw []byte) (v any, err error) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if err = d.Decode(&v); err == nil && d.More() {
		err = fmt.Errorf("more than one value")
	}
	return v, err
}
