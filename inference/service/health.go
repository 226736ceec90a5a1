package service

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"footfall/inference"
	"footfall/inference/rollout"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// noModels explains how a new cluster gets scores.
const noModels = "there are no models yet, so customers get no scores; train your own with footfall train (docs/guides/train-models.md)"

// Health returns the reasons why the node is not ready, and notes about reduced service.
func (s *Service) Health() (reasons, notes []string) {
	if !s.hasDevices() {
		return nil, s.remoteNotes()
	}
	p := s.pool.Load()
	if p == nil {
		return []string{"models are being loaded"}, nil
	}
	for _, d := range p.Status() {
		switch {
		case d.State == inference.DeviceServing:
		case d.Err == nil:
			notes = append(notes, fmt.Sprintf("device %s is %s", d.Name, d.State))
		case d.Retry.IsZero():
			notes = append(notes, fmt.Sprintf("device %s is %s until its run ends: %v", d.Name, d.State, d.Err))
		default:
			notes = append(notes, fmt.Sprintf("device %s is %s until %s: %v", d.Name, d.State, d.Retry.UTC().Format(time.RFC3339), d.Err))
		}
	}
	models := p.Models()
	if len(models) == 0 {
		if err := s.models.Err(); err != nil {
			notes = append(notes, "customers get no scores: "+err.Error())
		} else {
			notes = append(notes, noModels)
		}
	}
	for _, m := range models {
		for _, v := range m.GetVersions() {
			if rollout.VersionState(v.GetState()) == rollout.Failed {
				notes = append(notes, strings.TrimSpace("model "+m.GetName()+" "+v.GetVersion())+" cannot be loaded: "+v.GetError())
			}
		}
	}
	return nil, notes
}

// Failing reports whether scores are missing or old for a reason that [Service.Health] notes: an
// inference server is out of service, the models cannot be listed, or a model's newest version
// cannot be loaded. A node without any models is not failing.
func (s *Service) Failing() bool {
	if !s.hasDevices() {
		return slices.ContainsFunc(s.remote.Status(), func(d inference.DeviceStatus) bool { return d.Err != nil })
	}
	p := s.pool.Load()
	if p == nil {
		return false
	}
	models := p.Models()
	return len(models) == 0 && s.models.Err() != nil || slices.ContainsFunc(models, func(m *footfallv1.Model) bool {
		versions := m.GetVersions()
		return len(versions) > 0 && rollout.VersionState(versions[len(versions)-1].GetState()) == rollout.Failed
	})
}

func (s *Service) remoteNotes() (notes []string) {
	for _, d := range s.remote.Status() {
		if d.Err != nil {
			notes = append(notes, fmt.Sprintf("%s is out of service: %v", d.Name, d.Err))
		}
	}
	if !s.remote.inService() {
		notes = append(notes, "no member with devices is in service: customers get no scores until one is")
	}
	return notes
}

// Devices returns the devices of this node, with the state of each device that is not in service.
func (s *Service) Devices() []string {
	p := s.pool.Load()
	if p == nil {
		return nil
	}
	var all []string
	for _, d := range p.Status() {
		all = append(all, d.String())
	}
	return all
}

// Segment returns the name of the segment that a score of a version means; empty for other models.
func (s *Service) Segment(model, version string, score float32) string {
	if c := s.models.Registry().Contract(model, version); c != nil {
		if segment, ok := c.Segment(score); ok {
			return segment.Name
		}
	}
	return ""
}

// Meaning returns the meaning of a version's scores: the names of segments by ID, or probabilities.
// Scores of an unknown version are neither.
func (s *Service) Meaning(model, version string) (segments map[int]string, probability bool) {
	segments = map[int]string{}
	if c := s.models.Registry().Contract(model, version); c != nil {
		for _, segment := range c.Segments {
			segments[segment.ID] = segment.Name
		}
		return segments, c.Outputs[0].Kind == inference.Probability
	}
	// This node may be unable to read the contract of a version that another member serves.
	return segments, slices.ContainsFunc(s.remote.report(), func(m *footfallv1.Model) bool {
		return m.GetName() == model && slices.ContainsFunc(m.GetVersions(), func(v *footfallv1.ModelVersion) bool { return v.GetVersion() == version })
	})
}

// HasRanker reports whether this node or another member has a version of [messages.Ranker], even if
// none serves now.
func (s *Service) HasRanker() bool {
	if slices.ContainsFunc(s.models.Registry().Models(), func(m inference.Model) bool { return m.Name == messages.Ranker && len(m.Versions) > 0 }) {
		return true
	}
	if s.hasDevices() {
		p := s.pool.Load()
		return p != nil && p.Champion(messages.Ranker) != "" // it outlives its files
	}
	return slices.ContainsFunc(s.remote.report(), func(m *footfallv1.Model) bool { return m.GetName() == messages.Ranker })
}

// Contract returns the contract of a version; nil if this node can't read it.
func (s *Service) Contract(model, version string) *inference.Contract {
	return s.models.Registry().Contract(model, version)
}

// Predicts returns the name of a version's output, such as churn_28d; "" if this node can't read
// its contract, or if it has segments.
func (s *Service) Predicts(model, version string) string {
	if c := s.models.Registry().Contract(model, version); c != nil && c.Outputs[0].Kind != inference.SegmentID {
		return c.Outputs[0].Name
	}
	return ""
}

// Periods returns the different periods that the listed versions predict, in days.
func (s *Service) Periods() (days []int32) {
	for _, m := range s.models.Registry().Models() {
		for _, v := range m.Versions {
			if l, ok := v.Contract.Label(); ok && !slices.Contains(days, l.Days) {
				days = append(days, l.Days)
			}
		}
	}
	return days
}

// membersServe handles a report of the versions that members serve. A service with devices follows
// its own.
func (s *Service) membersServe(ctx context.Context, visible []messages.ModelScores) {
	if s.hasDevices() {
		return
	}
	r := s.models.Registry()
	if slices.ContainsFunc(visible, func(v messages.ModelScores) bool { return r.Contract(v.Model, v.Version) == nil }) {
		if err := s.refreshModels(ctx); err != nil {
			s.cfg.Log.Debug("models.url can't be read", "error", err)
		}
	}
	if s.cfg.Visible != nil {
		s.cfg.Visible(visible)
	}
}

// refreshModels lists the models for a service without devices, which needs only their contracts.
func (s *Service) refreshModels(ctx context.Context) error {
	s.refreshing.Lock()
	defer s.refreshing.Unlock()
	_, _, err := s.models.Refresh(ctx)
	return err
}
