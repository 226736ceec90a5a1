package redact

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestURL(t *testing.T) {
	for _, tt := range []struct{ url, want, invalid string }{
		{"amqps://node:MARKER@broker:5671/retail", "amqps://node:xxxxx@broker:5671/retail", ""},
		{"amqp://node:MAR@KER@[::1]:5672/", "amqp://node:xxxxx@[::1]:5672/", ""},
		{"https://MARKER@example.com", "https://xxxxx@example.com", ""},
		{"postgres://db:5432/shop?user=a@b&password=MARKER&sslmode=require", "postgres://db:5432/shop?user=a@b&password=xxxxx&sslmode=require", ""},
		{"s3://b?region=eu&endpoint=http://127.0.0.1:9&sig=MARKER", "s3://b?region=eu&endpoint=http://127.0.0.1:9&sig=xxxxx", ""},
		{"s3://b?endpoint=http://a:MARKER@h&MARKER#MARKER", "s3://b?endpoint=xxxxx&xxxxx#xxxxx", ""},
		{"amqp://a:MARKER@h1,amqp://a:MARKER@h2", "amqp://xxxxx", "list"},
		{"amqp://a:MARKER@h1/ amqp://a:MARKER@h2/", "amqp://xxxxx", "list"},
		{"amqp://h1?heartbeat=1,amqp://a:MARKER@h2", "amqp://h1?heartbeat=xxxxx", "list"},
		{"amqp://a:MARKER@h1:1,h2:2", "amqp://a:xxxxx@h1:1,h2:2", "list"},
		{"amqp://a:12/MARKER@h", "amqp://xxxxx", "percent-encode"},
		{"amqp://a:12#MARKER@h", "amqp://xxxxx", "percent-encode"},
		{"amqp://a:12?MARKER=@h", "amqp://xxxxx", "percent-encode"},
		{"amqp://a:MARKER", "amqp://xxxxx", "port"},
		{"postgres://db/shop&password=MARKER", "postgres://xxxxx", "percent-encode"},
	} {
		require.Equal(t, tt.want, URL(tt.url))
		require.NotContains(t, Text(fmt.Sprintf("open %q: %s: failed", tt.url, tt.url)), "MARKER")
		if tt.invalid == "" {
			require.NoError(t, CheckURL(tt.url), tt.url)
		} else {
			require.ErrorContains(t, CheckURL(tt.url), tt.invalid, tt.url)
		}
	}
}

func TestTextKeepsOrdinaryMessages(t *testing.T) {
	for _, text := range []string{
		"must be pebble:DIR, amqp://USER:PASSWORD@HOST:PORT/VHOST or amqps://…",
		"use s3://BUCKET?region=REGION, or see http://127.0.0.1:8080/runbooks/FootfallDown.",
		"'echo whsec_$(openssl rand -base64 32)' creates a secret",
		`customer "ann@example.com" in footfall_destination_suppressed_entries_total_and_a_longer_name`,
	} {
		require.Equal(t, text, Text(text, "ann@example.com", "./data", "127.0.0.1:80"))
	}
}

func TestCheckPath(t *testing.T) {
	const key = "q0Zr/7Lw+Xb3mT9a/Vc1Hk5sPd8uYe2G" // 24 bytes
	for _, secret := range []string{
		key, key + "Nf4jRi6oWx0=", key[:22] + "==", "# gossip\n" + key + "\n", key + "," + key,
		"0123456789abcdef0123456789abcdef", "whsec_" + key, "-----BEGIN PRIVATE KEY-----\nMARKER",
	} {
		require.EqualError(t, CheckPath(secret), "must be the path of a file, not the secret itself", secret)
	}
	for _, path := range []string{"", "keys", "gossip.keys", "/run/secrets/footfall/gossipkeys", "/Users/ann/footfall/keys", "my keys/node-key.pem"} {
		require.NoError(t, CheckPath(path), path)
	}
	t.Chdir(t.TempDir())
	const name = "GossipKeysOfTheFirstShop"
	require.Error(t, CheckPath(name))
	require.NoError(t, os.WriteFile(name, nil, 0o600))
	require.NoError(t, CheckPath(name))
}

func TestErrorAndLog(t *testing.T) {
	err := Error(fmt.Errorf("bad value MARKER/1: %w", io.EOF), "s3://b?key=MARKER%2F1")
	require.EqualError(t, err, "bad value xxxxx: EOF")
	require.ErrorIs(t, err, io.EOF)

	var out strings.Builder
	slog.New(slog.NewJSONHandler(&out, &slog.HandlerOptions{ReplaceAttr: Attr})).Info("amqp://a:MARKER@h",
		"error", fmt.Errorf("host=db password='MARKER 1': %w", io.EOF), "urls", []string{"whsec_MARKERMARKER"}, "n", 3)
	require.NotContains(t, out.String(), "MARKER")
	require.Contains(t, out.String(), `"level":"INFO"`)
	require.Contains(t, out.String(), `"n":3`)
}
