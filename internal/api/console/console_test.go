package console_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"footfall/internal/api/access"
	"footfall/internal/warehouse/reports"
	"footfall/messages/footfallv1"
)

var (
	rewrite   = flag.Bool("rewrite", false, "write the screenshots of the documentation again")
	images, _ = filepath.Abs("../../../docs/images") // the test changes the working directory
)

// TestConsole uses the console as people do, in Chromium: by mouse, by keyboard and on a phone, in
// both colour schemes.
func TestConsole(t *testing.T) {
	url := startShop(t)
	b := open(t, url+"/")
	b.sees(t, "Today")
	size := eval[int](t, b, `performance.getEntries().reduce((sum, e) => sum + (/navigation|resource/.test(e.entryType) && !e.name.includes('/v1/') ? e.decodedBodySize : 0), 0)`)
	require.Greater(t, size, 10_000)
	require.LessOrEqual(t, size, 200_000)
	t.Logf("%d bytes, first paint after %.0f ms", size, eval[float64](t, b, `performance.getEntriesByName('first-contentful-paint')[0].startTime`))

	// A customer who was about to leave buys again, and leaves the audience at once.
	b.do(t, chromedp.WaitVisible(`//ol[@class="people"]/li/b[contains(., "at stake")]`))
	leaver := b.text(t, "ol.people a")
	publish(t, url, []event{purchase("back", leaver, time.Now())})
	b.do(t, chromedp.WaitVisible(fmt.Sprintf(`//div[@role="log"]/ol/li[contains(., "%s left About to leave")]`, leaver)))
	b.do(t, chromedp.Reload()) // the feed begins with the latest changes
	b.do(t, chromedp.WaitVisible(fmt.Sprintf(`//div[@role="log"]/ol/li[contains(., "%s left About to leave")][contains(., "On leaving: ")]`, leaver)))
	b.screenshot(t, "today")

	// From the start page, "who is about to leave, and why" takes two clicks.
	b.click(t, `//a[.="See who, and why"]`)
	b.sees(t, "About to leave")
	require.Contains(t, b.text(t, "tbody"), "chance to come back within ")
	b.do(t, chromedp.WaitVisible(`//section[h2[contains(., "flagged customers leave")]]/p`))
	first := b.text(t, "tbody a")
	b.click(t, `//tbody//a`)
	b.sees(t, first)
	require.Contains(t, b.text(t, "main"), "Chance to come back within ")
	require.Contains(t, b.text(t, ".people"), "On entering: ")
	b.screenshot(t, "customer")

	// Each page has an address, so that a reload and the back button work.
	require.Equal(t, "#/customers/"+first, eval[string](t, b, `location.hash`))
	b.do(t, chromedp.Reload())
	b.sees(t, first)
	b.do(t, chromedp.NavigateBack())
	b.sees(t, "About to leave")
	b.do(t, chromedp.NavigateBack())
	b.sees(t, "Today")

	// The same by keyboard: a search, and the first link of the page after it.
	_, err := chromedp.Call(b.ctx, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: input.DispatchKeyEventTypeKeyDown, Key: "/", Text: "/"})
	require.NoError(t, err)
	b.do(t, chromedp.KeyEvent(first+kb.Enter))
	b.sees(t, first)
	b.do(t, chromedp.KeyEvent(kb.Tab), chromedp.KeyEvent(kb.Enter))
	b.sees(t, "About to leave")

	// A new audience: the editor marks the position of an error, and counts when it is corrected.
	b.visit(t, "#/audiences/new-audience")
	b.click(t, `//summary[.="Rule as text"]`)
	b.do(t, chromedp.SendKeys("input[name=title]", "Wine lovers, 2nd try"), chromedp.SendKeys("textarea[name=where]", "purchases > 3 && spent_84 > 100"))
	b.becomes(t, `document.querySelector('.editor mark')?.textContent`, "spent_84")
	b.do(t, chromedp.SetValue("textarea[name=where]", ""), chromedp.SendKeys("textarea[name=where]", "purchases > 3 && spend_84 > 100"))
	b.becomes(t, `/^[1-9]\d* customers would be in/.test(document.querySelector('section h2')?.textContent) ? 'counted' : ''`, "counted")
	b.click(t, `//button[.="Save"]`)
	b.sees(t, "Wine lovers, 2nd try")
	require.Equal(t, "#/audiences/wine_lovers_2nd_try", eval[string](t, b, `location.hash`))

	// Reports: a cell leads to its customers, and a group can become an audience that stays
	// current.
	publish(t, url, pastYear(time.Now()))
	post(t, url+"/v1/warehouse:flush", event{})
	b.visit(t, "#/reports/sales?by=day&period=28-days&compare=previous")
	b.do(t, chromedp.EmulateViewport(1200, 1140))
	b.click(t, `//div[@class="plot"]`)
	b.screenshot(t, "sales")
	b.do(t, chromedp.EmulateViewport(1200, 920))
	b.visit(t, "#/reports/rfm?by=cell")
	b.sees(t, "RFM groups")
	b.screenshot(t, "reports")
	cell := eval[string](t, b, `[...document.querySelectorAll('.grid td a[href]')].map(a => a.firstChild.textContent).find(n => n > 1)`)
	b.click(t, fmt.Sprintf(`//div[@class="grid"]//td/a[text()=%q]`, cell))
	b.sees(t, "Customers")
	require.Equal(t, cell+" customers", b.text(t, "section h2"))
	b.do(t, chromedp.NavigateBack())
	b.sees(t, "RFM groups")
	b.choose(t, "by", "group")
	b.click(t, `//tr[contains(., "At risk")]//a[.="Create"]`)
	b.sees(t, "New audience")
	require.Equal(t, "At risk", eval[string](t, b, `document.querySelector('input[name=title]').value`))
	require.Contains(t, eval[string](t, b, `document.querySelector('textarea[name=where]').value`), "since(purchase) > days(")

	// Every page fits on a phone, and its text can be read in both colour schemes.
	b.do(t, chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
	for _, address := range []string{"#/", "#/customers", "#/customers/" + first, "#/audiences", "#/audiences/about_to_leave", "#/audiences/new-audience", "#/products", "#/connect", "#/models", "#/cluster"} {
		b.visit(t, address)
		b.checkPhone(t)
	}
	for _, report := range reports.Shipped() {
		b.visit(t, "#/reports/"+report.Name)
		b.checkPhone(t)
		b.checkReport(t, report.Name)
	}

	for _, complaint := range b.said() {
		// The browser reports refused calls, too.
		require.Contains(t, complaint, "status of 400")
	}
}

// TestOrders pages through a customer's orders of many years.
func TestOrders(t *testing.T) {
	url := startNode(t, "")
	var events []event
	for i := range 70 {
		events = append(events, purchase(fmt.Sprint("o-", i), "ann@shop.example", time.Now().Add(-time.Duration(200+100*(69-i))*24*time.Hour)))
	}
	newest := events[69]["purchase"].(map[string]any)
	newest["shipping"], newest["tax"], newest["store_id"] = "4.00", "1.20", "s7"
	publish(t, url, events)

	b := open(t, url+"/#/customers/Ann@Shop.Example")
	b.sees(t, "ann@shop.example")
	require.Regexp(t, `(?s)(199|200) days ago.*usually buys every 100 days`, b.text(t, ".figures"))
	require.Contains(t, b.text(t, ".timeline"), "€18.00 for wine")
	require.Contains(t, b.text(t, ".orders summary"), "€18.00 · wine · store s7")
	b.click(t, `//ol[@class="orders"]/li[1]//summary`)
	require.Regexp(t, `(?s)Order o-69.*p-5\s+Wine\s+1\s+€12.80.*Shipping\s+€4.00.*Tax\s+€1.20`, b.text(t, ".orders table"))
	const shown = `String(document.querySelectorAll('.orders > li').length)`
	for _, want := range []string{"60", "70"} {
		b.click(t, `//button[.="Show older orders"]`)
		b.becomes(t, shown, want)
	}
	require.NotContains(t, b.text(t, "main"), "Show older orders")

	publish(t, url, []event{purchase("new", "ann@shop.example", time.Now(), &footfallv1.Line{ProductId: "tea", Department: "Tea", Amount: "3"})})
	b.becomes(t, `String(document.querySelector('.orders summary').textContent.includes('€3.00 · tea'))`, "true")

	// Recommendations and favourites follow the order, and a product's page leads back to its buyers.
	b.becomes(t, `String(/Likely to buy again.*tea\s+bought once, today/s.test(document.querySelector('.likes').innerText))`, "true")
	require.Regexp(t, `(?s)Favourites.*p-5.*on 70 of 71 shopping days.*Store s7`, b.text(t, ".likes"))
	require.Empty(t, b.said())
	b.click(t, `//div[@class="likes"]//a[.="tea"]`)
	b.do(t, chromedp.WaitVisible(`//section[@class="buyers"]//td[.="bought once, today"]`))
	b.click(t, `//a[.="Full list"]`)
	b.sees(t, "Most likely to buy tea")
	require.Contains(t, b.text(t, "tbody"), "ann@shop.example")
}

// Both places where a rule is typed warn of an unknown name.
func TestRuleWarnings(t *testing.T) {
	url := startNode(t, "")
	publish(t, url, []event{purchase("1", "ann", time.Now())})
	b := open(t, url+"/#/customers/ann")
	b.sees(t, "ann")
	for _, page := range []string{"#/customers", "#/audiences/new-audience"} {
		b.visit(t, page+"?where=orders.department(%22wine%22).count()%3E0")
		b.becomes(t, `document.querySelector('section .remark')?.textContent`, `No order has the department "wine"; did you mean "Wine"?`)
	}
	require.Empty(t, b.said())
}

// TestPhrases checks the words for the values of a rule.
func TestPhrases(t *testing.T) {
	b := open(t, startNode(t, "")+"/#/customers")
	b.sees(t, "Customers")
	for _, tt := range []struct{ name, value, want string }{
		{`recency_days`, `400`, "last order 400 days ago"},
		{`recency_days`, `"never"`, "no order yet"},
		{`usual_gap`, `120`, "usually buys every 120 days"},
		{`since(page_view)`, `"never"`, "no page view yet"},
		{`orders.count()`, `1`, "1 order"},
		{`orders.product(["a", "b (x)"]).within(days(365)).spend()`, `12`, "€12.00 spent on a or b (x) in the last 365 days"},
		{`orders.department("Tea").between("2026-01-01", "2026-06-30").days()`, `3`, "3 shopping days in Tea from 2026-01-01 to 2026-06-30"},
		{`orders.product("a").channel("web").quantity()`, `2`, "2 units of a via web"},
		{`orders.category("Tea").brand(["Acme", "Zenith"]).count()`, `2`, "2 orders in Tea from Acme or Zenith"},
		{`orders.brand("").spend()`, `12`, "€12.00 spent without a brand"},
		{`orders.store("s7").since_last()`, `61`, "last order in store s7: 61 days ago"},
		{`orders.store("s7").since_last()`, `"never"`, "no order in store s7"},
		{`orders.since_first()`, `900`, "first order 900 days ago"},
		{`custom("Email Opened").within(hours(12)).count()`, `0`, "0 × “Email Opened” in the last 12 hours"},
		{`custom("Points").within(days(30)).sum()`, `25`, "25 in total for “Points” in the last 30 days"},
		{`orders.product(["a", "b", "c", "d"]).count()`, `2`, "2 orders with a or 3 others"},
		{`consent("email")`, `"false"`, "has not consented to email"},
		{`received("spring")`, `"false"`, "did not receive the campaign spring"},
	} {
		call := fmt.Sprintf(`import('./console/rule.js').then(({phrase}) => phrase(%q, %s))`, tt.name, tt.value)
		require.Equal(t, tt.want, eval[string](t, b, call, chromedp.EvalAwaitPromise))
	}
}

// TestToken enters a wrong token, and then the right one, into the console of a node that requires
// tokens.
func TestToken(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	secret, token, err := access.NewToken("marketing", access.RolesOf(access.Read), time.Time{})
	require.NoError(t, err)
	require.NoError(t, access.AddToken(file, token))
	b := open(t, startNode(t, file)+"/#/cluster")
	b.do(t, chromedp.SendKeys("#access input", "wrong"+kb.Enter))
	b.becomes(t, `document.querySelector('#access-reason').textContent.includes('unknown') ? 'refused' : ''`, "refused")
	b.do(t, chromedp.SendKeys("#access input", secret+kb.Enter))
	b.sees(t, "Cluster")
	require.Contains(t, b.text(t, "main"), "16 active")
}

// checkPhone checks that the page fits on a phone, and that its text can be read in both colour
// schemes.
func (b *browser) checkPhone(t *testing.T) {
	t.Helper()
	address := eval[string](t, b, `location.hash`)
	require.LessOrEqual(t, eval[int](t, b, `document.documentElement.scrollWidth`), 360, address)
	for _, scheme := range []string{"light", "dark"} {
		b.do(t, b.scheme(scheme))
		require.Empty(t, eval[[]string](t, b, faint), "%s %s", address, scheme)
	}
}

// faint returns the texts whose contrast to their background is below 4.5, the minimum of WCAG 2
// AA.
const faint = `(() => {
	const canvas = new OffscreenCanvas(1, 1).getContext('2d', {willReadFrequently: true});
	const light = color => {
		canvas.clearRect(0, 0, 1, 1);
		canvas.fillStyle = color;
		canvas.fillRect(0, 0, 1, 1);
		const [r, g, b, a] = canvas.getImageData(0, 0, 1, 1).data;
		const [x, y, z] = [r, g, b].map(v => (v /= 255) <= .04045 ? v / 12.92 : ((v + .055) / 1.055) ** 2.4);
		return a ? .2126 * x + .7152 * y + .0722 * z : null;
	};
	const found = new Set(), texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
	for (let text; text = texts.nextNode();) {
		const e = text.parentElement;
		if (!text.data.trim() || !e.checkVisibility() || e.closest('noscript, pre, :disabled')) continue;
		let behind = null;
		for (let box = e; box && behind === null; box = box.parentElement) behind = light(getComputedStyle(box).backgroundColor);
		const front = light(getComputedStyle(e).color);
		if ((Math.max(front, behind) + .05) / (Math.min(front, behind) + .05) < 4.5) found.add(text.data);
	}
	return [...found];
})()`

// browser is a tab of Chromium.
type browser struct {
	ctx context.Context

	mu sync.Mutex
	// complaints are errors in the console of the browser, such as exceptions and violations of the
	// content security policy.
	complaints []string
}

func open(t *testing.T, url string) *browser {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(chromium(t)), chromedp.NoSandbox)
	ctx, stop := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(stop)
	ctx, closeTab := chromedp.NewContext(ctx)
	t.Cleanup(closeTab)
	b := &browser{ctx: ctx}
	// The first step starts the browser, which lives as long as that step's context.
	require.NoError(t, chromedp.Do(ctx, chromedp.EmulateViewport(1200, 860), b.scheme("light")))
	messages := chromedp.Console(ctx)
	go func() {
		for m, err := range messages {
			if err != nil {
				return
			}
			b.mu.Lock()
			b.complaints = append(b.complaints, fmt.Sprint(m.Type, " ", m.Source, " ", m.Text, " ", m.URL))
			b.mu.Unlock()
		}
	}()
	b.do(t, chromedp.Navigate(url))
	return b
}

func chromium(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"chromium-headless-shell", "chromium", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Fatal("Chromium is missing: tools/scripts/servers.sh chromium installs it")
	return ""
}

func (b *browser) do(t *testing.T, steps ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, time.Minute) // steps wait for their elements
	defer cancel()
	require.NoError(t, chromedp.Do(ctx, steps...), "%v", b.said())
}

func (b *browser) said() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]string(nil), b.complaints...)
}

func eval[T any](t *testing.T, b *browser, expression string, options ...chromedp.EvaluateOption) T {
	t.Helper()
	v, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](expression, options...))
	require.NoError(t, err, expression)
	return v
}

// loaded selects the page once it has its data, and no report is running.
const loaded = `main[aria-busy=false]:not(:has(progress))`

// sees waits for the page with a title.
func (b *browser) sees(t *testing.T, title string) {
	t.Helper()
	b.becomes(t, `document.querySelector('`+loaded+` h1')?.textContent`, title)
}

// visit goes to a page as a link does, and waits until it has its data.
func (b *browser) visit(t *testing.T, address string) {
	t.Helper()
	b.navigate(t, fmt.Sprintf(`location.hash = %q`, address))
}

// navigate runs a script that changes the address, and waits until the page has its data.
func (b *browser) navigate(t *testing.T, script string) {
	t.Helper()
	follow := `new Promise(done => { addEventListener('hashchange', () => done(true), {once: true}); ` + script + ` })`
	_, err := chromedp.Run(b.ctx, chromedp.Evaluate[bool](follow, chromedp.EvalAwaitPromise))
	require.NoError(t, err)
	b.becomes(t, `document.querySelector('`+loaded+`')?.id`, "main")
}

// becomes waits until an expression has a value.
func (b *browser) becomes(t *testing.T, expression, want string) {
	t.Helper()
	_, err := chromedp.Run(b.ctx, chromedp.Poll[bool](fmt.Sprintf("(%s) === %q", expression, want)))
	if err != nil {
		require.NoError(t, err, "%s is %v; %v", expression, eval[any](t, b, expression), b.said())
	}
}

func (b *browser) click(t *testing.T, xpath string) {
	t.Helper()
	b.do(t, chromedp.Click("//main"+xpath))
}

func (b *browser) text(t *testing.T, selector string) string {
	t.Helper()
	return eval[string](t, b, fmt.Sprintf(`document.querySelector(%q).innerText`, selector))
}

func (b *browser) scheme(name string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
			{Name: "prefers-color-scheme", Value: name}, {Name: "prefers-reduced-motion", Value: "reduce"},
		}})
		return err
	})
}

// screenshot saves a screenshot for the documentation, if -rewrite is set.
func (b *browser) screenshot(t *testing.T, name string) {
	t.Helper()
	if !*rewrite {
		return
	}
	shot, err := chromedp.Call(b.ctx, page.CaptureScreenshot, page.CaptureScreenshotParams{Format: page.CaptureScreenshotFormatWebp, Quality: new(int64(80))})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(images, name+".webp"), shot.Data, 0o644))
}
