package console_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/datasets"
	"footfall/internal/datasets/datasetstest"
	"footfall/messages"
)

// taskShop is a running shop with the test's own copy of its sales, from which the right answers
// are computed.
type taskShop struct {
	url      string
	calendar *behavior.Calendar
	// sales is ordered by time. The demo's has the next hours, too.
	sales []sale
	// losingStore is the store that was made to lose customers; empty if there is none.
	losingStore string
	// campaign is the title of a campaign that worked; empty if there is none.
	campaign string
}

// sale is a line item. Its amount is in ten-thousandths.
type sale struct {
	customer, store, product, department string
	time                                 time.Time
	day                                  int32
	amount                               int64
}

// startDemo runs 'footfall demo' from the built binaries.
func startDemo(t *testing.T) *taskShop {
	t.Helper()
	local.Binary(t, "footfall-node")
	ports, err := local.ReservePorts(2)
	require.NoError(t, err)
	t.Cleanup(ports.Release)
	address, options, log := local.Address(ports.Next()), datasetstest.Options(t), filepath.Join(t.TempDir(), "demo.log")
	datasetstest.Open(t, "completejourney") // downloads the data if necessary
	p, err := local.StartProcess(local.Command{
		Title: "the demo", Path: local.Binary(t, "footfall"), Args: []string{"demo", "--data", t.TempDir(), "--output", "json"},
		Env: append(os.Environ(), "FOOTFALL_HTTP_LISTEN="+address, "FOOTFALL_GRPC_LISTEN="+local.Address(ports.Next()), "FOOTFALL_CACHE="+options.Cache),
		Dir: local.Checkout(t), Log: log, OrphanSignal: syscall.SIGTERM,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Stop(context.WithoutCancel(t.Context()), syscall.SIGINT)) })
	ctx, stop := p.Watch(t.Context())
	defer stop(nil)
	var firstDay [][]byte
	require.NoError(t, local.Await(ctx, func(context.Context) error {
		output, _ := os.ReadFile(log) // it may not exist yet
		if firstDay = regexp.MustCompile(`"first_day":\s*"(.+?)"`).FindSubmatch(output); firstDay == nil {
			return fmt.Errorf("the demo has not printed its summary: %s", output)
		}
		return nil
	}))

	shift := parseDate(t, string(firstDay[1])) - parseDate(t, "2017-01-01")
	options.ShiftDays = int(shift)
	data, err := datasets.Open(t.Context(), "completejourney", options)
	require.NoError(t, err)
	s := &taskShop{url: "http://" + address, calendar: behavior.NewCalendar(data.Location), campaign: "Coupon (simulated effect)"}
	for ev, err := range data.Endless(t.Context(), parseDate(t, "2017-11-13")+shift, 5) {
		require.NoError(t, err)
		at := ev.GetTime().AsTime()
		if time.Until(at) > 2*time.Hour {
			break
		}
		for _, line := range ev.GetPurchase().GetLines() {
			amount, err := messages.ParseMoney(line.GetAmount())
			require.NoError(t, err)
			s.sales = append(s.sales, sale{ev.GetCustomerId(), ev.GetPurchase().GetStoreId(), line.GetProductId(), line.GetDepartment(), at, s.calendar.DayOf(at), amount})
		}
	}
	return s
}

// startOutdoorShop imports three years of a shop whose customers buy a few times a year, through
// the console. Many have left. Camping has sold little for four weeks, and the store Harbour for
// a year.
func startOutdoorShop(t *testing.T) *taskShop {
	t.Helper()
	products := []struct {
		name, department string
		price            int64
	}{
		{"Dome tent", "Camping", 240},
		{"Sleeping bag", "Camping", 120},
		{"Gas stove", "Camping", 55},
		{"Rain jacket", "Clothing", 140},
		{"Wool socks", "Clothing", 15},
		{"Fleece “Föhn”", "Clothing", 60},
		{"Trail shoes", "Footwear", 110},
		{"Boot wax", "Footwear", 8},
		{"Climbing rope", "Climbing", 150},
		{"Chalk bag", "Climbing", 18},
	}
	s := &taskShop{url: startNode(t, ""), calendar: behavior.NewCalendar(time.UTC), losingStore: "Harbour"}
	random, now := rand.New(rand.NewPCG(5, 6)), time.Now().UTC()
	var file strings.Builder
	file.WriteString("Order,Customer,Date,Store,SKU,Product name,Department,Quantity,Unit price\n")
	for i := range 1500 {
		customer, home := fmt.Sprint("K-", 1000+i), []string{"Harbour", "Old Town", "Airport"}[i%3]
		gap, last := 40+80*random.Float64(), max(0, 900*random.Float64()-450)
		for ago := 1100 * random.Float64(); ago > last+1; ago -= gap * (.4 + 1.2*random.Float64()) {
			at, store, order := now.Add(-time.Duration(ago*24*float64(time.Hour))).Truncate(time.Second), home, len(s.sales)
			if store == s.losingStore && ago < 365 && i%5 > 0 {
				store = "Airport"
			}
			for _, k := range random.Perm(len(products))[:1+random.IntN(3)] {
				p, sku := products[k], fmt.Sprint("SKU-", k)
				if p.department == "Camping" && ago < 29 && i%4 > 0 {
					continue
				}
				fmt.Fprintf(&file, "%d,%s,%s,%s,%s,%s,%s,1,%d.00\n", order, customer, at.Format(time.RFC3339), store, sku, p.name, p.department, p.price)
				s.sales = append(s.sales, sale{customer, store, sku, p.department, at, s.calendar.DayOf(at), p.price * 10_000})
			}
		}
	}
	slices.SortStableFunc(s.sales, func(a, b sale) int { return a.time.Compare(b.time) })
	b := open(t, s.url+"/#/imports")
	b.sees(t, "Imports")
	b.upload(t, "outdoor.csv", file.String())
	b.click(t, `//button[starts-with(., "Import ")]`)
	b.do(t, chromedp.WaitVisible(".works"), chromedp.Navigate("about:blank"))
	return s
}

func parseDate(t *testing.T, date string) int32 {
	t.Helper()
	day, err := behavior.ParseDate(date)
	require.NoError(t, err)
	return day
}

// get returns an answer of the API.
func get[T any](t *testing.T, url string) (answer T) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusOK, resp.StatusCode, url)
	require.NoError(t, json.NewDecoder(resp.Body).Decode(&answer))
	return answer
}

func (s *taskShop) yesterday() int32 { return s.calendar.DayOf(time.Now()) - 1 }

// buyers returns the customers with a matching sale between two days.
func (s *taskShop) buyers(from, to int32, matches func(sale) bool) map[string]bool {
	found := map[string]bool{}
	for _, line := range s.sales {
		if line.day >= from && line.day <= to && matches(line) {
			found[line.customer] = true
		}
	}
	return found
}

// ranked returns the keys of the sales up to yesterday, the one with the highest sum first.
func (s *taskShop) ranked(value func(sale) (key string, n int64)) []string {
	sums, yesterday := map[string]int64{}, s.yesterday()
	for _, line := range s.sales {
		if key, n := value(line); line.day <= yesterday {
			sums[key] += n
		}
	}
	return slices.SortedFunc(maps.Keys(sums), func(a, b string) int { return cmp.Or(cmp.Compare(sums[b], sums[a]), cmp.Compare(a, b)) })
}

// without returns the number of customers that are only in the first set.
func without(first, second map[string]bool) (n int) {
	for customer := range first {
		if !second[customer] {
			n++
		}
	}
	return n
}
