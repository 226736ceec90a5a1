package destinations

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/messages/footfallv1"
)

func TestTableShowsPurposeAndSuppressedEntries(t *testing.T) {
	var out strings.Builder
	require.NoError(t, printDestinations(&cli.App{Out: &out, Getenv: func(string) string { return "" }}, []*footfallv1.Destination{
		{Name: "crm", Purpose: "email", Suppressed: map[string]uint64{"no_consent": 1200, "erased": 1}},
		{Name: "mail", Causes: []string{"campaign"}},
	}))
	require.Regexp(t, "mail +only campaigns", out.String())
	require.Contains(t, out.String(), "email")
	require.Contains(t, out.String(), "1 erased, 1,200 no_consent")
}
