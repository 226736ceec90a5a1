package rebuild

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/store"
)

// owner is the name under which a rebuild owns shards and writes control records.
const owner = "rebuild"

// startAgain is the remedy for a target that cannot be completed.
const startAgain = "run the command with another empty target"

// step is the part of a rebuild that is not complete yet.
type step string

const (
	logStep      step = "log"
	storeStep    step = "store"
	checkStep    step = "check"
	handOverStep step = "hand-over"
	doneStep     step = "done"
)

// state is the progress of a rebuild. It is the first thing that the target gets.
type state struct {
	// Source is the UUID of the old log. Inputs identifies the files and other inputs.
	Source string `json:"source"`
	Inputs string `json:"inputs"`
	Step   step   `json:"step"`
	// Ends has the end of each shard of the old log at the time Began. It is read up to there.
	Began time.Time `json:"began"`
	Ends  []uint64  `json:"ends,omitempty"`
	// Expected is known after logStep.
	Expected warehouse.Totals `json:"expected"`
	Result   Result           `json:"result"`
}

// Result describes the rebuilt data.
type Result struct {
	Shards    int    `json:"shards"`
	Customers uint64 `json:"customers"`
	// Orders counts the orders that are not fully refunded. Spend is their sum, in ten-thousandths.
	Orders int64 `json:"orders"`
	Spend  int64 `json:"spend"`
	// Events counts the events and relays in the new log.
	Events int64 `json:"events"`
	// Lost is nil if no event is lost.
	Lost *Loss `json:"lost"`
	// Notes are sentences for the operator.
	Notes []string `json:"notes,omitempty"`
}

// Loss is a time span in which some old shards may have accepted events that the new data lack.
type Loss struct {
	From   time.Time `json:"from"`
	Until  time.Time `json:"until"`
	Shards []int     `json:"shards"`
}

// addLoss extends the lost span by another one, which may be nil. It rounds outwards to seconds.
func (r *Result) addLoss(l *Loss) {
	if l == nil {
		return
	}
	from, until := l.From.Truncate(time.Second).UTC(), l.Until.Add(time.Second-1).Truncate(time.Second).UTC()
	if r.Lost == nil {
		r.Lost = &Loss{From: from, Until: until}
	}
	if from.Before(r.Lost.From) {
		r.Lost.From = from
	}
	if until.After(r.Lost.Until) {
		r.Lost.Until = until
	}
	r.Lost.Shards = slices.Compact(slices.Sorted(slices.Values(append(r.Lost.Shards, l.Shards...))))
}

// loadState returns nil if no rebuild has begun in a store.
func loadState(ctx context.Context, from store.LargeDocumentStore) (*state, error) {
	d, err := from.Document(ctx, messages.ClusterDocument, messages.RebuildInProgress)
	if err != nil || d.Generation == 0 {
		return nil, err
	}
	s := &state{}
	if err := json.Unmarshal(d.Body, s); err != nil {
		return nil, &messages.CorruptError{What: "the state of the rebuild", Reason: err.Error()}
	}
	return s, nil
}

// advance stores the state with a step.
func (s *state) advance(ctx context.Context, to store.DocumentStore, next step) error {
	s.Step = next
	return store.ChangeDocument(ctx, to, messages.ClusterDocument, messages.RebuildInProgress, func([]byte) ([]byte, error) { return json.Marshal(s) })
}

// ErrIncomplete reports data that a rebuild has not finished.
var ErrIncomplete = errors.New("'footfall rebuild' has not finished these data: wait for it, or run it again to continue")

// CheckComplete fails with [ErrIncomplete] if a rebuild has begun in a store and not ended.
func CheckComplete(ctx context.Context, in store.LargeDocumentStore) error {
	s, err := loadState(ctx, in)
	if err == nil && s != nil && s.Step != doneStep {
		return ErrIncomplete
	}
	return err
}

// begin returns the state of an interrupted rebuild from the same source. If there is none, it checks
// that the target is empty, and stores fresh.
func begin(ctx context.Context, to *Target, fresh *state) (*state, error) {
	s, err := loadState(ctx, to.Store)
	switch {
	case err != nil:
		return nil, err
	case s == nil:
		if err := checkEmpty(ctx, to); err != nil {
			return nil, err
		}
		return fresh, fresh.advance(ctx, to.Store, logStep)
	case s.Source != fresh.Source:
		return nil, errors.New("the target has data from another source: choose an empty one")
	case s.Step == doneStep && (s.Inputs != fresh.Inputs || !slices.Equal(s.Ends, fresh.Ends)):
		return nil, errors.New("the source or the options have changed since the target was rebuilt: choose an empty one")
	case s.Inputs != fresh.Inputs:
		return nil, fmt.Errorf("the source or the options have changed since the rebuild began: give the same options, or stop the old nodes and %s", startAgain)
	}
	return s, nil
}

// checkEmpty fails if a node or a publisher has used a target.
func checkEmpty(ctx context.Context, to *Target) error {
	for shard := range to.Identity.Shards {
		_, next, err := to.Log.Bounds(ctx, shard)
		if err != nil {
			return err
		}
		if next > 0 {
			return fmt.Errorf("log.url: shard %d of the target has messages already: choose a new folder, or an empty virtual host that no node or publisher uses yet", shard)
		}
		_, epoch, err := to.Store.Owner(ctx, shard)
		if err != nil {
			return err
		}
		if epoch > 0 {
			return fmt.Errorf("store.url: a node has used shard %d of the target: choose a new folder or an empty database", shard)
		}
	}
	if to.Warehouse == nil {
		return nil
	}
	return to.Warehouse.CheckEmpty(ctx)
}
