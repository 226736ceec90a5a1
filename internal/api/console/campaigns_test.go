package console_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// TestCampaigns starts a campaign from an audience, follows it to its result, and stops it.
func TestCampaigns(t *testing.T) {
	local.SkipUnlessHeavy(t)
	url := startShop(t)
	now := time.Now()
	stamp := now.UTC().Format(time.RFC3339)
	events := []event{{"event_id": "flyer", "customer_id": "1001", "time": stamp, "campaign_received": event{"campaign_id": "flyer"}}}
	for i := range 200 { // of 240
		events = append(events, event{"event_id": "consent", "customer_id": strconv.Itoa(1001 + i*7), "time": stamp, "consent": event{"purpose": "email", "granted": true}})
	}
	publish(t, url, events)
	b := open(t, url+"/#/campaigns")
	b.sees(t, "Campaigns")
	call := func(method, path, body string) string {
		return eval[string](t, b, `fetch('`+path+`', {method: '`+method+`', body: JSON.stringify(`+body+`)}).then(r => r.text())`, chromedp.EvalAwaitPromise)
	}
	shows := func(pattern string) {
		t.Helper()
		b.becomes(t, `String(/`+pattern+`/s.test(document.querySelector('main').innerText))`, "true")
	}
	check := func() {
		t.Helper()
		b.do(t, chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
		b.checkPhone(t)
		b.checkPage(t)
		b.do(t, chromedp.EmulateViewport(1200, 860))
	}
	require.Contains(t, call("PUT", "v1/audiences/buyers", `{where: 'purchases > 0'}`), `"name":"buyers"`)

	// A campaign that is known only from events shows no effect.
	b.click(t, `//a[.="flyer"]`)
	shows(`No holdout.*Reached\s+1\b`)
	require.NotContains(t, b.text(t, "main"), "Extra spend")

	b.visit(t, "#/campaigns/new-campaign?audience=buyers")
	shows(`With 10% of 200 customers held out`)
	b.click(t, `//button[.="Hold out 50%, as proposed"]`)
	shows(`With 50% of 200 customers held out, the campaign can show a rise in spend of about \d+%`)
	check()
	b.do(t, chromedp.SendKeys("input[name=title]", "Flyer"))
	b.click(t, `//button[.="Start the campaign"]`)
	b.sees(t, "Flyer")
	require.Equal(t, "#/campaigns/flyer_2", eval[string](t, b, `location.hash`), "the other tool's events must not count for it")
	shows(`Left out: no consent[^\d]*40\b.*Cannot tell yet`)
	treated := b.text(t, "tbody td")
	b.click(t, `//button[.="Download the treated"]`)
	shows(`Saved ` + treated + ` customers`)

	// Only the treated order.
	events = nil
	for i, id := range eval[[]string](t, b, `fetch('v1/customers?limit=200&where=treated("flyer_2")').then(r => r.json()).then(r => r.customers.map(c => c.customer_id))`, chromedp.EvalAwaitPromise) {
		if i%10 != 0 {
			events = append(events, purchase("after", id, time.Now().Add(time.Second)))
		}
	}
	publish(t, url, events)
	post(t, url+"/v1/warehouse:flush", event{"wait": true})
	b.do(t, chromedp.Reload())
	shows(`It worked.*Extra spend\s+\+€.*Extra buyers\s+\+\d`)
	require.True(t, eval[bool](t, b, `document.querySelector('.interval .range').offsetLeft > document.querySelector('.interval .none').offsetLeft`))
	require.NotContains(t, b.text(t, "main"), "Simulated")
	check()

	b.click(t, `//button[.="Stop the campaign"]`)
	b.click(t, `//button[.="Stop it"]`)
	b.becomes(t, `document.querySelector('.title .state').textContent`, "stopped")

	// A simulated effect is labelled in the list and on its page.
	require.Contains(t, call("POST", "v1/campaigns", `{name: 'trial', audience: 'buyers', holdout: .5, simulated_effect: .2}`), `"running"`)
	b.visit(t, "#/campaigns")
	shows(`trial[^\t]*its effect is simulated`)
	check()
	b.click(t, `//a[.="trial"]`)
	shows(`Simulated effect`)
	require.Empty(t, b.said())
}
