package rafttransport

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// outageSummaryInterval is the time between two log lines about a node that does not respond.
const outageSummaryInterval = time.Minute

// outageLog logs when a node stops responding, a summary at intervals, and when it responds again.
// It replaces the library's line for each failed request.
type outageLog struct {
	logger hclog.Logger

	mu      sync.Mutex
	current *outage // nil while the node responds
}

type outage struct {
	began, logged, lastFailed time.Time
	failures                  int
	// entriesFail means that a response to a heartbeat does not end the outage. A network can lose
	// only large packets.
	entriesFail bool
}

type requestKind int

const (
	heartbeatRequest requestKind = iota
	entriesRequest
	voteRequest
)

// record takes the result of a request to a node.
func (o *outageLog) record(kind requestKind, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	current := o.current
	if current != nil && time.Since(current.lastFailed) > outageSummaryInterval {
		// Followers send no requests, so this node does not know what happened meanwhile.
		o.current = nil
		current = nil
	}
	switch {
	case err != nil:
		o.failed(kind, err)
	case current == nil, current.entriesFail && kind == heartbeatRequest:
	default:
		o.current = nil
		o.logger.Info("a node responds again", "after", current.duration(), "failed_requests", current.failures)
	}
}

func (o *outageLog) failed(kind requestKind, err error) {
	current, now := o.current, time.Now()
	if current == nil {
		current = &outage{began: now, logged: now}
		o.current = current
		o.logger.Warn("a node does not respond; check that it is running and reachable", "error", err)
	}
	current.failures++
	current.lastFailed = now
	current.entriesFail = current.entriesFail || kind == entriesRequest
	if now.Sub(current.logged) >= outageSummaryInterval {
		current.logged = now
		o.logger.Warn("a node still does not respond; check that it is running and reachable", "for", current.duration(), "failed_requests", current.failures, "error", err)
	}
}

func (o *outage) duration() string { return time.Since(o.began).Round(time.Millisecond).String() }
