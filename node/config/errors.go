package config

import (
	"fmt"
	"strings"
)

// FieldError is an error in the value of one key.
type FieldError struct {
	// Key is the key's name in the file: "http.listen".
	Key string
	// Source is where the value is set: "footfall.yaml:3", "FOOTFALL_HTTP_LISTEN" or
	// "--http-listen"; empty for a default.
	Source string
	Reason string
}

func (f FieldError) String() string {
	if f.Source == "" {
		return f.Key + ": " + f.Reason
	}
	return fmt.Sprintf("%s (%s): %s", f.Key, f.Source, f.Reason)
}

// FieldErrors is the error of an invalid configuration. It has at least one FieldError.
type FieldErrors []FieldError

func (f FieldErrors) Error() string {
	if len(f) == 1 {
		return "configuration: " + f[0].String()
	}
	var b strings.Builder
	fmt.Fprintf(&b, "configuration has %d errors:", len(f))
	for _, e := range f {
		b.WriteString("\n  ")
		b.WriteString(e.String())
	}
	return b.String()
}
