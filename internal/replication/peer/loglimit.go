package peer

import (
	"sync"
	"time"
)

// logInterval is the minimum time between log messages of the same kind.
const logInterval = 10 * time.Second

// logLimit limits the log lines that other nodes can cause. Otherwise anyone who can
// reach the port could fill the disk.
type logLimit struct {
	mu    sync.Mutex
	kinds map[string]loggedKind
}

type loggedKind struct {
	next    time.Time // when the next event may be logged
	skipped int       // events since the last one that was logged
}

func newLogLimit() *logLimit { return &logLimit{kinds: make(map[string]loggedKind)} }

// allow reports whether to log an event now, and how many events of its kind were
// skipped since the last one that was logged.
func (l *logLimit) allow(kind string) (skipped int, ok bool) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	logged := l.kinds[kind]
	if now.Before(logged.next) {
		l.kinds[kind] = loggedKind{next: logged.next, skipped: logged.skipped + 1}
		return 0, false
	}
	l.kinds[kind] = loggedKind{next: now.Add(logInterval)}
	return logged.skipped, true
}
