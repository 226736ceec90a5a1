package config

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"footfall/internal/delivery"
	"footfall/messages/footfallv1"
)

// load loads a file with this text, an environment and arguments.
func load(t *testing.T, file string, environ []string, args ...string) (*Config, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "node.yaml")
	require.NoError(t, os.WriteFile(path, []byte(file), 0o600))
	flags := pflag.NewFlagSet("node", pflag.ContinueOnError)
	AddFlags(flags)
	require.NoError(t, flags.Parse(args))
	return Load(Sources{File: path, Environ: environ, Flags: flags})
}

func TestSourcesOverrideEachOther(t *testing.T) {
	c, err := load(t, `
http:
  listen: 127.0.0.1:1001
grpc.listen: 127.0.0.1:1002   # dots work, too
node: {name: from-file, roles: [shards]}
log: {url: "pebble:/data/log", retention: {age: 12h, size: 10GiB}}
clock: driven
timezone: America/New_York
shards: 8
insecure: true
`, []string{"FOOTFALL_GRPC_LISTEN=127.0.0.1:2002", "FOOTFALL_NODE_NAME=from-env", "FOOTFALL_MODELS_URL=file:///srv/models", "PATH=/bin"},
		"--node-name=from-flag", "--inference.max_rows=64")
	require.NoError(t, err)
	require.Equal(t, "127.0.0.1:1001", c.HTTPListen)
	require.Equal(t, "127.0.0.1:2002", c.GRPCListen)
	require.Equal(t, "from-flag", c.Name)
	require.Equal(t, Roles{RoleShards}, c.Roles)
	require.Equal(t, "/data/log", c.LogDir)
	require.Equal(t, "./data/store", c.StoreDir)
	require.Equal(t, 12*time.Hour, c.LogAge)
	require.Equal(t, int64(10<<30), c.LogSize)
	require.Equal(t, footfallv1.ClockMode_CLOCK_MODE_DRIVEN, c.Clock)
	require.Equal(t, "America/New_York", c.Location.String())
	require.Equal(t, 8, c.Shards)
	require.Equal(t, "/srv/models", c.ModelsDir)
	require.Equal(t, 64, c.InferenceRows)
	require.True(t, c.Insecure)
	require.Empty(t, c.Unknown)
}

func TestAllFaultsAreReportedAtOnce(t *testing.T) {
	_, err := load(t, `
htpp: {listen: 127.0.0.1:1}
http: {listen: 0.0.0.0:8080, listen_address: x}
shards: -12
tls: {cert: a.pem}
store: {url: "pebble:./data/log"}
log: {retention: {age: soon}}
currency: [usd]
shards: 16
node: {name: {first: x}}
`, []string{"FOOTFALL_CLOCK=sun", "FOOTFALL_TIMEZONE=Local"}, "--memory-limit=lots", "--checkpoint-interval=0s")
	var errs FieldErrors
	require.ErrorAs(t, err, &errs)
	got := map[string]string{}
	for _, f := range errs {
		got[f.Key] += f.Source[strings.LastIndexByte(f.Source, '/')+1:] + " " + f.Reason
	}
	require.Equal(t, map[string]string{
		"htpp":                "node.yaml:2 no such key",
		"http.listen":         "node.yaml:3 0.0.0.0:8080 can be reached from other machines without tls.cert_file and tls.key_file (traffic is not encrypted) and without auth.tokens_file (callers need no token): set these (footfall auth certs, footfall auth token and footfall auth gossipkey create the files), listen on 127.0.0.1, or set insecure to true",
		"http.listen_address": "node.yaml:3 no such key",
		"shards":              `node.yaml:4 must be a whole number from 1 to 16384, not "-12"node.yaml:9 is set in line 4 already`,
		"tls.cert":            "node.yaml:5 no such key: did you mean log.tls.cert?",
		"store.url":           "node.yaml:6 is also the directory of log.url: each needs its own",
		"log.retention.age":   `node.yaml:7 must be a duration like 90s, 12h or 35d, not "soon"`,
		"currency":            `node.yaml:8 must be three capital letters (ISO 4217), not "usd"`,
		"node.name":           "node.yaml:10 must be one value, or a list of values",
		"clock":               `FOOTFALL_CLOCK must be wall or driven, not "sun"`,
		"timezone":            "FOOTFALL_TIMEZONE must be a name of the time zone database, like America/New_York: the zone of a machine may change",
		"memory.limit":        `--memory-limit must be a size like 512MiB or 2GiB, not "lots"`,
		"checkpoint.interval": "--checkpoint-interval must be above 0",
	}, got)
	require.Contains(t, err.Error(), "configuration has ")
}

func TestValues(t *testing.T) {
	for _, tt := range []struct{ key, value, reason string }{
		{"http.listen", "8080", "must be HOST:PORT"},
		{"http.listen", "127.0.0.1:http", "port from 0 to 65535"},
		{"http.listen", "127.0.0.1:65536", "port from 0 to 65535"},
		{"http.listen", "example.com:80", "can be reached from other machines"},
		{"http.listen", ":80", "can be reached from other machines"},
		{"http.listen", "127.0.0.1:8081", "is also the address of grpc.listen"},
		{"http.listen", "[::1]:80", ""},
		{"http.listen", "localhost:0", ""},
		{"debug.listen", "", ""},
		{"debug.listen", "192.0.2.1:6060", "can be reached from other machines"},
		{"log.url", "amqp://localhost:port", "is not of the form amqp://user:password@host:port/vhost"},
		{"log.url", "kafka://localhost", "must be pebble:DIR"},
		{"log.url", "pebble:", "must name a directory"},
		{"store.url", "mysql://localhost", "must be pebble:DIR"},
		{"store.url", "postgres://localhost", "use RabbitMQ for the log"},
		{"http.advertise", "shop.example:80", ""},
		{"http.advertise", "0.0.0.0:80", "must name one host"},
		{"grpc.advertise", ":8081", "must be HOST:PORT"},
		{"cluster.advertise", "n1:0", "port from 1 to 65535"},
		{"cluster.join", "n1", "must be HOST:PORT"},
		{"cluster.join", "n1:1, n1:1", "names n1:1 twice"},
		{"cluster.join", "n1:7946", "needs a shared store"},
		{"cluster.listen", "0.0.0.0:7946", ""}, // unused without a shared store
		{"models.url", "s3://bucket?region=eu-west-1&prefix=models/", ""},
		{"models.url", "gs://bucket", ""},
		{"models.url", "s3:", "not the URL of an object store"},
		{"models.url", "ftp://bucket", "must be file:DIR, or an object store"},
		{"warehouse.url", "", ""},
		{"warehouse.url", "auto", ""},
		{"warehouse.url", "s3://bucket?prefix=footfall/", ""},
		{"warehouse.url", "data", "must be file:DIR, or an object store"},
		{"models.canary", "0", ""},
		{"models.canary", "0.25", ""},
		{"models.canary", "100%", "must be from 0% to 99%"},
		{"models.watch", "0", ""},
		{"node.name", "", "1 to 63 characters"},
		{"node.name", "a b", "may contain only letters"},
		{"cluster.name", "shop.production", ""},
		{"cluster.name", "", "1 to 128 characters"},
		{"node.roles", "shards,shards", "twice"},
		{"node.roles", "cook", "not \"cook\""},
		{"node.roles", "inference", "needs shards"},
		{"shards", "0", "from 1 to 16384"},
		{"shards", "32768", "from 1 to 16384"},
		{"insecure", "yes", "true or false"},
		{"trusted_proxies", "", ""},
		{"trusted_proxies", "10.0.0.7, 10.1.0.0/16, 2001:db8::/32, ::1", ""},
		{"trusted_proxies", "proxy.shop.example", "must be addresses or networks"},
		{"trusted_proxies", "10.0.0.7/8", "write one of them"},
		{"trusted_proxies", "::ffff:10.0.0.0/104", "must be addresses or networks"},
		{"trusted_proxies", "0.0.0.0/0", "any client could claim any address"},
		{"log.retention.age", "-1h", "below 0"},
		{"log.retention.age", "0", ""},
		{"log.retention.age", "99999999999d", "duration"},
		{"memory.limit", "512MiB", "needs at least"},
		{"memory.limit", "9999999999GiB", "size"},
		{"memory.limit", "-1", "size"},
		{"inference.max_rows", "0", "from 1"},
		{"inference.devices", "auto", ""},
		{"inference.devices", "GPU:0, GPU:1", ""},
		{"inference.devices", "", "must be auto, or devices"},
		{"inference.devices", "CPU", "must be auto, or devices"},
		{"inference.devices", "CPU:00", "must be auto, or devices"},
		{"inference.devices", "auto,CPU:0", "must be auto, or devices"},
		{"inference.devices", "CPU:0,CPU:0", "names CPU:0 twice"},
		{"inference.run_timeout", "0s", "above 0"},
		{"inference.gpu_memory", "80%", ""},
		{"inference.gpu_memory", "80", "from 1% to 100%"},
		{"inference.gpu_memory", "0%", "from 1% to 100%"},
		{"inference.gpu_memory", "101%", "from 1% to 100%"},
		{"inference.gpu_visible", "", ""},
		{"inference.gpu_visible", "0, 2", ""},
		{"inference.gpu_visible", "0,", "numbers like 0,2"},
		{"inference.gpu_visible", "1,01", "names 1 twice"},
		{"ingest.budget", "1MiB", "below limits.max_message"},
		{"currency", "EURO", "three capital letters"},
		{"logging.level", "loud", "must be one of"},
		{"timezone", "Atlantis/Capital", "time zone database"},
	} {
		t.Run(tt.key+"="+tt.value, func(t *testing.T) {
			_, err := load(t, "", []string{keyByName[tt.key].Env() + "=" + tt.value})
			if tt.reason == "" {
				require.NoError(t, err)
				return
			}
			var errs FieldErrors
			require.ErrorAs(t, err, &errs)
			require.Len(t, errs, 1)
			require.Equal(t, tt.key, errs[0].Key)
			require.Contains(t, errs[0].Reason, tt.reason)
		})
	}
}

func TestFiles(t *testing.T) {
	t.Run("a named one must exist", func(t *testing.T) {
		_, err := Load(Sources{File: filepath.Join(t.TempDir(), "none.yaml")})
		require.ErrorIs(t, err, os.ErrNotExist)
		_, err = Load(Sources{Environ: []string{"FOOTFALL_CONFIG=" + filepath.Join(t.TempDir(), "none.yaml")}})
		require.ErrorIs(t, err, os.ErrNotExist)
	})
	t.Run("the default one need not, and is read where it does", func(t *testing.T) {
		t.Chdir(t.TempDir())
		c, err := Load(Sources{})
		require.NoError(t, err)
		require.Equal(t, 64, c.Shards)
		require.NoError(t, os.WriteFile(DefaultFile, []byte("shards: 4"), 0o600))
		c, err = Load(Sources{})
		require.NoError(t, err)
		require.Equal(t, 4, c.Shards)
	})
	for _, text := range []string{"", "# nothing", "---\n", "http:\n", "null"} {
		c, err := load(t, text, nil)
		require.NoError(t, err, text)
		require.Equal(t, "127.0.0.1:8080", c.HTTPListen)
	}
	for _, text := range []string{"a: [", "- a", "text", "shards: 4\n---\nshards: 8", "\x00"} {
		_, err := load(t, text, nil)
		require.ErrorAs(t, err, new(FieldErrors), text)
	}
}

func TestUnknownVariables(t *testing.T) {
	c, err := load(t, "", []string{"FOOTFALL_WAREHOUSE_URI=a:1", "FOOTFALL_HTTP_LISTN=x", "FOOTFALL_NODE=127.0.0.1:1", "FOOTFALL_HEAVY=1", "HOME=/"})
	require.NoError(t, err)
	require.Equal(t, []string{"FOOTFALL_HTTP_LISTN", "FOOTFALL_WAREHOUSE_URI"}, c.Unknown)
}

func TestWriteYAMLRoundTrip(t *testing.T) {
	c, err := load(t, "timezone: Europe/Berlin\nlog: {retention: {age: 35d}}\ninference: {max_delay: 1500us, devices: [CPU:0, CPU:1], gpu_memory: 80%, gpu_visible: [0, 2]}", []string{"FOOTFALL_MEMORY_LIMIT=1536MiB"}, "--insecure", "--http-listen=0.0.0.0:80")
	require.NoError(t, err)
	var out strings.Builder
	require.NoError(t, c.WriteYAML(&out))
	require.Contains(t, out.String(), "limit: 1536MiB # "+keyByName["memory.limit"].Usage+" (FOOTFALL_MEMORY_LIMIT)")
	again, err := load(t, out.String(), nil)
	require.NoError(t, err)
	c.sources, again.sources = nil, nil
	require.Equal(t, c, again)
	exposed := again.Exposed()
	require.Len(t, exposed, 1)
	require.Equal(t, "http.listen", exposed[0].Key)
	require.Len(t, exposed[0].Missing, 2)
}

func TestListenersBeyondLoopbackNeedProtection(t *testing.T) {
	const (
		tls    = "\ntls: {cert_file: n.pem, key_file: n-key.pem}"
		ca     = "\ntls: {cert_file: n.pem, key_file: n-key.pem, ca_file: ca.pem}"
		tokens = "\nauth: {tokens_file: tokens.yaml}"
		keys   = "\ncluster.keys_file: gossip.keys"
		shared = "\nlog: {url: \"amqp://broker\"}\nstore: {url: \"postgres://db/footfall\"}"
	)
	for _, tt := range []struct {
		file string
		errs map[string]string // a part of each, by key
	}{
		{"http.listen: :80" + tls, map[string]string{"http.listen": "auth.tokens_file"}},
		{"http.listen: :80" + tokens, map[string]string{"http.listen": "tls.cert_file"}},
		{"http.listen: :80" + tls + tokens, nil},
		{"grpc.listen: :81" + tokens, map[string]string{"grpc.listen": "tls.cert_file"}},
		{"grpc.listen: :81" + tls + tokens, nil},
		{"debug.listen: :82" + tls + tokens, map[string]string{"debug.listen": "127.0.0.1"}},
		{"debug.listen: :82\ninsecure: true", nil},
		{"http.listen: :80\ngrpc.listen: :81\ncluster.listen: :82\ninsecure: true" + shared, nil},
		{"cluster.listen: :82" + shared, map[string]string{"cluster.listen": "cluster.keys_file"}},
		{"cluster.listen: :82" + shared + keys, nil},
		{"grpc.listen: :81" + shared + tls + tokens, map[string]string{"tls.cert_file": "tls.ca_file"}},
		{"grpc.listen: :81" + shared + ca + tokens, nil},
		// Without certificates nodes could not authenticate each other.
		{shared + tokens, map[string]string{"auth.tokens_file": "tls.ca_file"}},
		{"insecure: true" + shared + tokens, map[string]string{"auth.tokens_file": "tls.ca_file"}},
		{"tls.cert_file: n.pem", map[string]string{"tls.cert_file": "tls.key_file"}},
		{"tls.key_file: n.pem", map[string]string{"tls.cert_file": "tls.key_file"}},
		{"tls.ca_file: ca.pem", map[string]string{"tls.ca_file": "tls.cert_file"}},
	} {
		_, err := load(t, tt.file, nil)
		var errs FieldErrors
		if tt.errs == nil {
			require.NoError(t, err, tt.file)
			continue
		}
		require.ErrorAs(t, err, &errs, tt.file)
		require.Len(t, errs, len(tt.errs), tt.file)
		for _, f := range errs {
			require.Contains(t, f.Reason, tt.errs[f.Key], tt.file)
			require.NotEmpty(t, tt.errs[f.Key], f.Key)
		}
	}
}

// A comma separates the hosts of a database, unless another URL follows it.
func TestStoreURLWithSeveralHosts(t *testing.T) {
	for _, urls := range [][]string{
		{"postgres://u:s3cr3t@a:5432,b:5433/shop?target_session_attrs=read-write"},
		{"postgresql://u:s3cr3t@a,postgres:5432,c/shop"},
		{"postgres://u:s3cr3t@a:5432,b/shop"},
		{"postgres://u:s3cr3t@[::1]:5432,[::2]:5432/shop"},
		{"postgres://u:s3cr3t,s3cr3t@a,b/shop"},
		{"postgres://u:s3cr3t@/shop?host=a,b&port=5432,5433"},
		{"postgres://u:s3cr3t@a,b/one?sslmode=require", "postgresql://u:s3cr3t@c,d/two", "postgres://u:s3cr3t@e"},
	} {
		list, err := json.Marshal(urls)
		require.NoError(t, err)
		for file, env := range map[string]string{"store.url: " + string(list): "FOOTFALL_SHARDS=8", "": "FOOTFALL_STORE_URL=" + strings.Join(urls, ", ")} {
			c, err := load(t, file, []string{"FOOTFALL_LOG_URL=amqp://broker", env})
			require.NoError(t, err, urls)
			require.Equal(t, urls, c.StoreDatabases)
			var out strings.Builder
			require.NoError(t, c.WriteYAML(&out))
			require.Contains(t, out.String(), strings.NewReplacer("s3cr3t,s3cr3t", "xxxxx", "s3cr3t", "xxxxx").Replace(strings.Join(urls, ",")))
		}
	}
	for _, text := range []string{
		"postgres://u:s3cr3t@a,b:port/shop", "postgres://u:s3cr3t@a,/shop", "postgres://u:s3cr3t@a/shop,mysql://u:s3cr3t@b/shop",
		"postgres://u:s3cr3t@a/shop,u:s3cr3t@b/shop", "postgres://u:s3cr3t@a,u:s3cr3t@b/shop", "postgres://u:s3cr3t@a/shop,b/shop",
	} {
		_, err := load(t, "", []string{"FOOTFALL_LOG_URL=amqp://broker"}, "--store-url="+text)
		require.ErrorContains(t, err, "store.url", text)
		require.NotContains(t, err.Error(), "s3cr3t")
	}
}

func TestLogAndStoreURLs(t *testing.T) {
	const broker = "amqps://node:s3cr3t@broker:5671/retail"
	c, err := load(t, "log: {url: \"pebble:/data/log\", tls: {ca: ca.pem}}", []string{"FOOTFALL_LOG_URL=" + broker})
	require.NoError(t, err)
	require.Empty(t, c.LogDir)
	require.Equal(t, broker, c.LogBroker)
	require.Equal(t, TLSFiles{CA: "ca.pem"}, c.LogTLS)
	var out strings.Builder
	require.NoError(t, c.WriteYAML(&out))
	require.Contains(t, out.String(), "amqps://node:xxxxx@broker:5671/retail")
	require.NotContains(t, out.String(), "s3cr3t")

	c, err = load(t, "", []string{"FOOTFALL_LOG_URL=" + broker}, "--log-url=pebble:other")
	require.NoError(t, err)
	require.Equal(t, "other", c.LogDir)
	require.Empty(t, c.LogBroker)

	c, err = load(t, "store: {url: [\"postgres://node:s3cr3t@db-0/footfall\", \"postgres://db-1/footfall?password=s3cr3t\"]}", []string{"FOOTFALL_LOG_URL=" + broker})
	require.NoError(t, err)
	require.Len(t, c.StoreDatabases, 2)
	require.Empty(t, c.StoreDir)
	out.Reset()
	require.NoError(t, c.WriteYAML(&out))
	require.NotContains(t, out.String(), "s3cr3t")
	require.Contains(t, out.String(), "postgres://node:xxxxx@db-0/footfall")
	for _, text := range []string{"mysql://node:s3cr3t@db", "postgres://node:s3cr3t@db:port", "postgres://db/a,postgres://db/a"} {
		_, err = load(t, "", []string{"FOOTFALL_LOG_URL=" + broker}, "--store-url="+text)
		require.ErrorContains(t, err, "store.url")
		require.NotContains(t, err.Error(), "s3cr3t")
	}
	_, err = load(t, "", nil, "--store-url=postgres://db/footfall")
	require.ErrorContains(t, err, "use RabbitMQ for the log")

	for _, text := range []string{"amqp://node:s3cr3t@broker:port", "http://node:s3cr3t@broker"} {
		_, err = load(t, "", nil, "--log-url="+text)
		require.ErrorContains(t, err, "log.url")
		require.NotContains(t, err.Error(), "s3cr3t")
	}
	_, err = load(t, "", []string{"FOOTFALL_LOG_URL=amqp://broker"}, "--log-tls-cert=a.pem")
	require.ErrorContains(t, err, "log.tls.cert and log.tls.key must be set together")
	require.ErrorContains(t, err, "begins with amqps:")
}

func FuzzFile(f *testing.F) {
	f.Add("http: {listen: 127.0.0.1:1}\nshards: 8")
	f.Add("a: &a {b: *a}")
	f.Add("http: &h {listen: x}\ngrpc: *h")
	f.Add("? [a]\n: b")
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, text string) {
		path := filepath.Join(dir, "f.yaml")
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		c, err := Load(Sources{File: path})
		if err == nil {
			require.NoError(t, c.Validate())
			return
		}
		require.ErrorAs(t, err, new(FieldErrors))
	})
}

func TestDestinations(t *testing.T) {
	const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	c, err := load(t, `
destinations:
  - {name: crm, url: "https://crm.example/hook?key=abc", secret: `+secret+`, audiences: [about_to_leave]}
  - {name: mail, url: "http://127.0.0.1:9000", secret_file: /run/secrets/mail, causes: [event, import]}
`, nil)
	require.NoError(t, err)
	require.Equal(t, "crm", c.Destinations[0].Name)
	require.Equal(t, secret, c.Destinations[0].Secret)
	require.Equal(t, delivery.DefaultCauses, c.Destinations[0].Causes)
	require.Equal(t, []string{"event", "import"}, c.Destinations[1].Causes)

	// What a node prints has no secrets, and can be loaded.
	var printed strings.Builder
	require.NoError(t, c.WriteYAML(&printed))
	require.NotContains(t, printed.String(), secret)
	require.NotContains(t, printed.String(), "abc")
	again, err := load(t, printed.String(), nil)
	require.NoError(t, err, printed.String())
	require.Equal(t, c.Destinations[1], again.Destinations[1])

	c, err = load(t, "", []string{`FOOTFALL_DESTINATIONS=[{"name": "crm", "url": "https://crm.example", "secret": "` + secret + `"}]`})
	require.NoError(t, err)
	require.Len(t, c.Destinations, 1)

	for value, reason := range map[string]string{
		`crm`:                         "must be a list of destinations",
		`[{name: crm, uri: x}]`:       "has an unknown field",
		`[{name: CRM}]`:               `[0].name: "CRM" must have`,
		`[{name: crm, url: ftp://x}]`: "[0].url: must be https://HOST/PATH, or rabbitmq",
		`[{name: crm, url: "http://crm.example"}]`:                     "[0].url: is not encrypted",
		`[{name: crm, url: "https://crm.example"}]`:                    "[0].secret: set either secret or secret_file",
		`[{name: crm, url: "https://crm.example", secret: hello}]`:     "[0].secret: must be whsec_ and 24 to 64 bytes in Base64",
		`[{name: crm, url: "https://crm.example", causes: [weather]}]`: "[0].causes: must be one of event, time, rule",
		`[{name: crm, url: rabbitmq}]`:                                 "needs a log.url that begins with amqp:",
		`[{name: a, url: rabbitmq}, {name: a, url: rabbitmq}]`:         "[1].name: a is the name of another destination",
	} {
		_, err := load(t, "destinations: "+value+"\n", nil)
		require.ErrorContains(t, err, reason, value)
	}
}
