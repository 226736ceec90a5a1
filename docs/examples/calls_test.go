package examples_test

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"mime/multipart"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/encoding/protojson"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

var (
	httpAddress = regexp.MustCompile(`^(?:https?://)?(?:127\.0\.0\.1|localhost|NODE):8080`)
	grpcAddress = regexp.MustCompile(`^(?:127\.0\.0\.1|localhost|NODE):808\d$`)
)

// checkCommands runs every example of curl and grpcurl, and of the commands that answer questions
// about customers. The quick tests run only the first example of each report.
func (d *demo) checkCommands(t *testing.T, e *examples) {
	var uploads [][]string
	reports := map[string]bool{}
	for _, c := range e.commands {
		if strings.Contains(strings.Join(c.args, " "), "/v1/uploads") {
			uploads = append(uploads, c.args)
			continue
		}
		t.Run(c.page, func(t *testing.T) {
			args := c.args
			if len(args) > 2 && args[1] == "report" {
				if reports[args[2]] { // reports take most of the time
					local.SkipUnlessHeavy(t)
				}
				reports[args[2]] = true
			}
			t.Log(strings.Join(args, " "))
			switch args[0] {
			case "curl":
				d.checkCurl(t, args[1:])
			case "grpcurl":
				d.checkGRPCurl(t, args[1:])
			default:
				d.checkFootfall(t, args[1:], e.audiencesFile)
			}
		})
	}
	t.Run("uploads", func(t *testing.T) { d.checkUploads(t, uploads) }) // last, because it adds a customer
}

// uploadFiles raise one question, whose second reading leaves out the order of 7.00.
var uploadFiles = map[string]string{
	"orders.csv":   "order,customer,date,total,status\nu1,uploaded,2020-03-01,10,paid\nu2,uploaded,2020-03-02,7,x\nu3,,2020-03-03,5,paid\n",
	"mapping.yaml": "columns: {order: order, customer: customer, time: date, total: total}\nrows: [sale: {status: paid}]",
}

// checkUploads runs the calls of curl that import a file, in their order.
func (d *demo) checkUploads(t *testing.T, calls [][]string) {
	var upload struct{ ID, State, Error string }
	var answers strings.Builder
	for _, args := range calls {
		address := httpAddress.ReplaceAllString(args[slices.IndexFunc(args, httpAddress.MatchString)], "http://"+d.http)
		method, body := cmp.Or(flagValue(args, "-X"), http.MethodGet), bytes.NewBufferString(flagValue(args, "-d"))
		form := multipart.NewWriter(body)
		for i, arg := range args {
			if field, file, _ := strings.Cut(arg, "=@"); i > 0 && args[i-1] == "-F" {
				part, err := form.CreateFormFile(field, file)
				require.NoError(t, err)
				_, err = io.WriteString(part, uploadFiles[file])
				require.NoError(t, err)
			}
		}
		contentType := "application/x-www-form-urlencoded"
		if slices.Contains(args, "-F") {
			require.NoError(t, form.Close())
			contentType = form.FormDataContentType()
		}
		if body.Len() > 0 {
			method = http.MethodPost
		}
		answer := send(t.Context(), t, method, strings.Replace(address, "/ID", "/"+upload.ID, 1), contentType, body.String())
		answers.WriteString(answer)
		if method != http.MethodPost {
			continue
		}
		require.NoError(t, json.Unmarshal([]byte(answer), &upload))
		eventually(t, func(c *assert.CollectT) {
			d.getJSON(t.Context(), c, "/v1/uploads/"+upload.ID, &upload)
			require.Contains(c, []string{"ready", "done", "failed"}, upload.State)
		})
		require.Empty(t, upload.Error)
	}
	require.Equal(t, "done", upload.State)
	require.Contains(t, answers.String(), "u3,,2020-03-03,5,paid", "the skipped row")
	var got struct{ Lifetime struct{ Purchases int } }
	d.getJSON(t.Context(), t, "/v1/customers/uploaded", &got)
	require.Equal(t, 1, got.Lifetime.Purchases)
}

// flagValue returns the argument after a flag; "" without the flag.
func flagValue(args []string, flag string) string {
	if i := slices.Index(args, flag); i >= 0 {
		return args[i+1]
	}
	return ""
}

func (d *demo) checkFootfall(t *testing.T, args []string, audiencesFile string) {
	for i, arg := range args {
		args[i] = grpcAddress.ReplaceAllString(arg, d.grpc)
	}
	cmd := exec.CommandContext(t.Context(), d.program, args...)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "FOOTFALL_NODE="+d.grpc)
	require.NoError(t, os.WriteFile(filepath.Join(cmd.Dir, "audiences.yaml"), []byte(audiencesFile), 0o600))
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	if file := flagValue(args, "--out"); file != "" {
		out, err = os.ReadFile(filepath.Join(cmd.Dir, file))
		require.NoError(t, err)
	}
	if !slices.Contains(args, "save") && !slices.Contains(args, "delete") {
		require.Regexp(t, `\n.*\d`, string(out), "the answer has no data")
	}
}

func (d *demo) checkCurl(t *testing.T, args []string) {
	i := slices.IndexFunc(args, httpAddress.MatchString)
	require.GreaterOrEqual(t, i, 0, "the example has no address of a node")
	address, err := url.Parse(httpAddress.ReplaceAllString(args[i], "http://"+d.http))
	require.NoError(t, err)
	call := func(c require.TestingT) string {
		return request(t.Context(), c, address.String(), flagValue(args, "-d"))
	}
	switch path := address.Path; {
	case path == "/readyz":
		require.Contains(t, call(t), `"ready":true`)
	case path == "/healthz":
		require.NotEmpty(t, call(t))
	case path == "/metrics":
		require.Contains(t, call(t), "footfall_events_applied_total")
	case path == "/v1/transitions":
		d.checkLiveFeed(t, address.String())
	case path == "/v1/reports/rfm":
		eventually(t, func(c *assert.CollectT) { d.checkRFM(c, call(c)) })
	case path == "/v1/audiences/about_to_leave/customers":
		var got customerList
		require.NoError(t, json.Unmarshal([]byte(call(t)), &got))
		require.Equal(t, address.Query().Get("limit"), strconv.Itoa(len(got.Customers)))
	case path == "/v1/customers:export":
		require.Regexp(t, `^email,country,spend\nann@example.com,DE,[\d.]+\n$`, call(t))
	case path == "/v1/audiences/about_to_leave/comparison":
		var got footfallv1.AudienceComparison
		require.NoError(t, protojson.Unmarshal([]byte(call(t)), &got))
		i := slices.IndexFunc(got.GetMeasures(), func(m *footfallv1.ComparedMeasure) bool { return m.GetExpression() == "return_probability" })
		require.Less(t, got.GetMeasures()[i].GetMembers(), got.GetMeasures()[i].GetOthers())
	case path == "/v1/products":
		require.JSONEq(t, `{"changed": 2, "total": 92333}`, call(t))
	case path == "/v1/audiences:test":
		var asked struct{ Where string }
		require.NoError(t, json.Unmarshal([]byte(flagValue(args, "-d")), &asked))
		eventually(t, func(c *assert.CollectT) {
			var got struct{ Customers int }
			require.NoError(c, json.Unmarshal([]byte(call(c)), &got))
			require.Len(c, d.list(t.Context(), c, url.Values{"where": {asked.Where}}), got.Customers)
		})
	case path == "/v1/customers:batchGet":
		var asked struct {
			IDs []string `json:"customer_ids"`
		}
		var got customerList
		require.NoError(t, json.Unmarshal([]byte(flagValue(args, "-d")), &asked))
		require.NoError(t, json.Unmarshal([]byte(call(t)), &got))
		require.Len(t, got.Customers, len(asked.IDs))
	case strings.HasSuffix(path, "/recommendations") || strings.HasSuffix(path, "/favourites"):
		var got struct {
			Products []struct{ Name, Reason string }
			Notes    []string
		}
		require.NoError(t, json.Unmarshal([]byte(call(t)), &got))
		require.Equal(t, cmp.Or(address.Query().Get("limit"), "10"), strconv.Itoa(len(got.Products)))
		require.NotEmpty(t, got.Products[0].Name)
		require.NotEmpty(t, got.Products[0].Reason)
		require.Empty(t, got.Notes)
	case strings.HasPrefix(path, "/v1/customers/"):
		at := time.Now()
		if date := address.Query().Get("at"); date != "" {
			at = d.calendar.EndOfDay(parseDate(t, date))
		}
		var got struct{ Lifetime struct{ Purchases int } }
		require.NoError(t, json.Unmarshal([]byte(call(t)), &got))
		require.Len(t, d.customersAt(at)[strings.TrimPrefix(path, "/v1/customers/")].orders, got.Lifetime.Purchases)
	case path == "/v2/models/churn_risk/infer":
		var got struct{ Outputs []struct{ Data []float64 } }
		require.NoError(t, json.Unmarshal([]byte(call(t)), &got))
		require.Len(t, got.Outputs[0].Data, 1)
		require.InDelta(t, .11, got.Outputs[0].Data[0], .1, "a weekly customer who is two weeks away mostly returns")
	default:
		t.Fatalf("add a check of the answer of %s to this test", path)
	}
}

// checkLiveFeed lets a customer who is about to leave buy again, and waits for the exit.
func (d *demo) checkLiveFeed(t *testing.T, address string) {
	next := d.openFeed(t, address)
	var list customerList
	d.getJSON(t.Context(), t, "/v1/audiences/about_to_leave/customers?limit=1", &list)
	id := list.Customers[0].ID
	d.publish(t, fmt.Sprintf(`{"event_id":"back","customer_id":%q,"time":%q,"purchase":{"lines":[{"amount":"5.00"}]}}`, id, time.Now().Format(time.RFC3339)))
	for next() != (transition{id, "about_to_leave", "left"}) {
		continue
	}
}

// checkRFM checks that the report's cells have everybody who has bought up to yesterday.
func (d *demo) checkRFM(t require.TestingT, report string) {
	rows, err := csv.NewReader(strings.NewReader(report)).ReadAll()
	require.NoError(t, err)
	column, got, want := slices.Index(rows[0], "customers"), 0, 0
	for _, row := range rows[1:] {
		n, err := strconv.Atoi(row[column])
		require.NoError(t, err)
		got += n
	}
	for _, c := range d.customersAt(time.Now()) {
		want += min(1, len(shoppingDays(c.orders, c.today-1)))
	}
	// The warehouse may not have the customers of webShopEvents yet. In the first hour of a day, bob's
	// order counts, too.
	require.InDelta(t, want, got, 4)
}

func (d *demo) checkGRPCurl(t *testing.T, args []string) {
	switch method := args[len(args)-1]; method {
	case "list":
		stream, err := grpc_reflection_v1.NewServerReflectionClient(d.conn).ServerReflectionInfo(t.Context())
		require.NoError(t, err)
		require.NoError(t, stream.Send(&grpc_reflection_v1.ServerReflectionRequest{MessageRequest: &grpc_reflection_v1.ServerReflectionRequest_ListServices{}}))
		answer, err := stream.Recv()
		require.NoError(t, err)
		require.Contains(t, answer.String(), "footfall.v1.IngestService")
	case "footfall.v1.IngestService/Publish":
		var batch footfallv1.EventBatch
		require.NoError(t, protojson.Unmarshal([]byte(flagValue(args, "-d")), &batch))
		var answer footfallv1.PublishResponse
		require.NoError(t, d.conn.Invoke(t.Context(), "/"+method, &batch, &answer))
		require.Empty(t, answer.GetRejected())
		require.Len(t, batch.GetEvents(), int(answer.GetAccepted()))
	default:
		t.Fatalf("add a check of the answer of %s to this test", method)
	}
}

// placeholders fills in the paths of routes.
var placeholders = strings.NewReplacer(
	"/customers/{customer_id}", "/customers/900", "/customers/{id}", "/customers/900", "/customers:get", "/customers:get?id=900",
	"/products/{product_id}", "/products/1127831", "/products:get", "/products:get?id=1127831",
	"/reports/{name}", "/reports/rfm", "/audiences/{name}", "/audiences/about_to_leave",
	"/campaigns/{name}", "/campaigns/"+demoCampaign, "campaign=NAME", "campaign="+demoCampaign,
	"{model}", "churn_risk", "MODEL", "churn_risk", "{version}", "1", "[", "", "]", "",
)

// emptyRoutes matches the routes for which the demo has nothing to list. /v1/transitions never
// ends.
var emptyRoutes = regexp.MustCompile(`^/v1/(destinations|deadletters|trackers|trainings|imports|uploads|customers:hot|transitions)`)

// checkRoutes calls every GET route that a page names, and checks that its answer has data.
func (d *demo) checkRoutes(t *testing.T, e *examples) {
	for route, page := range e.routes {
		path := placeholders.Replace(route)
		if emptyRoutes.MatchString(path) && (strings.Contains(path, "{") || strings.HasPrefix(path, "/v1/transitions")) {
			continue
		}
		t.Run(page, func(t *testing.T) {
			if !strings.HasPrefix(path, "/v") || path == "/v1/customers:export" { // not JSON
				require.NotEmpty(t, request(t.Context(), t, "http://"+d.http+path, ""))
				return
			}
			var answer map[string]any
			d.getJSON(t.Context(), t, path, &answer)
			hasData := slices.ContainsFunc(slices.Collect(maps.Values(answer)), func(value any) bool {
				return !slices.Contains([]string{"", "[]", "map[]", "false", "0"}, fmt.Sprint(value))
			})
			require.True(t, hasData || emptyRoutes.MatchString(path), "%s: %v", path, answer)
		})
	}
}
