package api

import (
	"context"
	"time"

	"footfall/actors"
	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/actors/listing"
	"footfall/actors/logscan"
	"footfall/actors/sales"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/value"
	"footfall/inference"
	"footfall/inference/oip"
	"footfall/inference/rollout"
	"footfall/internal/api/lists"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// IngestHost appends events to the logs of all shards. *actors.Host implements it, as it does the
// other host interfaces.
type IngestHost interface {
	// AppendAll appends events to several shards. It returns the errors by shard.
	AppendAll(ctx context.Context, events []messages.EncodedEvent) (failed map[int]error)
	// AppendRefused writes refused events to the log, so that they become dead letters.
	AppendRefused(ctx context.Context, shard int, events []*footfallv1.RefusedEvent) error
	// AppendApplied appends events and waits for their outcomes.
	AppendApplied(ctx context.Context, shard int, events []messages.EncodedEvent) ([]fold.Result, error)
	// AwaitRelay waits for the outcome of a relayed event.
	AwaitRelay(ctx context.Context, shard, source int, sequence uint64) (fold.Result, error)
	// NoteRejected fails the queries that wait for an event.
	NoteRejected(customerID, eventID string, f messages.FieldError)
	// EventRules returns the rules by which this node refuses events.
	EventRules() *messages.Rules
}

// QueryHost reads the customers of this node's shards.
type QueryHost interface {
	lists.NameHost
	Ask(ctx context.Context, customerID string) (*actors.Answer, error)
	// AskWithOrders is Ask with the whole order history.
	AskWithOrders(ctx context.Context, customerID string) (*actors.Answer, error)
	// AskPurchases is AskWithOrders without memberships, and without the pages of a shared ID.
	AskPurchases(ctx context.Context, customerID string) (*actors.Answer, error)
	AskMany(ctx context.Context, ids []string) ([]*actors.Answer, error)
	WaitFor(ctx context.Context, customerID, eventID string) error
	History(ctx context.Context, customerID string, limit int, each func(logscan.HistoryEntry) error) (truncated bool, err error)
	// Select returns the matching customers of a shard.
	Select(ctx context.Context, shard int, sel *listing.Request) (*listing.Page, error)
	// Sales returns the orders of a shard by day.
	Sales(ctx context.Context, shard int) (days []sales.Day, today int32, err error)
	// Catalogue returns the product catalogue.
	Catalogue() *catalogue.Catalogue
	// Shop returns the shop's horizons, thresholds and fitted models.
	Shop() *value.Shop
	// AudiencesAt returns the audiences that a customer would be in at a time under the current
	// rules.
	AudiencesAt(a *actors.Answer, at int64) []audiences.Member
}

// AudienceHost counts the members of audiences in this node's shards.
type AudienceHost interface {
	// AudienceSizes returns a shard's number of members by audience, and whether the shard is still
	// evaluating changed rules.
	AudienceSizes(shard int) (sizes map[string]uint64, evaluating bool, err error)
}

// AdminHost inspects and controls this node's shards.
type AdminHost interface {
	Status() []actors.Status
	HeavyHitters(ctx context.Context, shard, limit int) (actors.HeavyHitters, error)
	Verify(ctx context.Context, shard int) (*logscan.Verification, error)
	WaitIdle(ctx context.Context, scored bool) error
	WaitShardIdle(ctx context.Context, shard int, scored bool) error
	// FlushCatalogue makes audiences use the newest catalogue at once.
	FlushCatalogue()
	Clock() footfallv1.ClockMode
	SetClock(ctx context.Context, mode footfallv1.ClockMode) error
	Tick(ctx context.Context, date string) (appended bool, err error)
	// Rules returns the rules in a shard's log.
	Rules(ctx context.Context, shard int) (*footfallv1.LogRules, error)
	// SetRules appends rules to all logs.
	SetRules(ctx context.Context, rules *footfallv1.Rules) error
}

// Cluster is this node's view of its cluster. *cluster.Members implements it.
type Cluster interface {
	routing.Cluster
	// Owners returns the intended owner of each shard.
	Owners() []string
	// Prepare loads a shard up to a log position, before its owner hands it over to this node.
	Prepare(ctx context.Context, shard int, at messages.LogPosition) error
	// DrainMembers makes members hand over their shards and get none until AdmitMembers.
	DrainMembers(ctx context.Context, names []string, force bool) error
	AdmitMembers(ctx context.Context, names []string) error
}

// Models scores customers with the models of this or of other nodes. *service.Service implements
// it.
type Models interface {
	// Backend runs single models for clients.
	oip.Backend
	// Explain returns how much each feature contributes to a model's score.
	Explain(ctx context.Context, model string, row *messages.ScoreRequest) (*inference.Explanation, error)
	// Features returns the expression features of the serving versions; nil if there are none.
	Features() *expression.Features
	// HasRanker reports whether the cluster has a version of [messages.Ranker], even if none serves now.
	HasRanker() bool
	// Segment returns the name of the segment that a model version's score stands for, or "" if the
	// model does not assign segments.
	Segment(model, version string, score float32) string
	// Contract returns the contract of a version, or nil if this node cannot read it.
	Contract(model, version string) *inference.Contract

	// List returns the models of this node in order of name; none on a node that uses other nodes.
	List() []*footfallv1.Model
	// Devices returns the devices that run the models, such as "CPU:0".
	Devices() []string
	// Change applies a roll-out decision on all nodes.
	Change(ctx context.Context, c rollout.Change) (*footfallv1.Model, error)
	// Publish adds the files in a directory as the next version of a model.
	Publish(ctx context.Context, name, dir string) (version string, err error)
	// Files returns a directory with the files of a version; by default the champion's.
	Files(ctx context.Context, model, version string) (dir string, err error)
}

// Identity describes the node in its responses.
type Identity struct {
	Name string
	// Cluster is the configured name of the cluster.
	Cluster  string
	Version  string
	Roles    []string
	Shards   int
	Currency string
	// Calendar has the offsets of the retailer's time zone according to this machine's time zone
	// data. A customer's days come from the calendar in the shard's answer instead.
	Calendar *behavior.Calendar
	// Timezone is the name of the retailer's time zone.
	Timezone string
	Started  time.Time
	// Zone is informational: the operator's name for the location of the node.
	Zone string
	// MemoryBudget is the memory budget for resident customers, in bytes.
	MemoryBudget int64
	// HTTPAddress and GRPCAddress are the addresses that clients and other nodes use.
	HTTPAddress, GRPCAddress string
}

// Limits bound requests.
type Limits struct {
	// Message bounds the bytes of one request.
	Message int64
	// Ingest bounds the bytes of all requests with events that are in progress.
	Ingest int64
	// Query is the timeout of a call that has no deadline.
	Query time.Duration
	// Streams bounds the concurrent calls on one gRPC connection.
	Streams uint32
	// Headers is the timeout for a handshake and for the headers of a request.
	Headers time.Duration
}

// maxHeaders bounds the headers of a request in bytes.
const maxHeaders = 64 << 10
