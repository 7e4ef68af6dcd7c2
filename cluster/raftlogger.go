package cluster

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// electionSummaryInterval is the time between two equal log lines while elections fail.
const electionSummaryInterval = time.Minute

// raftLogger is the Raft library's logger. It lowers the level of lines that would flood the log,
// or that describe normal operation.
type raftLogger struct {
	hclog.Logger

	mu      sync.Mutex
	repeats map[string]*repeat // by message, since this node last became a leader or a follower
}

// repeat counts the lines with one message.
type repeat struct {
	logged time.Time
	since  int
}

func newRaftLogger(logger hclog.Logger) *raftLogger {
	return &raftLogger{Logger: logger, repeats: map[string]*repeat{}}
}

// Info implements hclog.Logger.
func (l *raftLogger) Info(message string, fields ...any) { l.write(hclog.Info, message, fields) }

// Warn implements hclog.Logger.
func (l *raftLogger) Warn(message string, fields ...any) { l.write(hclog.Warn, message, fields) }

// Error implements hclog.Logger.
func (l *raftLogger) Error(message string, fields ...any) { l.write(hclog.Error, message, fields) }

func (l *raftLogger) write(level hclog.Level, message string, fields []any) {
	level = raftLogLevel(message, level, fields)
	switch times := l.count(message); {
	case times == 0:
		level = hclog.Debug
	case times > 1:
		fields = append(fields, "times_since_last_line", times)
	}
	l.Log(level, message, fields...)
}

// count returns how many lines this one stands for, or 0 if a later one will stand for it. A node
// without a quorum starts an election several times a second.
func (l *raftLogger) count(message string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if message == "entering leader state" || message == "entering follower state" {
		clear(l.repeats)
	}
	if !repeatsWithElections(message) {
		return 1
	}
	r := l.repeats[message]
	if r == nil {
		l.repeats[message] = &repeat{logged: time.Now()}
		return 1
	}
	r.since++
	if time.Since(r.logged) < electionSummaryInterval {
		return 0
	}
	times := r.since
	*r = repeat{logged: time.Now()}
	return times
}

func repeatsWithElections(message string) bool {
	switch message {
	case "entering candidate state", "Election timeout reached, restarting election",
		"pre-vote campaign failed, waiting for election timeout", "pre-vote successful, starting election":
		return true
	}
	return strings.HasPrefix(message, "rejecting pre-vote request") || strings.HasPrefix(message, "rejecting vote request")
}

func raftLogLevel(message string, given hclog.Level, fields []any) hclog.Level {
	switch message {
	case "failed to heartbeat to", "failed to appendEntries to", "failed to make requestVote RPC", "failed to contact":
		return hclog.Debug // package rafttransport reports the node once, and then summarizes
	case "pipelining replication", "aborting pipeline replication", "failed to pipeline appendEntries":
		return hclog.Debug // every election, rejection and outage ends a pipeline
	case "appendEntries rejected, sending older logs", "failed to get previous log":
		return hclog.Info // this is how a leader finds the end of a follower's log
	case "failed to get log":
		if slices.Contains(fields, any(raft.ErrLogNotFound)) {
			return hclog.Info // the leader sends a snapshot instead
		}
	case "peer has newer term, stopping replication":
		return hclog.Info // this is how a leadership transfer ends
	}
	return given
}
