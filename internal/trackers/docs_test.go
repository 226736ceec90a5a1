package trackers

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages"
)

// TestDocumentedUses sends each call in the table of docs/start/connect-a-shop.md, and compares
// what becomes of it. No other call is used.
func TestDocumentedUses(t *testing.T) {
	page, err := os.ReadFile("../../docs/start/connect-a-shop.md")
	require.NoError(t, err)
	_, table, found := strings.Cut(string(page), "## What becomes of each event\n")
	require.True(t, found)
	table, _, _ = strings.Cut(table, "\n\n")

	quoted := regexp.MustCompile("`([^`]+)`")
	tracked, types, snowplow := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for row := range strings.Lines(table) {
		cells := strings.Split(row, "|")
		if len(cells) != 5 || !quoted.MatchString(cells[3]) {
			continue
		}
		kind := quoted.FindStringSubmatch(cells[3])[1]
		for _, name := range quoted.FindAllStringSubmatch(cells[1], -1) {
			call := fmt.Sprintf(`{"type":%q,"traits":{"city":"Basel"}}`, name[1])
			if strings.Contains(name[1], " ") {
				tracked[name[1]] = true
				call = fmt.Sprintf(`{"type":"track","event":%q,"properties":{"order_id":"1001","total":9},"context":{"consent":{"categoryPreferences":{"ads":true}}}}`, name[1])
			} else {
				types[name[1]] = true
			}
			require.Equal(t, kind, becomes(t, "/v1/batch", `{"batch":[`+call+`]}`), name[1])
		}
		for _, name := range quoted.FindAllStringSubmatch(cells[2], -1) {
			snowplow[name[1]] = true
			const event = `{"e":"ue","ue_pr":"{\"data\":{\"schema\":\"iglu:com.snowplowanalytics.x/%s/\",\"data\":{\"type\":\"%s\",\"eventType\":\"allow_all\",\"consentScopes\":[\"ads\"]}}}",` +
				`"co":"{\"data\":[{\"schema\":\"iglu:com.snowplowanalytics.x/%s/\",\"data\":{\"refund_amount\":9}}]}"}`
			call := fmt.Sprintf(event, "snowplow_ecommerce_action", name[1], name[1]) // or an event with a schema of its own
			require.Equal(t, kind, becomes(t, "/com.snowplowanalytics.snowplow/tp2", `{"data":[`+call+`,`+fmt.Sprintf(event, name[1], "", "")+`]}`), name[1])
		}
	}
	require.Equal(t, slices.Sorted(maps.Keys(segmentConverters)), slices.Sorted(maps.Keys(tracked)))
	require.Equal(t, slices.Sorted(maps.Keys(snowplowConverters)), slices.Sorted(maps.Keys(snowplow)))
	require.Len(t, types, 3)
	for _, name := range segmentAliases {
		require.Contains(t, segmentConverters, name)
	}
}

// becomes returns the kind of the first event that a request means.
func becomes(t *testing.T, path, body string) string {
	t.Helper()
	for _, c := range decode(t, Request{Path: path, Body: []byte(body)}) {
		for _, ev := range c.Events {
			return messages.KindName(ev.Event)
		}
	}
	return ""
}
