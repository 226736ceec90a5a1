package console_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// lastControl returns a script for the last control of the first builder with a label.
func lastControl(label string) string {
	return fmt.Sprintf(`[...document.querySelector('.builder').querySelectorAll('[aria-label=%q]')].at(-1)`, label)
}

// selectInBuilder chooses an option by its text.
func (b *browser) selectInBuilder(t *testing.T, label, option string) {
	t.Helper()
	b.becomes(t, `typeof `+lastControl(label), "object")
	eval[bool](t, b, fmt.Sprintf(`(s => { s.focus(); s.value = [...s.options].find(o => o.text === %q).value; return s.dispatchEvent(new Event('change')) })(%s)`, option, lastControl(label)))
}

// pickName types into the field with the focus, and clicks a choice.
func (b *browser) pickName(t *testing.T, typed, choice string) {
	t.Helper()
	b.do(t, chromedp.KeyEvent(typed))
	b.becomes(t, `document.querySelector('.popup:not([hidden]) [aria-selected=true]')?.firstChild.textContent`, choice)
	b.click(t, `//div[@class="popup" and not(@hidden)]//li[@aria-selected="true"]`)
}

// typeInBuilder replaces the content of a field.
func (b *browser) typeInBuilder(t *testing.T, label, text string) {
	t.Helper()
	eval[bool](t, b, `(input => { input.focus(); input.select(); return true })(`+lastControl(label)+`)`)
	b.do(t, chromedp.KeyEvent(text))
}

func TestBuilder(t *testing.T) {
	local.SkipUnlessHeavy(t)
	url, now := startNode(t, ""), time.Now()
	post(t, url+"/v1/products", event{"products": []event{
		{"product_id": "t1", "name": "Green tea", "category": "Tea", "brand": "Leaf"}, {"product_id": "m1", "name": "Mug", "category": "Kitchen"},
	}})
	post(t, url+"/v1/rules:set", event{"add_custom": []string{"Email Opened"}})
	order := func(customer, product, store string, daysAgo int) event {
		e := purchase(customer+product, customer, now.AddDate(0, 0, -daysAgo), &footfallv1.Line{ProductId: product, Department: "Shop", Amount: "60"})
		e["purchase"].(map[string]any)["store_id"] = store
		return e
	}
	about := func(customer, kind string, content event) event {
		return event{"event_id": kind, "customer_id": customer, "time": now.Add(-time.Hour).UTC().Format(time.RFC3339), kind: content}
	}
	publish(t, url, []event{
		order("ann", "t1", "north", 50), order("ann", "m1", "north", 40), order("bob", "t1", "south", 20), order("cy", "m1", "south", 1), order("di", "x9", "north", 90),
		about("ann", "profile", event{"attributes": event{"home town": "Ulm", "age": "70"}}), about("bob", "profile", event{"attributes": event{"home town": "Bonn"}}),
		about("bob", "consent", event{"purpose": "email", "granted": true}), about("cy", "custom", event{"name": "Email Opened"}),
		about("di", "campaign_received", event{"campaign_id": "spring"}),
	})
	b := open(t, url+"/#/customers/ann")
	b.sees(t, "ann")
	const text = `document.querySelector('textarea[name=where]').value`
	start := func(t *testing.T) {
		b.visit(t, "#/audiences")
		b.visit(t, "#/audiences/new-audience")
	}
	add := func(t *testing.T, condition string) { b.selectInBuilder(t, "Add a condition", condition) }
	shows := func(t *testing.T, rule, size string) {
		t.Helper()
		b.becomes(t, text, rule)
		b.becomes(t, `document.querySelector('.size').textContent`, size)
	}
	const one, two, three = "1 customer, 25% of all", "2 customers, 50% of all", "3 customers, 75% of all"

	t.Run("each kind of condition", func(t *testing.T) {
		for _, c := range []struct{ condition, typed, choice, rule, size string }{
			{"Bought a product", "tea gre", "Green tea", `orders.product("t1").count() > 0`, two},
			{"Has not bought a product", "x9", "x9", `orders.product("x9").count() == 0`, three},
			{"Bought in a category", "kit", "Kitchen", `orders.category("Kitchen").count() > 0`, two},
			{"Ordered in a store", "sou", "south", `orders.store("south").count() > 0`, two},
			{"Other event, such as an opened e-mail", "open", "Email Opened", `custom("Email Opened").within(days(30)).count() > 0`, one},
			{"Received a campaign", "spr", "spring", `received("spring")`, one},
			{"Consent", "em", "email", `consent("email")`, one},
			{"Is not in an audience", "first", "First order", `!("first_order" in audiences)`, three},
			{"Amount spent", "", "", `orders.spend() >= 100`, one},
			{"Last order", "", "", `since(purchase) < days(30)`, two},
		} {
			start(t)
			add(t, c.condition)
			if c.typed != "" {
				b.pickName(t, c.typed, c.choice)
			}
			shows(t, c.rule, c.size)
		}
		start(t)
		add(t, "Customer attribute")
		b.pickName(t, "town", "home town")
		b.pickName(t, "ul", "Ulm")
		shows(t, `attributes["home town"] == "Ulm"`, one)
		b.selectInBuilder(t, "Comparison", "is not")
		shows(t, `attributes["home town"] == "" || attributes["home town"] != "Ulm"`, three)

		start(t)
		add(t, "Chance to come back")
		b.typeInBuilder(t, "Value", "7")
		b.becomes(t, text, "return_probability < 0.07")
		b.typeInBuilder(t, "Value", "700")
		b.becomes(t, `String(document.querySelector('.condition .error').textContent.includes('always holds'))`, "true")
	})

	t.Run("every entry of the menu is valid", func(t *testing.T) {
		invalid := eval[[]string](t, b, `(async () => {
			const {menu} = await import('./console/conditions.js'), {call} = await import('./console/common.js');
			const filled = values => values?.[0]?.number === undefined ? [{text: '2026-01-01'}] : values;
			const parts = Object.values(menu(['churn_risk', 'segment'])).flat().map(([, n]) => n).filter(n => n.subject)
				.map(n => ({name: 'x', ...n, values: n.operator && filled(n.values), filters: n.filters?.map(f => ({...f, values: filled(f.values)}))}));
			const {tree} = await call('v1/rules:convert', {method: 'POST', body: {tree: {join: 'any', parts}}});
			return tree.parts.map(n => n.error).filter(Boolean);
		})()`, chromedp.EvalAwaitPromise)
		require.Empty(t, invalid)
	})

	t.Run("groups, both views and saving", func(t *testing.T) {
		start(t)
		add(t, "Bought a product")
		b.do(t, chromedp.KeyEvent("green"+kb.Enter))
		b.becomes(t, `document.querySelector('.token span')?.textContent`, "Green tea")
		b.selectInBuilder(t, "Period", "in the last")
		b.typeInBuilder(t, "Length of the period", "60")
		b.click(t, `//button[.="Add a group"]`)
		addToGroup := func(condition string) {
			eval[bool](t, b, fmt.Sprintf(`(s => { s.value = %q; return s.dispatchEvent(new Event('change')) })(document.querySelector('.group .group > .line > select.add'))`, condition))
		}
		addToGroup("Amount spent")
		addToGroup("Consent")
		b.do(t, chromedp.SendKeys("input[name=title]", "Tea"))
		b.click(t, `//button[.="Save"]`)
		b.becomes(t, `document.querySelector('.unfinished .error')?.textContent`, "Finish this condition, or remove it.")
		b.pickName(t, "em", "email")
		const rule = `orders.product("t1").within(days(60)).count() > 0 && (orders.spend() >= 100 || consent("email"))`
		shows(t, rule, two)
		eval[bool](t, b, `(scrollTo(0, 0), true)`)
		b.screenshot(t, "builder")
		b.do(t, chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
		b.checkPhone(t)
		b.do(t, chromedp.EmulateViewport(1200, 860))
		b.click(t, `//button[.="Save"]`)
		b.sees(t, "Tea")
		b.becomes(t, `document.querySelector('.token span')?.textContent`, "Green tea")
		require.Equal(t, rule, eval[string](t, b, text))

		// The menus follow the text, and keep the part that they cannot show.
		b.click(t, `//summary[.="Rule as text"]`)
		b.typeInBuilder(t, "Rule as text", "spend - discount > 9 && purchases > 1")
		b.becomes(t, lastControl("Condition as text")+`?.value + ' ' + `+lastControl("Value")+`?.value`, "spend - discount > 9 1")
		b.selectInBuilder(t, "Comparison", "is exactly")
		shows(t, "spend - discount > 9 && purchases == 1", three)

		b.typeInBuilder(t, "Rule as text", `"tea" in audiences`)
		b.click(t, `//button[.="Save"]`)
		b.becomes(t, `String(document.querySelector('#where-error').textContent.includes('cannot depend on itself'))`, "true")
	})

	t.Run("a superseded count is cancelled", func(t *testing.T) {
		start(t)
		// Counts wait until they are cancelled.
		eval[bool](t, b, `(() => {
			const fetchNow = fetch;
			window.counts = [];
			window.fetch = (path, options) => /rules:convert/.test(path) || !/purchase/.test(path + options.body) ? fetchNow(path, options) :
				new Promise((_, reject) => { counts.push(options.signal); options.signal.onabort = () => reject(options.signal.reason) });
			return true;
		})()`)
		add(t, "Last order")
		b.becomes(t, `counts.map(signal => signal.aborted).join()`, "false")
		b.typeInBuilder(t, "Value", "5")
		b.becomes(t, `counts.map(signal => signal.aborted).join()`, "true,false")
		require.Equal(t, "Counting…", b.text(t, ".size"))
	})
}
