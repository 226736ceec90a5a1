package reports_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/campaigns"
	"footfall/internal/datasets"
	"footfall/internal/datasets/datasetstest"
	"footfall/internal/warehouse/reports"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	splits     = 2000
	windowDays = 28
)

// shopper is a real customer who had bought by a cut-off.
type shopper struct {
	id string
	// orders has the orders from 84 days before the cut-off to the end of the window.
	orders []behavior.Order
	before float64
	// after has the spend in the first 0 to 28 days after the cut-off.
	after [windowDays + 1]float64
}

// shoppersOf returns the customers of a data set who had bought before a day, and its start.
func shoppersOf(t *testing.T, name, day string) (all []shopper, cutOff time.Time) {
	data := datasetstest.Open(t, name)
	folded, err := datasets.FoldEvents(t.Context(), data.Events(t.Context()), data.Location, data.Currency, nil)
	require.NoError(t, err)
	cutOff, err = time.ParseInLocation(time.DateOnly, day, data.Location)
	require.NoError(t, err)
	calendar := behavior.NewCalendar(data.Location)
	for _, id := range slices.Sorted(maps.Keys(folded.Customers)) {
		s, known := shopper{id: id}, false
		for _, o := range folded.Customers[id].Orders(nil) {
			days := int(calendar.Day(o.Time) - calendar.DayOf(cutOff))
			if known = known || days < 0 && o.Counts(); !o.Counts() || days < -84 || days >= windowDays {
				continue
			}
			spend := float64(o.Paid-o.Repaid) / 1e4
			if s.orders = append(s.orders, o); days < 0 {
				s.before += spend
			}
			for ; days >= 0 && days < windowDays; days++ {
				s.after[days+1] += spend
			}
		}
		if known {
			all = append(all, s)
		}
	}
	return all, cutOff
}

// groupSums are the columns n, x, y, xx, xy and yy of lift_sums.
type groupSums [6]float64

func (s *groupSums) add(p reportstest.Participant, sign float64) {
	x, y := p.Before, p.After
	for i, v := range [...]float64{1, x, y, x * x, x * y, y * y} {
		s[i] += sign * v
	}
}

// looks collects the sums of many looks at many splits, and has the shipped statistics judge them.
type looks struct{ bytes.Buffer }

func (l *looks) add(split, look, planned int, treated, heldOut groupSums) {
	for i, s := range []groupSums{heldOut, treated} {
		if s[0] > 0 {
			fmt.Fprintf(l, "%d,%t,%d,%g,%g,%g,%g,%g,%g\n", 100*split+look, i == 1, planned, s[0], s[1], s[2], s[3], s[4], s[5])
		}
	}
}

// judge returns the shares of the splits in which some look said "It worked" or "It did harm", and
// in which every look had a lift of 20% in its interval.
func (l *looks) judge(t *testing.T) (worked, harmed, covered float64) {
	path := filepath.Join(t.TempDir(), "sums.csv")
	require.NoError(t, os.WriteFile(path, l.Bytes(), 0o600))
	statistics, err := os.ReadFile("sql/shared/lift.sql")
	require.NoError(t, err)
	all, err := reports.Load(fstest.MapFS{"shared/lift.sql": {Data: statistics}, "splits.sql": {Data: []byte(`/*
parameters: [{name: file, type: text}]
columns: [{name: worked, type: count}, {name: harmed, type: count}, {name: covered, type: count}]
*/
CREATE VIEW lift_sums AS FROM read_csv($file, header = false, columns = {measure: INTEGER, treated: BOOLEAN, planned: DOUBLE,
  n: DOUBLE, x: DOUBLE, y: DOUBLE, xx: DOUBLE, xy: DOUBLE, yy: DOUBLE});
CREATE TABLE report_rows AS
SELECT count_if(worked) AS worked, count_if(harmed) AS harmed, count_if(covered) AS covered FROM (
  SELECT bool_or(verdict = 'It worked') AS worked, bool_or(verdict = 'It did harm') AS harmed,
    bool_and(lift_low <= 0.2 AND 0.2 <= coalesce(lift_high, 1)) AS covered
  FROM lift_estimates GROUP BY measure // 100
);`)}})
	require.NoError(t, err)
	s := reportstest.NewShop(t, newYear, func(o *reports.Options) { o.Reports, o.Memory = all, 4<<30 })
	row := reportstest.Rows(s.Report("splits", "file", path))[0]
	return row["worked"].(float64) / splits, row["harmed"].(float64) / splits, row["covered"].(float64) / splits
}

// holdouts returns the positions of the held-out customers in each split.
func holdouts(shoppers []shopper, share float64) [][]int {
	out := make([][]int, splits)
	for split := range out {
		salt := fmt.Sprint("salt", split)
		for i := range shoppers {
			if campaigns.HeldOut(salt, shoppers[i].id, share) {
				out[split] = append(out[split], i)
			}
		}
	}
	return out
}

// lookDaily judges daily looks at splits without an effect. daysOf returns how many days of a
// customer's window a look has; 0 leaves the customer out.
func lookDaily(t *testing.T, shoppers []shopper, heldOut [][]int, days int, daysOf func(look, customer int) int) (worked, harmed float64) {
	var l looks
	for look := 1; look <= days; look++ {
		people := make([]reportstest.Participant, len(shoppers))
		for i := range shoppers {
			if n := daysOf(look, i); n > 0 {
				people[i] = reportstest.Participant{Treated: true, Before: shoppers[i].before, After: shoppers[i].after[n]}
			}
		}
		people = reportstest.Capped(people)
		var all groupSums
		for _, p := range people {
			if p.Treated {
				all.add(p, 1)
			}
		}
		for split, positions := range heldOut {
			treated, held := all, groupSums{}
			for _, i := range positions {
				if people[i].Treated {
					treated.add(people[i], -1)
					held.add(people[i], 1)
				}
			}
			l.add(split, look, len(shoppers), treated, held)
		}
	}
	worked, harmed, _ = l.judge(t)
	return worked, harmed
}

// lookAtEffect judges the last look at splits whose treated customers spend 20% more.
func lookAtEffect(t *testing.T, shoppers []shopper, heldOut [][]int) (found, covered float64) {
	var l looks
	people := make([]reportstest.Participant, len(shoppers))
	for split, positions := range heldOut {
		for i := range shoppers {
			people[i] = reportstest.Participant{Treated: true, Before: shoppers[i].before, After: 1.2 * shoppers[i].after[windowDays]}
		}
		for _, i := range positions {
			people[i].Treated, people[i].After = false, shoppers[i].after[windowDays]
		}
		var treated, held groupSums
		for _, p := range reportstest.Capped(people) {
			if p.Treated {
				treated.add(p, 1)
			} else {
				held.add(p, 1)
			}
		}
		l.add(split, 1, len(shoppers), treated, held)
	}
	found, _, covered = l.judge(t)
	return found, covered
}

// TestLiftOnRealShops measures the errors of the verdict in 2,000 random splits of real customers,
// and compares the whole report with tea-tasting.
func TestLiftOnRealShops(t *testing.T) {
	local.SkipUnlessHeavy(t)
	for name, day := range map[string]string{"completejourney": "2017-10-09", "cdnow": "1997-10-01"} {
		t.Run(name, func(t *testing.T) {
			shoppers, cutOff := shoppersOf(t, name, day)
			heldOut := holdouts(shoppers, .05)
			// With entrants, an equal share of the customers enters on each of 28 days.
			age := func(look, customer int) int { return min(look-customer%windowDays, windowDays) }
			finished := func(look, customer int) int { return age(look, customer) / windowDays * windowDays }
			for _, c := range []struct {
				name   string
				looks  int
				daysOf func(look, customer int) int
			}{
				{"members", windowDays, func(look, _ int) int { return look }},
				{"finished windows", windowDays, func(look, customer int) int { return finished(look+windowDays-1, customer) }},
				{"entrants", 2*windowDays - 1, func(look, customer int) int {
					if look < windowDays*3/2 { // the interim result
						return age(look, customer)
					}
					return finished(look, customer)
				}},
			} {
				worked, harmed := lookDaily(t, shoppers, heldOut, c.looks, c.daysOf)
				t.Logf("%d customers, %s, no effect: it worked in %.2f%%, did harm in %.2f%%", len(shoppers), c.name, 100*worked, 100*harmed)
				require.LessOrEqual(t, max(worked, harmed), .025)
			}
			found, covered := lookAtEffect(t, shoppers, heldOut)
			t.Logf("+20%%, 5%% held out: found in %.1f%%, in the interval in %.1f%%", 100*found, 100*covered)
			require.GreaterOrEqual(t, covered, .93)
			if name == "completejourney" {
				found, covered = lookAtEffect(t, shoppers, holdouts(shoppers, .5))
				t.Logf("+20%%, half held out: found in %.1f%%, in the interval in %.1f%%", 100*found, 100*covered)
				require.GreaterOrEqual(t, found, .9)
				require.GreaterOrEqual(t, covered, .93)
			}
			compareWithTeaTasting(t, shoppers, cutOff, heldOut[0])
		})
	}
}

const teaTasting = `
import json, sys
import numpy as np, pyarrow as pa, tea_tasting as tt

people = json.load(sys.stdin)
data = {"variant": [int(p["Treated"]) for p in people]}
for name in "Before", "After":
    amounts = np.array([p[name] for p in people], dtype=float)
    data[name] = np.minimum(amounts, np.percentile(amounts[amounts > 0], 99))
r = tt.Experiment(spend=tt.Mean("After", "Before")).analyze(pa.table(data))["spend"]
json.dump({"held_out": r.control, "treated": r.treatment, "difference": r.effect_size, "error": r.effect_size / r.statistic}, sys.stdout)
`

// compareWithTeaTasting makes the reports for one split of the customers' real orders.
func compareWithTeaTasting(t *testing.T, shoppers []shopper, cutOff time.Time, heldOut []int) {
	python := os.Getenv("FOOTFALL_TEA_PYTHON")
	if python == "" {
		local.SkipMissing(t, "FOOTFALL_TEA_PYTHON must name a Python with tea-tasting: run make tea-tasting")
	}
	s := reportstest.NewShop(t, cutOff.AddDate(0, 0, windowDays), withCampaigns(&footfallv1.Campaign{Name: "spring", Holdout: new(.05), WindowDays: windowDays}))
	people := make([]reportstest.Participant, len(shoppers))
	for i := range shoppers {
		c := &shoppers[i]
		people[i] = reportstest.Participant{Treated: !slices.Contains(heldOut, i), Before: c.before, After: c.after[windowDays]}
		for k, o := range c.orders {
			publishAt(s, c.id, fmt.Sprint(k), time.UnixMilli(o.Time), &footfallv1.Event{Kind: &footfallv1.Event_Purchase{
				Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{Amount: messages.FormatMoney(o.Paid - o.Repaid)}}},
			}})
		}
		assign(s, c.id, cutOff, people[i].Treated)
	}
	s.Flush()
	got := reportstest.Rows(s.Report("lift", "campaign", "spring"))[0]

	in, err := json.Marshal(people)
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), python, "-c", teaTasting)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(in), os.Stderr
	out, err := cmd.Output()
	require.NoError(t, err)
	var want map[string]float64
	require.NoError(t, json.Unmarshal(out, &want))
	for _, column := range []string{"held_out", "treated", "difference"} {
		require.InDelta(t, want[column], got[column], 1e-9, column)
	}
	margin := got["high"].(float64) - got["difference"].(float64)
	require.GreaterOrEqual(t, margin, 3.035*math.Abs(want["error"]))

	// The estimate for a campaign that starts now fits the width of this interval, once the
	// allowance for the effect's own variance is taken out.
	estimate := reportstest.Rows(s.Report("power", "holdout", "5"))[0]["spend_lift"].(float64)
	require.InEpsilon(t, margin/want["treated"]*(3.035+.842)/3.035, (math.Sqrt(1+4*.95*estimate)-1)/(2*.95), .35)
}
