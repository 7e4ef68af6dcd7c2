package rafttransport

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// outageSummaryInterval is the time between two log lines about a node that does not respond.
const outageSummaryInterval = time.Minute

// outages logs when a node stops responding, a summary at intervals, and when it responds again. It
// replaces the library's line for each failed request.
type outages struct {
	logger hclog.Logger

	mu     sync.Mutex
	byNode map[raft.ServerID]*outage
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
func (o *outages) record(id raft.ServerID, kind requestKind, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	current := o.byNode[id]
	if current != nil && time.Since(current.lastFailed) > outageSummaryInterval {
		// Followers send no requests, so this node does not know what happened meanwhile.
		delete(o.byNode, id)
		current = nil
	}
	switch {
	case err != nil:
		o.failed(id, kind, err)
	case current == nil, current.entriesFail && kind == heartbeatRequest:
	default:
		delete(o.byNode, id)
		o.logger.Info("a node responds again", "peer", id, "after", current.duration(), "failed_requests", current.failures)
	}
}

func (o *outages) failed(id raft.ServerID, kind requestKind, err error) {
	current, now := o.byNode[id], time.Now()
	if current == nil {
		current = &outage{began: now, logged: now}
		o.byNode[id] = current
		o.logger.Warn("a node does not respond", "peer", id, "error", err)
	}
	current.failures++
	current.lastFailed = now
	current.entriesFail = current.entriesFail || kind == entriesRequest
	if now.Sub(current.logged) >= outageSummaryInterval {
		current.logged = now
		o.logger.Warn("a node still does not respond", "peer", id, "for", current.duration(), "failed_requests", current.failures, "error", err)
	}
}

func (o *outage) duration() string { return time.Since(o.began).Round(time.Millisecond).String() }
