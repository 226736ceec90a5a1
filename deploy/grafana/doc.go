// Package grafana defines Footfall's dashboards in Go. [Dashboards] returns their JSON; `make
// dashboards` writes it into the folder dashboards, which is committed, and provisioning/ tells
// Grafana to load it from there.
//
// Tests check for each dashboard:
//
//   - The committed JSON equals the output of the code.
//   - Every panel has a unit, and a description of its data and their normal values.
//   - Every query returns data from a cluster under load.
//   - Colours come from a palette that people with any colour vision can distinguish. States are
//     also shown as words.
//
// Links between dashboards keep the chosen node, shard, model and version.
package grafana
