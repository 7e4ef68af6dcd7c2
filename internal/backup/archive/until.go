package archive

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"tally/fsm"
	"tally/internal/encoding/timetext"
)

// clockSkewMax is how far two clocks may differ before one of them counts as wrong.
const clockSkewMax = 5 * time.Second

// Until selects a state: the last one at a revision or at a time. The zero value selects the newest.
type Until struct {
	Revision uint64
	Time     time.Time
}

// ParseUntil reads a revision, a time with its zone, or a duration before now.
func ParseUntil(text string, now time.Time) (Until, error) {
	if revision, err := strconv.ParseUint(text, 10, 64); err == nil && revision > 0 {
		return Until{Revision: revision}, nil
	}
	if ago, err := timetext.ParseDuration(text); err == nil && ago > 0 {
		return Until{Time: now.Add(-ago)}, nil
	}
	at, err := timetext.ParseTime(text, now.Location())
	if errors.Is(err, timetext.ErrNoTime) || err == nil && at.IsZero() {
		err = fmt.Errorf("%q is neither a revision nor a time with its date and zone, such as 2030-01-01T14:02:00Z, nor a duration such as 90m", text)
	}
	return Until{Time: at}, err
}

// includes reports whether a change is part of the selected state.
func (u Until) includes(revision uint64, timeMs int64) bool {
	return (u.Revision == 0 || revision <= u.Revision) && (u.Time.IsZero() || timeMs <= u.Time.UnixMilli())
}

// count returns how many of the entries precede the first one that is not included.
func (u Until) count(entries []raft.Log) int {
	for i := range entries {
		if !u.includes(entries[i].Index, fsm.TimeOf(&entries[i])) {
			return i
		}
	}
	return len(entries)
}

// resolve returns what to restore from a series, and a warning if that may not be what u means.
//
// Log time stays ahead long after a wrong clock was corrected. The store then has objects from before
// the time, whose changes seem to be later. The reader's clock decides which of the two is wrong.
func (u Until) resolve(s *series, now time.Time) (_ Until, warning string) {
	head, asked := s.head(), u.Time.UTC().Format(time.RFC3339Nano)
	switch {
	case u.Time.IsZero():
		return u, ""
	case u.Time.After(now) && u.includes(head.last, head.timeMs):
		return u, fmt.Sprintf("%s is %v in the future, so this is the newest state, with any mistake in it; check the time zone", asked, u.Time.Sub(now).Round(time.Second))
	case u.Time.After(now):
		return u, asked + " is in the future, and so are changes in the archive; a clock is wrong, or has been"
	}
	stored := s.newestStoredBy(u.Time)
	storedAhead := stored.end().Time.Sub(u.Time) > clockSkewMax
	logAhead := head.end().Time.Sub(now) > clockSkewMax
	switch {
	case storedAhead && logAhead:
		return Until{Revision: stored.last}, fmt.Sprintf("the cluster's time was ahead, so this is the last state that was uploaded by %s; it can lack the changes of one --backup-interval", asked)
	case storedAhead:
		return u, fmt.Sprintf("by the clock of the store, revision %d was uploaded before %s; if the cluster's time was ahead then, this state is too old, and --until %[1]d is right", stored.last, asked)
	case logAhead:
		return u, fmt.Sprintf("the archive ends in the future, at %v; if the cluster's time was already ahead at %s, this state is too old, and --until needs a revision", head.end(), asked)
	}
	return u, ""
}

// newestStoredBy returns the newest object that the store had at a time of its own clock.
func (s *series) newestStoredBy(at time.Time) (found object) {
	// A bucket gives a large base the time at which its upload began, which is also after its changes.
	for o := range s.objects() {
		if o.storedMs != 0 && o.storedMs <= at.UnixMilli() && o.last > found.last {
			found = o
		}
	}
	return found
}
