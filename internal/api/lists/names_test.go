package lists_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors"
	"footfall/actors/audiences/expression"
	"footfall/behavior/catalogue"
	"footfall/internal/api/lists"
	"footfall/messages"
	"footfall/store/storage"
)

// countingHost counts the shards that are searched.
type countingHost struct {
	*actors.Host
	searched int
}

func (h *countingHost) FindNames(ctx context.Context, shard int, f *expression.NameFinder) error {
	h.searched++
	return h.Host.FindNames(ctx, shard, f)
}

// After a restart, the checker finds the names of passivated customers and of orders in pages.
func TestNameChecker(t *testing.T) {
	const shards = 2
	dir := t.TempDir()
	disk, err := storage.Open(storage.Options{
		LogDir: filepath.Join(dir, "log"), StoreDir: filepath.Join(dir, "store"), Identity: storage.Identity(shards, time.UTC, "USD"),
	})
	require.NoError(t, err)
	defer func() { require.NoError(t, disk.Close()) }()
	start := func() *actors.Host {
		h, err := actors.NewHost(actors.Config{Node: "n", Shards: shards, Location: time.UTC, Currency: "USD", MemoryBudget: 1, Now: time.Now}, disk.Log, disk.Store, nil)
		require.NoError(t, err)
		require.NoError(t, h.Start(t.Context()))
		return h
	}
	var events []messages.EncodedEvent
	add := func(customer string, day int, kind string) {
		at := time.Date(2020, 1, 1+day, 12, 0, 0, 0, time.UTC).Format(time.RFC3339)
		ev, invalid := messages.DecodeJSONEvent(fmt.Appendf(nil, `{"event_id":"%d","customer_id":%q,"time":%q,%s}`, day, customer, at, kind))
		require.Nil(t, invalid)
		shard := messages.ShardOf(customer, shards)
		events = append(events, messages.EncodeEvents(shard, ev)...)
	}
	const usual = `"purchase":{"lines":[{"product_id":"milk","department":"DAIRY","amount":1}]}`
	add("zoe", 0, `"purchase":{"store_id":"Harbour","channel":"web","lines":[{"product_id":"coat-1","department":"WOMEN","amount":1}]}`)
	add("zoe", 1, `"profile":{"attributes":{"country":"DE"}}`)
	for i := range 2000 {
		add(fmt.Sprint("c", i), 0, usual)
		add("zoe", 2+i/10, usual)
	}
	h := start()
	require.Empty(t, h.AppendAll(t.Context(), events))
	require.NoError(t, h.WaitIdle(t.Context(), false))
	require.NoError(t, h.Stop(t.Context()))

	host := &countingHost{Host: start()}
	host.SetCatalogue(catalogue.New([]catalogue.Product{{ID: "unsold", Category: "Ground Coffee", Brand: "Acme"}}))
	now := time.Now()
	checker := &lists.NameChecker{Host: host, Shards: shards, Now: func() time.Time { return now }}
	check := func(text string) []string {
		e, err := expression.Condition(text, nil)
		require.NoError(t, err)
		host.searched = 0
		return checker.Warnings(t.Context(), e)
	}
	require.Empty(t, check(`orders.department("DAIRY").count() > 0`))
	require.Equal(t, 1, host.searched, "the search ends with the last name")
	const right = `orders.product(["coat-1", "unsold"]).department(["WOMEN", ""]).store("Harbour").channel("web").brand("Acme").count() > 0 && has(attributes.country)`
	require.Empty(t, check(right))
	require.Empty(t, check(right))
	require.Zero(t, host.searched, "found names are cached")
	const wrong = `orders.product(["coat1", "unsolt"]).store("web").channel("Web").category("coffee").count() > 0 && attributes.contry == "DE"`
	category := `no product in the catalogue has the category "coffee"; did you mean "Ground Coffee"?`
	require.Equal(t, []string{
		`no order has the product "coat1"; did you mean "coat-1"?`,
		`no order has the product "unsolt"; did you mean "unsold"?`,
		`no order has the store "web"; check the spelling`,
		`no order has the channel "Web"; did you mean "web"?`,
		category,
		`no customer has the attribute "contry"; did you mean "country"?`,
	}, check(wrong))

	host.SetCatalogue(catalogue.New([]catalogue.Product{{ID: "unsold", Category: "Ground Coffee"}}))
	now = now.Add(time.Hour)
	require.Equal(t, []string{`no product in the catalogue has the brand "Acme"; check the spelling`}, check(right))

	checker.Host = unservedHost{host}
	require.Equal(t, []string{category}, check(wrong), "the shard may have the other names")

	long := strings.Repeat("x", messages.MaxName+1)
	require.Len(t, check(fmt.Sprintf(`orders.product(%q).count() > 0`, long)), 1)
	require.Zero(t, host.searched, "nobody can have the name")

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	e, err := expression.Condition(`orders.category("coffee").count() > 0`, nil)
	require.NoError(t, err)
	require.Empty(t, checker.Warnings(ended, e), "the catalogue is not read")
	require.NoError(t, host.Stop(t.Context()))
}

// unservedHost fails to search the second shard.
type unservedHost struct{ lists.NameHost }

func (h unservedHost) FindNames(ctx context.Context, shard int, f *expression.NameFinder) error {
	if shard == 1 {
		return &actors.NotActiveError{Shard: shard}
	}
	return h.NameHost.FindNames(ctx, shard, f)
}
