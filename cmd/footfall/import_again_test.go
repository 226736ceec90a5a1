package main

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/deploy/local"
	"footfall/internal/imports"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// booksMapping reads the files of [shopSession.export].
const booksMapping = `columns: {order: order, customer: customer, time: time, total: total, refunded: refunded, store: store}
rows:
  - cancelled: {state: cancelled}
  - unpaid: {state: expired}
  - skip: {state: test}
  - sale: {state: paid}
`

// export writes an order file, and returns the command that imports it. A row has number, customer,
// time and total, and may have the refunded amount, the state and the store.
func (s *shopSession) export(name string, rows ...string) string {
	var text strings.Builder
	text.WriteString("order,customer,time,total,refunded,state,store\n")
	for _, row := range rows {
		fields := strings.Split(row, ",")
		text.WriteString(strings.Join(append(fields, []string{"0", "paid", ""}[len(fields)-4:]...), ",") + "\n")
	}
	s.write(name, text.String())
	s.write("books.yaml", booksMapping)
	return "import " + name + " --map books.yaml --yes"
}

// customerList writes a list of customers without dates, and returns the command that imports it.
func (s *shopSession) customerList(name string, rows ...string) string {
	s.write(name, "Email,First Name,Accepts Email Marketing\n"+strings.Join(rows, "\n")+"\n")
	return "import " + name + " --yes"
}

// shopify is like export for Shopify. A row has number, e-mail address, state and consent.
func (s *shopSession) shopify(name string, rows ...string) string {
	const rest = ",100,2026-03-01 10:00:00 +0000,1,Lamp,100\n"
	s.write(name, "Name,Email,Financial Status,Accepts Marketing,Total,Created at,Lineitem quantity,Lineitem name,Lineitem price\n"+strings.Join(rows, rest)+rest)
	return "import " + name + " --yes"
}

// imported runs an import that must end with an exit code, and returns its result.
func (s *shopSession) imported(code int, line string) (r ingest.ImportResult) {
	s.t.Helper()
	require.NoError(s.t, json.Unmarshal([]byte(s.expect(code, line+" -o json", nil)), &r))
	return r
}

// live publishes events, each given as customer, ID, time and kind.
func (s *shopSession) live(events ...[4]string) {
	s.t.Helper()
	var text strings.Builder
	for _, e := range events {
		fmt.Fprintf(&text, `{"customer_id":%q,"event_id":%q,"time":%q,%s}`+"\n", e[0], e[1], e[2], e[3])
	}
	s.write("live.ndjson", text.String())
	s.ok("publish live.ndjson --wait")
}

func purchase(amount string) string { return `"purchase":{"lines":[{"amount":"` + amount + `"}]}` }

func (s *shopSession) spends(customer, amount string) {
	s.t.Helper()
	s.ok("customer "+customer, `\s`+regexp.QuoteMeta(amount)+` USD spent`)
}

var importAgainCases = map[string]func(s *shopSession){
	"nothing is sent twice": func(s *shopSession) {
		line := s.export("a.csv", "1,ann,2026-03-01,10,4", "2,bob,2026-03-02,20,0,cancelled", "3,bob,"+time.Now().UTC().Format(time.DateOnly)+",30,0,expired")
		first, second := s.imported(0, line), s.imported(0, line)
		require.EqualValues(s.t, 3, first.Sent, "an unpaid order that the cluster lacks has no event")
		require.Zero(s.t, second.Sent)
		require.Equal(s.t, first.Closing, second.Closing)
		total := first.Closing.Total
		require.Equal(s.t, []string{"56.00", "6.00", "50.00", "0.00"}, []string{total.File, total.Counted, total.Skipped, total.Difference})
	},
	"states and refunds change": func(s *shopSession) {
		s.ok(s.export("a.csv", "1,ann,2026-03-01,10,1", "2,ann,2026-03-02,20,2", "3,ann,2026-03-03,40,4", "4,ann,2026-03-04,80,8", "5,ann,2026-03-05,160"))
		r := s.imported(0, s.export("b.csv", "1,ann,2026-03-01,10,3", "2,ann,2026-03-02,20,1", "3,ann,2026-03-03,40",
			"4,ann,2026-03-04,80,0,expired", "5,ann,2026-03-05,160,0,test"))
		s.spends("ann", "66.00")
		require.Equal(s.t, "66.00", r.Closing.Total.Counted)
		require.NotContains(s.t, s.ok("customer ann"), "held")
		s.ok("imports undo "+r.ID, `withdrawn from 1 customer`, `a\.csv\) also has`)
		s.spends("ann", "295.00")
		s.ok("imports", r.ID+` +undone .* b\.csv`, `done .* a\.csv +5 orders +295\.00`)
		s.fails("imports undo nothing", `there is no import "nothing"`)
	},
	"a newer version stays until it is overridden": func(s *shopSession) {
		s.live([4]string{"ann", "1", "2026-03-01T10:00:02Z", purchase("10")}, [4]string{"ann", "2", "2026-03-02T10:00:00Z", purchase("25")})
		line := s.export("a.csv", "1,ann,2026-03-01,10", "2,ann,2026-03-02,20")
		r := s.imported(cli.ExitFailed, line)
		require.EqualValues(s.t, 1, r.Comparison.Newer.Count, "order 1 only has a more exact time")
		require.Equal(s.t, []imports.Part{{Reason: "the cluster has a newer version", Amount: "-5.00"}}, r.Closing.Total.DifferenceBy)
		s.spends("ann", "35.00")
		s.ok(s.suggested(s.expect(cli.ExitFailed, line, nil), `import .*--as-of`))
		s.spends("ann", "30.00")
		require.Zero(s.t, s.imported(0, line).Sent, "the as-of is never lowered")
		s.live([4]string{"ann", "2", "2026-03-02T10:00:00Z", purchase("26")})
		s.fails(line, "newer version")
	},
	"an order moves with its refunds": func(s *shopSession) {
		first := s.export("a.csv", "1,old,2026-03-01 10:00,100,10", "2,bob,2026-03-02 10:00,5")
		s.ok(first)
		s.live([4]string{"old", "r1", "2026-03-20T10:00:00Z", `"refund":{"basket_id":"1","amount":"7"}`})
		r := s.imported(0, s.export("b.csv", "1,new,2026-03-01 10:00,100,10", "3,bob,2026-03-03 10:00,5", "2,bob,2026-03-02 10:00,5"))
		require.EqualValues(s.t, 1, r.Comparison.Moved.Count)
		s.spends("new", "83.00")
		s.fails(first, "newer version")
		s.hasOrders("bob 2026-03-02 5.00", "bob 2026-03-03 5.00", "new 2026-03-01 100.00")
		s.ok("imports undo " + r.ID)
		s.spends("old", "83.00")
		s.hasOrders("bob 2026-03-02 5.00", "old 2026-03-01 100.00")
	},
	"of equally new files, the last imported counts": func(s *shopSession) {
		a, b := s.export("a.csv", "1,ann,2026-03-01,10", "2,cy,2026-03-01,5"), s.export("b.csv", "1,bob,2026-03-01,10", "2,cy,2026-03-01,6")
		for range 2 {
			s.ok(a)
			s.hasOrders("ann 2026-03-01 10.00", "cy 2026-03-01 5.00")
			require.Zero(s.t, s.imported(0, a).Sent)
			s.ok(b)
			s.hasOrders("bob 2026-03-01 10.00", "cy 2026-03-01 6.00")
		}
	},
	"undoing an import keeps what a later one says": func(s *shopSession) {
		s.ok(s.export("a.csv", "1,old,2026-03-01,10,1", "2,bob,2026-03-01,20", "3,cy,2026-03-01,40,4"))
		rows := []string{"1,new,2026-03-01,10,1", "2,bob,2026-03-01,20,0,expired", "3,cy,2026-03-01,40"}
		middle := s.imported(0, s.export("b.csv", rows...))
		s.ok(s.export("c.csv", append(rows, "4,cy,2026-03-02,80")...))
		s.ok("imports undo " + middle.ID)
		s.hasOrders("cy 2026-03-01 40.00", "cy 2026-03-02 80.00", "new 2026-03-01 10.00")
		s.spends("cy", "120.00")
	},
	"orders without numbers do not move": func(s *shopSession) {
		s.write("m.yaml", "columns: {customer: customer, time: day, total: total}\n")
		for _, customer := range []string{"ann", "bob"} {
			s.write("a.csv", "customer,day,total\n"+customer+",2026-03-01,9.99\n")
			s.ok("import a.csv --yes --map m.yaml")
		}
		s.hasOrders("ann 2026-03-01 9.99", "bob 2026-03-01 9.99")
	},
	"an overlap counts once when numbers start again": func(s *shopSession) {
		s.ok(s.export("a.csv", "1,ann,2025-01-01,10,0,paid,north", "2,ann,2025-12-31,20,2,paid,north"))
		line := s.export("b.csv", "2,ann,2025-12-31,20,2,paid,north", "1,ann,2026-01-01,40,0,paid,north")
		s.write("books.yaml", booksMapping+"numbers: per store and day\n")
		s.ok(line)
		s.spends("ann", "68.00")
	},
	"merged IDs are one customer": func(s *shopSession) {
		s.ok(s.export("a.csv", "1,guest:7,2026-03-01,10"))
		s.live([4]string{"guest:7", "i", "2026-03-02T10:00:00Z", `"identify":{"known_as":"ann"}`})
		for _, customer := range []string{"ann", "guest:7"} {
			r := s.imported(0, s.export("b.csv", "1,"+customer+",2026-03-01,10", "2,"+customer+",2026-03-03,20"))
			require.Zero(s.t, r.Comparison.Moved.Count)
			require.Equal(s.t, "30.00", r.Closing.Total.Counted)
		}
		s.spends("ann", "30.00")
	},
	"a known number on another day is a doubt": func(s *shopSession) {
		s.ok(s.export("a.csv", "1,ann,2025-03-01,10", "2,bob,2025-03-01,20"))
		line := s.export("restart.csv", "1,ann,2026-03-01,40", "2,cy,2026-03-01,80")
		require.NoError(s.t, os.WriteFile("restart-mapping.yaml", []byte("mine"), 0o600))
		s.fails(line, `2 order numbers of the files on another day`, `120\.00`, `--map restart-mapping-2\.yaml --yes`)
		s.hasOrders("ann 2025-03-01 10.00", "bob 2025-03-01 20.00")
		text, err := os.ReadFile("restart-mapping-2.yaml")
		require.NoError(s.t, err)
		answer := func(reading string) string {
			s.write("answer.yaml", regexp.MustCompile(`(?m)choose:( null)?$`).ReplaceAllString(string(text), "choose: "+reading))
			return s.imported(0, "import restart.csv --yes --map answer.yaml").ID
		}
		id := answer("1")
		s.hasOrders("ann 2025-03-01 10.00", "ann 2026-03-01 40.00", "bob 2025-03-01 20.00", "cy 2026-03-01 80.00")
		s.ok("imports undo " + id)
		answer("2")
		s.hasOrders("ann 2026-03-01 40.00", "cy 2026-03-01 80.00")
	},
	"a corrected mapping leaves nothing behind": func(s *shopSession) {
		s.ok(s.export("a.csv", "7,clerk,2026-01-01,1", "1,old,2026-03-04,10"))
		s.write("b.csv", "no,till,buyer,seller,day,total,yes,other\n1,7,ann,clerk,04/03/2026,10,yes,yes\n2,8,bob,clerk,05/03/2026,20,no,yes\n")
		s.write("wrong.yaml", "columns: {order: till, customer: seller, time: day, total: total}\ndates: month first\nnumbers: unique\nconsent: {email: other}\n")
		s.write("right.yaml", "columns: {order: no, customer: buyer, time: day, total: total}\ndates: day first\nconsent: {email: 'yes'}\n")
		s.ok("import b.csv --yes --map wrong.yaml")
		s.ok("import b.csv --yes --map right.yaml", `replaces`)
		s.hasOrders("ann 2026-03-04 10.00", "bob 2026-03-05 20.00", "clerk 2026-01-01 1.00")
		require.NotContains(s.t, s.ok(`audiences test 'consent("email")'`, `\bann\b`), "clerk")
	},
	"missing orders are of the files' days and stores": func(s *shopSession) {
		rows := []string{"1,ann,2026-03-01,10,0,paid,north", "5,ann,2026-03-03,10,0,paid,north", "4,cy,2026-03-02,80,0,paid,south", "6,cy,2026-03-04,5,0,paid,north"}
		for n := range 7 {
			rows = append(rows, fmt.Sprintf("2%d,bob,2026-03-02,20,5,paid,north", n))
		}
		s.ok(s.export("a.csv", rows...))
		r := s.imported(0, s.export("north.csv", rows[:2]...))
		require.Equal(s.t, []imports.Part{{Reason: "in the cluster, but not in the files", Amount: "-105.00"}}, r.Closing.Total.DifferenceBy)
		list, err := os.ReadFile(r.DifferencesFile)
		require.NoError(s.t, err)
		require.Equal(s.t, 7, strings.Count(string(list), "missing,"))
		s.ok(strings.TrimPrefix(r.WithdrawCommand, "footfall "))
		s.hasOrders("ann 2026-03-01 10.00", "ann 2026-03-03 10.00", "cy 2026-03-02 80.00", "cy 2026-03-04 5.00")
	},
	"differences are named": func(s *shopSession) {
		s.ok(s.export("a.csv", "1,ann,2026-03-01,10", "2,bob,2026-03-01,20"))
		s.ok("erase ann")
		s.live([4]string{"bob", "r", "2026-03-01T10:00:00Z", `"refund":{"basket_id":"2","amount":"3"}`})
		r := s.imported(0, s.export("b.csv", "1,ann,2026-03-01,10", "2,bob,2026-03-01,20", "3,cy,2026-03-02,40,45"))
		require.Equal(s.t, imports.Balance{
			Month: "2026-03", File: "25.00", Counted: "17.00", Orders: 2, Sales: "60.00", Refunds: "-43.00", Skipped: "0.00", Held: "-5.00", Difference: "13.00",
			SkippedBy:    []imports.Part{},
			DifferenceBy: []imports.Part{{Reason: "refunds that came live or with another import", Amount: "3.00"}, {Reason: "the customer was erased", Amount: "10.00"}},
		}, r.Closing.Months[0])
	},
	"orders ahead of a driven clock are named": func(s *shopSession) {
		s.addr, _ = clitest.StartNode(s.t, s.t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_DRIVEN, 2)
		c, err := client.Dial(s.addr, client.Options{})
		require.NoError(s.t, err)
		defer func() { require.NoError(s.t, c.Close()) }()
		_, err = c.Tick(s.t.Context(), &footfallv1.TickRequest{Date: "2026-03-01"})
		require.NoError(s.t, err)
		s.ok(s.export("a.csv", "1,ann,2026-03-01,10", "2,ann,2026-06-01,20"), `other \(1\): 20\.00, dated ahead of the cluster's clock`)
	},
	"a table of customers is as new as its first import": func(s *shopSession) {
		s.write("a.csv", "customer_id,email,city\nann,ann@example.com,Rome\n")
		s.write("b.csv", "customer_id,email,city\nann,ann@example.com,Oslo\n")
		s.ok("import a.csv --yes --kind customers")
		s.ok("import b.csv --yes --kind customers")
		s.ok("import a.csv --yes --kind customers", "nothing has changed")
		s.ok("customer ann", "Oslo")
		s.ok("import a.csv --yes --kind customers --as-of now")
		s.ok("customer ann", "Rome")
	},
	"line items fill the catalogue": func(s *shopSession) {
		s.write("products.csv", "product_id,name\nmug,Large mug\n")
		s.ok("import products.csv --yes")
		s.write("a.csv", "order,customer,day,sku,name,brand,amount\n1,ann,2026-03-01,mug,Mug,Acme,5\n1,ann,2026-03-01,pot,Pot,Acme,9\n")
		s.write("m.yaml", "columns: {order: order, customer: customer, time: day, product: sku, product_name: name, brand: brand, amount: amount}\n")
		s.ok("import a.csv --yes --map m.yaml", `2 products: 1 new, 1 changed`)
		s.ok("products", `mug +Large mug.*Acme`, `pot +Pot.*Acme`)
	},
	"live orders are found by their basket_id": func(s *shopSession) {
		order := func(number, amount string) [4]string {
			return [4]string{"ann", "event-" + number, "2026-03-01T10:00:00Z", `"purchase":{"basket_id":"` + number + `","lines":[{"amount":"` + amount + `"}]}`}
		}
		s.live(order("1", "10"), order("2", "20"), order("3", "40"), order("4", "80"), order("5", "160"),
			[4]string{"ann", "r", "2026-03-02T10:00:00Z", `"refund":{"basket_id":"5","amount":"7"}`})
		rows := []string{"1,ann,2026-03-01,10,1", "2,ann,2026-03-01,22", "3,ann,2026-03-01,40,0,cancelled", "4,ann,2026-03-01,80,0,expired", "5,bob,2026-03-01,160"}
		line := s.export("a.csv", rows...)
		r := s.imported(0, line+" --as-of now")
		s.hasOrders("ann 2026-03-01 10.00", "ann 2026-03-01 22.00", "bob 2026-03-01 160.00")
		s.spends("ann", "31.00")
		s.spends("bob", "153.00")
		require.Zero(s.t, r.Comparison.Missing.Count)
		require.Zero(s.t, s.imported(0, line).Sent)
		s.fails(s.export("older.csv", "3,ann,2026-03-01,40"), "newer version")
		s.spends("ann", "31.00")
		s.ok("imports undo " + r.ID)
		s.spends("ann", "303.00")
	},
	"live orders are also found by their event_id": func(s *shopSession) {
		s.live([4]string{"ann", "1", "2026-03-01T10:00:00Z", `"purchase":{"basket_id":"cart-7","lines":[{"amount":"10"}]}`})
		s.ok(s.export("a.csv", "1,bob,2026-03-01,10") + " --as-of now")
		s.hasOrders("bob 2026-03-01 10.00")
	},
	"a live refund follows its order to a new number": func(s *shopSession) {
		s.ok(s.export("a.csv", "2,ann,2025-12-31,20,0,paid,north"))
		s.live([4]string{"ann", "r", "2026-01-05T10:00:00Z", `"refund":{"basket_id":"2","amount":"7"}`})
		line := s.export("b.csv", "2,ann,2025-12-31,20,0,paid,north", "2,bob,2026-01-01,40,0,paid,south")
		s.write("books.yaml", booksMapping+"numbers: per store\n")
		r := s.imported(0, line)
		s.spends("ann", "13.00")
		require.Zero(s.t, s.imported(0, line).Sent)
		s.ok("imports undo " + r.ID)
		s.spends("ann", "13.00")
	},
	"an empty cancelled receipt of another till withdraws nothing": func(s *shopSession) {
		s.ok(s.export("till1.csv", "1,ann,2026-03-01,10"))
		s.ok(s.export("till2.csv", "1,bob,2026-03-01,0,0,cancelled", "2,bob,2026-03-01,5"))
		s.hasOrders("ann 2026-03-01 10.00", "bob 2026-03-01 5.00")
	},
	"an older export warns of orders that a newer one lacks": func(s *shopSession) {
		newer := s.export("newer.csv", "0,bob,2026-03-01,5", "1,ann,2026-03-02,40,0,expired", "2,bob,2026-03-09,5")
		require.NotContains(s.t, s.ok(newer), "newer import")
		s.ok(s.export("older.csv", "9,cy,2026-02-01,1", "0,bob,2026-03-01,5", "1,ann,2026-03-02,40"), `(?s)1 order \(40\.00\).*newer\s+import.*newer\.csv`)
		s.ok(newer)
		s.hasOrders("bob 2026-03-01 5.00", "bob 2026-03-09 5.00", "cy 2026-02-01 1.00")
	},
	"a newer export corrects attributes and consent": func(s *shopSession) {
		s.write("m.yaml", "columns: {order: order, customer: customer, time: day, total: total}\nattributes: {city: city}\nconsent: {email: mails}\n")
		for _, values := range [][2]string{{"Zug", "no"}, {"Bern", "yes"}} {
			s.write("a.csv", "order,customer,day,total,city,mails\n1,ann,2026-03-01,10,"+values[0]+","+values[1]+"\n")
			s.ok("import a.csv --yes --map m.yaml")
			s.ok("customer ann", values[0])
		}
		s.ok(`audiences test 'consent("email")'`, `\bann\b`)
	},
	"an erased customer does not return after an undo": func(s *shopSession) {
		s.write("a.csv", "customer_id,email,city\nann,ann@example.com,Rome\nbob,bob@example.com,Oslo\n")
		r := s.imported(0, "import a.csv --yes --kind customers")
		s.ok("erase ann")
		for range 2 {
			s.ok("imports undo " + r.ID)
			s.ok("import a.csv --yes --kind customers")
		}
		s.ok("customer bob", "Oslo")
		s.fails("customer ann")
	},
	"a damaged file withdraws nothing": func(s *shopSession) {
		var rows []string
		for n := range 5000 {
			rows = append(rows, fmt.Sprintf("%d,c%d,2026-03-01,%d", n, n%7, 1+n))
		}
		s.ok(s.export("a.csv", rows[len(rows)-1]))
		s.export("b.csv", rows...)
		text, err := os.ReadFile(filepath.Join(s.dir, "b.csv"))
		require.NoError(s.t, err)
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, err = w.Write(text)
		require.NoError(s.t, errors.Join(err, w.Close()))
		s.write("b.csv.gz", packed.String()[:packed.Len()*3/4])
		s.fails("import b.csv.gz --map books.yaml --withdraw-missing --yes", "is damaged, so it cannot show")
		s.hasOrders("c1 2026-03-01 5000.00")
	},
	"a list does not bring an erased customer back": func(s *shopSession) {
		s.ok(s.customerList("a.csv", "b@x.com,Bo,yes"))
		s.ok("erase b@x.com", `uploads`)
		out := s.ok(s.customerList("b.csv", "b@x.com,Bo,yes", "d@x.com,Di,no"), `2 events refused: the customer was erased`)
		require.NotRegexp(s.t, `(?i)\borders?\b`, out)
		s.fails("customer b@x.com")
		s.ok("customer d@x.com", "Di")
		later := time.Now().UTC().Add(time.Minute).Format(time.RFC3339)
		r := s.imported(0, s.export("orders.csv", "1,b@x.com,2026-03-01,10", "2,b@x.com,"+later+",20"))
		require.Equal(s.t, []int64{1, 1}, []int64{r.Comparison.New, r.Comparison.Erased})
		s.ok(s.customerList("c.csv", "b@x.com,Bob,yes"))
		s.ok("customer b@x.com", "Bob")
	},
	"an opt-out outranks an earlier list, but no dated consent": func(s *shopSession) {
		agree := func(want ...string) {
			s.t.Helper()
			for _, rule := range []string{`consent("email")`, `attributes.accepts_marketing == "yes"`} {
				got := regexp.MustCompile(`\w@x\.com`).FindAllString(s.ok("audiences test '"+rule+"'"), -1)
				require.ElementsMatch(s.t, want, got, rule)
			}
		}
		s.ok(s.shopify("a.csv", "#1,a@x.com,paid,yes", "#2,b@x.com,paid,yes"))
		s.ok(s.customerList("list.csv", "b@x.com,Bo,yes"))
		line := s.shopify("b.csv", "#1,a@x.com,paid,no", "#2,b@x.com,paid,no", "#3,c@x.com,paid,yes")
		r := s.imported(0, line)
		require.Regexp(s.t, `withdraw 1 consent .*b@x\.com`, strings.Join(r.Notes, " "))
		agree("c@x.com")
		s.ok("imports undo " + r.ID)
		agree("a@x.com", "b@x.com")
		s.ok(line)
		s.ok(s.customerList("later.csv", "b@x.com,Bo,yes", "c@x.com,Cy,no"))
		agree("b@x.com")
		s.live([4]string{"a@x.com", "c", "2026-04-01T10:00:00Z", `"consent":{"purpose":"email","granted":true}`})
		s.ok(line, `No effect: 2 opt-outs .*a@x\.com, b@x\.com`)
	},
	"a known number of another customer and amount is a doubt": func(s *shopSession) {
		first := s.imported(0, s.export("net.csv", "1,Ann,2026-03-01,100"))
		line := s.export("gross.csv", "1,ann,2026-03-01,120", "2,bob,2026-03-02,5")
		s.fails(line, `1 order number of the files for another customer`, `Import `+first.ID+` \(net\.csv\)`)
		s.write("books.yaml", booksMapping+"numbers: per day\n")
		r := s.imported(0, line)
		s.hasOrders("Ann 2026-03-01 100.00", "ann 2026-03-01 120.00", "bob 2026-03-02 5.00")
		s.ok("imports undo " + r.ID)
		s.write("books.yaml", booksMapping+"numbers: unique\n")
		require.Empty(s.t, s.imported(0, line).Notes)
		s.hasOrders("ann 2026-03-01 120.00", "bob 2026-03-02 5.00")
	},
	"a move names what stays under the previous ID": func(s *shopSession) {
		s.ok(s.export("a.csv", "1,old,2026-02-01,10", "2,old,2026-03-01,20"))
		s.ok(s.export("b.csv", "2,new,2026-03-01,20"), `old to new\. If both IDs are one person, merge`)
	},
	"files without sales say why": func(s *shopSession) {
		s.fails(s.shopify("a.csv", "#1,a@x.com,pending,yes"), `no orders that can be imported: .*pending`)
		s.ok(s.shopify("b.csv", "#1,a@x.com,pending,no"), `no orders that count as sales: .*pending`)
		s.fails(s.shopify("c.csv", "#1,,paid,no"), `guests: true`)
	},
	"random exports, and their undo": testRandomExports,
}

func TestImportAgain(t *testing.T) {
	t.Chdir(t.TempDir()) // for the files that the commands write
	// The commands mostly wait for the node, so more cases run at once than t.Parallel would allow.
	var cases sync.WaitGroup
	for name, run := range importAgainCases {
		cases.Go(func() { t.Run(name, func(t *testing.T) { run(&shopSession{t: t, dir: t.TempDir()}) }) })
	}
	cases.Wait()
}

// testRandomExports changes a shop's orders at random. After each export the cluster has the shop's
// orders, and each undo brings back the state before.
func testRandomExports(s *shopSession) {
	seed := uint64(time.Now().UnixNano())
	s.t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	type order struct {
		customer, state string
		total, refunded int
	}
	shop := map[int]*order{}
	day := func(number int) string {
		return time.Date(2026, 1, 1+number, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	}
	spend := func() map[string]string {
		var list struct{ Customers []map[string]any }
		require.NoError(s.t, json.Unmarshal([]byte(s.ok("customers -o json")), &list))
		all := map[string]string{}
		for _, c := range list.Customers {
			if c["spend"] != "0.00" {
				all[fmt.Sprint(c["customer_id"])] = fmt.Sprint(c["spend"])
			}
		}
		return all
	}
	var ids []string
	states := []map[string]string{{}}
	for round := range local.Size(4, 30) {
		for number := range 12 {
			o := shop[number]
			switch change := random.IntN(6); {
			case o == nil:
				shop[number] = &order{fmt.Sprint("c", random.IntN(5)), "paid", 50 + random.IntN(50), 0}
			case change == 0:
				o.customer = fmt.Sprint("c", random.IntN(5))
			case change == 1:
				o.state = []string{"paid", "paid", "cancelled", "expired", "test"}[random.IntN(5)]
			case change == 2:
				o.total = 50 + random.IntN(50)
			case change == 3:
				o.refunded = max(0, random.IntN(60)-20)
			case change == 4 && number%11 != 0:
				delete(shop, number)
			}
		}
		rows, sums := []string{fmt.Sprintf("x,other,%s,%d", day(0), round+1)}, map[string]int64{"other": int64(round + 1)}
		for _, number := range slices.Sorted(maps.Keys(shop)) {
			o := shop[number]
			rows = append(rows, fmt.Sprintf("%d,%s,%s,%d,%d,%s", number, o.customer, day(number), o.total, o.refunded, o.state))
			if o.state == "paid" {
				sums[o.customer] += int64(o.total - o.refunded)
			}
		}
		want := map[string]string{}
		for customer, sum := range sums {
			want[customer] = messages.FormatMoney(sum * 10_000)
		}
		line := s.export(fmt.Sprintf("round%d.csv", round), rows...) + " --withdraw-missing --skipped " + filepath.Join(s.dir, "skipped.csv")
		r := s.imported(0, line)
		require.Equal(s.t, want, spend())
		require.Equal(s.t, []string{"0.00", "0.00"}, []string{r.Closing.Total.Held, r.Closing.Total.Difference})
		require.Zero(s.t, s.imported(0, line).Sent)
		ids, states = append(ids, r.ID), append(states, want)
	}
	for n, id := range slices.Backward(ids) {
		s.ok("imports undo " + id)
		require.Equal(s.t, states[n], spend())
	}
}
