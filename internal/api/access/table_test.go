package access

import (
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRoleOfRoute(t *testing.T) {
	for _, tt := range []struct {
		method, path string
		role         Role
		listed       bool
	}{
		{"GET", "/", Open, true},
		{"HEAD", "/healthz", Open, true},
		{"POST", "/healthz", Open, false},
		{"GET", "/metrics", Read, true},
		{"GET", "//metrics", Open, false},
		{"GET", "/metrics/", Open, false},
		{"POST", "/v1/events", Ingest, true},
		{"GET", "/v1/customers/900", Read, true},
		{"GET", "/v1/customers/a:b", Read, true},
		{"GET", "/v1/customers/", Open, false},
		{"GET", "/v1/customers/900/history", Read, true},
		{"GET", "/v1/customers/900/history/x", Open, false},
		{"GET", "/v1/customers/a%2Fb", Read, true},
		{"GET", "/v1/customers/a%2Fb/history", Read, true},
		{"GET", "/v1/customers/a/b", Open, false},
		{"DELETE", "/v1/customers/a%2Fb", Operate, true},
		{"DELETE", "/v1/customers/900/history", Open, false},
		{"GET", "/v1/deadletters/3-1-0", Read, true},
		{"POST", "/v1/deadletters/3-1-0:fix", Operate, true},
		{"POST", "/v1/deadletters/:fix", Open, false},
		{"POST", "/v1/deadletters/3-1-0", Open, false},
		{"POST", "/v1/deadletters:drop", Operate, true},
		{"POST", "/v1/cluster/members:drain", Operate, true},
		{"GET", "/v1/cluster/members:drain", Open, false},
		{"GET", "/v2", Read, true},
		{"POST", "/v2/models/a/versions/1/infer", Read, true},
		{"PUT", "/v2/models/a", Open, false},
		{"GET", "/v3", Open, false},
	} {
		role, listed := RoleOfRoute(tt.method, tt.path)
		require.Equal(t, tt.listed, listed, "%s %s", tt.method, tt.path)
		require.Equal(t, tt.role, role, "%s %s", tt.method, tt.path)
	}
}

// TestProxiesPassTrackers compares the paths that proxies pass to nodes, in the documentation and
// the Helm chart, with the table.
func TestProxiesPassTrackers(t *testing.T) {
	read := func(path string) string {
		b, err := os.ReadFile(path)
		require.NoError(t, err)
		return string(b)
	}
	nginx := regexp.MustCompile(regexp.MustCompile(`location ~ (\S+) {`).FindStringSubmatch(read("../../../docs/operate/secure.md"))[1])
	chart := strings.Fields(read("../../../deploy/helm/footfall/files/tracker-paths.txt"))
	passes := func(path string) bool {
		return slices.ContainsFunc(chart, func(prefix string) bool { return path == prefix || strings.HasPrefix(path, prefix+"/") })
	}
	public := []string{"/v1/projects/KEY/settings", "/sourceConfig"}
	for path := range trackerPaths {
		public = append(public, path)
	}
	require.Len(t, chart, len(public))
	for _, path := range public {
		_, ok := RoleOfRoute(http.MethodOptions, path)
		require.True(t, ok, path)
		for _, path := range []string{path, path + "/"} {
			require.True(t, nginx.MatchString(path), path)
			require.True(t, passes(path), path)
		}
	}
	for _, r := range routes {
		path := strings.NewReplacer("{", "", "}", "").Replace(r.pattern)
		if r.role != Open {
			require.False(t, nginx.MatchString(path), path)
			require.False(t, passes(path), path)
		}
	}
}
