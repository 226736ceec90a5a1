// Package usage counts tracker calls by name, so that a shop can see which calls Footfall uses.
//
//	requests of all nodes ──► counts of each node ──► a document per node ──► footfall trackers
//
// The counts cover seven days. They name neither customers nor orders.
package usage

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/trackers"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

const (
	// saveInterval is how often a node saves its counts, and so how stale they may be on other
	// nodes.
	saveInterval = 2 * time.Second
	// maxNames bounds the call names that a node tracks, since an attacker can invent names with a
	// web page's key. The most frequent names are kept.
	maxNames = 500
	// maxRefusals bounds the refusals that a node tracks; the newest are kept.
	maxRefusals = 20
	// maxOrigins bounds the SDKs and keys that are listed per name; the newest are kept.
	maxOrigins = 5
	// maxText bounds names and reasons, in bytes.
	maxText = 200
)

// Service counts the calls of trackers.
type Service struct {
	node   string
	store  store.DocumentStore
	logger *slog.Logger
	now    func() time.Time
	// used, unused and refused are metrics.
	used, unused, refused prometheus.Counter

	mu sync.Mutex
	// unsaved holds the counts that are not in the store yet.
	unsaved *counts
	// saving is held while unsaved moves to the store, so that List counts it once.
	saving sync.Mutex
	// failure is the result of the last save. mu guards it.
	failure error
}

// New returns the service of a node. The caller must call Run.
func New(node string, s store.DocumentStore, logger *slog.Logger, now func() time.Time, reg prometheus.Registerer) *Service {
	total := promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
		Name: "footfall_tracker_calls_total", Help: "Calls in the requests of trackers: used, not_used, or refused.",
	}, []string{"use"})
	return &Service{
		node: node, store: s, logger: logger, now: now, unsaved: newCounts(),
		used: total.WithLabelValues("used"), unused: total.WithLabelValues("not_used"), refused: total.WithLabelValues("refused"),
	}
}

// counts is the content of a document.
type counts struct {
	Calls    map[string]*calls   `json:"calls"`
	Refusals map[string]*refusal `json:"refusals"`
}

func newCounts() *counts { return &counts{Calls: map[string]*calls{}, Refusals: map[string]*refusal{}} }

// calls holds the statistics of the calls of one name.
type calls struct {
	// Kinds are the kinds of events that the calls map to.
	Kinds []string  `json:"kinds,omitempty"`
	Last  time.Time `json:"last"`
	Calls week      `json:"calls"`
	// Refused counts refused events. Field is the invalid field of the latest one.
	Refused week   `json:"refused"`
	Field   string `json:"field,omitempty"`
	// The newest come first.
	SDKs []string `json:"sdks,omitempty"`
	Keys []string `json:"keys,omitempty"`
}

// refusal is a reason why whole requests of one sender were refused.
type refusal struct {
	From   string    `json:"from"`
	Reason string    `json:"reason"`
	Last   time.Time `json:"last"`
	Count  week      `json:"count"`
}

// Count counts the calls of an accepted request. caller is the name of its key. Refused events have
// their FieldError set.
func (s *Service) Count(caller string, sent []trackers.Call) {
	now := s.now()
	day := dayOf(now)
	used, refused := 0, 0
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range sent {
		isUsed, isRefused := s.unsaved.call(sent[i].Name).count(now, day, caller, &sent[i])
		if isRefused {
			refused++
		} else if isUsed {
			used++
		}
	}
	s.used.Add(float64(used))
	s.refused.Add(float64(refused))
	s.unused.Add(float64(len(sent) - used - refused))
	if len(s.unsaved.Calls) > 2*maxNames { // seldom, since trim sorts them
		s.unsaved.trim(day)
	}
}

// call returns the entry of a name.
func (c *counts) call(name string) *calls {
	if known := c.Calls[name]; known != nil {
		return known
	}
	name = truncateCopy(name)
	known := c.Calls[name]
	if known == nil {
		known = &calls{Calls: week{}, Refused: week{}}
		c.Calls[name] = known
	}
	return known
}

func (c *calls) count(now time.Time, day int, caller string, sent *trackers.Call) (used, refused bool) {
	c.Last = now
	c.Calls[day]++
	c.SDKs = moveToFront(c.SDKs, sent.Library)
	c.Keys = moveToFront(c.Keys, caller)
	for i := range sent.Events {
		ev := &sent.Events[i]
		if ev.FieldError != nil {
			c.Refused[day]++
			c.Field = truncateCopy(ev.FieldError.Field) // the reason may quote the customer's ID
			refused = true
			continue
		}
		kind := messages.KindName(ev.Event)
		if kind == "identify" && sent.Name != "identify" && sent.Name != "alias" {
			continue // any call after a login also identifies the guest
		}
		used = true
		if !slices.Contains(c.Kinds, kind) {
			c.Kinds = append(c.Kinds, kind)
		}
	}
	return used, refused
}

// Refuse counts a request that was refused as a whole. from is the origin of the web page, or the
// name of the program.
func (s *Service) Refuse(from, reason string) {
	now := s.now()
	day := dayOf(now)
	r := &refusal{From: truncateCopy(from), Reason: truncateCopy(reason), Last: now, Count: week{day: 1}}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsaved.merge(day, &counts{Refusals: map[string]*refusal{r.From + "\n" + r.Reason: r}})
	if len(s.unsaved.Refusals) > 2*maxRefusals {
		s.unsaved.trim(day)
	}
}

// Run saves the counts until ctx is done.
func (s *Service) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(saveInterval):
		}
		s.save(context.WithoutCancel(ctx))
	}
	return nil
}

// save adds the unsaved counts to the node's document.
func (s *Service) save(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, saveInterval)
	defer cancel()
	s.saving.Lock()
	defer s.saving.Unlock()
	s.mu.Lock()
	unsaved := s.unsaved
	s.unsaved = newCounts()
	s.mu.Unlock()
	if len(unsaved.Calls)+len(unsaved.Refusals) == 0 {
		return
	}
	day := dayOf(s.now())
	err := store.ChangeDocument(ctx, s.store, messages.TrackerDocument, s.node, func(body []byte) ([]byte, error) {
		all := newCounts()
		all.merge(day, decode(body))
		all.merge(day, unsaved)
		all.trim(day)
		return json.Marshal(all)
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure = err; err != nil {
		s.logger.Warn("the counts of trackers were not saved; retrying", "error", err)
		s.unsaved.merge(day, unsaved)
	}
}

// Err returns why the counts are not saved; nil if the last attempt succeeded.
func (s *Service) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// List returns the tracker calls that all nodes received in the last seven days.
func (s *Service) List(ctx context.Context) (*footfallv1.ListTrackersResponse, error) {
	day := dayOf(s.now())
	s.saving.Lock()
	defer s.saving.Unlock()
	documents, err := s.store.Documents(ctx, messages.TrackerDocument)
	if err != nil {
		return nil, err
	}
	all := newCounts()
	for _, d := range documents {
		all.merge(day, decode(d.Body))
	}
	s.mu.Lock()
	all.merge(day, s.unsaved)
	s.mu.Unlock()
	all.trim(day)

	out := &footfallv1.ListTrackersResponse{}
	for name, c := range all.Calls {
		out.Calls = append(out.Calls, &footfallv1.TrackerCalls{
			Name: name, Kinds: c.Kinds, Count: c.Calls.sum(day), Refused: c.Refused.sum(day), RefusedField: c.Field,
			LastTime: timestamppb.New(c.Last), Sdks: c.SDKs, Keys: c.Keys,
		})
	}
	slices.SortFunc(out.GetCalls(), func(a, b *footfallv1.TrackerCalls) int {
		return cmp.Or(cmp.Compare(b.GetCount(), a.GetCount()), cmp.Compare(a.GetName(), b.GetName()))
	})
	for _, r := range all.Refusals {
		out.Refusals = append(out.Refusals, &footfallv1.TrackerRefusal{From: r.From, Reason: r.Reason, Count: r.Count.sum(day), LastTime: timestamppb.New(r.Last)})
	}
	slices.SortFunc(out.GetRefusals(), func(a, b *footfallv1.TrackerRefusal) int {
		return cmp.Or(b.GetLastTime().AsTime().Compare(a.GetLastTime().AsTime()), cmp.Compare(a.GetFrom(), b.GetFrom()), cmp.Compare(a.GetReason(), b.GetReason()))
	})
	return out, nil
}

// decode returns empty counts for an unreadable document: losing them is better than failing.
func decode(body []byte) *counts {
	out := new(counts)
	if json.Unmarshal(body, out) != nil {
		return newCounts()
	}
	return out
}

// merge adds the counts of from, without modifying from.
func (c *counts) merge(day int, from *counts) {
	for name, f := range from.Calls {
		into := c.Calls[name]
		if into == nil {
			into = &calls{Calls: week{}, Refused: week{}}
			c.Calls[name] = into
		}
		into.Calls.merge(day, f.Calls)
		into.Refused.merge(day, f.Refused)
		older, newer := f, into
		if f.Last.After(into.Last) {
			older, newer = into, f
		}
		into.Field = cmp.Or(newer.Field, older.Field)
		into.SDKs, into.Keys = union(newer.SDKs, older.SDKs), union(newer.Keys, older.Keys)
		into.Last = newer.Last
		for _, kind := range f.Kinds {
			if !slices.Contains(into.Kinds, kind) {
				into.Kinds = append(into.Kinds, kind)
			}
		}
	}
	for key, f := range from.Refusals {
		into := c.Refusals[key]
		if into == nil {
			into = &refusal{From: f.From, Reason: f.Reason, Count: week{}}
			c.Refusals[key] = into
		}
		into.Count.merge(day, f.Count)
		if f.Last.After(into.Last) {
			into.Last = f.Last
		}
	}
}

// trim drops entries older than a week, and keeps only the most frequent names and the newest
// refusals.
func (c *counts) trim(day int) {
	maps.DeleteFunc(c.Calls, func(_ string, c *calls) bool { return c.Calls.sum(day) == 0 })
	maps.DeleteFunc(c.Refusals, func(_ string, r *refusal) bool { return r.Count.sum(day) == 0 })
	keepFirst(c.Calls, maxNames, func(a, b *calls) int {
		return cmp.Or(cmp.Compare(b.Calls.sum(day), a.Calls.sum(day)), b.Last.Compare(a.Last))
	})
	keepFirst(c.Refusals, maxRefusals, func(a, b *refusal) int { return b.Last.Compare(a.Last) })
}

// keepFirst deletes all but the first n entries in the order of compare.
func keepFirst[V any](m map[string]V, n int, compare func(a, b V) int) {
	if len(m) <= n {
		return
	}
	for _, key := range slices.SortedFunc(maps.Keys(m), func(a, b string) int { return compare(m[a], m[b]) })[n:] {
		delete(m, key)
	}
}

// week counts by day.
type week map[int]uint64

func dayOf(t time.Time) int { return int(t.Unix() / (24 * 60 * 60)) }

// sum returns the sum over a day and the six before it.
func (w week) sum(day int) (out uint64) {
	for d, n := range w {
		if d > day-7 {
			out += n
		}
	}
	return out
}

// merge adds the counts of from, except for days that are too old.
func (w week) merge(day int, from week) {
	for d, n := range from {
		if d > day-7 {
			w[d] += n
		}
	}
}

// moveToFront moves a text to the front of a list of at most maxOrigins texts.
func moveToFront(list []string, text string) []string {
	if text == "" || len(list) > 0 && list[0] == text {
		return list
	}
	i := slices.Index(list, text)
	if i < 0 {
		if len(list) < maxOrigins {
			list = append(list, "")
		}
		i = len(list) - 1
		text = truncateCopy(text)
	}
	copy(list[1:i+1], list[:i])
	list[0] = text
	return list
}

func union(newer, older []string) []string {
	out := slices.Clone(newer)
	for _, text := range older {
		if !slices.Contains(out, text) && len(out) < maxOrigins {
			out = append(out, text)
		}
	}
	return out
}

// truncateCopy returns a truncated, valid UTF-8 copy of a client's text, which does not retain the
// request.
func truncateCopy(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxText)], ""))
}
