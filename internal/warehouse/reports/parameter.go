package reports

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"footfall/behavior"
	"footfall/messages"
)

// Parameter describes a parameter of a report.
type Parameter struct {
	Name, Description string
	// Type is one of the types of footfallv1.ReportParameter.
	Type string
	// Default says in words what applies without the parameter.
	Default  string
	Required bool
	// Value is the default, and Min and Max are the range of a date or integer: SQL expressions of
	// $today and earlier parameters. Value may also use shared definitions that need no later
	// parameter. For choices, Max is the maximum number of values.
	Value, Min, Max string
	// Values are the possible values of a choice. Without Value, the first is the default.
	Values []string
}

// The types of parameters.
const (
	dateParameter    = "date"
	integerParameter = "integer"
	textParameter    = "text"
	ruleParameter    = "rule"
	choiceParameter  = "choice"
	choicesParameter = "choices"
)

// sqlTypes has the type of each kind of parameter in SQL.
var sqlTypes = map[string]string{
	dateParameter: "DATE", integerParameter: "INTEGER",
	textParameter: "VARCHAR", ruleParameter: "VARCHAR", choiceParameter: "VARCHAR", choicesParameter: "VARCHAR",
}

// maxParameter limits the bytes of a parameter's value.
const maxParameter = 16 << 10

// check validates the definition, and completes Default.
func (p *Parameter) check() error {
	if sqlTypes[p.Type] == "" {
		return fmt.Errorf("parameter %s: the type must be one of %s", p.Name, strings.Join(slices.Sorted(maps.Keys(sqlTypes)), ", "))
	}
	if (p.Type == choiceParameter || p.Type == choicesParameter) != (len(p.Values) > 0) {
		return fmt.Errorf("parameter %s: exactly the types choice and choices have values", p.Name)
	}
	return nil
}

// DefaultText says what applies without the parameter; "" if nothing does.
func (p *Parameter) DefaultText() string {
	if len(p.Values) > 0 && !p.Required && p.Value == "" {
		return p.Values[0]
	}
	return cmp.Or(p.Default, p.Value)
}

func (p *Parameter) invalid(format string, a ...any) error {
	return &messages.FieldError{Field: p.Name, Reason: fmt.Sprintf(format, a...)}
}

// normalize validates the form of a value, and returns it in its usual form. It returns "" for a
// missing value whose default is an expression.
func (p *Parameter) normalize(value string) (string, error) {
	switch {
	case value == "" && p.Required:
		return "", p.invalid("is required: %s", p.Description)
	case value == "" && len(p.Values) > 0 && p.Value == "":
		return p.Values[0], nil
	case value == "":
		return "", nil
	case len(value) > maxParameter:
		return "", p.invalid("has %d bytes, more than %d", len(value), maxParameter)
	}
	switch p.Type {
	case dateParameter:
		if _, err := behavior.ParseDate(value); err != nil {
			return "", p.invalid("must be a date such as 2026-12-31, not %q", value)
		}
	case integerParameter:
		n, err := strconv.ParseInt(value, 10, 32)
		if err != nil {
			return "", p.invalid("must be a whole number, not %q", value)
		}
		return strconv.FormatInt(n, 10), nil
	case choiceParameter, choicesParameter:
		return p.normalizeChoices(value)
	}
	return value, nil
}

func (p *Parameter) normalizeChoices(value string) (string, error) {
	var chosen []string
	for v := range strings.SplitSeq(value, ",") {
		if v = strings.TrimSpace(v); !slices.Contains(p.Values, v) {
			return "", p.invalid("%q is unknown; the valid values are %s", v, strings.Join(p.Values, ", "))
		}
		if slices.Contains(chosen, v) {
			return "", p.invalid("has %q twice; the valid values are %s", v, strings.Join(p.Values, ", "))
		}
		chosen = append(chosen, v)
	}
	if limit, _ := strconv.Atoi(p.Max); len(chosen) > max(limit, 1) {
		return "", p.invalid("has %d values; give at most %d of %s", len(chosen), max(limit, 1), strings.Join(p.Values, ", "))
	}
	return strings.Join(chosen, ","), nil
}

// templateValue returns a valid value for the report's template. Free text reaches SQL only as a
// variable: the template learns only whether it was given.
func (p *Parameter) templateValue(value string) any {
	if value == "" && len(p.Values) > 0 {
		value = p.Values[0]
	}
	switch p.Type {
	case textParameter, ruleParameter:
		return value != ""
	case choicesParameter:
		return strings.Split(value, ",")
	default:
		return value
	}
}

// normalize returns the given parameters in their usual form, or a *messages.FieldError.
func (r *Report) normalize(given map[string]string) (map[string]string, error) {
	values := map[string]string{}
	names := make([]string, len(r.Parameters))
	for i := range r.Parameters {
		p := &r.Parameters[i]
		if value, ok := given[p.Name]; ok && value == "" && p.Type == textParameter {
			return nil, p.invalid("is empty: give a value, or leave the parameter out")
		}
		value, err := p.normalize(given[p.Name])
		if err != nil {
			return nil, err
		}
		if names[i] = p.Name; value != "" {
			values[p.Name] = value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !slices.Contains(names, name) {
			return nil, &messages.FieldError{Field: name, Reason: "no such parameter: report " + r.Name + " takes " + cmp.Or(strings.Join(names, ", "), "none")}
		}
	}
	return values, nil
}

// setParameters defines a variable for each parameter, and checks the ranges. Unless defaultOf is
// nil, it adds missing defaults to values.
func (s *session) setParameters(
	ctx context.Context, parameters []Parameter, values map[string]string, defaultOf func(context.Context, string) (string, error),
) (err error) {
	for i := range parameters {
		p := &parameters[i]
		if values[p.Name] == "" && p.Value != "" && defaultOf != nil {
			if values[p.Name], err = defaultOf(ctx, p.Value); err != nil {
				return err
			}
		}
		if err := s.setVariable(ctx, p.Name, sqlTypes[p.Type], values[p.Name]); err != nil {
			return err
		}
		if values[p.Name] == "" || p.Type == choicesParameter || p.Min+p.Max == "" {
			continue
		}
		low, high := cmp.Or(p.Min, "NULL"), cmp.Or(p.Max, "NULL")
		valid, err := s.evaluate(ctx, fmt.Sprintf(
			"CASE WHEN $%[1]s < (%[2]s) OR $%[1]s > (%[3]s) THEN concat_ws(' and ', 'at least ' || (%[2]s), 'at most ' || (%[3]s)) END", p.Name, low, high))
		if err != nil {
			return err
		}
		if valid != "" {
			if p.Type == dateParameter {
				valid = strings.NewReplacer("at least", "on or after", "at most", "on or before").Replace(valid)
			}
			return p.invalid("must be %s, not %s", valid, values[p.Name])
		}
	}
	return nil
}
