package rabbitmq

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSplitURL(t *testing.T) {
	for s, want := range map[string][]string{
		"amqp://u:p,w@a":                        {"amqp://u:p,w@a"},
		"amqp://u:p,w@a:1,b/v?heartbeat=3":      {"amqp://u:p,w@a:1/v?heartbeat=3", "amqp://u:p,w@b/v?heartbeat=3"},
		"amqps://u:p@a/v, amqps://u:q@b,c:2/v":  {"amqps://u:p@a/v", "amqps://u:q@b/v", "amqps://u:q@c:2/v"},
		"amqp://u:p@[::1]:1,[::1]:2":            {"amqp://u:p@[::1]:1", "amqp://u:p@[::1]:2"},
		"amqp://u:p@a:5672/,amqp://u:p@b:5672/": {"amqp://u:p@a:5672/", "amqp://u:p@b:5672/"},
	} {
		got, err := SplitURL(s)
		require.NoError(t, err, s)
		require.Equal(t, want, got)
	}
	for s, want := range map[string]string{
		"amqp://u:s3cret@a,":                     "a comma without a host",
		"amqp://u:s3cret@a/v,b/v":                "a comma after the virtual host",
		"amqp://u:s3cret@a;amqp://u:s3cret@b":    "by commas",
		"amqp://u:s3cret@a,ampq://u:s3cret@b":    "amqp://user:password@",
		"amqp://u:s3cret@a,u:s3cret@b":           "amqp://user:password@",
		"amqp://u:1,s3cret/x@a":                  "percent-encoded",
		"amqp://u:s3cret@a,amqps://u:s3cret@b":   "same scheme",
		"amqp://u:s3cret@a,amqp://v:s3cret@b":    "same scheme, user",
		"amqp://u:s3cret@a/v,amqp://u:s3cret@b/": "virtual host",
	} {
		_, err := SplitURL(s)
		require.ErrorContains(t, err, want, s)
		require.NotContains(t, err.Error(), "s3cret")
	}
}
