package timeline

import (
	"context"
	"sync"
	"time"
)

const (
	// pauseFactor makes a pause three times as long as the work before it.
	pauseFactor = 3
	// hurryAfter is the wait of a request from which a pause is only as long as the work. A request that
	// timed out would be repeated, so its scan would cost the writes more in the end.
	hurryAfter = 20 * time.Second
	// pauseMin is the shortest pause, because timers are not exact below it. Shorter ones are added up.
	pauseMin = time.Millisecond
	// workMax is far more CPU time than one block or one response takes. Work that took longer has waited
	// for a disk or for another node, and its pause would only prolong that stall.
	workMax = time.Second
	// quietAfter is the time without a write from which timelines no longer pause.
	quietAfter = 100 * time.Millisecond
)

// A pace makes timelines yield to writes. The scan and the building of responses share it. Package
// cpushare does not serve here: it sees only this node's own requests, but a follower's scan would delay
// the writes of the leader, and its bursts of work take as long as a write.
type pace struct {
	published func() uint64

	mu       sync.Mutex
	revision uint64    // the newest that was seen
	changed  time.Time // when it was first seen
	pauseEnd time.Time
}

// charge records work that has just ended. It causes a pause if the node is applying writes. waited is the
// age of the oldest request that the work was for.
func (p *pace) charge(work, waited time.Duration) {
	revision, now := p.published(), time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if revision != p.revision {
		p.revision, p.changed = revision, now
	}
	if now.Sub(p.changed) >= quietAfter {
		return
	}
	work = min(work, workMax)
	pause := pauseFactor * work
	if waited >= hurryAfter {
		pause = work
	}
	if earliest := now.Add(-work - pauseMin); p.pauseEnd.Before(earliest) { // a late timer shortens the next pause
		p.pauseEnd = earliest
	}
	p.pauseEnd = p.pauseEnd.Add(work + pause)
}

// pause waits until the work so far is paid for, or until ctx ends.
func (p *pace) pause(ctx context.Context) {
	p.mu.Lock()
	remaining := time.Until(p.pauseEnd)
	p.mu.Unlock()
	if remaining >= pauseMin {
		select {
		case <-time.After(remaining):
		case <-ctx.Done():
		}
	}
}
