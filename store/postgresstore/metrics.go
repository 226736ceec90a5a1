package postgresstore

import (
	"strconv"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
)

var (
	connectionsDesc = prometheus.NewDesc("footfall_store_connections", "Connections to a database, by state.", []string{"database", "pool", "state"}, nil)
	limitDesc       = prometheus.NewDesc("footfall_store_connections_limit", "Maximum number of connections to a database.", []string{"database", "pool"}, nil)
	waitsDesc       = prometheus.NewDesc("footfall_store_connection_waits_total", "Calls that waited for a connection.", []string{"database", "pool"}, nil)
	waitedDesc      = prometheus.NewDesc("footfall_store_connection_wait_seconds_total", "Time that calls waited for a connection.", []string{"database", "pool"}, nil)
	retriesDesc     = prometheus.NewDesc("footfall_store_retries_total", "Repeated attempts of calls to a database.", []string{"database"}, nil)
	failuresDesc    = prometheus.NewDesc("footfall_store_failures_total", "Calls to a database that failed after all attempts.", []string{"database"}, nil)
	openedDesc      = prometheus.NewDesc("footfall_store_connections_opened_total", "Connections to a database that were opened.", []string{"database", "pool"}, nil)
	abandonedDesc   = prometheus.NewDesc("footfall_store_connection_waits_abandoned_total", "Calls that were cancelled while they waited for a connection.", []string{"database", "pool"}, nil)
	errorsDesc      = prometheus.NewDesc("footfall_store_errors_total", "Failed attempts of calls to a database, by reason.", []string{"database", "reason"}, nil)
	upDesc          = prometheus.NewDesc("footfall_store_up", "1 if the database answered the last call, else 0.", []string{"database"}, nil)
	regressionsDesc = prometheus.NewDesc("footfall_store_regressions_total", "Times that a database had lost committed writes of a shard, as after a failover to a lagging replica.", []string{"database"}, nil)
	replayedDesc    = prometheus.NewDesc("footfall_store_commits_without_answer_total", "Checkpoints whose commit succeeded although its answer was lost.", nil, nil)
)

// The connection pools of a database.
const (
	poolShards = "shards"
	poolLeases = "leases"
)

// The reasons why an attempt fails.
const (
	reasonConnection = iota // none could be opened, or it was lost
	reasonServer            // it is stopping, starting, full, or a standby
	reasonConflict          // between two transactions
	reasonTimeout
	reasonRefused // an error that a retry cannot fix, such as a missing privilege
	reasons
)

var reasonNames = [reasons]string{"connection", "server", "conflict", "timeout", "refused"}

// newCallSeconds returns the histogram of attempts. Its buckets reach from the round trip of a
// renewal, less than a millisecond, to the timeout of a checkpoint.
func newCallSeconds() *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "footfall_store_call_seconds",
		Help:    "Duration of each attempt of a call to a database, including the wait for a connection.",
		Buckets: prometheus.ExponentialBuckets(500e-6, 2.5, 12),
	}, []string{"database", "pool"})
}

// Describe implements prometheus.Collector.
func (s *Store) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{connectionsDesc, limitDesc, waitsDesc, waitedDesc, retriesDesc, failuresDesc, upDesc, replayedDesc, openedDesc, abandonedDesc, errorsDesc, regressionsDesc} {
		ch <- d
	}
	s.calls.Describe(ch)
}

// Collect implements prometheus.Collector. The label database is the index in the list.
func (s *Store) Collect(ch chan<- prometheus.Metric) {
	send := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, kind, v, labels...)
	}
	s.calls.Collect(ch)
	send(replayedDesc, prometheus.CounterValue, float64(s.replayed.Load()))
	for i, db := range s.databases {
		database := strconv.Itoa(i)
		for name, pool := range map[string]*pgxpool.Pool{poolShards: db.pool, poolLeases: db.lease} {
			st := pool.Stat()
			send(connectionsDesc, prometheus.GaugeValue, float64(st.AcquiredConns()), database, name, "busy")
			send(connectionsDesc, prometheus.GaugeValue, float64(st.IdleConns()), database, name, "idle")
			send(connectionsDesc, prometheus.GaugeValue, float64(st.ConstructingConns()), database, name, "connecting")
			send(limitDesc, prometheus.GaugeValue, float64(st.MaxConns()), database, name)
			send(openedDesc, prometheus.CounterValue, float64(st.NewConnsCount()), database, name)
			send(abandonedDesc, prometheus.CounterValue, float64(st.CanceledAcquireCount()), database, name)
			send(waitsDesc, prometheus.CounterValue, float64(st.EmptyAcquireCount()), database, name)
			send(waitedDesc, prometheus.CounterValue, st.EmptyAcquireWaitTime().Seconds(), database, name)
		}
		up := 1.0
		if db.failed.Load() != nil {
			up = 0
		}
		send(upDesc, prometheus.GaugeValue, up, database)
		for reason := range db.errors {
			send(errorsDesc, prometheus.CounterValue, float64(db.errors[reason].Load()), database, reasonNames[reason])
		}
		send(regressionsDesc, prometheus.CounterValue, float64(db.regressions.Load()), database)
		send(retriesDesc, prometheus.CounterValue, float64(db.retries.Load()), database)
		send(failuresDesc, prometheus.CounterValue, float64(db.failures.Load()), database)
	}
}
