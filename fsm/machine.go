package fsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
)

// Publisher receives the applied changes. The machine calls it on Raft's apply goroutine,
// in log order and without holding a lock. Its methods may read the machine and must not
// block.
type Publisher interface {
	// Publish is called once for each applied entry. For a mutation, events lists what has
	// expired in its groups, followed by the changed keys. A refused mutation reports only what has
	// expired. Retries and most other entries have no events.
	//
	// The machine reuses the slice. Clone any string that you keep, because it may be a substring
	// of a large command.
	Publish(revision uint64, events []counter.Event)
	// Restored is called when a snapshot has replaced the state. Changes up to revision
	// will never be published.
	Restored(revision uint64)
}

// Meter counts the mutations of users who are subject to the call limit. The machine calls it on
// Raft's apply goroutine, in log order, so it must not block.
type Meter interface {
	// Note is called for each rate-limited user's mutation in the log, even if it was refused. atMs
	// is the time in the command, at which the leader counted the call. Log time may be later.
	Note(user string, atMs int64)
}

// Observer sees the operations of applied mutations, including those that have no events. The machine
// calls it on Raft's apply goroutine, in log order, so it must not block.
type Observer interface {
	// Observe is called for each mutation that was not refused as a whole. The machine reuses m.
	Observe(m *counter.Mutation)
}

// Config configures a Machine. All fields are optional.
type Config struct {
	Logger    hclog.Logger
	Publisher Publisher // nil: no events are created
	Meter     Meter     // nil: calls are not counted
	Observer  Observer
	// Fatal is called once if the log has an entry that this build cannot apply. The
	// machine then refuses everything, so the process must end.
	Fatal func(error)
	// Registerer is where the metrics are registered. Each machine needs its own registry.
	Registerer prometheus.Registerer
	// HighestLevel is the newest level that the machine can apply. 0 means the constant
	// HighestLevel. Tests set it to imitate other builds.
	HighestLevel Level
}

// Machine is the state machine. Raft calls Apply, ApplyBatch, Snapshot and Restore on one
// goroutine. All other methods may be called concurrently.
//
// The machine takes its lock per entry rather than per batch, so that reads do not wait long. A
// read returns the state at exactly one revision.
type Machine struct {
	logger    hclog.Logger
	publisher Publisher
	meter     Meter
	observer  Observer
	fatal     func(error)
	metrics   *metrics
	limits    idempotencyLimits
	highest   Level

	// These fields hold the command being applied, the backing arrays of its slices, and its
	// events. They are reused for each command and accessed only by the apply goroutine.
	command Command
	lists   lists
	events  []counter.Event

	epochs atomic.Pointer[epochs] // see shareEpochs

	mu          sync.RWMutex
	state       *state
	checkpoints checkpoints
	waiters     waiters
	bytes       uint64 // size of all entries that were applied
	covered     uint64 // value of bytes when the last snapshot was taken
	configured  uint64 // index of the last configuration that was applied, 0 for none
	failed      error  // not nil once an entry could not be applied
}

var _ raft.BatchingFSM = (*Machine)(nil)

// NewMachine returns a machine that has applied nothing.
func NewMachine(config Config) *Machine { return newMachine(config, productLimits()) }

func newMachine(config Config, limits idempotencyLimits) *Machine {
	m := &Machine{logger: config.Logger, publisher: config.Publisher, meter: config.Meter, observer: config.Observer, fatal: config.Fatal, limits: limits, highest: cmp.Or(config.HighestLevel, HighestLevel), state: newState(limits)}
	if m.logger == nil {
		m.logger = hclog.NewNullLogger()
	}
	if m.fatal == nil {
		m.fatal = func(error) {}
	}
	m.metrics = newMetrics(config.Registerer, m)
	return m
}

// Apply applies one entry. It returns *Applied for a command and nil for other entries.
func (m *Machine) Apply(entry *raft.Log) any { return m.ApplyBatch([]*raft.Log{entry})[0] }

// ApplyBatch applies entries in log order. A Raft configuration entry advances the applied index,
// so WaitApplied works for it too, but changes no other state.
func (m *Machine) ApplyBatch(entries []*raft.Log) []any {
	defer prometheus.NewTimer(m.metrics.apply).ObserveDuration()
	responses := make([]any, len(entries))
	for i, entry := range entries {
		if i%preparedMax == 0 {
			m.state.prepare(entries[i:min(i+preparedMax, len(entries))])
		}
		if applied := m.applyEntry(entry); applied != nil {
			responses[i] = applied
		}
	}
	m.state.scratch.results = results{} // they would keep their commands in memory
	return responses
}

// applyEntry applies one entry. It returns nil for an entry that is not a command.
func (m *Machine) applyEntry(entry *raft.Log) *Applied {
	if entry.Type != raft.LogCommand && entry.Type != raft.LogConfiguration {
		return nil
	}
	var command *Command
	if entry.Type == raft.LogCommand {
		defer m.releaseCommand()
		var err error
		if m.command, err = m.lists.decode(entry.Data, m.highest); err != nil {
			return m.fail(fmt.Errorf("log entry %d of term %d: %w", entry.Index, entry.Term, err))
		}
		command = &m.command
	}
	applied, err := m.advance(entry, command)
	if err != nil {
		return m.fail(err)
	}
	m.metrics.entries.Inc()
	if m.meter != nil && command != nil && command.Mutation.UnderLimit() {
		m.meter.Note(command.Mutation.User, command.TimeMs)
	}
	switch {
	case applied == nil:
	case applied.replayed():
		m.metrics.replays.Inc()
	case applied.Err != nil:
		m.metrics.refusals.Inc()
	case m.observer != nil:
		m.observer.Observe(&command.Mutation)
	}
	if m.publisher != nil {
		m.publisher.Publish(entry.Index, m.events)
	}
	return applied
}

// releaseCommand releases the memory of the command, which may be large.
func (m *Machine) releaseCommand() {
	m.lists.reset()
	m.events = reuse(m.events)
}

// advance applies one entry. command is nil for a configuration.
func (m *Machine) advance(entry *raft.Log, command *Command) (*Applied, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed != nil {
		return nil, m.failed
	}
	before, termBefore := m.state.appliedIndex, m.state.appliedTerm
	if entry.Index <= before {
		return nil, fmt.Errorf("log entry %d of term %d comes after entry %d was applied", entry.Index, entry.Term, before)
	}
	m.checkpoints.passed(before, entry.Index, m.state.hash)
	m.state.advance(entry.Index, entry.Term)
	m.bytes += uint64(len(entry.Data))
	var applied *Applied
	switch {
	case command == nil:
		m.configured = entry.Index
	case m.publisher == nil:
		applied = m.state.apply(command, nil)
	default:
		applied = m.state.apply(command, &m.events)
	}
	if command != nil { // a leader proposes no configuration before its first command
		m.state.followTerm(entryID{before, termBefore}, command)
		m.shareEpochs()
	}
	m.checkpoints.passed(entry.Index, entry.Index+1, m.state.hash)
	m.waiters.reach(entry.Index)
	return applied, nil
}

// errStopped is the failure that Stop sets.
var errStopped = errors.New("this node stops")

// Stop makes the machine refuse everything except reads. It speeds up shutdown: Raft first applies
// all entries that it has read from the log, which could otherwise take many seconds.
func (m *Machine) Stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed == nil {
		m.failed = errStopped
	}
}

// fail stops the machine permanently and returns the result for the entry that failed. Other nodes
// may have applied the entry, so its outcome is unknown.
func (m *Machine) fail(err error) *Applied {
	m.mu.Lock()
	first := m.failed == nil
	if first {
		m.failed = fmt.Errorf("the state machine has stopped: %w", err)
	}
	err = m.failed
	m.mu.Unlock()
	if first {
		m.logger.Error("cannot apply a Raft log entry, so this node cannot continue; keep its data directory; upgrade the node if the error says so, and otherwise report the error", "error", err)
		m.fatal(err)
	}
	if errors.Is(err, errStopped) {
		return &Applied{Err: counter.Errorf(counter.OutcomeUnknown, "%v, and the change may be applied later", err)}
	}
	return &Applied{Err: counter.Errorf(counter.Internal, "%v; see the log of this node", err)}
}

// Snapshot returns the state as it is now. It copies only one pointer for each chunk. It fails if
// the machine has stopped: Raft would assume that the snapshot includes the entry that was not
// applied.
func (m *Machine) Snapshot() (raft.FSMSnapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed != nil {
		return nil, m.failed
	}
	return m.snapshotLocked(), nil
}

func (m *Machine) snapshotLocked() *snapshot {
	state := m.state
	view := state.freeze(m.mu.RLocker())
	release := func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		state.thaw(view) // not m.state, which a restore may have replaced
	}
	bytes := m.bytes
	written := func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.covered = max(m.covered, bytes)
	}
	return &snapshot{view: view, release: release, written: written, metrics: m.metrics}
}

// Backup writes the current state in snapshot format, while changes continue. The old versions of
// what they change are kept, so a slow writer increases memory use.
func (m *Machine) Backup(to io.Writer) error {
	taken, err := m.Snapshot()
	if err != nil {
		return err
	}
	defer taken.Release()
	return taken.(*snapshot).write(to)
}

// Restore replaces the state with a snapshot, after verifying all of it. If it returns an
// error, which wraps ErrSnapshot, the state is unchanged. The caller closes source.
func (m *Machine) Restore(source io.ReadCloser) error {
	defer prometheus.NewTimer(m.metrics.restore).ObserveDuration()
	restored, err := readState(source, m.limits, m.highest)
	if err != nil {
		return err
	}
	restored.setQuotas(m.quotaRules()) // counts the state, without the lock
	if err := m.replace(restored); err != nil {
		return err
	}
	m.metrics.restores.Inc()
	if m.publisher != nil {
		m.publisher.Restored(restored.appliedIndex)
	}
	return nil
}

func (m *Machine) replace(restored *state) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed != nil {
		return m.failed
	}
	restored.setQuotas(m.state.quotaRules()) // a reload may have changed them
	m.state = restored
	m.shareEpochs()
	m.covered = m.bytes
	m.checkpoints = checkpoints{}
	m.waiters.reach(restored.appliedIndex)
	return nil
}

// WaitApplied waits until the applied index reaches index, through the log or a snapshot. If ctx is
// done first, it returns context.Cause(ctx).
func (m *Machine) WaitApplied(ctx context.Context, index uint64) error {
	if m.AppliedIndex() >= index {
		return nil
	}
	m.mu.Lock()
	if m.state.appliedIndex >= index {
		m.mu.Unlock()
		return nil
	}
	waiter := m.waiters.add(index)
	m.mu.Unlock()
	select {
	case <-waiter.reached:
		return nil
	case <-ctx.Done():
		m.mu.Lock()
		m.waiters.remove(waiter)
		m.mu.Unlock()
		return context.Cause(ctx)
	}
}
