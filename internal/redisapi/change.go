package redisapi

import (
	"slices"

	"tally/counter"
)

// plainKey names the counter that stores a plain (non-hash) Redis key. The Redis key itself is the
// group.
const plainKey = counter.RedisValueKey

// change describes a command that changes keys. Either the state machine executes its operations as
// a plain change, or view.change does in a transaction. pipeline.choose decides which.
type change struct {
	operations []counter.Operation
	plain      fidelity
	// whole means that each operation names a plain key, and stands for all fields of a hash.
	whole bool
	// when, unless it is nil, must be true for the key of each operation, or nothing is changed. It may
	// adapt the operation. In a plain change, a refusal with the code expected takes its place.
	when     func(found counter.Reading, o *counter.Operation) bool
	expected counter.Code

	// read, unless it is nil, replies with the first key as it was before the change.
	read func(v *view, arguments []string, found []counter.Reading) error
	// Otherwise reply appends the reply, given one outcome for each operation. If the condition is not
	// met, unmet does, given the value of the refusal or of the key. If that is nil, the reply is null.
	reply func(out []byte, outcomes []counter.Outcome) []byte
	unmet func(out []byte, value int64) []byte
}

// parser completes the change of a row of the table, given the arguments of a command.
type parser func(c change, arguments []string) (change, error)

// fidelity says how well a plain change does what Redis does. Do not change that of a released
// command: TALLY.ONCE would not recognise a retry on a node of another version.
type fidelity uint8

const (
	never   fidelity = iota // the command needs a transaction
	roughly                 // well enough for callers without transactions
	exactly
)

func isMissing(found counter.Reading, _ *counter.Operation) bool { return len(found.Counters) == 0 }
func isPresent(found counter.Reading, _ *counter.Operation) bool { return len(found.Counters) > 0 }
func hasExpiry(found counter.Reading, _ *counter.Operation) bool { return expiryOf(&found) != 0 }
func lacksField(found counter.Reading, o *counter.Operation) bool {
	return !slices.Contains(fieldsOf(&found), o.Counters[0].Key)
}

func (c *change) appendUnmet(out []byte, protocol version, value int64) []byte {
	if c.unmet == nil {
		return protocol.appendNull(out)
	}
	return c.unmet(out, value)
}

// operationOn returns a list of one operation on a plain key.
func operationOn(kind counter.Kind, group string, value int64) []counter.Operation {
	both := new(struct { // one allocation
		operation [1]counter.Operation
		counter   [1]counter.Counter
	})
	both.counter[0] = counter.Counter{Key: plainKey, Value: value}
	o := &both.operation[0]
	o.Kind, o.Group, o.Counters = kind, group, both.counter[:]
	return both.operation[:]
}

func replyDone(out []byte, _ []counter.Outcome) []byte { return appendStatus(out, "OK") }
func replyOne(out []byte, _ []counter.Outcome) []byte  { return appendInt(out, 1) }
func replyZero(out []byte, _ int64) []byte             { return appendInt(out, 0) }

func replyCreated(out []byte, outcomes []counter.Outcome) []byte {
	return appendInt(out, int64(outcomes[0].Created))
}

// replyFloat is replyValue for a command whose reply is a float, which Redis sends as text.
func replyFloat(out []byte, outcomes []counter.Outcome) []byte {
	return appendValue(out, outcomes[0].Counters[0].Value)
}

// replyValue replies with the new value of a counter.
func replyValue(out []byte, outcomes []counter.Outcome) []byte {
	return appendInt(out, outcomes[0].Counters[0].Value)
}

// replyDeleted replies with the number of groups or counters that were deleted.
func replyDeleted(out []byte, outcomes []counter.Outcome) []byte {
	deleted := 0
	for i := range outcomes {
		deleted += len(outcomes[i].Deleted) + min(1, outcomes[i].DeletedCount)
	}
	return appendInt(out, int64(deleted))
}
