package console_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
)

// TestConnect follows "Connect your shop": choose, copy, and see the first event.
func TestConnect(t *testing.T) {
	url := startNode(t, "")
	b := open(t, url+"/")
	b.sees(t, "Today")
	b.click(t, `//a[.="Connect your shop"]`)
	b.sees(t, "Connect your shop")
	b.click(t, `//label[.="Python"]`)
	require.Contains(t, b.text(t, ".remark"), "Only programs and pages on this computer reach this address")
	b.do(t, chromedp.SetValue("input[name=key]", ""), chromedp.SendKeys("input[name=key]", "my-key"))
	require.Equal(t, "from segment import analytics\n\nanalytics.write_key = \"my-key\"\nanalytics.host = \""+url+"\"\n", b.text(t, ".code pre")+"\n")
	require.Equal(t, "#/connect/segment-for-python", eval[string](t, b, "location.hash"), "the address can be sent to a colleague")
	b.click(t, `//button[.="Copy"]`)
	b.becomes(t, `document.querySelector('.code button').textContent`, "Copied")

	require.Contains(t, b.text(t, ".received"), "Waiting for the first event")
	track(t, url, "https://www.shop.example", http.StatusForbidden, `{"type":"page","messageId":"m0","anonymousId":"a1"}`)
	b.do(t, chromedp.WaitVisible(`//p[@class="problem" and contains(., "1 request from https://www.shop.example refused, a moment ago: this node has no write keys")]`))
	track(t, url, "", http.StatusOK, `{"type":"track","event":"Order Completed","messageId":"m1","anonymousId":"a1","timestamp":"2026-01-12T10:00:00Z",
		"context":{"library":{"name":"analytics-python","version":"2.4.0"}},"properties":{"order_id":"o1","revenue":12.5,"currency":"EUR"}}`)
	b.becomes(t, `document.querySelector('.works')?.textContent`, "It works: analytics-python 2.4.0 is connected. See your shop today")
	require.Contains(t, b.text(t, ".feed"), "Order Completed becomes purchase")
	track(t, url, "", http.StatusOK, `{"type":"track","event":"Wishlist Viewed","messageId":"m2","userId":"7","context":{"library":{"name":"analytics-python","version":"2.4.0"}}}`)
	b.becomes(t, `document.querySelector('.feed li:first-child b').textContent`, "Wishlist Viewed")
	require.Contains(t, b.text(t, ".feed"), "Wishlist Viewed is counted, but not used")
	b.screenshot(t, "connect")

	for i := range 8 {
		track(t, url, "", http.StatusOK, fmt.Sprintf(`{"type":"track","event":"Quiz %d","messageId":"q%d","userId":"7"}`, i, i))
	}
	b.click(t, `//summary[.="All 10 names"]`)
	b.becomes(t, `[...document.querySelectorAll('.received tbody tr:nth-child(2) > *')].slice(0, 3).map(cell => cell.innerText).join(' ')`, "Quiz 0 is counted, but not used 1")

	const missing = `Promise.all([...document.querySelectorAll('main a[href^=docs]')].map(async ({href}) =>
		(await (await fetch(href)).text()).includes('id="' + href.split('#')[1] + '"') ? [] : [href])).then(found => found.flat())`
	require.Empty(t, eval[[]string](t, b, missing, chromedp.EvalAwaitPromise), "links to the documentation")
}

// track sends a call as the SDKs of Segment do.
func track(t *testing.T, url, origin string, status int, call string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+"/v1/batch", strings.NewReader(`{"batch":[`+call+`]}`))
	require.NoError(t, err)
	req.SetBasicAuth("my-key", "")
	if origin != "" {
		req.Header.Set("Origin", origin)
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, status, resp.StatusCode)
}
