// Package chaos tests a cluster whose nodes, servers and network fail under load. It holds tests
// only: TestChaos injects every kind of fault in random order, TestPromises checks the times that
// the documentation states, TestSoak restarts nodes for half an hour.
//
// Nodes, RabbitMQ and PostgreSQL are real processes. All traffic between them passes proxies of the
// test, which can block each direction. docs/design/fault-tests.md lists the faults and the checks,
// and says how to run longer tests.
package chaos
