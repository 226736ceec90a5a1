// Package prometheus holds the configuration of Prometheus for Footfall: recording rules, alerts
// and their tests. It has no code.
//
// Tests check that prometheus.yml is valid, that each alert has a runbook in docs/operate/runbooks
// and a test in which it fires, that no alert fires on a healthy cluster, and that rules use only
// series that nodes have.
package prometheus
