package console_test

import (
	"encoding/csv"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// maxActions is the number of clicks, choices and entries that a task may take.
const maxActions = 8

// pageTimeout only ends a test that hangs.
const pageTimeout = 2 * time.Minute

// user does a task as a marketer does: from the start page, with the visible controls, and without
// an address or an expression. It counts the actions, and checks every page that it comes to.
type user struct {
	*browser
	t         *testing.T
	actions   int
	downloads string
}

// newUser opens the start page.
func newUser(t *testing.T, b *browser, url string) *user {
	t.Helper()
	u := &user{browser: b, t: t, downloads: t.TempDir()}
	_, err := chromedp.Call(b.ctx, cdpbrowser.SetDownloadBehavior, cdpbrowser.SetDownloadBehaviorParams{
		Behavior: cdpbrowser.SetDownloadBehaviorBehaviorAllow, DownloadPath: u.downloads,
	})
	require.NoError(t, err)
	b.do(t, chromedp.Navigate(url+"/"))
	u.reads("h1", "^Today$")
	return u
}

// controls has the functions that find what a user sees. A name is a control's text or label.
const controls = `
	const visible = selector => [...(document.querySelector('dialog[open]') ?? document).querySelectorAll(selector)].filter(e => e.checkVisibility() && !e.disabled);
	const text = e => e.textContent.replace(/\s+/g, ' ').trim();
	const names = e => [e.ariaLabel ?? '', ...e.labels?.length ? [...e.labels].map(text) : e.matches('select') ? [] : [text(e)]];
	const named = (selector, name) => visible(selector).find(e => names(e).includes(name)) ?? visible(selector).find(e => names(e).some(n => n.startsWith(name)));
	const cell = (row, column) => row.cells[[...row.closest('table').tHead.rows[0].cells].findIndex(th => text(th) === column)];
`

// await waits until the page has its data and a script returns something, which it returns as text.
func (u *user) await(script string) string {
	u.t.Helper()
	poll := fmt.Sprintf(`(() => { %s; return String(document.querySelector('%s:not(:has([aria-busy=true]))') && (%s) || '') })()`, controls, loaded, script)
	for end := time.Now().Add(pageTimeout); ; time.Sleep(100 * time.Millisecond) { //nolint:forbidigo // polling
		// The script fails while the browser replaces the document.
		result, err := chromedp.Run(u.ctx, chromedp.Evaluate[string](poll))
		if result != "" {
			return result
		}
		if time.Now().After(end) {
			require.FailNow(u.t, "the page never had "+script, "%v %v %q", err, u.said(), u.text(u.t, "main"))
		}
	}
}

// reads waits until a visible element has a text that matches a regular expression.
func (u *user) reads(selector, pattern string) string {
	u.t.Helper()
	return u.await(fmt.Sprintf(`visible(%q).map(text).find(t => new RegExp(%q).test(t))`, selector, pattern))
}

// count returns the number of customers in the heading of a list.
func (u *user) count() int {
	u.t.Helper()
	number, _, _ := strings.Cut(u.reads("main h2", `^[\d,]+ customer`), " ")
	n, err := strconv.Atoi(strings.ReplaceAll(number, ",", ""))
	require.NoError(u.t, err)
	return n
}

// reach counts an action, and returns the position of the element that a script finds. Nothing may
// cover the element.
func (u *user) reach(find string) (x, y float64) {
	u.t.Helper()
	u.actions++
	require.LessOrEqual(u.t, u.actions, maxActions, "the task takes too many actions")
	u.await(find)
	u.checkPage(u.t)
	_, err := fmt.Sscan(u.await(`(e => {
		e?.scrollIntoView({block: 'center'});
		const box = e?.getClientRects()[0], x = box?.left + box?.width / 2, y = box?.top + box?.height / 2;
		return box && e.contains(document.elementFromPoint(x, y)) && (window.reached = e) && x + ' ' + y;
	})(`+find+`)`), &x, &y)
	require.NoError(u.t, err)
	return x, y
}

// tapAt clicks the element that a script finds.
func (u *user) tapAt(find string) {
	u.t.Helper()
	x, y := u.reach(find)
	u.do(u.t, chromedp.MouseClickXY(x, y))
	// The page is marked as busy in the task that follows a change of the address.
	eval[bool](u.t, u.browser, `new Promise(done => setTimeout(done, 50, true))`, chromedp.EvalAwaitPromise)
}

// tap clicks a link, button, checkbox or suggestion of the page.
func (u *user) tap(name string) {
	u.t.Helper()
	u.tapAt(fmt.Sprintf(`named(':is(main, dialog) :is(a, button, summary, [type=checkbox], [role=option])', %q)`, name))
}

// goTo opens a page of the navigation, which takes two actions if it is under "More".
func (u *user) goTo(name string) {
	u.t.Helper()
	link := fmt.Sprintf(`named('header nav a', %q)`, name)
	if u.await(`String(!`+link+`)`) == "true" {
		u.tapAt(`named('header summary', 'More')`)
	}
	u.tapAt(link)
}

// fill replaces the text of a field. Rules are written in text areas, which it does not find.
func (u *user) fill(label, text string) {
	u.t.Helper()
	u.tapAt(fmt.Sprintf(`named('input', %q)`, label))
	eval[bool](u.t, u.browser, `(reached.select(), true)`)
	u.do(u.t, chromedp.KeyEvent(text))
}

// search fills a field and presses Enter.
func (u *user) search(label, text string) {
	u.t.Helper()
	u.fill(label, text+kb.Enter)
}

// pick chooses an option of a list by the beginning of its text.
func (u *user) pick(label, option string) {
	u.t.Helper()
	find := fmt.Sprintf(`[...named('select', %q)?.options ?? []].find(o => text(o).startsWith(%q))`, label, option)
	u.reach(find + `?.closest('select')`)
	u.await(`(` + find + `.selected = true) && ['input', 'change'].map(type => reached.dispatchEvent(new Event(type, {bubbles: true})))`)
}

// chooseFile chooses a file to upload.
func (u *user) chooseFile(name, content string) {
	u.t.Helper()
	u.reach(`named('.drop .button', 'Choose files')`)
	path := filepath.Join(u.t.TempDir(), name)
	require.NoError(u.t, os.WriteFile(path, []byte(content), 0o600))
	u.do(u.t, chromedp.SetUploadFiles("input[type=file]", []string{path}))
}

// downloaded waits for the only downloaded file with an extension, and returns its content.
func (u *user) downloaded(extension string) string {
	u.t.Helper()
	var files []string
	require.Eventually(u.t, func() bool {
		files, _ = filepath.Glob(filepath.Join(u.downloads, "*"+extension)) // the pattern is valid
		return len(files) == 1
	}, pageTimeout, 100*time.Millisecond)
	content, err := os.ReadFile(files[0])
	require.NoError(u.t, err)
	require.NoError(u.t, os.Remove(files[0]))
	return string(content)
}

// downloadedTable returns the rows of the downloaded CSV file, without the header.
func (u *user) downloadedTable() [][]string {
	u.t.Helper()
	rows, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(u.downloaded(".csv"), "\ufeff"))).ReadAll()
	require.NoError(u.t, err)
	return rows[1:]
}

// checkPage checks that the page shows no error, fits the screen and is accessible.
func (b *browser) checkPage(t *testing.T) {
	t.Helper()
	address := eval[string](t, b, `location.hash`)
	assert.Empty(t, eval[[]string](t, b, problems), address)
	assert.LessOrEqual(t, eval[int](t, b, `document.documentElement.scrollWidth`), eval[int](t, b, `document.documentElement.clientWidth`), address)
	b.checkAccessible(t)
}

// checkAccessible checks that axe-core finds no serious or critical violation on the page.
func (b *browser) checkAccessible(t *testing.T) {
	t.Helper()
	if eval[bool](t, b, `!window.axe`) {
		eval[bool](t, b, axeSource(t)+";true")
	}
	assert.Empty(t, eval[[]string](t, b, `axe.run({resultTypes: ['violations'], preload: false}).then(({violations}) => violations
		.filter(v => ['serious', 'critical'].includes(v.impact))
		.map(v => v.id + ': ' + v.nodes[0].html + ': ' + v.nodes[0].failureSummary))`, chromedp.EvalAwaitPromise), eval[string](t, b, `location.hash`))
}

func axeSource(t *testing.T) string {
	t.Helper()
	source, err := os.ReadFile(filepath.Join(local.Checkout(t), ".tools", "axe", "node_modules", "axe-core", "axe.min.js"))
	if err != nil {
		local.SkipMissing(t, "axe-core is missing: run tools/scripts/axe.sh")
	}
	return string(source)
}
