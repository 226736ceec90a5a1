package broker

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/internal/rabbitmq"
)

const (
	// inspectInterval is the time between inspections of the brokers, and problemInterval that time
	// while one has a problem.
	inspectInterval = time.Minute
	problemInterval = 15 * time.Second
	// confirmDelay is the time until a new problem is inspected again, and only then reported: the
	// replicas of a new stream or a restarted broker take a moment to start. It is also the
	// minimum time between inspections.
	confirmDelay = 3 * time.Second
)

// WatchReplicas inspects the brokers until ctx ends, for [Broker.Problems], the log and metrics.
func (b *Broker) WatchReplicas(ctx context.Context) error {
	var suspected bool
	for {
		changed := b.conn.Changed()
		reports := b.log.InspectBrokers(ctx)
		if ctx.Err() != nil {
			return nil
		}
		problems, known := problemsOf(reports), b.Problems()
		added := slices.DeleteFunc(slices.Clone(problems), func(p string) bool { return slices.Contains(known, p) })
		var delay time.Duration
		if suspected = len(added) > 0 && !suspected; !suspected {
			b.reports.Store(&reports)
			for _, problem := range added {
				b.logger.Warn("the log lacks redundancy", "reason", problem)
			}
			if delay = problemInterval; len(problems) == 0 {
				delay = inspectInterval
				if len(known) > 0 {
					b.logger.Info("all brokers are available and have their replicas")
				}
			}
		}
		due := time.After(delay)
		select {
		case <-time.After(confirmDelay):
		case <-ctx.Done():
			return nil
		}
		select {
		case <-due:
		case <-changed: // a broker may have died
		case <-ctx.Done():
			return nil
		}
	}
}

// Problems describes the brokers that were unavailable or lacked replicas at the last inspection,
// with the command that adds the replicas.
func (b *Broker) Problems() []string { return problemsOf(b.lastReports()) }

func (b *Broker) lastReports() []rabbitmq.BrokerReport {
	if reports := b.reports.Load(); reports != nil {
		return *reports
	}
	return nil
}

func problemsOf(reports []rabbitmq.BrokerReport) (problems []string) {
	for _, r := range reports {
		// The loss of the only broker is an outage, which the log reports at once.
		if p := r.Problem(); p != "" && (r.Err == nil || len(reports) > 1) {
			problems = append(problems, p)
		}
	}
	return problems
}

var (
	brokerUpDesc = prometheus.NewDesc("footfall_rabbitmq_broker_up",
		"1 if a broker of log.url answered at the last inspection and holds the log.", []string{"broker"}, nil)
	missingReplicasDesc = prometheus.NewDesc("footfall_rabbitmq_missing_replicas",
		"Streams and quorum queues that need a replica on a broker of log.url and have none.", []string{"broker"}, nil)
)

// replicaCollector exports the last inspection.
type replicaCollector struct{ b *Broker }

func (replicaCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- brokerUpDesc
	ch <- missingReplicasDesc
}

func (c replicaCollector) Collect(ch chan<- prometheus.Metric) {
	for _, r := range c.b.lastReports() {
		up := 0.0
		if r.Err == nil {
			up = 1
			ch <- prometheus.MustNewConstMetric(missingReplicasDesc, prometheus.GaugeValue, float64(len(r.Streams)+len(r.Queues)), r.Addr)
		}
		ch <- prometheus.MustNewConstMetric(brokerUpDesc, prometheus.GaugeValue, up, r.Addr)
	}
}
