package history

import "time"

// The entries of this file belong to runs with the Go client and the JavaScript client. They have
// what these clients report to an application, and not their requests.

// RollBackVolumes is the fault in which all nodes return to an older copy of their data.
const RollBackVolumes = "volumes-roll-back"

// BeatKey is the key of the counter that the run itself raises twice per second. Its value
// is the time at which the change was sent, in nanoseconds since the start of the run. So it shows
// how current a client is.
const BeatKey = "beat"

// Report is one thing that a client has reported. One of the pointers is set.
type Report struct {
	// Client names a task of one client, such as "js/nginx/consumer". It is "" for the run itself.
	Client string `json:"client,omitempty"`

	Change *ReportedChange `json:"change,omitempty"`
	Read   *ReportedRead   `json:"read,omitempty"`
	// Shown is the beat that a watch or a live query has delivered.
	Shown *time.Duration `json:"shown,omitempty"`
	Page  *ReportedPage  `json:"page,omitempty"`
	// Ended is the error with which a watch, a live query or a consumer has ended. The task then
	// starts again, without a position.
	Ended *string `json:"ended,omitempty"`
	Lag   *Lag    `json:"lag,omitempty"`
	// Final has the counters of all changes at the end of the run.
	Final *map[string]int64 `json:"final,omitempty"`
}

// ReportedChange is a call that increases a counter. No other call changes that counter, so its
// final value says how often the call has counted.
type ReportedChange struct {
	Began time.Duration `json:"began"`
	Key   string        `json:"key"`
	Delta int64         `json:"delta"`
	// Tenant is the user in the context of the call, or "".
	Tenant string `json:"tenant,omitempty"`
	// Excessive means that the change exceeds its own bound, and must be refused.
	Excessive bool   `json:"excessive,omitempty"`
	Outcome   Type   `json:"outcome"`         // ok, fail or info
	Value     int64  `json:"value,omitempty"` // the result, if the outcome is ok
	Code      string `json:"code,omitempty"`  // of the error, if it has one
	Error     string `json:"error,omitempty"`
}

// ReportedRead is a successful read of the beat.
type ReportedRead struct {
	Began time.Duration `json:"began"`
	// Least is the newest beat that was acknowledged before the read began.
	Least time.Duration `json:"least"`
	Beat  time.Duration `json:"beat"`
}

// ReportedPage is a page of a consumer.
type ReportedPage struct {
	Steps []Step `json:"steps"`
	// Cursor is "" while the consumer's first copy is incomplete.
	Cursor string `json:"cursor,omitempty"`
}

// Step changes a consumer's copy of the counters. Keys are unique across all groups of a run.
type Step struct {
	// Clear empties the copy.
	Clear bool   `json:"clear,omitempty"`
	Key   string `json:"key,omitempty"`
	// Value replaces the counter, or is added to it if Delta is set.
	Value int64 `json:"value,omitempty"`
	Delta bool  `json:"delta,omitempty"`
	// User has made the change, if Delta is set.
	User string `json:"user,omitempty"`
}

// Lag is how long a task needed to become current while a majority of the nodes was healthy.
type Lag struct {
	// When describes the situation, such as "while m1 is cut off".
	When  string        `json:"when"`
	Took  time.Duration `json:"took"`
	Limit time.Duration `json:"limit"`
	// Behind means that the task was still not current after Took.
	Behind bool `json:"behind,omitempty"`
}

// Report records what a client has reported.
func (r *Recorder) Report(report Report) { r.write(Entry{Type: TypeReport, Report: &report}) }
