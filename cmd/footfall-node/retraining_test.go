package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/inference/tensorflow"
	"footfall/internal/datasets/datasetstest"
	"footfall/internal/learning/retraining"
	"footfall/internal/warehouse/duckdb"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node"
	"footfall/node/config"
)

// trainingConfig trains one small model.
const trainingConfig = `
mlflow: {tracking_uri: ""}
models:
  purchase_prediction:
    description: Probability that a customer buys within the {days} days that follow.
    label: purchase
    schedule: {epochs: 6, rate: 0.002, decay: 0.02}
`

// trainedShop is a node with a broker and a worker, to which a test publishes the history of a
// shop.
type trainedShop struct {
	t *testing.T
	footfallv1.IngestServiceClient
	footfallv1.AdminServiceClient
	customers      footfallv1.CustomerServiceClient
	calendar       *behavior.Calendar
	events         []*footfallv1.Event // to come
	day            int32               // not ended yet
	addr, timezone string
	// dir is of this test, root has the checkout, command is the command line.
	dir, root, command string
}

const trainedModel = "purchase_prediction"

func openShop(t *testing.T, customers func(id string) bool, configure ...func(*config.Config)) *trainedShop {
	t.Helper()
	d := datasetstest.Open(t, "completejourney")
	s := &trainedShop{t: t, calendar: behavior.NewCalendar(d.Location), timezone: d.Location.String(), dir: t.TempDir()}
	for ev, err := range d.Events(t.Context()) {
		require.NoError(t, err)
		if customers(ev.GetCustomerId()) {
			ev.Producer, ev.Sequence = "", 0
			s.events = append(s.events, ev)
		}
	}
	s.day = s.calendar.Day(s.events[0].GetTime().AsTime().UnixMilli())

	s.root, s.command = local.Checkout(t), local.Binary(t, "footfall")

	broker := local.TestBroker(t, local.BrokerOptions{})
	c := config.Default()
	c.Name, c.Shards, c.Location, c.Currency, c.Clock = "test", 4, d.Location, d.Currency, footfallv1.ClockMode_CLOCK_MODE_DRIVEN
	c.HTTPListen, c.GRPCListen = "127.0.0.1:0", "127.0.0.1:0"
	c.LogDir, c.LogBroker, c.StoreDir, c.ModelsDir = "", broker.URL(), filepath.Join(s.dir, "store"), filepath.Join(s.dir, "models")
	c.ModelsWatch, c.WarehouseInterval = 100*time.Millisecond, 100*time.Millisecond
	c.Forecasts.Cycle = 7 // the first weeks of a few customers may suggest another one
	for _, change := range configure {
		change(c)
	}
	runner, err := tensorflow.New(tensorflow.Options{})
	require.NoError(t, err)
	n, err := node.New(node.Options{
		Config: c, Version: "test", Runner: runner, SQL: duckdb.Engine{}, Registry: prometheus.NewRegistry(), Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // the node outlives the test's context, until its cleanup
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	t.Cleanup(func() { cancel(); require.NoError(t, <-ended) })
	s.addr = n.GRPCAddr()
	conn, err := grpc.NewClient(s.addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close()) })
	s.IngestServiceClient, s.AdminServiceClient = footfallv1.NewIngestServiceClient(conn), footfallv1.NewAdminServiceClient(conn)
	s.customers = footfallv1.NewCustomerServiceClient(conn)

	settings := filepath.Join(s.dir, "config.yaml")
	require.NoError(t, os.WriteFile(settings, []byte(trainingConfig), 0o600))
	worker, err := local.StartProcess(local.Command{
		Path: os.Getenv("FOOTFALL_PYTHON"), Args: []string{"-m", "training.worker", broker.URL(), "--node", s.addr, "--footfall", s.command, "--config", settings},
		Dir: s.root, Env: os.Environ(), Log: filepath.Join(s.dir, "worker.log"), OrphanSignal: 15,
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, worker.Stop(context.WithoutCancel(t.Context()), 15))
		t.Log(local.Tail(filepath.Join(s.dir, "worker.log")))
	})
	return s
}

// enoughWeeks is the number of weeks before the first training.
const enoughWeeks = 13

// week publishes the events up to the next Sunday, ends each day, and waits for trainings.
func (s *trainedShop) week() {
	s.t.Helper()
	s.publishWeek()
	// The node first writes the week to the warehouse. It then requests any due training within two
	// seconds.
	for began := time.Now(); ; {
		select {
		case <-time.After(250 * time.Millisecond):
		case <-s.t.Context().Done():
			require.NoError(s.t, s.t.Context().Err())
		}
		report, err := s.customers.GetReport(s.t.Context(), &footfallv1.GetReportRequest{Name: "cohorts"})
		require.NoError(s.t, err)
		if messages.ReportGap(report) != "" {
			began = time.Now()
		}
		trainings, err := s.ListTrainings(s.t.Context(), &footfallv1.ListTrainingsRequest{})
		require.NoError(s.t, err)
		open := slices.ContainsFunc(trainings.GetRequests(), func(r *footfallv1.TrainingRequest) bool { return retraining.Open(trainings, r) })
		if !open && time.Since(began) > 2*time.Second {
			return
		}
	}
}

// awaitFirstTraining publishes the two weeks that make the history long enough, waits for the
// result of the training, and returns the model's history.
func (s *trainedShop) awaitFirstTraining() string {
	s.t.Helper()
	s.publishWeek()
	s.publishWeek()
	ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Minute)
	defer cancel()
	require.NoError(s.t, local.Await(ctx, func(ctx context.Context) error {
		trainings, err := s.ListTrainings(ctx, &footfallv1.ListTrainingsRequest{})
		if err == nil && len(trainings.GetResults()) == 0 {
			err = fmt.Errorf("no result yet for the requests %v", trainings.GetRequests())
		}
		return err
	}))
	return s.run(s.command, "models", "history", trainedModel)
}

func (s *trainedShop) publishWeek() {
	s.t.Helper()
	ctx := s.t.Context()
	for sunday := false; !sunday; s.day++ {
		end := s.calendar.LastMilli(s.day)
		i := slices.IndexFunc(s.events, func(ev *footfallv1.Event) bool { return ev.GetTime().AsTime().UnixMilli() > end })
		if i < 0 {
			i = len(s.events)
		}
		for some := range slices.Chunk(s.events[:i], 500) {
			r, err := s.Publish(ctx, &footfallv1.EventBatch{Events: some})
			require.NoError(s.t, err)
			require.Empty(s.t, r.GetRejected())
		}
		s.events = s.events[i:]
		_, err := s.Tick(ctx, &footfallv1.TickRequest{Date: behavior.FormatDate(s.day)})
		require.NoError(s.t, err)
		_, err = s.WaitIdle(ctx, &footfallv1.WaitIdleRequest{Scored: true})
		require.NoError(s.t, err)
		sunday = s.day%7 == 3
	}
}

// serving returns the version that serves; "" before the first.
func (s *trainedShop) serving() string {
	s.t.Helper()
	list, err := s.ListModels(s.t.Context(), &footfallv1.ListModelsRequest{})
	require.NoError(s.t, err)
	for _, m := range list.GetModels() {
		for _, v := range m.GetVersions() {
			if v.GetState() == "serving" {
				return v.GetVersion()
			}
		}
	}
	return ""
}

func (s *trainedShop) run(name string, args ...string) string {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), name, args...)
	cmd.Dir, cmd.Env = s.root, append(os.Environ(), "FOOTFALL_NODE="+s.addr, "PYTHONPATH="+s.root)
	out, err := cmd.Output()
	require.NoError(s.t, err)
	return string(out)
}

// TestNewShopIsTrained publishes the first months of a new shop. Without a person, a worker trains
// a first model, and the nodes know what became of it. The few customers of this test may not
// suffice for a model that is better than a single feature.
func TestNewShopIsTrained(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s := openShop(t, func(id string) bool { return strings.HasSuffix(id, "7") })
	for range enoughWeeks {
		s.publishWeek()
	}
	history := s.awaitFirstTraining()
	require.Regexp(t, `training requested.*days of history suffice for first versions`, history)
	require.Regexp(t, `(published|rejected).*log-loss .* the best single feature .*trained on [0-9]+ rows`, history)
}

// TestModelsFollowCustomers publishes a year in which half of the customers begin to have their
// shopping delivered every other week. Without a person, the shop gets a model that knows them, and
// which predicts the next four weeks better than the one before.
func TestModelsFollowCustomers(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s := openShop(t, func(id string) bool { return behavior.EventID(id)%3 == 0 })
	changed, err := behavior.ParseDate("2017-06-05")
	require.NoError(t, err)
	s.events = datasetstest.Deliveries(s.events, time.UnixMilli(s.calendar.LastMilli(changed-1)+1))
	for range enoughWeeks {
		s.publishWeek()
	}
	for s.day < changed {
		s.week()
	}
	old := s.serving()
	require.NotEmpty(t, old)
	for s.serving() == old {
		require.NotEmpty(t, s.events, "no other version was promoted: %s", s.run(s.command, "models", "history", trainedModel))
		s.week()
	}
	promoted, next := s.day, s.serving()
	for range 6 {
		s.week()
	}
	t.Log(s.run(s.command, "models", "history", trainedModel))

	features := filepath.Join(s.dir, "features.parquet")
	s.run(s.command, "features", filepath.Join(s.dir, "warehouse"), "--timezone", s.timezone, "--cycle-days", "7", "--out", features)
	versions := []string{filepath.Join(s.dir, "models", trainedModel, old), filepath.Join(s.dir, "models", trainedModel, next)}
	result := s.run(os.Getenv("FOOTFALL_PYTHON"), append([]string{"cmd/footfall-node/testdata/compare.py", features, behavior.FormatDate(promoted), behavior.FormatDate(promoted + 27)}, versions...)...)
	var mean, low, high float64
	_, err = fmt.Sscan(result, &mean, &low, &high)
	require.NoError(t, err, result)
	t.Logf("version %s has a lower log-loss than version %s, by %.4f [%.4f, %.4f]", next, old, mean, low, high)
	require.Positive(t, low)
}
