package local

import (
	"context"
	"fmt"
)

// Brokers are the brokers of one RabbitMQ cluster.
type Brokers []*Broker

// TestBrokers starts a cluster of n brokers for a test, which ends them and removes their data. The
// options apply to each; Dir and Port must be empty.
func TestBrokers(tb TB, n int, o BrokerOptions) Brokers {
	tb.Helper()
	brokers := Brokers{TestBroker(tb, o)}
	for len(brokers) < n {
		brokers = append(brokers, TestJoin(tb, brokers[0], o))
	}
	return brokers
}

// URLs returns the first user's AMQP URL of a virtual host at each broker.
func (bs Brokers) URLs(host string) []string {
	urls := make([]string, len(bs))
	for i, b := range bs {
		urls[i] = b.URLIn(host, b.options.Users[0].Name)
	}
	return urls
}

// Join starts another broker as a member of b's cluster, and waits until it answers. The new broker
// uses b's port mapper, which Kill and Halt leave running: stop it before b.
func (b *Broker) Join(ctx context.Context, o BrokerOptions) (*Broker, error) {
	return startBroker(ctx, o, b)
}

// TestJoin adds a broker to b's cluster for a test, which ends it and removes its data.
func TestJoin(tb TB, b *Broker, o BrokerOptions) *Broker {
	tb.Helper()
	return testBroker(tb, o, b)
}

// Name is the broker's Erlang node name, by which RabbitMQ's tools know it.
func (b *Broker) Name() string {
	// RabbitMQ finds its data by the name, so a first broker always has the same name. It has a
	// port mapper of its own.
	if b.seed == nil {
		return "footfall@localhost"
	}
	return fmt.Sprintf("footfall-%d@localhost", b.port.dist)
}

// home is the folder with the Erlang cookie, which the brokers of a cluster share.
func (b *Broker) home() string {
	if b.seed != nil {
		return b.seed.home()
	}
	return b.files.home()
}

// joinSettings returns the settings of rabbitmq.conf with which the first start joins the seed.
func (b *Broker) joinSettings() map[string]string {
	if b.seed == nil {
		return nil
	}
	return map[string]string{
		"cluster_formation.peer_discovery_backend": "classic_config",
		"cluster_formation.classic_config.nodes.1": b.seed.Name(),
		"cluster_formation.classic_config.nodes.2": b.Name(),
	}
}
