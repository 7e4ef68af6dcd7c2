package watching

import (
	"time"

	"tally/counter"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/timetext"
	"tally/internal/events/watch"
)

// Query holds the query parameters that only watches have.
type Query struct {
	Confirms bool // confirms=true
	Once     bool // once=true

	LastEventID string // lastEventId=, which polyfills of EventSource send in place of the header

	groups []string        // group=, in the order of the request
	named  map[string]bool // the elements of groups
	after  *position       // nil if there is none
	since  time.Time       // zero if there is none
	wait   *time.Duration  // nil if there is none

	version *string // only for live queries; nil if there is none
}

// SetAfter reads after=105-5b1c22d9, after=105 or after=now.
func (q *Query) SetAfter(text string) *counter.Error {
	after := position{revision: watch.Now}
	if text != "now" {
		var err *counter.Error
		if after, err = parsePosition(text); err != nil {
			err.Detail += `, or "now"`
			return err
		}
	}
	q.after = &after
	return nil
}

// SetSince reads since=2026-01-31T12:00:00Z.
func (q *Query) SetSince(text string) *counter.Error {
	var err error
	if q.since, err = time.Parse(time.RFC3339, text); err != nil || q.since.Unix() < 0 {
		return counter.Errorf(counter.InvalidRequest, "%s is not a time from 1970 on; write it like 2026-01-31T12:00:00Z, and a + as %%2B", hint.Shorten(text))
	}
	return nil
}

// SetWait reads how long a long poll waits: wait=30s.
func (q *Query) SetWait(text string) *counter.Error {
	wait, err := timetext.ParseDuration(text)
	switch {
	case err != nil:
		return counter.Errorf(counter.InvalidRequest, "%s is not a duration; write it like 500ms, 30s or 5m", hint.Shorten(text))
	case wait < 0 || wait > waitMax:
		return counter.Errorf(counter.InvalidRequest, "%s is not between 0s and 5m", hint.Shorten(text))
	}
	q.wait = &wait
	return nil
}

// AddGroup reads one group=.
func (q *Query) AddGroup(group string) *counter.Error {
	if err := checkWatched(group, q.named[group], len(q.groups)); err != nil {
		return err
	}
	if q.named == nil {
		q.named = make(map[string]bool)
	}
	q.named[group] = true
	q.groups = append(q.groups, group)
	return nil
}
