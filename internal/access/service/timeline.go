package service

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/events/timeline"
)

// TimelineRequest says which part of a group's past to compute.
type TimelineRequest struct {
	Group        string
	Keys         []string // nil for all; without duplicates
	Since, Until timeline.Bound
	Step         time.Duration
	Changes      int
	Types        []counter.Kind // nil for all
}

// Timeline computes the past of a group from the history, and passes it to use. It includes every write
// that was acknowledged before the call. Other timelines wait for use, so it must not send the reply.
func (s *Service) Timeline(ctx context.Context, c *Caller, r TimelineRequest, use func(*counter.Timeline)) *counter.Error {
	if err := s.checkTimeline(c, r); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, min(cmp.Or(c.Timeout, counter.TimelineTimeout), counter.TimelineTimeout))
	defer cancel()
	current, refusal := admitted(ctx, s, c, work{}, func(ctx context.Context) (counter.Reading, error) {
		reading, err := s.node.Read(ctx, c.counted(), r.Group, r.Keys, false)
		if err != nil {
			return reading, err
		}
		return reading, s.config.Hub.WaitPublished(ctx, reading.Revision)
	})
	if refusal != nil {
		return refusal
	}
	steps, refusal := timeline.NewRange(r.Since, r.Until, r.Step, s.config.Now())
	if refusal != nil {
		return refusal
	}
	named, all := c.Principal.NamedInEvents(r.Group)
	err := s.timelines.Timeline(ctx, timeline.Request{Range: steps, Keys: r.Keys, Changes: r.Changes, Types: r.Types, Current: current}, func(t *counter.Timeline) {
		for i := range t.Changes {
			if e := &t.Changes[i]; !all && !slices.Contains(named, e.Key) {
				e.Anonymize()
				t.NamesHidden = true
			}
		}
		use(t)
	})
	return s.Classify(c, err)
}

// checkTimeline returns an error unless the caller may both read and watch the counters.
func (s *Service) checkTimeline(c *Caller, r TimelineRequest) *counter.Error {
	if err := c.Principal.Check(identity.ReadTimelines); err != nil {
		return err
	}
	for _, verb := range []identity.Verb{identity.Read, identity.Watch} {
		if _, err := s.checkKeys(c, verb, r.Group, r.Keys); err != nil {
			return err
		}
	}
	return nil
}
