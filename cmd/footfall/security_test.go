package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/root"
	"footfall/internal/api/access"
)

// A token is sent only over TLS or to this machine.
func TestTokensAreNotSentUnencrypted(t *testing.T) {
	for _, tt := range []struct {
		args []string
		says string
	}{
		{[]string{"--node", "192.0.2.1:8081"}, "refusing to send a token unencrypted to 192.0.2.1:8081; use https://192.0.2.1:8081"},
		{[]string{"--node", "http://shop.example:8081"}, "refusing to send a token unencrypted to shop.example:8081"},
		{[]string{"--node", "http://127.0.0.1:1", "--ca", "ca.pem"}, "--ca: a CA needs https://"},
		{[]string{"--node", "https://127.0.0.1:1", "--ca", "none.pem"}, "--ca: open none.pem: no such file"},
		{[]string{"--node", "127.0.0.1:1", "--token", "@none"}, "--token: open none: no such file"},
	} {
		t.Chdir(t.TempDir())
		r := footfall(t, "", append([]string{"cluster", "--token", "footfall_s3cr3t"}, tt.args...)...)
		require.Equal(t, cli.ExitUsage, r.code, r.err)
		require.Contains(t, r.err, tt.says)
		require.NotContains(t, r.err+r.out, "s3cr3t")
	}
	// The same holds for a token in the environment, and --help does not print it.
	var out, errs bytes.Buffer
	env := map[string]string{"FOOTFALL_TOKEN": "footfall_s3cr3t", "FOOTFALL_NODE": "192.0.2.1:1"}
	a := cli.New(strings.NewReader(""), &out, &errs, func(name string) string { return env[name] })
	require.Equal(t, cli.ExitUsage, root.Run(t.Context(), a, []string{"cluster"}))
	require.Contains(t, errs.String(), "refusing to send a token")
	a = cli.New(strings.NewReader(""), &out, &errs, func(name string) string { return env[name] })
	require.Equal(t, cli.ExitOK, root.Run(t.Context(), a, []string{"cluster", "--help"}))
	require.NotContains(t, out.String()+errs.String(), "s3cr3t")
}

// The role ingest is enough to publish.
func TestPublishNeedsOnlyIngest(t *testing.T) {
	event := `{"event_id":"e","customer_id":"900","time":"2017-01-01T12:00:00Z","page_view":{}}`
	r := footfall(t, event+"\n"+event, "publish", "-", "--node", clitest.Serve(t, &clitest.Fake{IngestOnly: true}))
	require.Equal(t, result{cli.ExitOK, "2 accepted, 0 rejected\n", ""}, r)
}

func TestTokenCommand(t *testing.T) {
	t.Chdir(t.TempDir())
	r := footfall(t, "", "auth", "token", "shop", "--roles", "ingest,read", "--expires", "24h", "--file", "tokens.yaml")
	require.Equal(t, cli.ExitOK, r.code, r.err)
	secret, rest, _ := strings.Cut(r.out, "\n")
	require.True(t, strings.HasPrefix(secret, "footfall_"))
	require.NotContains(t, rest, secret)
	text, err := os.ReadFile("tokens.yaml")
	require.NoError(t, err)
	require.NotContains(t, string(text), secret)
	r = footfall(t, "", "auth", "token", "ops", "--roles", "operate", "-o", "json")
	require.Equal(t, cli.ExitOK, r.code, r.err)
	var made struct {
		Name, Token, SHA256 string
		Roles               []string
	}
	require.NoError(t, json.Unmarshal([]byte(r.out), &made))
	require.Equal(t, []string{"operate"}, made.Roles)
	tokens, err := access.DecodeTokens(text)
	require.NoError(t, err)
	require.Len(t, tokens, 1)
	require.Equal(t, clitest.Now.AddDate(0, 0, 1), tokens[0].Expires)
	r = footfall(t, "", "auth", "token", "web", "--origins", "https://www.shop.example,https://*.shop.example", "--rate", "100", "--file", "web.yaml")
	require.Equal(t, cli.ExitOK, r.code, r.err)
	text, err = os.ReadFile("web.yaml")
	require.NoError(t, err)
	require.Contains(t, string(text), `origins: ["https://www.shop.example", "https://*.shop.example"], rate: 100}`)
	for _, more := range [][]string{{"--origins", "www.shop.example"}, {"--origins", "*", "--roles", "read"}, {"--rate", "5", "--roles", "ingest"}} {
		require.Equal(t, cli.ExitUsage, footfall(t, "", append([]string{"auth", "token", "web"}, more...)...).code, more)
	}
	for _, args := range [][]string{{"shop"}, {"shop", "--roles", "all"}, {"a b", "--roles", "read"}, {"--roles", "read"}, {"shop", "--roles", "read", "--expires", "-1h"}} {
		require.Equal(t, cli.ExitUsage, footfall(t, "", append([]string{"auth", "token"}, args...)...).code, args)
	}
	require.NoError(t, os.WriteFile("bad.yaml", []byte("- x"), 0o600))
	r = footfall(t, "", "auth", "token", "shop", "--roles", "read", "--file", "bad.yaml")
	require.Equal(t, cli.ExitFailed, r.code)
	require.Contains(t, r.err, "bad.yaml: line 1: must have name, roles and sha256")
	require.Empty(t, r.out)
}

func TestCertsCommand(t *testing.T) {
	t.Chdir(t.TempDir())
	for i := range 2 {
		r := footfall(t, "", "auth", "certs", "n1", "n2", "--host", "n1.shop.example", "-o", "json")
		require.Equal(t, cli.ExitOK, r.code, r.err)
		var made struct {
			Made  bool `json:"ca_made"`
			Nodes []struct{ Node, Cert, Key string }
		}
		require.NoError(t, json.Unmarshal([]byte(r.out), &made))
		require.Equal(t, i == 0, made.Made)
		require.Len(t, made.Nodes, 2)
		require.Equal(t, filepath.Join("certs", "n2-key.pem"), made.Nodes[1].Key)
	}
	require.Equal(t, cli.ExitUsage, footfall(t, "", "auth", "certs").code)
	require.Equal(t, cli.ExitUsage, footfall(t, "", "auth", "certs", "n1", "--days", "0").code)
	require.Equal(t, cli.ExitFailed, footfall(t, "", "auth", "certs", "a/b").code)
	for _, args := range [][]string{{}, {"--use", "--prune"}} {
		require.Equal(t, cli.ExitUsage, footfall(t, "", append([]string{"auth", "gossipkey"}, args...)...).code)
	}
	r := footfall(t, "", "auth", "gossipkey", "keys", "--use")
	require.Equal(t, cli.ExitFailed, r.code)
	require.Contains(t, r.err, "keys does not exist; create it with 'footfall auth gossipkey keys'")
	for _, step := range []struct{ flag, says string }{{"", "now has 1 key"}, {"", "now has 2 keys"}, {"--use", "has 2 keys"}, {"--prune", "now has 1 key"}} {
		args := []string{"auth", "gossipkey", "keys"}
		if step.flag != "" {
			args = append(args, step.flag)
		}
		r := footfall(t, "", args...)
		require.Equal(t, cli.ExitOK, r.code, r.err)
		require.Contains(t, r.out, step.says)
	}
}

// No error of a command repeats a secret of its arguments.
func TestErrorsHaveNoSecrets(t *testing.T) {
	const token = "footfall_MARKERMARKERMARKERMARKERMARKERMARKERMARKER0"
	for _, args := range [][]string{
		{"publish", "--broker", "amqp://u:MARKER1@127.0.0.1:1/,amqp://u:MARKER2@b/"},
		{"publish", "--broker=amqp://u:12/MARKER@127.0.0.1:1"},
		{"publish", "--broker", "amqp://u:MARKER@127.0.0.1:1"},
		{"publish", "amqp://u:MARKER MARKER@127.0.0.1:1"},
		{"publish", "--shards", "u:MARKER@127.0.0.1:1"},
		{"destinations", "--node", "https://u:MARKER@127.0.0.1:1"},
		{"destinations", "--node", "MARKER@127.0.0.1:1"},
		{"destinations", "--node", "127.0.0.1:1", "--token", "MARKER"},
		{"destinations", "--token", "@" + token},
		{"destinations", token},
		{"health", "--http", "u:MARKER@127.0.0.1:1"},
		{"features", "s3://id:MARKER@bucket"},
		{"features", "azblob://container?sig=MARKER"},
		{"rebuild", "--from", "old", "--config", "postgres://u:MARKER@db/footfall"},
		{"restore", "backup.ffb", "--data", "new", "--erasures", "s3://id:MARKER@bucket"},
	} {
		r := footfall(t, "", args...)
		require.NotZero(t, r.code, args)
		require.NotContains(t, r.out+r.err, "MARKER", args)
	}
}
