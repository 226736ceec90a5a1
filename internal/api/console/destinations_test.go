package console_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/internal/delivery"
	"footfall/node/config"
)

// TestDestinations repairs a destination that refuses a customer, with test, pause and replay.
func TestDestinations(t *testing.T) {
	local.SkipUnlessHeavy(t)
	const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	var (
		repaired atomic.Bool
		entries  atomic.Int64
	)
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if !repaired.Load() {
			http.Error(w, "the list is full at "+r.URL.Path, http.StatusUnprocessableEntity)
		} else if strings.Contains(string(body), "audience.entered") {
			entries.Add(1)
		}
	}))
	t.Cleanup(receiver.Close)
	url := startNode(t, "", func(c *config.Config) {
		var err error
		c.Destinations, err = delivery.ParseDestinations(`[{name: crm, url: "` + receiver.URL + `/hidden-token", secret: ` + secret +
			`, audiences: [first_order], fields: [email, cart], rate: 600/min}]`)
		require.NoError(t, err)
	})
	b := open(t, url+"/#/destinations")
	b.sees(t, "Destinations")
	b.becomes(t, `String(document.querySelector('main .problem'))`, "null") // every shard has a position
	publish(t, url, []event{{
		"event_id": "e1", "customer_id": "ann", "time": time.Now().UTC().Format(time.RFC3339),
		"purchase": event{"basket_id": "o1", "lines": []event{{"product_id": "tea", "amount": "4.50"}}},
	}})
	shows := func(text string) {
		t.Helper()
		b.becomes(t, `String(document.querySelector('main').innerText.includes("`+text+`"))`, "true")
	}

	b.click(t, `//a[.="crm"]`)
	b.sees(t, "crm")
	shows("entered First order")
	b.click(t, `//button[.="Send a test"]`)
	shows("crm did not accept the test: HTTP 422 Unprocessable Entity: the list is full at /xxxxx")
	page := eval[string](t, b, `fetch('v1/destinations').then(r => r.text()).then(text => text + document.body.innerHTML)`, chromedp.EvalAwaitPromise)
	require.NotContains(t, page, "hidden-token")
	require.NotContains(t, page, secret)

	b.checkAccessible(t)
	repaired.Store(true)
	b.click(t, `//button[.="Send a test"]`)
	shows("crm accepted the test")
	b.click(t, `//button[.="Try these again"]`)
	require.Eventually(t, func() bool { return entries.Load() == 1 }, time.Minute, 10*time.Millisecond)

	b.click(t, `//button[.="Pause"]`)
	shows("Nothing is sent.")
	b.click(t, `//button[.="Send again"]`)
	b.click(t, `//button[.="Yes, send again"]`)
	shows("are sent again when you resume")
	require.EqualValues(t, 1, entries.Load())
	b.click(t, `//button[.="Resume"]`)
	require.Eventually(t, func() bool { return entries.Load() == 2 }, time.Minute, 10*time.Millisecond)

	b.do(t, chromedp.EmulateViewport(360, 740))
	b.checkPhone(t)
	b.visit(t, "#/destinations")
	b.checkPhone(t)
	b.checkPage(t)
	require.Empty(t, b.said())
}
