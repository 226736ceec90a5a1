// Package examples_test starts the demo from the built binaries, with all its models, and runs the
// examples of the documentation against it. It compares the answers with its own computation from
// the demo's events.
//
// Console blocks, which show their exact output on an empty node, are run by the tests in docs.
package examples_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/datasets"
	"footfall/internal/datasets/datasetstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestDemo shares one demo among all checks, because replaying its history takes most of the time.
func TestDemo(t *testing.T) {
	d := startDemo(t)
	t.Run("sales", d.checkSales)
	t.Run("feed", d.checkFeedHasRecentTransitions)
	t.Run("current values", d.checkCurrentValues)
	t.Run("segments", d.checkSegments)
	t.Run("trends", d.checkTrends)
	t.Run("quality", d.checkQuality)
	t.Run("campaign", d.checkCampaign)

	_, err := footfallv1.NewAdminServiceClient(d.conn).SetRules(t.Context(), &footfallv1.SetRulesRequest{AddCustom: []string{"Email Opened"}})
	require.NoError(t, err)
	d.publish(t, webShopEvents(time.Now())...)
	examples := findExamples(t, d.today())
	t.Run("expressions", func(t *testing.T) { d.checkExpressions(t, examples) })
	t.Run("routes", func(t *testing.T) { d.checkRoutes(t, examples) })
	d.checkFootfall(t, strings.Fields("campaigns start winback --audience about_to_leave"), "") // the examples name it
	t.Run("commands", func(t *testing.T) { d.checkCommands(t, examples) })
}

// demo is a running 'footfall demo'.
type demo struct {
	program, http, grpc string
	conn                *grpc.ClientConn
	calendar            *behavior.Calendar
	// events has the events of the demo, also of the next hours, and the events that the test has
	// published.
	events []*footfallv1.Event
	// amounts has the total of each order among them, in ten-thousandths.
	amounts map[*footfallv1.Event]int64
}

// startDemo runs the demo with --once, and then starts it again on the same data. So all checks
// also show that a restart counts nothing twice.
func startDemo(t *testing.T) *demo {
	t.Helper()
	local.Binary(t, "footfall-node")
	ports, err := local.ReservePorts(2)
	require.NoError(t, err)
	t.Cleanup(ports.Release)
	d := &demo{program: local.Binary(t, "footfall"), http: local.Address(ports.Next()), grpc: local.Address(ports.Next())}
	d.amounts = map[*footfallv1.Event]int64{}
	options, dir := datasetstest.Options(t), t.TempDir()
	datasetstest.Open(t, "completejourney") // downloads the data if necessary
	env := append(os.Environ(), "FOOTFALL_HTTP_LISTEN="+d.http, "FOOTFALL_GRPC_LISTEN="+d.grpc, "FOOTFALL_CACHE="+options.Cache)

	once := exec.CommandContext(t.Context(), d.program, "demo", "--once", "--data", dir, "--output", "json")
	var stderr bytes.Buffer
	once.Dir, once.Env, once.Stderr = local.Checkout(t), env, &stderr
	out, err := once.Output()
	require.NoError(t, err, stderr.String())
	var summary struct {
		FirstDay string `json:"first_day"`
		Quality  []struct{ Model string }
		// Recommendations has the lists "again" and "new".
		Recommendations map[string]struct{ Products []struct{ Source string } }
	}
	require.NoError(t, json.Unmarshal(out, &summary))
	require.Len(t, summary.Quality, 3)
	for list, source := range map[string]string{"again": "bought", "new": "related"} {
		require.NotEmpty(t, summary.Recommendations[list].Products, list)
		require.Equal(t, source, summary.Recommendations[list].Products[0].Source)
	}

	log := filepath.Join(t.TempDir(), "demo.log")
	p, err := local.StartProcess(local.Command{
		Title: "the demo", Path: d.program, Args: []string{"demo", "--data", dir}, Dir: once.Dir, Env: env, Log: log, OrphanSignal: syscall.SIGTERM,
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), timeout)
		defer cancel()
		require.NoError(t, p.Stop(ctx, syscall.SIGINT))
		require.Zero(t, p.ExitCode(), local.Tail(log))
	})
	d.loadEvents(t, options, summary.FirstDay)
	ctx, stop := p.Watch(t.Context())
	defer stop(nil)
	require.NoError(t, local.Await(ctx, func(context.Context) error {
		if text, _ := os.ReadFile(log); !bytes.Contains(text, []byte("The node is running")) {
			return fmt.Errorf("the demo has not printed its summary: %s", text)
		}
		return nil
	}))
	d.conn, err = grpc.NewClient(d.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, d.conn.Close()) })
	return d
}

// loadEvents reads the events of a demo whose history begins on firstDay.
func (d *demo) loadEvents(t *testing.T, options datasets.Options, firstDay string) {
	t.Helper()
	options.ShiftDays = int(parseDate(t, firstDay) - parseDate(t, "2017-01-01"))
	data, err := datasets.Open(t.Context(), "completejourney", options)
	require.NoError(t, err)
	d.calendar = behavior.NewCalendar(data.Location)
	until := time.Now().Add(6 * time.Hour)
	for ev, err := range data.Endless(t.Context(), parseDate(t, "2017-11-13")+int32(options.ShiftDays), 5) {
		require.NoError(t, err)
		if ev.GetTime().AsTime().After(until) {
			break
		}
		d.addEvent(t, ev)
	}
}

func (d *demo) today() int32 { return d.calendar.DayOf(time.Now()) }

func parseDate(t require.TestingT, date string) int32 {
	day, err := behavior.ParseDate(date)
	require.NoError(t, err)
	return day
}

// timeout only ends a test that hangs. Beside the other tests, one comparison may take a minute.
const timeout = 5 * time.Minute

// eventually repeats a comparison until it holds. The shop keeps selling and time passes, so the
// node and the test may briefly disagree.
func eventually(t *testing.T, compare func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, compare, timeout, time.Second)
}

// The last four weeks have all orders, today's included, and each of them once.
func (d *demo) checkSales(t *testing.T) {
	type sales struct {
		Date, Revenue string
		Orders        int
	}
	eventually(t, func(c *assert.CollectT) {
		orders, revenue := map[int32]int{}, map[int32]int64{}
		for _, customer := range d.customersAt(time.Now()) {
			for _, o := range customer.orders {
				orders[o.day]++
				revenue[o.day] += o.amount
			}
		}
		var want []sales
		for day := d.today() - 27; day <= d.today(); day++ {
			require.Positive(c, orders[day])
			want = append(want, sales{behavior.FormatDate(day), messages.FormatMoney(revenue[day]), orders[day]})
		}
		var got struct{ Days []sales }
		d.getJSON(t.Context(), c, "/v1/sales", &got)
		require.Equal(c, want, got.Days)
	})
}

// The report has four full weeks of orders, up to yesterday. It waits for the warehouse, which the
// examples of reports also need.
func (d *demo) checkTrends(t *testing.T) {
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var report struct {
			Rows  []struct{ Orders int }
			Notes []string
		}
		d.getJSON(t.Context(), c, "/v1/reports/trends", &report)
		require.NotContains(c, strings.Join(report.Notes, " "), "not in the warehouse yet")
		want := 0
		for _, customer := range d.customersAt(time.Now()) {
			for _, o := range customer.orders {
				if o.day >= customer.today-28 && o.day < customer.today {
					want++
				}
			}
		}
		require.NotEmpty(c, report.Rows)
		require.Equal(c, want, report.Rows[0].Orders)
	}, 2*timeout, time.Second)
}

// The estimate for the coupon model counts only the customers with a running campaign.
func (d *demo) checkQuality(t *testing.T) {
	local.SkipUnlessHeavy(t)
	var report struct {
		Rows []struct {
			Model, Period string
			Customers     float64
		}
	}
	d.getJSON(t.Context(), t, "/v1/reports/quality", &report)
	estimated := map[string]float64{}
	for _, row := range report.Rows {
		if row.Period == "estimate" {
			estimated[strings.Fields(row.Model)[0]] += row.Customers
		}
	}
	require.Positive(t, estimated["redemption"])
	require.Less(t, estimated["redemption"], estimated["churn_risk"])
}

const demoCampaign = "simulated_coupon"

// The demo's campaign shows its effect, and says that it is simulated. The check adds the campaign's
// receipts to the demo's events.
func (d *demo) checkCampaign(t *testing.T) {
	campaign, err := footfallv1.NewCampaignServiceClient(d.conn).GetCampaign(t.Context(), &footfallv1.GetCampaignRequest{Name: demoCampaign})
	require.NoError(t, err)
	require.Equal(t, "ended", campaign.GetState())
	treated := d.list(t.Context(), t, map[string][]string{"where": {campaign.GetTreatedRule()}})
	require.InDelta(t, 1225, len(treated), 150)
	for id := range treated {
		receipt := &footfallv1.Event_CampaignReceived{CampaignReceived: &footfallv1.CampaignReceived{CampaignId: demoCampaign}}
		d.events = append(d.events, &footfallv1.Event{CustomerId: id, Time: campaign.GetStarted(), Kind: receipt})
	}
	var report struct {
		Rows  []struct{ Lift float64 }
		Notes []string
	}
	d.getJSON(t.Context(), t, "/v1/reports/lift?campaign="+demoCampaign, &report)
	require.InDelta(t, .2, report.Rows[0].Lift, .16) // five standard errors of the random split
	require.Contains(t, strings.Join(report.Notes, " "), "Simulated")
}

func (d *demo) checkFeedHasRecentTransitions(t *testing.T) {
	require.NotEmpty(t, d.openFeed(t, "http://"+d.http+"/v1/transitions?recent=3")().CustomerID)
}

// An audience lists its members with the days since their last order as of now, not as of their
// entry.
func (d *demo) checkCurrentValues(t *testing.T) {
	eventually(t, func(c *assert.CollectT) {
		var list customerList
		d.getJSON(t.Context(), c, "/v1/audiences/about_to_leave/customers?limit=2000", &list)
		require.Greater(c, len(list.Customers), 50)
		customers := d.customersAt(time.Now())
		for _, member := range list.Customers {
			require.InDelta(c, customers[member.ID].since("purchase"), member.Values["since(purchase)"], .5, member.ID)
		}
	})
}

// A list of a segment has exactly the customers whose profiles name that segment.
func (d *demo) checkSegments(t *testing.T) {
	sizes := map[string]int{}
	for _, profile := range d.profiles(t.Context(), t, d.customersAt(time.Now())) {
		sizes[profile.GetSegment()]++
	}
	require.Greater(t, sizes["lapsed"], 100)
	delete(sizes, "") // a customer whose first order has just arrived
	for segment := range sizes {
		d.checkExpression(t, fmt.Sprintf("segment == %q", segment))
	}
}

// webShopEvents returns the events for the examples that the grocery chain lacks: carts, custom events,
// and the profiles, products and stores that the guides name.
func webShopEvents(now time.Time) []string {
	event := func(id, customer string, age time.Duration, content string) string {
		return fmt.Sprintf(`{"event_id":%q,"customer_id":%q,"time":%q,%s}`, id, customer, now.Add(-age).Format(time.RFC3339), content)
	}
	const day, order = 24 * time.Hour, `"purchase":{"store_id":"7","lines":[{"product_id":"sku-1","department":"PRODUCE","amount":"12.50"}]}`
	return []string{
		event("b-1", "ann", 200*day, order), event("b-2", "ann", 3*day, order), event("b-1", "bob", time.Hour, order), event("b-1", "s1", day, order),
		event("b-1", "kim", 90*day, order), event("b-2", "kim", 80*day, strings.Replace(order, "sku-1", "sku-2", 1)),
		event("e", "ann", day, `"custom":{"name":"Email Opened"}`),
		event("p", "ann", 200*day, `"profile":{"attributes":{"country":"DE","age":"70","email":"ann@example.com"}}`),
		event("p", "bob", day, `"profile":{"attributes":{"country":"FR","age":"30","email":"bob@example.org"}}`),
		event("p", "1023", day, `"profile":{"attributes":{"city":"Bonn"}}`),
		event("c", "ann", 3*time.Hour, `"cart_add":{"product_id":"p-1","quantity":1}`),
		event("c", "bob", 3*time.Hour, `"cart_add":{"product_id":"p-1","quantity":1}`),
		event("m", "ann", day, `"consent":{"purpose":"email","granted":true}`),
		event("m", "bob", day, `"consent":{"purpose":"email","granted":false}`),
	}
}

// publish publishes events and adds them to the test's own computation.
func (d *demo) publish(t *testing.T, events ...string) {
	t.Helper()
	for _, text := range events {
		ev, invalid := messages.DecodeJSONEvent([]byte(text))
		require.Nil(t, invalid)
		d.addEvent(t, ev)
	}
	answer := request(t.Context(), t, "http://"+d.http+"/v1/events?wait=applied", "["+strings.Join(events, ",")+"]")
	require.Contains(t, answer, `"rejected":[]`)
}

// customerList is the answer to a request for a list of customers.
type customerList struct {
	Customers []struct {
		ID     string `json:"customer_id"`
		Values map[string]float64
		Order  *float64
	}
	NextPage string `json:"next_page"`
}

func (d *demo) getJSON(ctx context.Context, t require.TestingT, path string, into any) {
	body := request(ctx, t, "http://"+d.http+path, "")
	require.NoError(t, json.Unmarshal([]byte(body), into), "%s: %.500s", path, body)
}

// request sends a GET, or a POST if there is a body, and returns the successful answer.
func request(ctx context.Context, t require.TestingT, url, body string) string {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	return send(ctx, t, method, url, "application/x-www-form-urlencoded", body) // as curl -d does
}

// send returns the successful answer to a request.
func send(ctx context.Context, t require.TestingT, method, url, contentType, body string) string {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	require.NoError(t, err)
	if body != "" {
		req.Header.Set("Content-Type", contentType)
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.StatusCode, "%s: %.500s", url, answer)
	return string(answer)
}

type transition struct {
	CustomerID       string `json:"customer_id"`
	Audience, Change string
}

// openFeed opens a live feed, and returns a function that waits for its next transition.
func (d *demo) openFeed(t *testing.T, url string) (next func() transition) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req) //nolint:bodyclose // the cleanup closes it
	require.NoError(t, err)
	t.Cleanup(func() { _ = resp.Body.Close() })
	require.Equal(t, http.StatusOK, resp.StatusCode)
	lines := bufio.NewScanner(resp.Body)
	return func() (tr transition) {
		for lines.Scan() {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				require.NoError(t, json.Unmarshal([]byte(data), &tr))
				return tr
			}
		}
		require.FailNow(t, "the feed has ended", lines.Err())
		return tr
	}
}
