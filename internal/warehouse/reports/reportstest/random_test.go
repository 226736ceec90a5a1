package reportstest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRandomShopHasTheHardCases(t *testing.T) {
	seen := map[string]bool{}
	for _, o := range RandomShop(t, 1, 100).Orders() {
		for name, is := range map[string]bool{
			"guest": strings.HasPrefix(o.Customer, "guest:"), "shared": o.Record.Shared(), "merged": len(o.Record.Aliases()) > 0,
			"refunded": !o.Counts(), "partly refunded": o.Counts() && o.Repaid > 0, "line refunded": o.Counts() && !o.Items[0].Counts(),
		} {
			seen[name] = seen[name] || is
		}
	}
	for name, is := range seen {
		require.True(t, is, name)
	}
}
