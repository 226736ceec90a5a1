// Package grafana defines Footfall's dashboards in Go. [Dashboards] returns their JSON; `make
// dashboards` writes it into the folder dashboards, which is committed, and provisioning/ tells
// Grafana to load it from there.
//
// Tests check for each dashboard:
//
//   - The committed JSON is what the code generates.
//   - Every panel has a description of what it shows and what is normal, and a unit.
//   - Every query returns data from a cluster under load.
//   - Colours come from a palette that people with any colour vision can distinguish. States are
//     also shown as words.
//
// Links between dashboards keep the chosen node, shard, model and version.
package grafana
