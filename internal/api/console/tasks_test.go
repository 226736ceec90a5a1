package console_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/warehouse/reports"
)

// TestWeeklyTasks does a marketer's tasks in Chromium, on the demo and on an imported outdoor shop,
// on a desktop and on a phone. The answers are compared with the test's own computation.
func TestWeeklyTasks(t *testing.T) {
	local.SkipUnlessHeavy(t)
	axeSource(t)
	for name, start := range map[string]func(*testing.T) *taskShop{"demo": startDemo, "outdoor": startOutdoorShop} {
		t.Run(name, func(t *testing.T) {
			s := start(t)
			screens := map[string]*browser{"desktop": open(t, "about:blank"), "phone": open(t, "about:blank")}
			screens["phone"].do(t, chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile), screens["phone"].scheme("dark"))
			// The tasks that add orders or customers come last.
			for _, task := range []struct {
				name string
				do   func(*testing.T, *user)
			}{
				{"who is about to leave", s.whoLeaves},
				{"which department falls", s.whichDepartmentFalls},
				{"do new customers come back", s.doNewCustomersComeBack},
				{"offer B to buyers of A", s.offerToBuyers},
				{"build an audience", s.buildAudience},
				{"who buys a product", s.whoBuys},
				{"what a customer likes", s.whatCustomerLikes},
				{"which store loses customers", s.whichStoreLoses},
				{"did my campaign work", s.didCampaignWork},
				{"send a list to a mail tool", s.sendList},
				{"every page", s.visitEveryPage},
				{"upload orders and customers", s.uploadFiles},
				{"honour a request for privacy", s.honourPrivacy},
			} {
				for screen, b := range screens {
					t.Run(task.name+"/"+screen, func(t *testing.T) {
						s.awaitWholeDay(t)
						u := newUser(t, b, s.url)
						defer b.do(t, chromedp.Navigate("about:blank")) // an open page keeps the node busy
						task.do(t, u)
						u.await("true")
						u.checkPage(t)
						t.Logf("%d actions", u.actions)
					})
				}
			}
		})
	}
}

// awaitWholeDay waits if the shop's day is about to end, since that changes the answers.
func (s *taskShop) awaitWholeDay(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool {
		return s.calendar.DayOf(time.Now().Add(2*pageTimeout)) == s.calendar.DayOf(time.Now())
	}, 3*pageTimeout, 100*time.Millisecond)
}

// members returns the IDs of an audience's customers.
func (s *taskShop) members(t *testing.T, audience string) (ids []string) {
	t.Helper()
	type list struct {
		Customers []struct {
			ID string `json:"customer_id"`
		}
	}
	for _, c := range get[list](t, s.url+"/v1/audiences/"+audience+"/customers?limit=1000").Customers {
		ids = append(ids, c.ID)
	}
	return ids
}

// The download has every member, not only the first page.
func (s *taskShop) whoLeaves(t *testing.T, u *user) {
	require.Eventually(t, func() bool { return len(s.members(t, "about_to_leave")) > 20 }, pageTimeout, time.Second)
	u.tap("See who, and why")
	u.reads("main tbody", "chance to come back within")
	before := s.members(t, "about_to_leave")
	u.tap("Download as CSV")
	var ids []string
	for _, row := range u.downloadedTable() {
		ids = append(ids, row[0])
	}
	// A member may buy meanwhile.
	after := s.members(t, "about_to_leave")
	require.Subset(t, slices.Concat(before, after), ids)
	require.Subset(t, ids, slices.DeleteFunc(before, func(id string) bool { return !slices.Contains(after, id) }))
}

func (s *taskShop) whichDepartmentFalls(t *testing.T, u *user) {
	end := s.yesterday()
	department := s.ranked(func(line sale) (string, int64) {
		switch {
		case line.day > end-28:
			return line.department, -line.amount
		case line.day > end-56:
			return line.department, line.amount
		}
		return line.department, 0
	})[0]
	inDepartment := func(line sale) bool { return line.department == department }

	u.tap("Which department falls?")
	const falling = `visible('main tbody tr').slice(1).find(tr => text(cell(tr, 'Change')).startsWith('-'))`
	require.Equal(t, department, u.await(falling+`?.cells[0].innerText.split('\n')[0]`))
	u.tapAt(`visible('main a[title="Show these customers"]').find(a => ` + falling + `.contains(a))`)
	require.Equal(t, without(s.buyers(end-55, end-28, inDepartment), s.buyers(end-27, end, inDepartment)), u.count())
}

func (s *taskShop) doNewCustomersComeBack(t *testing.T, u *user) {
	today, err := time.Parse(time.DateOnly, behavior.FormatDate(s.yesterday()+1))
	require.NoError(t, err)
	month := time.Date(today.Year(), today.Month()-8, 1, 0, 0, 0, 0, time.UTC)
	first := func(months int) int32 { return parseDate(t, month.AddDate(0, months, 0).Format(time.DateOnly)) }
	known := s.buyers(0, first(0)-1, func(sale) bool { return true })
	cohort := s.buyers(first(0), first(1)-1, func(line sale) bool { return !known[line.customer] })
	back := s.buyers(first(2), first(3)-1, func(line sale) bool { return cohort[line.customer] })

	u.tap("Do new customers come back?")
	// Chromium writes September as "Sept".
	link := fmt.Sprintf(`visible('.grid tbody tr').find(tr => new RegExp(%q).test(text(tr.cells[0])))?.cells[3].firstChild`, month.Format("Jan.? 2006"))
	var percent float64
	_, err = fmt.Sscanf(u.await(link+"?.textContent"), "%f%%", &percent)
	require.NoError(t, err)
	require.InDelta(t, 100*float64(len(back))/float64(len(cohort)), percent, .5)
	u.tapAt(link)
	require.Equal(t, len(back), u.count())
}

type product struct {
	ID   string `json:"product_id"`
	Name string `json:"name"`
}

func (s *taskShop) searchProducts(t *testing.T, text string) []product {
	t.Helper()
	return get[struct{ Products []product }](t, s.url+"/v1/products?limit=50&search="+url.QueryEscape(text)).Products
}

// productName returns a product's name in the catalogue, else its ID.
func (s *taskShop) productName(t *testing.T, id string) string {
	t.Helper()
	for _, p := range s.searchProducts(t, id) {
		if p.ID == id && p.Name != "" {
			return p.Name
		}
	}
	return id
}

// popularProducts returns two products that sell often, and whose names few others share.
func (s *taskShop) popularProducts(t *testing.T) (a, b product) {
	t.Helper()
	var found []product
	for _, id := range s.ranked(func(line sale) (string, int64) { return line.product, 1 }) {
		if name := s.productName(t, id); name != id && len(s.searchProducts(t, name)) <= 8 {
			found = append(found, product{id, name})
		}
		if len(found) == 2 {
			break
		}
	}
	require.Len(t, found, 2)
	return found[0], found[1]
}

// openProduct finds a product by its name, and returns its buyers of the last 28 days.
func (s *taskShop) openProduct(u *user, p product) map[string]bool {
	u.goTo("Products")
	u.search("Find a product", p.Name)
	u.reads("main h2", `^\d+ products?$`)
	u.tapAt(fmt.Sprintf(`visible('main a').find(a => a.hash === %q)`, "#/products/"+p.ID))
	u.pick("Sales of", "Last 28 days")
	u.await(`named('main a', 'Who bought it')?.hash.includes('` + behavior.FormatDate(s.yesterday()-27) + `')`)
	return s.buyers(s.yesterday()-27, s.yesterday(), func(line sale) bool { return line.product == p.ID })
}

func (s *taskShop) whoBuys(t *testing.T, u *user) {
	p, _ := s.popularProducts(t)
	buyers := s.openProduct(u, p)
	u.tap("Who bought it")
	require.Equal(t, len(buyers), u.count())
	require.Contains(t, buyers, u.await(`visible('main tbody a')[0]?.hash.split('/').pop()`))
}

// requireLive checks a number that orders of this minute may change. want computes it from the
// sales up to a time.
func requireLive(t *testing.T, got int, want func(until time.Time) int) {
	t.Helper()
	earlier, now := want(time.Now().Add(-5*time.Minute)), want(time.Now())
	require.GreaterOrEqual(t, got, min(earlier, now))
	require.LessOrEqual(t, got, max(earlier, now))
	require.Positive(t, got)
}

func (s *taskShop) offerToBuyers(t *testing.T, u *user) {
	a, b := s.popularProducts(t)
	buyers := s.openProduct(u, a)
	u.fill("Offer them something", b.Name)
	u.tapAt(fmt.Sprintf(`visible('.offers li').find(li => text(li).endsWith(%q))?.firstChild`, "ID "+b.ID))
	requireLive(t, u.count(), func(until time.Time) int {
		return without(buyers, s.buyers(0, s.yesterday()+1, func(line sale) bool { return line.product == b.ID && line.time.Before(until) }))
	})
}

func (s *taskShop) buildAudience(t *testing.T, u *user) {
	title := fmt.Sprint("Big spenders ", time.Now().Unix())
	u.goTo("Audiences")
	u.tap("New audience")
	u.fill("Title", title)
	u.pick("Add a condition", "Amount spent")
	u.fill("Value", "1234")
	u.await(`decodeURIComponent(location.hash).includes('1234')`)
	u.tap("Save")
	u.sees(t, title)
	u.await(`!text(document.querySelector('main')).includes('Still evaluating')`)
	requireLive(t, u.count(), func(until time.Time) (n int) {
		spend := map[string]int64{}
		for _, line := range s.sales {
			if line.time.Before(until) {
				spend[line.customer] += line.amount
			}
		}
		for _, amount := range spend {
			if amount >= 1234*10_000 {
				n++
			}
		}
		return n
	})
}

// openCustomer finds a customer with the search in the header.
func openCustomer(u *user, id string) {
	u.search("Find a customer", id)
	u.sees(u.t, id)
}

func (s *taskShop) whatCustomerLikes(t *testing.T, u *user) {
	customer := s.ranked(func(line sale) (string, int64) { return line.customer, 1 })[0]
	days := map[string]bool{}
	favourite := s.ranked(func(line sale) (string, int64) {
		key := fmt.Sprint(line.product, " ", line.day)
		if line.customer != customer || days[key] {
			return "", 0
		}
		days[key] = true
		return line.product, 1
	})[0]
	openCustomer(u, customer)
	require.Equal(t, s.productName(t, favourite), u.await(fmt.Sprintf(`visible('.likes .lists a').find(a => a.hash === %q)?.textContent`, "#/products/"+favourite)))
	u.tapAt(`visible('.orders summary')[0]`)
	bought := u.await(`visible('.orders table a')[0]?.hash.split('/').pop()`)
	require.Contains(t, s.buyers(0, s.yesterday()+1, func(line sale) bool { return line.product == bought }), customer)
}

func (s *taskShop) whichStoreLoses(t *testing.T, u *user) {
	u.tap("Which store loses customers?")
	const losing = `visible('main tbody tr').find(tr => parseInt(text(cell(tr, 'Lost'))) > parseInt(text(cell(tr, 'Won'))))`
	store := u.await(losing + `?.cells[0].textContent`)
	if s.losingStore != "" {
		require.Equal(t, s.losingStore, store)
	}
	from, to := parseDate(t, u.await(`named('input', 'From').value`)), parseDate(t, u.await(`named('input', 'To').value`))
	inStore := func(line sale) bool { return line.store == store }
	u.tapAt(`cell(` + losing + `, 'Lost').querySelector('a')`)
	require.Equal(t, without(s.buyers(2*from-to-1, from-1, inStore), s.buyers(from, to, inStore)), u.count())
}

// The demo's campaign has a simulated effect. Of one that has just begun, nothing can be said.
func (s *taskShop) didCampaignWork(t *testing.T, u *user) {
	u.tap("Did my campaign work?")
	if s.campaign != "" {
		u.tap(s.campaign)
		require.Contains(t, u.reads("h2.verdict", "."), "It worked")
		u.reads("main", "[Ss]imulated")
		if strings.HasSuffix(t.Name(), "desktop") {
			u.screenshot(t, "campaign")
		}
		return
	}
	u.tap("New campaign")
	u.fill("Title", fmt.Sprint("Come back ", time.Now().Unix()))
	u.pick("Audience", "About to leave")
	u.pick("Consent", "Not checked")
	u.tap("Start the campaign")
	require.Contains(t, u.reads("h2.verdict", "."), "Cannot tell yet")
}

// Of three members with an e-mail address, one has consented, one has withdrawn the consent, and
// one was never asked.
func (s *taskShop) sendList(t *testing.T, u *user) {
	members := slices.Sorted(slices.Values(s.members(t, "about_to_leave")))[:3]
	var events []event
	add := func(customer, kind string, content event) {
		events = append(events, event{"event_id": fmt.Sprint(t.Name(), len(events)), "customer_id": customer, "time": time.Now(), kind: content})
	}
	for i, id := range members {
		add(id, "profile", event{"attributes": event{"email": fmt.Sprintf("member%d@mail.example", i)}})
		if i < 2 {
			add(id, "consent", event{"purpose": "email", "granted": i == 0})
		}
	}
	publish(t, s.url, events)

	u.goTo("Audiences")
	u.tap("About to leave")
	u.pick("Consent", "Only with consent to email")
	u.reads("main h2", `^1 customer\b`)
	u.tap("Download as CSV")
	rows := u.downloadedTable()
	require.Len(t, rows, 1)
	require.Subset(t, rows[0], []string{members[0], "member0@mail.example"})
}

func (s *taskShop) uploadFiles(t *testing.T, u *user) {
	id := fmt.Sprint("new-", time.Now().Unix())
	u.goTo("Imports")
	u.chooseFile("orders.csv", fmt.Sprintf("Order,Customer,Date,SKU,Quantity,Unit price\n%[1]s,%[1]s,%s,gift,2,12.50\n", id, time.Now().Add(-time.Hour).Format(time.RFC3339)))
	u.tap("Import 1 order")
	// The sums differ if the shop has other orders on that day.
	u.reads(".outcome", "^Imported(. All money|, but Footfall’s sums differ)")
	u.tap("All imports")
	u.chooseFile("customers.csv", fmt.Sprintf("Customer ID,Email,City\n%[1]s,%[1]s@mail.example,Bergen\n", id))
	u.tap("Import 1 customer")
	u.reads(".works", "^Imported")
	customer := get[struct {
		Attributes map[string]string
		Lifetime   struct{ Spend string }
	}](t, s.url+"/v1/customers/"+id)
	require.Equal(t, "25.00", customer.Lifetime.Spend)
	require.Equal(t, map[string]string{"email": id + "@mail.example", "city": "Bergen"}, customer.Attributes)
}

// A person withdraws a consent, asks for their data, and wants it erased.
func (s *taskShop) honourPrivacy(t *testing.T, u *user) {
	id := fmt.Sprint("private-", time.Now().Unix())
	publish(t, s.url, []event{purchase(id, id, time.Now().Add(-time.Hour)), {
		"event_id": id + "-consent", "customer_id": id, "time": time.Now(), "consent": event{"purpose": "sms", "granted": true},
	}, {
		"event_id": id + "-profile", "customer_id": id, "time": time.Now(),
		"profile": event{"attributes": event{"email": "maximilian.schwarzenberger@mail.example"}}, // wider than a phone
	}})
	openCustomer(u, id)
	u.tap("Withdraw consent to sms")
	u.tap("Withdraw")
	u.reads("main p", "^Consent to sms: withdrawn")
	u.tap("Download all data")
	var export struct{ Orders []struct{ Amount string } }
	require.NoError(t, json.Unmarshal([]byte(u.downloaded(".json")), &export))
	require.Equal(t, []struct{ Amount string }{{"12.80"}}, export.Orders)
	u.tap("Erase this customer")
	u.tap("Erase permanently")
	u.tap("Download the receipt")
	require.Contains(t, u.downloaded(".json"), `"warehouse"`)
	require.Equal(t, 404, eval[int](t, u.browser, `fetch('v1/customers/`+id+`').then(r => r.status)`, chromedp.EvalAwaitPromise))
}

// visitEveryPage checks the pages that no task leads to.
func (s *taskShop) visitEveryPage(t *testing.T, u *user) {
	line := s.sales[0]
	addresses := strings.Fields(`customers audiences campaigns/new-campaign stores brands categories departments destinations connect models cluster
		customers?order=spend reports/sales?by=day&period=this-month&compare=year`)
	addresses = append(addresses, "stores/"+url.PathEscape(line.store), "departments/"+url.PathEscape(line.department), "customers?likely_to_buy="+url.QueryEscape(line.product))
	for _, report := range reports.Shipped() {
		address := "reports/" + report.Name
		if report.Name == "instead" {
			address += "?department=" + url.QueryEscape(line.department)
		}
		addresses = append(addresses, address)
	}
	for _, address := range addresses {
		eval[bool](t, u.browser, fmt.Sprintf(`(document.querySelector('main').ariaBusy = 'true', location.hash = %q, true)`, "#/"+address))
		u.await("true")
		u.checkPage(t)
	}
	u.do(t, chromedp.Navigate(s.url+"/docs/guides/use-the-console"))
	u.checkPage(t)
	u.do(t, chromedp.Navigate(s.url+"/"))
}
