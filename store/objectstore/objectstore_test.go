package objectstore

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	const options = "endpoint=http%3A%2F%2Fs3%3A8333&region=eu&use_path_style=true"
	for location, want := range map[string][2]string{
		"gs://shop":                         {"gs://shop", "gs://shop"},
		"gs://shop/":                        {"gs://shop", "gs://shop"},
		"gs://shop/a/b/":                    {"gs://shop/a/b", "gs://shop/a/b"},
		"gs://shop?prefix=a b/":             {"gs://shop/a b", "gs://shop/a%20b"},
		"azblob://shop?storage_account=own": {"azblob://shop", "azblob://shop?storage_account=own"},
		"s3://shop?region=eu&prefix=w&endpoint=http://s3:8333&use_path_style=true&profile=node": {"s3://shop/w", "s3://shop/w?" + options},
	} {
		require.True(t, IsURL(location))
		u, err := Parse(location)
		require.NoError(t, err, location)
		require.Equal(t, want, [2]string{u.String(), u.Portable()})
		again, err := Parse(u.Portable())
		require.NoError(t, err)
		require.Equal(t, want, [2]string{again.String(), again.Portable()})
	}
	for _, dir := range []string{"data/warehouse", "file:./models", "file:///srv/models"} {
		require.False(t, IsURL(dir), dir)
	}
}

func TestParseErrorsHoldNoSecrets(t *testing.T) {
	for location, want := range map[string]string{
		"ftp://me:hunter2@shop":                     "not the URL of an object store",
		"s3://me:hunter2@shop:x":                    "not the URL of an object store",
		"s3://?region=eu":                           "not the URL of an object store",
		"s3://me:hunter2@shop":                      "holds credentials",
		"s3://shop?endpoint=http://me:hunter2@host": "holds credentials",
		"s3://shop?secret_key=hunter2":              `unknown option "secret_key"; use prefix, region, endpoint`,
		"s3://shop?hunter2":                         "unknown option",
		"s3://shop?region=hunter2%zz":               "malformed",
		"gs://shop/a?prefix=b":                      "both a path and the option prefix",
	} {
		_, err := Parse(location)
		require.ErrorContains(t, err, want, location)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

// Every command that can open a bucket links the drivers. Tests import drivers themselves, so they
// would not notice the omission.
func TestCommandsLinkDrivers(t *testing.T) {
	const self = "footfall/store/objectstore"
	out, err := exec.CommandContext(t.Context(), "go", "list", "-f", `{{if eq .Name "main"}}{{.ImportPath}} {{join .Deps " "}}{{end}}`, "footfall/cmd/...").Output()
	require.NoError(t, err)
	var checked []string
	for line := range strings.Lines(string(out)) {
		if packages := strings.Fields(line); slices.Contains(packages, "gocloud.dev/blob") {
			require.True(t, slices.Contains(packages, self+"/drivers"), "%s must import %s/drivers", packages[0], self)
			checked = append(checked, packages[0])
		}
	}
	require.Subset(t, checked, []string{"footfall/cmd/footfall", "footfall/cmd/footfall-node"})
}
