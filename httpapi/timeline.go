package httpapi

import (
	"slices"
	"strconv"
	"time"

	"tally/counter"
	"tally/httpapi/internal/encode"
	"tally/httpapi/internal/watching"
	"tally/internal/access/service"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/timetext"
	"tally/internal/events/timeline"
)

// timelineQuery holds the query parameters of a timeline.
type timelineQuery struct {
	since   *timeline.Bound // nil if there is none
	until   timeline.Bound
	step    time.Duration  // 0 if there is none
	changes int            // 0 if there is none
	types   []counter.Kind // nil if there is none; without duplicates
}

func (c *call) readTimeline() *counter.Error {
	q := &c.query.timeline
	if q.since == nil {
		return counter.Errorf(counter.InvalidRequest, "since is missing; send a time such as since=2026-01-31T12:00:00Z, or a duration such as since=1h").WithParam("since")
	}
	err := c.handler.service.Timeline(c.r.Context(), &c.caller, service.TimelineRequest{
		Group: c.group, Keys: c.query.keys, Since: *q.since, Until: q.until, Step: q.step, Changes: q.changes, Types: q.types,
	}, c.appendTimeline)
	if err != nil {
		return err
	}
	return c.replyPage()
}

func (c *call) appendTimeline(t *counter.Timeline) {
	c.out = encode.AppendTimelineFields(append(c.out, '{'), t, c.query.quoted)
	if c.query.timeline.changes > 0 {
		c.out = append(watching.AppendEvents(append(c.out, `,"changes":[`...), t.Changes, c.query.quoted), ']')
	}
	if t.NamesHidden {
		c.out = append(c.out, `,"namesHidden":true`...)
	}
	c.out = append(c.out, "}\n"...)
}

// setBound reads a time, or a duration before now.
func setBound(bound *timeline.Bound, text string) *counter.Error {
	if text == "now" {
		return nil
	}
	if ago, err := timetext.ParseDuration(text); err == nil && ago >= 0 {
		bound.Ago = ago
		return nil
	}
	var err error
	if bound.Time, err = time.Parse(time.RFC3339, text); err != nil || bound.Time.Unix() < 0 {
		return counter.Errorf(counter.InvalidRequest, "%s is neither a time with a zone, from 1970 on, nor a duration before now; "+
			"write it like 90m or 2026-01-31T12:00:00Z, and a + as %%2B", hint.Shorten(text))
	}
	return nil
}

func (q *timelineQuery) setSince(text string) *counter.Error {
	q.since = new(timeline.Bound)
	return setBound(q.since, text)
}

func (q *timelineQuery) setStep(text string) *counter.Error {
	var err error
	if q.step, err = timetext.ParseDuration(text); err != nil || q.step < time.Second || q.step%time.Second != 0 {
		return counter.Errorf(counter.InvalidRequest, "%s is not a duration of one or more whole seconds; write it like 10s, 1m or 24h", hint.Shorten(text))
	}
	return nil
}

func (q *timelineQuery) setChanges(text string) *counter.Error {
	var err error
	if q.changes, err = strconv.Atoi(text); err != nil || q.changes < 1 || q.changes > counter.TimelineChangesMax {
		return counter.Errorf(counter.InvalidRequest, "%s is not a number from 1 to %d", hint.Shorten(text), counter.TimelineChangesMax)
	}
	return nil
}

func (q *timelineQuery) addType(text string) *counter.Error {
	kind, err := counter.ParseChangeType(text)
	if err == nil && !slices.Contains(q.types, kind) {
		q.types = append(q.types, kind)
	}
	return err
}
