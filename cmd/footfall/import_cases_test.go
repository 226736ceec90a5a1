package main

import (
	"bytes"
	"encoding/json"
	"fmt"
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
	"footfall/cmd/footfall/root"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// importCases are small files that are easy to import wrongly. Each runs against a new node, with
// the files in the directory of testdata/imports that has its name.
var importCases = map[string]func(s *shopSession){
	"address-changed": func(s *shopSession) {
		s.ok("import first.csv --yes")
		s.ok("import second.csv --yes")
		s.hasOrders("ann@example.com 2026-03-02 50.00", "ann@example.com 2026-04-02 30.00")
	},
	"address-in-capitals": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.ok("customer Ann@example.com", `50\.00 USD spent`)
		s.ok("publish live.ndjson --wait")
		s.hasOrders("ann@example.com 2026-03-02 50.00")
	},
	"cash-on-delivery": func(s *shopSession) {
		s.ok("import orders.csv --yes", `170\.00`, `(?m)^.*(pending|unpaid).*90\.00|90\.00.*(pending|unpaid)`)
		s.hasOrders("ann@example.com 2026-03-02 50.00", "bob@example.com 2026-04-02 70.00",
			"cy@example.com 2026-03-02 20.00", "cy@example.com 2026-04-03 30.00")
	},
	"credit-note-for-two-orders": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.ok("customer ann", `\b20\.00 USD spent`)
		s.write("large.csv", "order_id,customer_id,date,sku,quantity,unit_price\n4,bob,2026-04-02,mug,1,10.00\nC5,bob,2026-04-10,pot,-7,11.00\n")
		s.ok("import large.csv --yes", `(?is)\bheld\b.*(67|77)\.00`)
	},
	"date-in-a-rule": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.fails(`audiences test 'first_shopping_day >= "03/01/2026"'`, `03/01/2026`, `\d{4}-\d\d-\d\d`)
		s.ok(`audiences test 'first_shopping_day >= "2026-03-01"'`, `1 of 2 customers`, `\bbob\b`)
	},
	"discount-is-a-rate": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.ok("customer ann", `150\.00 USD spent, 50\.00 saved`)
		s.ok("customer bob", `120\.00 USD spent, 10\.00 saved`)
	},
	"failed-then-paid": func(s *shopSession) {
		s.ok("import first.csv --yes")
		s.hasOrders("bob 2026-03-02 10.00")
		s.ok("import second.csv --yes")
		s.hasOrders("ann 2026-03-02 40.00", "bob 2026-03-02 10.00")
	},
	"files-overlap-in-one-command": func(s *shopSession) {
		s.ok("import first.csv second.csv --yes")
		s.hasOrders("ann 2026-03-02 10.00", "ann 2026-03-31 20.00", "ann 2026-04-05 5.00")
		s.write("twice.csv", "order_id,customer_id,date,sku,quantity,unit_price\n4,bob,2026-05-02,mug,1,10.00\n4,bob,2026-05-02,mug,1,10.00\n")
		s.ok("import twice.csv --yes")
		s.ok("customer bob", `\b20\.00 USD spent`)
	},
	"freight-as-amount": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.hasOrders("ann 2026-03-02 109.00", "ann 2026-03-09 57.00", "bob 2026-03-10 56.00")
	},
	"guests-are-customer-0": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.ok("customer ann@example.com", `\b30\.00 USD spent`)
		s.ok("customer cy@example.com", `\b40\.00 USD spent`)
		require.Regexp(s.t, `^(7 2026-03-04 30.00,)?ann@\S+ 2026-03-02 10.00,ann@\S+ 2026-03-03 20.00,(bob@\S+ 2026-03-04 30.00,)?cy@\S+ 2026-03-03 40.00$`,
			strings.Join(s.orders(), ","))
		require.Len(s.t, s.orders(), 4)
	},
	"lines-without-a-date": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.hasOrders("ann@example.com 2026-03-24 55.00")
		s.ok("customer ann@example.com --orders", `(?m)^101 `, `T1.* 20\.00`, `T2.* 30\.00`)
	},
	"marketing-consent": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.ok(`audiences test 'attributes.accepts_marketing == "yes"'`, `1 of 2 customers`, `ann@example\.com`)
	},
	"notes-as-order-number": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.hasOrders("ann@example.com 2026-03-02 10.00", "ann@example.com 2026-04-02 20.00", "bob@example.com 2026-04-03 30.00")
	},
	"numbers-start-again": func(s *shopSession) {
		if r := s.run("import orders.csv --yes"); r.code != cli.ExitOK {
			require.Regexp(s.t, `\b17\b`, r.out+r.err)
			s.hasOrders()
			s.write("mapping.yaml", "columns: {order: order_id, customer: customer_id, time: date, total: total}\nnumbers: per day\n")
			s.ok("import orders.csv --yes --map mapping.yaml")
		}
		s.hasOrders("ann 2025-03-02 40.00", "ann 2026-03-09 25.00", "bob 2026-03-09 10.00")
	},
	"order-deleted-in-the-shop": func(s *shopSession) {
		s.ok("import first.csv --yes")
		out := s.ok("import second.csv --yes", `500\.00`)
		s.hasOrders("ann 2026-03-01 10.00", "ann 2026-03-02 500.00", "ann 2026-03-03 10.00")
		s.ok(s.suggested(out, `import .*--withdraw`))
		s.hasOrders("ann 2026-03-01 10.00", "ann 2026-03-03 10.00")
	},
	"order-discount-in-trends": func(s *shopSession) {
		s.startReportingNode()
		s.ok("import orders.csv --yes")
		require.Equal(s.t, []string{"all", "Acme"}, s.column("report trends --date 2026-03-02", "department"))
		require.Equal(s.t, []string{"80.00", "80.00"}, s.column("report trends --date 2026-03-02", "spend"))
	},
	"report-right-after-import": func(s *shopSession) {
		s.startReportingNode()
		s.ok("import orders.csv --yes")
		for name, want := range map[string]string{"customers": "5.00", "spend": "100.00"} {
			var sum int64
			for _, v := range s.column("report rfm --date 2026-03-10", name) {
				n, err := messages.ParseMoney(v)
				require.NoError(s.t, err)
				sum += n
			}
			require.Equal(s.t, want, messages.FormatMoney(sum), name)
		}
	},
	"shopify-discount-twice": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.ok("customer ann@example.com", `80\.00 USD spent, 20\.00 saved`)
		s.ok("customer bob@example.com", `45\.00 USD spent, 5\.00 saved`)
	},
	"tax-as-total": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.hasOrders("ann 2026-03-02 108.00", "bob 2026-03-03 54.00")
		s.ok("customer ann --orders", `tax +8\.00`)
	},
	"test-orders": func(s *shopSession) {
		s.ok("import orders.csv --yes", `(?m)^.*test.*999\.00|999\.00.*test`)
		s.hasOrders("ann 2026-03-02 30.00")
	},
	"time-column-not-found": func(s *shopSession) {
		// Two of the files have an order 1, so each gets its own cluster.
		for file, want := range map[string]string{
			"payments.csv": "ann 2026-03-02 15.00", "capitals.csv": "bob 2026-03-24 20.00", "weekday.csv": "cy 2026-03-02 30.00",
		} {
			s.addr = ""
			s.ok("import " + file + " --yes")
			s.hasOrders(want)
		}
	},
	"two-currencies": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.hasOrders("ann 2026-03-02 10.00", "ann 2026-04-02 110.00", "ann 2026-04-03 10.00")
	},
	"views-as-orders": func(s *shopSession) {
		s.ok("import orders.csv --yes")
		s.hasOrders("ann 2026-03-02 12.00")
		s.ok("customer ann -o json", `"page_views": "?1\b`, `"cart_adds": "?1\b`)
	},
	"wrong-import-stays": func(s *shopSession) {
		s.ok("import orders.csv --yes --map wrong.yaml")
		s.ok("customer ann", `\b12\.00 USD spent`)
		s.ok("import orders.csv --yes --map right.yaml")
		s.ok("customer ann", `\b600\.00 USD spent`)
		require.Len(s.t, s.orders(), 12)
	},
	"zip": func(s *shopSession) {
		s.ok("import orders.zip --yes")
		s.hasOrders("ann@example.com 2026-03-02 50.00")
	},
}

func TestImportCases(t *testing.T) {
	source := filepath.Join("testdata", "imports")
	entries, err := os.ReadDir(source)
	require.NoError(t, err)
	require.Len(t, entries, len(importCases), "each directory needs a case")
	nodeBinary := local.Binary(t, "footfall-node")
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(source)))
	t.Chdir(dir) // for the files that the commands write

	// The commands mostly wait for the node, so more cases run at once than t.Parallel would allow.
	var cases sync.WaitGroup
	for name, run := range importCases {
		cases.Go(func() { t.Run(name, func(t *testing.T) { run(&shopSession{t: t, dir: name, nodeBinary: nodeBinary}) }) })
	}
	cases.Wait()
}

// shopSession runs commands against a new node that counts USD in UTC.
type shopSession struct {
	t *testing.T
	// dir has the files that the commands name.
	dir, nodeBinary string
	// addr is the node's address. Without one, the next command starts a node in this process.
	addr string
}

// startReportingNode starts the built node, which links the SQL engine of reports.
func (s *shopSession) startReportingNode() {
	n := local.TestNode(s.t, local.NodeOptions{
		Name: "n1", Settings: map[string]string{"node.roles": "shards", "warehouse.url": "auto"},
		Command: func(file string) local.Command {
			return local.Command{Path: s.nodeBinary, Args: []string{"--config", file}, Dir: s.t.TempDir()}
		},
	})
	require.NoError(s.t, n.Start(s.t.Context()))
	s.addr = n.GRPC
}

// run runs a command line, in which single quotes enclose an argument with spaces.
func (s *shopSession) run(line string) result {
	args := regexp.MustCompile(`'[^']*'|\S+`).FindAllString(line, -1)
	for i := range args {
		args[i] = strings.Trim(args[i], "'")
		if _, err := os.Stat(filepath.Join(s.dir, args[i])); err == nil {
			args[i] = filepath.Join(s.dir, args[i])
		}
	}
	if s.addr == "" {
		s.addr, _ = clitest.StartNode(s.t, s.t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_WALL, 2)
	}
	var out, errs bytes.Buffer
	app := cli.New(strings.NewReader(""), &out, &errs, func(string) string { return "" })
	code := root.Run(s.t.Context(), app, append(args, "--node", s.addr))
	return result{code, out.String(), errs.String()}
}

// ok runs a command that must succeed, and returns its output, which must match the patterns.
func (s *shopSession) ok(line string, patterns ...string) string {
	s.t.Helper()
	return s.expect(cli.ExitOK, line, patterns)
}

// fails is like ok for a command that must fail.
func (s *shopSession) fails(line string, patterns ...string) {
	s.t.Helper()
	s.expect(cli.ExitFailed, line, patterns)
}

func (s *shopSession) expect(code int, line string, patterns []string) string {
	s.t.Helper()
	r := s.run(line)
	s.t.Logf("footfall %s\n%s%s", line, r.out, r.err)
	require.Equal(s.t, code, r.code, "the exit code of %s", line)
	for _, p := range patterns {
		if !regexp.MustCompile(p).MatchString(r.out + r.err) {
			s.t.Fatalf("the output of %s does not match %s", line, p)
		}
	}
	return r.out
}

// suggested returns the arguments of the command in an output that begins with a pattern.
func (s *shopSession) suggested(out, pattern string) string {
	s.t.Helper()
	m := regexp.MustCompile(`footfall (` + pattern + `[^'\n]*)`).FindStringSubmatch(out)
	require.NotNil(s.t, m, "the output suggests no command %s", pattern)
	return m[1]
}

func (s *shopSession) write(name, text string) {
	require.NoError(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

// column returns the values of a report's column.
func (s *shopSession) column(line, name string) (values []string) {
	s.t.Helper()
	var report struct{ Rows []map[string]any }
	require.NoError(s.t, json.Unmarshal([]byte(s.ok(line+" -o json")), &report))
	for _, row := range report.Rows {
		values = append(values, fmt.Sprint(row[name]))
	}
	return values
}

// orders returns customer, day and amount of all orders that count, sorted.
func (s *shopSession) orders() (all []string) {
	s.t.Helper()
	c, err := client.Dial(s.addr, client.Options{})
	require.NoError(s.t, err)
	defer func() { require.NoError(s.t, c.Conn.Close()) }()
	list, err := c.ListCustomers(s.t.Context(), &footfallv1.ListCustomersRequest{Guests: true, Limit: 100})
	require.NoError(s.t, err)
	for _, customer := range list.GetCustomers() {
		page, err := c.ListOrders(s.t.Context(), &footfallv1.ListOrdersRequest{CustomerId: customer.GetCustomerId()})
		require.NoError(s.t, err)
		for _, o := range page.GetOrders() {
			if o.GetCounts() {
				all = append(all, fmt.Sprint(customer.GetCustomerId(), " ", o.GetTime().AsTime().Format(time.DateOnly), " ", o.GetAmount()))
			}
		}
	}
	slices.Sort(all)
	return all
}

func (s *shopSession) hasOrders(want ...string) {
	s.t.Helper()
	require.Equal(s.t, want, s.orders())
}
