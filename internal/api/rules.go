package api

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"footfall/behavior"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// rulesShard is the shard whose rules are shown and changed. All shards get the same rules, but
// read them at different times.
const rulesShard = 0

// GetRules implements the gRPC service.
func (s *Admin) GetRules(ctx context.Context, _ *footfallv1.GetRulesRequest) (*footfallv1.EventRules, error) {
	log, err := s.logRules(ctx)
	if err != nil {
		return nil, err
	}
	current, err := behavior.CalendarOf(log.GetRules())
	if err != nil {
		return nil, &messages.CorruptError{What: "rules of the log", Reason: err.Error()}
	}
	out := &footfallv1.EventRules{
		EarliestDate: log.GetRules().GetEarliestDate(), MissingIds: log.GetRules().GetMissingIds(), Timezone: s.id.Timezone,
		CustomNames: log.GetRules().GetCustomNames(),
	}
	updated := s.id.Calendar
	if ended, err := behavior.ParseDate(log.GetLastTick()); err == nil { // an empty one is no date
		updated = behavior.Splice(current, updated, ended)
	}
	if day, differs := current.DiffersFrom(updated); differs {
		out.TimezoneDiffersFrom = behavior.FormatDate(day)
	}
	return out, nil
}

// SetRules implements the gRPC service. Of two concurrent calls, one may lose its change.
func (s *Admin) SetRules(ctx context.Context, r *footfallv1.SetRulesRequest) (*footfallv1.EventRules, error) {
	if r.EarliestDate == nil && len(r.GetMissingIds())+len(r.GetAddCustom())+len(r.GetRemoveCustom()) == 0 && !r.GetSetMissingIds() && !r.GetUpdateTimezone() {
		return nil, &messages.FieldError{Reason: "nothing to change: set earliest_date, missing_ids, add_custom, remove_custom or update_timezone"}
	}
	log, err := s.logRules(ctx)
	if err != nil {
		return nil, err
	}
	rules := proto.CloneOf(log.GetRules())
	rules.EraseKey = nil // each shard keeps its own
	if r.EarliestDate != nil {
		if f := s.validateEarliest(r.GetEarliestDate()); f != nil {
			return nil, f
		}
		rules.EarliestDate = r.GetEarliestDate()
	}
	if len(r.GetMissingIds()) > 0 || r.GetSetMissingIds() {
		rules.MissingIds = r.GetMissingIds()
	}
	for _, name := range r.GetRemoveCustom() {
		if !slices.Contains(rules.GetCustomNames(), name) {
			return nil, &messages.FieldError{Field: "remove_custom", Reason: fmt.Sprintf("%q is not listed: 'footfall cluster rules' shows the names", abbreviate(name))}
		}
	}
	names := slices.DeleteFunc(rules.GetCustomNames(), func(name string) bool { return slices.Contains(r.GetRemoveCustom(), name) })
	rules.CustomNames = slices.Compact(slices.Sorted(slices.Values(append(names, r.GetAddCustom()...))))
	if r.GetUpdateTimezone() {
		rules.ZoneStarts, rules.ZoneOffsets = s.id.Calendar.Offsets()
	}
	if _, err := messages.NewRules(rules); err != nil {
		return nil, err
	}
	if err := s.host.SetRules(ctx, rules); err != nil {
		return nil, err
	}
	if err := s.waitIdle(ctx, s.allShards(), false); err != nil {
		return nil, err
	}
	return s.GetRules(ctx, &footfallv1.GetRulesRequest{})
}

// validateEarliest refuses dates in the future, which would make every event invalid.
func (s *Admin) validateEarliest(date string) *messages.FieldError {
	day, err := behavior.ParseDate(date)
	switch today := s.id.Calendar.DayOf(s.now()); {
	case err != nil:
		return &messages.FieldError{Field: "earliest_date", Reason: fmt.Sprintf("must be a date such as \"1990-01-01\", not %q", abbreviate(date))}
	case day > today:
		return &messages.FieldError{Field: "earliest_date", Reason: fmt.Sprintf("must not be after %s, which is today in %s, not %s", behavior.FormatDate(today), s.id.Timezone, date)}
	}
	return nil
}

// logRules returns the rules as the owner of rulesShard has folded them.
func (s *Admin) logRules(ctx context.Context) (*footfallv1.LogRules, error) {
	return routing.Route(ctx, s.router, rulesShard,
		func(ctx context.Context) (*footfallv1.LogRules, error) { return s.host.Rules(ctx, rulesShard) },
		func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.LogRules, error) {
			return footfallv1.NewNodeServiceClient(conn).GetLogRules(ctx, &footfallv1.GetLogRulesRequest{})
		})
}
