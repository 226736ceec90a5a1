package merge

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"footfall/inference/rollout"
	"footfall/messages/footfallv1"
)

// NodeModels are the models that one node reports.
type NodeModels struct {
	Node   string
	Models []*footfallv1.Model
}

// Models merges the models that the nodes report. After a roll-out decision the nodes switch
// versions one by one; until all have, the reports of nodes that know the latest decision take
// precedence. withNode prefixes each device with its node.
func Models(reports []NodeModels, withNode bool) []*footfallv1.Model {
	slices.SortFunc(reports, func(a, b NodeModels) int { return cmp.Compare(a.Node, b.Node) })
	byModel := map[string][]nodeModel{}
	for _, r := range reports {
		for _, m := range r.Models {
			byModel[m.GetName()] = append(byModel[m.GetName()], nodeModel{r.Node, m})
		}
	}
	out := make([]*footfallv1.Model, 0, len(byModel))
	for _, all := range byModel {
		newest := slices.MaxFunc(all, func(a, b nodeModel) int { return cmp.Compare(a.model.GetGeneration(), b.model.GetGeneration()) }).model
		m := proto.CloneOf(newest)
		m.Versions = mergeVersions(all, newest, withNode)
		out = append(out, m)
	}
	slices.SortFunc(out, func(a, b *footfallv1.Model) int { return strings.Compare(a.GetName(), b.GetName()) })
	return out
}

// nodeModel is a model that one node reports.
type nodeModel struct {
	node  string
	model *footfallv1.Model
}

// nodeVersion is a model version that one node reports.
type nodeVersion struct {
	node    string
	newest  bool // the node knows the newest decision
	version *footfallv1.ModelVersion
}

// mergeVersions merges the versions of a model, in the order of the newest report. Versions that
// only older reports have follow.
func mergeVersions(all []nodeModel, newest *footfallv1.Model, withNode bool) (out []*footfallv1.ModelVersion) {
	byVersion := map[string][]nodeVersion{}
	var order []string
	for _, m := range slices.Concat([]nodeModel{{model: newest}}, all) {
		for _, v := range m.model.GetVersions() {
			name := v.GetVersion()
			if !slices.Contains(order, name) {
				order = append(order, name)
			}
			if m.node != "" {
				byVersion[name] = append(byVersion[name], nodeVersion{m.node, m.model.GetGeneration() == newest.GetGeneration(), v})
			}
		}
	}
	for _, name := range order {
		out = append(out, mergeVersion(byVersion[name], withNode))
	}
	return out
}

// versionStates are the states of a version by rank: the merged state of a version is the first
// that any node reports.
var versionStates = []rollout.VersionState{
	rollout.Serving, rollout.Canary, rollout.Shadow, rollout.Loading, rollout.Refused, rollout.Failed, rollout.Idle,
}

// mergeVersion merges the reports of one version; there is at least one.
func mergeVersion(all []nodeVersion, withNode bool) *footfallv1.ModelVersion {
	best := slices.MinFunc(all, func(a, b nodeVersion) int {
		if a.newest != b.newest {
			if a.newest {
				return -1
			}
			return 1
		}
		return cmp.Compare(rankOf(a.version.GetState(), versionStates), rankOf(b.version.GetState(), versionStates))
	}).version
	out := proto.CloneOf(best) // keeps fields that only newer nodes know
	out.Rows, out.Nodes = 0, nil
	var (
		devices []string
		trials  []*footfallv1.ModelTrial
	)
	for _, v := range all {
		p := &footfallv1.ModelPlacement{Node: v.node, State: v.version.GetState(), Rows: v.version.GetRows(), Error: v.version.GetError()}
		if v.version.GetDevice() != "" {
			p.Devices = strings.Split(v.version.GetDevice(), ",")
		}
		for _, d := range p.GetDevices() {
			if withNode {
				d = v.node + "/" + d
			}
			devices = append(devices, d)
		}
		out.Rows += p.GetRows()
		if rollout.VersionState(p.GetState()) != rollout.Idle {
			out.Nodes = append(out.Nodes, p)
		}
		if t := v.version.GetTrial(); t != nil && v.newest {
			trials = append(trials, t)
		}
		if out.GetDescription() == "" && len(out.GetEvaluation()) == 0 { // that node has not read the contract yet
			out.Description, out.Predicts, out.Evaluation = v.version.GetDescription(), v.version.GetPredicts(), v.version.GetEvaluation()
		}
	}
	out.Device, out.Error, out.Trial = strings.Join(devices, ","), mergeErrors(all), mergeTrials(trials)
	return out
}

// mergeErrors returns the error that all nodes report, or else each node's with its name.
func mergeErrors(all []nodeVersion) string {
	first := all[0].version.GetError()
	var each []string
	same := true
	for _, v := range all {
		if e := v.version.GetError(); e != "" {
			each = append(each, v.node+": "+e)
		}
		same = same && v.version.GetError() == first
	}
	if same {
		return first
	}
	return strings.Join(each, "; ")
}

// mergeTrials merges the nodes' comparisons of a version with the serving one, weighted by rows;
// nil without any.
func mergeTrials(all []*footfallv1.ModelTrial) *footfallv1.ModelTrial {
	switch len(all) {
	case 0:
		return nil
	case 1:
		return all[0]
	}
	out := &footfallv1.ModelTrial{Since: all[0].GetSince()}
	for _, t := range all {
		out.Rows += t.GetRows()
		out.Errors += t.GetErrors()
		out.Shift = max(out.GetShift(), t.GetShift())
	}
	if out.GetRows() == 0 {
		return out
	}
	for _, t := range all {
		share := float64(t.GetRows()) / float64(out.GetRows())
		out.Difference += share * t.GetDifference()
		out.AbsoluteDifference += share * t.GetAbsoluteDifference()
		out.Seconds += share * t.GetSeconds()
		out.ChampionSeconds += share * t.GetChampionSeconds()
	}
	return out
}
