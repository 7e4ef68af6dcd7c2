package fsm

import (
	"cmp"
	"encoding/binary"

	"tally/counter"
	"tally/internal/encoding/wire"
)

// Limits are the limits of the idempotency table in a test. Its time limits are the same as in
// production.
type Limits struct {
	Entries, ResultBytes, AgedPerCommand int
	Spent                                int // 0 for the limit of the product
}

// NewMachineWithin returns a machine with these limits.
func NewMachineWithin(config Config, l Limits) *Machine {
	limits := productLimits()
	limits.entriesMax, limits.resultBytesMax, limits.evictionsPerCommandMax = l.Entries, l.ResultBytes, l.AgedPerCommand
	limits.spentMax = cmp.Or(l.Spent, limits.spentMax)
	return newMachine(config, limits)
}

// Remembered returns the number of entries in the idempotency table and the size of their
// results.
func (m *Machine) Remembered() (entries, resultBytes int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.idempotency.len(), m.state.idempotency.resultBytes
}

// RequestRecord returns an entry of the idempotency table as in a snapshot.
func RequestRecord(timeMs int64, key byte, flags byte, revision uint64, result string) string {
	e := entry{timeMs: timeMs, key: digest{key}, revision: revision, result: []byte(result)}
	record := e.append(nil)
	record[entryKeyBytes+entryFlagsAt] = flags
	return string(wire.AppendText(nil, record))
}

// HoldRecord returns a hold as in a snapshot.
func HoldRecord(group, key, id string, deadlineMs, amount int64) string {
	record := binary.BigEndian.AppendUint64(wire.AppendText(new(keyBuffer).name(counter.Name{Group: group, Key: key}), id), uint64(deadlineMs))
	return string(wire.AppendText(nil, binary.AppendVarint(record, amount)))
}

// OverdueMax is how many overdue shares one mutation undoes at most.
const OverdueMax = overdueMax

// LimitContributors replaces counter.ContributorsMax.
func (m *Machine) LimitContributors(limit int) { m.state.contributorsMax = limit }
