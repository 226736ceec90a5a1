package campaigns

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
	"footfall/store"
)

// The participants of a campaign.
const (
	Members  = "members"
	Entrants = "entrants"
)

// The states of a campaign.
const (
	Running = "running"
	Ended   = "ended"
	Stopped = "stopped"
)

const (
	// syncInterval is the time between two reads of the definitions.
	syncInterval = time.Second
	// capDocument is the cluster's document with the frequency cap.
	capDocument = "frequency-cap"

	defaultDays, maxDays = 28, 730
	maxCapDays           = 365
	maxTitle             = 100

	defaultCap, defaultCapDays = 3, 7
	defaultHoldout, maxHoldout = 0.1, 0.9
	// maxRunning bounds the work for each transition, and maxCampaigns the size of the definitions.
	maxRunning, maxCampaigns = 100, 5000
)

var (
	// ErrExists reports that the name of a new campaign is taken.
	ErrExists = errors.New("a campaign with this name exists; choose another name")
	// ErrNotFound reports that no campaign has the name.
	ErrNotFound = errors.New("there is no campaign with this name; 'footfall campaigns' lists them")
)

// Store is the part of the checkpoint store that campaigns use.
type Store interface {
	store.DocumentStore
	store.LargeDocumentStore
	store.DocumentRestorer
	store.ValueStore
}

// Audiences has the definitions of the audiences.
type Audiences interface {
	Sync(ctx context.Context) error
	Get(name string) *footfallv1.Audience
}

// Destinations is what campaigns need to know of the delivery of transitions.
type Destinations interface {
	// Purpose returns the purpose of a destination, and whether the destination exists.
	Purpose(name string) (purpose string, ok bool)
	// ListedAudience returns the audience whose members a destination keeps in the list of a mail
	// tool; "" if there is none.
	ListedAudience(name string) string
	// Follows reports whether a destination gets the transitions that a shard stores from now on.
	Follows(name string, shard int) bool
}

// Options configure a [Service]. All fields but Health are required.
type Options struct {
	Host         *actors.Host
	Shards       int
	Store        Store
	Audiences    Audiences
	Destinations Destinations
	Now          func() time.Time
	Logger       *slog.Logger
	Registry     prometheus.Registerer
	Health       *health.Monitor
}

// Service keeps the definitions of the campaigns, and runs them in the shards that this node owns.
// Its methods may be called from any goroutine.
type Service struct {
	o Options
	// assignments counts the decisions of this node, by group.
	assignments *prometheus.CounterVec
	// syncing is held while the definitions are read, so that older ones never replace newer ones.
	syncing sync.Mutex
	// known is nil before the first Sync.
	known atomic.Pointer[definitions]
	// searches bounds the shards that search their customers at once.
	searches chan struct{}

	mu      sync.Mutex
	runners map[int]*runner
}

// definitions is an immutable copy of the documents.
type definitions struct {
	// version changes with every document.
	version string
	byName  map[string]campaign
	byRoute map[route][]campaign
	// all has the oldest first.
	all   []campaign
	limit *footfallv1.FrequencyCap
}

// route is the audience and the destination of a campaign.
type route struct{ audience, destination string }

// New returns a service that has read nothing yet: see [Service.Sync].
func New(o Options) *Service {
	s := &Service{o: o, runners: map[int]*runner{}, searches: make(chan struct{}, maxSearches)}
	s.registerMetrics()
	return s
}

func (s *Service) definitions() *definitions {
	if d := s.known.Load(); d != nil {
		return d
	}
	return &definitions{}
}

// Run reads the definitions and records finished shards every second, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	ticks := time.NewTicker(syncInterval)
	defer ticks.Stop()
	for {
		s.o.Health.Report(ctx, health.Campaigns, "the definitions of campaigns are not up to date", cmp.Or(s.Sync(ctx), s.recordAssigned(ctx)))
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// Sync reads the definitions, which any node may have changed. If it fails, the previous ones stay.
func (s *Service) Sync(ctx context.Context) error {
	s.syncing.Lock()
	defer s.syncing.Unlock()
	listed, err := s.o.Store.ListDocuments(ctx, messages.CampaignDocument)
	if err != nil {
		return fmt.Errorf("campaigns cannot be read: %w", err)
	}
	limit, err := s.o.Store.Document(ctx, messages.ClusterDocument, capDocument)
	if err != nil {
		return fmt.Errorf("the frequency cap cannot be read: %w", err)
	}
	var version strings.Builder
	for _, d := range append(listed, limit) {
		fmt.Fprintln(&version, d.Name, d.Generation, d.Changed)
	}
	if version.String() == s.definitions().version {
		return nil
	}
	documents, err := s.o.Store.Documents(ctx, messages.CampaignDocument)
	if err != nil {
		return fmt.Errorf("campaigns cannot be read: %w", err)
	}
	next := &definitions{
		version: version.String(), byName: map[string]campaign{}, byRoute: map[route][]campaign{},
		limit: &footfallv1.FrequencyCap{Campaigns: defaultCap, Days: defaultCapDays},
	}
	if len(limit.Body) > 0 {
		if err := proto.Unmarshal(limit.Body, next.limit); err != nil {
			return fmt.Errorf("the frequency cap is damaged: %w; set it again", err)
		}
	}
	for _, d := range documents {
		stored := &footfallv1.StoredCampaign{}
		if err := proto.Unmarshal(d.Body, stored); err != nil {
			return fmt.Errorf("the document of campaign %s is damaged: %w", d.Name, err)
		}
		c := campaign{stored.GetCampaign(), stored}
		next.byName[d.Name], next.all = c, append(next.all, c)
		r := route{c.GetAudience(), c.GetDestination()}
		next.byRoute[r] = append(next.byRoute[r], c)
	}
	slices.SortStableFunc(next.all, func(a, b campaign) int { return cmp.Compare(a.stored.GetCreated(), b.stored.GetCreated()) })
	s.known.Store(next)
	for _, r := range s.ownedRunners() {
		r.wake()
	}
	return nil
}

// shopTime returns the shop's time in Unix milliseconds; 0 if this node does not know it.
func (s *Service) shopTime() (at int64) {
	if s.o.Host.Clock() != footfallv1.ClockMode_CLOCK_MODE_DRIVEN {
		return s.o.Now().UnixMilli()
	}
	for shard := range s.o.Shards {
		if m, err := s.o.Host.Moment(shard); err == nil {
			at = max(at, m.Time)
		}
	}
	return at
}

// List returns copies of all campaigns without their counts, the newest first.
func (s *Service) List() (out []*footfallv1.Campaign) {
	at := s.shopTime()
	for _, c := range slices.Backward(s.definitions().all) {
		out = append(out, s.describe(c, at))
	}
	return out
}

// Get returns a copy of a campaign without its counts; nil if there is none.
func (s *Service) Get(name string) *footfallv1.Campaign {
	if c, ok := s.definitions().byName[name]; ok {
		return s.describe(c, s.shopTime())
	}
	return nil
}

// describe returns a copy of a campaign with its state at a time of the shop.
func (s *Service) describe(c campaign, at int64) *footfallv1.Campaign {
	out := proto.CloneOf(c.Campaign)
	if out.TreatedRule = fmt.Sprintf("treated(%q)", c.GetName()); c.GetPurpose() != "" {
		out.TreatedRule += fmt.Sprintf(" && consent(%q)", c.GetPurpose())
	}
	switch {
	case c.stored.GetStopped() != 0:
		out.State = Stopped
	case !c.runsAt(at):
		out.State = Ended
	default:
		out.State, out.Problem = Running, s.problem(c)
	}
	return out
}

// problem returns why a running campaign makes no progress; "" if it does.
func (s *Service) problem(c campaign) string {
	if _, ok := s.o.Destinations.Purpose(c.GetDestination()); !ok && c.GetDestination() != "" {
		return fmt.Sprintf("The destination %s no longer exists. Add it again, or stop the campaign.", c.GetDestination())
	}
	if s.needsAudience(c) && s.o.Audiences.Get(c.GetAudience()) == nil {
		return fmt.Sprintf("The audience %s no longer exists. Save it again, or stop the campaign.", c.GetAudience())
	}
	return ""
}

// needsAudience reports whether a campaign may assign further customers.
func (s *Service) needsAudience(c campaign) bool {
	return c.GetParticipants() == Entrants || !allAssigned(c.stored)
}

// running returns the campaigns that run at a time of the shop.
func (s *Service) running(at int64) []campaign {
	return slices.DeleteFunc(slices.Clone(s.definitions().all), func(c campaign) bool { return !c.runsAt(at) })
}

// Using returns the names of the running campaigns that still take customers from an audience.
func (s *Service) Using(audience string) (names []string) {
	for _, c := range s.running(s.shopTime()) {
		if c.GetAudience() == audience && s.needsAudience(c) {
			names = append(names, c.GetName())
		}
	}
	return names
}

// Start validates a campaign, sets its defaults and stores it. All nodes run it within a second. It
// fails with a *messages.FieldError or [ErrExists].
func (s *Service) Start(ctx context.Context, given *footfallv1.Campaign) (*footfallv1.Campaign, error) {
	if err := s.Sync(ctx); err != nil {
		return nil, err
	}
	_ = s.o.Audiences.Sync(ctx) // the registry reports its errors, and keeps the valid definitions
	c := &footfallv1.Campaign{
		Name: given.GetName(), Title: given.GetTitle(), Audience: given.GetAudience(), Destination: given.GetDestination(),
		Purpose: given.GetPurpose(), Holdout: new(*cmp.Or(given.Holdout, new(defaultHoldout))), Participants: cmp.Or(given.GetParticipants(), Members),
		Days: cmp.Or(given.GetDays(), defaultDays), WindowDays: given.GetWindowDays(), SimulatedEffect: given.GetSimulatedEffect(),
	}
	if c.GetParticipants() == Entrants {
		c.WindowDays = cmp.Or(c.GetWindowDays(), min(c.GetDays(), defaultDays))
	}
	c.WindowDays = cmp.Or(c.GetWindowDays(), c.GetDays())
	purpose, _ := s.o.Destinations.Purpose(c.GetDestination())
	c.Purpose = cmp.Or(c.GetPurpose(), purpose)
	at := s.shopTime()
	if invalid := cmp.Or(validate(c), s.checkStart(c, at)); invalid != nil {
		return nil, invalid
	}
	c.Started, c.Ends = timestamppb.New(time.UnixMilli(at)), timestamppb.New(time.UnixMilli(at+int64(c.GetDays())*dayMillis))
	stored := &footfallv1.StoredCampaign{Campaign: c, Salt: rand.Text(), Created: s.o.Now().UnixMilli()}
	body, err := proto.Marshal(stored)
	if err != nil {
		return nil, err
	}
	err = s.o.Store.PutDocument(ctx, messages.CampaignDocument, c.GetName(), 0, body)
	if _, exists := errors.AsType[*messages.GenerationError](err); exists {
		return nil, fmt.Errorf("%s: %w", c.GetName(), ErrExists)
	}
	if err != nil {
		return nil, err
	}
	s.o.Logger.Info("campaign started", "campaign", c.GetName(), "audience", c.GetAudience(), "destination", c.GetDestination())
	_ = s.Sync(ctx) // the campaign has started, and Run retries
	return s.describe(campaign{c, stored}, at), nil
}

var nameForm = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,63}$`)

func fieldError(field, format string, args ...any) *messages.FieldError {
	return &messages.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)}
}

func isLine(text string, maxBytes int) bool {
	return len(text) <= maxBytes && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// validate checks the fields of a campaign on their own.
func validate(c *footfallv1.Campaign) *messages.FieldError {
	holdout, effect := c.GetHoldout(), c.GetSimulatedEffect()
	switch {
	case !nameForm.MatchString(c.GetName()):
		return fieldError("name", "%q must have 1 to 64 lower-case letters, digits, '_' or '-', and begin with a letter or a digit", c.GetName())
	case !isLine(c.GetTitle(), maxTitle):
		return fieldError("title", "must be one line of at most %d bytes", maxTitle)
	case !isLine(c.GetPurpose(), messages.MaxPurpose) || c.GetPurpose() != strings.TrimSpace(c.GetPurpose()):
		return fieldError("purpose", "must match the purpose of consent events, such as email: at most %d bytes, without surrounding spaces", messages.MaxPurpose)
	case !isWithin(holdout, 0, maxHoldout):
		return fieldError("holdout", "%v must be a share from 0 to %v; 0.1 holds out 10%%", holdout, maxHoldout)
	case c.GetParticipants() != Members && c.GetParticipants() != Entrants:
		return fieldError("participants", "%q must be %s or %s", c.GetParticipants(), Members, Entrants)
	case c.GetDays() > maxDays:
		return fieldError("days", "%d must be from 1 to %d", c.GetDays(), maxDays)
	case c.GetWindowDays() > maxDays:
		return fieldError("window_days", "%d must be from 1 to %d", c.GetWindowDays(), maxDays)
	case !isWithin(effect, -1, 10):
		return fieldError("simulated_effect", "%v must be from -1 to 10; 0.2 simulates 20%% more spend", effect)
	case effect != 0 && c.GetDestination() != "":
		return fieldError("simulated_effect", "a simulated campaign sends nothing; remove the destination")
	}
	return nil
}

// isWithin is false for NaN.
func isWithin(v, low, high float64) bool { return v >= low && v <= high }

// checkStart checks a campaign against the cluster, at a time of the shop.
func (s *Service) checkStart(c *footfallv1.Campaign, at int64) *messages.FieldError {
	all, running := s.definitions().all, len(s.running(at))
	audience := s.o.Audiences.Get(c.GetAudience())
	purpose, known := s.o.Destinations.Purpose(c.GetDestination())
	listed := s.o.Destinations.ListedAudience(c.GetDestination())
	switch {
	case audience == nil:
		return fieldError("audience", "there is no audience %q; 'footfall audiences' lists them", c.GetAudience())
	case audience.GetError() != "":
		return fieldError("audience", "the rule of %s has an error; fix it first: %s", c.GetAudience(), audience.GetError())
	case c.GetDestination() != "" && !known:
		return fieldError("destination", "there is no destination %q; 'footfall destinations' lists them", c.GetDestination())
	case purpose != "" && purpose != c.GetPurpose():
		return fieldError("purpose", "the destination %s needs consent to %q, not %q; choose that purpose, or another destination", c.GetDestination(), purpose, c.GetPurpose())
	case listed != "" && listed != c.GetAudience():
		return fieldError("destination", "the list of %s holds the members of %s, and cannot tell them from this campaign's customers; choose a destination that gets only campaigns", c.GetDestination(), listed)
	case listed != "" && c.GetParticipants() == Members && c.GetHoldout() > 0:
		return fieldError("destination", "the list of %s has the members of %s already, also the ones who would be held out; choose a destination that gets only campaigns", c.GetDestination(), listed)
	case running >= maxRunning:
		return fieldError("name", "%d campaigns are running; stop one first", running)
	case len(all) >= maxCampaigns:
		return fieldError("name", "the shop has had %d campaigns, which is the maximum", len(all))
	case at == 0:
		return fieldError("days", "the period cannot begin, because the clock is driven and this node has no events; publish events first, or call another node")
	}
	return nil
}

// Stop ends a campaign on all nodes within a second. Nobody else is assigned, and customers who wait
// for the destination are not sent. Stopping it again changes nothing. It fails with [ErrNotFound].
func (s *Service) Stop(ctx context.Context, name string) (*footfallv1.Campaign, error) {
	at := s.shopTime()
	err := s.change(ctx, name, func(stored *footfallv1.StoredCampaign) {
		if c := stored.GetCampaign(); (campaign{c, stored}).runsAt(at) {
			stored.Stopped, c.Ends = s.o.Now().UnixMilli(), timestamppb.New(time.UnixMilli(max(at, c.GetStarted().AsTime().UnixMilli())))
		}
	})
	if err != nil {
		return nil, err
	}
	return s.Get(name), nil
}

// change changes the document of a campaign, and reads the definitions again.
func (s *Service) change(ctx context.Context, name string, do func(*footfallv1.StoredCampaign)) error {
	err := store.ChangeDocument(ctx, s.o.Store, messages.CampaignDocument, name, func(body []byte) ([]byte, error) {
		if body == nil {
			return nil, fmt.Errorf("%s: %w", name, ErrNotFound)
		}
		stored := &footfallv1.StoredCampaign{}
		if err := proto.Unmarshal(body, stored); err != nil {
			return nil, fmt.Errorf("the document of campaign %s is damaged: %w", name, err)
		}
		do(stored)
		return proto.Marshal(stored)
	})
	if err != nil {
		return err
	}
	return s.Sync(ctx)
}

// Cap returns a copy of the frequency cap. The default is 3 campaigns in 7 days.
func (s *Service) Cap() *footfallv1.FrequencyCap { return proto.CloneOf(s.definitions().limit) }

// SetCap replaces the frequency cap, also for running campaigns. Without days it keeps the current
// ones. It fails with a *messages.FieldError.
func (s *Service) SetCap(ctx context.Context, limit *footfallv1.FrequencyCap) error {
	if err := s.Sync(ctx); err != nil {
		return err
	}
	limit = &footfallv1.FrequencyCap{Campaigns: limit.GetCampaigns(), Days: cmp.Or(limit.GetDays(), s.Cap().GetDays())}
	if limit.GetDays() > maxCapDays {
		return fieldError("days", "%d must be from 1 to %d", limit.GetDays(), maxCapDays)
	}
	err := store.ChangeDocument(ctx, s.o.Store, messages.ClusterDocument, capDocument, func([]byte) ([]byte, error) { return proto.Marshal(limit) })
	if err != nil {
		return err
	}
	return s.Sync(ctx)
}

// allAssigned reports whether all shards have assigned the members of a campaign.
func allAssigned(c *footfallv1.StoredCampaign) bool {
	return c.GetShards() > 0 && len(c.GetAssignedShards()) == int(c.GetShards())
}

// isAssigned reports whether the document of a campaign says that a shard has assigned its members.
func (s *Service) isAssigned(c *footfallv1.StoredCampaign, shard int) bool {
	return allAssigned(c) || int(c.GetShards()) == s.o.Shards && slices.Contains(c.GetAssignedShards(), uint32(shard))
}

// recordAssigned writes into the documents which shards have assigned their members. Unlike their
// progress, the documents survive a rebuild, which therefore adds no later members.
func (s *Service) recordAssigned(ctx context.Context) error {
	runners := s.ownedRunners()
	for _, c := range s.definitions().all {
		var shards []uint32
		for _, r := range runners {
			if c.GetParticipants() == Members && !s.isAssigned(c.stored, r.shard) && r.hasSearched(c.GetName()) {
				shards = append(shards, uint32(r.shard))
			}
		}
		if len(shards) == 0 {
			continue
		}
		err := s.change(ctx, c.GetName(), func(stored *footfallv1.StoredCampaign) {
			if int(stored.GetShards()) != s.o.Shards {
				stored.Shards, stored.AssignedShards = uint32(s.o.Shards), nil
			}
			stored.AssignedShards = slices.Compact(slices.Sorted(slices.Values(append(stored.AssignedShards, shards...))))
		})
		if err != nil {
			return err
		}
	}
	return nil
}
