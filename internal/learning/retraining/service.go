package retraining

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/behavior/cycle"
	"footfall/behavior/label"
	"footfall/behavior/value"
	"footfall/inference"
	"footfall/inference/rollout"
	"footfall/internal/learning/monitor"
	"footfall/internal/rabbitmq"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
	"footfall/store"
)

// Host has the customers of a node. *actors.Host implements it.
type Host interface {
	// ShardStatus returns the state of a shard on this node.
	ShardStatus(shard int) actors.Status
	Shop() *value.Shop
}

// Service decides when to train models, and whether to promote or roll back their canaries.
type Service struct {
	// Node names this node in decisions.
	Node  string
	Host  Host
	Store store.DocumentStore
	// Findings returns the findings of [monitor.Service].
	Findings func(ctx context.Context) ([]monitor.Finding, error)
	// Send publishes a message about models to RabbitMQ and returns once it is stored; nil without
	// a broker.
	Send func(ctx context.Context, id, key string, body []byte) error
	// Contract returns the contract of a version; nil if this node can't read it.
	Contract func(model, version string) *inference.Contract
	// Outcomes compares a version with the champion, per customer, on the outcomes since the end of
	// a day. It is nil without a warehouse.
	Outcomes func(ctx context.Context, c *inference.Contract, champion string, since int32) ([]Outcome, error)
	// WrittenThrough returns the last day that the warehouse has written for a shard. It is nil
	// without a warehouse.
	WrittenThrough func(shard int) string
	// Promote lets a canary serve all customers once its outcomes are known and not worse.
	// Otherwise an operator decides.
	Promote bool
	Logger  *slog.Logger
	Now     func() time.Time
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
	// Interval is the time between two checks: 5 s by default.
	Interval time.Duration

	// lastTick is the last day that had ended at the last check.
	lastTick string
	// waiting is the time of the oldest unanswered request, or nil.
	waiting atomic.Pointer[time.Time]
	// comparedOn is the day of the last comparison of a model's versions.
	comparedOn map[string]int32
}

// The keys of messages, beside rabbitmq.RetrainRequested.
const (
	publishedKey = "model.published"
	rejectedKey  = "model.rejected"
)

const (
	document = "trainings"
	// maxRequests and maxResults bound the document.
	maxRequests, maxResults = 50, 150
)

// Register registers the metrics.
func (s *Service) Register(reg prometheus.Registerer) {
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "footfall_training_waiting_seconds",
		Help: "How long the oldest request to train models has had no result; 0 if there is none. The owner of shard 0 exports it.",
	}, func() float64 {
		if since := s.waiting.Load(); since != nil {
			return s.Now().Sub(*since).Seconds()
		}
		return 0
	})
}

// updateWaiting records the time of the oldest unanswered request. Without a broker there are no
// workers to wait for.
func (s *Service) updateWaiting(t *footfallv1.Trainings) {
	var oldest *time.Time
	for _, r := range t.GetRequests() {
		if requested := r.GetRequested().AsTime(); s.Send != nil && Open(t, r) && (oldest == nil || requested.Before(*oldest)) {
			oldest = &requested
		}
	}
	s.waiting.Store(oldest)
}

// Own watches the models while this node owns shard 0. It is a function for
// [actors.Host.WhileOwned].
func (s *Service) Own(ctx context.Context, shard int, _ uint64) {
	if shard != 0 {
		return
	}
	defer s.waiting.Store(nil)
	interval := s.Interval
	if interval == 0 {
		interval = 5 * time.Second
	}
	ticks := time.NewTicker(interval)
	defer ticks.Stop()
	for {
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
		err := s.check(ctx)
		s.Health.Report(ctx, health.Retraining, "trainings are not requested and canaries not judged", err)
		if err != nil && ctx.Err() == nil {
			s.Logger.Warn("models are not watched: the node tries again in a few seconds", "error", err)
		}
	}
}

// check sends open messages, asks for a training that is due, and judges canaries.
func (s *Service) check(ctx context.Context) error {
	t, err := s.Trainings(ctx)
	if err != nil {
		return err
	}
	s.updateWaiting(t)
	if err := s.send(ctx, t); err != nil {
		return err
	}
	last := s.Host.ShardStatus(0).LastTick
	settled := last == s.lastTick
	if s.lastTick = last; last == "" || !settled {
		return nil
	}
	if s.comparedOn == nil {
		s.comparedOn = map[string]int32{}
	}
	states, err := s.states(ctx)
	if err != nil {
		return err
	}
	// Workers read the warehouse. While it lags, as after an import, they would see too short a
	// history.
	if s.WrittenThrough == nil || s.WrittenThrough(0) >= last {
		if err := s.requestIfDue(ctx, t, states, last); err != nil {
			return err
		}
	}
	return s.judgeAll(ctx, t, states, last)
}

// Trainings returns the training requests, results and trials. Any node can answer.
func (s *Service) Trainings(ctx context.Context) (*footfallv1.Trainings, error) {
	documents, err := s.Store.Documents(ctx, messages.TrainingDocument)
	if err != nil || len(documents) == 0 {
		return &footfallv1.Trainings{}, err
	}
	return decode(documents[0].Body)
}

func decode(body []byte) (*footfallv1.Trainings, error) {
	t := &footfallv1.Trainings{}
	if err := proto.Unmarshal(body, t); err != nil {
		return nil, &messages.CorruptError{What: "document " + document, Reason: err.Error()}
	}
	return t, nil
}

// updateDocument applies f to the document and stores the result, unless f returns false.
func (s *Service) updateDocument(ctx context.Context, f func(*footfallv1.Trainings) bool) error {
	return store.ChangeDocument(ctx, s.Store, messages.TrainingDocument, document, func(body []byte) ([]byte, error) {
		t, err := decode(body)
		if err != nil || !f(t) {
			return nil, err
		}
		t.Requests, t.Results = t.Requests[:min(len(t.Requests), maxRequests)], t.Results[:min(len(t.Results), maxResults)]
		return proto.Marshal(t)
	})
}

// states returns the roll-out state of each model.
func (s *Service) states(ctx context.Context) (out []rollout.State, err error) {
	documents, err := s.Store.Documents(ctx, messages.RolloutDocument)
	if err != nil {
		return nil, err
	}
	for _, d := range documents {
		state, err := rollout.Decode(d.Name, d.Generation, d.Body)
		if err != nil {
			return nil, err
		}
		out = append(out, state)
	}
	return out, nil
}

// requestIfDue adds a request if a training is due.
func (s *Service) requestIfDue(ctx context.Context, t *footfallv1.Trainings, states []rollout.State, last string) error {
	shop := s.Host.Shop()
	now := situation{day: dayOf(last), horizons: shop.Horizons}
	labels := label.ForHorizons(int32(shop.Short()), int32(shop.Long))
	for _, state := range states {
		now.serving = append(now.serving, state.Model)
		if l, ok := s.Contract(state.Model, state.Champion).Label(); ok && shop.Basis != cycle.NoOrders && !slices.Contains(labels, l) {
			now.outdated = append(now.outdated, state.Model)
		}
	}
	var err error
	if now.findings, err = s.Findings(ctx); err != nil {
		return err
	}
	if shop.Buyers > 0 {
		now.history = int32(shop.HistoryDays-1) + now.day - shop.LastDay
	}
	if t.GetSince() != "" && due(t, now) == nil {
		return nil
	}
	return s.updateDocument(ctx, func(t *footfallv1.Trainings) bool {
		began := t.GetSince() != ""
		if !began {
			t.Since = last
		}
		r := due(t, now) // another owner may have asked meanwhile
		if r != nil {
			s.add(t, r, last)
		}
		return r != nil || !began
	})
}

// add adds a request to the document.
func (s *Service) add(t *footfallv1.Trainings, r *footfallv1.TrainingRequest, last string) {
	r.Through, r.Requested = last, timestamppb.New(s.Now())
	r.Id = last + "-" + r.GetReason()
	for n := 2; slices.ContainsFunc(t.GetRequests(), func(other *footfallv1.TrainingRequest) bool { return other.GetId() == r.GetId() }); n++ {
		r.Id = fmt.Sprintf("%s-%s-%d", last, r.GetReason(), n)
	}
	t.Requests = slices.Insert(t.GetRequests(), 0, r)
	todo := "a worker trains them"
	if s.Send != nil {
		t.Unsent = append(t.GetUnsent(), r.GetId())
	} else {
		todo = "run footfall train: without RabbitMQ there are no workers"
	}
	s.Logger.Info("models should be trained", "models", r.GetModels(), "reason", r.GetReason(), "text", r.GetText(), "todo", todo)
}

// Request asks for a training now. Without models it is for all. Only the owner of shard 0 knows
// the day.
func (s *Service) Request(ctx context.Context, models []string, text string) (r *footfallv1.TrainingRequest, err error) {
	last := s.Host.ShardStatus(0).LastTick
	err = s.updateDocument(ctx, func(t *footfallv1.Trainings) bool {
		r = &footfallv1.TrainingRequest{Models: models, Reason: Asked, Text: text}
		s.add(t, r, last)
		return true
	})
	return r, err
}

// Report adds the result of a training, once for each request and model, and publishes it.
func (s *Service) Report(ctx context.Context, r *footfallv1.TrainingResult) error {
	r.Time = timestamppb.New(s.Now())
	err := s.updateDocument(ctx, func(t *footfallv1.Trainings) bool {
		i := slices.IndexFunc(t.GetResults(), func(other *footfallv1.TrainingResult) bool {
			return r.GetId() != "" && other.GetId() == r.GetId() && other.GetModel() == r.GetModel()
		})
		if i >= 0 { // the caller has not received the answer, or another worker was first
			r = t.GetResults()[i]
			return false
		}
		t.Results = slices.Insert(t.GetResults(), 0, r)
		return true
	})
	if err != nil || s.Send == nil {
		return err
	}
	key := rejectedKey
	if r.GetVersion() != "" {
		key = publishedKey
	}
	return s.publish(ctx, r.GetId()+"-"+r.GetModel(), key, r)
}

var messageFormat = protojson.MarshalOptions{UseProtoNames: true}

func (s *Service) publish(ctx context.Context, id, key string, m proto.Message) error {
	body, err := messageFormat.Marshal(m)
	if err != nil {
		return err
	}
	return s.Send(ctx, id, key, body)
}

// send publishes requests that RabbitMQ has not confirmed yet.
func (s *Service) send(ctx context.Context, t *footfallv1.Trainings) error {
	if s.Send == nil || len(t.GetUnsent()) == 0 {
		return nil
	}
	for _, r := range slices.Backward(t.GetRequests()) {
		if !slices.Contains(t.GetUnsent(), r.GetId()) {
			continue
		}
		if err := s.publish(ctx, r.GetId(), rabbitmq.RetrainRequested, r); err != nil {
			return fmt.Errorf("training %s can't be asked for: %w", r.GetId(), err)
		}
	}
	return s.updateDocument(ctx, func(now *footfallv1.Trainings) bool {
		now.Unsent = slices.DeleteFunc(now.GetUnsent(), func(id string) bool { return slices.Contains(t.GetUnsent(), id) })
		return true
	})
}

// judgeAll judges the canary of each model.
func (s *Service) judgeAll(ctx context.Context, t *footfallv1.Trainings, states []rollout.State, last string) error {
	var errs []error
	for _, state := range states {
		before := t.GetTrials()[state.Model]
		trial, err := s.judge(ctx, state, before, dayOf(last))
		if err != nil {
			errs = append(errs, err)
		}
		if trial == before {
			continue
		}
		errs = append(errs, s.updateDocument(ctx, func(t *footfallv1.Trainings) bool {
			if t.Trials == nil {
				t.Trials = map[string]*footfallv1.AwaitedTrial{}
			}
			if t.Trials[state.Model] = trial; trial == nil {
				delete(t.Trials, state.Model)
			}
			return true
		}))
	}
	return errors.Join(errs...)
}
