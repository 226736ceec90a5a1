package console_test

import (
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/internal/api/access"
)

const export = `Order,Customer,Date,Article,Quantity,Unit price,Status,Note
1001,kim,2026-01-05 09:30,Cup,2,12.50,paid,north
1001,kim,2026-01-05 09:30,Pot,1,1020.00,paid,north
1002,lee,2026-02-06 18:00,Cup,1,12.50,paid,south
1003,lee,2026-02-07 18:10,Blanket,1,45.00,cancelled,south
1004,,2026-02-08 10:00,Blanket,1,45.00,paid,north
1005,kim,2026-02-20 11:15,Cup,4,12.50,paid,south
`

// TestImport goes from an empty shop to the closing table, and undoes the import.
func TestImport(t *testing.T) {
	b := open(t, startNode(t, "")+"/")
	b.click(t, `//a[.="Import your orders"]`)
	b.sees(t, "Imports")
	b.upload(t, "orders.csv", export)
	require.Contains(t, b.text(t, ".figures"), "€1,107.50")
	require.Equal(t, "columns.price", eval[string](t, b, `document.querySelector('[aria-label="Meaning of Unit price"]').value`))
	b.screenshot(t, "import")

	// By keyboard: typing chooses a meaning.
	b.do(t, chromedp.Focus(`[aria-label="Meaning of Note"]`), chromedp.KeyEvent("Sales"))
	b.press(t, "Read again with these columns")
	b.do(t, chromedp.Reload())
	b.sees(t, "orders.csv")
	b.press(t, "Import 3 orders")
	b.becomes(t, `document.querySelector('.works')?.firstChild.textContent`, "Imported. All money of the files is accounted for. ")
	require.Equal(t, "Total 3 €1,107.50 €0.00 €1,107.50", eval[string](t, b, `[...document.querySelectorAll('.sums tbody tr:last-child > *')].slice(0, 5).map(c => c.innerText).join(' ')`))
	require.Contains(t, b.text(t, "main"), "The files are deleted from the node")
	eval[bool](t, b, `{ const create = URL.createObjectURL; !!(URL.createObjectURL = blob => (blob.text().then(text => window.saved = text), create(blob))) }`)
	b.press(t, "Download the skipped rows")
	b.becomes(t, `String(window.saved?.includes('1004,,2026-02-08'))`, "true")
	const channels = `fetch('v1/customers/kim/orders').then(r => r.json()).then(({orders = []}) => orders.map(o => o.channel).join())`
	require.Equal(t, "south,north", eval[string](t, b, channels, chromedp.EvalAwaitPromise))

	b.press(t, "Done")
	b.sees(t, "Imports")
	b.press(t, "Undo")
	b.press(t, "Undo the import")
	b.do(t, chromedp.WaitVisible(`//p[@class="works" and contains(., "The import is undone")]`))
	require.Empty(t, eval[string](t, b, channels, chromedp.EvalAwaitPromise))
	b.visit(t, "#/imports")
	require.Contains(t, b.text(t, ".past"), "undone")
	for _, complaint := range b.said() {
		require.Contains(t, complaint, "v1/customers/kim/orders")
	}
}

// TestImportDecisions answers a doubt, and withdraws and overrides orders, on a phone.
func TestImportDecisions(t *testing.T) {
	local.SkipUnlessHeavy(t)
	url := startNode(t, "")
	b := open(t, url+"/#/imports")
	b.do(t, chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
	b.sees(t, "Imports")
	b.checkPhone(t)
	const header = "order_id,customer_id,date,total,status\n"
	b.upload(t, "first.csv", header+"1,ann,2026-03-01,10,paid\n2,ann,2026-03-02,500,paid\n3,bob,2026-03-03,10,paid\n4,bob,2026-03-09,7,zq4\n")

	// The mapping as text: a mistake stays in the editor, and a rule for sales leaves a state unknown.
	const mapping = "columns: {order: order_id, customer: customer_id, time: date, total: total}\nrows: [sale: {status: paid}]"
	b.click(t, `//summary[contains(., "edit the mapping")]`)
	b.do(t, chromedp.SetValue("textarea", mapping+"\nrow: 1"))
	b.press(t, "Read again with this mapping")
	b.do(t, chromedp.WaitVisible(`//p[@role="alert" and contains(., "row")]`))
	require.Equal(t, mapping+"\nrow: 1", eval[string](t, b, `document.querySelector('textarea').value`))
	b.do(t, chromedp.SetValue("textarea", mapping))
	b.press(t, "Read again with this mapping")
	b.do(t, chromedp.WaitVisible(".readings"))
	require.Regexp(t, `(?s)€52[07]\.00.*€52[07]\.00`, b.text(t, ".readings"))
	require.True(t, eval[bool](t, b, `document.querySelector('.decide button').disabled`))
	b.checkPhone(t)
	b.click(t, `//div[@class="readings"]/button[contains(., "€527.00")]`)
	b.press(t, "Import 4 orders")
	b.press(t, "Done")
	b.sees(t, "Imports")
	b.checkPhone(t)

	// This export is older than the first, has another amount for order 1, and lacks order 2.
	b.upload(t, "second.csv", header+"1,ann,2026-03-01,15,paid\n3,bob,2026-03-03,10,paid\n")
	b.checkPhone(t)
	b.press(t, "Import 2 orders")
	b.do(t, chromedp.WaitVisible(".outcome .problem"))
	b.checkPhone(t)
	const spend = `fetch('v1/customers/ann/orders').then(r => r.json()).then(({orders}) => orders.filter(o => o.counts).map(o => +o.amount).join())`
	require.Equal(t, "500,10", eval[string](t, b, spend, chromedp.EvalAwaitPromise))
	for _, step := range []struct{ action, spend string }{{"Use the files’ version", "500,15"}, {"Withdraw these orders", "15"}} {
		b.press(t, step.action)
		b.click(t, `//dialog//button[@value="yes"]`)
		b.becomes(t, fmt.Sprintf(`String(!!document.querySelector('.outcome') && !document.body.innerText.includes(%q))`, step.action), "true")
		require.Equal(t, step.spend, eval[string](t, b, spend, chromedp.EvalAwaitPromise))
	}
	require.Contains(t, b.text(t, "main"), "The files are deleted from the node")
	require.Empty(t, b.said())
}

// TestImportOtherTables corrects a column of products, and imports customers and joined tables.
func TestImportOtherTables(t *testing.T) {
	local.SkipUnlessHeavy(t)
	b := open(t, startNode(t, "")+"/#/imports")
	b.sees(t, "Imports")
	run := func(button, path, want string) {
		b.press(t, button)
		b.do(t, chromedp.WaitVisible(".works"))
		require.Contains(t, eval[string](t, b, `fetch('`+path+`').then(r => r.text())`, chromedp.EvalAwaitPromise), want)
		b.press(t, "Done")
		b.sees(t, "Imports")
	}
	choose := func(column, meaning string) {
		b.do(t, chromedp.Focus(`[aria-label="Meaning of `+column+`"]`), chromedp.KeyEvent(meaning))
		b.press(t, "Read again with these columns")
		b.becomes(t, `String(!document.querySelector('main [inert]'))`, "true")
	}
	b.upload(t, "products.csv", "sku,name,category,x\nc-1,Cup,Kitchen,Acme\np-1,Pot,Kitchen,Zenith\n")
	choose("x", "Brand")
	run("Import 2 products", "v1/products/p-1", `"brand":"Zenith"`)

	b.upload(t, "customers.csv", "customer_id,email,Taille préférée\nkim,kim@shop.example,M\nlee,lee@shop.example,L\nmia,mia@shop.example,L\n")
	choose("Taille préférée", "Not")
	choose("Taille préférée", "Other")
	run("Import 3 customers", "v1/customers/kim", `"taille_preferee":"M"`)

	b.upload(t, "orders.csv", "order_id,customer_id,date\n1,kim,2026-03-01\n2,lee,2026-03-02\n3,kim,2026-03-04\n",
		"lines.csv", "order_id,sku,quantity,price,x\n1,c-1,2,5.00,A\n1,p-1,1,20.00,B\n2,c-1,1,5.00,A\n3,c-1,1,5.00,A\n")
	choose("x", "Department")
	run("Import 3 orders", "v1/customers/kim/orders", `"department":"B"`)
	require.Empty(t, b.said())
}

// TestImportSurvivesReload drops a file with its mapping, and reloads the page during the import.
// For two of three calls, the upload seems to be on another node, as behind a load balancer.
func TestImportSurvivesReload(t *testing.T) {
	local.SkipUnlessHeavy(t)
	node := strings.TrimPrefix(startNode(t, ""), "http://")
	var calls atomic.Int64
	balancer := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", node
		if strings.HasPrefix(r.In.URL.Path, "/v1/uploads/") && calls.Add(1)%3 > 0 {
			r.Out.URL.Path, r.Out.URL.RawPath = strings.Replace(r.In.URL.Path, ".", ".other-", 1), ""
		}
	}})
	t.Cleanup(balancer.Close)
	b := open(t, balancer.URL+"/#/imports")
	b.sees(t, "Imports")
	eval[bool](t, b, `{
		const rows = Array.from({length: 100000}, (_, i) => [i, 'c' + i % 9000, '2026-03-' + (10 + i % 20), 2].join());
		const dataTransfer = new DataTransfer();
		dataTransfer.items.add(new File(['a,b,c,d\n' + rows.join('\n')], 'big.csv'));
		dataTransfer.items.add(new File(['columns: {order: a, customer: b, time: c, total: d}'], 'mapping.yaml'));
		document.body.dispatchEvent(new DragEvent('drop', {dataTransfer, bubbles: true, cancelable: true}));
	}`)
	b.press(t, "Import 100,000 orders")
	b.becomes(t, `String(!!document.querySelector('.working, .works'))`, "true")
	b.do(t, chromedp.Reload(), chromedp.WaitVisible(".works"))
	require.Contains(t, b.text(t, ".sums"), "€200,000.00")
}

func TestImportNeedsItsRole(t *testing.T) {
	local.SkipUnlessHeavy(t)
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	secrets := map[access.Role]string{}
	for _, role := range []access.Role{access.Read, access.Ingest} {
		secret, token, err := access.NewToken(role.String(), access.RolesOf(role), time.Time{})
		require.NoError(t, err)
		require.NoError(t, access.AddToken(file, token))
		secrets[role] = secret
	}
	b := open(t, startNode(t, file)+"/#/imports")
	b.do(t, chromedp.SendKeys("#access input", secrets[access.Read]+kb.Enter))
	b.becomes(t, `document.querySelector('main h2')?.textContent`, "This token may not import")
	b.press(t, "Enter another token")
	b.do(t, chromedp.SendKeys("#access input", secrets[access.Ingest]+kb.Enter), chromedp.WaitVisible(".drop"))
	b.upload(t, "orders.csv", export)
	b.press(t, "Import 3 orders")
	b.do(t, chromedp.WaitVisible(`//div[@class="outcome" and contains(., "not compared")]`))
}

// upload chooses files on the page of imports, each as name and content, and waits for the preview.
func (b *browser) upload(t *testing.T, files ...string) {
	t.Helper()
	var names, paths []string
	for file := range slices.Chunk(files, 2) {
		path := filepath.Join(t.TempDir(), file[0])
		require.NoError(t, os.WriteFile(path, []byte(file[1]), 0o600))
		names, paths = append(names, file[0]), append(paths, path)
	}
	b.do(t, chromedp.SetUploadFiles("input[type=file]", paths))
	b.sees(t, strings.Join(names, ", "))
}

// press waits for a button that can be used, and presses it with the keyboard.
func (b *browser) press(t *testing.T, text string) {
	t.Helper()
	b.becomes(t, fmt.Sprintf(`(() => {
		const button = [...document.querySelectorAll('main button')].find(b => b.textContent === %q && b.checkVisibility());
		button?.focus();
		return String(document.activeElement === button);
	})()`, text), "true")
	b.do(t, chromedp.KeyEvent(kb.Enter))
}
