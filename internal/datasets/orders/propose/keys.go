package propose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/lexicon"
)

// maxReadings bounds the readings of a doubt: each costs a conversion.
const maxReadings = 6

// findTime chooses the column with the time of the order.
func (p *proposal) findTime() {
	// The tiers of names: the order's time, any time, the payment's, unclear, another event's.
	const ordered, plain, payment, unclear, other = 5, 4, 3, 2, 1
	tier := func(c *sampleColumn) (int, lexicon.Score) {
		for i, meaning := range []string{"order time", "time", "payment time"} {
			if score := c.words.Match(meaning); score.Exact() {
				return ordered - i, score
			}
		}
		if c.words.Has("later", "shipping", "cancelled", "refund", "refunded", "personal", "customer", "user", "product", "year", "month", "measure") {
			return other, 0
		}
		return unclear, max(c.words.Match("order time"), c.words.Match("time"))
	}
	dates := p.filter(func(c *sampleColumn) bool {
		return c.times != nil && !c.words.Has("personal", "cancelled", "refund", "refunded")
	})
	fullest := 0
	for _, c := range dates {
		fullest = max(fullest, c.filled)
	}
	typical := func(c *sampleColumn) float64 {
		var times []float64
		for _, t := range c.times {
			if t != 0 {
				times = append(times, float64(t))
			}
		}
		return median(times)
	}
	tiers := map[*sampleColumn]int{}
	for _, c := range dates {
		// Further lines of an order may lack its time, but not nearly all rows.
		if tiers[c], _ = tier(c); c.filled*10 < fullest || len(dates) > 1 && tiers[c] < ordered && p.describesCustomer(c, dates) {
			tiers[c] = other
		}
	}
	slices.SortStableFunc(dates, func(a, b *sampleColumn) int {
		_, scoreA := tier(a)
		_, scoreB := tier(b)
		return cmp.Or(tiers[b]-tiers[a], int(scoreB-scoreA), cmp.Compare(typical(a), typical(b)))
	})
	if (len(dates) == 0 || tiers[dates[0]] < plain) && p.findOtherTime() {
		return
	}
	if len(dates) == 0 {
		dates = p.filter(func(c *sampleColumn) bool {
			if c.numbers != nil && (c.words.Vague() || c.words.Match("order time") > 0) {
				c.readTimes() // perhaps seconds since 1970
			}
			return c.numbers != nil && c.times != nil
		})
	}
	if len(dates) == 0 {
		return
	}
	best := dates[0]
	rivals := []*sampleColumn{best}
	for _, c := range dates[1:] {
		same, both := 0, 0
		for r := range c.times {
			if c.times[r] != 0 && best.times[r] != 0 {
				if both++; c.day(r) == best.day(r) {
					same++
				}
			}
		}
		_, score := tier(c)
		_, bestScore := tier(best)
		switch {
		case same == both && tiers[c] > other:
			if c.clock && !best.clock && c.filled >= best.filled {
				best, rivals[0] = c, c
				tiers[c] = tiers[dates[0]]
			}
		case tiers[best] == ordered && (tiers[c] < ordered || score < bestScore):
		case tiers[best] > other && tiers[c] == other:
		case tiers[best] == plain && typical(c) >= typical(best) && tiers[c] < plain: // an order comes first
		default:
			rivals = append(rivals, c)
		}
	}
	p.time, best.used = best, true
	if p.m.Columns.Time = p.withClock(best); best.words.Has("utc") && (best.clock || len(p.m.Columns.Time) > 1) {
		p.m.Timezone = "UTC"
	}
	if len(rivals) == 1 && tiers[best] > other {
		if len(dates) > 1 {
			p.say("Of the dates in %s, %s is the time of the order.", listColumns(dates), best.name)
		}
		return
	}
	var readings []orders.Reading
	for _, c := range rivals {
		readings = append(readings, columnReading(fmt.Sprintf("%s, such as %s", c.name, c.distinct()[0]), "time", p.withClock(c)))
	}
	p.ask("Which column has the time of the order?", fmt.Sprintf("There are dates in %s, but no name says clearly that it is the order's.", listColumns(rivals)), readings...)
}

// describesCustomer reports whether a date stays the same for customers whose other dates differ,
// as the day on which an account was created does.
func (p *proposal) describesCustomer(c *sampleColumn, dates []*sampleColumn) bool {
	customers := groupRows(p.rows, p.customer.text)
	same, all := agreeing(customers, c.day)
	return same == all && slices.ContainsFunc(dates, func(other *sampleColumn) bool {
		same, all := agreeing(customers, other.day)
		return all-same >= 3
	})
}

// findOtherTime looks for a date in three columns, or in a format that needs time_format.
func (p *proposal) findOtherTime() bool {
	number := func(limit float64) func(*sampleColumn) bool {
		return func(c *sampleColumn) bool { return c.numbers != nil && c.whole && c.largest <= limit }
	}
	year, month, day := p.best("year", number(2200)), p.best("month", nil), cmp.Or(p.best("order time", number(31)), p.best("time", number(31)))
	if year != nil && month != nil && day != nil {
		p.m.Columns.Time = orders.Names{year.name, month.name, day.name}
		year.used, month.used, day.used = true, true, true
		p.time = &sampleColumn{texts: make([]string, p.rows)}
		for r := range p.rows {
			p.time.texts[r] = strings.TrimSpace(year.texts[r] + " " + month.texts[r] + " " + day.texts[r])
		}
		return true
	}
	dated := func(c *sampleColumn) bool {
		return (c.words.Has("date", "created") || c.namesMoment()) && c.share(func(v string) bool { return len(v) >= 5 && strings.ContainsAny(v, "0123456789") }) > .9
	}
	if p.time = cmp.Or(p.best("order time", dated), p.best("time", dated)); p.time == nil {
		return false
	}
	p.m.Columns.Time, p.time.used = p.time.names(), true
	if p.time.numbers != nil && median(p.time.numbers) > 20_000 && p.time.largest < 60_000 { // days since 1900
		p.m.TimeFormat = orders.SpreadsheetFormat
	}
	return true
}

// withClock returns a column with dates, and the column with their time of day if there is one.
func (p *proposal) withClock(date *sampleColumn) orders.Names {
	isClock := func(c *sampleColumn) bool {
		return c.times == nil && c.numbers == nil && date.share(func(v string) bool { return strings.Contains(v, ":") }) == 0 && c.share(func(v string) bool {
			_, clock, _ := orders.ParseTime("2026-01-01 "+v, orders.DayFirst)
			return clock
		}) > .9
	}
	clock := cmp.Or(p.best("order time", isClock), p.best("time", isClock))
	if clock == nil {
		return date.names()
	}
	return orders.Names{date.name, clock.name}
}

// visit returns the key of the rows that one customer has at one time.
func (p *proposal) visit(row int) string {
	if p.time.text(row) == "" {
		return ""
	}
	key := ""
	if len(p.m.Columns.Customer) == 0 {
		key = p.customer.text(row)
	}
	for _, name := range slices.Concat(p.m.Columns.Customer, p.m.Columns.Time) {
		key += "\x00" + p.column(name).texts[row]
	}
	return key
}

// findOrder chooses the column with the number of the order, and groups the rows.
func (p *proposal) findOrder() {
	visits := groupRows(p.rows, p.visit)
	type candidate struct {
		*sampleColumn
		score  lexicon.Score
		groups [][]int
		// several counts the numbers with several rows, and sound those with one customer and day.
		several, sound int
	}
	var named, others []candidate
	for _, c := range p.filter(func(c *sampleColumn) bool { return c.isKey() && !c.email && c != p.customer && c.filled*10 >= p.rows }) {
		k := candidate{sampleColumn: c, score: c.words.Match("order"), groups: groupRows(p.rows, c.text)}
		numbered := c.share(func(v string) bool { return strings.ContainsAny(v, "0123456789") }) > .5
		if k.score == 0 && c.words.Match("row") == 0 && !c.words.Vague() || !numbered && (!k.score.Exact() || !c.words.Has("id", "number", "reference")) {
			continue
		}
		if same, all := agreeing(groupRows(p.rows, p.customer.text), c.text); all >= 5 && same == all && len(c.counts)*2 < len(visits) {
			continue // the customer's number of orders
		}
		k.sound, k.several = agreeing(k.groups, func(r int) string {
			if p.time.text(r) == "" {
				return ""
			}
			return fmt.Sprint(p.customer.text(r), p.time.day(r))
		})
		switch sound := k.sound*10 >= k.several*8; {
		case k.score.Exact() && (sound || c.words.Has("id", "number", "reference") || p.rows < 10):
			named = append(named, k)
		case sound && c.filled*10 >= p.rows*9:
			others = append(others, k)
		}
	}
	groupsRows := func(k candidate) bool { return k.several > 0 && k.sound*10 >= k.several*8 }
	rank := func(k candidate) int {
		rank := int(k.score)
		if !k.score.Exact() {
			rank += int(k.words.Match("row"))
		}
		if k.filled*10 >= p.rows*9 {
			rank += 4000
		}
		if groupsRows(k) {
			rank += 2000
		} else if k.several == 0 {
			rank += 1000
		}
		return rank
	}
	byRank := func(a, b candidate) int { return rank(b) - rank(a) }
	slices.SortStableFunc(named, byRank)
	slices.SortStableFunc(others, byRank)
	// Orders that have numbers of their own stay apart, even if one invoice covers them.
	if i := slices.IndexFunc(named, func(k candidate) bool {
		return k.words.Has("order") && k.several == 0 && k.filled >= named[0].filled && !named[0].words.Has("order") && k.words.Has("id", "number")
	}); i > 0 {
		named[0] = named[i]
	}
	// Rows with the same customer and time are line items if that is common.
	lineItems := len(visits) > 0 && (p.time.filled-len(visits))*10 > p.time.filled
	var chosen *candidate
	switch {
	case len(others) > 0 && groupsRows(others[0]) && len(others[0].groups)*10 >= len(visits)*9 &&
		(len(named) == 0 || named[0].filled*10 < p.rows*9 || named[0].several == 0 && !named[0].words.Has("order", "receipt")):
		chosen = &others[0]
	case len(named) > 0:
		chosen = &named[0]
	case len(others) > 0 && others[0].several == 0 && (!lineItems || p.best("product", nil) == nil && !p.time.clock) &&
		(others[0].words.Match("row").Exact() || others[0].score > 0):
		chosen = &others[0]
	case !lineItems && len(visits) > 0 && len(visits) < p.time.filled && p.customer != nil:
		if i := slices.IndexFunc(others, func(k candidate) bool { return k.several == 0 && k.counts["1"] == 0 }); i >= 0 && others[0].several == 0 {
			chosen = &others[i] // it tells a customer's orders of one day apart
		}
	}
	// Refunds name their orders by the right column.
	if of := p.best("refund of", nil); of != nil && len(named) == 0 {
		if i := slices.IndexFunc(others, func(k candidate) bool { return of.share(func(v string) bool { return k.counts[v] > 0 }) > .5 }); i >= 0 {
			chosen = &others[i]
		}
	}
	if chosen == nil {
		p.orders = visits
		return
	}
	p.order, chosen.used = chosen.sampleColumn, true
	p.m.Columns.Order = chosen.names()
	p.groupOrders()
}

// groupOrders groups the rows by their numbers. The same number with another customer or day is
// another order, or a refund.
func (p *proposal) groupOrders() {
	p.orders = nil
	for _, rows := range groupRows(p.rows, p.order.text) {
		from := 0
		for i, r := range rows {
			first := rows[from]
			if p.time.day(r) != 0 && p.time.day(first) != 0 && p.time.day(r) != p.time.day(first) ||
				p.customer.text(r) != "" && p.customer.text(first) != "" && p.customer.text(r) != p.customer.text(first) {
				p.orders, from = append(p.orders, rows[from:i]), i
			}
		}
		p.orders = append(p.orders, rows[from:])
	}
	if len(p.order.counts) == p.order.filled {
		p.say("Each row has its own number in %s.", p.order.name)
	} else {
		p.say("%s groups %s into %s.", p.order.name, countOf(p.order.filled, "row"), countOf(len(p.order.counts), "order"))
	}
}

// The kinds of columns that name a customer, best first.
const (
	byID = iota
	byEmail
	byName
	byPhone
	// byGuess is a column whose name says too little.
	byGuess
)

// customerKey is a column that may name the customer.
type customerKey struct {
	*sampleColumn
	kind  int
	score lexicon.Score
	// nobody lists the column's placeholders.
	nobody []string
	// ids has the customer of each order, "" for none. orders counts the orders with one, and
	// people the different ones.
	ids            []string
	orders, people int
}

func (k *customerKey) returns() int { return k.orders - k.people }

func (k *customerKey) String() string {
	return fmt.Sprintf("%s has %s in %s", k.name, countOf(k.people, "customer"), countOf(k.orders, "order"))
}

// customerKeys returns the columns that may name the customer, the best name first.
func (p *proposal) customerKeys() (keys []*customerKey) {
	for _, c := range p.filter((*sampleColumn).isKey) {
		k := &customerKey{sampleColumn: c, kind: byGuess}
		id, name := c.words.Match("customer id"), c.words.Match("customer")
		switch {
		case c.email && c.words.Has("staff", "store", "brand", "books"):
			continue
		case c.email:
			k.kind, k.score = byEmail, max(c.words.Match("email"), id, name)
			if k.score == 0 && len(c.counts) == 1 && p.rows > 3 { // the shop's own
				continue
			}
		case id.Exact() && (!c.flag || c.numbers != nil):
			if k.kind, k.score = byID, id; c.words.Has("order") { // perhaps new for each order
				k.score /= 2
			}
		case c.flag && c.numbers == nil:
			continue
		case name.Exact():
			k.kind, k.score = byName, name
			if !c.words.Has("name") && c.share(func(v string) bool { return strings.ContainsAny(v, "0123456789") }) > .5 {
				k.kind, k.score = byID, name/2+10 // after the names that say ID
			}
		case c.words.Match("phone").Exact():
			k.kind, k.score = byPhone, c.words.Match("phone")
		default:
			k.score = max(id, name, c.words.Match("recipient")/4)
			if k.score == 0 && !c.words.Vague() || c.ofLine() || c.flag || c.words.Has("name part") {
				continue
			}
		}
		keys = append(keys, k)
	}
	slices.SortStableFunc(keys, func(a, b *customerKey) int { return cmp.Or(a.kind-b.kind, int(b.score-a.score), b.filled-a.filled) })
	return keys
}

// count finds the placeholders and the customers of a key.
func (k *customerKey) count(groups [][]int) {
	seen := map[string]bool{}
	// A word among addresses or numbers is a placeholder in any language.
	usual := "0123456789"
	if k.email {
		usual = "@"
	}
	var words []string
	for v := range k.counts {
		if !strings.ContainsAny(v, usual) {
			words = append(words, v)
		}
	}
	if len(words) > 2 || len(k.counts) < 20 {
		words = nil
	}
	for v, n := range k.counts {
		if len(v) < 20 && (lexicon.Is(v, "nobody") || strings.Trim(v, "0") == "" || v == "-1") || n >= 5 && slices.Contains(words, v) {
			k.nobody = append(k.nobody, v)
		}
	}
	k.nobody = append(k.nobody, slices.DeleteFunc(slices.Clone(k.blanks), func(v string) bool { _, missing := orders.Value([]byte(v)); return missing })...)
	slices.Sort(k.nobody)
	k.ids, k.orders = make([]string, len(groups)), 0
	for i, rows := range groups {
		if v := k.firstText(rows); v != "" && !slices.Contains(k.nobody, v) {
			k.ids[i] = strings.ToLower(v)
			seen[k.ids[i]] = true
			k.orders++
		}
	}
	k.nobody, k.people = slices.Compact(k.nobody), len(seen)
}

// partners returns, for each customer of a key, the customers by another key in the same orders.
func (k *customerKey) partners(other *customerKey) map[string]map[string]bool {
	partners := map[string]map[string]bool{}
	for i, id := range k.ids {
		if id == "" || other.ids[i] == "" {
			continue
		}
		if partners[id] == nil {
			partners[id] = map[string]bool{}
		}
		partners[id][other.ids[i]] = true
	}
	return partners
}

// split counts the customers of a key that are several by another key.
func (k *customerKey) split(other *customerKey) (n int) {
	for _, ids := range k.partners(other) {
		if len(ids) > 1 {
			n++
		}
	}
	return n
}

// hides reports whether one value of a key is in most of its orders, and there stands for most
// customers of another key, as the shop's own address does.
func (k *customerKey) hides(other *customerKey) bool {
	if k.orders == 0 || k.words.Has("unique") || other.kind == byGuess && k.orders < 5 {
		return false
	}
	usual, n := strings.ToLower(k.distinct()[0]), 0
	for _, id := range k.ids {
		if id == usual {
			n++
		}
	}
	return n*2 > k.orders && len(k.partners(other)[usual])*2 > max(other.people, 2)
}

// findCustomer chooses the columns that name the customer.
func (p *proposal) findCustomer() {
	keys := p.customerKeys()
	for _, k := range keys {
		k.count(p.orders)
	}
	keys = slices.DeleteFunc(keys, func(k *customerKey) bool {
		return k.orders == 0 && k.kind != byID || k.kind == byGuess && (k.people*20 < k.orders || k.orders*2 < len(p.orders))
	})
	if len(keys) == 0 {
		return
	}
	if keys[0].kind == byGuess {
		slices.SortStableFunc(keys, func(a, b *customerKey) int {
			return cmp.Or(compareBools(b.returns() > 0, a.returns() > 0), int(b.score-a.score), b.people-a.people)
		})
	}
	var shared []*customerKey
	dropShared := func(from int) {
		for i, v := range slices.Backward(keys) {
			if v.kind >= from && slices.ContainsFunc(keys, v.hides) {
				shared, keys = append(shared, v), slices.Delete(keys, i, i+1)
			}
		}
	}
	dropShared(byEmail)
	var email *customerKey
	if i := slices.IndexFunc(keys, func(k *customerKey) bool { return k.kind == byEmail }); i >= 0 {
		email = keys[i]
		for _, k := range keys[i:] { // an account's address is missing for guests
			if k.kind == byEmail && k.score.Exact() && k.orders > email.orders {
				email = k
			}
		}
		p.m.Attributes = map[string]orders.Names{"email": email.names()}
		p.findSharedIDs(keys[:i], email)
		// An ID that many addresses share names something else.
		keys = slices.DeleteFunc(keys, func(k *customerKey) bool { return k.kind == byID && k.split(email) >= 5 && k.split(email)*2 > k.people })
	}
	dropShared(byID) // unless that value has become a placeholder
	best := keys[0]
	for _, k := range keys[1:] {
		// An ID that is new for each order is no person, and a column that most orders lack says
		// little.
		if k.kind <= byEmail && best.returns()*3 < k.returns() && best.split(k) == 0 && k.split(best) > 0 && (k.kind == byID || k.split(best)*20 > k.people || k.split(best) >= 5) {
			p.say("%s is new for each order, while customers come back by %s.", best.name, k.name)
			best = k
		} else if k.kind == best.kind && k.orders > 2*best.orders || best.orders == 0 && k.kind < byGuess || best.kind == byEmail && k == email {
			best = k
		}
	}
	lists := [][]*customerKey{{best}}
	if email != nil && best.kind == byID {
		lists = p.withEmail(best, email)
	}
	for _, k := range keys {
		var rival bool
		switch {
		case k == best || k.orders*2 < best.orders || k.returns() == 0 && best.returns() > 0 || k == email && best.kind == byID:
		case best.kind == byGuess:
			rival = true
		case best.kind == byID && best.words.Has("order") && (k.kind < byGuess || best.returns() < k.returns() && best.split(k) == 0):
			rival = k.split(best) > 0
		case best.returns()*3 < k.returns() && best.split(k) == 0:
			rival = (k.split(best) >= 3 || k.kind < byGuess && k.split(best) >= 2) && (k.split(best)*20 > k.people || best.returns() == 0)
		case best.kind >= byName && k.kind == byGuess: // perhaps an ID that tells people of one name apart
			rival = best.split(k) > 0 && k.split(best) == 0
		case k.kind == best.kind && k.score == best.score:
			rival = (k.split(best)+best.split(k))*20 > best.people
		}
		if rival {
			lists = append(lists, []*customerKey{k})
		}
	}
	for _, k := range shared {
		if k.kind < best.kind || k.kind == best.kind && k.score >= best.score {
			lists = append(lists, []*customerKey{k})
		}
	}
	var readings []orders.Reading
	var facts []string
	for i, list := range lists {
		var names, nobody orders.Names
		for _, k := range list {
			names, nobody = append(names, k.name), append(nobody, k.nobody...)
			k.used = true
		}
		if i == 0 {
			p.m.Columns.Customer, p.m.NoCustomer = names, nobody
		}
		r := columnReading(strings.Join(names, ", or else "), "customer", names)
		r.Set["no_customer"] = nobody
		readings, facts = append(readings, r), append(facts, list[0].String())
	}
	p.customer = lists[0][0].sampleColumn
	p.describeCustomers(lists[0][0])
	if best.kind == byGuess {
		readings = append(readings[:min(len(readings), maxReadings-1)], orders.Reading{
			Text: "none: each order belongs to a new guest", Set: orders.Patch{"columns": map[string]any{"customer": nil}, "guests": true},
		})
	}
	if len(readings) > 1 {
		p.ask("Which column says who the customer is?", strings.Join(facts, "; ")+".", readings...)
	}
}

// findSharedIDs adds an ID that has many addresses to the placeholders, such as 99999 for guests.
func (p *proposal) findSharedIDs(ids []*customerKey, email *customerKey) {
	for _, k := range ids {
		partners := k.partners(email)
		if k.split(email) > 3 {
			continue
		}
		for v := range k.counts {
			if n := len(partners[strings.ToLower(v)]); n >= 5 && n*50 >= email.people {
				k.nobody = append(k.nobody, v)
			}
		}
		k.count(p.orders)
	}
}

// withEmail returns the ways to combine an ID with the e-mail address. There are two if they give
// different customers.
func (p *proposal) withEmail(id, email *customerKey) [][]*customerKey {
	idFirst, emailFirst := []*customerKey{id, email}, []*customerKey{email, id}
	accounts, both := email.partners(id), 0
	for i, address := range email.ids {
		if id.ids[i] == "" && accounts[address] != nil {
			both++
		}
	}
	switch {
	case both > 0 && id.split(email) == 0 && email.split(id) == 0 && email.orders == len(p.orders):
		p.say("%s without %s: the same %s also has an account, so the address names the customer.", countOf(both, "order"), id.name, email.name)
		return [][]*customerKey{emailFirst}
	case both*20 > len(p.orders) || email.split(id)*10 > email.people:
		return [][]*customerKey{idFirst, emailFirst}
	}
	return [][]*customerKey{idFirst}
}

func (p *proposal) describeCustomers(k *customerKey) {
	counts, seen := map[string]int{}, map[[2]string]bool{}
	again := 0
	for i, id := range k.ids {
		order := [2]string{id, p.order.firstText(p.orders[i])}
		if seen[order] && order[1] != "" { // a refund
			continue
		}
		seen[order] = true
		if counts[id]++; id != "" && counts[id] == 2 {
			again++
		}
	}
	p.say("%s; %s ordered more than once.", k, formatCount(again))
	if len(k.nobody) > 0 {
		p.say("%s %s stands for no customer.", k.name, orders.OneOf(k.nobody))
	}
}

func columnReading(text, role string, names orders.Names) orders.Reading {
	return orders.Reading{Text: text, Set: orders.Patch{"columns": map[string]any{role: names}}}
}

// listColumns lists names: "a, b and c".
func listColumns(columns []*sampleColumn) string {
	var names []string
	for _, c := range columns {
		names = append(names, c.name)
	}
	if n := len(names) - 1; n > 0 {
		return strings.Join(names[:n], ", ") + " and " + names[n]
	}
	return strings.Join(names, "")
}

// countOf returns a number with its noun: "1 row", "1,200 rows".
func countOf(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return formatCount(n) + " " + noun
}

func formatCount(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", formatCount(n/1000), n%1000)
}
