package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/node/config"
)

// marker is part of every secret of these tests.
const marker = "MARKER"

// transcript collects everything that a node prints, logs and answers.
type transcript struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *transcript) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *transcript) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// secretCase is a command line with secrets, and a text that the node must report about it.
type secretCase struct {
	want string
	args []string
}

func withSecret(want string, args ...string) secretCase { return secretCase{want, args} }

var httpAddress = regexp.MustCompile(`http=(\S+)`)

// check prints the configuration, runs the node until it ends or has reported c.want, and scans the
// output, the log and the status answers for secrets.
func (c secretCase) check(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("audiences.yaml", []byte(`audiences: [{name: all, where: "events > 0"}]`), 0o600))
	args := append([]string{
		"--http-listen=127.0.0.1:0", "--grpc-listen=127.0.0.1:0", "--cluster-listen=127.0.0.1:0", "--shards=1", "--node-roles=shards",
		"--logging-level=debug", "--audiences-file=audiences.yaml", "--drain-delay=0",
	}, c.args...)
	var printed, out transcript
	run(t.Context(), append(args, "--print-config"), nil, &printed, &printed)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var running sync.WaitGroup
	running.Go(func() {
		defer cancel()
		run(ctx, args, nil, &out, &out)
	})
	call := func(method, url, body string) {
		r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
		require.NoError(t, err)
		r.Header.Set("Content-Type", "application/json")
		if response, err := http.DefaultClient.Do(r); err == nil {
			_, _ = io.Copy(&out, response.Body)
			_ = response.Body.Close()
		}
	}
	for n := 0; ctx.Err() == nil; n++ {
		reported := strings.Contains(out.String(), c.want)
		if m := httpAddress.FindStringSubmatch(out.String()); m != nil {
			call(http.MethodPost, "http://"+m[1]+"/v1/events", fmt.Sprintf(
				`{"event_id":"e","customer_id":"c%d","time":%q,"profile":{"attributes":{"a":"b"}}}`, n, time.Now().Format(time.RFC3339)))
			for _, path := range []string{"/readyz", "/v1/cluster", "/v1/shards", "/v1/models", "/v1/destinations", "/v1/destinations/crm/failed", "/v1/warehouse/files"} {
				call(http.MethodGet, "http://"+m[1]+path, "")
			}
			if reported {
				cancel()
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(20 * time.Millisecond):
		}
	}
	running.Wait()
	require.Contains(t, out.String(), c.want)
	require.NotContains(t, printed.String()+out.String(), marker)
}

func TestNoSecretInOutput(t *testing.T) {
	// The server refuses every request and quotes it, as many web frameworks do.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		http.Error(w, "Cannot "+r.Method+" "+r.RequestURI+" with "+password, http.StatusForbidden)
	}))
	defer server.Close()
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", marker)
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "10") // milliseconds until spans are sent
	host := server.Listener.Addr().String()
	const (
		broker  = "--log-url=amqp://127.0.0.1:1"
		secret  = "whsec_MARKERMARKERMARKERMARKERMARKER00"
		token   = "footfall_MARKERMARKERMARKERMARKERMARKERMARKERMARKER0"
		key     = "-----BEGIN PRIVATE KEY-----\nMARKER\n-----END PRIVATE KEY-----"
		rawKey  = "MARKERMARKERMARKERMARKER/MARKERMARKERMARKE0="
		notPath = "must be the path of a file"
	)
	webhook := func(url, more string) string {
		return fmt.Sprintf(`--destinations=[{name: crm, url: %q, %s}]`, url, more)
	}
	cases := []secretCase{
		withSecret("same scheme, user and virtual host", "--log-url=amqp://u:MARKER1@a:5672/a,amqp://u:MARKER2@b:5672/b"),
		withSecret("does not speak TLS", "--log-url=amqps://u:MARKER1@"+host+",amqps://u:MARKER2@"+host),
		withSecret("by commas", "--log-url=amqp://u:MARKER1@a/ amqp://u:MARKER2@b/"),
		withSecret("percent-encode", "--log-url=amqp://u:MARKER@a:1,u:12/MARKER@b:2"),
		withSecret("percent-encode", "--log-url=amqp://u:12/MARKER@a"),
		withSecret("log.url", "--log-url=amqp://u:%zzMARKER@a"),
		withSecret("does not speak TLS", "--log-url=amqps://u:MARKER@"+host+"/?token=MARKER"),
		withSecret("log.url: ", "--log-url=amqps://u:MARKER@"+host, "--log-tls-cert=cert.pem", "--log-tls-key=key.pem"),
		withSecret(notPath, "--log-url=amqps://u:MARKER@"+host, "--log-tls-cert=cert.pem", "--log-tls-key="+key),
		withSecret("store.url", broker, "--store-url=host=db password=MARKER"),
		withSecret("use RabbitMQ", "--store-url=postgres://u:MARKER,MARKER@a:1,b:2/a"),
		withSecret("once for all hosts", broker, "--store-url=postgres://u:MARKER@a,u:MARKER@b/a"),
		withSecret("by commas", broker, "--store-url=postgres://u:MARKER1@a/a postgres://u:MARKER2@b/b"),
		withSecret("percent-encode", broker, "--store-url=postgres://u:12/MARKER@db/a"),
		withSecret("percent-encode", broker, "--store-url=postgres://db/a&password=MARKER"),
		withSecret("use RabbitMQ", "--store-url=postgres://u:MARKER@a/a,postgres://b/b?sslpassword=MARKER"),
		withSecret("Cannot POST", webhook("http://u:MARKER1@"+host+"/hooks/MARKER2?code=MARKER3", "secret: "+secret)),
		withSecret("connection refused", webhook("http://MARKER1@127.0.0.1:1/MARKER2?MARKER3", "secret: "+secret)),
		withSecret("[0].url", webhook("https://u:MARKER@h:port/MARKER", "secret: "+secret)),
		withSecret("[0].secret", webhook("https://h", "secret: MARKER")),
		withSecret("[0].secret_file", webhook("https://h", "secret_file: "+secret)),
		withSecret("list of destinations", "--destinations=https://u:MARKER@h/MARKER"),
		withSecret("inference.servers", "--inference-servers=a:1,MARKER@h:1"),
		withSecret("trace.endpoint", "--trace-endpoint=https://h:4318?token=MARKER"),
		withSecret("cannot send traces", "--trace-endpoint="+server.URL+"/otlp/MARKER", "--trace-sample=1"),
		withSecret(notPath, "--cluster-keys-file="+rawKey),
		withSecret(notPath, webhook("https://h", "secret_file: "+rawKey)),
		withSecret(notPath, "--auth-tokens-file="+token),
		withSecret(notPath, "--tls-cert-file=cert.pem", "--tls-key-file="+key),
		withSecret("no such file", "--config=https://u:MARKER@h/footfall.yaml"),
		withSecret("unexpected argument", "--log-url=amqp://a", "amqp://u:MARKER MARKER@b"),
		withSecret("bad flag syntax", "---log-url=amqp://u:MARKER@b"),
	}
	for _, flag := range []string{"--models-url=", "--warehouse-url="} {
		cases = append(cases,
			withSecret("holds credentials", flag+"s3://id:MARKER@bucket"),
			withSecret("holds credentials", flag+"s3://bucket?endpoint=http://id:MARKER@h"),
			withSecret("not a list", flag+"s3://a,s3://b?secret=MARKER"),
			withSecret("secret=xxxxx", flag+"s3://bucket?region=r&secret=MARKER"),
			withSecret("sig=xxxxx", flag+"azblob://container?sv=1&sig=MARKER"),
			withSecret("403", flag+"s3://bucket?region=r&use_path_style=true&endpoint="+server.URL),
		)
	}
	for _, c := range cases {
		t.Run(c.want, c.check)
	}

	// A secret may also be given to the wrong setting.
	for _, k := range config.Keys() {
		for _, value := range []string{"amqp://u:MARKER@h:1/?token=MARKER", "u:MARKER@h:1", "a:1,postgres://u:MARKER@h/a", secret, token, key} {
			_, out, errs := called(t, "--print-config", "--"+k.Flag()+"="+value)
			require.NotContains(t, out+errs, marker, k.Name)
		}
	}
}

// The errors of real servers have no secrets either.
func TestNoSecretInErrorsOfServers(t *testing.T) {
	local.SkipUnlessHeavy(t)
	servers := local.TestCluster(t, local.BrokerOptions{}, local.PostgresOptions{})
	broker, postgres := servers.Broker, servers.Postgres
	u, err := url.Parse(postgres.URL("none"))
	require.NoError(t, err)
	database := "--store-url=postgres://nobody:MARKER@" + u.Host + "/none"
	for _, c := range []secretCase{
		withSecret("wrong user or password", "--log-url=amqp://nobody:MARKER@"+broker.Address()),
		withSecret("nobody", "--log-url="+broker.URL(), database+"?sslpassword=MARKER"),
		withSecret("sslmode", "--log-url="+broker.URL(), database+"?password=MARKER&sslmode=perhaps"),
	} {
		t.Run(c.want, c.check)
	}
}
