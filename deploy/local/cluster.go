package local

import (
	"context"
	"errors"
	"maps"
	"sync"
)

// Cluster is the broker and the database that the nodes of one cluster share. Tests, benchmarks and
// make cluster all build their clusters on it.
type Cluster struct {
	Broker   *Broker
	Postgres *Postgres
	// LogURL and StoreURL name the cluster's virtual host and database.
	LogURL, StoreURL string
}

// StartCluster starts a broker and a PostgreSQL server concurrently, and returns once both answer.
func StartCluster(ctx context.Context, b BrokerOptions, p PostgresOptions) (*Cluster, error) {
	var (
		c                      Cluster
		wg                     sync.WaitGroup
		brokerErr, postgresErr error
	)
	wg.Go(func() { c.Broker, brokerErr = StartBroker(ctx, b) })
	c.Postgres, postgresErr = StartPostgres(ctx, p)
	wg.Wait()
	if err := errors.Join(brokerErr, postgresErr); err != nil {
		return nil, errors.Join(err, c.Stop(context.WithoutCancel(ctx)))
	}
	c.LogURL, c.StoreURL = c.Broker.URL(), c.Postgres.URL("")
	return &c, nil
}

// TestCluster starts the servers of a cluster and stops them when the test ends.
func TestCluster(tb TB, b BrokerOptions, p PostgresOptions) *Cluster {
	tb.Helper()
	var (
		c  Cluster
		wg sync.WaitGroup
	)
	wg.Go(func() { c.Broker = TestBroker(tb, b) })
	c.Postgres = TestPostgres(tb, p)
	wg.Wait()
	if tb.Failed() { // Fatalf in another goroutine ends only that goroutine
		tb.Fatalf("the broker did not start")
	}
	c.LogURL, c.StoreURL = c.Broker.URL(), c.Postgres.URL("")
	return &c
}

// Sibling returns an empty cluster on the same servers, with a virtual host and a database of the
// given name. That is much faster than starting new servers.
func (c *Cluster) Sibling(ctx context.Context, name string) (_ *Cluster, err error) {
	sibling := *c
	if sibling.LogURL, err = c.Broker.VHost(ctx, name); err != nil {
		return nil, err
	}
	if sibling.StoreURL, err = c.Postgres.CreateDatabase(ctx, name); err != nil {
		return nil, err
	}
	return &sibling, nil
}

// Settings returns the node settings that connect a node to the cluster, plus the overrides.
func (c *Cluster) Settings(overrides map[string]string) map[string]string {
	settings := map[string]string{"log.url": c.LogURL, "store.url": c.StoreURL}
	maps.Copy(settings, overrides)
	return settings
}

// Stop shuts the servers down gracefully.
func (c *Cluster) Stop(ctx context.Context) (err error) {
	if c.Broker != nil {
		err = c.Broker.Stop(ctx)
	}
	if c.Postgres != nil {
		err = errors.Join(err, c.Postgres.Stop(ctx))
	}
	return err
}
