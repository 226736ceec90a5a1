// Package rollout decides which versions of a model serve. Its main type is [State], the decisions
// about one model: pure functions lead from one state to the next. Nodes share the states through
// their store, and inference.Pool serves them.
//
//	                   ┌──── canary, shadow: another share or mode ────┐
//	                   ▼                                               │
//	champion ──canary, shadow──► champion + challenger ──promote──► champion (was challenger), previous
//	   ▲ ▲                             │                               │
//	   │ └──────rollback, refuse───────┘                               │
//	   └──────────────────rollback: the previous version serves again──┘
//
// Invariants:
//
//  1. A change replaces the generation that it started from, so of several nodes only one succeeds.
//  2. A version that was rolled back or refused never starts a canary automatically again; an
//     operator can still try it by name.
//  3. The history of a state is bounded.
//  4. Invalid transitions return a [StateError] that describes the current state.
package rollout

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// VersionState is the state of a model version on a node, as the API shows it.
type VersionState string

// The states of a version. [Canary] and [Shadow] are also the modes of a [Challenger].
const (
	// Serving: customers see its scores.
	Serving VersionState = "serving"
	// Canary: a share of the customers sees its scores.
	Canary VersionState = "canary"
	// Shadow: it scores a share of the customers for comparison only.
	Shadow VersionState = "shadow"
	// Loading: the node has not loaded its models yet.
	Loading VersionState = "loading"
	// Refused: it was rolled back, or could not be loaded when it was to serve.
	Refused VersionState = "refused"
	// Failed: it can't be loaded.
	Failed VersionState = "failed"
	// Idle: it is listed, and not loaded.
	Idle VersionState = "idle"
)

// The actions of operators, beside starting a [Canary] or a [Shadow].
const (
	Promote  = "promote"
	Rollback = "rollback"
)

// format is the version of the stored encoding. New fields do not need a new one.
const format = 1

// maxEvents and maxRefusals bound the history of a state.
const maxEvents, maxRefusals = 20, 50

// Plan has the state of each model by name. Of a model without a state the highest version that
// loads serves.
type Plan map[string]State

// State holds the rollout decisions for one model.
type State struct {
	Format int    `json:"format"`
	Model  string `json:"-"`
	// Generation counts the changes; 0 before the state is stored.
	Generation uint64 `json:"-"`

	// Champion is the version whose scores customers see. Previous served before it and is the
	// target of a rollback.
	Champion string `json:"champion"`
	Previous string `json:"previous,omitempty"`
	// Challenger is tried beside the champion; nil if there is none.
	Challenger *Challenger `json:"challenger,omitempty"`
	// Entered is the highest version number that was ever tried or served. Only higher versions
	// start a canary automatically.
	Entered int `json:"entered"`
	// Refused are versions that were rolled back or could not be loaded, newest first.
	Refused []Refusal `json:"refused,omitempty"`
	// Events are past decisions, newest first.
	Events []Event `json:"events,omitempty"`
}

// Challenger is a version that is tried beside the champion.
type Challenger struct {
	Version string `json:"version"`
	// Mode is [Canary] or [Shadow].
	Mode VersionState `json:"mode"`
	// Share of the customers that it scores, from 0 to 1.
	Share  float64   `json:"share"`
	Since  time.Time `json:"since"`
	Limits Limits    `json:"limits"`
}

// Refusal is a version that must not serve, with the reason.
type Refusal struct {
	Version string    `json:"version"`
	Reason  string    `json:"reason"`
	At      time.Time `json:"at"`
}

// Event is one decision.
type Event struct {
	At      time.Time `json:"at"`
	Action  string    `json:"action"`
	Version string    `json:"version"`
	Reason  string    `json:"reason,omitempty"`
	Node    string    `json:"node,omitempty"`
	Share   float64   `json:"share,omitempty"`
}

// By is the origin of a decision: the node that took it, when, and why.
type By struct {
	Node   string
	At     time.Time
	Reason string
}

// Change is an operator's request.
type Change struct {
	// Action is canary, shadow, promote or rollback.
	Action, Model string
	// Version may be empty: then it is the challenger, or for a new trial the highest version.
	Version string
	// Share and Limits apply to a trial.
	Share  float64
	Limits Limits
	Reason string
}

// StateError reports a change that the current state does not allow.
type StateError struct{ Model, Reason string }

func (e *StateError) Error() string {
	if e.Model == "" {
		return e.Reason
	}
	return e.Model + ": " + e.Reason
}

// UnknownError reports a model, or a version of it, that does not exist.
type UnknownError struct{ Model, Version string }

func (e *UnknownError) Error() string {
	if e.Version == "" {
		return fmt.Sprintf("there is no model %q", e.Model)
	}
	return fmt.Sprintf("there is no version %q of %s", e.Version, e.Model)
}

func (s State) invalid(format string, args ...any) (State, error) {
	return s, &StateError{s.Model, fmt.Sprintf(format, args...)}
}

// Encode returns the stored form.
func (s State) Encode() ([]byte, error) {
	s.Format = format
	return json.Marshal(s)
}

// Decode reads the stored form.
func Decode(model string, generation uint64, body []byte) (State, error) {
	s := State{}
	if err := json.Unmarshal(body, &s); err != nil {
		return s, fmt.Errorf("roll-out of %s, generation %d: %w", model, generation, err)
	}
	if s.Format != format {
		return s, fmt.Errorf("roll-out of %s, generation %d: has format %d, but this program reads format %d", model, generation, s.Format, format)
	}
	if c := s.Challenger; c != nil && (c.Mode != Canary && c.Mode != Shadow || !(c.Share > 0 && c.Share <= 1)) {
		return s, fmt.Errorf("roll-out of %s, generation %d: invalid challenger %+v", model, generation, *c)
	}
	s.Model, s.Generation = model, generation
	return s, nil
}

// clone copies everything that a transition changes.
func (s State) clone() State {
	if s.Challenger != nil {
		c := *s.Challenger
		s.Challenger = &c
	}
	s.Refused, s.Events = slices.Clone(s.Refused), slices.Clone(s.Events)
	return s
}

// record adds an event.
func (s *State) record(by By, action, version string, share float64) {
	s.Events = slices.Insert(s.Events, 0, Event{At: by.At.UTC(), Action: action, Version: version, Reason: by.Reason, Node: by.Node, Share: share})
	s.Events = s.Events[:min(len(s.Events), maxEvents)]
	if n, err := strconv.Atoi(version); err == nil {
		s.Entered = max(s.Entered, n)
	}
}

func (s *State) addRefusal(version string, by By) {
	s.removeRefusal(version)
	s.Refused = slices.Insert(s.Refused, 0, Refusal{version, by.Reason, by.At.UTC()})
	s.Refused = s.Refused[:min(len(s.Refused), maxRefusals)]
}

func (s *State) removeRefusal(version string) {
	s.Refused = slices.DeleteFunc(s.Refused, func(r Refusal) bool { return r.Version == version })
	if len(s.Refused) == 0 {
		s.Refused = nil // equal to the decoded state
	}
}

// Refusal returns why a version is refused.
func (s State) Refusal(version string) (Refusal, bool) {
	i := slices.IndexFunc(s.Refused, func(r Refusal) bool { return r.Version == version })
	if i < 0 {
		return Refusal{}, false
	}
	return s.Refused[i], true
}

// First returns the state of a model that serves a version before any decision.
func First(model, champion string, by By) State {
	s := State{Model: model, Champion: champion}
	s.record(by, "first", champion, 0)
	return s
}

// Try starts a trial of a version, or changes its mode, share and limits.
func (s State) Try(version string, mode VersionState, share float64, limits Limits, by By) (State, error) {
	switch c := s.Challenger; {
	case version == s.Champion:
		return s.invalid("version %s serves already", version)
	case c != nil && c.Version != version:
		return s.invalid("version %s is on trial (%s): promote it or roll it back first", c.Version, c.Mode)
	case mode != Canary && mode != Shadow:
		return s.invalid("%q is neither %s nor %s", mode, Canary, Shadow)
	case !(share > 0 && share <= 1) || mode == Canary && share == 1:
		return s.invalid("a share of %g is not between 0 and 1: promote the version to give it all customers", share)
	}
	if err := limits.Validate(); err != nil {
		return s.invalid("%v", err)
	}
	s = s.clone()
	s.removeRefusal(version)
	since := by.At.UTC()
	if c := s.Challenger; c != nil && c.Mode == mode {
		since = c.Since
	}
	s.Challenger = &Challenger{Version: version, Mode: mode, Share: share, Since: since, Limits: limits}
	s.record(by, string(mode), version, share)
	return s, nil
}

// Enter starts the canary of a new version without an operator: its number must be higher than all
// that were ever tried, and no other version may be on trial.
func (s State) Enter(version int, share float64, limits Limits, by By) (State, error) {
	switch {
	case version <= s.Entered:
		return s.invalid("version %d is not above %d", version, s.Entered)
	case s.Challenger != nil:
		return s.invalid("version %s is on trial", s.Challenger.Version)
	}
	return s.Try(strconv.Itoa(version), Canary, share, limits, by)
}

// Promote makes a version the champion; by default the challenger.
func (s State) Promote(version string, by By) (State, error) {
	if version == "" {
		if s.Challenger == nil {
			return s.invalid("no version is on trial: name the one to promote")
		}
		version = s.Challenger.Version
	}
	switch c := s.Challenger; {
	case version == s.Champion:
		return s.invalid("version %s serves already", version)
	case c != nil && c.Version != version:
		return s.invalid("version %s is on trial (%s): promote it or roll it back first", c.Version, c.Mode)
	}
	s = s.clone()
	s.removeRefusal(version)
	s.Previous, s.Champion, s.Challenger = s.Champion, version, nil
	s.record(by, Promote, version, 0)
	return s, nil
}

// Rollback ends the trial. Without one, the previous version serves again.
func (s State) Rollback(by By) (State, error) {
	if by.Reason == "" {
		by.Reason = "rolled back"
	}
	next := s.clone()
	switch {
	case s.Challenger != nil:
		next.addRefusal(s.Challenger.Version, by)
		next.record(by, Rollback, s.Challenger.Version, 0)
		if next.Previous == s.Challenger.Version {
			next.Previous = "" // a later rollback must not return to a version that has failed
		}
		next.Challenger = nil
	case s.Previous != "":
		next.addRefusal(s.Champion, by)
		next.record(by, Rollback, s.Champion, 0)
		next.Champion, next.Previous = s.Previous, ""
	default:
		return s.invalid("no version is on trial, and none served before %s", s.Champion)
	}
	return next, nil
}

// Refuse rolls a version back that can't be loaded: the challenger, or a champion that has a
// previous version.
func (s State) Refuse(version string, by By) (State, error) {
	if c := s.Challenger; c != nil && c.Version == version || version == s.Champion && s.Previous != "" && s.Challenger == nil {
		return s.Rollback(by)
	}
	return s.invalid("version %s is neither on trial nor newly promoted", version)
}

// Limits end a trial automatically. Zero values mean the defaults.
type Limits struct {
	// MinRows is the number of rows before which only errors count.
	MinRows uint64 `json:"min_rows,omitempty"`
	// ErrorShare is the share of rows that only the champion scores, once there are [minErrors].
	ErrorShare float64 `json:"error_share,omitempty"`
	// Slowdown is the duration of the challenger's runs, as a multiple of the champion's.
	Slowdown float64 `json:"slowdown,omitempty"`
	// Shift limits [Figures.Shift].
	Shift float64 `json:"shift,omitempty"`
}

// Defaults are the default limits.
var Defaults = Limits{MinRows: 1000, ErrorShare: .01, Slowdown: 3, Shift: .25}

// Or fills zero values from other limits.
func (l Limits) Or(others Limits) Limits {
	if l.MinRows == 0 {
		l.MinRows = others.MinRows
	}
	for _, f := range []struct {
		p     *float64
		other float64
	}{{&l.ErrorShare, others.ErrorShare}, {&l.Slowdown, others.Slowdown}, {&l.Shift, others.Shift}} {
		if *f.p == 0 {
			*f.p = f.other
		}
	}
	return l
}

// Validate reports values out of range.
func (l Limits) Validate() error {
	var errs []error
	if !(l.ErrorShare >= 0 && l.ErrorShare <= 1) {
		errs = append(errs, fmt.Errorf("limits.error_share %g is not from 0 to 1", l.ErrorShare))
	}
	if !(l.Slowdown == 0 || l.Slowdown >= 1) {
		errs = append(errs, fmt.Errorf("limits.slowdown %g is below 1", l.Slowdown))
	}
	if !(l.Shift >= 0) {
		errs = append(errs, fmt.Errorf("limits.shift %g is below 0", l.Shift))
	}
	return errors.Join(errs...)
}
