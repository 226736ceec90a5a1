package actors

import (
	"context"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// memLog is a log in memory.
type memLog struct {
	store.Log // nil: the tests call only the methods below
	mu        sync.Mutex
	shards    map[int][]messages.Record
	changed   chan struct{}
	// dropsTraces: records cannot carry a trace.
	dropsTraces bool
	// onAppend, unless nil, is called before each append. It returns how many of the records are
	// stored, and the error of the append.
	onAppend func(shard int, records []messages.Record) (stored int, err error)
}

func newMemLog() *memLog {
	return &memLog{shards: map[int][]messages.Record{}, changed: make(chan struct{})}
}

func (l *memLog) Append(_ context.Context, shard int, records []messages.Record) error {
	var err error
	if l.onAppend != nil {
		var stored int
		stored, err = l.onAppend(shard, records)
		records = records[:stored]
	}
	l.store(shard, records)
	return err
}

func (l *memLog) AppendShards(ctx context.Context, appends []messages.ShardRecords) []error {
	errs := make([]error, len(appends))
	for i, a := range appends {
		errs[i] = l.Append(ctx, a.Shard, a.Records)
	}
	return errs
}

func (l *memLog) store(shard int, records []messages.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := uint64(len(l.shards[shard]))
	for i, r := range records {
		r.Offset = first + uint64(i)
		r.Body = slices.Clone(r.Body)
		r.Sum = messages.RecordSum(r.Type, r.Body)
		if l.dropsTraces {
			r.TraceParent = ""
		}
		l.shards[shard] = append(l.shards[shard], r)
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *memLog) Open(_ context.Context, shard int, at messages.LogPosition) (store.Reader, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := uint64(len(l.shards[shard])); at.Next > n {
		return nil, &messages.LogRegressedError{Shard: shard, Want: at.Next, Next: n, Reason: "shorter"}
	}
	return &memReader{l, shard, at.Next}, nil
}

func (l *memLog) Bounds(_ context.Context, shard int) (first, next uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return 0, uint64(len(l.shards[shard])), nil
}

func (l *memLog) Seen(shard int) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return uint64(len(l.shards[shard]))
}

type memReader struct {
	log   *memLog
	shard int
	next  uint64
}

func (r *memReader) Next(ctx context.Context, into *messages.RecordBatch) error {
	into.Reset()
	for {
		r.log.mu.Lock()
		rest, changed := r.log.shards[r.shard][r.next:], r.log.changed
		r.log.mu.Unlock()
		if len(rest) > 0 {
			rest = rest[:min(len(rest), 16)]
			// As in a real log, bodies are in the batch's buffer, which the next call overwrites.
			for _, rec := range rest {
				into.Buf = append(into.Buf, rec.Body...)
			}
			at := 0
			for _, rec := range rest {
				n := len(rec.Body)
				rec.Body = into.Buf[at : at+n]
				at += n
				into.Records = append(into.Records, rec)
			}
			r.next += uint64(len(rest))
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (r *memReader) Close() error { return nil }

// memStore is a store in memory.
type memStore struct {
	store.CheckpointStore // nil: the tests call only the methods below

	mu     sync.Mutex
	epochs map[int]uint64
	metas  map[int]*footfallv1.CheckpointMeta
	values map[int]map[string][]byte
	dead   []messages.DeadLetter
	// onCheckpoint, unless nil, is called before each checkpoint, which fails with its error.
	onCheckpoint func(*messages.Checkpoint) error
	reads        int
}

func newMemStore() *memStore {
	return &memStore{epochs: map[int]uint64{}, metas: map[int]*footfallv1.CheckpointMeta{}, values: map[int]map[string][]byte{}}
}

func (s *memStore) Acquire(_ context.Context, shard int, _ string) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.epochs[shard]++
	return s.epochs[shard], nil
}

// fenced calls do if epoch is the current one of the shard.
func (s *memStore) fenced(shard int, epoch uint64, do func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epochs[shard] != epoch {
		return &messages.StaleEpochError{Shard: shard, Epoch: epoch, Stored: s.epochs[shard]}
	}
	do()
	return nil
}

func (s *memStore) CheckFence(_ context.Context, shard int, epoch uint64) error {
	return s.fenced(shard, epoch, func() {})
}

func (s *memStore) Load(_ context.Context, shard int, epoch uint64) (meta *footfallv1.CheckpointMeta, err error) {
	err = s.fenced(shard, epoch, func() {
		if m := s.metas[shard]; m != nil {
			meta = proto.CloneOf(m)
		}
	})
	return meta, err
}

func (s *memStore) Get(_ context.Context, shard int, epoch uint64, ids []string) (out [][]byte, err error) {
	err = s.fenced(shard, epoch, func() {
		s.reads++
		for _, id := range ids {
			out = append(out, slices.Clone(s.values[shard][id]))
		}
	})
	return out, err
}

func (s *memStore) Scan(_ context.Context, shard int, epoch uint64, after string, limit int) (out []messages.CustomerRecord, err error) {
	err = s.fenced(shard, epoch, func() {
		var ids []string
		for id := range s.values[shard] {
			if id > after {
				ids = append(ids, id)
			}
		}
		slices.Sort(ids)
		for _, id := range ids {
			if limit <= 0 {
				break
			}
			v := slices.Clone(s.values[shard][id])
			limit -= len(v)
			out = append(out, messages.CustomerRecord{ID: id, Value: v})
		}
	})
	return out, err
}

func (s *memStore) Checkpoint(_ context.Context, c *messages.Checkpoint) error {
	if s.onCheckpoint != nil {
		if err := s.onCheckpoint(c); err != nil {
			return err
		}
	}
	return s.fenced(c.Shard, c.Epoch, func() {
		s.metas[c.Shard] = proto.CloneOf(c.Meta)
		if s.values[c.Shard] == nil {
			s.values[c.Shard] = map[string][]byte{}
		}
		for _, r := range c.Customers {
			if s.values[c.Shard][strings.Clone(r.ID)] = slices.Clone(r.Value); len(r.Value) == 0 {
				delete(s.values[c.Shard], r.ID)
			}
		}
		s.dead = append(s.dead, c.Dead...)
	})
}

func (*memStore) Transitions(context.Context, int, uint64, uint64, int) ([]messages.TransitionRow, error) {
	return nil, nil
}

func (*memStore) Deliveries(context.Context, int, uint64) ([]messages.DeliveryRow, error) {
	return nil, nil
}

func (*memStore) Values(context.Context, int, uint64, string, string, int) ([]messages.ShardValue, error) {
	return nil, nil
}

func (s *memStore) Release(_ context.Context, shard int, epoch uint64) error {
	return s.fenced(shard, epoch, func() {})
}

func (*memStore) Base(context.Context, int) (uint64, *footfallv1.CheckpointMeta, error) {
	return 0, nil, nil
}

// echoScorer returns the first feature of each row as its score by two models. While full, it
// accepts no request.
type echoScorer struct {
	mu   sync.Mutex
	rows int
	full bool
	err  error
}

func (e *echoScorer) Score(r *messages.ScoreRequest) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.full {
		return false
	}
	e.rows += r.Rows
	err := e.err
	go func() {
		values := make([]float32, r.Rows)
		for i := range values {
			values[i] = r.Features[i*featureCount]
		}
		r.Reply(messages.ScoreReply{Err: err, Models: []messages.ModelScores{{Model: "churn_risk", Version: "1", Values: values}, {Model: "purchase_prediction", Version: "3", Values: values}}})
	}()
	return true
}

// injected is a message that runs a function in the shard's goroutine, to force a fault.
type injected struct {
	command
	run func()
}

func (m injected) validIn(*term) bool {
	m.run()
	return false
}

func (s *shard) inject(run func()) { s.send(injected{run: run}) }
