package timeline

import "time"

const (
	// pauseFactor makes a pause three times as long as the work before it.
	pauseFactor = 3
	// hurryAfter is the wait of a request from which a pause is only as long as the work. A request that
	// timed out would be repeated, so its scan would cost the writes more in the end.
	hurryAfter = 20 * time.Second
	// pauseMin is the shortest pause, because timers are not exact below it. Shorter ones are added up.
	pauseMin = time.Millisecond
	// pauseMax limits the pause after a read that has mostly waited for the disk or for another node.
	pauseMax = 5 * time.Millisecond
	// quietAfter is the time without a write from which a scan no longer pauses.
	quietAfter = 100 * time.Millisecond
)

// A pace makes a scan yield to writes. Package cpushare does not serve here: it sees only this node's
// own requests, but a follower's scan would delay the writes of the leader, and its bursts of work take
// as long as a write.
type pace struct {
	published func() uint64

	revision uint64    // the newest that was seen
	changed  time.Time // when it was first seen
	owed     time.Duration
}

// after pauses after some work, if the node is applying writes. waited is the age of the oldest request.
func (p *pace) after(work, waited time.Duration) {
	if revision := p.published(); revision != p.revision {
		p.revision, p.changed = revision, time.Now()
	}
	if time.Since(p.changed) >= quietAfter {
		return
	}
	pause := pauseFactor * work
	if waited >= hurryAfter {
		pause = work
	}
	if p.owed = min(p.owed+pause, pauseMax); p.owed >= pauseMin {
		began := time.Now()
		time.Sleep(p.owed)
		p.owed = max(p.owed-time.Since(began), -pauseMin) // a late timer shortens the next pause
	}
}
