package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// New names continue the numbering, and members with the highest numbers leave first.
func TestMembersAfterScaling(t *testing.T) {
	for _, tt := range []struct {
		here, with, without string
		members             int
		want                string
	}{
		{"n1 n3 n2", "", "", 5, "[n1 n2 n3 n4 n5]"},
		{"n8 n9", "", "", 4, "[n8 n9 n10 n11]"},
		{"n9 n10 n11", "", "", 2, "[n9 n10]"},
		{"n08 n09", "", "", 3, "[n08 n09 n10]"},
		{"a b", "c", "", 0, "[a b c]"},
		{"a b", "c", "a", 2, "[b c]"},
		{"a b c", "", "b", 0, "[a c]"},
		{"a b", "", "", 3, "the member names have no numbers to continue; name the new members with --with"},
		{"n1 n2", "n2", "", 0, "--with n2: already a member"},
		{"n1 n2", "", "n3", 1, "--without n3: unknown member; 'footfall cluster' lists them"},
		{"n1 n2", "", "n1,n2", 0, "--without: at least one member must stay"},
		{"n1 n2", "n3", "", 5, "--members 5 contradicts --with and --without, which result in 3"},
		{"n1 n2 n3", "", "n1", 1, "--members 1 contradicts --with and --without, which result in 2"},
	} {
		list := func(s string) []string {
			return strings.FieldsFunc(s, func(r rune) bool { return r == ' ' || r == ',' })
		}
		names, err := membersAfterScaling(list(tt.here), tt.members, list(tt.with), list(tt.without))
		have := fmt.Sprint(names)
		if err != nil {
			have = err.Error()
		}
		require.Equal(t, tt.want, have)
	}
}
