package node

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

func (n *testNode) imports() footfallv1.ImportServiceClient {
	return footfallv1.NewImportServiceClient(n.conn)
}

// restate assigns events to an import that is newer than all live events.
func restate(id string, events ...*footfallv1.Event) []*footfallv1.Event {
	for _, ev := range events {
		ev.Import = &footfallv1.Import{Id: id, AsOf: timestamppb.New(time.Unix(7e9, 0))}
	}
	return events
}

// runImport lists an import and publishes its events.
func (n *testNode) runImport(t *testing.T, id string, events ...*footfallv1.Event) {
	t.Helper()
	_, err := n.imports().PutImport(t.Context(), &footfallv1.ImportInfo{Id: id, State: footfallv1.ImportState_IMPORT_STATE_DONE})
	require.NoError(t, err)
	n.publish(t, restate(id, events...)...)
}

func (n *testNode) undoImport(t *testing.T, id string) (customers int) {
	t.Helper()
	r, err := n.imports().UndoImport(t.Context(), &footfallv1.UndoImportRequest{Id: id})
	require.NoError(t, err)
	require.Equal(t, footfallv1.ImportState_IMPORT_STATE_UNDONE, r.GetImport().GetState())
	return int(r.GetCustomers())
}

func (n *testNode) scanCustomers(t *testing.T, r *footfallv1.ScanOrdersRequest) (all []*footfallv1.ScannedCustomer) {
	t.Helper()
	for shard := range uint32(n.cfg.Shards) {
		r.Shard, r.SkipRelays = shard, shard > 0
		stream, err := n.imports().ScanOrders(t.Context(), r)
		require.NoError(t, err)
		for {
			response, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				break
			}
			require.NoError(t, err)
			all = append(all, response.GetCustomers()...)
		}
	}
	return all
}

// scanOrders returns a sorted description of each scanned order and refund.
func (n *testNode) scanOrders(t *testing.T, r *footfallv1.ScanOrdersRequest) (all []string) {
	t.Helper()
	for _, c := range n.scanCustomers(t, r) {
		for _, o := range c.GetOrders() {
			words := []string{strings.Join(append([]string{c.GetCustomerId()}, c.GetOtherIds()...), "="), o.GetEventId(), messages.FormatMoney(o.GetAmount())}
			add := func(is bool, word string) {
				if is {
					words = append(words, word)
				}
			}
			add(o.GetRefund(), "refund:"+o.GetBasketId())
			add(o.GetRefunded() != 0, "refunded:"+messages.FormatMoney(o.GetRefunded()))
			add(o.GetHeld() != 0, "held:"+messages.FormatMoney(o.GetHeld()))
			add(o.GetCovered(), "covered")
			add(o.GetVoided(), "voided")
			add(o.GetRestated(), "by:"+o.GetImportId())
			add(c.GetShared(), "shared")
			all = append(all, strings.Join(words, " "))
		}
	}
	slices.Sort(all)
	return all
}

func refundOf(customer, id, order string, at time.Time, amount string, lines ...*footfallv1.Line) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: id, CustomerId: customer, Time: timestamppb.New(at),
		Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: order, Amount: amount, Lines: lines}},
	}
}

func voidOf(customer, id, kind string) *footfallv1.Event {
	return &footfallv1.Event{EventId: id, CustomerId: customer, Time: timestamppb.New(monday), Kind: &footfallv1.Event_Void{Void: &footfallv1.Void{Kind: kind}}}
}

// ordersOf returns orders of one customer before monday.
func ordersOf(customer string, count int, gap time.Duration) (events []*footfallv1.Event) {
	for i := range count {
		events = append(events, purchase(customer, fmt.Sprint(customer, i), monday.AddDate(0, 0, -1).Add(-time.Duration(i)*gap), "1"))
	}
	return events
}

// crowd returns an old order for each of more customers than the smallest memory budget holds.
func crowd() (events []*footfallv1.Event) {
	for i := range crowdSize {
		events = append(events, ordersOf(fmt.Sprint("crowd", i, "-"), 1, 0)...)
	}
	return events
}

const crowdSize = 4000

// TestScanOrders scans people, guests and a shared ID with their pages: right after their events were
// accepted, and again when most are passivated.
func TestScanOrders(t *testing.T) {
	c := testConfig(t.TempDir())
	n := startNode(t, c)
	later := monday.AddDate(0, 0, 1)
	first := purchase("ann", "1", monday, "20")
	first.GetPurchase().StoreId = "north"
	n.publish(t, slices.Concat(crowd(), ordersOf("till", 2500, time.Second), ordersOf("often", 200, time.Hour))...)
	n.runImport(t, "a", first, refundOf("ann", "1", "1", later, "5"), voidOf("ann", "gone", ""), purchase("ann", "2", later, "7"))
	n.publish(t, purchase("guest:g", "3", monday, "3"), refundOf("bob", "r", "unknown", monday, "9"), refundOf("bob", "late", "unknown", later, "1"),
		purchase("cem", "4", monday, "4"), purchase("zoe", "5", monday, "5"), login("cem", "i", "zoe", monday, true))

	check := func() {
		t.Helper()
		want := []string{
			"ann 1 20.00 refunded:5.00 by:a", "ann 1 5.00 refund:1 refunded:5.00 by:a", "ann gone 0.00 voided by:a",
			"bob r 9.00 refund:unknown held:9.00", "guest:g 3 3.00", "zoe=cem 4 4.00", "zoe=cem 5 5.00",
		}
		require.Equal(t, want, n.scanOrders(t, &footfallv1.ScanOrdersRequest{From: timestamppb.New(monday), Until: timestamppb.New(later)}))
		require.Equal(t, []string{want[0], want[1], "often often199 1.00", "till till7 1.00 shared"},
			n.scanOrders(t, &footfallv1.ScanOrdersRequest{Numbers: []string{"1", "till7", "often199", "none"}}))
		all := n.scanOrders(t, &footfallv1.ScanOrdersRequest{})
		require.Len(t, all, crowdSize+2700+len(want)+2)
		require.Len(t, slices.Compact(all), len(all))
	}
	check()
	var flat behavior.Event
	require.NoError(t, behavior.Flatten(first, &flat))
	o := n.scanCustomers(t, &footfallv1.ScanOrdersRequest{Numbers: []string{"1"}})[0].GetOrders()[0]
	require.Equal(t, []any{flat.Digest, flat.AsOf, flat.Time, "north"}, []any{o.GetDigest(), o.GetAsOfMs(), o.GetTimeMs(), o.GetStoreId()})

	n.stop(t)
	c.CustomerMemory = 1
	n = startNode(t, c)
	check()
	shards, err := n.ListShards(t.Context(), &footfallv1.ListShardsRequest{})
	require.NoError(t, err)
	var resident uint64
	for _, s := range shards.GetShards() {
		resident += s.GetResident()
	}
	require.Less(t, resident, uint64(crowdSize/2))

	stream, err := n.imports().ScanOrders(t.Context(), &footfallv1.ScanOrdersRequest{Shard: 4})
	require.NoError(t, err)
	_, err = stream.Recv()
	require.ErrorContains(t, err, "shard: must be from 0 to 3, not 4")
}

// TestUndoImport imports and undoes the same import twice, with resident and passivated customers. Each
// time, the cluster is as before.
func TestUndoImport(t *testing.T) {
	c := testConfig(t.TempDir())
	c.CustomerMemory, c.WarehouseInterval = 1, time.Millisecond
	n := startNode(t, c)
	audience := footfallv1.NewAudienceServiceClient(n.conn)
	_, err := audience.SaveAudience(t.Context(), &footfallv1.SaveAudienceRequest{Name: "buyers", Where: "purchases > 0"})
	require.NoError(t, err)
	n.publish(t, purchase("live", "1", monday, "10"), purchase("voided", "2", monday, "20"), purchase("replaced", "3", monday, "30"),
		purchase("zoe", "4", monday.AddDate(0, 0, 2), "1"), login("cem", "i", "zoe", monday, true))
	n.runImport(t, "other", purchase("other", "5", monday, "50"))
	replacement := restate("other", purchase("replaced", "3", monday, "33"))
	n.publish(t, replacement...)

	describe := func() (lines []string) {
		ctx := t.Context()
		list, err := n.ListCustomers(ctx, &footfallv1.ListCustomersRequest{Guests: true})
		require.NoError(t, err)
		for _, c := range list.GetCustomers() {
			lines = append(lines, fmt.Sprint(c.GetCustomerId(), " ", c.GetPurchases(), " ", c.GetSpend()))
		}
		if !local.Heavy() { // audiences and reports take seconds
			return lines
		}
		n.waitIdle(t)
		_, err = n.FlushWarehouse(ctx, &footfallv1.FlushWarehouseRequest{})
		require.NoError(t, err)
		shards, err := n.ListShards(ctx, &footfallv1.ListShardsRequest{})
		require.NoError(t, err)
		for _, s := range shards.GetShards() {
			lines = append(lines, fmt.Sprint("shard ", s.GetShard(), s.GetCustomers()))
		}
		buyers, err := audience.GetAudience(ctx, &footfallv1.GetAudienceRequest{Name: "buyers"})
		require.NoError(t, err)
		report, err := n.GetReport(ctx, &footfallv1.GetReportRequest{Name: "sales", Parameters: map[string]string{"by": "month", "from": "2016-01-01"}})
		require.NoError(t, err)
		require.NotEmpty(t, report.GetRows())
		return append(lines, fmt.Sprint(buyers.GetCustomers(), reportstest.Rows(report)))
	}
	orders := n.scanOrders(t, &footfallv1.ScanOrdersRequest{})
	before := describe()

	for range 2 {
		event := func(customer string) *footfallv1.Event { return view(customer, "e", monday) }
		profile, consent := event("profile"), event("consent")
		profile.Kind = &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{"tier": "gold"}}}
		consent.Kind = &footfallv1.Event_Consent{Consent: &footfallv1.Consent{Purpose: "email", Granted: new(true)}}
		yielding := restate("a", purchase("replaced", "3", monday, "31"))[0]
		yielding.Import.AsOf = timestamppb.New(monday)
		n.publish(t, yielding)
		n.runImport(t, "a", slices.Concat(crowd(), ordersOf("till", 1500, time.Second), ordersOf("often", 200, time.Hour), []*footfallv1.Event{
			purchase("live", "1", monday, "11"), voidOf("voided", "2", ""), purchase("new", "6", monday, "60"), refundOf("new", "6", "6", monday, "60"),
			purchase("guest:g", "7", monday, "70"), purchase("zoe", "8", monday, "80"), voidOf("void", "9", ""), profile, consent,
		})...)
		n.scanOrders(t, &footfallv1.ScanOrdersRequest{})
		require.NotEqual(t, before, describe())

		require.Equal(t, crowdSize+11, n.undoImport(t, "a"))
		require.Equal(t, orders, n.scanOrders(t, &footfallv1.ScanOrdersRequest{}))
		require.Equal(t, before, describe())
		for _, id := range []string{"till", "often", "new", "guest:g", "void", "profile", "consent"} {
			require.Equal(t, http.StatusNotFound, n.get(t, customerPath(id), nil), id)
		}
		require.Zero(t, n.undoImport(t, "a"))
	}
	n.replayAll(t)
}

// TestMoveOrder moves an order with a live refund to another customer, as the importer does, while the
// file's refunded total has the same money. It counts once, also after a merge of the two.
func TestMoveOrder(t *testing.T) {
	n := startNode(t, testConfig(t.TempDir()))
	for i, ids := range [][2]string{{"ann", "bob"}, {"dan", "cem"}} { // the ID that sorts first keeps the record
		from, to, number := ids[0], ids[1], fmt.Sprint(i)
		returned := &footfallv1.Line{ProductId: "p", Department: "PASTRY", QuantityThousandths: 500, Amount: "4.00", Discount: "0.00"}
		n.runImport(t, "first"+number, purchase(from, number, monday, "20"))
		n.publish(t, refundOf(from, "r", number, monday.AddDate(0, 0, 1), "5", returned))
		request := &footfallv1.ScanOrdersRequest{Numbers: []string{number}}
		refund := n.scanCustomers(t, request)[0].GetOrders()[1]
		require.True(t, proto.Equal(returned, refund.GetLines()[0]), refund)

		n.runImport(t, "move"+number, voidOf(from, number, ""), voidOf(from, "r", "refund"), purchase(to, number, monday, "20"),
			refundOf(to, "r", refund.GetBasketId(), time.UnixMilli(refund.GetTimeMs()), messages.FormatMoney(refund.GetAmount()), refund.GetLines()...),
			refundOf(to, number, number, monday, "5"))
		check := func(id, want string) {
			t.Helper()
			n.scanCustomers(t, request) // waits for relays
			c, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id})
			require.NoError(t, err)
			l := c.GetLifetime()
			require.Equal(t, want, fmt.Sprint(l.GetPurchases(), " ", l.GetSpend(), " ", l.GetHeld()), id)
		}
		check(from, "0 0.00 0.00")
		check(to, "1 15.00 0.00")
		n.publish(t, login(from, "i", to, monday, true))
		check(from, "1 15.00 0.00")
		require.Equal(t, 1, n.undoImport(t, "move"+number))
		require.Equal(t, []string{
			fmt.Sprintf("%s=%s %d 20.00 refunded:5.00 by:first%[3]d", to, from, i), fmt.Sprintf("%s=%s r 5.00 refund:%d refunded:5.00", to, from, i),
		}, n.scanOrders(t, request))
	}
}

func TestListImports(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := testConfig(t.TempDir())
	n := startNode(t, c)
	put := func(info *footfallv1.ImportInfo) error {
		_, err := n.imports().PutImport(t.Context(), info)
		return err
	}
	running := footfallv1.ImportState_IMPORT_STATE_RUNNING
	var writers errgroup.Group
	for i := range 12 {
		writers.Go(func() error {
			return put(&footfallv1.ImportInfo{Id: fmt.Sprint("i", i%3), State: running, Started: timestamppb.New(monday.AddDate(0, 0, i%3))})
		})
	}
	require.NoError(t, writers.Wait())
	send := func(method, path, body string) int {
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.HTTPAddr()+path, strings.NewReader(body))
		require.NoError(t, err)
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	require.Equal(t, http.StatusOK, send(http.MethodPut, "/v1/imports/i0",
		`{"state": "done", "files": ["a.csv"], "orders": 3, "as_of": "2017-01-02T00:00:00Z"}`))
	require.Equal(t, http.StatusOK, send(http.MethodPost, "/v1/imports/i1:undo", ""))
	require.Equal(t, http.StatusNotFound, send(http.MethodPost, "/v1/imports/unknown:undo", "{}"))
	for field, info := range map[string]*footfallv1.ImportInfo{
		"id: ": {Id: "a/b", State: running}, "state: ": {Id: "a"}, "files: ": {Id: "a", State: running, Files: []string{strings.Repeat("a", 5000)}},
	} {
		err := put(info)
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.ErrorContains(t, err, field)
	}

	n.stop(t)
	n = startNode(t, c)
	var list struct{ Imports []struct{ ID, State string } }
	require.Equal(t, http.StatusOK, n.get(t, "/v1/imports", &list))
	require.Equal(t, "[{i2 running} {i1 undone} {i0 done}]", fmt.Sprint(list.Imports))

	for i := range 997 { // older than all others, and with IDs that begin with each other
		id := fmt.Sprint("old", i+1)
		body := fmt.Sprintf(`{"id": %q, "updated": %q}`, id, monday.Add(time.Duration(i)*time.Second).Format(time.RFC3339))
		writers.Go(func() error {
			return n.storage.Store.PutDocument(t.Context(), messages.ImportDocument, id, 0, []byte(body))
		})
	}
	require.NoError(t, writers.Wait())
	require.NoError(t, put(&footfallv1.ImportInfo{Id: "new", State: running}))
	require.Equal(t, http.StatusOK, n.get(t, "/v1/imports", &list))
	require.Len(t, list.Imports, 1000)
	require.Equal(t, "new", list.Imports[0].ID)
	require.NotContains(t, fmt.Sprint(list.Imports), "{old1 ")
}
