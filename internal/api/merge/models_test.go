package merge

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"footfall/messages/footfallv1"
)

func modelOf(t *testing.T, text string) *footfallv1.Model {
	t.Helper()
	m := new(footfallv1.Model)
	require.NoError(t, protojson.Unmarshal([]byte(text), m))
	return m
}

func TestModels(t *testing.T) {
	for name, c := range map[string]struct {
		nodes map[string]string
		want  string
	}{
		"rows are summed, and places name the nodes": {
			map[string]string{
				"b": `{"name":"m","generation":1,"versions":[{"version":"1","state":"serving","traffic":1,"device":"CPU:0","rows":5,"description":"d"}]}`,
				"a": `{"name":"m","generation":1,"versions":[{"version":"1","state":"serving","traffic":1,"device":"GPU:0,GPU:1","rows":7,"description":"d"}]}`,
			},
			`{"name":"m","generation":1,"versions":[{"version":"1","state":"serving","traffic":1,"device":"a/GPU:0,a/GPU:1,b/CPU:0","rows":12,"description":"d","nodes":[
				{"node":"a","state":"serving","devices":["GPU:0","GPU:1"],"rows":7},{"node":"b","state":"serving","devices":["CPU:0"],"rows":5}]}]}`,
		},
		"reports with the newest decision win": {
			map[string]string{
				"a": `{"name":"m","generation":3,"events":[{"action":"promote"}],"versions":[{"version":"2","state":"serving","traffic":1},{"version":"1","state":"idle","rows":9}]}`,
				"b": `{"name":"m","generation":2,"events":[{"action":"canary"}],"versions":[{"version":"2","state":"canary","traffic":0.1,"rows":1,"trial":{"rows":1}},
					{"version":"1","state":"serving","traffic":0.9,"rows":9}]}`,
			},
			`{"name":"m","generation":3,"events":[{"action":"promote"}],"versions":[
				{"version":"2","state":"serving","traffic":1,"rows":1,"nodes":[{"node":"a","state":"serving"},{"node":"b","state":"canary","rows":1}]},
				{"version":"1","state":"idle","rows":18,"nodes":[{"node":"b","state":"serving","rows":9}]}]}`,
		},
		"a version that fails on one node serves, with the error": {
			map[string]string{
				"a": `{"name":"m","versions":[{"version":"1","state":"failed","error":"bad magic number"}]}`,
				"b": `{"name":"m","versions":[{"version":"1","state":"serving","traffic":1,"device":"CPU:0"}]}`,
			},
			`{"name":"m","versions":[{"version":"1","state":"serving","traffic":1,"device":"b/CPU:0","error":"a: bad magic number","nodes":[
				{"node":"a","state":"failed","error":"bad magic number"},{"node":"b","state":"serving","devices":["CPU:0"]}]}]}`,
		},
		"a common error is reported once, and failed ranks before idle": {
			map[string]string{
				"a": `{"name":"m","versions":[{"version":"2","state":"failed","error":"no"},{"version":"1","state":"idle"}]}`,
				"b": `{"name":"m","versions":[{"version":"2","state":"failed","error":"no"},{"version":"1","state":"failed","error":"out of memory"}]}`,
			},
			`{"name":"m","versions":[{"version":"2","state":"failed","error":"no","nodes":[{"node":"a","state":"failed","error":"no"},{"node":"b","state":"failed","error":"no"}]},
				{"version":"1","state":"failed","error":"b: out of memory","nodes":[{"node":"b","state":"failed","error":"out of memory"}]}]}`,
		},
		"a version that only one node knows yet": {
			map[string]string{
				"a": `{"name":"m","versions":[{"version":"1","state":"serving","traffic":1}]}`,
				"b": `{"name":"m","versions":[{"version":"2","state":"idle"},{"version":"1","state":"serving","traffic":1}]}`,
			},
			`{"name":"m","versions":[{"version":"1","state":"serving","traffic":1,"nodes":[{"node":"a","state":"serving"},{"node":"b","state":"serving"}]},{"version":"2","state":"idle"}]}`,
		},
		"trials are weighted by rows": {
			map[string]string{
				"a": `{"name":"m","versions":[{"version":"2","state":"shadow","trial":{"rows":30,"errors":1,"shift":0.5,"difference":-0.5,"absoluteDifference":1,"seconds":2,"championSeconds":1}}]}`,
				"b": `{"name":"m","versions":[{"version":"2","state":"shadow","trial":{"rows":10,"errors":2,"shift":0.25,"difference":0.5,"absoluteDifference":1,"seconds":4,"championSeconds":1}}]}`,
				"c": `{"name":"m","versions":[{"version":"2","state":"shadow","trial":{}}]}`,
			},
			`{"name":"m","versions":[{"version":"2","state":"shadow","trial":{"rows":40,"errors":3,"shift":0.5,"difference":-0.25,"absoluteDifference":1,"seconds":2.5,"championSeconds":1},
				"nodes":[{"node":"a","state":"shadow"},{"node":"b","state":"shadow"},{"node":"c","state":"shadow"}]}]}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var all []NodeModels
			for node, text := range c.nodes { // in any order
				all = append(all, NodeModels{node, []*footfallv1.Model{modelOf(t, text)}})
			}
			got := Models(all, true)
			require.Len(t, got, 1)
			require.True(t, proto.Equal(modelOf(t, c.want), got[0]), "%v", got[0])
		})
	}
}
