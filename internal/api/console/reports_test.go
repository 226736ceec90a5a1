package console_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// startTeaShop starts a shop with sales that are easy to add up. Every day one of seven customers
// buys tea in the store north: for 10 in the last 28 days, and for 4 in the 400 days before. Every
// other day one of two further customers buys a mug for 5 in the store south.
func startTeaShop(t *testing.T) string {
	t.Helper()
	url := startNode(t, "")
	post(t, url+"/v1/products", event{"products": []event{
		{"product_id": "tea", "name": "Green tea", "brand": "Leaf & Co", "category": "Tea", "department": "Drinks"},
		{"product_id": "mug/1", "name": "Blue <b>mug</b>", "department": "Home"},
	}})
	events := []event{{"event_id": "cart", "customer_id": "t0", "time": time.Now(), "cart_add": event{"product_id": "mug/1", "quantity": 2}}}
	sell := func(ago int, customer, store string, line *footfallv1.Line) {
		e := purchase(fmt.Sprint(store, ago), customer, time.Now().UTC().AddDate(0, 0, -ago), line)
		e["purchase"].(map[string]any)["store_id"] = store
		events = append(events, e)
	}
	for ago := 428; ago > 0; ago-- {
		amount := "4"
		if ago <= 28 {
			amount = "10"
		}
		sell(ago, fmt.Sprint("t", ago%7), "north", &footfallv1.Line{ProductId: "tea", Department: "Drinks", Quantity: 1, Amount: amount})
		if ago%2 == 0 {
			sell(ago, fmt.Sprint("m", ago%4), "south", &footfallv1.Line{ProductId: "mug/1", Department: "Home", Quantity: 1, Amount: "5"})
		}
	}
	publish(t, url, events)
	post(t, url+"/v1/warehouse:flush", event{})
	return url
}

// TestReports uses the pages of reports, products and stores.
func TestReports(t *testing.T) {
	b := open(t, startTeaShop(t)+"/#/reports")
	b.sees(t, "Sales")

	t.Run("lines", func(t *testing.T) {
		b.choose(t, "by", "day")
		b.choose(t, "period", "28-days")
		b.choose(t, "compare", "previous")
		require.Equal(t, "#/reports/sales?by=day&compare=previous&period=28-days", eval[string](t, b, `location.hash`))
		require.Equal(t, "compare", eval[string](t, b, `document.activeElement.name`))
		require.Equal(t, time.Now().UTC().AddDate(0, 0, -28).Format(time.DateOnly), eval[string](t, b, `document.querySelector('[name=from]').value`))

		// The days alternate between 15 and 10, on an axis up to 15.
		require.Regexp(t, `^M0 0h0L3.70\d* 33.3\d*h0L7.40\d* 0h0`, eval[string](t, b, `document.querySelector('.plot .s0:not(.partial)').getAttribute('d')`))
		require.Regexp(t, `^M0 40h0L3.70\d* 73.3\d*h0`, eval[string](t, b, `document.querySelector('.plot .before').getAttribute('d')`))
		b.click(t, `//div[@class="plot"]`)
		require.Regexp(t, `(?s)Net sales\s+€1[05].00\s+Previous period\s+€[49].00`, b.text(t, ".tip"))
		b.do(t, chromedp.KeyEvent(kb.End))
		require.Regexp(t, `(?s)Net sales\s+€10.00\s+Previous period\s+€4.00`, b.text(t, ".tip"))

		// The measure is in the address, and a second dimension has a line for each value.
		eval[bool](t, b, pick("measure", "orders"))
		b.choose(t, "by-2", "product")
		b.do(t, chromedp.Reload())
		b.sees(t, "Sales")
		b.click(t, `//figcaption/button[.="Blue <b>mug</b>"]`)
		b.click(t, `//div[@class="plot"]`)
		b.do(t, chromedp.KeyEvent(kb.Home))
		require.Regexp(t, `(?s)\d\s+Blue <b>mug</b>\s+1\s+Previous period\s+1$`, b.text(t, ".tip"))
	})

	t.Run("bars", func(t *testing.T) {
		b.visit(t, "#/reports/sales?by=store&period=28-days&compare=previous")
		require.Regexp(t, `^north\s+€280.00\s+south\s+€70.00$`, b.text(t, ".bars dl"))
		require.Equal(t, []string{"100%", "40%", "25%", "25%"}, eval[[]string](t, b, `[...document.querySelectorAll('.track i')].map(bar => bar.style.width)`))
		require.Regexp(t, `north\s+€280.00\s+was €112.00\s+\+150%`, b.text(t, "tbody"))

		eval[bool](t, b, `(URL.createObjectURL = blob => { blob.text().then(text => { window.saved = text }); return '#' }, HTMLAnchorElement.prototype.click = () => {}, true)`)
		b.click(t, `//button[.="Download as CSV"]`)
		b.becomes(t, `window.saved?.split('\n').slice(0, 2).map(line => line.split(',', 3)).join()`, "store,net_sales,net_sales_before,north,280.00,112.00")

		b.click(t, `//tr[contains(., "south")]//a[.="2"][not(ancestor::*[contains(@class, "narrow")])]`) // phones have a second link
		b.sees(t, "Customers")
		require.Equal(t, "2 customers", b.text(t, "section h2"))

		b.visit(t, "#/reports/trends?by=product") // its first row is the total
		require.Regexp(t, `^all\s`, b.text(t, "tbody"))
		require.Regexp(t, `^Green tea\s+\+€168.00`, b.text(t, ".bars dl"))
	})

	t.Run("errors", func(t *testing.T) {
		local.SkipUnlessHeavy(t)
		b.visit(t, "#/reports/sales?from=2020-02-01&to=2020-01-01")
		require.Contains(t, b.text(t, "label:has([name=from][aria-invalid]) + .error"), "on or before 2020-01-01")
		b.visit(t, "#/reports/sales?by=store&period=28-days")
		b.choose(t, "by", "attribute")
		require.Contains(t, b.text(t, "#attribute-error"), "required")
		b.choose(t, "by", "store")

		eval[bool](t, b, pick("where-audience", "own rule"))
		b.click(t, `//summary[.="Rule as text"]`)
		b.do(t, chromedp.SendKeys("textarea[name=where]", "spent > 1"+kb.Enter))
		b.becomes(t, `document.querySelector('.editor mark')?.textContent`, "spent")
		b.do(t, chromedp.SetValue("textarea[name=where]", ""), chromedp.SendKeys("textarea[name=where]", `customer_id == "t0"`+kb.Enter))
		b.becomes(t, `document.querySelector('tbody')?.innerText.split(/\s+/, 2).join()`, "north,€40.00")
		b.choose(t, "where-audience", `"first_order" in audiences`)
		require.Contains(t, b.text(t, ".notes"), "0 orders")
	})

	t.Run("products", func(t *testing.T) {
		local.SkipUnlessHeavy(t)
		b.visit(t, "#/products")
		b.do(t, chromedp.SendKeys("input[name=search]", "green"+kb.Enter))
		b.becomes(t, `document.querySelector('section h2').textContent`, "1 product")
		b.click(t, `//a[.="Green tea"]`)
		b.becomes(t, heading, "Green tea")
		b.choose(t, "period", "28-days")
		require.Regexp(t, `^Net sales\s+€280.00\s+was €112.00`, b.text(t, ".figures"))
		require.True(t, eval[bool](t, b, `document.querySelector('.plot .before') !== null`))
		for _, title := range []string{"Customers won and lost", "What is bought together", "What they buy instead"} {
			require.Contains(t, b.text(t, "main"), title)
		}
		require.Empty(t, eval[[]string](t, b, problems))
		require.Equal(t, "#/brands/Leaf%20%26%20Co", eval[string](t, b, `document.querySelector('.facts :nth-child(3) a').hash`))
		b.do(t, chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
		b.checkPhone(t)
		b.do(t, chromedp.EmulateViewport(1200, 860))
		b.click(t, `//a[.="north"]`)
		b.becomes(t, heading, "Store north")

		b.visit(t, "#/customers/t0")
		require.Equal(t, "Green tea", eval[string](t, b, `document.querySelector('.orders a[href="#/products/tea"]').textContent`))
		b.click(t, `//ul[@class="people cart"]//a`)
		b.becomes(t, heading, "Blue <b>mug</b>")
	})

	t.Run("phone", func(t *testing.T) {
		b.do(t, chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
		b.visit(t, "#/reports/sales?by=store,product&compare=year")
		require.Equal(t, []string{"Store", "Product", "Net sales"}, eval[[]string](t, b, headers))
		b.click(t, `//button[.="All columns"]`)
		require.Contains(t, eval[[]string](t, b, headers), "Refunds")
		b.visit(t, "#/reports/sales?by=week,store&compare=year")
		b.click(t, `//div[@class="plot"]`)
		b.checkPhone(t)
	})

	t.Run("slow and stale", func(t *testing.T) {
		eval[bool](t, b, `(fetch => window.fetch = async (path, options) => {
			const response = await fetch(path, options);
			if (!path.startsWith('v1/reports/')) return response;
			await new Promise(done => { window.answer = done });
			return Response.json({...await response.json(), stale: true, complete_until: '2026-03-01T12:30:00Z', missing: [3]});
		})(fetch) && (location.hash = '#/reports/cohorts') !== ''`)
		b.becomes(t, `window.answer && `+heading+` + ': ' + document.querySelector('.running:has(progress)')?.childNodes[1].data`, "Cohorts: Adding up the orders…")
		eval[bool](t, b, `(answer(), true)`)
		b.sees(t, "Cohorts")
		require.Regexp(t, `hold as of 1 Mar 2026, 12:30.*1 shard did not answer`, strings.Join(eval[[]string](t, b, problems), " "))
	})

	for _, complaint := range b.said() {
		require.Contains(t, complaint, "status of 400") // the browser reports refused calls, too
	}
}

const (
	// heading returns the title of a page, also while its reports are running.
	heading = `document.querySelector('h1').textContent`
	// problems returns the errors and warnings of a page.
	problems = `[...document.querySelectorAll('.problem, .error:not(:empty)')].map(p => p.textContent)`
	// headers returns the headers of a report's table that are not hidden.
	headers = `[...document.querySelectorAll('.report thead th')].filter(th => th.checkVisibility()).map(th => th.textContent)`
)

// pick returns a script that chooses a value from a list.
func pick(name, value string) string {
	return fmt.Sprintf(`(select => { select.focus(); select.value = %q; return select.dispatchEvent(new Event('change')) })(document.querySelector('select[name=%q]'))`, value, name)
}

// choose chooses a value from a list, and waits for the page that follows.
func (b *browser) choose(t *testing.T, name, value string) {
	t.Helper()
	b.navigate(t, pick(name, value))
}

// checkReport compares the page of a report with the API's answer for its default parameters: the
// chart is drawn, and the main columns are on the screen without scrolling.
func (b *browser) checkReport(t *testing.T, name string) {
	t.Helper()
	require.Empty(t, eval[[]string](t, b, fmt.Sprintf(`fetch('v1/reports/%s').then(r => r.json()).then(({error, rows, chart, grid, columns}) => {
		if (error) return document.querySelector('.error:not(:empty)') ? [] : [error.message];
		if (!rows.length || grid) return [];
		const onScreen = [...document.querySelectorAll('.report thead th')].filter(th => th.checkVisibility() && th.getBoundingClientRect().right <= innerWidth);
		return [
			...chart && rows.length > 1 && !document.querySelector('.plot path, .track') ? ['the chart'] : [],
			...columns.filter(c => c.main && !c.compares && !onScreen.some(th => th.textContent === c.title)).map(c => c.title),
		];
	})`, name), chromedp.EvalAwaitPromise), "missing from report %s", name)
}
