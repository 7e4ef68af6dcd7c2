// Package command runs a user's command against a cluster, for jepsen-lite --exec.
//
// The command reaches the nodes through Proxies, which record its requests and lose some responses.
// The run stores the requests and the command's exit as a Record, which the checker judges.
package command

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"tally/jepsen-lite/history"
)

// The files in a run's folder.
const (
	RecordFile = "command.json"
	LogFile    = "command.log"
)

// Check is the name of the check that judges the command.
const Check = "command"

// UnusedGroup is where the run deletes a counter that does not exist. That changes no data, but makes
// the nodes sync even if the command only reads.
const UnusedGroup = "jepsen-lite-unused"

// Record is what a command did. Times are those of the history.
type Record struct {
	// Failure says how the command failed. It is empty after exit code 0.
	Failure  string        `json:"failure,omitempty"`
	Ended    time.Duration `json:"ended"`
	Requests []Request     `json:"requests"`
	// NeedsLoss means that a command with changes must lose a response to one. A scenario tests
	// the faults that it names instead, unless the run has --lose-responses.
	NeedsLoss bool `json:"needsLoss,omitempty"`
}

// Request is one request of the command, over HTTP or on a WebSocket.
type Request struct {
	Began  time.Duration `json:"began"`
	Ended  time.Duration `json:"ended"`
	Change bool          `json:"change,omitempty"`
	Status int           `json:"status,omitempty"` // 0 if the node did not respond
	Lost   bool          `json:"lost,omitempty"`   // the proxy discarded the response
}

// Load returns the record of the run in dir. The error wraps os.ErrNotExist if there is none.
func Load(dir string) (Record, error) {
	var r Record
	data, err := os.ReadFile(filepath.Join(dir, RecordFile))
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	return r, err
}

// Operations returns the requests for statistics and the timeline. They have no content to check.
func (r Record) Operations() []history.Operation {
	operations := make([]history.Operation, len(r.Requests))
	for i, request := range r.Requests {
		op := history.Op{Workload: Check, Kind: history.Read}
		if request.Change {
			op.Kind = "change"
		}
		operations[i] = history.Operation{Op: op, Invoked: request.Began, Returned: request.Ended, Outcome: request.outcome()}
	}
	return operations
}

func (r Request) outcome() history.Type {
	switch unanswered := r.Lost || r.Status == 0 || r.Status >= 500; {
	case unanswered && r.Change:
		return history.TypeInfo
	case unanswered || r.Status >= 400:
		return history.TypeFail
	}
	return history.TypeOK
}
