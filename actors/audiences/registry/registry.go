// Package registry collects the audience definitions of a node from three sources: shipped, file
// and saved. For the same name, a saved definition overrides the file, and the file overrides a
// shipped definition.
package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
)

// The sources of a definition.
const (
	Shipped = "shipped"
	File    = "file"
	Saved   = "saved"
)

const (
	// syncInterval is the time between two reads of the file and the store.
	syncInterval = time.Second
	maxFile      = 4 << 20
	// maxNames bounds the names that were ever saved, since a deleted audience leaves a tombstone.
	maxNames = 2000
	// maxAttempts bounds the retries of a change that conflicts with another node's.
	maxAttempts = 5
)

// Store keeps the saved audiences for all nodes, as documents of kind [messages.AudienceDocument].
// A document without a rule is the tombstone of a deleted audience. An empty document restores the
// file's or the shipped definition.
type Store interface {
	Documents(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error)
	PutDocument(ctx context.Context, kind messages.DocumentKind, name string, generation uint64, body []byte) error
}

// Config configures a [Registry].
type Config struct {
	Store Store
	// File is the path of a YAML file with audiences; empty for none.
	File string
	// Set receives the compiled audiences after each change.
	Set func(*audiences.Set)
	Now func() time.Time
	// Registry exports metrics.
	Registry prometheus.Registerer
	Logger   *slog.Logger
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
}

// Registry keeps the definitions up to date. Its methods may be called from any goroutine.
//
// Invariants:
//  1. A definition that has an error, or a file or store that cannot be read, replaces no valid
//     one.
//  2. Set gets nothing before file and store were read once, because a saved definition may replace
//     a shipped one.
type Registry struct {
	Config
	invalid *prometheus.GaugeVec

	syncing   sync.Mutex // held during Sync
	content   string     // of the file
	file      []*footfallv1.Audience
	saved     []messages.Document
	inputs    string                          // tells whether something has changed since the last update
	rules     string                          // the rules that Set has received
	lastValid map[string]*footfallv1.Audience // the last valid definition of each name
	logged    map[string]string               // the last logged error of each source and name

	mu   sync.Mutex // guards list
	list []*footfallv1.Audience
}

// New returns a registry that has read nothing yet: see Sync.
func New(c Config) *Registry {
	r := &Registry{
		Config: c, lastValid: map[string]*footfallv1.Audience{}, logged: map[string]string{},
		invalid: promauto.With(c.Registry).NewGaugeVec(prometheus.GaugeOpts{
			Name: "footfall_audiences_invalid",
			Help: "Definitions of audiences with an error, by source: file or saved. A file that cannot be read counts as one.",
		}, []string{"source"}),
	}
	r.invalid.WithLabelValues(File)
	r.invalid.WithLabelValues(Saved)
	return r
}

// Run reads file and store every second until ctx ends.
func (r *Registry) Run(ctx context.Context) error {
	ticks := time.NewTicker(syncInterval)
	defer ticks.Stop()
	for {
		r.Health.Report(ctx, health.Audiences, "the definitions of audiences are not up to date", cmp.Or(r.Sync(ctx), r.invalidErr()))
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// invalidErr returns the error of the first invalid definition; nil if all are valid.
func (r *Registry) invalidErr() error {
	for _, a := range r.List() {
		if a.GetError() != "" {
			return fmt.Errorf("%s: %s", a.GetName(), a.GetError())
		}
	}
	return nil
}

// Sync reads file and store. If it fails, the last known definitions stay valid.
func (r *Registry) Sync(ctx context.Context) error {
	return errors.Join(r.sync(ctx))
}

func (r *Registry) sync(ctx context.Context) (fileErr, err error) {
	r.syncing.Lock()
	defer r.syncing.Unlock()
	if r.File != "" {
		content, definitions, err := readFile(r.File)
		if err != nil {
			fileErr = fmt.Errorf("audiences.file: %w", err)
		} else {
			r.content, r.file = content, definitions
		}
		r.report(File, fileErr)
	}
	saved, err := r.Store.Documents(ctx, messages.AudienceDocument)
	if err != nil {
		err = fmt.Errorf("saved audiences cannot be read: %w", err)
	} else {
		r.saved = saved
	}
	if !errors.Is(err, context.Canceled) {
		r.report(Saved, err)
	}
	var all strings.Builder
	fmt.Fprint(&all, r.content, fileErr != nil)
	for i := range r.saved {
		fmt.Fprintf(&all, "\n%s %d %d", r.saved[i].Name, r.saved[i].Generation, r.saved[i].Changed)
	}
	if inputs := all.String(); inputs != r.inputs && (r.List() != nil || fileErr == nil && err == nil) {
		r.update(fileErr != nil)
		r.inputs = inputs
	}
	return fileErr, err
}

func readFile(path string) (content string, definitions []*footfallv1.Audience, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", nil, err
	}
	defer func() { _ = f.Close() }()
	b, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return "", nil, err
	}
	if len(b) > maxFile {
		return "", nil, fmt.Errorf("%s has more than %d bytes", path, maxFile)
	}
	if definitions, err = audiences.Parse(b); err != nil {
		return "", nil, fmt.Errorf("%s: %w", path, err)
	}
	return string(b), definitions, nil
}

// report logs the error of a source once, and logs when it is resolved.
func (r *Registry) report(source string, err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	switch last := r.logged[source]; {
	case text == last:
		return
	case text != "":
		r.Logger.Error("definitions of audiences have an error: the last valid ones stay in force", "source", source, "error", text)
	default:
		r.Logger.Info("definitions of audiences are valid again", "source", source)
	}
	r.logged[source] = text
}

// update merges the definitions of all sources, and calls Set if a rule has changed.
func (r *Registry) update(fileUnread bool) {
	byName := map[string]*footfallv1.Audience{}
	add := func(source string, definitions []*footfallv1.Audience) {
		for _, a := range definitions {
			a = proto.CloneOf(a)
			a.Source = source
			byName[a.GetName()] = a
		}
	}
	add(Shipped, audiences.Shipped())
	add(File, r.file)
	invalid := map[string]int{File: 0, Saved: 0}
	if fileUnread {
		invalid[File]++
	}
	for i := range r.saved {
		switch a, err := decode(&r.saved[i]); {
		case err != nil:
			byName[r.saved[i].Name] = &footfallv1.Audience{Name: r.saved[i].Name, Source: Saved, Generation: r.saved[i].Generation, Error: err.Error()}
		case a == nil:
		case a.GetWhere() == "":
			delete(byName, a.GetName())
		default:
			byName[a.GetName()] = a
		}
	}
	list := make([]*footfallv1.Audience, 0, len(byName))
	var all strings.Builder
	all.WriteString("rules\n")
	wrongReferences := audiences.CheckReferences(slices.Collect(maps.Values(byName)))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		a := byName[name]
		if a.GetError() == "" {
			if problem := cmp.Or(audiences.Check(a), wrongReferences[name]); problem != nil {
				a.Error = problem.Error()
			}
		}
		if a.GetError() == "" {
			r.lastValid[name] = a
			r.report(name, nil)
		} else {
			invalid[a.GetSource()]++
			r.report(name, errors.New(a.GetError()))
			if lastValid := r.lastValid[name]; lastValid != nil {
				wrong := a
				a = proto.CloneOf(lastValid)
				a.Error, a.Source, a.Generation, a.Changed = wrong.GetError(), wrong.GetSource(), wrong.GetGeneration(), wrong.GetChanged()
			}
		}
		list = append(list, a)
		fmt.Fprintf(&all, "%q %q %q %q\n", name, a.GetWhere(), a.GetStay(), a.GetReentry())
	}
	maps.DeleteFunc(r.lastValid, func(name string, _ *footfallv1.Audience) bool { return byName[name] == nil })
	for source, n := range invalid {
		r.invalid.WithLabelValues(source).Set(float64(n))
	}
	set, errs := audiences.Compile(list)
	compiled := map[string]*audiences.Audience{}
	for i := range set.Audiences() {
		compiled[set.Audiences()[i].Name] = &set.Audiences()[i]
	}
	for _, a := range list {
		c := compiled[a.GetName()]
		if c == nil { // there are too many
			a.Error = cmp.Or(a.GetError(), fmt.Sprintf("is ignored, because there are more than %d audiences", audiences.MaxAudiences))
			continue
		}
		a.Basis, a.Precision = c.Basis, Precision(c.Daily)
		if c.Err != nil {
			a.Error = cmp.Or(a.GetError(), c.Err.Error())
		}
	}
	r.mu.Lock()
	r.list = list
	r.mu.Unlock()
	if rules := all.String(); r.rules != rules {
		r.rules = rules
		r.Logger.Info("audiences have changed", "audiences", len(list), "errors", len(errs))
		r.Set(set)
	}
}

// Precision returns how soon memberships follow a change that time alone causes.
func Precision(daily bool) string {
	if daily {
		return "day"
	}
	return "minute"
}

// decode returns a saved audience; nil if its document is empty.
func decode(d *messages.Document) (*footfallv1.Audience, error) {
	if len(d.Body) == 0 {
		return nil, nil
	}
	a := &footfallv1.Audience{}
	if err := proto.Unmarshal(d.Body, a); err != nil {
		return nil, fmt.Errorf("its document in the store is damaged: %w; save it again", err)
	}
	a.Name, a.Source, a.Generation = d.Name, Saved, d.Generation
	return a, nil
}

// List returns all definitions, in order of name; nil before the first successful Sync. The caller
// must not change them.
func (r *Registry) List() []*footfallv1.Audience {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.list
}

// Get returns a definition; nil if there is none.
func (r *Registry) Get(name string) *footfallv1.Audience {
	for _, a := range r.List() {
		if a.GetName() == name {
			return a
		}
	}
	return nil
}

// Save creates or replaces an audience. With a generation, it fails with *messages.GenerationError
// if the audience has another one. Without a rule, the definition of the file, or the shipped one,
// counts again.
func (r *Registry) Save(ctx context.Context, a *footfallv1.Audience, generation *uint64) (*footfallv1.Audience, error) {
	restore := a.GetWhere() == "" && a.GetStay() == "" && a.GetReentry() == ""
	if restore && !r.hasDefault(a.GetName()) {
		return nil, &messages.FieldError{Field: "where", Reason: "must not be empty"}
	}
	var body []byte
	if !restore {
		if problem := audiences.Check(a); problem != nil {
			return nil, problem
		}
		var err error
		body, err = proto.Marshal(&footfallv1.Audience{
			Title: a.GetTitle(), Description: a.GetDescription(), Where: a.GetWhere(), Stay: a.GetStay(), Reentry: a.GetReentry(), Order: a.GetOrder(),
			Changed: timestamppb.New(r.Now()),
		})
		if err != nil {
			return nil, &messages.FieldError{Reason: err.Error()} // a text is not valid UTF-8
		}
	}
	checkReferences := func(current []*footfallv1.Audience) *messages.FieldError {
		return audiences.CheckReferences(append(slices.Clip(current), a))[a.GetName()] // the last definition of a name counts
	}
	if err := r.put(ctx, a.GetName(), generation, body, checkReferences); err != nil {
		return nil, err
	}
	if saved := r.Get(a.GetName()); saved != nil {
		return saved, nil
	}
	return nil, fmt.Errorf("audience %s was saved, and another user has deleted it since", a.GetName())
}

// hasDefault reports whether the file or the shipped audiences define a name.
func (r *Registry) hasDefault(name string) bool {
	r.syncing.Lock()
	defer r.syncing.Unlock()
	has := func(a *footfallv1.Audience) bool { return a.GetName() == name }
	return slices.ContainsFunc(r.file, has) || slices.ContainsFunc(audiences.Shipped(), has)
}

// Delete removes an audience, whatever its source. Its members leave. It fails if the rule of
// another audience names it.
func (r *Registry) Delete(ctx context.Context, name string) error {
	mark, err := proto.Marshal(&footfallv1.Audience{Changed: timestamppb.New(r.Now())})
	if err != nil {
		return err
	}
	return r.put(ctx, name, nil, mark, func(current []*footfallv1.Audience) *messages.FieldError {
		users := slices.DeleteFunc(audiences.Dependents(current, name), func(user string) bool { return user == name })
		if len(users) == 0 {
			return nil
		}
		return &messages.FieldError{Field: "name", Reason: fmt.Sprintf("%s is used by %s; change or delete these audiences first", name, strings.Join(users, ", "))}
	})
}

// put stores a document and syncs, so that this node has the change at once. check validates the
// change against the current definitions.
func (r *Registry) put(ctx context.Context, name string, generation *uint64, body []byte, check func([]*footfallv1.Audience) *messages.FieldError) error {
	for attempt := 1; ; attempt++ {
		if err := r.Sync(ctx); r.List() == nil {
			return fmt.Errorf("the node does not know the audiences yet: %w", err)
		}
		if invalid := check(r.List()); invalid != nil {
			return invalid
		}
		have, err := r.generation(name)
		if err != nil {
			return err
		}
		if generation != nil {
			have = *generation
		}
		err = r.Store.PutDocument(ctx, messages.AudienceDocument, name, have, body)
		if _, other := errors.AsType[*messages.GenerationError](err); other && generation == nil && attempt < maxAttempts {
			continue
		}
		if err != nil {
			return err
		}
		_, err = r.sync(ctx)
		return err
	}
}

// generation returns the generation of a saved audience, 0 if it was never saved, or an error if a
// limit forbids another audience.
func (r *Registry) generation(name string) (uint64, error) {
	r.syncing.Lock()
	defer r.syncing.Unlock()
	have := uint64(0)
	for i := range r.saved {
		if r.saved[i].Name == name {
			have = r.saved[i].Generation
		}
	}
	list := r.List()
	for _, a := range list {
		if a.GetName() == name {
			return have, nil
		}
		if audiences.KeyOf(a.GetName()) == audiences.KeyOf(name) {
			return 0, &messages.FieldError{Field: "name", Reason: fmt.Sprintf("has the same digest as %s; choose another name", a.GetName())}
		}
	}
	if len(list) >= audiences.MaxAudiences {
		return 0, &messages.FieldError{Field: "name", Reason: fmt.Sprintf("there are %d audiences already; delete one first", len(list))}
	}
	if have == 0 && len(r.saved) >= maxNames {
		return 0, &messages.FieldError{Field: "name", Reason: fmt.Sprintf("%d names have been used; reuse the name of a deleted audience", len(r.saved))}
	}
	return have, nil
}
