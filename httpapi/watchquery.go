package httpapi

import (
	"strconv"
	"strings"
	"time"

	"tally/counter"
	"tally/watch"
)

// The query parameters of a watch.

// setAfter reads after=105-5b1c22d9, after=105 or after=now.
func (q *query) setAfter(text string) *counter.Error {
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

// setWait reads how long a long poll waits: wait=30s.
func (q *query) setWait(text string) *counter.Error {
	wait, err := time.ParseDuration(text)
	switch {
	case err != nil:
		return counter.Errorf(counter.InvalidRequest, "%s is not a duration; write it like 500ms, 30s or 5m", shorten(text))
	case wait < 0 || wait > waitMax:
		return counter.Errorf(counter.InvalidRequest, "%s is not between 0s and 5m", shorten(text))
	}
	q.wait = &wait
	return nil
}

// addGroup reads one group=.
func (q *query) addGroup(group string) *counter.Error {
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

// preferredWait reads "wait=30" of the Prefer header, in seconds (RFC 7240,
// section 4.3). A preference is never an error: a time that is too long is shortened,
// and an invalid one is ignored.
func preferredWait(lines []string) (time.Duration, bool) {
	for _, preference := range strings.Split(strings.Join(lines, ","), ",") {
		preference, _, _ = strings.Cut(preference, ";") // parameters
		name, value, _ := strings.Cut(preference, "=")
		if !strings.EqualFold(strings.TrimSpace(name), "wait") {
			continue
		}
		seconds, err := strconv.ParseUint(strings.Trim(strings.TrimSpace(value), `"`), 10, 31)
		if err != nil {
			return 0, false // only the first preference with the name counts (RFC 7240, section 2)
		}
		return min(time.Duration(seconds)*time.Second, waitMax), true
	}
	return 0, false
}
