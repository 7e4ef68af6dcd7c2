package fsm

import "tally/counter"

// A family has the code for some kinds of operation. Each is in one of the files op_*.go.
type family struct {
	// apply changes the counters in the scratch memory, and reports whether the group has changed.
	apply func(step, *counter.Operation, *counter.Outcome) (changed bool, _ *refusal)
	// explain turns a refusal of apply into an error.
	explain func(*refusal, *counter.Operation) *counter.Error
	// appendResult stores an outcome for retries, and readResult is its inverse. Guards have neither.
	// The reader is passed and returned by value, because a pointer to it would cost an allocation.
	appendResult func([]byte, *counter.Operation, *counter.Outcome) []byte
	readResult   func(reader, *counter.Operation, *counter.Outcome) reader
}

var (
	counterFamily      = family{step.applyChange, (*refusal).explainCounter, appendCounterResult, readCounterResult}
	deleteFamily       = family{step.deleteCounters, (*refusal).explainDelete, appendCounterResult, readCounterResult}
	holdFamily         = family{step.endHold, (*refusal).explainConfirm, appendHoldResult, readHoldResult}
	contributionFamily = family{step.contribute, (*refusal).explainContribution, appendContributionResult, readContributionResult}
)

// families has the family of each kind. DecodeCommand refuses all other kinds.
var families = [...]family{
	counter.Set:                  counterFamily,
	counter.Increase:             counterFamily,
	counter.Decrease:             counterFamily,
	counter.Delete:               deleteFamily,
	counter.Confirm:              holdFamily,
	counter.Release:              holdFamily,
	counter.Contribute:           contributionFamily,
	counter.IncreaseContribution: contributionFamily,
	counter.Withdraw:             contributionFamily,
	counter.Once:                 {apply: step.checkOnce, explain: (*refusal).explainOnce},
	counter.Require:              {apply: step.require, explain: (*refusal).explainRequire},
}
