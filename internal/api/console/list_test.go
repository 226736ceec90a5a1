package console_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// TestList pages, sorts, searches and downloads a list, and reads an audience's page.
func TestList(t *testing.T) {
	local.SkipUnlessHeavy(t)
	node := startNode(t, "")
	now := time.Now()
	var events []event
	for i := 1; i <= 120; i++ {
		id, department, city := fmt.Sprintf("%03d", i), "Tea", "Bonn"
		if i > 100 {
			department, city = "Wine", "Paris"
		}
		at := now.UTC().Format(time.RFC3339)
		events = append(events, purchase("o", id, now, &footfallv1.Line{ProductId: "p", Department: department, Amount: fmt.Sprint(i)}),
			event{"event_id": "p", "customer_id": id, "time": at, "profile": event{"attributes": event{"email": id + "@shop.example", "city": city}}},
			event{"event_id": "c", "customer_id": id, "time": at, "consent": event{"purpose": "email", "granted": i%2 == 0}})
	}
	publish(t, node, append(events, purchase("o", "guest:1", now)))
	front, cutDownloads := startCuttingProxy(t, node)
	b := open(t, front+"/")
	const (
		heading = `document.querySelector('.customers h2')?.textContent`
		first   = `document.querySelector('.customers[aria-busy=false] tbody a')?.textContent`
		status  = `document.querySelector('.tools [role=status]').textContent`
	)

	// Today's number of customers leads to as many.
	b.sees(t, "Today")
	b.click(t, `//dl[@class="figures"]//a[.="121"]`)
	b.becomes(t, heading, "121 customers")
	b.click(t, `//label[.="Include guests"]`)
	b.becomes(t, heading, "120 customers")
	for _, want := range []string{"070", "020"} {
		b.click(t, `//button[.="Next"]`)
		b.becomes(t, first, want)
	}
	require.Contains(t, b.text(t, ".customers"), "101–120 of 120")
	b.click(t, `//tbody//a`)
	b.sees(t, "020")
	b.do(t, chromedp.NavigateBack())
	b.becomes(t, first, "020")
	b.click(t, `//th/button[.="Customer"]`)
	b.becomes(t, first, "001")

	// The search in the header, chosen columns and consent.
	b.do(t, chromedp.SendKeys("#find input", "PARIS 11"+kb.Enter))
	b.becomes(t, heading, "10 customers")
	eval[bool](t, b, `(menu => (menu.value = 'email', menu.dispatchEvent(new Event('change'))))(document.querySelector('select[name=consent]'))`)
	b.becomes(t, heading, "5 customers")
	b.click(t, `//summary[.="Columns"]`)
	for _, column := range []string{"City", "Name", "Last order", "Orders", "Lifetime spend", "Segment"} {
		b.click(t, fmt.Sprintf(`//details[@class="choose"]//label[.=%q]`, column))
	}
	b.becomes(t, `document.querySelector('.customers[aria-busy=false] thead')?.textContent`, "CustomerE-mailCitySpend, 12 weeks")

	eval[bool](t, b, `window.files = [], URL.createObjectURL = blob => (files.push(blob), '#'), HTMLAnchorElement.prototype.click = () => {}, true`)
	lastFile := func() []string {
		return strings.Split(eval[string](t, b, `files.at(-1).text()`, chromedp.EvalAwaitPromise), "\n")
	}
	cutDownloads.Store(true)
	b.click(t, `//button[.="Download as CSV"]`)
	b.becomes(t, status, "The download was interrupted, so no file was saved. Try again.")
	require.Zero(t, eval[int](t, b, `files.length`))
	cutDownloads.Store(false)
	b.click(t, `//button[.="Download as CSV"]`)
	b.becomes(t, status, "Saved 5 customers.")
	require.Equal(t, []string{"customer_id,email,attributes.city,spend_84", "118,118@shop.example,Paris,118.00"}, lastFile()[:2])
	b.visit(t, "#/customers?search=007")
	b.click(t, `//button[.="Download as CSV"]`)
	b.click(t, `//button[.="Download for Excel"]`)
	b.becomes(t, status, "Saved 1 customer.")
	require.Equal(t, `"=""007""",007@shop.example,Bonn,7.00`, lastFile()[1])

	// An audience has the count of its rule, a history, and differences.
	b.visit(t, "#/customers?where=spend%3E100")
	b.click(t, `//a[.="Make it an audience"]`)
	b.sees(t, "New audience")
	b.do(t, chromedp.SendKeys("input[name=title]", "Top"+kb.Enter))
	b.becomes(t, heading, "20 customers now")
	b.do(t, chromedp.WaitVisible(`.differences table`))
	require.Regexp(t, `(?s)Lifetime spend\s+€110.50\s+€50.50.*City: Paris\s+100%\s+0%.*department Wine\s+100%\s+0%`, b.text(t, ".differences"))
	require.Eventually(t, func() bool { // the warehouse writes at most once a minute
		return eval[bool](t, b, `document.querySelector('section.summary tbody td')?.textContent === '20'`)
	}, 3*time.Minute, time.Second)
	b.do(t, chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
	b.checkPage(t)
}

// startCuttingProxy starts a proxy of a node. While cut is set, it breaks off downloads of customers
// after their first bytes.
func startCuttingProxy(t *testing.T, node string) (address string, cut *atomic.Bool) {
	target, err := url.Parse(node)
	require.NoError(t, err)
	cut = new(atomic.Bool)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(r *http.Response) error {
		if cut.Load() && strings.HasSuffix(r.Request.URL.Path, ":export") {
			r.Body = struct {
				io.Reader
				io.Closer
			}{io.LimitReader(r.Body, 80), r.Body}
		}
		return nil
	}
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	return server.URL, cut
}
