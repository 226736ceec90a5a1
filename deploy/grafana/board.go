package grafana

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
)

// Dashboard is a dashboard in the format that Grafana loads.
type Dashboard struct {
	// File is its name in the folder dashboards.
	File string
	JSON []byte
}

// DefaultRunbooks is the default address of the runbooks: a node on this machine.
const DefaultRunbooks = "http://127.0.0.1:8080/runbooks"

// Dashboards generates all dashboards. runbooks is the address of the runbooks for browsers.
func Dashboards(runbooks string) ([]Dashboard, error) {
	var all []Dashboard
	for _, b := range []board{operations(), dataQuality(), modelBehaviour(), consumerInsights()} {
		d, err := b.build(runbooks)
		if err != nil {
			return nil, fmt.Errorf("dashboard %s: %w", b.title, err)
		}
		text, err := json.MarshalIndent(d, "", "  ")
		if err != nil {
			return nil, err
		}
		all = append(all, Dashboard{b.uid + ".json", append(text, '\n')})
	}
	return all, nil
}

// board holds the parts that differ between dashboards.
type board struct {
	uid, title, about string
	from              string
	variables         []variable
	rows              []row
}

// row is a titled row of panels, which fill lines of 24 columns. A folded row sends no queries
// until it is opened.
type row struct {
	title  string
	folded bool
	panels []*panel
}

func open(title string, panels ...*panel) row { return row{title: title, panels: panels} }
func folded(title string, panels ...*panel) row {
	return row{title: title, folded: true, panels: panels}
}

// variable is a dashboard variable with the values of a label.
type variable struct {
	name, label, about, query string
	// single allows one value, not several or all.
	single bool
}

var (
	byCluster = variable{name: "cluster", label: "Cluster", about: "Name of the cluster", query: "label_values(footfall_build_info, cluster)", single: true}
	byNode    = variable{name: "node", label: "Node", about: "Name of the node", query: "label_values(footfall_build_info, instance)"}
	byShard   = variable{name: "shard", label: "Shard", about: "Number of the shard", query: "label_values(footfall_shard_owned, shard)"}
	byModel   = variable{name: "model", label: "Model", about: "Models that serve", query: "label_values(footfall_inference_rows_total, model)"}
	byVersion = variable{name: "version", label: "Version", about: "Versions of the chosen models", query: `label_values(footfall_inference_rows_total{model=~"$model"}, version)`}
)

// tag marks all dashboards of Footfall: links between them use it.
const tag = "footfall"

func source() common.DataSourceRef {
	return common.DataSourceRef{Type: new("prometheus"), Uid: new("${datasource}")}
}

// model is the dashboard format that every current Grafana loads from files.
type model = dashboard.Dashboard //nolint:staticcheck // only Grafana 12 and later load its successor from files

var newBuilder = dashboard.NewDashboardBuilder //nolint:staticcheck // see model

func (b board) build(runbooks string) (model, error) {
	others := dashboard.NewDashboardLinkBuilder("Footfall").Type(dashboard.DashboardLinkTypeDashboards).Tags([]string{tag}).
		IncludeVars(true).KeepTime(true).Tooltip("The other dashboards, with the same choices")
	pages := dashboard.NewDashboardLinkBuilder("Runbooks").Type(dashboard.DashboardLinkTypeLink).Url("${runbooks}").Icon("doc").
		TargetBlank(true).Tooltip("A page for each alert: its meaning, how to find the cause, what to do")
	d := newBuilder(b.title)
	d = d.Uid(b.uid).Description(b.about).Tags([]string{tag}).Time(b.from, "now").Refresh("30s").Timezone("browser").
		Tooltip(dashboard.DashboardCursorSyncCrosshair).Readonly().Link(others).Link(pages).
		WithVariable(dashboard.NewDatasourceVariableBuilder("datasource").Label("Data source").Type("prometheus"))
	d = d.WithVariable(byCluster.builder())
	for _, v := range b.variables {
		v.query = ofCluster(v.query)
		d = d.WithVariable(v.builder())
	}
	d = d.WithVariable(dashboard.NewTextBoxVariableBuilder("runbooks").Label("Runbooks at").
		Description("Address of the runbooks for browsers. Every node serves them").DefaultValue(dashboard.StringOrMap{String: new(runbooks)}).
		Current(chosen(runbooks)))
	for _, a := range annotations() {
		d = d.Annotation(a)
	}
	for _, r := range b.rows {
		head := dashboard.NewRowBuilder(r.title)
		if r.folded {
			for _, p := range r.panels {
				head = head.WithPanel(p)
			}
			d = d.WithRow(head.Collapsed(true))
			continue
		}
		d = d.WithRow(head)
		for _, p := range r.panels {
			d = d.WithPanel(p)
		}
	}
	out, err := d.Build()
	if err != nil {
		return out, err
	}
	for i := range out.Links {
		out.Links[i].Placement = nil // below the title, not in the menu
	}
	enumerate(&out)
	return out, nil
}

func chosen(value string) dashboard.VariableOption {
	v := dashboard.StringOrArrayOfString{String: new(value)}
	return dashboard.VariableOption{Selected: new(true), Text: v, Value: v}
}

func (v variable) builder() *dashboard.QueryVariableBuilder {
	b := dashboard.NewQueryVariableBuilder(v.name).Label(v.label).Description(v.about).Datasource(source()).
		// Type 5 is a query in text form.
		Query(dashboard.StringOrMap{Map: map[string]any{"qryType": 5, "query": v.query, "refId": "PrometheusVariableQueryEditor-VariableQuery"}}).
		Definition(v.query).Refresh(dashboard.VariableRefreshOnTimeRangeChanged).Sort(dashboard.VariableSortNumericalAsc)
	if v.single {
		return b
	}
	return b.Multi(true).IncludeAll(true).AllValue(".*").Current(dashboard.VariableOption{
		Selected: new(true), Text: dashboard.StringOrArrayOfString{ArrayOfString: []string{"All"}}, Value: dashboard.StringOrArrayOfString{ArrayOfString: []string{"$__all"}},
	})
}

// annotations marks alerts and starts of nodes in all panels.
func annotations() []*dashboard.AnnotationQueryBuilder {
	annotation := func(name, expr, title, color string) *dashboard.AnnotationQueryBuilder {
		expr = ofCluster(expr)
		return dashboard.NewAnnotationQueryBuilder().Name(name).Enable(true).IconColor(color).Datasource(source()).
			Expr(expr).Step("60s").TitleFormat(title).TextFormat("{{instance}}").
			Target(prometheus.NewDataqueryBuilder().Expr(expr).RefId("Anno").Range().Interval("60s"))
	}
	return []*dashboard.AnnotationQueryBuilder{
		annotation("Alerts", `ALERTS{alertstate="firing",alertname=~"Footfall.*"}`, "{{alertname}}", orange),
		annotation("Starts of nodes", `changes(process_start_time_seconds{job=~".*footfall.*"}[1m]) > 0`, "start", sky),
	}
}

// enumerate numbers the panels in order. Links to a panel use its number.
func enumerate(d *model) {
	var next uint32
	take := func() *uint32 { next++; return new(next) }
	for i := range d.Panels {
		if p := d.Panels[i].Panel; p != nil {
			p.Id = take()
		}
		if r := d.Panels[i].RowPanel; r != nil {
			r.Id = *take()
			for j := range r.Panels {
				r.Panels[j].Id = take()
			}
		}
	}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
