package watching

import (
	"strconv"
	"strings"
	"time"
)

// pageEventsMax is the largest page that a prefix watcher can ask for.
const pageEventsMax = 4096

// preferredWait reads "wait=30" of the Prefer header, in seconds (RFC 7240, section 4.3).
func preferredWait(lines []string) (time.Duration, bool) {
	seconds, ok := preferredNumber(lines, "wait")
	return min(time.Duration(seconds)*time.Second, waitMax), ok
}

// preferredEvents reads "events=4096" of the Prefer header, or returns 0.
func preferredEvents(lines []string) int {
	events, _ := preferredNumber(lines, "events")
	return min(events, pageEventsMax)
}

// preferredNumber returns the value of a preference. An invalid one is ignored, because a preference
// is never an error.
func preferredNumber(lines []string, wanted string) (int, bool) {
	for preference := range strings.SplitSeq(strings.Join(lines, ","), ",") {
		preference, _, _ = strings.Cut(preference, ";") // parameters
		name, value, _ := strings.Cut(preference, "=")
		if !strings.EqualFold(strings.TrimSpace(name), wanted) {
			continue
		}
		number, err := strconv.ParseUint(strings.Trim(strings.TrimSpace(value), `"`), 10, 31)
		if err != nil {
			return 0, false // only the first preference with the name counts (RFC 7240, section 2)
		}
		return int(number), true
	}
	return 0, false
}
