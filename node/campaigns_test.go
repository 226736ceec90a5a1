package node

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/campaigns"
	"footfall/internal/delivery"
	"footfall/internal/warehouse/warehousetest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// campaignShop is a shop that runs campaigns for its audience "reachable".
type campaignShop struct {
	*shop
	node *testNode
	// sends has the IDs of the accepted calls, by campaign and customer. ordinary counts the accepted
	// entries that belong to no campaign.
	sends    map[string]map[string][]string
	ordinary int
}

func newCampaignShop(t *testing.T) *campaignShop {
	t.Helper()
	return &campaignShop{shop: &shop{t: t, mailer: newMailer(t)}, sends: map[string]map[string][]string{}}
}

// add lets new customers enter the audience, and returns their IDs.
func (s *campaignShop) add(prefix string, n int, consents bool) (ids []string) {
	var all []*footfallv1.Event
	for i := range n {
		id := fmt.Sprint(prefix, i)
		ids, all = append(ids, id), append(all, consent(id, consents), enter(id))
	}
	s.publish(all...)
	return ids
}

func (s *campaignShop) begin(c *footfallv1.Campaign) {
	s.t.Helper()
	c.Audience = "reachable"
	_, err := s.node.campaigns.Start(s.t.Context(), c)
	require.NoError(s.t, err)
}

// awaitCounts waits until the members are assigned, and a condition holds for the counts.
func (s *campaignShop) awaitCounts(name string, holds func(*footfallv1.CampaignCounts) bool) (sum *footfallv1.CampaignCounts) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(c *assert.CollectT) {
		sum = &footfallv1.CampaignCounts{}
		for shard := range s.node.cfg.Shards {
			counts, err := s.node.campaigns.Counts(s.t.Context(), shard)
			require.NoError(c, err)
			campaigns.AddCounts(sum, counts[name])
		}
		require.True(c, !sum.GetAssigning() && holds(sum), "%s: %v", name, sum)
	}, time.Minute, 20*time.Millisecond)
	return sum
}

// considers returns a condition: the campaign has this many customers.
func considers(customers int) func(*footfallv1.CampaignCounts) bool {
	return func(c *footfallv1.CampaignCounts) bool {
		left := c.GetSuppressed()
		return int(c.GetTreated()+c.GetHeldOut()+c.GetMerged()+left["no_consent"]+left["frequency_cap"]) == customers
	}
}

func allReceived(c *footfallv1.CampaignCounts) bool { return c.GetReceived() == c.GetTreated() }

// records returns the records of all customers.
func (s *campaignShop) records() map[string]behavior.Record {
	s.t.Helper()
	all := map[string]behavior.Record{}
	for shard := range s.node.cfg.Shards {
		require.NoError(s.t, s.node.host.People(s.t.Context(), shard, func(id string, v fold.Value) { all[strings.Clone(id)] = slices.Clone(v.Record) }))
	}
	return all
}

// list returns the sorted IDs of the customers who match a rule.
func (s *campaignShop) list(format string, args ...any) (ids []string) {
	s.t.Helper()
	request := &footfallv1.ListCustomersRequest{Where: fmt.Sprintf(format, args...), Limit: 1000}
	for {
		page, err := footfallv1.NewCustomerServiceClient(s.conn).ListCustomers(s.t.Context(), request, grpc.WaitForReady(true))
		require.NoError(s.t, err)
		for _, c := range page.GetCustomers() {
			ids = append(ids, c.GetCustomerId())
		}
		if request.Page = page.GetNextPage(); request.GetPage() == "" {
			return slices.Sorted(slices.Values(ids))
		}
	}
}

// sent returns the sorted customers whom the mailer has accepted for a campaign.
func (s *campaignShop) sent(name string) []string {
	s.t.Helper()
	for _, call := range s.mailer.take() {
		var body struct{ Data struct{ Campaign string } }
		require.NoError(s.t, json.Unmarshal([]byte(call.body), &body))
		switch campaign, id := body.Data.Campaign, call.Data.CustomerID; {
		case !call.accepted || call.Data.Change != "entered":
		case campaign == "":
			s.ordinary++
		case s.sends[campaign] == nil:
			s.sends[campaign] = map[string][]string{id: {call.Data.ID}}
		default:
			s.sends[campaign][id] = append(s.sends[campaign][id], call.Data.ID)
		}
	}
	for id, calls := range s.sends[name] {
		require.Len(s.t, slices.Compact(slices.Clone(calls)), 1, "the calls for %s have different IDs", id)
	}
	return slices.Sorted(maps.Keys(s.sends[name]))
}

func (s *campaignShop) pause(paused bool) {
	s.t.Helper()
	if paused {
		require.NoError(s.t, s.node.delivery.Pause(s.t.Context(), "mail"))
	} else {
		require.NoError(s.t, s.node.delivery.Resume(s.t.Context(), "mail"))
	}
}

func (s *campaignShop) awaitDrained() *footfallv1.Destination {
	s.t.Helper()
	return s.await(func(d *footfallv1.Destination) bool { return d.GetWaiting() == 0 })
}

// Consent and the cap apply before the split, and only the treated members are sent.
func TestCampaignForMembers(t *testing.T) {
	s := newCampaignShop(t)
	list := fmt.Sprintf("- {name: list, tool: brevo, list: 5, secret: %s, url: %q, audiences: [reachable], changes: [left]}\n", testSecret, s.mailer.URL)
	s.node = s.start(t.TempDir(), s.destination("mail", "purpose: email, causes: [campaign]")+list)
	s.add("c", 60, true)
	s.add("refuses", 5, false)
	s.publish(consent("stranger", true))
	require.NoError(t, s.node.campaigns.SetCap(t.Context(), &footfallv1.FrequencyCap{Campaigns: 1}))

	s.begin(&footfallv1.Campaign{Name: "spring", Destination: "mail", Holdout: new(0.5)})
	counts := s.awaitCounts("spring", allReceived)
	treated := s.list(`treated("spring")`)
	require.Equal(t, treated, s.sent("spring"))
	require.Equal(t, treated, s.list(`received("spring")`))
	require.Len(t, s.list(`held_out("spring")`), 60-len(treated))
	require.InDelta(t, 30, len(treated), 22)
	require.Equal(t, map[string]uint64{"no_consent": 5}, counts.GetSuppressed())
	require.Zero(t, s.ordinary)

	// Being held out counts towards the cap. A download has received the campaign at once.
	late := s.add("late", 3, true)
	s.begin(&footfallv1.Campaign{Name: "letter", Purpose: "email", Holdout: new(0.0)})
	counts = s.awaitCounts("letter", allReceived)
	require.Equal(t, map[string]uint64{"no_consent": 5, "frequency_cap": 60}, counts.GetSuppressed())
	require.Equal(t, late, s.list("%s", s.node.campaigns.Get("letter").GetTreatedRule()))
	s.awaitCounts("spring", considers(65))

	_, err := s.node.campaigns.Start(t.Context(), &footfallv1.Campaign{Name: "spring", Audience: "reachable"})
	require.ErrorIs(t, err, campaigns.ErrExists)
	for field, c := range map[string]*footfallv1.Campaign{
		"name":        {Name: "Spring", Audience: "reachable"},
		"audience":    {Name: "x", Audience: "nobody"},
		"destination": {Name: "x", Audience: "reachable", Destination: "sms"},
		"purpose":     {Name: "x", Audience: "reachable", Destination: "mail", Purpose: "sms"},
		"holdout":     {Name: "x", Audience: "reachable", Holdout: new(10.0)},
	} {
		_, err := s.node.campaigns.Start(t.Context(), c)
		require.ErrorContains(t, err, field+": ")
	}

	_, err = s.node.campaigns.Start(t.Context(), &footfallv1.Campaign{Name: "x", Audience: "reachable", Destination: "list"})
	require.ErrorContains(t, err, "also the ones who would be held out")

	// Neither the API nor a publisher at the log can assign a customer.
	forged := &footfallv1.Event{
		EventId: "forged", CustomerId: "stranger", Time: timestamppb.New(monday),
		Kind: &footfallv1.Event_CampaignAssigned{CampaignAssigned: &footfallv1.CampaignAssigned{CampaignId: "spring", Group: "treated"}},
	}
	response, err := s.node.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{forged}})
	require.Contains(t, fmt.Sprint(response, err), "only Footfall's own campaigns")
	body, err := forged.MarshalVT()
	require.NoError(t, err)
	s.node.appendRecords(t, messages.ShardOf("stranger", 4), messages.Record{Type: messages.EventRecord, Body: body})
	s.publish()
	require.Equal(t, treated, s.list(`treated("spring")`))
}

// What happens between the assignment and the call is respected: consent, merges, erasure, the stop
// and the end of the period. A replay sends nobody else.
func TestCampaignChecksBeforeSending(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s, dir := newCampaignShop(t), t.TempDir()
	s.node = s.start(dir, s.destination("mail", "causes: [campaign]"))
	s.add("c", 100, true)
	s.pause(true)
	s.begin(&footfallv1.Campaign{Name: "spring", Destination: "mail", Purpose: "email", Holdout: new(0.5)})
	require.Zero(t, s.awaitCounts("spring", considers(100)).GetReceived())
	treated, heldOut := s.list(`treated("spring")`), s.list(`held_out("spring")`)
	// The first pair keeps the treated ID's record, the second one the held-out ID's.
	first, last := treated[0], treated[len(treated)-1]
	s.publish(merge(heldOut[len(heldOut)-1], first), merge(last, heldOut[0]), consent(treated[1], false))
	_, err := s.node.EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: treated[2]})
	require.NoError(t, err)
	s.publish()
	s.pause(false)
	want := treated[3 : len(treated)-1]
	counts := s.awaitCounts("spring", func(c *footfallv1.CampaignCounts) bool { return int(c.GetReceived()) == len(want) && considers(97)(c) })
	require.Equal(t, map[string]uint64{"merged": 2, "no_consent": 1, "erased": 1}, s.awaitDrained().GetSuppressed())
	require.Equal(t, want, s.sent("spring"))
	require.EqualValues(t, 2, counts.GetMerged())

	s.replay("mail")
	s.await(func(d *footfallv1.Destination) bool {
		return int(d.GetDelivered()) == 2*len(want) && d.GetWaiting() == 0
	})
	require.Equal(t, want, s.sent("spring"))

	_, err = s.node.FlushWarehouse(t.Context(), &footfallv1.FlushWarehouseRequest{Wait: true})
	require.NoError(t, err)
	rows := warehousetest.DuckDB(t, filepath.Join(dir, "warehouse"),
		fmt.Sprintf("SELECT campaign_group, count(*) FROM valid_assignments WHERE campaign_id = 'spring' AND customer_id <> '%s' GROUP BY 1 ORDER BY 1", treated[2]))
	require.Equal(t, warehousetest.Table{{"held_out", fmt.Sprint(len(heldOut) - 2)}, {"merged", "2"}, {"treated", fmt.Sprint(len(treated) - 3)}}, rows[0][1:])

	s.pause(true)
	s.begin(&footfallv1.Campaign{Name: "stopped", Destination: "mail", Holdout: new(0.0)})
	s.begin(&footfallv1.Campaign{Name: "short", Destination: "mail", Days: 1, Holdout: new(0.0)})
	waiting := s.awaitCounts("stopped", considers(97)).GetTreated() + s.awaitCounts("short", considers(97)).GetTreated()
	c, err := s.node.campaigns.Stop(t.Context(), "stopped")
	require.NoError(t, err)
	require.Equal(t, campaigns.Stopped, c.GetState())
	_, err = s.node.Tick(t.Context(), &footfallv1.TickRequest{Date: "2017-01-04"})
	require.NoError(t, err)
	s.publish()
	require.Equal(t, campaigns.Ended, s.node.campaigns.Get("short").GetState())
	s.pause(false)
	require.NotZero(t, waiting)
	s.await(func(d *footfallv1.Destination) bool { return d.GetSuppressed()["campaign_ended"] == waiting })
	require.Empty(t, s.sent("stopped"))
	require.Empty(t, s.sent("short"))
}

// A campaign for entrants takes each customer once, and nobody because of an import or a changed
// rule. Its destination gets no ordinary entries, which would include the held out.
func TestCampaignForEntrants(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s := newCampaignShop(t)
	s.node = s.start(t.TempDir(), s.destination("mail", ""))
	s.add("before", 5, true)
	s.publish(consent("edited", true), leave("edited"))
	s.await(func(d *footfallv1.Destination) bool { return d.GetDelivered() == 5 })
	s.begin(&footfallv1.Campaign{Name: "welcome", Destination: "mail", Purpose: "email", Holdout: new(0.5), Participants: campaigns.Entrants})
	ids := s.add("c", 60, true)
	s.add("undecided", 1, false)
	counts := s.awaitCounts("welcome", func(c *footfallv1.CampaignCounts) bool { return considers(61)(c) && allReceived(c) })
	require.Equal(t, map[string]uint64{"no_consent": 1}, counts.GetSuppressed())
	require.Equal(t, []string{"welcome"}, s.node.campaigns.Using("reachable"))

	imported := enter("imported")
	imported.Import = &footfallv1.Import{Id: "file", AsOf: timestamppb.New(monday.Add(time.Hour))}
	s.publish(consent("imported", true))
	s.publish(imported)
	_, err := s.node.audiences.Save(t.Context(), &footfallv1.Audience{Name: "reachable", Where: `attributes.email.contains("@") || customer_id == "edited"`}, nil)
	require.NoError(t, err)
	s.publish()
	for _, change := range []func(string) *footfallv1.Event{leave, enter} {
		events := []*footfallv1.Event{consent("undecided0", true), change("undecided0")}
		for _, id := range ids {
			events = append(events, change(id))
		}
		s.publish(events...)
	}
	require.Len(t, s.list(`"reachable" in audiences`), 68)
	s.add("last", 8, true)
	s.awaitCounts("welcome", func(c *footfallv1.CampaignCounts) bool {
		return considers(69)(c) && len(c.GetSuppressed()) == 0 && allReceived(c)
	})
	s.awaitDrained()
	require.Equal(t, s.list(`treated("welcome")`), s.sent("welcome"))
	for id, calls := range s.sends["welcome"] {
		require.Len(t, calls, 1, id)
	}
	require.Equal(t, 5, s.ordinary)
}

// A destination that also follows the audience gets no new entry of either group while their orders
// count, and nothing at all of held-out entrants. Its other members stay in its list.
func TestCampaignWithholdsOrdinaryEntries(t *testing.T) {
	local.SkipUnlessHeavy(t)
	for _, participants := range []string{campaigns.Members, campaigns.Entrants} {
		t.Run(participants, func(t *testing.T) {
			s := newCampaignShop(t)
			s.node = s.start(t.TempDir(), s.destination("mail", ""))
			c := &footfallv1.Campaign{Name: "spring", Destination: "mail", Days: 3, WindowDays: 10, Holdout: new(0.5), Participants: participants}
			calls := func(ids []string, call string) (all []string) {
				for _, id := range ids {
					all = append(all, id+" "+call)
				}
				return all
			}
			changeAll := func(ids []string, change func(string) *footfallv1.Event) {
				var events []*footfallv1.Event
				for _, id := range ids {
					events = append(events, change(id))
				}
				s.publish(events...)
			}
			tick := func(date string) {
				_, err := s.node.Tick(t.Context(), &footfallv1.TickRequest{Date: date})
				require.NoError(t, err)
				s.publish()
			}
			s.add("old", 1, false)
			tick("2017-01-02")
			s.expect("old0 entered event")
			if participants == campaigns.Entrants {
				s.begin(c)
			}
			ids := slices.Sorted(slices.Values(s.add("c", 40, true)))
			listed := ids
			if participants == campaigns.Members {
				s.expect(calls(ids, "entered event")...)
				c.Purpose = "email"
				s.begin(c)
			}
			s.awaitCounts("spring", func(c *footfallv1.CampaignCounts) bool { return c.GetTreated()+c.GetHeldOut() == 40 })
			treated := s.list(`treated("spring")`)
			if s.expect(calls(treated, "entered campaign")...); participants == campaigns.Entrants {
				listed = treated
			}
			s.publish(merge("old0", "renamed"))
			s.expect("old0 left merge", "renamed entered merge")

			tick("2017-01-07") // the period is over, but the orders still count
			changeAll(ids, leave)
			s.expect(calls(listed, "left event")...)
			changeAll(ids, enter)
			s.await(func(d *footfallv1.Destination) bool { return d.GetSuppressed()["in_campaign"] == 40 })
			changeAll(ids, leave)
			tick("2017-01-14")
			changeAll(ids, enter)
			s.expect(calls(ids, "entered event")...)
		})
	}
}

// A rebuild without the store keeps the groups in another number of shards. It sends the treated
// who were still waiting, and adds no later members.
func TestCampaignAfterRebuild(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s, dir, rebuilt := newCampaignShop(t), t.TempDir(), filepath.Join(t.TempDir(), "new")
	destinations := s.destination("mail", "causes: [campaign]")
	s.node = s.start(dir, destinations)
	s.add("c", 80, true)
	s.begin(&footfallv1.Campaign{Name: "sent", Destination: "mail", Holdout: new(0.5)})
	s.awaitCounts("sent", allReceived)
	s.publish(merge(s.list(`treated("sent")`)[0], s.list(`held_out("sent")`)[0]))
	_, err := s.node.FlushWarehouse(t.Context(), &footfallv1.FlushWarehouseRequest{Wait: true})
	require.NoError(t, err)
	s.mailer.answer(http.StatusServiceUnavailable)
	s.begin(&footfallv1.Campaign{Name: "waits", Destination: "mail", Holdout: new(0.5)}) // only the log has its groups
	s.awaitCounts("waits", considers(79))
	require.Eventually(t, func() bool { return len(s.node.campaigns.Using("reachable")) == 0 }, time.Minute, 10*time.Millisecond)
	s.add("late", 10, true)
	groups := func() map[string][]behavior.Assignment {
		all := map[string][]behavior.Assignment{}
		for id, rec := range s.records() {
			all[id] = slices.Collect(rec.Assignments)
		}
		return all
	}
	before := groups()
	s.node.stop(t)
	s.mailer.answer(http.StatusOK)

	require.NoError(t, os.RemoveAll(filepath.Join(dir, "store")))
	out, err := exec.CommandContext(t.Context(), local.Binary(t, "footfall"), "rebuild", "--from", dir, "--data", rebuilt, "--shards", "3").CombinedOutput()
	require.NoError(t, err, "%s", out)
	c := testConfig(rebuilt)
	c.Shards, c.AudiencesFile = 3, reachableAudience(t)
	c.Destinations, err = delivery.ParseDestinations(destinations)
	require.NoError(t, err)
	s.node = startNode(t, c)
	s.conn = s.node.conn
	s.awaitCounts("waits", func(c *footfallv1.CampaignCounts) bool { return considers(79)(c) && allReceived(c) })
	require.EqualValues(t, 1, s.awaitCounts("sent", considers(79)).GetMerged())
	s.awaitDrained()
	require.Equal(t, before, groups())
	require.Equal(t, s.list(`treated("waits")`), s.sent("waits"))
	for id, calls := range s.sends["sent"] {
		require.Len(t, calls, 1, id)
	}
}

// A shard with more members than one search keeps, most of them passivated, assigns each one.
func TestCampaignOfLargeAudience(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s, c := newCampaignShop(t), testConfig(t.TempDir())
	c.Shards, c.AudiencesFile, c.CheckpointInterval, c.CustomerMemory = 1, reachableAudience(t), time.Second, 8<<20
	s.node = startNode(t, c)
	s.conn = s.node.conn
	for part := range 14 {
		s.add(fmt.Sprint("c", part, "-"), 5000, part > 0)
	}
	began := time.Now()
	s.begin(&footfallv1.Campaign{Name: "letter", Purpose: "email"}) // the default holdout is 10%
	counts := s.awaitCounts("letter", allReceived)
	t.Logf("70,000 members in %v", time.Since(began))
	require.EqualValues(t, 65_000, counts.GetTreated()+counts.GetHeldOut())
	require.InDelta(t, 6500, counts.GetHeldOut(), 500)
	require.Equal(t, map[string]uint64{"no_consent": 5000}, counts.GetSuppressed())
}

// TestCampaignsOfKilledNode kills a node while campaigns assign and send. Nobody changes group, no
// held-out customer is sent, no cap is exceeded, and every treated customer is queued once.
// FOOTFALL_CAMPAIGN_ROUNDS sets the number of rounds.
func TestCampaignsOfKilledNode(t *testing.T) {
	local.SkipUnlessHeavy(t)
	const customers, limit = 200, 3
	rounds := 20
	if n, err := strconv.Atoi(os.Getenv("FOOTFALL_CAMPAIGN_ROUNDS")); err == nil {
		rounds = n
	}
	s, dir := newCampaignShop(t), t.TempDir()
	destinations, file := s.destination("mail", "purpose: email, causes: [campaign]"), reachableAudience(t)
	var names []string
	seen := map[string][]string{} // by rule
	for round := range rounds {
		p := testProcess(t, dir, map[string]string{"audiences.file": file, "destinations": destinations})
		require.NoError(t, p.Start(t.Context()))
		s.conn = p.Conn
		awaitDestinations(t, p.Conn)
		start := func(name, participants string) {
			_, err := footfallv1.NewCampaignServiceClient(p.Conn).StartCampaign(t.Context(), &footfallv1.Campaign{
				Name: name, Audience: "reachable", Destination: "mail", Holdout: new(0.3), Participants: participants,
			})
			require.NoError(t, err)
			names = append(names, name)
		}
		for _, name := range names[max(0, len(names)-2):] {
			for _, rule := range []string{fmt.Sprintf("treated(%q)", name), fmt.Sprintf("held_out(%q)", name)} {
				seen[rule] = s.list("%s", rule)
			}
		}
		s.add(fmt.Sprint("refuses", round, "-"), 10, false)
		if round == 0 {
			start("welcome", campaigns.Entrants)
		}
		s.add(fmt.Sprint("c", round, "-"), customers, true)
		start(fmt.Sprint("a", round), campaigns.Members)
		start(fmt.Sprint("b", round), campaigns.Members)
		<-time.After(rand.N(400 * time.Millisecond))
		require.NoError(t, p.Kill())
	}

	s.node = s.start(dir, destinations)
	s.awaitCounts("welcome", considers(rounds*(customers+10)-10))
	for _, name := range names {
		s.awaitCounts(name, allReceived)
	}
	s.awaitDrained()
	for rule, ids := range seen {
		require.Subset(t, s.list("%s", rule), ids, rule)
	}
	queued := map[string]int{}
	for shard := range 4 {
		rows, err := s.node.host.Transitions(t.Context(), shard, 0, 1_000_000)
		require.NoError(t, err)
		for _, row := range rows {
			tr := &footfallv1.Transition{}
			require.NoError(t, tr.UnmarshalVT(row.Body))
			queued[tr.GetCampaign()+" "+tr.GetRecordId()]++
		}
	}
	records, sends, calls, capped := s.records(), 0, 0, 0
	for i, name := range names {
		var treated []string
		for id, rec := range records {
			var round int
			_, _ = fmt.Sscanf(id, "c%d-", &round) // 0 for the others
			group := rec.Group(name)
			require.False(t, strings.HasPrefix(id, "c") && (i == 0 || round <= (i-1)/2) && group == 0, "%s has missed %s", name, id)
			require.False(t, strings.HasPrefix(id, "refuses") && group.Final(), id)
			require.NotEqual(t, behavior.Merged, group, "%s is in both groups of %s", id, name)
			require.LessOrEqual(t, int(rec.FinalGroups()), limit, id)
			if group == behavior.Capped {
				capped++
			}
			if group == behavior.Treated {
				treated = append(treated, id)
				require.Equal(t, 1, queued[name+" "+id], "%s %s", name, id)
			}
		}
		require.Equal(t, slices.Sorted(slices.Values(treated)), s.sent(name), name)
		for _, ids := range s.sends[name] {
			sends, calls = sends+1, calls+len(ids)
		}
	}
	require.True(t, capped > 0 || rounds == 1)
	t.Logf("%d rounds: %d sends, %d repeated calls, %d times capped", rounds, sends, calls-sends, capped)
}
