package recoverytest_test

import (
	"context"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// disaster is one test: a shop under load, and the servers that all disasters share.
type disaster struct {
	*shop
	// name is the prefix of its virtual hosts and of its folders in the bucket.
	name    string
	brokers local.Brokers
	s3      *local.SeaweedFS
}

// TestDisasters runs a shop on two nodes, with default settings unless a disaster names others.
// Each disaster happens under load, shortly after an erase, and ends with the shop recovered.
// Afterwards everything must be as the ledger has it.
func TestDisasters(t *testing.T) {
	local.SkipUnlessHeavy(t)
	disasters := []struct {
		name string
		run  func(*disaster, *testing.T)
	}{
		{"lagging-failover", (*disaster).failOver},
		{"old-dump", (*disaster).restoreDump},
		{"database-lost", (*disaster).loseDatabase},
		{"broker-lost", (*disaster).loseBroker},
		{"both-lost", (*disaster).loseBoth},
		{"more-shards", (*disaster).addShards},
	}
	options := local.BrokerOptions{Prefix: local.CurrentRabbitMQ(t)}
	for _, d := range disasters {
		options.VHosts = append(options.VHosts, d.name, d.name+"-new")
	}
	s3, brokers := local.TestSeaweedFS(t), local.TestBrokers(t, 3, options)
	running, err := brokers[0].Eval(t.Context(), "length(rabbit_nodes:list_running()).")
	require.NoError(t, err)
	require.Equal(t, "3", running)

	for _, one := range disasters {
		t.Run(one.name, func(t *testing.T) {
			d := &disaster{shop: newShop(t, s3, one.name), name: one.name, brokers: brokers, s3: s3}
			one.run(d, t)
			d.awaitLoad(t, 50)
			d.stopLoad()
			d.requireExact(t)

			// What the nodes have in memory must also be in their store.
			d.at().killNodes(t)
			d.at().start(t)
			d.requireExact(t)
		})
	}
}

// failOver promotes a replica that lacks the last decisions, erasures and checkpoints. The nodes
// keep running, and there is no command to run.
func (d *disaster) failOver(t *testing.T) {
	at := d.openSite(t, nil)
	replica, err := at.postgres.StartReplica(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, replica.Stop(context.WithoutCancel(t.Context()))) })
	d.checkpoint(t)
	require.NoError(t, replica.Disconnect(t.Context()))
	d.carryOn(t)
	require.NoError(t, replica.FailOver(t.Context()))
}

// restoreDump replaces the database with a dump from before the last decisions, erasures and
// writes to the warehouse.
func (d *disaster) restoreDump(t *testing.T) {
	at := d.openSite(t, nil)
	database := "DATABASE=" + at.setting("store.url")
	d.checkpoint(t)
	at.runDocs(t, "Back up a cluster", database)
	d.carryOn(t)
	at.killNodes(t)
	at.run(t, nil, "psql", at.postgres.URL(""), "-v", "ON_ERROR_STOP=1", "-c", "DROP DATABASE footfall WITH (FORCE)", "-c", "CREATE DATABASE footfall")
	at.runDocs(t, "Restore a dump of the database", database)
	at.start(t)
}

func (d *disaster) loseDatabase(t *testing.T) {
	old := d.openSite(t, nil)
	d.carryOn(t)
	require.NoError(t, old.postgres.Kill())
	old.killNodes(t)
	require.Zero(t, d.rebuild(t, "The database is lost", nil))
}

func (d *disaster) loseBroker(t *testing.T) {
	broker := local.TestBroker(t, local.BrokerOptions{Prefix: local.CurrentRabbitMQ(t)})
	old := d.openSite(t, map[string]string{"log.url": broker.URL()})
	d.carryOn(t)
	require.NoError(t, broker.Kill())
	old.killNodes(t)
	d.resend(t, d.rebuild(t, "The broker is lost", nil))
}

// loseBoth leaves only the object store. The warehouse's interval is short, so that the test lasts
// for several of them.
func (d *disaster) loseBoth(t *testing.T) {
	const interval = 10 * time.Second
	broker := local.TestBroker(t, local.BrokerOptions{Prefix: local.CurrentRabbitMQ(t)})
	old := d.openSite(t, map[string]string{"log.url": broker.URL(), "warehouse.interval": interval.String()})
	d.decide(t)
	d.awaitLoad(t, int(3*interval/storyPause))
	d.erase(t)
	d.awaitLoad(t, 20)
	failed := time.Now()
	lag := warehouseLag(t, old)
	require.NoError(t, broker.Kill())
	require.NoError(t, old.postgres.Kill())
	old.killNodes(t)

	lost := d.rebuild(t, "Database and broker are lost", nil)
	require.NotZero(t, lost)
	t.Logf("the span begins %v before the disaster; the reported lag was %v", failed.Sub(lost.from), lag)
	// The command rounds to seconds.
	require.LessOrEqual(t, failed.Truncate(time.Second).Sub(lost.from), interval+lag+time.Second)
	d.resend(t, lost)
}

func (d *disaster) addShards(t *testing.T) {
	old := d.openSite(t, nil)
	d.carryOn(t)
	old.stopNodes(t)
	require.Zero(t, d.rebuild(t, "Change the number of shards", map[string]string{"shards": "48"}))
	owners, err := d.at().nodes[0].AwaitBalance(t.Context(), len(old.nodes))
	require.NoError(t, err)
	require.Len(t, owners, 48)
}

// newSite prepares a site with a virtual host of the shared brokers.
func (d *disaster) newSite(t *testing.T, name string, overrides map[string]string) *site {
	t.Helper()
	settings := maps.Clone(d.settings)
	settings["log.url"] = strings.Join(d.brokers.URLs(name), ",")
	maps.Copy(settings, overrides)
	return newSite(t, d.s3, name, settings)
}

// openSite opens the shop at its first site.
func (d *disaster) openSite(t *testing.T, overrides map[string]string) *site {
	t.Helper()
	at := d.newSite(t, d.name, overrides)
	d.open(t, at)
	d.awaitLoad(t, 50)
	return at
}

// checkpoint makes every shard write a checkpoint, which a verification begins with.
func (d *disaster) checkpoint(t *testing.T) {
	t.Helper()
	d.at().footfall(t, "verify")
}

// carryOn runs the shop until the moment of a disaster. By then warehouse, store and log have each
// got further than the one before.
func (d *disaster) carryOn(t *testing.T) {
	t.Helper()
	d.decide(t)
	d.awaitLoad(t, 50)
	d.flushWarehouse(t)
	d.awaitLoad(t, 50)
	d.erase(t)
	d.checkpoint(t)
	d.awaitLoad(t, 20)
}

// span is a time in which nodes have accepted events.
type span struct{ from, until time.Time }

var lostSpan = regexp.MustCompile(`Lost: events that were accepted from (\S+) until (\S+Z)`)

// rebuild moves the shop to a new site with the commands below a heading of back-up.md. It returns
// the span that they name as lost, or zero.
func (d *disaster) rebuild(t *testing.T, heading string, overrides map[string]string) (lost span) {
	t.Helper()
	old, at := d.at(), d.newSite(t, d.name+"-new", overrides)
	config, err := os.ReadFile(at.nodes[0].ConfigFile())
	require.NoError(t, err)
	at.write(t, "new.yaml", string(config))
	out := at.runDocs(t, heading,
		"OLD_WAREHOUSE="+old.setting("warehouse.url"), "OLD_LOG="+old.setting("log.url"), "OLD_STORE="+old.setting("store.url"))
	if !strings.Contains(out, "Nothing is lost.") {
		times := lostSpan.FindStringSubmatch(out)
		require.NotNil(t, times, "the command does not say what is lost")
		lost.from, err = time.Parse(time.RFC3339, times[1])
		require.NoError(t, err)
		lost.until, err = time.Parse(time.RFC3339, times[2])
		require.NoError(t, err)
	}
	d.site.Store(at)
	at.start(t)
	return lost
}

var lateSeconds = regexp.MustCompile(`(?m)^footfall_warehouse_late_seconds\S* (\S+)$`)

// warehouseLag returns the greatest lag of the warehouse that a node reports.
func warehouseLag(t *testing.T, at *site) (lag time.Duration) {
	t.Helper()
	for _, n := range at.nodes {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.HTTP+"/metrics", nil)
		require.NoError(t, err)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		metrics, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		sample := lateSeconds.FindSubmatch(metrics)
		require.NotNil(t, sample, "%s reports no lag", n.Name)
		seconds, err := strconv.ParseFloat(string(sample[1]), 64)
		require.NoError(t, err)
		lag = max(lag, time.Duration(seconds*float64(time.Second)))
	}
	return lag
}
