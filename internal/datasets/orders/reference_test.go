package orders

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The reference has a valid example for every key of a mapping.
func TestReference(t *testing.T) {
	text, err := os.ReadFile("../../../docs/reference/mappings.md")
	require.NoError(t, err)
	page := string(text)
	columns, others, found := strings.Cut(page, "\n## Rows")
	require.True(t, found)
	example := regexp.MustCompile("(?m)^\\| `(\\w+)` \\|.*\\| `(\\w+: .*)` \\|$")
	check := func(text, indent string, v any, keys ...string) {
		for _, match := range example.FindAllStringSubmatch(text, -1) {
			require.True(t, strings.HasPrefix(match[2], match[1]+": "), match[0])
			_, err := Parse([]byte(indent + match[2]))
			require.NoError(t, err, match[2])
			keys = append(keys, match[1])
		}
		var want []string
		for field := range reflect.TypeOf(v).Fields() {
			if key, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); key != "-" && key != "" {
				want = append(want, key)
			}
		}
		require.ElementsMatch(t, want, keys)
	}
	check(columns, "columns:\n  ", Columns{})
	check(others, "", Mapping{}, "columns", "rows", "doubts")
	for _, kind := range rowKinds {
		require.Contains(t, page, "| `"+kind+"` |")
	}
	for _, match := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(page, -1) {
		_, err := Parse([]byte(match[1]))
		require.NoError(t, err, match[1])
	}
}
