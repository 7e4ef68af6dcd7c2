package cluster

import "github.com/hashicorp/go-hclog"

// raftLogger is the Raft library's logger. It lowers the level of lines that would flood the log,
// or that describe normal operation.
type raftLogger struct{ hclog.Logger }

// Warn implements hclog.Logger.
func (l raftLogger) Warn(message string, fields ...any) {
	l.Log(raftLogLevel(message, hclog.Warn), message, fields...)
}

// Error implements hclog.Logger.
func (l raftLogger) Error(message string, fields ...any) {
	l.Log(raftLogLevel(message, hclog.Error), message, fields...)
}

func raftLogLevel(message string, given hclog.Level) hclog.Level {
	switch message {
	case "failed to heartbeat to", "failed to appendEntries to", "failed to make requestVote RPC", "failed to contact":
		return hclog.Debug // package rafttransport reports the node once, and then summarizes
	case "appendEntries rejected, sending older logs", "failed to get previous log":
		return hclog.Info // this is how a leader finds the end of a follower's log
	case "peer has newer term, stopping replication":
		return hclog.Info // this is how a leadership transfer ends
	}
	return given
}
